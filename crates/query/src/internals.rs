//! Items for this crate's tests; not part of the API.

pub use crate::cache::lru::Cache;
pub use crate::cache::pinned_files::store::PinnedStore;
pub use crate::cache::pinned_files::{LOADS_MAX, Pins, Reservation};
pub use crate::cache::results::{
    RESULT_BYTES_MAX, RESULT_BYTES_MIN, RESULTS_MAX, ResultCache, ResultLookup,
};
pub use crate::catalog::postgres::oids::oid_of;
pub use crate::catalog::postgres::types::{PgType, numbered, pg_type};
pub use crate::engine::probes::{spill_limit_bytes, take_planning_slot};
pub use crate::exec::planning_thread::Pool;
pub use crate::key_lookup::key_index::KeyIndex;
pub use crate::key_lookup::layout::{Group, OVERLAP_MAX, Spans};
pub use crate::memory::output_size::estimates::Call;
pub use crate::memory::output_size::{FUNCTIONS, Growth};
pub use crate::semantics::any_list::AnyToInList;
pub use crate::semantics::bytea::ByteaLiterals;
pub use crate::semantics::checked_sum::{DistinctSumAccumulator, Groups, SumAccumulator, sum_of};
pub use crate::semantics::power_and_age::{age, power};
pub use crate::sql::STREAMING_TEXT_BYTES_MAX;
pub use crate::tombstones::positions::Resolved;
pub use crate::vector::column::build;
pub use crate::vector::kernels::{LANES, cosine_distance, inner_product, l1_distance, l2_distance};
pub use crate::vector::types::any_type;
pub use crate::view::redaction::{STARS, hashed, masked};
pub use alluvium_functions::quoted_if_needed;
pub use alluvium_sql::parser::parse_name as named;
