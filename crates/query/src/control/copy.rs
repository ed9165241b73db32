//! `COPY` from `STDIN` and to `STDOUT`: its rows and its format. Unknown options are rejected.

use datafusion::sql::sqlparser::ast::{
    CopyLegacyCsvOption, CopyLegacyOption, CopyOption, CopySource, CopyTarget, Ident,
};

use super::{Control, unsupported};
use crate::error::Error;

/// Rows that come or go in bulk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copy {
    /// Which rows.
    pub rows: CopyRows,
    /// How they look as text; nothing when their values are bytes, which have one form.
    pub format: Option<CopyFormat>,
}

/// Which rows are copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyRows {
    /// Those that the client sends.
    Into {
        /// An INSERT of nothing, which names the dataset and the columns.
        insert: String,
    },
    /// The answer to a question.
    From {
        /// The question.
        question: String,
    },
}

/// How rows look that are copied as text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyFormat {
    /// Whether values are quoted; otherwise special letters are escaped.
    pub is_csv: bool,
    /// Between two values.
    pub delimiter: char,
    /// What stands for NULL.
    pub null: String,
    /// Whether the first line has names.
    pub has_header: bool,
    /// Around a value.
    pub quote: char,
    /// Before a quote within a value.
    pub escape: char,
}

pub(super) fn copy(
    source: CopySource,
    query: &str,
    is_out: bool,
    target: &CopyTarget,
    format: Option<CopyFormat>,
) -> Result<Control, Error> {
    let is_here = matches!(target, CopyTarget::Stdin | CopyTarget::Stdout);
    if !is_here {
        return unsupported("COPY with a file or program on the server; use STDIN or STDOUT");
    }
    let list =
        |columns: &[Ident]| columns.iter().map(Ident::to_string).collect::<Vec<_>>().join(", ");
    let rows = match (source, is_out) {
        (CopySource::Query(_), true) => CopyRows::From { question: query.to_owned() },
        (CopySource::Table { table_name, columns }, true) => {
            let columns = if columns.is_empty() { "*".to_owned() } else { list(&columns) };
            CopyRows::From { question: format!("SELECT {columns} FROM {table_name}") }
        }
        (CopySource::Table { table_name, columns }, false) => {
            let columns =
                if columns.is_empty() { String::new() } else { format!(" ({})", list(&columns)) };
            CopyRows::Into { insert: format!("INSERT INTO {table_name}{columns} VALUES (NULL)") }
        }
        (CopySource::Query(_), false) => return unsupported("COPY (query) FROM"),
    };
    Ok(Control::Copy(Copy { rows, format }))
}

pub(super) fn format(
    options: &[CopyOption],
    legacy: &[CopyLegacyOption],
) -> Result<Option<CopyFormat>, Error> {
    let named = options.iter().find_map(|option| {
        let CopyOption::Format(name) = option else { return None };
        Some(name.value.to_lowercase())
    });
    let is_csv = match named.as_deref() {
        Some("csv") => true,
        Some("text") => false,
        Some("binary") => return check_binary(options, legacy).map(|()| None),
        Some(other) => return unsupported(format!("COPY format {other:?}")),
        None if legacy.contains(&CopyLegacyOption::Binary) => {
            return check_binary(options, legacy).map(|()| None);
        }
        None => legacy.iter().any(|option| matches!(option, CopyLegacyOption::Csv(_))),
    };
    let (delimiter, null) = if is_csv { (',', "") } else { ('\t', "\\N") };
    let null = null.to_owned();
    let mut format =
        CopyFormat { is_csv, delimiter, null, has_header: false, quote: '"', escape: '"' };
    for option in options {
        format.set(option)?;
    }
    for option in legacy {
        format.set_legacy(option)?;
    }
    match [format.delimiter, format.quote, format.escape].iter().all(char::is_ascii) {
        true => Ok(Some(format)),
        false => unsupported("a non-ASCII COPY delimiter, quote or escape character"),
    }
}

/// Refuses what says how text looks, where values are bytes.
fn check_binary(options: &[CopyOption], legacy: &[CopyLegacyOption]) -> Result<(), Error> {
    let is_for_text = |option: &&CopyOption| match option {
        CopyOption::Encoding(name) => !is_utf8(name),
        CopyOption::Format(_) | CopyOption::Freeze(false) | CopyOption::Header(false) => false,
        CopyOption::Freeze(true)
        | CopyOption::Header(true)
        | CopyOption::Delimiter(_)
        | CopyOption::Null(_)
        | CopyOption::Quote(_)
        | CopyOption::Escape(_)
        | CopyOption::ForceQuote(_)
        | CopyOption::ForceNotNull(_)
        | CopyOption::ForceNull(_) => true,
    };
    let said = options.iter().find(is_for_text).map(ToString::to_string);
    let legacy = legacy.iter().find(|option| **option != CopyLegacyOption::Binary);
    match said.or_else(|| legacy.map(ToString::to_string)) {
        Some(option) => unsupported(format!("binary COPY with {option}")),
        None => Ok(()),
    }
}

fn is_utf8(encoding: &str) -> bool {
    encoding.eq_ignore_ascii_case("utf8") || encoding.eq_ignore_ascii_case("utf-8")
}

impl CopyFormat {
    fn set(&mut self, option: &CopyOption) -> Result<(), Error> {
        match option {
            CopyOption::Format(_) | CopyOption::Freeze(false) => {}
            CopyOption::Delimiter(delimiter) => self.delimiter = *delimiter,
            CopyOption::Null(null) => self.null.clone_from(null),
            CopyOption::Header(has_header) => self.has_header = *has_header,
            CopyOption::Quote(quote) => (self.quote, self.escape) = (*quote, *quote),
            CopyOption::Escape(escape) => self.escape = *escape,
            CopyOption::Encoding(name) if is_utf8(name) => {}
            CopyOption::Encoding(_)
            | CopyOption::Freeze(true)
            | CopyOption::ForceQuote(_)
            | CopyOption::ForceNotNull(_)
            | CopyOption::ForceNull(_) => return unsupported(format!("COPY with {option}")),
        }
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most are of another database")]
    fn set_legacy(&mut self, option: &CopyLegacyOption) -> Result<(), Error> {
        match option {
            CopyLegacyOption::Delimiter(delimiter) => self.delimiter = *delimiter,
            CopyLegacyOption::Null(null) => self.null.clone_from(null),
            CopyLegacyOption::Header => self.has_header = true,
            CopyLegacyOption::Csv(options) => {
                for option in options {
                    match option {
                        CopyLegacyCsvOption::Header => self.has_header = true,
                        CopyLegacyCsvOption::Quote(quote) => {
                            (self.quote, self.escape) = (*quote, *quote);
                        }
                        CopyLegacyCsvOption::Escape(escape) => self.escape = *escape,
                        other => return unsupported(format!("COPY with {other}")),
                    }
                }
            }
            other => return unsupported(format!("COPY with {other}")),
        }
        Ok(())
    }
}
