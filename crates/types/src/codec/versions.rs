//! The first entry format that has each command and each of its parts.

use super::{
    BASE_FORMAT, CLONE_FORMAT, DEFINITION_FORMAT, DEPENDENCY_FORMAT, FORMAT_VERSION,
    HISTORY_FORMAT, IDENTITY_FORMAT, KEYED_FORMAT, LINEAGE_FORMAT, spaces, writers,
};
use crate::definition::{Definition, Property};
use crate::limits::UPLOAD_PARTS_MAX;
use crate::rules::needs_dependency_format;
use crate::{
    AccessChange, BucketChange, CatalogChange, Command, DataType, Drop, Evolve, Incarnation,
    IndexChange, Keep, KeepChange, Maintenance, PolicySetting, ProfileChange, Register,
    SchemaChange, Step,
};

/// Returns the first format that has a command.
pub(crate) fn version_of(command: &Command) -> u16 {
    let of_names = if spaces::in_command(command) { IDENTITY_FORMAT } else { 1 };
    version_of_parts(command).max(of_names)
}

fn version_of_parts(command: &Command) -> u16 {
    match command {
        Command::Maintenance(change) => version_of_maintenance(change),
        Command::Stage(stage) if UPLOAD_PARTS_MAX <= stage.part => 8,
        Command::Register(register) => version_of_register(register),
        Command::RegisterWith(with) => version_of_register(&with.register).max(9),
        Command::Evolve(evolve) => evolve.changes.iter().map(version_of_change).fold(1, u16::max),
        // A program that knows no transactions would refuse the part, and go on with another state.
        Command::Stage(stage) if stage.dataset.incarnation == Incarnation::UNMADE => 3,
        Command::OpenSession(_)
        | Command::Stage(_)
        | Command::Append(_)
        | Command::Upsert(_)
        | Command::Tombstone(_)
        | Command::Seal(_)
        | Command::Compact(_)
        | Command::Attest(_)
        | Command::Expire(_)
        | Command::Swept(_)
        | Command::Drop(_) => 1,
        Command::PutView(put) | Command::PutViewOver(crate::PutViewOver { put, .. })
            if put.stored_sql().is_some_and(needs_dependency_format) =>
        {
            DEPENDENCY_FORMAT
        }
        Command::PutView(_) | Command::DropView(_) => 4,
        Command::Access(
            AccessChange::CreateExpiring { .. }
            | AccessChange::PutExpiring { .. }
            | AccessChange::GrantSchema { .. },
        ) => IDENTITY_FORMAT,
        Command::Access(_) | Command::OpenSessionOf(_) => 5,
        Command::Keep(Keep {
            change: KeepChange::Move { .. } | KeepChange::Left | KeepChange::Pin { .. },
            ..
        })
        | Command::Blob(_)
        | Command::AttestIn(_)
        | Command::PutViewOver(_)
        | Command::Bucket(BucketChange::Rescue { .. }) => 7,
        Command::Bucket(BucketChange::Put { .. } | BucketChange::Drop { .. }) => 6,
        Command::Checkpoint(_) => 2,
        Command::Catalog(change) => version_of_catalog(change),
        Command::Erasure(change) => change.format(),
        Command::Keep(Keep { change: KeepChange::Detach, .. }) => CLONE_FORMAT,
        Command::Keyed(keyed) if keyed.write.needs_dependency_format() => DEPENDENCY_FORMAT,
        Command::Keyed(keyed) => version_of(&keyed.write.command()).max(KEYED_FORMAT),
        Command::Transaction(transaction) => {
            transaction.steps.iter().map(version_of_step).fold(3, u16::max)
        }
    }
}

fn version_of_maintenance(change: &Maintenance) -> u16 {
    match change {
        Maintenance::RaiseFormat { format } => (*format).clamp(BASE_FORMAT + 1, FORMAT_VERSION),
        Maintenance::SetPolicy { settings, .. } => {
            settings.iter().copied().map(version_of_setting).fold(8, u16::max)
        }
        Maintenance::SealUpload { .. }
        | Maintenance::AbortUpload { .. }
        | Maintenance::EnforceRetention { .. }
        | Maintenance::PauseJob { .. } => 8,
        Maintenance::CreateIndex { index, .. } => index.format(),
        Maintenance::AlterIndex { change: IndexChange::Tuning(_), .. }
        | Maintenance::Profile(ProfileChange::PutWith { .. }) => IDENTITY_FORMAT,
        Maintenance::AlterIndex { .. } | Maintenance::Profile(_) => 9,
        Maintenance::CreateTag { .. } | Maintenance::DropTag { .. } => HISTORY_FORMAT,
        Maintenance::Reserve { .. }
        | Maintenance::Hold { .. }
        | Maintenance::PlanFile(_)
        | Maintenance::Allocate(_)
        | Maintenance::Lock(_)
        | Maintenance::StageFile { .. } => IDENTITY_FORMAT,
        Maintenance::Fenced(fenced) => version_of(&fenced.command).max(DEPENDENCY_FORMAT),
        Maintenance::SweepHeads
        | Maintenance::ExpireLeases(_)
        | Maintenance::RewindClock(_)
        | Maintenance::BeginSetback(_)
        | Maintenance::EndSetback { .. }
        | Maintenance::EnforceRetentionAt { .. } => DEPENDENCY_FORMAT,
    }
}

fn version_of_step(step: &Step) -> u16 {
    match step {
        Step::Create(register) => version_of_register(register),
        Step::CreateWith(with) => version_of_register(&with.register).max(9),
        Step::CreateIndex(_, index) => index.format(),
        Step::Reshape(crate::Reshape {
            change:
                Some(
                    crate::ColumnChange::Enforced(_)
                    | crate::ColumnChange::Computed(_)
                    | crate::ColumnChange::MaybeComputed(_),
                ),
            ..
        })
        | Step::Stream(..)
        | Step::Request(_)
        | Step::MaterializedView(..)
        | Step::Consumer(..) => DEPENDENCY_FORMAT,
        Step::Define(Definition::Sequence(_, change)) => change.format(),
        Step::Define(definition)
            if definition.stored_sql().is_some_and(needs_dependency_format) =>
        {
            DEPENDENCY_FORMAT
        }
        Step::Define(Definition::SetProperty(_, Property::DeclaredType(_, Some(declared)))) => {
            crate::declared_type_format(declared)
        }
        Step::Adopt(_)
        | Step::CopyOnWrite(_)
        | Step::Follow(_)
        | Step::AllUnchanged(_)
        | Step::Reshape(_)
        | Step::LockRows(_)
        | Step::Define(
            Definition::ExpectSchema(_)
            | Definition::DropViewIfExists(_)
            | Definition::SetDialect(_)
            | Definition::DropIndex(..)
            | Definition::SetProperty(
                _,
                Property::DeclaredType(..)
                | Property::ClusterBy(_)
                | Property::Ttl(_)
                | Property::AddConstraint(_)
                | Property::DropConstraint(_),
            ),
        ) => IDENTITY_FORMAT,
        Step::Lineage(dataset, _) if dataset.incarnation == Incarnation::UNMADE => IDENTITY_FORMAT,
        Step::Define(_) | Step::RemoveFiles(..) | Step::Report(_) => DEFINITION_FORMAT,
        // An older binary would not find the table of an earlier step.
        Step::Evolve(Evolve { dataset, .. }) | Step::Drop(Drop { dataset })
            if dataset.incarnation == Incarnation::UNMADE =>
        {
            DEFINITION_FORMAT
        }
        Step::Evolve(evolve) => {
            evolve.changes.iter().map(version_of_change).fold(CLONE_FORMAT, u16::max)
        }
        Step::Catalog(change) => version_of_catalog(change),
        Step::Fill(_) | Step::NotErased { .. } => CLONE_FORMAT,
        Step::Truncate(_) | Step::Upsert(_) | Step::Lineage(..) | Step::Connector(..) => {
            LINEAGE_FORMAT
        }
        Step::Unchanged { .. } | Step::Tombstone(_) | Step::Append(_) | Step::Drop(_) => 1,
    }
}

fn version_of_catalog(change: &CatalogChange) -> u16 {
    match change {
        CatalogChange::Trash { .. }
        | CatalogChange::Undrop { .. }
        | CatalogChange::Purge { .. }
        | CatalogChange::Clone { .. }
        | CatalogChange::Materialize { .. }
        | CatalogChange::CreateBranch { .. }
        | CatalogChange::DropBranch { .. } => CLONE_FORMAT,
        CatalogChange::RegisterOn { table, .. } => {
            version_of_register(&table.register).max(CLONE_FORMAT)
        }
        CatalogChange::StartBranch { .. }
        | CatalogChange::NamespaceOn { .. }
        | CatalogChange::ExpectDefinitions { .. }
        | CatalogChange::Configure { .. } => IDENTITY_FORMAT,
    }
}

fn version_of_register(register: &Register) -> u16 {
    if register.schema.is_materialized_view() {
        return DEPENDENCY_FORMAT;
    }
    let types = register.schema.fields.iter().map(|field| version_of_type(&field.data_type));
    types.fold(writers::version_of_recipe(&register.options.recipe), u16::max)
}

fn version_of_change(change: &SchemaChange) -> u16 {
    match change {
        SchemaChange::Add(field) => version_of_type(&field.data_type),
        SchemaChange::Widen { to, .. } => version_of_type(to),
        SchemaChange::Rename { .. } | SchemaChange::Drop { .. } => 1,
    }
}

/// Counts a nested vector too: apply rejects it, but must be able to decode it first.
fn version_of_type(data_type: &DataType) -> u16 {
    if matches!(data_type, DataType::Formatted(_)) {
        return DEFINITION_FORMAT;
    }
    if matches!(data_type, DataType::Duration(_)) {
        return LINEAGE_FORMAT;
    }
    let own = if data_type.holds_vectors() { 9 } else { 1 };
    data_type.children().iter().map(|child| version_of_type(&child.data_type)).fold(own, u16::max)
}

fn version_of_setting(setting: PolicySetting) -> u16 {
    match setting {
        PolicySetting::SealAfter(_)
        | PolicySetting::AutoCompact(_)
        | PolicySetting::Retention(_) => 8,
        PolicySetting::Lance(_) => 9,
    }
}
