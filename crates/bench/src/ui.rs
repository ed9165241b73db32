//! Terminal output.
//!
//! Results go to standard output, progress and errors to standard error. A measuring process prints
//! its result as one line.

/// Prints a result.
#[expect(clippy::print_stdout, reason = "a command line tool answers on standard output")]
pub(crate) fn say(text: &str) {
    println!("{}", text.trim_end());
}

/// Prints progress or an error.
#[expect(clippy::print_stderr, reason = "a command line tool reports on standard error")]
pub(crate) fn warn(text: &str) {
    eprintln!("{}", text.trim_end());
}
