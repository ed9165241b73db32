//! The `--dialect` flag of the commands that can create a data directory.

use alluvium_types::Dialect;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct FirstDialect {
    /// SQL dialect of a data directory that has no tables yet. Any other directory, and a server,
    /// must already have it [default for a new directory: alluvium]
    #[arg(long, value_name = "DIALECT", value_parser = dialects(), verbatim_doc_comment)]
    pub(crate) dialect: Option<Dialect>,
}

pub(super) fn dialects() -> impl TypedValueParser<Value = Dialect> {
    let names =
        PossibleValuesParser::new([Dialect::Postgresql, Dialect::Alluvium].map(Dialect::name));
    names.map(|name| Dialect::named(&name).expect("it is the name of a dialect"))
}
