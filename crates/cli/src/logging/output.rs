//! The output of log lines, which never fails. That of a server never blocks either: a thread
//! writes its lines, and those that do not fit the queue are dropped and counted.

use std::io::{self, Write};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::Duration;

use alluvium_server::count_dropped_log_line;

/// Lines that wait for a slow reader.
const QUEUED_LINES_MAX: usize = 8_192;
/// How long the last lines may delay the exit.
const FLUSH_MAX: Duration = Duration::from_secs(2);

/// Takes one line in each call. Without a queue, it writes at once.
#[derive(Clone, Default)]
pub(super) struct Output(Option<SyncSender<Vec<u8>>>);

/// Waits for the queued lines when it is dropped.
pub(crate) struct Flush {
    queue: SyncSender<Vec<u8>>,
    flushed: Receiver<()>,
}

fn write_line(line: &[u8]) {
    if io::stderr().write_all(line).is_err() {
        count_dropped_log_line();
    }
}

impl Output {
    pub(super) fn queued() -> io::Result<(Self, Flush)> {
        let (queue, lines) = mpsc::sync_channel::<Vec<u8>>(QUEUED_LINES_MAX);
        let (done, flushed) = mpsc::sync_channel(0);
        alluvium_stdx::spawn::thread("log-output", move || {
            // No line is empty, so that marks the end.
            lines.iter().take_while(|line| !line.is_empty()).for_each(|line| write_line(&line));
            drop(done);
        })?;
        Ok((Self(Some(queue.clone())), Flush { queue, flushed }))
    }
}

impl Write for Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match &self.0 {
            Some(queue) => {
                queue.try_send(line.to_vec()).unwrap_or_else(|_full| count_dropped_log_line())
            }
            None => write_line(line),
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Flush {
    fn drop(&mut self) {
        // If the queue is full, the thread gets all of the time.
        drop(self.queue.try_send(Vec::new()));
        self.flushed.recv_timeout(FLUSH_MAX).unwrap_or(());
    }
}
