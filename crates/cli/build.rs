//! Tells the binary which commit it is built from and whether it is optimized, and how to link it.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = commit().unwrap_or_else(|| "unknown commit".to_owned());
    println!("cargo::rustc-env=ALLUVIUM_COMMIT={commit}");
    let level = std::env::var("OPT_LEVEL").expect("Cargo sets it");
    println!("cargo::rustc-env=ALLUVIUM_OPT_LEVEL={level}");
    if level == "0" && std::env::var("TARGET").is_ok_and(|target| target.ends_with("linux-gnu")) {
        // Relocating the unoptimized binary takes 40 ms at each start, and the tests start it
        // thousands of times. Optimized binaries stay position-independent.
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

fn commit() -> Option<String> {
    // Unpacked sources may lie inside an unrelated repository.
    if !Path::new("../../.git").exists() {
        return None;
    }
    // The reflog changes with every commit; HEAD itself only with the branch.
    for name in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=7", "HEAD"])
}

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok()?;
    let text = String::from_utf8(output.stdout).ok().filter(|_| output.status.success())?;
    Some(text.trim().to_owned())
}
