//! Rejoining after store corruption or after being dropped: the node uses its former identity to request a join token.
//!
//! Invariant: a node ID whose vote and entries may have been lost is never reused. The node returns with a new ID, and
//! is admitted like any other replacement for a failed node.

use std::path::Path;

use bytes::Bytes;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;

use super::files::IdentityFiles;
use super::joining::{self, ATTEMPT_TIMEOUT, Failure, PATIENCE, PAUSE};
use super::{Identity, IdentityError, JoinOptions, JoinReport};
use crate::storage::{STORE_DIR, quarantine, sled_backend};
use crate::transport::{REJOIN, tls};

/// The request body of a node whose store is intact. It gives up that store only if it was dropped.
pub(crate) const DROPPED_ONLY: &[u8] = b"dropped";

/// The response to a rejoin request.
#[derive(Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(crate) enum RejoinAnswer {
    /// The node may rejoin with this join token, which is secret.
    Token { token: String },
    /// The node cannot rejoin, and retrying will not help.
    Refused { why: String },
    /// The node should retry later.
    NotNow { why: String },
}

pub(super) async fn rejoin(
    state_dir: &Path,
    peer: &str,
    options: &JoinOptions,
) -> Result<JoinReport, IdentityError> {
    let (former, is_intact) = match super::load(state_dir) {
        Ok(identity) => (identity, true),
        Err(IdentityError::Quarantined { .. } | IdentityError::Missing { .. }) => {
            IdentityFiles::vacant(state_dir)?;
            let set_aside = quarantine::newest(state_dir).ok_or(IdentityError::NoToken)?;
            (super::load(&set_aside)?, false)
        }
        Err(error) => return Err(error),
    };
    if former.node_name() != options.node_name {
        let name = former.node_name();
        return Err(IdentityError::Invalid(format!(
            "this node must rejoin under its previous name; set name = \"{name}\" in node.toml"
        )));
    }
    let in_use = |error: crate::StorageError| IdentityError::Invalid(error.to_string());
    let _lock = sled_backend::lock(&state_dir.join(STORE_DIR)).map_err(in_use)?;
    let token = ask(peer, &former, if is_intact { DROPPED_ONLY } else { b"" }).await?;
    if is_intact {
        super::set_aside(state_dir)?;
    }
    joining::join(state_dir, &token, peer, options).await
}

/// Requests a join token, and retries until the cluster decides or the deadline passes.
async fn ask(peer: &str, former: &Identity, body: &'static [u8]) -> Result<String, IdentityError> {
    let tls = TlsConnector::from(tls::rejoining_config(former)?);
    let refused = |why: String| IdentityError::Refused { peer: peer.to_owned(), why };
    let failed = |why: String| IdentityError::Peer { peer: peer.to_owned(), why };
    let deadline = Instant::now() + PATIENCE;
    loop {
        let asked = joining::post(peer, &tls, REJOIN, Bytes::from_static(body));
        let why = match timeout(ATTEMPT_TIMEOUT, asked).await {
            Ok(Ok((StatusCode::OK, answer))) => match serde_json::from_slice(&answer) {
                Ok(RejoinAnswer::Token { token }) => return Ok(token),
                Ok(RejoinAnswer::Refused { why }) => return Err(refused(why)),
                Ok(RejoinAnswer::NotNow { why }) => why,
                Err(error) => error.to_string(),
            },
            Ok(Ok((StatusCode::NOT_FOUND, _))) => {
                let why = "its version does not support rejoining without a join token".to_owned();
                return Err(refused(why));
            }
            Ok(Ok((status, said))) => {
                let said = String::from_utf8_lossy(&said).into_owned();
                // Retry on 503: for a few seconds, the other nodes still wait for this node's previous process.
                if status != StatusCode::SERVICE_UNAVAILABLE {
                    return Err(refused(said));
                }
                said
            }
            Ok(Err(Failure::Lost(why))) => why,
            Ok(Err(Failure::NotThere(why))) => return Err(failed(why)),
            Err(_) => format!("no response within {} s", ATTEMPT_TIMEOUT.as_secs()),
        };
        if Instant::now() + PAUSE > deadline {
            return Err(failed(why));
        }
        tracing::info!(peer, why, "cannot rejoin yet; retrying");
        sleep(PAUSE).await;
    }
}
