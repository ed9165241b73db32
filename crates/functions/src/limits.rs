//! Limits on the memory of a call, which no memory pool accounts for, and on its work.

/// By how much a result may exceed its arguments, for one value and for one batch.
pub(crate) const GROWTH_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The size of a result, however large its arguments are. Nested calls could reach any size.
pub(crate) const RESULT_BYTES_MAX: usize = 4 * GROWTH_BYTES_MAX;
/// Values are converted to Arrow, which is more compact, whenever this much has been computed.
pub(crate) const CHUNK_BYTES: usize = 1024 * 1024;
/// The length of a template of `to_char` and its inverses. A parsed one is many times larger.
pub(crate) const TEMPLATE_BYTES_MAX: usize = 1024 * 1024;
/// The longest result of `format`, which a pattern could otherwise multiply.
pub(crate) const FORMAT_BYTES_MAX: usize = 1024 * 1024;
/// The length of a regular expression in PostgreSQL's syntax.
pub(crate) const PATTERN_BYTES_MAX: usize = 256 * 1024;
/// The product of its length and that of a text.
pub(crate) const LENGTHS_PRODUCT_MAX: usize = 1 << 34;
/// The estimated size of a pattern that the `regex` crate compiles. Its own limit is 10 MiB.
pub(crate) const COMPILED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// How deep its groups may nest.
pub(crate) const PATTERN_DEPTH_MAX: usize = 50;
/// Its different bracket expressions, each of which can take 6 KiB.
pub(crate) const CLASSES_MAX: usize = 2_000;
/// The positions in a text that its matcher keeps.
pub(crate) const POSITIONS_MAX: usize = 1 << 24;
/// The operators, accessors and parentheses of a JSON path, which bound every recursion over it.
pub(crate) const PATH_NODES_MAX: usize = 256;
/// The steps that a regular expression or a JSON path may take for one value.
pub(crate) const STEPS_MAX: usize = 1 << 23;
/// The further steps for each byte of that value.
pub(crate) const STEPS_PER_BYTE_MAX: usize = 512;
/// The rows between two checks for cancellation.
pub(crate) const UNCHECKED_ROWS: usize = 4;
/// The steps between two checks for cancellation, within one value.
pub(crate) const UNCHECKED_STEPS: usize = 1 << 10;
