//! Entry points of the fuzz targets, which a seeded test also calls.
//!
//! Each returns whether the text was accepted, and panics on a bug. They are not for production.

use std::panic::resume_unwind;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::context::SessionState;
use datafusion::prelude::SessionConfig;

use alluvium_relations::condition::{check_clauses, condition};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::{Class, Sql, Statement, split};
use alluvium_sql::syntax::Names;
use alluvium_stdx::spawn::deep_thread;

use crate::exec::planning_thread::STACK_BYTES;

/// Splits a text as a connection does, and parses it as one statement.
///
/// # Panics
/// When reading does, or a statement is not a part of the text that it was cut from.
#[must_use]
pub fn statement(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    // Connections cut texts on the stack of their task, before anybody plans.
    for (sql, class) in split(text).unwrap_or_default() {
        let is_show_all = class == Class::Query && text.to_lowercase().contains("show");
        assert!(text.contains(&**sql.text()) || is_show_all, "a statement was made up");
    }
    planned(text, |text| match Sql::from(text).parse() {
        Ok(Statement::Query(mut query)) => {
            Names::default().fold(&mut query.body);
            true
        }
        parsed => parsed.is_ok(),
    })
}

/// Reads a text as the predicate of a tombstone or a view, over columns of many types.
///
/// # Panics
/// When reading or planning does.
#[must_use]
pub fn predicate(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    planned(text, |text| {
        check_clauses(&text.into()).is_ok()
            && condition(
                (state(), &SqlMode::default()),
                &columns(),
                Arc::unwrap_or_clone(columns()),
                &text.into(),
            )
            .is_ok()
    })
}

/// Works on a text where questions are planned: on a stack that is made for it.
fn planned(text: &str, work: fn(&str) -> bool) -> bool {
    let text = text.to_owned();
    let thread = deep_thread("fuzz", STACK_BYTES, move || work(&text));
    let ended = thread.expect("the system has a thread left").join();
    ended.unwrap_or_else(|panic| resume_unwind(panic))
}

fn state() -> &'static SessionState {
    static STATE: OnceLock<SessionState> = OnceLock::new();
    STATE.get_or_init(|| {
        let mut config = SessionConfig::new();
        // As every session of ours has it: names were folded before.
        config.options_mut().sql_parser.enable_ident_normalization = false;
        SessionStateBuilder::new().with_config(config).with_default_features().build()
    })
}

fn columns() -> SchemaRef {
    let fields = [
        ("id", DataType::Int64),
        ("text", DataType::Utf8),
        ("bytes", DataType::Binary),
        ("flag", DataType::Boolean),
        ("n", DataType::Float64),
        ("dec", DataType::Decimal128(10, 2)),
        ("day", DataType::Date32),
        ("ts", DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()))),
    ];
    let fields = fields.map(|(name, data_type)| Field::new(name, data_type, name != "id"));
    Arc::new(Schema::new(fields.to_vec()))
}
