//! `ALTER INDEX .. TUNE` and `ALTER INDEX .. SET EVALUATION`.

use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_types::limits::QUEUED_TRIALS_MAX;
use alluvium_types::{DataType, Field, Schema, TrialRequest, TuningChange};

use super::{NamedIndex, setting, value};
use crate::error::{Error, invalid};
use crate::parse::cursor::Cursor;
use crate::plan::Planner;
use crate::scope::QueryScope;

/// The columns of an evaluation set: a vector, and the keys of the rows that it should find.
pub const EVALUATION_COLUMNS: [&str; 2] = ["query", "expected"];

/// Reads what follows `TUNE`. A grid becomes a trial for each combination of its values.
pub(super) fn request(words: &mut Cursor<'_>) -> Result<TuningChange, Error> {
    if words.take("CANCEL") {
        return Ok(TuningChange::Cancel);
    }
    let mut trials = vec![TrialRequest::new()];
    let axis = |words: &mut Cursor<'_>| {
        let option = words.ident()?.value.to_lowercase();
        words.expect_sign(&Token::Eq, "=")?;
        let one = |words: &mut Cursor<'_>| setting(&option, &value(words)?);
        let values = if words.sign(&Token::LParen) { words.list(one)? } else { vec![one(words)?] };
        if trials[0].iter().any(|it| it.name() == option) {
            return Err(invalid(format!("option {option} is specified more than once")));
        }
        if QUEUED_TRIALS_MAX < trials.len() * values.len() {
            return Err(invalid(format!(
                "a grid can have at most {QUEUED_TRIALS_MAX} combinations"
            )));
        }
        trials = trials
            .iter()
            .flat_map(|it| values.iter().map(|next| [&it[..], &[*next]].concat()))
            .collect();
        Ok(())
    };
    if words.sign(&Token::LParen) {
        words.list(axis)?;
    }
    Ok(TuningChange::Enqueue(trials))
}

/// Returns the key of a table, if `set` can judge an index on `column`.
///
/// # Errors
/// What either table lacks.
pub fn evaluated_key<'a>(
    (table, column): (&'a Schema, &Field),
    set: &Schema,
) -> Result<&'a Field, Error> {
    let [key] = table.key_fields()[..] else {
        return Err(invalid(
            "an evaluation set needs the indexed table to have a key of one column",
        ));
    };
    match EVALUATION_COLUMNS.map(|name| set.field(name).map(|it| &it.data_type)) {
        [Some(query), Some(DataType::List(_))] if *query == column.data_type => Ok(key),
        _ => Err(invalid(format!(
            "an evaluation set needs the columns query, of type {}, and expected, an array of keys",
            column.data_type
        ))),
    }
}

impl Planner {
    /// An index that is missing, or is no vector index, is left for the statement to report.
    pub(super) fn evaluation(
        &self,
        index: &NamedIndex,
        set: Vec<Ident>,
        scope: &QueryScope,
    ) -> Result<TuningChange, Error> {
        let set = self.dataset(&set.into(), scope)?;
        if let Some(table) = &index.table {
            let all = catalog::indexes(scope.sources.view.as_ref(), table.key())?;
            let own = all.iter().find(|it| it.name == index.name && it.method().metric().is_some());
            if let Some(column) = own.and_then(|it| it.column(&table.schema)) {
                evaluated_key((&table.schema, column), &set.schema)?;
            }
        }
        Ok(TuningChange::Evaluation(Some(set.key())))
    }
}
