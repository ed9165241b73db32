//! Tells the sources of `alluvium-raft` and `alluvium-peer` that they are in a simulator.
//!
//! It must not do anything else. Invariant: no package of the product sets this.

fn main() {
    println!("cargo::rustc-cfg=simulation");
    // Any such line keeps Cargo from watching the whole package. A path would be missing in
    // the packages of `tests/transport`, which would then be rebuilt every time.
    println!("cargo::rerun-if-env-changed=ALLUVIUM_NEVER_SET");
}
