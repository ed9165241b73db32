//! The kinds and SQLSTATEs of errors from lower layers.

use std::sync::Arc;

use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;

use alluvium_materialize::LogError;
use alluvium_query::{Error, SharedError};
use alluvium_state_machine::{Table, ViewError};
use alluvium_types::{ErrorKind, LogIndex};

#[test]
fn a_log_or_a_store_that_cannot_be_read_is_told_from_one_that_is_damaged() {
    for kind in [ErrorKind::Unavailable, ErrorKind::Corrupt] {
        let read = || LogError::Read { index: LogIndex(7), kind, source: "it was planted".into() };
        let delta = |source: SharedError| {
            Error::Delta { dataset: "t".to_owned(), index: LogIndex(7), source }.kind()
        };
        assert_eq!(delta(Arc::new(read())), kind);
        assert_eq!(delta(Arc::new(alluvium_materialize::Error::from(read()))), kind);
        let (table, source) = (Table::Name, "it was planted".into());
        let view = ViewError::Read { table, kind, source };
        assert_eq!(Error::from(view).kind(), kind);
    }
}

#[test]
fn a_value_that_makes_a_statement_fail_has_the_state_that_drivers_know() {
    let state = |error: ArrowError| {
        let source = DataFusionError::from(error).context("while planning");
        Error::Evaluation { source: Arc::new(source) }.sqlstate()
    };
    assert_eq!(state(ArrowError::DivideByZero), Some("22012"));
    assert_eq!(state(ArrowError::ArithmeticOverflow("1 + 1".to_owned())), Some("22003"));
    assert_eq!(state(ArrowError::CastError("'x'".to_owned())), Some("22P02"));
    assert_eq!(state(ArrowError::ComputeError("else".to_owned())), Some("22000"));
}

#[test]
fn a_disk_that_fails_under_an_engine_that_is_set_up_is_no_bug() {
    let setup = |source| Error::Setup { source: Arc::new(source) }.kind();
    let failed = std::io::Error::other("the disk is gone");
    assert_eq!(setup(DataFusionError::IoError(failed)), ErrorKind::Unavailable);
    let other = DataFusionError::Internal("wrong".to_owned());
    assert_eq!(setup(other), ErrorKind::Internal);
}
