//! Hooks that run when the process exits.
//!
//! They run in reverse order of registration, interleaved with the destructors of C++ statics.

/// Has `hook` run when the process exits, on the thread that ends it, while the others still run.
///
/// # Panics
/// When the C library has no room for it.
pub fn at_exit(hook: extern "C" fn()) {
    #[expect(unsafe_code, reason = "the standard library has no atexit")]
    // SAFETY: the function lives as long as the program, takes nothing, and cannot unwind.
    let result = unsafe { libc::atexit(hook) };
    assert_eq!(result, 0, "a hook for the exit is refused");
}
