//! The three-way merge of a table's properties and policy, and its new indexes.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::catalog::TableState;
use alluvium_state_machine::record::{BaseRecord, IndexRecord, Properties};
use alluvium_types::{FieldId, NewIndex, PolicySetting, Property, Schema, TablePolicy, Ttl};

use super::columns::{Columns, field_of};
use super::diff::Report;

/// What becomes of one value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resolution {
    /// The branch has not changed it.
    Unchanged,
    /// Both sides have changed it alike.
    Alike,
    /// The main branch gets the branch's value.
    Take,
    Conflict,
}

/// Without a base, neither side is known to have changed a value, so any difference is a conflict.
pub(super) fn resolve<T: PartialEq>(base: Option<&T>, branch: &T, main: &T) -> Resolution {
    if base.unwrap_or(main) == branch {
        Resolution::Unchanged
    } else if branch == main {
        Resolution::Alike
    } else if base == Some(main) {
        Resolution::Take
    } else {
        Resolution::Conflict
    }
}

/// What a merge sets on a table of the main branch.
#[derive(Default)]
pub(super) struct Settings {
    /// Whether the branch has changed any, even if the main branch has done so too.
    pub(super) is_changed: bool,
    pub(super) properties: Vec<Property>,
    pub(super) policy: Vec<PolicySetting>,
    pub(super) indexes: Vec<NewIndex>,
    pub(super) has_lance: bool,
    pub(super) is_pinned: bool,
}

/// The versions of a table's settings.
pub(super) struct Versions<'a> {
    pub(super) base: Option<&'a BaseRecord>,
    pub(super) branch: &'a TableState,
    pub(super) main: &'a TableState,
    pub(super) columns: &'a Columns,
}

/// A property that each column can have.
struct ColumnProperty {
    texts: fn(&Properties) -> &BTreeMap<String, String>,
    set: fn(String, Option<String>) -> Property,
    reason: &'static str,
    /// Whether it limits the values, so that a column which both sides added must have the same.
    is_constraint: bool,
}

const COLUMN_PROPERTIES: [ColumnProperty; 3] = [
    ColumnProperty {
        texts: |it| &it.declared_types,
        set: Property::DeclaredType,
        reason: "declared types or lengths differ",
        is_constraint: true,
    },
    ColumnProperty {
        texts: |it| &it.defaults,
        set: Property::Default,
        reason: "defaults differ",
        is_constraint: false,
    },
    ColumnProperty {
        texts: |it| &it.comments,
        set: Property::ColumnComment,
        reason: "column comments differ",
        is_constraint: false,
    },
];

fn settings_of(policy: TablePolicy) -> [(&'static str, PolicySetting); 3] {
    let TablePolicy { seal_after_ms, auto_compact, retention_ms } = policy;
    [
        ("seal_after", PolicySetting::SealAfter(seal_after_ms)),
        ("auto_compact", PolicySetting::AutoCompact(auto_compact)),
        ("retention", PolicySetting::Retention(retention_ms)),
    ]
}

impl Settings {
    /// Returns those settings of a table that a clone does not get. A table of a branch therefore
    /// has them only by a change on the branch.
    pub(super) fn uncloned(table: &TableState) -> Self {
        let TableState { has_lance, is_pinned, .. } = *table;
        let is_changed = has_lance || is_pinned || !table.indexes.is_empty();
        Self { is_changed, has_lance, is_pinned, ..Self::default() }
    }

    /// Returns those that the clone of a new table needs.
    pub(super) fn of_new_table(table: &TableState, schema: &Schema) -> Self {
        let name = |id: &FieldId| field_of(schema, *id).map(|field| field.name.clone());
        let copy = |index: &IndexRecord| copy_of(index, index.columns.iter().filter_map(name));
        let properties =
            Vec::from_iter(table.properties.layout.ttl.clone().map(|it| Property::Ttl(Some(it))));
        Self {
            properties,
            indexes: table.indexes.iter().map(copy).collect(),
            ..Self::uncloned(table)
        }
    }

    pub(super) fn merged(versions: &Versions<'_>, report: &mut Report) -> Self {
        let (Versions { base, branch, main, .. }, mut settings) =
            (versions, Self::uncloned(versions.branch));
        let comment = &branch.properties.comment;
        let resolution =
            resolve(base.map(|it| &it.properties.comment), comment, &main.properties.comment);
        if settings.takes(resolution, report, "comments differ", None) {
            settings.properties.push(Property::Comment(comment.clone()));
        }
        for property in &COLUMN_PROPERTIES {
            settings.merge_columns(versions, property, report);
        }
        settings.merge_layout(versions, report);
        let (old, theirs) = (base.map(|it| settings_of(it.policy)), settings_of(main.policy));
        for (nth, (name, setting)) in settings_of(branch.policy).into_iter().enumerate() {
            let resolution = resolve(old.as_ref().map(|it| &it[nth].1), &setting, &theirs[nth].1);
            if settings.takes(resolution, report, "policies differ", Some(name)) {
                settings.policy.push(setting);
            }
        }
        settings
    }

    /// Notes a resolution, and returns whether the main branch gets the branch's value.
    pub(super) fn takes(
        &mut self,
        resolution: Resolution,
        report: &mut Report,
        reason: &'static str,
        detail: Option<&str>,
    ) -> bool {
        self.is_changed |= resolution != Resolution::Unchanged;
        if resolution == Resolution::Conflict {
            report.conflict(reason, detail.map(str::to_owned));
        }
        resolution == Resolution::Take
    }

    fn merge_layout(
        &mut self,
        Versions { base, branch, main, columns }: &Versions<'_>,
        report: &mut Report,
    ) {
        // Under the merged names. As in `ALTER TABLE`, a dropped column leaves both settings.
        let of = |schema: &Schema, Properties { layout, .. }: &Properties| {
            let name =
                |it: &String| Some(field_of(&columns.merged, schema.field(it)?.id)?.name.clone());
            let ttl =
                layout.ttl.as_ref().and_then(|it| Some(Ttl { column: name(&it.column)?, ..*it }));
            [
                Property::ClusterBy(layout.cluster_by.iter().filter_map(name).collect()),
                Property::Ttl(ttl),
            ]
        };
        // A branch without a base is older than these settings.
        let unset = Properties::default();
        let base = base.map_or(&unset, |it| &it.properties);
        let ids = |schema: &Schema, Properties { layout, .. }: &Properties| {
            let id = |name: &String| schema.field(name).map(|field| field.id);
            [
                (Vec::from_iter(layout.cluster_by.iter().filter_map(id)), None),
                (
                    Vec::from_iter(layout.ttl.iter().filter_map(|it| id(&it.column))),
                    layout.ttl.as_ref().map(|it| it.age_ms),
                ),
            ]
        };
        for side in [ids(&columns.branch, &branch.properties), ids(&columns.main, &main.properties)]
        {
            let changed =
                side.into_iter().zip(ids(&columns.base, base)).filter(|(new, old)| new != old);
            if changed.flat_map(|(new, _)| new.0).any(|id| field_of(&columns.merged, id).is_none())
            {
                let reason = "a column was dropped on one side, and the other's new clustering or TTL uses it";
                self.takes(Resolution::Conflict, report, reason, None);
            }
        }
        let old = of(&columns.base, base);
        let (ours, theirs) =
            (of(&columns.branch, &branch.properties), of(&columns.main, &main.properties));
        for (nth, reason) in ["clustering differs", "TTLs differ"].into_iter().enumerate() {
            if self.takes(resolve(Some(&old[nth]), &ours[nth], &theirs[nth]), report, reason, None)
            {
                self.properties.push(ours[nth].clone());
            }
        }
    }

    fn merge_columns(
        &mut self,
        Versions { base, branch, main, columns }: &Versions<'_>,
        property: &ColumnProperty,
        report: &mut Report,
    ) {
        let fields = columns.branch.fields.iter().chain(&columns.main.fields);
        for id in BTreeSet::from_iter(fields.map(|field| field.id)) {
            // `None` if that side has no such column.
            let value = |schema, properties| {
                let field = field_of(schema, id)?;
                Some((property.texts)(properties).get(&field.name))
            };
            let (ours, theirs) = (
                value(&columns.branch, &branch.properties),
                value(&columns.main, &main.properties),
            );
            let old = match field_of(&columns.base, id) {
                Some(_) => base.and_then(|base| value(&columns.base, &base.properties)),
                None if property.is_constraint && ours.and(theirs).is_some() => None,
                None => Some(None),
            };
            if let (Some(field), Some(ours)) = (field_of(&columns.merged, id), ours) {
                let resolution = resolve(old.as_ref(), &ours, &theirs.flatten());
                if self.takes(resolution, report, property.reason, Some(&field.name)) {
                    self.properties.push((property.set)(field.name.clone(), ours.cloned()));
                }
            } else if let Some(field) = field_of(&columns.base, id)
                && old.is_some_and(|old| Some(old) != ours.or(theirs))
            {
                let reason = "a column was dropped on one side, and its default or comment changed";
                self.takes(Resolution::Conflict, report, reason, Some(&field.name));
            }
        }
    }

    /// Adds the indexes of the branch's table, whose columns have the ids of `own`.
    pub(super) fn add_indexes(
        &mut self,
        versions: &Versions<'_>,
        own: &Schema,
        report: &mut Report,
    ) {
        let Versions { branch, main, columns, .. } = versions;
        let merged_field = |id: &FieldId| {
            let position = own.fields.iter().position(|field| field.id == *id)?;
            field_of(&columns.merged, columns.branch.fields[position].id)
        };
        for index in &branch.indexes {
            let Some(fields) = index.columns.iter().map(merged_field).collect::<Option<Vec<_>>>()
            else {
                let reason = "an index of the branch has a column that main dropped";
                report.conflict(reason, Some(index.name.clone()));
                continue;
            };
            let ids = Vec::from_iter(fields.iter().map(|field| field.id));
            if !main.indexes.iter().any(|it| it.columns == ids && it.method() == index.method()) {
                self.indexes.push(copy_of(index, fields.iter().map(|field| field.name.clone())));
            }
        }
    }
}

fn copy_of(index: &IndexRecord, columns: impl Iterator<Item = String>) -> NewIndex {
    let (name, options) = (Some(index.name.clone()), index.options.clone());
    NewIndex { name, columns: columns.collect(), options, if_absent: false }
}
