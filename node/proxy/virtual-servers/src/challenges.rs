//! The responses to ACME challenges (RFC 8555), with which CAs validate names while certificate orders are open.
//!
//! ```text
//!  orders in the snapshot ──► Challenges ──► virtual servers: http-01 by token, tls-alpn-01 by server name
//! ```
//!
//! Invariant: without an open order, a virtual server has no challenges at all, so requests incur no overhead.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use ballast_model::issuance::{Challenge, Issuances};
use ballast_model::spec::policy::Respond;
use ballast_model::{ChallengeType, Protocol, State};
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::server::{ClientHello, NoServerSessionStorage};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

/// The path prefix of http-01 requests. The token follows it (RFC 8555 §8.3).
const HTTP_PATH: &[u8] = b"/.well-known/acme-challenge/";
/// The ALPN protocol of tls-alpn-01 (RFC 8737 §4).
const ALPN_PROTOCOL: &[u8] = b"acme-tls/1";

/// The http-01 and tls-alpn-01 challenges of other locations.
pub type RemoteChallenges = Vec<(ChallengeType, Challenge)>;

/// The responses to all pending challenges.
#[derive(Debug, Default)]
pub struct Challenges {
    /// The http-01 responses, by token.
    responses: HashMap<Box<str>, Respond>,
    /// The name that each token of another location is limited to.
    hosts: HashMap<Box<str>, Box<str>>,
    /// The tls-alpn-01 responses, by the lowercase server name that the CA sends.
    validations: HashMap<Box<str>, Validation>,
}

/// The TLS configuration that answers a tls-alpn-01 challenge.
#[derive(Clone, Debug)]
struct Validation {
    key_authorization: Box<str>,
    config: Arc<ServerConfig>,
}

impl Challenges {
    /// The http-01 response, if `target` is the path of a pending challenge.
    #[cold]
    pub fn response(&self, target: &[u8]) -> Option<&Respond> {
        let token = target.strip_prefix(HTTP_PATH)?;
        self.responses.get(str::from_utf8(token).ok()?)
    }

    /// Whether the response for `target` may be sent for a Host header. Otherwise, another location could validate any name
    /// that points to this cluster.
    #[cold]
    pub fn allows_host(&self, target: &[u8], authority: &[u8]) -> bool {
        let token = target.strip_prefix(HTTP_PATH).and_then(|it| str::from_utf8(it).ok());
        token.and_then(|it| self.hosts.get(it)).is_none_or(|name| {
            let mut host = Vec::new();
            ballast_policy::normalize::host(authority, &mut host);
            host == name.as_bytes() || host == format!("[{name}]").as_bytes()
        })
    }

    /// The TLS configuration to use, if `hello` starts the validation of a pending tls-alpn-01 challenge (RFC 8737 §3).
    #[cold]
    pub fn validation(&self, hello: &ClientHello<'_>) -> Option<Arc<ServerConfig>> {
        let mut protocols = hello.alpn()?;
        if protocols.next() != Some(ALPN_PROTOCOL) || protocols.next().is_some() {
            return None;
        }
        let validation = self.validations.get(hello.server_name()?)?;
        Some(Arc::clone(&validation.config))
    }

    /// Builds the responses for the orders in `state`, and for the `remote` challenges of other locations. Unchanged TLS
    /// configurations are reused from `known`.
    fn new(state: &State, remote: &[(ChallengeType, Challenge)], known: &Self) -> Self {
        let mut challenges = Self::default();
        for (certificate, order) in state.orders() {
            for challenge in &order.challenges {
                match order.challenge {
                    ChallengeType::Http01 => challenges.answer_by_http(challenge),
                    ChallengeType::TlsAlpn01 => {
                        if let Err(error) = challenges.answer_by_tls(challenge, known) {
                            let name = &challenge.name;
                            tracing::error!(
                                certificate,
                                name,
                                error,
                                "cannot prepare the tls-alpn-01 challenge response"
                            );
                        }
                    }
                    ChallengeType::Dns01 => {}
                }
            }
        }
        for (kind, challenge) in remote {
            let (name, token) = (challenge.name.as_str(), challenge.token());
            match kind {
                ChallengeType::Http01 if !challenges.responses.contains_key(token) => {
                    challenges.answer_by_http(challenge);
                    challenges.hosts.insert(token.into(), name.into());
                }
                // It replaces this cluster's proof for the name, because its order goes first.
                ChallengeType::TlsAlpn01 => {
                    if let Err(error) = challenges.answer_by_tls(challenge, known) {
                        tracing::error!(
                            name,
                            error,
                            "cannot prepare another location's tls-alpn-01 challenge response"
                        );
                    }
                }
                ChallengeType::Http01 | ChallengeType::Dns01 => {}
            }
        }
        challenges
    }

    fn answer_by_http(&mut self, challenge: &Challenge) {
        let respond = Respond {
            content_type: "application/octet-stream".to_owned(),
            body: challenge.key_authorization.clone(),
            ..Respond::new(200)
        };
        self.responses.insert(challenge.token().into(), respond);
    }

    fn answer_by_tls(&mut self, challenge: &Challenge, known: &Self) -> Result<(), String> {
        let server_name = server_name(&challenge.name);
        let known = known.validations.get(&*server_name);
        let known = known.filter(|it| *it.key_authorization == *challenge.key_authorization);
        let validation = match known {
            Some(known) => known.clone(),
            None => Validation {
                key_authorization: challenge.key_authorization.as_str().into(),
                config: Arc::new(validating_config(challenge)?),
            },
        };
        self.validations.insert(server_name, validation);
        Ok(())
    }

    /// Whether any challenge applies to virtual servers with this protocol.
    fn applies_to(&self, protocol: Protocol) -> bool {
        protocol.is_http() && !self.responses.is_empty()
            || protocol.ends_tls() && !self.validations.is_empty()
    }
}

/// The server name that a CA sends. IP addresses use their reverse DNS name (RFC 8738 §6).
fn server_name(name: &str) -> Box<str> {
    match name.parse() {
        Ok(IpAddr::V4(address)) => {
            let [a, b, c, d] = address.octets();
            format!("{d}.{c}.{b}.{a}.in-addr.arpa").into()
        }
        Ok(IpAddr::V6(address)) => {
            let digits = format!("{:032x}", address.to_bits());
            let reversed = digits.chars().rev().flat_map(|digit| [digit, '.']);
            reversed.chain("ip6.arpa".chars()).collect::<String>().into()
        }
        Err(_) => name.to_ascii_lowercase().into(),
    }
}

/// A TLS configuration with the self-signed certificate that proves control of the name (RFC 8737 §3).
fn validating_config(challenge: &Challenge) -> Result<ServerConfig, String> {
    let proof = digest(&SHA256, challenge.key_authorization.as_bytes());
    let text = |error: rcgen::Error| error.to_string();
    let mut params = CertificateParams::new(vec![challenge.name.clone()]).map_err(text)?;
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(proof.as_ref())];
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(text)?;
    let certificate = params.self_signed(&key).map_err(text)?;
    let provider = Arc::new(default_provider());
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let key = provider.key_provider.load_private_key(key).map_err(|error| error.to_string())?;
    // `from_der` would reject the critical `acmeIdentifier` extension.
    let certified = CertifiedKey::new(vec![certificate.der().clone()], key);
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
    config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// The current challenge responses, which are rebuilt only when orders change.
#[derive(Debug, Default)]
pub(crate) struct ChallengeStore {
    /// The issuances that they were built from.
    issuances: Issuances,
    remote: RemoteChallenges,
    current: Arc<Challenges>,
    /// Incremented on each change, starting from 0.
    version: u64,
}

impl ChallengeStore {
    /// Sets the challenges of other locations, and makes the next update rebuild the responses.
    pub(crate) fn set_remote(&mut self, remote: RemoteChallenges) {
        (self.remote, self.issuances) = (remote, Issuances::default());
    }

    /// Applies the orders in `state`. Returns whether the responses have changed.
    pub(crate) fn update(&mut self, state: &State) -> bool {
        if Arc::ptr_eq(&self.issuances, &state.issuances) {
            return false;
        }
        self.issuances = Arc::clone(&state.issuances);
        let present = Challenges::new(state, &self.remote, &self.current);
        let is_new = !present.is_same_as(&self.current);
        if is_new {
            self.current = Arc::new(present);
            self.version += 1;
        }
        is_new
    }

    /// Changes whenever virtual servers with this protocol need different responses. It is 0 if they need none.
    pub(crate) fn version(&self, protocol: Protocol) -> u64 {
        if self.current.applies_to(protocol) { self.version } else { 0 }
    }

    /// The responses for virtual servers with this protocol, or `None` if no challenge applies to them.
    pub(crate) fn of(&self, protocol: Protocol) -> Option<Arc<Challenges>> {
        self.current.applies_to(protocol).then(|| Arc::clone(&self.current))
    }
}

impl Challenges {
    fn is_same_as(&self, other: &Self) -> bool {
        self.responses == other.responses
            && self.hosts == other.hosts
            && self.validations.len() == other.validations.len()
            && self.validations.iter().all(|(name, own)| {
                let known = other.validations.get(name);
                known.is_some_and(|known| Arc::ptr_eq(&known.config, &own.config))
            })
    }
}

#[cfg(test)]
pub(crate) mod tests;
