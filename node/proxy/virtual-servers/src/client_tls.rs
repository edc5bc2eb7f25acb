//! TLS with clients, as every plane accepts it.
//!
//! Invariant: the connection can be taken back while the client's first message is incomplete, to see what came.

use std::io;
use std::net::IpAddr;

use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use crate::challenges::Challenges;
use crate::tls::TlsProfiles;

/// What is said of a client that takes too long.
pub const TOO_LATE: &str = "the TLS handshake with the client timed out";

/// A handshake with a client.
pub struct ClientHandshake<S> {
    hello: LazyConfigAcceptor<S>,
    /// The server that the client asks for, once it has.
    pub server_name: Option<String>,
    /// Whether the client was an authority that looks whose the name is: then the connection is at its end.
    pub is_validation: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> ClientHandshake<S> {
    /// One that has not begun.
    pub fn new(stream: S) -> Self {
        let hello = LazyConfigAcceptor::new(Acceptor::default(), stream);
        Self { hello, server_name: None, is_validation: false }
    }

    /// Shakes hands, as the server's name asks for, or as an authority wants it that has one of `challenges`.
    /// `local` is the address that the client connected to.
    ///
    /// # Errors
    /// The handshake failed; [`ballast_tls::fault::describe_client`] tells why.
    pub async fn accept(
        &mut self,
        tls: &TlsProfiles,
        challenges: Option<&Challenges>,
        local: IpAddr,
    ) -> io::Result<TlsStream<S>> {
        let hello = (&mut self.hello).await?;
        self.server_name = hello.client_hello().server_name().map(str::to_owned);
        let validation = challenges.and_then(|it| it.validation(&hello.client_hello()));
        self.is_validation = validation.is_some();
        let server_name = self.server_name.as_deref();
        let config =
            validation.unwrap_or_else(|| tls.at_address(&tls.of(server_name).config, local));
        let mut stream = hello.into_stream(config).await?;
        if self.is_validation {
            tracing::debug!(server_name, "responded to a tls-alpn-01 challenge");
            // RFC 8737 §3. It may have closed first.
            let _closed = stream.shutdown().await;
        }
        Ok(stream)
    }

    /// The connection, unless the client's first message has come whole.
    pub fn into_stream(mut self) -> Option<S> {
        self.hello.take_io()
    }
}
