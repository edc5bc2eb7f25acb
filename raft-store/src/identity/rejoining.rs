//! Rejoining after the store was damaged or the node was dropped: the former identity asks for the node's own place.
//!
//! Invariant: the number whose vote and entries may be lost is never used again. What comes back is a new node in the
//! place of the old one, let in as any other that replaces a dead one.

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

/// The request of a node whose store is intact: it gives that store up only if it was dropped.
pub(crate) const DROPPED_ONLY: &[u8] = b"dropped";

/// What is answered to a node that wants to come back.
#[derive(Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(crate) enum RejoinAnswer {
    /// With this join token. Secret.
    Token { token: String },
    /// It can't, and asking again won't help.
    Refused { why: String },
    /// It may be later.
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

/// Asks until the cluster decides.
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
                // For some seconds, the others wait for the process that was this node.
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
