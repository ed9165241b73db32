//! The DataFusion session of a query: its catalog, memory pool and stores, and shared functions.
//!
//! The cost of opening one does not depend on the number of tables.

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use datafusion::execution::cache::cache_manager::{CacheManager, CacheManagerConfig};
use datafusion::execution::context::SessionState;
use datafusion::execution::disk_manager::{DiskManager, DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{FunctionRegistry as _, SessionStateBuilder};
use datafusion::logical_expr::ScalarUDF;
use datafusion::prelude::SessionConfig;

use alluvium_scan::memory::batch_split::{BATCH_ROWS, PARTITION_BYTES};
use alluvium_scan::memory::memory_pool;
use alluvium_scan::memory::output_size::{
    BoundConcat, BoundFunctions, bounded, bounded_string_agg,
};
use alluvium_scan::stores::QueryStores;
use alluvium_semantics::corrections;
use alluvium_semantics::corrections::any_list::AnyToInList;
use alluvium_semantics::corrections::bytea::ByteaLiterals;
use alluvium_semantics::corrections::checked_sum::{checked_averages, checked_sum};
use alluvium_semantics::corrections::integer_overflow::CheckIntegers;
use alluvium_semantics::error::{Error, is_full};
use alluvium_semantics::vector;
use alluvium_stdx::durable;
use alluvium_system_tables::catalog::QueryCatalog;
use alluvium_system_tables::catalog::postgres::Compatibility;

use crate::cost::CostPlanner;
use crate::exec::pacing::paced;
use crate::exec::pacing::patterns::PacePatterns;

/// The part of a query's memory that each sort sets aside for its merge.
const MERGE_SHARE: usize = 16;
/// The most that a sort sets aside for its merge.
const MERGE_BYTES_MAX: usize = 10 * 1024 * 1024;
/// A join looks up integer keys within so narrow a range in an array of 1 MiB, without hashing.
const ARRAY_KEY_RANGE: usize = 256 * 1024;
/// Files above this are read by several parts of a plan.
const SPLIT_FILE_BYTES: usize = 1024 * 1024;

/// The part of what is free on a disk that queries may spill together. The log and the metadata lie there as well.
const SPILLED_SHARE: u64 = 4;
/// With less than this nothing is spilled.
const SPILLED_BYTES_MIN: u64 = 64 * 1024 * 1024;

/// What all queries share.
pub(crate) struct SharedSession {
    /// Behind `dyn` for compile time. A session reaches every type of the SQL syntax tree, and each
    /// `async` trait method that holds a node would otherwise have the compiler prove all of them
    /// `Send` and `Sync` again.
    template: Box<dyn Deref<Target = SessionState> + Send + Sync>,
    /// What programs ask that expect Postgres.
    pub(crate) compatibility: Arc<Compatibility>,
    caches: Arc<CacheManager>,
    spill_dir: PathBuf,
    /// Made by the first query. One for each would cost it a directory, and ext4 takes up to milliseconds to remove that.
    disk: OnceLock<Arc<DiskManager>>,
}

impl SharedSession {
    pub(crate) fn new(spill_dir: PathBuf, target_partitions: usize) -> Result<Self, Error> {
        let caches = CacheManager::try_new(&CacheManagerConfig::default()).map_err(Error::setup)?;
        let mut config = SessionConfig::new()
            .with_default_catalog_and_schema(
                alluvium_sql::syntax::CATALOG,
                alluvium_sql::syntax::MAIN,
            )
            .with_create_default_catalog_and_schema(false)
            // The catalog has one that is closer to Postgres'.
            .with_information_schema(false)
            .with_target_partitions(target_partitions.max(1))
            .with_batch_size(BATCH_ROWS);
        let options = config.options_mut();
        // A file of this size is worth a second thread.
        options.optimizer.repartition_file_min_size = SPLIT_FILE_BYTES;
        // A TIMESTAMPTZ is a moment: without a zone it would be a time of day somewhere. Files say it by this name.
        options.execution.time_zone = Some("UTC".to_owned());
        // All partitions of a join share one hash table, as `crate::join` expects.
        options.optimizer.repartition_joins = false;
        options.execution.perfect_hash_join_small_build_threshold = ARRAY_KEY_RANGE;
        corrections::configure(options);
        let builder = SessionStateBuilder::new()
            .with_config(config)
            .with_default_features()
            .with_query_planner(Arc::new(CostPlanner));
        let mut template =
            corrections::with_rules(alluvium_semantics::functions::with_operators(builder))
                .with_analyzer_rule(Arc::new(PacePatterns))
                .build();
        template.register_function_rewrite(Arc::new(CheckIntegers)).map_err(Error::setup)?;
        template.register_function_rewrite(Arc::new(AnyToInList)).map_err(Error::setup)?;
        template.register_function_rewrite(Arc::new(ByteaLiterals)).map_err(Error::setup)?;
        for aggregate in [checked_sum(), bounded_string_agg()].into_iter().chain(checked_averages())
        {
            drop(template.register_udaf(Arc::new(aggregate)).map_err(Error::setup)?);
        }
        let mut functions: Vec<Arc<ScalarUDF>> = Vec::new();
        // The size limit is outermost, because it applies to a whole batch.
        for wrapped in [paced, bounded] {
            for function in wrapped(&template).map_err(Error::setup)? {
                drop(template.register_udf(Arc::clone(&function)).map_err(Error::setup)?);
                functions.retain(|it| it.name() != function.name());
                functions.push(function);
            }
        }
        let functions = BoundFunctions::new(&template, functions).map_err(Error::setup)?;
        template.register_function_rewrite(Arc::new(functions)).map_err(Error::setup)?;
        template.register_function_rewrite(Arc::new(BoundConcat)).map_err(Error::setup)?;
        let (template, compatibility) = Compatibility::install(template)?;
        let mut template = vector::install(template).map_err(Error::setup)?;
        alluvium_semantics::functions::install(&mut template).map_err(Error::setup)?;
        let (template, disk) = (Box::new(Box::new(template)), OnceLock::new());
        Ok(Self { template, compatibility: Arc::new(compatibility), caches, spill_dir, disk })
    }

    /// Says whether a name in small letters is that of an aggregate.
    pub(crate) fn is_aggregate(&self, function: &str) -> bool {
        self.template.aggregate_functions().contains_key(function)
    }

    /// Returns whether a function is the same in a query's session as in all others.
    pub(crate) fn is_shared(&self, function: &str, state: &SessionState) -> bool {
        let [own, shared] =
            [state, &self.template].map(|it| it.scalar_functions().get(function).map(Arc::as_ptr));
        own == shared
    }

    /// Returns a session without tables, and without the functions that depend on a user.
    pub(crate) fn bare(&self) -> SessionState {
        self.template.clone()
    }

    /// Returns the session of one query.
    pub(crate) fn open(
        &self,
        catalog: Arc<QueryCatalog>,
        stores: Arc<QueryStores>,
        memory_bytes: usize,
    ) -> Result<SessionState, Error> {
        let runtime = RuntimeEnv {
            memory_pool: memory_pool(memory_bytes),
            disk_manager: self.disk()?,
            cache_manager: Arc::clone(&self.caches),
            object_store_registry: stores,
        };
        let mut config = self.template.config().clone();
        // Set aside for merging spilled runs; the default alone would fill a small query's memory.
        let merge_bytes = (memory_bytes / MERGE_SHARE).min(MERGE_BYTES_MAX);
        config.options_mut().execution.sort_spill_reservation_bytes = merge_bytes;
        let partitions = config.target_partitions().min(memory_bytes / PARTITION_BYTES).max(1);
        let config = config.with_target_partitions(partitions);
        // Building a session would register every function again. A copy cannot be given another
        // runtime, so that travels in its settings: see `exec::context`.
        let mut state = self.template.clone();
        *state.config_mut() = config.with_extension(Arc::new(runtime));
        state.register_catalog_list(catalog);
        // `now()` is when the statement began, not when the node did.
        state.mark_start_execution();
        Ok(state)
    }

    /// Returns where queries spill to. They share one directory, and each file in it goes with the operator that made it.
    pub(crate) fn disk(&self) -> Result<Arc<DiskManager>, Error> {
        if let Some(disk) = self.disk.get() {
            return Ok(Arc::clone(disk));
        }
        // A directory that somebody removed is made again below.
        let spilled_max = durable::bytes_free(&self.spill_dir).unwrap_or(u64::MAX) / SPILLED_SHARE;
        let build = |mode| {
            let builder = DiskManagerBuilder::default().with_mode(mode);
            builder.with_max_temp_directory_size(spilled_max).build()
        };
        // A full disk takes no spill files, but most queries make none. The next one looks again.
        let without = || build(DiskManagerMode::Disabled).map(Arc::new).map_err(Error::setup);
        if spilled_max < SPILLED_BYTES_MIN {
            return without();
        }
        match build(DiskManagerMode::Directories(vec![self.spill_dir.clone()])) {
            Ok(made) => Ok(Arc::clone(self.disk.get_or_init(|| Arc::new(made)))),
            Err(error) if is_full(&error) => without(),
            Err(error) => Err(Error::setup(error)),
        }
    }
}
