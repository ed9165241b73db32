//! A stand-in for tonic that connects and accepts on turmoil's sockets.
//!
//! The bytes are unchanged, and whatever is not named here is tonic's own.

pub use tonic::*;

pub mod transport {
    use std::time::Duration;

    use hyper_util::rt::TokioIo;
    pub use tonic::transport::*;
    use turmoil::net::TcpStream;

    /// Where a channel leads.
    pub struct Endpoint(tonic::transport::Endpoint);

    macro_rules! settings {
        ($($name:ident: $value:ty),*) => {
            $(pub fn $name(self, value: $value) -> Self {
                Self(self.0.$name(value))
            })*
        };
    }

    impl Endpoint {
        settings!(
            connect_timeout: Duration,
            tcp_nodelay: bool,
            initial_stream_window_size: u32,
            initial_connection_window_size: u32,
            max_frame_size: u32,
            http2_keep_alive_interval: Duration,
            keep_alive_timeout: Duration,
            keep_alive_while_idle: bool
        );

        pub fn from_shared(address: String) -> Result<Self, Error> {
            tonic::transport::Endpoint::from_shared(address).map(Self)
        }

        pub fn tls_config(self, config: ClientTlsConfig) -> Result<Self, Error> {
            self.0.tls_config(config).map(Self)
        }

        pub fn connect_lazy(&self) -> Channel {
            self.0.connect_with_connector_lazy(tower::service_fn(|address: Uri| async move {
                let address = address.authority().expect("an endpoint has one").to_string();
                TcpStream::connect(address).await.map(TokioIo::new)
            }))
        }
    }

    pub mod server {
        use std::net::SocketAddr;
        use std::pin::Pin;
        use std::task::{Context, Poll};
        use std::{fmt, io};

        use futures::stream::{self, BoxStream, Stream, StreamExt as _};
        pub use tonic::transport::server::*;
        use turmoil::net::{TcpListener, TcpStream};

        /// The connections that come to a port.
        pub struct TcpIncoming(SocketAddr, BoxStream<'static, io::Result<TcpStream>>);

        impl From<TcpListener> for TcpIncoming {
            fn from(listener: TcpListener) -> Self {
                let address = listener.local_addr().expect("it is bound");
                let accept = |listener: TcpListener| async move {
                    Some((listener.accept().await.map(|(stream, _)| stream), listener))
                };
                Self(address, stream::unfold(listener, accept).boxed())
            }
        }

        impl TcpIncoming {
            pub fn with_nodelay(self, _is_prompt: Option<bool>) -> Self {
                self
            }

            pub fn local_addr(&self) -> io::Result<SocketAddr> {
                Ok(self.0)
            }
        }

        impl Stream for TcpIncoming {
            type Item = io::Result<TcpStream>;

            fn poll_next(
                mut self: Pin<&mut Self>,
                cx: &mut Context<'_>,
            ) -> Poll<Option<Self::Item>> {
                self.1.poll_next_unpin(cx)
            }
        }

        impl fmt::Debug for TcpIncoming {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    }
}
