//! PostgreSQL's OIDs and names for Arrow types. They match those of the wire protocol.

use arrow_pg::datatypes::into_pg_type;
use datafusion::arrow::datatypes::{DataType, Field};

use alluvium_relations::lower::result::TYPMOD_OFFSET;
use alluvium_rows::formatted::format_of;
use alluvium_semantics::vector;
use alluvium_sql::syntax::MAIN;
use alluvium_types::TextFormat;

use super::PG_CATALOG;

pub(super) const VECTOR: i32 = vector::OID.cast_signed();
pub(super) const VECTOR_ARRAY: i32 = vector::ARRAY_OID.cast_signed();

/// Types by number: the short name that the catalog has, and those that SQL has, the first of which is shown.
const TYPES: [(i32, &str, &[&str]); 25] = [
    (16, "bool", &["boolean"]),
    (17, "bytea", &["bytea"]),
    (20, "int8", &["bigint"]),
    (21, "int2", &["smallint"]),
    (23, "int4", &["integer", "int"]),
    (25, "text", &["text"]),
    (114, "json", &["json"]),
    (700, "float4", &["real"]),
    (701, "float8", &["double precision"]),
    (1_042, "bpchar", &["character", "char"]),
    (1_043, "varchar", &["character varying"]),
    (1_082, "date", &["date"]),
    (1_083, "time", &["time without time zone"]),
    (1_114, "timestamp", &["timestamp without time zone"]),
    (1_184, "timestamptz", &["timestamp with time zone"]),
    (1_186, "interval", &["interval"]),
    // No value has this type, but pgvector's clients fail if they do not find it.
    (1_560, "bit", &["bit"]),
    (1_700, "numeric", &["numeric", "decimal"]),
    (2_249, "record", &["record"]),
    (2_950, "uuid", &["uuid"]),
    (3_614, "tsvector", &["tsvector"]),
    (3_615, "tsquery", &["tsquery"]),
    (3_802, "jsonb", &["jsonb"]),
    (VECTOR, "vector", &["vector", "public.vector"]),
    (VECTOR_ARRAY, "_vector", &["vector[]", "public.vector[]"]),
];

/// What a type is called.
pub struct PgType {
    /// Its number.
    pub oid: i32,
    /// The name that the catalog has.
    pub short: String,
    /// The name that SQL has.
    pub name: String,
    is_list: bool,
}

impl PgType {
    /// Returns what `information_schema` calls it, where all lists are alike.
    pub(super) fn kind(&self) -> &str {
        match self.oid {
            VECTOR => "USER-DEFINED",
            _ if self.is_list => "ARRAY",
            _ => &self.name,
        }
    }

    pub(super) fn schema(&self) -> &'static str {
        if matches!(self.oid, VECTOR | VECTOR_ARRAY) { MAIN } else { PG_CATALOG }
    }
}

/// Returns the number of a type that datasets have; others are none of this server's.
pub fn numbered(name: &str) -> Option<i32> {
    let folded = name.to_lowercase();
    let folded = folded.strip_prefix("pg_catalog.").unwrap_or(&folded);
    let is_sized_vector = folded.starts_with("vector(") && folded.ends_with(')');
    let folded = if is_sized_vector { "vector" } else { folded };
    let is_it = |short: &str, names: &[&str]| short == folded || names.contains(&folded);
    TYPES.iter().find(|(_, short, names)| is_it(short, names)).map(|(oid, ..)| *oid)
}

/// Returns the type of a column, which for text depends on its format or its declared type.
pub(super) fn column_type(field: &Field, declared: Option<&str>) -> PgType {
    if let Some(format) = declared.and_then(alluvium_types::element_format) {
        let (oid, name) = (alluvium_relations::lower::result::array_oid(format), format.name());
        return PgType { oid, short: format!("_{name}"), name: format!("{name}[]"), is_list: true };
    }
    let declared = declared.filter(|_| !field.data_type().is_list());
    let name = format_of(field).map(TextFormat::name).or_else(|| declared?.split('(').next());
    match TYPES.iter().find(|(.., names)| Some(names[0]) == name) {
        Some(&(oid, short, names)) => {
            PgType { oid, short: short.to_owned(), name: names[0].to_owned(), is_list: false }
        }
        None => pg_type(field.data_type()),
    }
}

/// Returns the SQL name of the type with this name in `pg_type`.
pub(super) fn format_type(short: &str, typmod: i32) -> String {
    if let Some(element) = short.strip_prefix('_') {
        let dimensions = u8::try_from(typmod.saturating_neg()).unwrap_or(1).max(1);
        return format_type(element, typmod) + &"[]".repeat(dimensions.into());
    }
    let name = match short {
        "char" => "\"char\"",
        "timetz" => "time with time zone",
        "varbit" => "bit varying",
        _ => TYPES.iter().find(|it| it.1 == short).map_or(short, |(.., names)| names[0]),
    };
    match (short, typmod.saturating_sub(TYPMOD_OFFSET)) {
        _ if typmod < 0 => name.to_owned(),
        ("bpchar" | "varchar", length @ 1..) => format!("{name}({length})"),
        ("numeric", size @ 0..) => match (size >> 16, size & 0xffff) {
            (precision, 0) => format!("{name}({precision})"),
            (precision, scale) => format!("{name}({precision},{scale})"),
        },
        ("bit" | "varbit" | "vector", _) => format!("{name}({typmod})"),
        ("time" | "timetz" | "timestamp" | "timestamptz", _) => {
            name.replacen(' ', &format!("({typmod}) "), 1)
        }
        _ => name.to_owned(),
    }
}

/// Returns what a type is called.
pub fn pg_type(data_type: &DataType) -> PgType {
    let element = element(data_type);
    if let Some(list) = element.filter(|inner| self::element(inner).is_some()) {
        // A list of lists has more dimensions, and the same type.
        return pg_type(list);
    }
    // Decimals of every width are `numeric`.
    let numeric = DataType::Decimal128(1, 0);
    let data_type = match element {
        None if data_type.is_decimal() => numeric,
        Some(element) if element.is_decimal() => DataType::new_list(numeric, true),
        Some(_) | None => data_type.clone(),
    };
    let told = match element {
        None if vector::is_vector(&data_type) => Ok((vector::OID, "vector".to_owned())),
        Some(element) if vector::is_vector(element) => {
            Ok((vector::ARRAY_OID, "_vector".to_owned()))
        }
        Some(_) | None => into_pg_type(&data_type).map(|told| (told.oid(), told.name().to_owned())),
    };
    // What the protocol has no type for is read as text.
    let (oid, short) = told.unwrap_or_else(|_no_type| (25, "text".to_owned()));
    let oid = i32::try_from(oid).expect("types have small numbers");
    let known = TYPES.iter().find(|(known, ..)| *known == oid);
    let (short, name) = match (element, known) {
        (Some(element), _) => (short, format!("{}[]", pg_type(element).name)),
        (None, Some((_, short, names))) => ((*short).to_owned(), names[0].to_owned()),
        (None, None) => (short.clone(), short),
    };
    PgType { oid, short, name, is_list: element.is_some() }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other types have no elements")]
fn element(data_type: &DataType) -> Option<&DataType> {
    match data_type {
        _ if vector::is_vector(data_type) => None,
        DataType::List(field)
        | DataType::LargeList(field)
        | DataType::FixedSizeList(field, _)
        | DataType::ListView(field)
        | DataType::LargeListView(field) => Some(field.data_type()),
        _ => None,
    }
}

/// Returns the name that SQL has for the type of a result column.
#[must_use]
pub fn sql_type_name(field: &Field) -> String {
    column_type(field, None).name
}
