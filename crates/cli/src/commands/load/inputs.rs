//! The paths of a load as local files. Pipes and URLs are copied to temporary files, because a load
//! may read its input more than once.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use alluvium_ingest::{DataFile, Input, Selection, Source};

use crate::args::{LoadFiles, LoadMode};
use crate::failure::Failure;
use crate::remote::Remote;
use crate::scratch::Scratch;
use crate::terminal::note;

/// The files of a load. Dropping it deletes the copies.
#[derive(Default)]
pub(super) struct Inputs {
    pub(super) files: Vec<DataFile>,
    /// The paths as the lineage names them.
    pub(super) sources: Vec<String>,
    copies: Option<Scratch>,
}

impl Inputs {
    pub(super) async fn gather(arguments: &LoadFiles) -> Result<Self, Failure> {
        let (format, mut left_out) = (arguments.reading.format(), Selection::default());
        let (mut inputs, mut local, mut seen) = (Self::default(), Vec::new(), BTreeSet::new());
        for path in &arguments.paths {
            let remote = Remote::parse(path)?;
            inputs.sources.push(remote.as_ref().map_or_else(|| absolute(path), Remote::name));
            match remote {
                None => local.push(path.clone()),
                Some(Remote::S3(objects)) => {
                    let (found, stored) = objects.find(format).await?;
                    left_out.skipped.extend(found.skipped);
                    for (file, object) in found.files.into_iter().zip(stored) {
                        if seen.insert(file.name()) {
                            objects.download(&object, inputs.add_copy(file)?).await?;
                        }
                    }
                }
                Some(Remote::Http(resource)) => {
                    if seen.insert(path.display().to_string()) {
                        let copy = inputs.add_copy(Source::at(resource.name()).into())?;
                        resource.download(copy, format.is_some()).await?;
                    }
                }
            }
        }
        left_out.skipped.retain(|name| !seen.contains(name));
        let found = alluvium_ingest::select_files(&local, format)?;
        left_out.skipped.extend(found.skipped);
        match left_out.warning() {
            // The table would lose the rows that those files were to replace.
            Some(_) if arguments.mode == LoadMode::Replace => {
                return Err(alluvium_ingest::Error::Unrecognized { names: left_out.skipped }.into());
            }
            Some(warning) => note(&warning),
            None => {}
        }
        found.files.into_iter().try_for_each(|file| inputs.add_local(file))?;
        inputs.files.iter_mut().for_each(|file| file.source.format = format);
        Ok(inputs)
    }

    /// Replaces the paths of copies in a message with the names of their originals.
    pub(super) fn explain(&self, mut failure: Failure) -> Failure {
        for file in &self.files {
            failure.message = failure.message.replace(&file.source.name(), &file.name());
        }
        failure
    }

    fn add_local(&mut self, file: DataFile) -> Result<(), Failure> {
        let name = file.name();
        let mut pipe: Box<dyn std::io::Read> = match &file.source.input {
            Input::Path(path) if !path.is_file() => {
                let failed = |source| alluvium_ingest::Error::Open { name: name.clone(), source };
                Box::new(File::open(path).map_err(failed)?)
            }
            Input::Stdin => Box::new(std::io::stdin()),
            Input::Path(_) | Input::Received(_) => {
                self.files.push(file);
                return Ok(());
            }
        };
        let failed = |error| Failure::io(&format!("copy {name} to a temporary file"), &error);
        std::io::copy(&mut pipe, &mut self.add_copy(file)?).map(drop).map_err(failed)
    }

    /// Returns the empty copy of a file. The end of its name is kept, for the extension.
    fn add_copy(&mut self, mut file: DataFile) -> Result<File, Failure> {
        let name = file.name();
        let last = name.rsplit('/').next().unwrap_or_default();
        let end = &last[last.floor_char_boundary(last.len().saturating_sub(32))..];
        let copies = self.copies.take().map_or_else(Scratch::new, Ok)?;
        let path = self.copies.insert(copies).join(&format!("{}-{end}", self.files.len()));
        let copy = File::create_new(&path)
            .map_err(|error| Failure::io("create a temporary file", &error))?;
        (file.source, file.origin) = (Source::at(path), Some(name));
        self.files.push(file);
        Ok(copy)
    }
}

fn absolute(path: &Path) -> String {
    match std::path::absolute(path) {
        Ok(absolute) if path.as_os_str() != "-" => absolute.display().to_string(),
        Ok(_) | Err(_) => Source::at(path).name(),
    }
}
