//! Compiles the sources of `alluvium-raft` and `alluvium-peer` for the simulator. No package of the
//! product sets this configuration.

fn main() {
    println!("cargo::rustc-cfg=simulation");
    // Any such line keeps Cargo from watching the whole package. A path would be missing in
    // the packages of `tests/transport`, which would then be rebuilt every time.
    println!("cargo::rerun-if-env-changed=ALLUVIUM_NEVER_SET");
}
