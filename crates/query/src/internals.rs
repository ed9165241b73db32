//! Items for this crate's tests; not part of the API.

pub use crate::engine::probes::{spill_limit_bytes, take_planning_slot};
pub use crate::exec::planning_thread::Pool;
pub use alluvium_functions::quoted_if_needed;
pub use alluvium_relations::view::redaction::{STARS, hashed, masked};
pub use alluvium_scan::cache::lru::Cache;
pub use alluvium_scan::cache::pinned_files::store::PinnedStore;
pub use alluvium_scan::cache::pinned_files::{LOADS_MAX, Pins, Reservation};
pub use alluvium_scan::cache::results::{
    RESULT_BYTES_MAX, RESULT_BYTES_MIN, RESULTS_MAX, ResultCache, ResultLookup,
};
pub use alluvium_scan::key_lookup::key_index::KeyIndex;
pub use alluvium_scan::key_lookup::layout::{OVERLAP_MAX, Page, Pages};
pub use alluvium_scan::key_lookup::probe::KeyRange;
pub use alluvium_scan::memory::output_size::estimates::Call;
pub use alluvium_scan::memory::output_size::{FUNCTIONS, Growth};
pub use alluvium_scan::oids::oid_of;
pub use alluvium_scan::sql::STREAMING_TEXT_BYTES_MAX;
pub use alluvium_scan::tombstones::positions::Resolved;
pub use alluvium_semantics::corrections::any_list::AnyToInList;
pub use alluvium_semantics::corrections::bytea::ByteaLiterals;
pub use alluvium_semantics::corrections::checked_sum::{
    DistinctSumAccumulator, Groups, SumAccumulator, sum_of,
};
pub use alluvium_semantics::corrections::power_and_age::{age, power};
pub use alluvium_semantics::vector::column::build;
pub use alluvium_semantics::vector::kernels::{
    LANES, cosine_distance, inner_product, l1_distance, l2_distance,
};
pub use alluvium_semantics::vector::types::any_type;
pub use alluvium_sql::parser::parse_name as named;
pub use alluvium_system_tables::catalog::postgres::types::{PgType, numbered, pg_type};
