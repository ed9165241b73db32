//! `alluvium sql`: one statement, a file, standard input, or the shell.

use std::io::{self, IsTerminal, Read};

use alluvium_types::ErrorKind;

use super::shell;
use super::sql_session::Session;
use crate::args::Sql;
use crate::backend::{Backend, ReadPoint};
use crate::config::Settings;
use crate::failure::Failure;
use crate::{local_files, statements};

/// Bytes of a file of statements.
const SCRIPT_BYTES_MAX: u64 = 64 * 1024 * 1024;

pub(super) async fn run(
    arguments: &Sql,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    if let Backend::Embedded(node) = backend {
        node.allow_local_files(local_files::open);
    }
    let at = ReadPoint { as_of: arguments.as_of.as_of, is_local: arguments.local };
    let mut session = Session::new(backend, settings, at);
    let text = match (&arguments.query, &arguments.file) {
        (Some(query), _) => query.clone(),
        (None, Some(path)) => {
            let what = format!("read {}", path.display());
            let file = std::fs::File::open(path).map_err(|error| Failure::io(&what, &error))?;
            read_script(&what, file)?
        }
        (None, None) if io::stdin().is_terminal() => {
            return Box::pin(shell::run(session)).await;
        }
        (None, None) => read_script("read standard input", io::stdin())?,
    };
    let all = statements::split(&text).all();
    if all.is_empty() {
        return Err(Failure::usage("no SQL statement given"));
    }

    for statement in all {
        let ran = Box::pin(session.run(statement.text)).await;
        ran.map_err(|failure| statement.placed(failure))?;
    }
    match session.in_transaction() {
        true => Err(Failure::of_kind(
            ErrorKind::InvalidArgument,
            "the script has no COMMIT; its transaction was rolled back".to_owned(),
            None,
        )),
        false => Ok(()),
    }
}

fn read_script(what: &str, input: impl Read) -> Result<String, Failure> {
    let mut text = String::new();
    let read = input.take(SCRIPT_BYTES_MAX + 1).read_to_string(&mut text);
    read.map_err(|error| Failure::io(what, &error))?;
    if SCRIPT_BYTES_MAX < text.len() as u64 {
        let message = format!("SQL script is too large (limit {SCRIPT_BYTES_MAX} bytes)");
        return Err(Failure::usage(message));
    }
    Ok(text)
}
