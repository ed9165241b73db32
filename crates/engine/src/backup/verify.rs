//! Verifying every backup at a location.

use std::collections::BTreeMap;

use alluvium_types::ErrorKind;

use super::Verified;
use super::files::data_files;
use super::manifest::{ManifestName, Object};
use super::repository::Repository;
use super::state::State;
use crate::error::{Error, error_chain};

struct Verifier<'a> {
    repository: &'a Repository,
    /// The data files that were read, each with its problem.
    files: BTreeMap<Object, Option<String>>,
    /// The previous backup's index and state, if that is intact.
    previous: Option<(u64, State)>,
    problems: Vec<String>,
}

pub(super) async fn run(repository: &Repository) -> Result<Verified, Error> {
    let names = repository.some_names().await?;
    let mut verifier =
        Verifier { repository, files: BTreeMap::new(), previous: None, problems: Vec::new() };
    for name in &names {
        let checked = Box::pin(verifier.check(name)).await;
        verifier.report(name, problem_of(checked)?);
    }
    let Verifier { files, problems, .. } = verifier;
    Ok(Verified { backups: names.len() as u64, files: files.len() as u64, problems })
}

impl Verifier<'_> {
    async fn check(&mut self, name: &ManifestName) -> Result<(), Error> {
        let (repository, previous) = (self.repository, self.previous.take());
        let manifest = repository.manifest(name).await?;
        if let Some(log) = &manifest.log {
            if let Some((_, mut state)) = previous.filter(|(index, _)| *index == log.after) {
                let replayed = state.load_log(repository, &manifest, log).await;
                self.report(name, problem_of(replayed)?);
            } else {
                for chunk in &log.chunks {
                    let read = repository.get(chunk, "log entries").await;
                    self.report(name, problem_of(read)?);
                }
            }
        }
        let state = State::load(repository, &manifest, &std::env::temp_dir()).await?;
        let files = data_files(state.store.as_ref())?;
        for file in files {
            let object = file.object();
            if !self.files.contains_key(&object) {
                let read = repository.get(&object, &file.description()).await;
                self.files.insert(object.clone(), problem_of(read)?);
            }
            self.report(name, self.files[&object].clone());
        }
        self.previous = Some((manifest.index, state));
        Ok(())
    }

    fn report(&mut self, name: &ManifestName, problem: Option<String>) {
        self.problems.extend(problem.map(|it| format!("backup at index {}: {it}", name.index)));
    }
}

/// Corruption is a finding. Any other error ends the verification.
fn problem_of<T>(result: Result<T, Error>) -> Result<Option<String>, Error> {
    match result {
        Ok(_) => Ok(None),
        Err(error) if error.kind() == ErrorKind::Corrupt => Ok(Some(error_chain(&error))),
        Err(error) => Err(error),
    }
}
