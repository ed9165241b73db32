//! The shell's history file. Only its owner can read it, and it holds no password.
//!
//! Errors are ignored: a shell without history is better than none.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use alluvium_stdx::durable;
use reedline::{FileBackedHistory, History as _, HistoryItem};

use crate::config::user_directory;

const LINES_MAX: usize = 10_000;
/// Stands for a line break within an entry, as in the files of `reedline`.
const LINE_BREAK: &str = "<\\n>";

fn path() -> Option<PathBuf> {
    let directory = user_directory("XDG_DATA_HOME", ".local/share")?;
    std::fs::create_dir_all(&directory).ok()?;
    Some(directory.join("history"))
}

/// A mistyped statement counts too, so it is not parsed.
fn is_kept(entry: &str) -> bool {
    !entry.trim().is_empty() && !entry.to_ascii_lowercase().contains("password")
}

/// Returns the history in memory, and cleans the file, which an earlier version may have written.
pub(super) fn load() -> FileBackedHistory {
    let mut history = FileBackedHistory::new(LINES_MAX).unwrap_or_default();
    let Some((path, Ok(text))) = path().map(|path| (path.clone(), std::fs::read_to_string(path)))
    else {
        return history;
    };
    let lines: Vec<&str> = text.split_inclusive('\n').filter(|it| is_kept(it)).collect();
    let lines = &lines[lines.len().saturating_sub(LINES_MAX)..];
    // It may be a link to /dev/null.
    if path.is_file() {
        drop(durable::write_private(&path, lines.concat().as_bytes()));
    }
    for line in lines {
        drop(
            history.save(HistoryItem::from_command_line(line.trim_end().replace(LINE_BREAK, "\n"))),
        );
    }
    history
}

pub(super) fn append(entry: &str) {
    let Some(path) = path().filter(|_| is_kept(entry)) else { return };
    let file = std::fs::File::options().append(true).create(true).mode(0o600).open(path);
    drop(file.and_then(|mut it| it.write_all((entry.replace('\n', LINE_BREAK) + "\n").as_bytes())));
}
