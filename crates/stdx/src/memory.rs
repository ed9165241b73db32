//! The memory budget of this process, and its division (ADR 0070).
//!
//! It belongs to the process and not to a node, as the limit that the kernel enforces does. Nothing
//! that decides the replicated state may depend on it.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The budget from which caches and buffers have their full sizes. Caches then take about a fifth
/// of it, and the buffers of writes a tenth.
const FULL_SIZES_BYTES: usize = 16 << 30;

/// Zero without a budget.
static BUDGET: AtomicUsize = AtomicUsize::new(0);

/// Sets the budget. Call it before a node is opened.
pub fn set_budget(bytes: usize) {
    BUDGET.store(bytes, Ordering::Relaxed);
}

/// Returns the budget, if there is one.
#[must_use]
pub fn budget() -> Option<usize> {
    Some(BUDGET.load(Ordering::Relaxed)).filter(|bytes| 0 < *bytes)
}

/// Returns what the operators of all queries may hold together, if there is a budget.
#[must_use]
pub fn for_queries() -> Option<usize> {
    budget().map(|bytes| bytes / 8 * 3)
}

/// Returns the size of a cache or buffer that has `full` bytes without a budget.
#[must_use]
pub fn scaled(full: usize) -> usize {
    let budget = budget().unwrap_or(usize::MAX).min(FULL_SIZES_BYTES);
    usize::try_from(full as u128 * budget as u128 / FULL_SIZES_BYTES as u128).unwrap_or(full)
}

/// Returns the lowest memory limit of this process's cgroup and its ancestors.
#[must_use]
pub fn cgroup_limit() -> Option<usize> {
    limit_below(Path::new("/sys/fs/cgroup"), &std::fs::read_to_string("/proc/self/cgroup").ok()?)
}

fn limit_below(root: &Path, groups: &str) -> Option<usize> {
    let of_group = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|it| it == "memory") => {
                (root.join(controllers), "memory.limit_in_bytes")
            }
            _ => return None,
        };
        let read = |group: &Path, file: &str, prefix: &str| {
            let text = std::fs::read_to_string(root.join(group).join(file)).ok()?;
            text.lines().find_map(|line| line.strip_prefix(prefix)?.parse::<usize>().ok())
        };
        // A container may have only its own group mounted. Version 1 then still reports the lowest
        // limit of the ancestors.
        let limits = |group: &Path| {
            [read(group, file, ""), read(group, "memory.stat", "hierarchical_memory_limit ")]
        };
        Path::new(group).ancestors().flat_map(limits).flatten().min()
    };
    // Version 1 reports no limit as a number near 2^63.
    groups.lines().filter_map(of_group).min().filter(|bytes| *bytes < 1 << 62)
}

#[cfg(test)]
mod tests {
    use super::limit_below;
    use crate::durable;

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_ancestors_counts() {
        let root = tempfile::tempdir().expect("a directory");
        for (file, limit) in [
            ("slice/memory.max", "2048"),
            ("slice/unit/memory.max", "max"),
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/old/memory.limit_in_bytes", "1024\n"),
            ("cpu,memory/memory.limit_in_bytes", "9223372036854771712"),
            ("cpu,memory/memory.stat", "cache 1\nhierarchical_memory_limit 512\n"),
        ] {
            let path = root.path().join(file);
            durable::create_dir_all(path.parent().expect("a parent")).expect("created");
            durable::write(&path, limit.as_bytes()).expect("written");
        }
        let groups = ["0::/slice/unit", "3:cpu:/slice\n4:memory:/old", "4:memory:/\n0::/"];
        assert_eq!(groups.map(|it| limit_below(root.path(), it)), [Some(2048), Some(1024), None]);
        assert_eq!(limit_below(root.path(), "2:cpu,memory:/pod/container"), Some(512));
    }
}
