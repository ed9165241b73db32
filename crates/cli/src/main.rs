//! The `alluvium` binary: the server, and commands that run on a data directory or against a
//! server.
//!
//! The exit code is 0 on success, 1 on failure and 2 on a usage error. `args` defines the command
//! line, `commands` implements it, and `backend` makes the calls.

mod args;
mod backend;
mod commands;
mod config;
#[cfg(test)]
mod embedding_tests;
mod escape;
mod failure;
mod local_files;
mod logging;
mod memory;
mod output;
mod remote;
mod retry;
mod scratch;
mod statements;
mod terminal;
mod traces;
mod type_text;

use std::process::ExitCode;
use std::time::Duration;

use alluvium_stdx::spawn::deep_thread;
use clap::Parser;

use args::Arguments;
use config::Settings;
use failure::Failure;
use output::Format;

/// Every write is many small pieces of memory, freed by another thread than the one that made them; `docs/internals/adr/0027` says
/// why. RocksDB takes its memory here too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Lance leaves two cores to I/O. With a single thread, an index build would hold up text searches.
#[expect(unsafe_code, reason = "Lance reads this setting only from the environment")]
fn give_lance_two_threads() {
    const VARIABLE: &str = "LANCE_CPU_THREADS";
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    if cores < 4 && std::env::var_os(VARIABLE).is_none() {
        // SAFETY: `main` calls this first, so the process has no other thread.
        unsafe { std::env::set_var(VARIABLE, "2") };
    }
}

/// Removes from a usage error the arguments that may be a URL with a password.
fn without_passwords(mut error: clap::Error) -> clap::Error {
    let is_suspect = |text: &str| {
        text.contains("password=")
            || text.rsplit_once('@').is_some_and(|(start, _)| start.contains(':'))
    };
    let suspects = error.context().filter(|(_, value)| is_suspect(&value.to_string()));
    for kind in suspects.map(|(kind, _)| kind).collect::<Vec<_>>() {
        error.insert(kind, clap::error::ContextValue::String("a URL".to_owned()));
    }
    error
}

fn main() -> ExitCode {
    give_lance_two_threads();
    let arguments = Arguments::try_parse().unwrap_or_else(|error| without_passwords(error).exit());
    // A bad configuration is reported in the format that the flag asks for: the file's is not known yet.
    let asked = arguments.global.output.unwrap_or(Format::Table);
    let settings = match config::load(&arguments.global) {
        Ok(settings) => settings,
        Err(failure) => return failure.report(asked),
    };
    let format = settings.output;
    match run(arguments, settings) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(format),
    }
}

/// The stack of every thread that may evaluate a statement, which costs stack by its nesting. How much the
/// first thread has depends on who starts the program.
const STACK_BYTES: usize = 16 * 1024 * 1024;

/// How long a command that failed waits for its threads.
const FAILED_MAX: Duration = Duration::from_millis(500);

fn run(arguments: Arguments, settings: Settings) -> Result<(), Failure> {
    output::check_output(settings.output)?;
    memory::set_budget(&settings)?;
    let _flush = logging::start(&settings, &arguments.command)?;
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.enable_all().thread_stack_size(STACK_BYTES).build();
    let runtime = runtime.map_err(|error| Failure::io("start the runtime", &error))?;
    // Not on the first thread: its stack is the system's.
    let command = move || {
        let done = runtime.block_on(commands::run(arguments.command, &settings));
        traces::flush();
        if done.is_err() {
            // What hangs on a disk that failed must not keep the process: nothing of it is waited for any more.
            runtime.shutdown_timeout(FAILED_MAX);
        }
        done
    };
    let command = deep_thread("command", STACK_BYTES, command)
        .map_err(|error| Failure::io("start a thread", &error))?;
    command.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
