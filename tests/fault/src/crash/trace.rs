//! The trace that `recorder.c` writes: the system calls of a process that change files, in the
//! order in which they took effect.
//!
//! A trace that is truncated, or has a call that cannot be replayed, is refused. `disk.rs` decides
//! what a power cut leaves of the calls.

use std::path::Path;

use anyhow::{Context as _, Result, bail};

/// A call that took effect. Paths are relative to the directory that was recorded. An open file goes by its inode, which
/// the system gives again once the file is gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A new file or directory.
    Created {
        /// Its inode.
        inode: u64,
        /// Its name; empty for the directory that was recorded.
        path: String,
        /// Whether it is a directory.
        is_directory: bool,
    },
    /// Bytes in a file.
    Wrote {
        /// The file.
        inode: u64,
        /// Where they begin.
        offset: usize,
        /// The bytes.
        bytes: Vec<u8>,
        /// Whether they were durable when the call returned: `O_SYNC` or `O_DSYNC`.
        is_through: bool,
    },
    /// Another length of a file.
    Cut {
        /// The file.
        inode: u64,
        /// The length.
        length: usize,
    },
    /// A sync of a file or a directory that said that it succeeded.
    Synced {
        /// The file or directory.
        inode: u64,
    },
    /// Another name for what has one, in place of whatever had it.
    Renamed {
        /// The old name.
        from: String,
        /// The new one.
        to: String,
    },
    /// One more name for a file.
    Linked {
        /// A name that it has.
        from: String,
        /// The new one.
        to: String,
    },
    /// A name less.
    Removed {
        /// The name.
        path: String,
    },
    /// Something that the process said on standard output.
    Said(String),
}

/// Reads a trace.
///
/// # Errors
/// When the file cannot be read, is cut, or has a call that cannot be replayed.
pub fn read(path: &Path) -> Result<Vec<Event>> {
    let bytes = std::fs::read(path).with_context(|| format!("read {}", path.display()))?;
    let mut rest = bytes.as_slice();
    let mut events = Vec::new();
    while !rest.is_empty() {
        events.push(next(&mut rest)?);
    }
    Ok(events)
}

/// Reads one event, laid out as `struct head` of the recorder.
fn next(rest: &mut &[u8]) -> Result<Event> {
    let (kind, is_through) = (word(rest)?, word(rest)? != 0);
    let (inode, offset) = (long(rest)?, usize::try_from(long(rest)?)?);
    let (path_length, other_length) = (word(rest)?, word(rest)?);
    let length = usize::try_from(long(rest)?)?;
    let (path, other) = (text(rest, path_length)?, text(rest, other_length)?);
    let bytes = take(rest, length)?.to_vec();
    Ok(match kind {
        1 | 2 => Event::Created { inode, path, is_directory: kind == 2 },
        3 => Event::Wrote { inode, offset, bytes, is_through },
        4 => Event::Cut { inode, length: offset },
        5 => Event::Synced { inode },
        6 => Event::Renamed { from: path, to: other },
        7 => Event::Linked { from: path, to: other },
        8 => Event::Removed { path },
        9 => Event::Said(String::from_utf8_lossy(&bytes).into_owned()),
        10 => bail!("the process did what cannot be replayed: {path}"),
        _ => bail!("an event of kind {kind}, which no recorder writes"),
    })
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> Result<&'a [u8]> {
    let all = *rest;
    let (taken, behind) = all.split_at_checked(length).context("the trace is cut")?;
    *rest = behind;
    Ok(taken)
}

fn word(rest: &mut &[u8]) -> Result<u32> {
    Ok(u32::from_ne_bytes(take(rest, 4)?.try_into()?))
}

fn long(rest: &mut &[u8]) -> Result<u64> {
    Ok(u64::from_ne_bytes(take(rest, 8)?.try_into()?))
}

fn text(rest: &mut &[u8], length: u32) -> Result<String> {
    let bytes = take(rest, usize::try_from(length)?)?;
    Ok(String::from_utf8(bytes.to_vec())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trace_of(kind: u32, path: &str, bytes: &[u8]) -> Vec<u8> {
        let mut trace = [kind.to_ne_bytes(), 1_u32.to_ne_bytes()].concat();
        trace.extend([7_u64.to_ne_bytes(), 4_096_u64.to_ne_bytes()].concat());
        trace.extend([u32::try_from(path.len()).expect("short"), 0].map(u32::to_ne_bytes).concat());
        trace.extend((bytes.len() as u64).to_ne_bytes());
        trace.extend([path.as_bytes(), bytes].concat());
        trace
    }

    #[test]
    fn an_event_is_read_as_the_recorder_lays_it_out_and_every_cut_is_found() {
        let trace = trace_of(3, "", b"bytes");
        let bytes = b"bytes".to_vec();
        let expect = Event::Wrote { inode: 7, offset: 4_096, bytes, is_through: true };
        assert_eq!(next(&mut trace.as_slice()).expect("whole"), expect);
        for length in 0..trace.len() {
            let cut = next(&mut &trace[..length]).expect_err("cut");
            assert_eq!(cut.to_string(), "the trace is cut");
        }
    }

    #[test]
    fn a_call_that_cannot_be_replayed_is_named() {
        let refused = next(&mut trace_of(10, "msync", b"").as_slice()).expect_err("unknown");
        assert_eq!(refused.to_string(), "the process did what cannot be replayed: msync");
    }
}
