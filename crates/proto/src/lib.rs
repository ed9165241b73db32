//! Generated gRPC code for the client protocol (`alluvium.v1`) and the protocol between nodes
//! (`alluvium.peer.v1`).
//!
//! `cargo xtask codegen` generates `src/generated` from the files in `proto`. The output is
//! committed, so an ordinary build needs no protobuf compiler. Conversions to Alluvium's own types
//! are in `alluvium-messages`.

/// Version 1 of the client protocol.
#[expect(
    missing_docs,
    clippy::all,
    clippy::clone_on_ref_ptr,
    clippy::too_many_lines,
    unused_qualifications,
    reason = "generated code has the generator's style"
)]
pub mod v1 {
    include!("generated/alluvium.v1.rs");
}

/// Version 1 of the protocol between nodes.
pub mod peer {
    #[expect(
        missing_docs,
        clippy::all,
        clippy::clone_on_ref_ptr,
        clippy::too_many_lines,
        unused_qualifications,
        reason = "generated code has the generator's style"
    )]
    pub mod v1 {
        include!("generated/alluvium.peer.v1.rs");
    }
}

/// The encoded file descriptors, for reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/alluvium.v1.bin");

/// The encoded file descriptors of Arrow Flight, for reflection.
pub const FLIGHT_DESCRIPTORS: &[u8] = include_bytes!("generated/arrow.flight.protocol.bin");
