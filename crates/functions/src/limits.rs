//! Limits on the memory of a call, which no memory pool accounts for.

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
