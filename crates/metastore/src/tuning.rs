//! RocksDB's options for reads, storage and memory.
//!
//! None affects the stored records, and every read from disk is verified.

use rocksdb::{BlockBasedOptions, Cache, DBCompressionType, LruCacheOptions, Options, ReadOptions};

use crate::OpenOptions;
use crate::generation::Mode;

/// Open files of one generation.
const OPEN_FILES_MAX: i32 = 512;
const WRITE_BUFFERS: i32 = 3;
/// The part of a write buffer that says which keys it does not hold.
const MEMTABLE_BLOOM_RATIO: f64 = 0.02;
/// Few parts, so that each holds the largest block: the keys of one tombstone entry are one value, and a look at
/// the keys before it reads its block too. With RocksDB's own choice such a block never stays.
const CACHE_SHARD_BITS: i32 = 2;
/// The format of SST files is part of the metadata format, so it does not follow RocksDB's default.
const SST_FORMAT: i32 = 6;

pub(crate) fn read_options() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_verify_checksums(true);
    options
}

pub(crate) fn block_cache(options: &OpenOptions) -> Cache {
    let mut cache = LruCacheOptions::default();
    cache.set_capacity(options.block_cache_bytes);
    cache.set_num_shard_bits(CACHE_SHARD_BITS);
    Cache::new_lru_cache_opts(&cache)
}

pub(crate) fn database_options(mode: Mode<'_>, options: &OpenOptions, cache: &Cache) -> Options {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_format_version(SST_FORMAT);
    blocks.set_block_cache(cache);
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    blocks.set_bloom_filter(10.0, false);
    blocks.set_block_size(16 * 1024);
    let mut database = Options::default();
    database.create_if_missing(mode == Mode::Create);
    database.set_error_if_exists(mode == Mode::Create);
    database.set_paranoid_checks(true);
    database.set_block_based_table_factory(&blocks);
    database.set_compression_type(DBCompressionType::Lz4);
    database.set_write_buffer_size(options.write_buffer_bytes);
    database.set_max_write_buffer_number(WRITE_BUFFERS);
    // A command's number is asked for before it is answered: what is not there is found by a few bits.
    database.set_memtable_whole_key_filtering(true);
    database.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_RATIO);
    database.set_max_open_files(OPEN_FILES_MAX);
    database.set_max_background_jobs(2);
    database.set_keep_log_file_num(2);
    database.set_max_log_file_size(1024 * 1024);
    // One column family: the order of flushes is the order of batches, so no atomic flush is
    // needed.
    database
}
