//! Authorities and certificates, and origins that speak TLS.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub(crate) use ballast_test_kit::certificates::{Ca, Leaf};
use rustls::{HandshakeKind, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::harness::*;

/// An origin that speaks TLS.
pub(crate) struct TlsOrigin {
    pub(crate) origin: Origin,
    resumed: Arc<AtomicUsize>,
    refused: Arc<AtomicUsize>,
}

pub(crate) type TlsIo = Io<TlsStream<TcpStream>>;

impl TlsOrigin {
    /// Calls `serve` with each connection whose handshake succeeded, and its number, from 0.
    pub(crate) async fn start<F, Fut>(config: ServerConfig, serve: F) -> Self
    where
        F: Fn(usize, TlsIo) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let (resumed, refused): (Arc<AtomicUsize>, Arc<AtomicUsize>) = Default::default();
        let counts = (Arc::clone(&resumed), Arc::clone(&refused));
        let serve = Arc::new(serve);
        let origin = Origin::start(move |number, io: Io| {
            let (acceptor, serve) = (acceptor.clone(), Arc::clone(&serve));
            let (resumed, refused) = counts.clone();
            async move {
                let Ok(stream) = acceptor.accept(io.stream).await else {
                    refused.fetch_add(1, Ordering::SeqCst);
                    return;
                };
                if stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed) {
                    resumed.fetch_add(1, Ordering::SeqCst);
                }
                serve(number, Io::new(stream)).await;
            }
        });
        Self { origin: origin.await, resumed, refused }
    }

    /// Answers every request with its own head and body.
    pub(crate) async fn echo(config: ServerConfig) -> Self {
        Self::start(config, |_, mut io| async move {
            while let Some(request) = io.message().await {
                let body = format!("{}{}", request.head, request.text());
                if io.try_send(ok(&body)).await.is_err() {
                    break;
                }
            }
        })
        .await
    }

    /// Handshakes that resumed a session.
    pub(crate) fn resumed(&self) -> usize {
        self.resumed.load(Ordering::SeqCst)
    }

    /// Handshakes that failed.
    pub(crate) fn refused(&self) -> usize {
        self.refused.load(Ordering::SeqCst)
    }
}
