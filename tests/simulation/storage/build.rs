//! Compiles the sources of `alluvium-storage` for the simulator. No package of the product sets
//! this configuration.

fn main() {
    println!("cargo::rustc-cfg=simulation");
    println!("cargo::rerun-if-changed=build.rs");
}
