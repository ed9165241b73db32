//! The implementation of each command.

mod backup;
mod branch;
mod bucket;
mod bundle;
mod certs;
mod cluster;
mod connector;
mod dataset;
mod demo;
mod dev;
mod dialect;
mod embedding;
mod erase;
mod export;
mod file;
mod follow;
mod import;
mod load;
mod maintain;
mod observe;
mod preview;
mod profile;
mod restore_table;
mod rows;
mod search;
mod serve;
mod shell;
mod sql;
mod sql_session;
mod status;
mod top;
mod user;

use std::path::PathBuf;

use alluvium_engine::Caller;
use alluvium_types::LogIndex;

use crate::args::{Command, Condition, Dataset};
use crate::backend::{Backend, Missing};
use crate::config::{Place, Settings};
use crate::failure::Failure;

/// The data directory that `load` and `import` create if nothing else is configured.
const DEFAULT_DIRECTORY: &str = "alluvium-data";

/// Runs one command to its end.
pub(crate) async fn run(command: Command, settings: &Settings) -> Result<(), Failure> {
    let settings = &with_default_directory(&command, settings);
    match command {
        Command::Load(arguments) => Box::pin(load::run(&arguments, settings)).await,
        Command::Import(arguments) => Box::pin(import::run(&arguments, settings)).await,
        Command::Backup(command) => Box::pin(backup::run(command, settings)).await,
        Command::File(command) => Box::pin(file::run(command, settings)).await,
        Command::Serve(arguments) => Box::pin(serve::run(&arguments, settings)).await,
        Command::Dev(arguments) => dev::run(&arguments, settings).await,
        Command::Certs(arguments) => certs::run(&arguments, settings.output),
        Command::Cluster(command) => Box::pin(cluster::run(command, settings)).await,
        Command::Demo(arguments) => Box::pin(demo::run(&arguments, settings)).await,
        Command::Export(arguments) => Box::pin(export::run(&arguments, settings)).await,
        Command::DemoWriter => demo::write_until_killed(settings).await,
        Command::Top => Box::pin(top::run(settings)).await,
        Command::Version => observe::version(settings.output),
        Command::Verify => observe::verify(settings).await,
        Command::Dataset(command) => Box::pin(run_dataset(&command, settings)).await,
        Command::Append(ref load) | Command::Upsert(ref load) => {
            let bytes = match load.embed {
                // The size of the rows with their vectors is not known yet.
                Some(_) => u64::MAX,
                None => std::fs::metadata(&load.file).map_or(0, |file| file.len()),
            };
            open_and_run(command, &rows::with_time_to_load(bytes, settings)).await
        }
        Command::Tombstone(_)
        | Command::Seal(_)
        | Command::Compact(_)
        | Command::Optimize(_)
        | Command::Expire(_)
        | Command::Search(_)
        | Command::Profile(_)
        | Command::Connector(_)
        | Command::Sql(_)
        | Command::Log(_)
        | Command::User(_)
        | Command::Bucket(_)
        | Command::Branch(_)
        | Command::Erase(_)
        | Command::Debug(_)
        | Command::Status(_) => open_and_run(command, settings).await,
    }
}

fn with_default_directory(command: &Command, settings: &Settings) -> Settings {
    let directory = PathBuf::from(DEFAULT_DIRECTORY);
    let has_own = matches!(command, Command::Demo(_) | Command::Dev(_));
    let is_wanted = matches!(command, Command::Load(_) | Command::Import(_))
        || (!has_own && directory.is_dir());
    let mut settings = settings.clone();
    if matches!(settings.place, Place::Unknown) && is_wanted {
        (settings.place, settings.data_dir) =
            (Place::Directory(directory.clone()), Some(directory));
    }
    settings
}

async fn run_dataset(command: &Dataset, settings: &Settings) -> Result<(), Failure> {
    let backend = match command {
        Dataset::Register(register) => {
            dialect::open_or_create(settings, register.first, dialect::Run::Real).await?
        }
        Dataset::List(_)
        | Dataset::Show(_)
        | Dataset::Evolve(_)
        | Dataset::Lance(_)
        | Dataset::Drop(_) => Backend::open(settings, Missing::Refuse).await?,
    };
    let done = dataset::run(command, &backend, settings).await;
    close(backend, done).await
}

async fn open_and_run(command: Command, settings: &Settings) -> Result<(), Failure> {
    let backend = Backend::open(settings, Missing::Refuse).await?;
    let done = Box::pin(run_open(command, &backend, settings)).await;
    close(backend, done).await
}

async fn run_open(command: Command, backend: &Backend, settings: &Settings) -> Result<(), Failure> {
    match command {
        Command::Append(load) => Box::pin(rows::load(&load, false, backend, settings)).await,
        Command::Upsert(load) => Box::pin(rows::load(&load, true, backend, settings)).await,
        Command::Tombstone(tombstone) => rows::tombstone(&tombstone, backend, settings).await,
        Command::Seal(named) => maintain::seal(&named, backend, settings).await,
        Command::Compact(named) => maintain::compact(&named, backend, settings).await,
        Command::Optimize(named) => maintain::optimize(&named, backend, settings).await,
        Command::Search(search) => Box::pin(search::run(*search, backend, settings)).await,
        Command::Profile(command) => Box::pin(profile::run(command, backend, settings)).await,
        Command::Connector(command) => Box::pin(connector::run(command, backend, settings)).await,
        Command::Expire(expire) => maintain::expire(&expire, backend, settings).await,
        Command::Sql(sql) => sql::run(&sql, backend, settings).await,
        Command::Log(log) => observe::log(&log, backend, settings.output).await,
        Command::Status(arguments) => status::run(&arguments, backend, settings.output).await,
        Command::Debug(command) => Box::pin(bundle::run(&command, backend, settings.output)).await,
        Command::Branch(command) => Box::pin(branch::run(command, backend, settings)).await,
        Command::Erase(arguments) => Box::pin(erase::run(arguments, backend, settings)).await,
        Command::User(user) => user::run(user, backend, settings).await,
        Command::Bucket(command) => Box::pin(bucket::run(command, backend, settings)).await,
        Command::Serve(_)
        | Command::Load(_)
        | Command::Import(_)
        | Command::Backup(_)
        | Command::File(_)
        | Command::Dev(_)
        | Command::Certs(_)
        | Command::Cluster(_)
        | Command::Demo(_)
        | Command::DemoWriter
        | Command::Export(_)
        | Command::Version
        | Command::Top
        | Command::Verify
        | Command::Dataset(_) => unreachable!("these commands open what they need themselves"),
    }
}

/// Closes the node whatever the command did; the command's failure comes first.
async fn close(backend: Backend, done: Result<(), Failure>) -> Result<(), Failure> {
    let closed = backend.close().await;
    done.and(closed)
}

/// Returns the caller of a command without a session.
fn caller(settings: &Settings, condition: Condition) -> Caller {
    Caller {
        expected_index: condition.expected_index.map(LogIndex),
        ..Caller::named(settings.actor.clone())
    }
}
