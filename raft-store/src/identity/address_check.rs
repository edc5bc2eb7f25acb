//! Checks, before a node is admitted, that its advertised address leads to it.
//!
//! The joining node listens on its cluster port and sends a nonce to whoever connects. The admitting node connects to the
//! advertised address and compares.
//!
//! Invariant: only the holder of a valid join token can make a node connect, and nothing is sent on that connection.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::IdentityError;
use crate::keys::random_id;

const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Answers the check until it is dropped.
pub(super) struct Responder {
    pub(super) nonce: String,
    _task: AbortOnDropHandle<()>,
}

impl Responder {
    /// Listens on `address`. None where it is in use, as by socket activation: the check is skipped then.
    pub(super) async fn start(address: SocketAddr) -> Result<Option<Self>, IdentityError> {
        let listener = match TcpListener::bind(address).await {
            Ok(listener) => listener,
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Ok(None),
            Err(source) => {
                let what = format!("cluster.listen: cannot listen on {address}");
                return Err(IdentityError::Io { what, source });
            }
        };
        let nonce = random_id();
        let response = nonce.clone();
        let task = tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                // A failure shows on the side that checks.
                let _ = stream.write_all(response.as_bytes()).await;
            }
        });
        Ok(Some(Self { nonce, _task: AbortOnDropHandle::new(task) }))
    }
}

/// Checks that the node that has sent `nonce` is at `address`.
///
/// # Errors
/// What was found instead, and what to do.
pub(crate) async fn check(address: &str, nonce: &str) -> Result<(), String> {
    let read = async {
        let mut stream = crate::connect(address).await?;
        let mut found = vec![0; nonce.len()];
        stream.read_exact(&mut found).await.map(|_| found)
    };
    let why = match timeout(CHECK_TIMEOUT, read).await {
        Ok(Ok(found)) if found == nonce.as_bytes() => return Ok(()),
        Ok(Ok(_)) => "another process is listening there".to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no response within {} s", CHECK_TIMEOUT.as_secs()),
    };
    Err(format!(
        "it cannot reach the new node at {address} ({why}). Correct cluster.advertise or open \
         the firewall, and join again; the token is still valid"
    ))
}
