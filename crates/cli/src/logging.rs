//! Log output on standard error. A server writes audit lines at any level, unless the filter names
//! them.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::args::{Command, LogFormat};
use crate::config::Settings;
use crate::escape::LogWriter;
use crate::failure::Failure;
use crate::traces;
use output::{Flush, Output};

mod output;

/// The lines that say who read what.
const AUDIT: &str = "alluvium::audit";

/// What a command logs when nobody says: a server tells what it does, the others only what is wrong.
fn default_level(command: &Command) -> &'static str {
    match command {
        // The consensus library tells every step of an election, and every call that a dead peer does not answer: nothing
        // that somebody should see to. The transport tells at a low level whose certificate it refuses.
        // Lance logs every file that it writes.
        Command::Serve(_) => {
            "info,openraft=error,lance=error,tonic::transport::server::io_stream=debug"
        }
        // Recovery after the kill warns, as it should; the demonstration says so in its own words.
        Command::Demo(_) | Command::DemoWriter => "error,alluvium_server=off",
        // The call layer logs the failures that these commands print themselves.
        Command::Dev(_)
        | Command::Cluster(_)
        | Command::Certs(_)
        | Command::User(_)
        | Command::Bucket(_)
        | Command::Dataset(_)
        | Command::Load(_)
        | Command::Import(_)
        | Command::Backup(_)
        | Command::File(_)
        | Command::Branch(_)
        | Command::Erase(_)
        | Command::Connector(_)
        | Command::Append(_)
        | Command::Upsert(_)
        | Command::Tombstone(_)
        | Command::Seal(_)
        | Command::Compact(_)
        | Command::Expire(_)
        | Command::Sql(_)
        | Command::Export(_)
        | Command::Log(_)
        | Command::Verify
        | Command::Status(_)
        | Command::Top
        | Command::Debug(_)
        | Command::Optimize(_)
        | Command::Search(_)
        | Command::Profile(_)
        | Command::Version => "warn,openraft=error,lance=error,alluvium_server=off",
    }
}

/// Returns the filter of a server: who read what is written, unless the filter itself speaks of that.
fn with_audit(level: &str) -> String {
    if level.contains(AUDIT) { level.to_owned() } else { format!("{level},{AUDIT}=info") }
}

/// Starts logging for the whole program.
pub(crate) fn start(settings: &Settings, command: &Command) -> Result<Option<Flush>, Failure> {
    let level = settings.log_level.as_deref().unwrap_or_else(|| default_level(command));
    let is_server = matches!(command, Command::Serve(_));
    let wanted = if is_server { with_audit(level) } else { level.to_owned() };
    let filter = EnvFilter::try_new(wanted).map_err(|error| {
        Failure::usage(format!("invalid log level {level:?}: {error}")).with_hint(
            "use error, warn, info, debug, trace or a filter such as alluvium_engine=debug",
        )
    })?;
    let queued = is_server.then(Output::queued).transpose();
    let (output, flush) = queued.map_err(|error| Failure::io("start a thread", &error))?.unzip();
    let writer = move || LogWriter(output.clone().unwrap_or_default());
    if is_server && settings.otlp_endpoint.is_some() {
        traces::subscriber(filter, settings.log_format, writer).init();
        return Ok(flush);
    }
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer);
    match settings.log_format {
        LogFormat::Json => builder.json().init(),
        LogFormat::Text => builder.with_ansi(false).init(),
    }
    Ok(flush)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_read_what_is_written_whatever_the_level() {
        assert_eq!(with_audit("error"), "error,alluvium::audit=info");
        assert_eq!(with_audit("info,alluvium::audit=off"), "info,alluvium::audit=off");
        EnvFilter::try_new(with_audit("warn,openraft=error")).expect("a filter");
    }
}
