//! A stand-in for the job runner: no job is paused, and no report is kept.

use crate::node::Node;

/// The jobs that have a loop of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Job {
    Files,
    Rescue,
    Digests,
}

impl Node {
    pub(crate) async fn run_job(&self, job: Job, work: impl Future<Output = Result<(), String>>) {
        if job != Job::Digests || self.leads() {
            drop(work.await);
        }
    }

    #[expect(clippy::unused_self, reason = "as in the product")]
    pub(crate) fn note_progress(&self, _job: Job, _progress: String) {}
}
