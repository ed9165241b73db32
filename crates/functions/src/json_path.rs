//! The SQL/JSON path language, with PostgreSQL's results. The methods for dates and times are
//! refused.

mod evaluation;
mod item;
mod methods;
mod parser;
mod syntax;

pub(crate) use evaluation::{Outcome, evaluate};
pub(crate) use item::Item;
pub(crate) use parser::parse;
