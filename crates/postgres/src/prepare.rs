//! `PREPARE` and `EXECUTE`, which share their statements with the extended protocol.

use std::sync::Arc;

use alluvium_engine::{Class, Literal, statements};
use bytes::Bytes;
use pgwire::api::portal::{Format, Portal};
use pgwire::api::stmt::StoredStatement;
use pgwire::messages::extendedquery::Bind;

use crate::failure::{Failure, Stop, state};
use crate::session::Session;
use crate::statement::{Outcome, done};
use crate::{parameters, types};

impl Session {
    pub(crate) async fn prepare_named(
        &mut self,
        name: &str,
        declared: &[String],
        text: &str,
    ) -> Result<Outcome, Stop> {
        let script = statements(text).map_err(|error| Failure::of_text(&error.into(), text))?;
        let statement = match script.as_slice() {
            [(only, Class::Query | Class::Change)] if !only.is_definition() => only,
            _ => return Err(Failure::new(state::SYNTAX, "PREPARE takes a query or a write").into()),
        };
        let count = statement.open_parameters().map_err(|it| Failure::of_text(&it.into(), text))?;
        let cast = |nth: usize| {
            Some(Literal::Parameter { number: nth + 1, sql_type: declared.get(nth)?.clone() })
        };
        let mut types = vec![None; declared.len()];
        if !declared.is_empty() {
            let typed = statement.with_values(Vec::from_iter((0..count).map(cast)));
            let described = self.described(&typed).await?;
            for (own, found) in types.iter_mut().zip(&described.parameters) {
                *own = found.as_ref().and_then(types::parameter_type);
            }
        }
        self.add_prepared(name.to_owned(), text, &types, Vec::new()).await?;
        done("PREPARE")
    }

    pub(crate) async fn execute_named(
        &mut self,
        name: &str,
        values: &[Option<String>],
        format: &Format,
    ) -> Result<Outcome, Stop> {
        let prepared = self.prepared_named(name)?;
        let (Some(class @ (Class::Query | Class::Change)), true) =
            (&prepared.class, values.len() == prepared.parameters.len())
        else {
            let message = format!(
                "prepared statement {name:?} must be a query or a write with {} parameters",
                values.len()
            );
            return Err(Failure::new(state::SYNTAX, message).into());
        };
        let values = values.iter().map(|it| it.clone().map(Bytes::from)).collect();
        let message = Bind::new(None, None, Vec::new(), values, Vec::new());
        let stored = Arc::new(StoredStatement::new(String::new(), (), Vec::new()));
        let portal = Portal::try_new(&message, stored).map_err(Failure::from)?;
        let statement = parameters::bound(
            &prepared.for_portal(),
            &portal,
            &prepared.parameters,
            prepared.dialect,
        )?;
        let described = prepared.columns.as_ref();
        match (Box::pin(self.run(&statement, class, (described, format))).await?, described) {
            (Outcome::Rows { rows, tag }, Some(columns)) => {
                Ok(Outcome::Rows { rows: rows.described_as(columns, format)?, tag })
            }
            (other, _) => Ok(other),
        }
    }
}
