//! Joining, from the side of the node that joins; and what is said on the way.
//!
//! Invariant: the secret is sent only to a node whose certificate ends in the authority that the
//! token names, and the private key is sent to nobody.

use std::path::Path;
use std::time::Duration;

use ballast_model::format::FORMAT;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use rustls_pki_types::ServerName;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::address_check::Responder;
use super::files::{self, Contents, IdentityFiles, NodeFile};
use super::keychain::{FormerKey, KeySet, Keychain};
use super::known_peers::KnownPeer;
use super::token::Token;
use super::{Identity, IdentityError, JoinOptions, JoinReport, authority};
use crate::keys::{ClusterKey, FIRST_KEY_ID};
use crate::transport::{JOIN, client, tls};

/// The version of the request.
pub(crate) const VERSION: u32 = 1;
/// How long to go on trying where the cluster can't decide (no leader at the moment).
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const PAUSE: Duration = Duration::from_millis(500);
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);
const ANSWER_MAX_BYTES: usize = 256 * 1024;

/// What one who joins says.
#[derive(Serialize, Deserialize)]
pub(crate) struct JoinRequest {
    pub(crate) version: u32,
    pub(crate) ticket: String,
    pub(crate) secret: String,
    pub(crate) node_name: String,
    pub(crate) cluster_address: String,
    pub(crate) api_addresses: Vec<String>,
    pub(crate) signing_request_pem: String,
    /// The format of log entries that the node reads.
    #[serde(default)]
    pub(crate) format: u32,
    /// The nonce that the node sends on connections to `cluster_address` while it joins; none where it does not listen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address_nonce: Option<String>,
}

/// What is answered.
#[derive(Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(crate) enum JoinAnswer {
    /// It is in.
    Admitted(Box<Admitted>),
    /// It is not, and asking again won't help.
    Refused { why: String },
    /// It may be later.
    NotNow { why: String },
}

/// What a new node gets.
#[derive(Serialize, Deserialize)]
pub(crate) struct Admitted {
    pub(crate) node: NodeFile,
    pub(crate) chain_pem: String,
    pub(crate) ca_pem: String,
    /// Secret.
    pub(crate) cluster_key: String,
    /// Its number.
    #[serde(default = "first_key_id")]
    pub(crate) key_id: u32,
    /// Keys that the cluster had before. Secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_keys: Vec<FormerKey>,
    /// The other nodes; none from older versions.
    #[serde(default)]
    pub(crate) peers: Vec<KnownPeer>,
}

fn first_key_id() -> u32 {
    FIRST_KEY_ID
}

pub(super) async fn join(
    state_dir: &Path,
    token: &str,
    peer: &str,
    options: &JoinOptions,
) -> Result<JoinReport, IdentityError> {
    let files = IdentityFiles::vacant(state_dir)?;
    let token = Token::parse(token).ok_or(IdentityError::NotAToken)?;
    let key = authority::generate_key()?;
    let responder = match options.listen {
        Some(address) => Responder::start(address).await?,
        None => None,
    };
    let request = JoinRequest {
        version: VERSION,
        ticket: token.id(),
        secret: token.secret(),
        node_name: options.node_name.clone(),
        cluster_address: options.cluster_address.clone(),
        api_addresses: options.api_addresses.clone(),
        signing_request_pem: authority::signing_request(&key)?,
        format: FORMAT,
        address_nonce: responder.as_ref().map(|responder| responder.nonce.clone()),
    };
    let admitted = ask(peer, &token, &request).await?;
    let broken = |why: &str| IdentityError::Peer { peer: peer.to_owned(), why: why.to_owned() };
    if authority::fingerprint(&admitted.ca_pem)? != token.ca_fingerprint_sha256() {
        return Err(broken("the CA in its response does not match the join token"));
    }
    let keys = ClusterKey::from_base64(&admitted.cluster_key)
        .ok_or_else(|| broken("its response does not contain a valid cluster key"))?;
    let keychain = Keychain {
        former: admitted.former_keys.clone(),
        now: KeySet {
            key_id: admitted.key_id,
            cluster_key: admitted.cluster_key.clone(),
            ca_pem: admitted.ca_pem.clone(),
            ca_key_sealed: admitted.node.ca_key_sealed.clone(),
            chain_pem: admitted.chain_pem.clone(),
            private_key_pem: key.serialize_pem(),
        },
        next: None,
        uses_next: false,
    };
    files.create(&Contents {
        node: &admitted.node,
        chain_pem: &admitted.chain_pem,
        private_key_pem: &key.serialize_pem(),
        ca_pem: &admitted.ca_pem,
        keys: &keys,
        bootstrap: None,
        keychain: (admitted.key_id != FIRST_KEY_ID).then_some(&keychain),
    })?;
    // Read back at once: what can't be read later is better known now.
    let identity = super::load(state_dir)?;
    debug_assert_eq!(identity.node_file().version, files::VERSION);
    if !admitted.peers.is_empty() {
        identity.note_peers(&admitted.peers)?;
    }
    Ok(JoinReport {
        cluster_name: admitted.node.cluster_name.clone(),
        node_id: admitted.node.node_id,
        role: admitted.node.role,
        ca_fingerprint_sha256: identity.ca_fingerprint_sha256().to_owned(),
    })
}

/// Asks until the cluster decides. The very same request is sent again, which the cluster
/// recognises: a lost answer costs no token.
async fn ask(
    peer: &str,
    token: &Token,
    request: &JoinRequest,
) -> Result<Box<Admitted>, IdentityError> {
    let body = serde_json::to_vec(request)
        .map_err(|e| IdentityError::Invalid(format!("cannot serialize the join request: {e}")))?;
    let tls = TlsConnector::from(tls::joining_config(token.ca_fingerprint_sha256())?);
    let deadline = Instant::now() + PATIENCE;
    loop {
        let attempt = attempt(peer, &tls, Bytes::from(body.clone()));
        let why = match tokio::time::timeout(ATTEMPT_TIMEOUT, attempt).await {
            Ok(Ok(JoinAnswer::Admitted(admitted))) => return Ok(admitted),
            Ok(Ok(JoinAnswer::Refused { why })) => {
                return Err(IdentityError::Refused { peer: peer.to_owned(), why });
            }
            Ok(Ok(JoinAnswer::NotNow { why }) | Err(Failure::Lost(why))) => why,
            Ok(Err(Failure::NotThere(why))) => {
                return Err(IdentityError::Peer { peer: peer.to_owned(), why });
            }
            Err(_) => format!("no response within {} s", ATTEMPT_TIMEOUT.as_secs()),
        };
        if Instant::now() + PAUSE > deadline {
            return Err(IdentityError::Peer { peer: peer.to_owned(), why });
        }
        tracing::info!(peer, why, "cannot join yet; retrying");
        tokio::time::sleep(PAUSE).await;
    }
}

/// Why there is no answer.
pub(super) enum Failure {
    /// It can't be connected to, or is another cluster's.
    NotThere(String),
    /// The request was sent, the answer was lost.
    Lost(String),
}

async fn attempt(peer: &str, tls: &TlsConnector, body: Bytes) -> Result<JoinAnswer, Failure> {
    let (status, body) = post(peer, tls, JOIN, body).await?;
    if status != StatusCode::OK {
        let said = String::from_utf8_lossy(&body);
        return Err(Failure::Lost(format!("status {status}: {said}")));
    }
    serde_json::from_slice(&body).map_err(|e| Failure::Lost(e.to_string()))
}

/// Posts `body` to whichever node is at `peer`: status and body of the answer.
pub(super) async fn post(
    peer: &str,
    tls: &TlsConnector,
    path: &str,
    body: Bytes,
) -> Result<(StatusCode, Bytes), Failure> {
    // Which node answers does not matter; the verifier looks at the authority.
    let name =
        ServerName::try_from("ballast.internal").map_err(|e| Failure::NotThere(e.to_string()))?;
    let Ok(connected) =
        tokio::time::timeout(CONNECT_TIMEOUT, client::connect(peer, name, tls)).await
    else {
        let why = "the connection timed out; check that the node is running, and that its firewall allows this port";
        return Err(Failure::NotThere(why.to_owned()));
    };
    let (mut sender, connection) = connected.map_err(|why| Failure::NotThere(why.text))?;
    let exchange = async {
        let request = Request::post(path)
            .header(header::HOST, "ballast.internal")
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::new(body))
            .map_err(|e| e.to_string())?;
        let response = sender.send_request(request).await.map_err(|e| e.to_string())?;
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_MAX_BYTES).collect().await;
        let body = body.map_err(|e| e.to_string())?.to_bytes();
        Ok::<_, String>((status, body))
    };
    tokio::pin!(exchange);
    // The connection may end right behind the answer, which is then there to be read.
    let answer = tokio::select! {
        biased;
        answer = &mut exchange => answer,
        _ = connection => exchange.await,
    };
    answer.map_err(Failure::Lost)
}

impl Admitted {
    /// What the node gets that `host` lets in.
    pub(crate) fn new(
        node: NodeFile,
        chain_pem: String,
        host: &Identity,
        peers: Vec<KnownPeer>,
    ) -> Self {
        Self {
            node,
            chain_pem,
            ca_pem: host.ca_pem().to_owned(),
            cluster_key: host.keys().to_base64(),
            key_id: host.keys().id(),
            former_keys: host.keychain().former.clone(),
            peers,
        }
    }
}

impl JoinRequest {
    /// What tells this request from another under the same ticket.
    pub(crate) fn fingerprint(&self) -> String {
        let parts =
            [&self.secret, &self.node_name, &self.cluster_address, &self.signing_request_pem];
        crate::keys::sha256_hex(parts.map(|part| STANDARD.encode(part)).join(".").as_bytes())
    }
}
