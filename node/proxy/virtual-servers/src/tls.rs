//! TLS towards clients: certificates, and which of them a client gets.
//!
//! Invariant: a virtual server keeps its [`TlsSettings`] for as long as it lives; new certificates and
//! new keys of session tickets replace tables inside.

pub mod certificate;
mod client_auth;
mod misfit;
mod profile;
mod quic;
mod site;
mod sni;
pub mod tickets;

use std::sync::Arc;

use ballast_model::{ServerTls, TlsVersion};
use rustls::ServerConfig;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ResolvesServerCert};

use crate::slot::ClientIdentity;
use crate::tls::quic::QuicTls;
use crate::tls::sni::Resolver;
use crate::tls::tickets::{TicketKeys, Tickets};

pub use certificate::{Certificate, CertificateError, CertificateMap, CertificateStore, Unseal};
pub use profile::{TlsProfile, TlsProfiles};
pub(crate) use sni::SniTable;

/// The TLS of one virtual server.
#[derive(Clone, Debug)]
pub struct TlsSettings {
    profiles: Arc<TlsProfiles>,
    resolver: Arc<Resolver>,
    alpn_protocols: Vec<Vec<u8>>,
    settings: ServerTls,
}

impl TlsSettings {
    /// TLS without certificates yet, with those protocols by ALPN where `settings` say nothing of it. Session
    /// tickets are those of the virtual server `uid`; there are none while `keys` is empty.
    ///
    /// # Errors
    /// The settings can't be used; why, in a sentence.
    pub fn new(
        keys: &Arc<TicketKeys>,
        uid: &str,
        alpn_protocols: Vec<Vec<u8>>,
        settings: &ServerTls,
    ) -> Result<Self, String> {
        let resolver = Arc::new(Resolver::default());
        let profiles = TlsProfiles::new(settings, Arc::clone(&resolver), |own| {
            profile(own, (keys, uid), &alpn_protocols, &resolver, asks_some(settings))
        })?;
        let (profiles, settings) = (Arc::new(profiles), settings.clone());
        Ok(Self { profiles, resolver, alpn_protocols, settings })
    }

    /// Whether it was made for these settings.
    pub fn fits(&self, alpn_protocols: &[Vec<u8>], settings: &ServerTls) -> bool {
        self.alpn_protocols == alpn_protocols && self.settings == *settings
    }

    /// Replaces the certificates; the first is the default.
    pub fn set_certificates(&self, certificates: &[Arc<Certificate>]) {
        self.resolver.replace(SniTable::new(certificates, self.settings.unknown_name));
    }

    /// Whether there is one for clients that ask for no name.
    pub fn has_certificates(&self) -> bool {
        self.resolver.table().has_default()
    }

    /// Why some clients fail with these certificates, which it has, in a sentence.
    pub fn misfit(&self, certificates: &[Arc<Certificate>], has_sites: bool) -> Option<String> {
        // The first one is for clients that ask for no name, too.
        let is_for_others = |(i, certificate): &(usize, &Arc<Certificate>)| {
            *i == 0
                || !certificate.addresses().is_empty()
                || !certificate.names().iter().all(|name| self.profiles.is_named(name))
        };
        let mut others = certificates.iter().enumerate().filter(is_for_others);
        let mut named = self.settings.by_name.iter().enumerate();
        others
            .find_map(|(_, certificate)| misfit::of_key("tls", &self.settings, certificate))
            .or_else(|| {
                named.find_map(|(i, named)| {
                    misfit::of_names(i, named, &self.resolver.table(), has_sites)
                })
            })
    }

    /// What holds for clients.
    pub fn profiles(&self) -> &Arc<TlsProfiles> {
        &self.profiles
    }
}

/// Whether clients are asked for a certificate under any name.
fn asks_some(settings: &ServerTls) -> bool {
    settings.client_auth.is_some() || settings.by_name.iter().any(|it| it.tls.client_auth.is_some())
}

/// The profile for `settings`, on the virtual server `uid`.
fn profile(
    settings: &ServerTls,
    (keys, uid): (&Arc<TicketKeys>, &str),
    alpn_protocols: &[Vec<u8>],
    resolver: &Arc<Resolver>,
    asks_some: bool,
) -> Result<TlsProfile, String> {
    let (mut config, clients) = server_config(settings, Arc::<Resolver>::clone(resolver))?;
    if settings.alpn_protocols.is_empty() {
        config.alpn_protocols = alpn_protocols.to_vec();
    }
    let mut identity = ClientIdentity::from(settings);
    if identity == ClientIdentity::Unasked && asks_some {
        // Members can't tell by which name a request has come: no client may say who it is by itself.
        identity = ClientIdentity::Withheld;
    }
    if settings.client_auth.is_some() {
        // A session is resumed with the certificate that it began with: who has renewed it since would be known
        // by the old one, and locked out once that expires, for each refusal comes with a new ticket.
        config.send_tls13_tickets = 0;
    } else {
        config.ticketer = Arc::new(Tickets::new(Arc::clone(keys), uid.as_bytes()));
    }
    let accepts_unverified = client_auth::accepts_unverified(settings.client_auth.as_ref());
    let clients = settings.client_auth.is_some().then_some(clients);
    let quic = (settings.max_version == TlsVersion::Tls13).then(|| QuicTls::new(keys));
    Ok(TlsProfile::new(config, quic, clients, accepts_unverified, identity))
}

/// The versions, suites and certificates that are agreed on, and who verifies the certificates of clients.
fn server_config(
    settings: &ServerTls,
    certificates: Arc<dyn ResolvesServerCert>,
) -> Result<(ServerConfig, Arc<dyn ClientCertVerifier>), String> {
    let provider = Arc::new(ballast_tls::suite::provider(
        &settings.cipher_suites,
        &settings.key_exchange_groups,
    ));
    let versions = ballast_tls::member::versions(settings.min_version, settings.max_version);
    let clients = client_auth::verifier(settings.client_auth.as_ref(), &provider)?;
    let mut in_handshake = Arc::clone(&clients);
    if client_auth::accepts_unverified(settings.client_auth.as_ref()) {
        in_handshake = Arc::new(client_auth::AnyIssuer(in_handshake));
    }
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions)
        .map_err(|error| error.to_string())?
        .with_client_cert_verifier(in_handshake)
        .with_cert_resolver(certificates);
    // Whoever lists suites has said which is wanted most; else the client knows what is cheap for it.
    config.ignore_client_order = !settings.cipher_suites.is_empty();
    config.alpn_protocols =
        settings.alpn_protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    // Tickets hold the state at the client; a table of sessions would be a lock between workers.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    Ok((config, clients))
}
