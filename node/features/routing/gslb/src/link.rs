//! The link between sites. Every node polls every node of every site over mTLS, and each reports only on itself.
//!
//! ```text
//! client ── Request: virtual servers of interest ──► server      JSON after a four-byte length,
//!        ◄─ Report: health, load, round-trip times,              twice a second
//!           digests, ACME orders, challenge key ────
//! ```
//! Invariant: a site is trusted by the fingerprint of its CA, and cannot change the configuration. Unknown fields are
//! ignored, so sites can run different versions.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ballast_model::issuance::Challenge;
use ballast_model::{ChallengeType, GlobalTarget};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::challenges::OrderReport;
use crate::digest::Digests;

mod client;
mod pages;
mod server;

pub(crate) use client::{Link, LinkSettings};
pub(crate) use server::{Reporter, Server};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A report is used for this long, which covers a reconnection.
const REPORT_LIFETIME: Duration = Duration::from_secs(2);
const FRAME_MAX_BYTES: usize = 1024 * 1024;
const ALPN: &[u8] = b"ballast-site/1";

/// What the node that runs the responder says about itself.
pub trait LocalNode: Send + Sync + 'static {
    /// Whether the node can serve a virtual server's clients now. None if there is no such virtual server.
    fn serves(&self, virtual_server: &str) -> Option<bool>;

    /// Whether a site is on a virtual server, is in service, and has a pool that can serve if it needs one.
    fn serves_site(&self, virtual_server: &str, site: &str) -> bool;

    /// The number of open client connections.
    fn connection_count(&self) -> u64;

    /// Turns the sampling of handshakes on or off, and returns the clients and round-trip times in µs since the last call.
    fn sample_rtts(&self, is_wanted: bool) -> Vec<(IpAddr, u32)>;

    /// Has the data plane respond to these ACME challenges of other locations. The channel completes once it does, and
    /// closes if the call must be repeated.
    fn serve_challenges(
        &self,
        challenges: Vec<(ChallengeType, Challenge)>,
    ) -> oneshot::Receiver<()>;

    /// Has the browser challenge accept passes signed with the `received` keys, and returns the key to share in turn.
    /// `locations` identifies the other locations, and is empty if there are none.
    fn exchange_pass_keys(&self, locations: &str, received: &[[u8; 32]]) -> Option<[u8; 32]>;
}

/// The node's certificate for mTLS.
pub struct Credentials {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    provider: Arc<CryptoProvider>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Request {
    /// Names of virtual servers, and [`site_key`]s.
    pub(crate) virtual_servers: BTreeSet<String>,
    pub(crate) wants_rtts: bool,
    /// Asks for the digests of the resources after this key.
    pub(crate) digests_after: Option<String>,
    /// This cluster's digests. Those of a location with the same total need not be fetched.
    #[serde(skip)]
    pub(crate) own_digests: Arc<Digests>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    /// Distinguishes nodes that are listed under several hosts.
    pub(crate) node_id: u64,
    /// Those of the requested virtual servers that exist, and whether the node serves them.
    pub(crate) virtual_servers: BTreeMap<String, bool>,
    pub(crate) connections: u64,
    pub(crate) drained: bool,
    rtts: Vec<(u64, u32)>,
    /// Older versions report neither digests nor orders.
    digests: Option<pages::Page>,
    orders: Option<OrderReport>,
    /// Verifies this location's passes of the browser challenge.
    pass_key: Option<[u8; 32]>,
}

/// Stands for a target's `hosted_site` among the virtual servers of a request. Older versions do not report on it.
pub(crate) fn site_key(target: &GlobalTarget) -> Option<String> {
    Some(format!("{}/{}", target.virtual_server.as_ref()?, target.hosted_site.as_ref()?))
}

impl Credentials {
    /// Reads a chain that ends with the cluster's CA, and its key.
    ///
    /// # Errors
    /// They are not in PEM format.
    pub fn new(chain_pem: &str, key_pem: &str) -> io::Result<Self> {
        let chain = CertificateDer::pem_slice_iter(chain_pem.as_bytes()).collect::<Result<_, _>>();
        Ok(Self {
            chain: chain.map_err(io::Error::other)?,
            key: PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).map_err(io::Error::other)?,
            provider: Arc::new(aws_lc_rs::default_provider()),
        })
    }
}
