//! What the node answers authorities that look whose a name is, while certificates are on their way (ACME, RFC 8555).
//!
//! ```text
//!  orders of the snapshot ──► Challenges ──► virtual servers: of HTTP by token, of TLS by server name
//! ```
//!
//! Invariant: without an order a virtual server has no answers at all, so that requests pay nothing for them.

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

/// Where authorities ask by HTTP; the token follows (RFC 8555 §8.3).
const HTTP_PATH: &[u8] = b"/.well-known/acme-challenge/";
/// What authorities speak that ask by TLS (RFC 8737 §4).
const ALPN_PROTOCOL: &[u8] = b"acme-tls/1";

/// The answers to all that authorities may ask now.
#[derive(Debug, Default)]
pub struct Challenges {
    /// By token.
    responses: HashMap<Box<str>, Respond>,
    /// By the server name that the authority asks for, in lower case.
    validations: HashMap<Box<str>, Validation>,
}

/// A handshake that is an answer.
#[derive(Clone, Debug)]
struct Validation {
    key_authorization: Box<str>,
    config: Arc<ServerConfig>,
}

impl Challenges {
    /// The answer to a request for that target, if an authority asks for it.
    #[cold]
    pub fn response(&self, target: &[u8]) -> Option<&Respond> {
        let token = target.strip_prefix(HTTP_PATH)?;
        self.responses.get(str::from_utf8(token).ok()?)
    }

    /// What the client gets that says `hello`, if it is an authority that asks for a name (RFC 8737 §3).
    #[cold]
    pub fn validation(&self, hello: &ClientHello<'_>) -> Option<Arc<ServerConfig>> {
        let mut protocols = hello.alpn()?;
        if protocols.next() != Some(ALPN_PROTOCOL) || protocols.next().is_some() {
            return None;
        }
        let validation = self.validations.get(hello.server_name()?)?;
        Some(Arc::clone(&validation.config))
    }

    /// Answers to the orders of `state`; handshakes are taken from `known`, where they are the same.
    fn new(state: &State, known: &Self) -> Self {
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

    /// Whether a virtual server of that protocol may be asked any of it.
    fn concern(&self, protocol: Protocol) -> bool {
        protocol.is_http() && !self.responses.is_empty()
            || protocol.ends_tls() && !self.validations.is_empty()
    }
}

/// The name that an authority asks for: addresses are written as reverse lookups have them (RFC 8738 §6).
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

/// TLS with the certificate that shows who has ordered one for the name (RFC 8737 §3).
fn validating_config(challenge: &Challenge) -> Result<ServerConfig, String> {
    let proof = digest(&SHA256, challenge.key_authorization.as_bytes());
    let text = |error: rcgen::Error| error.to_string();
    let mut params = CertificateParams::new(vec![challenge.name.clone()]).map_err(text)?;
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(proof.as_ref())];
    let key = KeyPair::generate().map_err(text)?;
    let certificate = params.self_signed(&key).map_err(text)?;
    let provider = Arc::new(default_provider());
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let key = provider.key_provider.load_private_key(key).map_err(|error| error.to_string())?;
    // Not `from_der`: that refuses the extension, which is critical.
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

/// The present answers, made anew only where orders have changed.
#[derive(Debug, Default)]
pub(crate) struct ChallengeStore {
    /// What they were made of.
    issuances: Issuances,
    current: Arc<Challenges>,
    /// Rises with each change; 0 before the first.
    version: u64,
}

impl ChallengeStore {
    /// Takes up the orders of `state`; whether other answers follow from them than before.
    pub(crate) fn take_up(&mut self, state: &State) -> bool {
        if Arc::ptr_eq(&self.issuances, &state.issuances) {
            return false;
        }
        self.issuances = Arc::clone(&state.issuances);
        let present = Challenges::new(state, &self.current);
        let is_new = !present.is_as(&self.current);
        if is_new {
            self.current = Arc::new(present);
            self.version += 1;
        }
        is_new
    }

    /// Differs wherever a virtual server of that protocol needs other answers than before; 0 where it needs none.
    pub(crate) fn version(&self, protocol: Protocol) -> u64 {
        if self.current.concern(protocol) { self.version } else { 0 }
    }

    /// The answers for virtual servers of that protocol; none where nobody may ask them.
    pub(crate) fn of(&self, protocol: Protocol) -> Option<Arc<Challenges>> {
        self.current.concern(protocol).then(|| Arc::clone(&self.current))
    }
}

impl Challenges {
    fn is_as(&self, other: &Self) -> bool {
        self.responses == other.responses
            && self.validations.len() == other.validations.len()
            && self.validations.iter().all(|(name, own)| {
                let known = other.validations.get(name);
                known.is_some_and(|known| Arc::ptr_eq(&known.config, &own.config))
            })
    }
}

#[cfg(test)]
pub(crate) mod tests;
