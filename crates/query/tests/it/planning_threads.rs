//! The pool of planning threads.

use std::sync::{Arc, Barrier};
use std::thread::{current, yield_now};

use tokio::sync::oneshot;

use alluvium_query::internals::Pool;

#[tokio::test]
async fn an_idle_thread_is_reused_and_no_job_waits_for_a_busy_one() {
    static OWN: Pool = Pool::new();
    let submit = |together: Arc<Barrier>| {
        let (sender, receiver) = oneshot::channel();
        let job = move || {
            together.wait();
            sender.send(current().id()).expect("the test waits");
        };
        OWN.submit(Box::new(job)).expect("a thread");
        async { receiver.await.expect("the job ran") }
    };
    let first = submit(Arc::new(Barrier::new(1))).await;
    while OWN.idle_threads() == 0 {
        yield_now();
    }
    let together = Arc::new(Barrier::new(3));
    let threads = futures::future::join_all([(); 3].map(|()| submit(Arc::clone(&together))));
    assert_eq!(threads.await.iter().filter(|thread| **thread == first).count(), 1);
}
