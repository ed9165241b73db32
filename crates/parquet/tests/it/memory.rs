//! Memory use of writing, verifying and reading a wide file.

use std::process::Command;
use std::sync::Arc;

use alluvium_parquet::recipe::{WRITER_VERSION, WRITER_VERSION_MAX};
use alluvium_parquet::{Projection, Recipe, read_file, row_hash_sum, verify};
use arrow::array::{ArrayRef, Int64Array};

use crate::encodings::{batch, write};

const CHILD: &str = "ALLUVIUM_PARQUET_MEMORY_CHILD";
const TEST: &str = "memory::one_row_of_2000_columns_is_written_and_read_in_under_100_mib";

/// Returns the peak address space of this process. Unlike the resident size it includes untouched
/// buffers, which are resident under the server's allocator because that uses huge pages.
fn peak_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("process status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmPeak:")).expect("VmPeak");
    line.trim_end_matches("kB").trim().parse::<u64>().expect("a number") / 1024
}

#[test]
fn one_row_of_2000_columns_is_written_and_read_in_under_100_mib() {
    if std::env::var_os(CHILD).is_none() {
        // A separate process with one malloc arena: glibc reserves 64 MiB for each further one.
        let mut child = Command::new(std::env::current_exe().expect("own path"));
        child.args(["--exact", TEST]).envs([(CHILD, "1"), ("MALLOC_ARENA_MAX", "1")]);
        let output = child.output().expect("child");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && text.contains("1 passed"), "{text}");
        return;
    }
    // Small values select delta encoding, whose encoder reserves the most memory.
    let column =
        |n: i64| -> (String, ArrayRef) { (format!("c{n}"), Arc::new(Int64Array::from(vec![n]))) };
    let row = batch((0..2_000).map(column).collect());
    let before = peak_mib();
    for writer_version in WRITER_VERSION..=WRITER_VERSION_MAX {
        let file = write(&row, &Recipe { writer_version, ..Recipe::standard() });
        let writing = peak_mib() - before;
        let verified = verify(file.clone(), 1).expect("verify");
        assert_eq!(verified.hash_sum, row_hash_sum(&row).expect("hash"));
        let read = read_file(file, &Projection::All).expect("read");
        assert_eq!(read, std::slice::from_ref(&row));
        let total = peak_mib() - before;
        assert!(total < 100, "{writing} MiB after writing, {total} MiB after reading");
    }
}
