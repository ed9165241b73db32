//! The tables of `pg_catalog`: their names, OIDs and columns, and the rows of built-in objects.
//!
//! The library `datafusion_pg_catalog` has most of them, but with arrays as text.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray as _, ListBuilder, RecordBatch, StringArray, StringBuilder,
    new_null_array,
};
use datafusion::arrow::compute::{cast, concat_batches};
use datafusion::arrow::datatypes::{DataType, Field, Int32Type, Schema};
use datafusion::catalog::MemTable;
use datafusion::error::Result as PlanResult;
use datafusion_pg_catalog::pg_catalog::PG_CATALOG_TABLES;
use futures::FutureExt as _;

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;

use super::relations::{INFORMATION_SCHEMA_OID, PG_CATALOG_OID};
use super::server::BUILT_IN_OWNER;
use super::tables::numbers;
use super::{extension, planned};

/// The OIDs of the catalogs, which are the same in every PostgreSQL. Its views have no fixed ones.
#[rustfmt::skip]
pub(super) const TABLES: [(&str, i32); 62] = [
    ("pg_aggregate", 2_600), ("pg_am", 2_601), ("pg_amop", 2_602), ("pg_amproc", 2_603),
    ("pg_attrdef", 2_604), ("pg_attribute", 1_249), ("pg_auth_members", 1_261),
    ("pg_authid", 1_260), ("pg_cast", 2_605), ("pg_class", 1_259), ("pg_collation", 3_456),
    ("pg_constraint", 2_606), ("pg_conversion", 2_607), ("pg_database", 1_262),
    ("pg_db_role_setting", 2_964), ("pg_default_acl", 826), ("pg_depend", 2_608),
    ("pg_description", 2_609), ("pg_enum", 3_501), ("pg_event_trigger", 3_466),
    ("pg_extension", 3_079), ("pg_foreign_data_wrapper", 2_328), ("pg_foreign_server", 1_417),
    ("pg_foreign_table", 3_118), ("pg_index", 2_610), ("pg_inherits", 2_611),
    ("pg_init_privs", 3_394), ("pg_language", 2_612), ("pg_largeobject", 2_613),
    ("pg_largeobject_metadata", 2_995), ("pg_namespace", 2_615), ("pg_opclass", 2_616),
    ("pg_operator", 2_617), ("pg_opfamily", 2_753), ("pg_partitioned_table", 3_350),
    ("pg_policy", 3_256), ("pg_proc", 1_255), ("pg_publication", 6_104),
    ("pg_publication_namespace", 6_237), ("pg_publication_rel", 6_106), ("pg_range", 3_541),
    ("pg_replication_origin", 6_000), ("pg_rewrite", 2_618), ("pg_seclabel", 3_596),
    ("pg_sequence", 2_224), ("pg_shdepend", 1_214), ("pg_shdescription", 2_396),
    ("pg_shseclabel", 3_592), ("pg_statistic", 2_619), ("pg_statistic_ext", 3_381),
    ("pg_statistic_ext_data", 3_429), ("pg_subscription", 6_100), ("pg_subscription_rel", 6_102),
    ("pg_tablespace", 1_213), ("pg_transform", 3_576), ("pg_trigger", 2_620),
    ("pg_ts_config", 3_602), ("pg_ts_dict", 3_600), ("pg_ts_parser", 3_601),
    ("pg_ts_template", 3_764), ("pg_type", 1_247), ("pg_user_mapping", 1_418),
];

/// The columns that the library lacks, with the tables that it lacks altogether. A table whose rows
/// are computed needs only its first column here.
const ADDED_COLUMNS: [(&str, DataType, &str); 18] = [
    ("pg_class", DataType::Utf8, "reloptions"),
    ("pg_collation", DataType::Utf8, "colliculocale"),
    ("pg_cursors", DataType::Utf8, "name"),
    ("pg_database", DataType::Utf8, "datcollversion"),
    ("pg_indexes", DataType::Utf8, "schemaname tablename indexname tablespace indexdef"),
    (
        "pg_policies",
        DataType::Utf8,
        "schemaname tablename policyname permissive roles cmd qual with_check",
    ),
    ("pg_seclabels", DataType::Int32, "objoid classoid objsubid objnamespace"),
    ("pg_seclabels", DataType::Utf8, "objtype objname provider label"),
    ("pg_sequences", DataType::Utf8, "schemaname sequencename sequenceowner data_type"),
    ("pg_settings", DataType::Utf8, "boot_val"),
    ("pg_stat_user_indexes", DataType::Int32, "relid"),
    ("pg_tables", DataType::Boolean, "hasindexes"),
    ("pg_timezone_names", DataType::Utf8, "name"),
    ("pg_transform", DataType::Int32, "oid trftype trflang"),
    ("pg_transform", DataType::Utf8, "trffromsql trftosql"),
    ("pg_user", DataType::Utf8, "usename"),
    ("pg_user_mappings", DataType::Int32, "umid srvid umuser"),
    ("pg_user_mappings", DataType::Utf8, "srvname usename umoptions"),
];

/// Returns whether a name without a schema means a table of `pg_catalog`.
pub fn is_catalog_table(name: &str) -> bool {
    PG_CATALOG_TABLES.contains(&name) || ADDED_COLUMNS.iter().any(|(table, ..)| *table == name)
}

pub(super) fn table_oid(name: &str) -> Option<i32> {
    TABLES.iter().find(|(known, _)| *known == name).map(|(_, oid)| *oid)
}

/// Returns a catalog table as it is without users' objects.
pub(super) fn rows(name: &str, scope: &QueryScope) -> Result<RecordBatch, Error> {
    let library = planned(library_rows(name, scope))?;
    let fields = library.schema_ref().fields().iter().zip(library.columns());
    let own = fields.map(|(it, values)| (it.name().as_str(), Arc::clone(values), it.is_nullable()));
    let added = ADDED_COLUMNS.iter().filter(|it| it.0 == name).flat_map(|(_, data_type, names)| {
        names.split(' ').map(|column| (column, new_null_array(data_type, library.num_rows()), true))
    });
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (column, values, is_nullable) in own.chain(added) {
        let values = planned(converted(column, values))?;
        let is_nullable = is_nullable || 0 < values.null_count();
        fields.push(Field::new(column, values.data_type().clone(), is_nullable));
        columns.push(values);
    }
    let rows = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(Error::rows)?;
    planned(extension::with_rows(name, rows))
}

/// A table that the library computes for each scan has only its columns here.
fn library_rows(name: &str, scope: &QueryScope) -> PlanResult<RecordBatch> {
    let lookup = tokio::task::unconstrained(scope.pg_catalog.table(name)).now_or_never();
    let Some(table) = lookup.expect("the library's tables are in memory")? else {
        return Ok(RecordBatch::new_empty(Arc::new(Schema::empty())));
    };
    let mut batches = Vec::new();
    for partition in table.downcast_ref::<MemTable>().iter().flat_map(|it| &it.batches) {
        batches.extend(partition.try_read().expect("nothing writes them").iter().cloned());
    }
    Ok(concat_batches(&table.schema(), &batches)?)
}

/// Gives a column PostgreSQL's type, and removes what only held on the library's source server.
fn converted(column: &str, values: ArrayRef) -> PlanResult<ArrayRef> {
    let element = match column {
        "conkey" | "confkey" | "confdelsetcols" | "indkey" | "indoption" | "partattrs"
        | "prattrs" | "stxkeys" | "tgattr" => DataType::Int16,
        "conexclop" | "conffeqop" | "conpfeqop" | "conppeqop" | "extconfig" | "indclass"
        | "indcollation" | "partclass" | "partcollation" | "polroles" | "proallargtypes"
        | "proargtypes" | "protrftypes" => DataType::Int32,
        "enumvals" | "evttags" | "extcondition" | "initprivs" | "proargmodes" | "proargnames"
        | "proconfig" | "roles" | "setconfig" | "stxkind" | "subpublications" => DataType::Utf8,
        // It is a parse tree, which `pg_get_expr` cannot print.
        "proargdefaults" => return Ok(new_null_array(&DataType::Utf8, values.len())),
        "pronamespace" | "typnamespace" => {
            let own = |oid| if oid == PG_CATALOG_OID { oid } else { INFORMATION_SCHEMA_OID };
            return Ok(Arc::new(values.as_primitive::<Int32Type>().unary::<_, Int32Type>(own)));
        }
        _ if column.ends_with("owner") && values.data_type().is_integer() => {
            return Ok(numbers(std::iter::repeat_n(BUILT_IN_OWNER, values.len())));
        }
        _ if column.ends_with("acl") || column.ends_with("options") => {
            return Ok(new_null_array(&DataType::new_list(DataType::Utf8, true), values.len()));
        }
        _ => return Ok(values),
    };
    let lists = values.as_string_opt().map_or_else(|| Arc::clone(&values), split);
    Ok(cast(&lists, &DataType::new_list(element, true))?)
}

/// Parses `['a', 'b']`, `{a,b}` or `1 2`. No element of a built-in row contains a separator.
fn split(texts: &StringArray) -> ArrayRef {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for text in texts {
        lists.append_option(text.map(|text| {
            let elements = text.split(['[', ']', '{', '}', ',', ' ']).filter(|it| !it.is_empty());
            elements.map(|it| Some(it.trim_matches('\'')))
        }));
    }
    Arc::new(lists.finish())
}

/// Returns a text column of a built-in table, each value with the OID of its row.
pub(super) fn by_oid<C: FromIterator<(i32, String)>>(
    (table, column): (&str, &str),
    scope: &QueryScope,
) -> Result<C, Error> {
    let rows = rows(table, scope)?;
    let pairs = rows["oid"].as_primitive::<Int32Type>().iter().zip(rows[column].as_string::<i32>());
    Ok(pairs.filter_map(|(oid, text)| Some((oid?, text?.to_owned()))).collect())
}
