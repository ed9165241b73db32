//! A stand-in for tokio: sockets are turmoil's, and nothing runs on another thread.
//!
//! Calls keep their meaning, and whatever is not named here is tokio's own.

pub mod fs;
mod runtime;

pub use runtime::{Runtime, seed, thread};
pub use tokio::{io, join, pin, select, sync, time};

/// Sockets.
pub mod net {
    use std::cell::Cell;
    use std::io;
    use std::net::SocketAddr;

    use futures::FutureExt as _;
    pub use turmoil::net::{TcpListener, TcpStream};

    /// A socket that is to listen.
    pub struct TcpSocket(Cell<Option<SocketAddr>>);

    impl TcpSocket {
        pub fn new_v4() -> io::Result<Self> {
            Ok(Self(Cell::new(None)))
        }

        pub fn new_v6() -> io::Result<Self> {
            Self::new_v4()
        }

        pub fn set_reuseaddr(&self, _reuses: bool) -> io::Result<()> {
            Ok(())
        }

        pub fn bind(&self, address: SocketAddr) -> io::Result<()> {
            self.0.set(Some(address));
            Ok(())
        }

        pub fn listen(self, _backlog: u32) -> io::Result<TcpListener> {
            let address = self.0.get().ok_or(io::ErrorKind::AddrNotAvailable)?;
            TcpListener::bind(address).now_or_never().expect("turmoil binds at once")
        }
    }
}
