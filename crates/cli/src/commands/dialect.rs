//! Applies the `--dialect` of a command that can create a data directory.

use alluvium_engine::Caller;
use alluvium_types::Dialect;
use arrow::util::display::array_value_to_string;

use super::close;
use super::connector::texts;
use crate::args::FirstDialect;
use crate::backend::{Backend, Missing, ReadPoint};
use crate::config::Settings;
use crate::failure::Failure;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Run {
    Real,
    Dry,
}

/// Opens the backend, and creates a data directory that is missing. A dry run sets no dialect.
pub(super) async fn open_or_create(
    settings: &Settings,
    FirstDialect { dialect }: FirstDialect,
    run: Run,
) -> Result<Backend, Failure> {
    let backend = Backend::open(settings, Missing::Create).await?;
    if let Some(dialect) = dialect
        && let Err(failure) = Box::pin(require(&backend, dialect, run, settings)).await
    {
        return Err(close(backend, Err(failure)).await.expect_err("it keeps the failure"));
    }
    Ok(backend)
}

/// Never changes the dialect of a cluster that is in use: that would change its clients' results.
async fn require(
    backend: &Backend,
    dialect: Dialect,
    run: Run,
    settings: &Settings,
) -> Result<(), Failure> {
    let (wanted, shown) =
        (dialect.name(), backend.sql("SHOW dialect", ReadPoint::default()).await?);
    let batches = shown.collect().await?;
    let values = batches.iter().filter(|it| 0 < it.num_rows()).filter_map(|it| it.columns().last());
    if values.filter_map(|it| array_value_to_string(it, 0).ok()).any(|it| it == wanted) {
        return Ok(());
    }
    let statement = format!("ALTER SYSTEM SET dialect = '{wanted}'");
    if let Backend::Embedded(node) = backend
        && node.datasets(None).await?.1.is_empty()
        && !has_other_objects(backend).await?
    {
        if run == Run::Real {
            node.execute(&Caller::named(settings.actor.clone()), &statement).await?;
        }
        return Ok(());
    }
    Err(Failure::usage(format!("the cluster's dialect is not {wanted}"))
        .with_hint(format!("omit --dialect, or change it for all clients: {statement}")))
}

async fn has_other_objects(backend: &Backend) -> Result<bool, Failure> {
    for table in ["system.views", "system.branches", "system.dropped_tables"] {
        if !texts(backend, [], table).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
