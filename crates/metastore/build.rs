//! Unity build of RocksDB: its source files as a few translation units.
//!
//! `librocksdb-sys` compiles each file alone, which mostly parses the same headers again. In this
//! repository `.cargo/config.toml` makes it skip that, and this script supplies the library.
//! Elsewhere (`cargo install --git`, an embedding program) that file is not read, and this script
//! does nothing.
//!
//! The library is cached in the target directory, because Cargo runs this script again for a new
//! checkout, another profile or other features.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// The value of `ROCKSDB_LIB_DIR` that selects this build.
const SELECTOR: &str = "unity-build";
/// Part of the cache key: raise it when the flags below change.
const RECIPE: u32 = 2;
/// Fewer units parse fewer headers, but need more memory and use fewer cores.
const UNITS: usize = 4;
const LIBRARY: &str = "librocksdb.a";
const LINUX_DEFINITIONS: [&str; 5] = [
    "OS_LINUX",
    "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
    "ROCKSDB_FALLOCATE_PRESENT",
    "ROCKSDB_RANGESYNC_PRESENT",
    "ROCKSDB_SCHED_GETCPU_PRESENT",
];

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo::rerun-if-env-changed=ROCKSDB_COMPILE");
    let is_selected = env::var("ROCKSDB_LIB_DIR").is_ok_and(|value| value == SELECTOR);
    let is_declined = env::var("ROCKSDB_COMPILE")
        .is_ok_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
    if !is_selected || is_declined {
        return Ok(());
    }
    let (platform, standard_library) = match env::var("CARGO_CFG_TARGET_OS")?.as_str() {
        "linux" => (&LINUX_DEFINITIONS[..], "stdc++"),
        "macos" => (&["OS_MACOSX"][..], "c++"),
        other => {
            return Err(
                format!("no unity build of RocksDB for {other}; set ROCKSDB_COMPILE=1").into()
            );
        }
    };
    let sources = PathBuf::from(env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR")?);
    let out = PathBuf::from(env::var("OUT_DIR")?);
    // `-Og` compiles in two thirds of the time of `-O2`, and hardly slower than `-O0`.
    let level = if env::var("OPT_LEVEL")? == "0" { "g" } else { "2" };
    let (library, cached) = (out.join(LIBRARY), cache_path(&sources, &out, level)?);
    if library.exists() {
        // It may be a link to the cached library of another version.
        fs::remove_file(&library)?;
    }
    if fs::hard_link(&cached, &library).is_err() {
        compile(&sources, &out, platform, level)?;
        // A link appears whole or not at all. Without one the next run compiles again.
        drop(fs::hard_link(&library, &cached));
    }
    println!("cargo::rustc-link-search=native={}", out.display());
    // In this order: GNU ld does not go back to an archive that it has passed.
    for name in ["rocksdb", "lz4", standard_library] {
        println!("cargo::rustc-link-lib={name}");
    }
    Ok(())
}

/// Returns where the library is cached: beside the directories of the profiles, under the sources'
/// version.
fn cache_path(sources: &Path, out: &Path, level: &str) -> Result<PathBuf> {
    // OUT_DIR is <target>/<profile>/build/<package>/<hash>/out.
    let target = out.ancestors().nth(5).ok_or("OUT_DIR is not inside a target directory")?;
    let version = sources.file_name().ok_or("the sources of RocksDB have no directory name")?;
    Ok(target.join(format!("{}-unity-{RECIPE}-O{level}.a", version.display())))
}

#[expect(clippy::disallowed_methods, reason = "generated sources need not survive a crash")]
fn compile(sources: &Path, out: &Path, platform: &[&str], level: &str) -> Result<()> {
    let list = fs::read_to_string(sources.join("rocksdb_lib_sources.txt"))?;
    // The crate has a generated build_version.cc beside the list.
    let files = list.split_whitespace().filter(|file| *file != "util/build_version.cc");
    let includes: Vec<String> = files.map(|file| format!("#include \"{file}\"\n")).collect();

    let mut build = cc::Build::new();
    for (number, unit) in includes.chunks(includes.len().div_ceil(UNITS)).enumerate() {
        let path = out.join(format!("unit{number}.cc"));
        fs::write(&path, unit.concat())?;
        build.file(path);
    }
    build.file(sources.join("build_version.cc"));
    build.include(sources.join("rocksdb/include")).include(sources.join("rocksdb"));
    build.include(sources.join("rocksdb/third-party/gtest-1.8.1/fused-src"));
    build.include(env::var("DEP_LZ4_INCLUDE")?);
    // The definitions of librocksdb-sys's own build with the feature `lz4`.
    let common = ["NDEBUG", "LZ4", "ROCKSDB_PLATFORM_POSIX", "ROCKSDB_LIB_IO_POSIX"];
    for name in common.iter().chain(platform).chain(&["HAVE_ALIGNED_NEW", "HAVE_UINT128_EXTENSION"])
    {
        build.define(name, "1");
    }
    if level == "g" {
        // At this level GCC cannot honor the `always_inline` of xxHash.
        build.define("XXH_NO_INLINE_HINTS", "1");
    }
    build.cpp(true).std("c++20").opt_level_str(level).debug(false).warnings(false);
    build.cargo_metadata(false).try_compile("rocksdb")?;
    Ok(())
}
