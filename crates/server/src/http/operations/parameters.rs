//! The query parameters and headers of operations, as the OpenAPI document describes them.

use super::Parameter;
use crate::http::call;

pub(super) const AS_OF: Parameter = Parameter {
    name: "as_of",
    kind: "integer",
    about: "Read as of this log index. Default: the latest.",
};
pub(super) const UPSERT: Parameter = Parameter {
    name: "upsert",
    kind: "boolean",
    about: "Replace existing rows that have the same keys, atomically.",
};
pub(super) const SEPARATOR: Parameter = Parameter {
    name: "separator",
    kind: "string",
    about: "The CSV field separator: one character, or `tab`. Default: detected.",
};
pub(super) const ENCODING: Parameter = Parameter {
    name: "encoding",
    kind: "string",
    about: "The character encoding. Default: UTF-8, UTF-16 or Windows-1252, detected.",
};
pub(super) const SKIP_ROWS: Parameter = Parameter {
    name: "skip_rows",
    kind: "integer",
    about: "The number of lines above the CSV header. Default: detected.",
};
pub(super) const HEADER_ROWS: Parameter = Parameter {
    name: "header_rows",
    kind: "integer",
    about: "The number of CSV header rows; 0 matches columns by position. Default: detected.",
};
pub(super) const SKIP_FOOTER: Parameter = Parameter {
    name: "skip_footer",
    kind: "integer",
    about: "The number of last CSV rows to leave out. Default: a row of totals is refused.",
};
pub(super) const SHEET: Parameter = Parameter {
    name: "sheet",
    kind: "string",
    about: "The sheet of a workbook. Default: the first with a value.",
};
pub(super) const KEEP_EMPTY_ROWS: Parameter = Parameter {
    name: "keep_empty_rows",
    kind: "boolean",
    about: "Load a CSV row that has only separators as a row of NULLs.",
};
pub(super) const NULL: Parameter = Parameter {
    name: "null",
    kind: "string",
    about: "A CSV field that means NULL; repeatable. Default: detected.",
};
pub(super) const DECIMAL: Parameter = Parameter {
    name: "decimal",
    kind: "string",
    about: "The decimal mark in CSV: `point` or `comma`. Default: detected.",
};
pub(super) const DATE_ORDER: Parameter = Parameter {
    name: "date_order",
    kind: "string",
    about: "The order of a CSV date such as 03/04/2025: `dmy` or `mdy`. Default: detected.",
};
pub(super) const FROM: Parameter = Parameter {
    name: "from",
    kind: "integer",
    about: "The first index to return. Default: return the latest entries.",
};
pub(super) const LIMIT: Parameter = Parameter {
    name: "limit",
    kind: "entries",
    about: "The maximum number of entries. Default 20, at most 10,000.",
};
pub(super) const BUCKET: Parameter =
    Parameter { name: "bucket", kind: "string", about: "Return only errors of this bucket." };
pub(super) const LOST: Parameter = Parameter {
    name: "lost",
    kind: "boolean",
    about: "Remove a permanently lost bucket, discarding its user objects and pending deletions. \
            Move or drop its tables first.",
};
pub(super) const AFTER: Parameter = Parameter {
    name: "after",
    kind: "string",
    about: "Return only names after this one, in byte order.",
};
pub(super) const OBJECTS: Parameter = Parameter {
    name: "limit",
    kind: "entries",
    about: "The maximum number of objects. Default and upper limit: 1,000.",
};
pub(super) const OBJECT_MATCH: Parameter = Parameter {
    name: "if-match",
    kind: "etag",
    about: "Apply only if the object still has this ETag.",
};
pub(super) const OBJECT_NONE_MATCH: Parameter = Parameter {
    name: "if-none-match",
    kind: "star",
    about: "`*`: apply only if the object does not exist.",
};
pub(super) const SINCE: Parameter = Parameter {
    name: "since",
    kind: "integer",
    about: "Return only errors since this time, in Unix milliseconds.",
};
pub(super) const ERRORS: Parameter = Parameter {
    name: "limit",
    kind: "entries",
    about: "The maximum number of errors. Default 50. The node keeps the last 4,096.",
};
pub(super) const MINUTES: Parameter = Parameter {
    name: "minutes",
    kind: "entries",
    about: "The window in minutes, including the current one. Default 5, at most 60.",
};
pub(super) const INDEX_NAME: Parameter =
    Parameter { name: "index", kind: "required", about: "The name of the index." };
pub(super) const PROFILE_TABLE: Parameter = Parameter {
    name: "table",
    kind: "string",
    about: "The table to search, if the profile has several.",
};
pub(super) const ID: Parameter = Parameter {
    name: "id",
    kind: "required",
    about: "The value to find, parsed according to the column's type.",
};
pub(super) const COLUMN: Parameter = Parameter {
    name: "column",
    kind: "string",
    about: "The column to compare with `id`. Default: the table's only key column.",
};
pub(super) const EMBED: Parameter = Parameter {
    name: "embed",
    kind: "string",
    about: "The text column to embed. The rows must then omit the vector column.",
};
pub(super) const INTO: Parameter = Parameter {
    name: "into",
    kind: "string",
    about: "With `embed`: the vector column to fill. Default: the table's only one.",
};
pub(super) const MODEL: Parameter = Parameter {
    name: "model",
    kind: "string",
    about: "With `embed`: the embedding model. Default: that of the active profile.",
};

/// Headers of every call.
pub(in super::super) const ALWAYS: [Parameter; 3] = [
    Parameter {
        name: crate::access::BRANCH,
        kind: "string",
        about: "The branch whose tables are read and written. Default: main.",
    },
    Parameter {
        name: call::TIMEOUT_MS,
        kind: "count",
        about: "The request timeout in milliseconds. Default: ten minutes.",
    },
    Parameter {
        name: call::REQUEST_ID,
        kind: "string",
        about: "An ID for the response and the server log. Generated if absent.",
    },
];
pub(super) const ACTOR: Parameter = Parameter {
    name: call::ACTOR,
    kind: "string",
    about: "The client name to record in the log entry.",
};
pub(super) const SESSION: Parameter = Parameter {
    name: call::SESSION,
    kind: "session",
    about: "The session ID and sequence number, such as `7/1`. The write takes effect once, and a \
            retry returns the first response.",
};
pub(super) const IF_MATCH: Parameter = Parameter {
    name: "if-match",
    kind: "etag",
    about: "Apply only if the table's `changed_at` is this index, in quotes.",
};
pub(super) const IF_NONE_MATCH: Parameter = Parameter {
    name: "if-none-match",
    kind: "star",
    about: "`*`: apply only if the table does not exist.",
};
