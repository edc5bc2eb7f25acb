//! What TLS is like for a client, by the name that it asks for.
//!
//! Invariant: a request is served only under the settings of the host that it asks for: who was let in for one name
//! does not get at another that way.

use std::net::IpAddr;
use std::sync::Arc;

use ballast_model::{NamedTls, ServerTls, UnknownName};
use ballast_policy::normalize;
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;

use crate::server_names::ServerNames;
use crate::site::Sites;
use crate::slot::ClientIdentity;
use crate::tls::quic::QuicTls;
use crate::tls::sni::Resolver;
use crate::tls::tickets::TicketKeys;

/// The TLS of a virtual server with its clients.
#[derive(Clone, Debug)]
pub struct TlsProfiles {
    /// Set only if a site has TLS requirements of its own.
    sites: Option<Arc<Sites>>,
    by_name: ServerNames<Arc<TlsProfile>>,
    /// For all other names, and for clients that ask for none.
    default: Arc<TlsProfile>,
    certificates: Arc<Resolver>,
}

/// What holds for clients that ask for certain names.
#[derive(Debug)]
pub struct TlsProfile {
    /// For accepting connections.
    pub config: Arc<ServerConfig>,
    /// None without TLS 1.3.
    quic: Option<QuicTls>,
    /// What members are told of who clients are.
    pub client_identity: ClientIdentity,
    /// Who clients must be by their certificates, also when they resume a session; none: nobody is asked.
    clients: Option<Arc<dyn ClientCertVerifier>>,
    /// Whether the handshake accepts any certificate, so that it has to be verified afterward.
    pub accepts_unverified: bool,
    /// The virtual server's profile, if this is a site's and differs from it only by requiring TLS 1.3.
    pub(super) base: Option<Arc<Self>>,
}

impl TlsProfiles {
    /// Settings for each name, where `make` makes those of one profile.
    ///
    /// # Errors
    /// What `make` says.
    pub(super) fn new(
        settings: &ServerTls,
        certificates: Arc<Resolver>,
        make: impl Fn(&ServerTls) -> Result<TlsProfile, String>,
    ) -> Result<Self, String> {
        let (by_name, unknown_name) = (Vec::new(), UnknownName::default());
        let own = ServerTls { by_name, unknown_name, ..settings.clone() };
        let default = Arc::new(make(&own)?);
        // Names for which the same holds share a profile: connections for one are good for the others.
        let mut made = vec![(&own, Arc::clone(&default))];
        let mut by_name = ServerNames::default();
        for NamedTls { server_names, tls } in &settings.by_name {
            let profile = match made.iter().find(|(settings, _)| *settings == tls) {
                Some((_, profile)) => Arc::clone(profile),
                None => Arc::new(make(tls)?),
            };
            for name in server_names {
                by_name.entry(name).or_insert_with(|| Arc::clone(&profile));
            }
            made.push((tls, profile));
        }
        Ok(Self { sites: None, by_name, default, certificates })
    }

    /// The mTLS of a sidecar's inbound port.
    pub(crate) fn of_gate(gate: &Arc<ballast_mesh::Gate>, alpn_protocols: Vec<Vec<u8>>) -> Self {
        let mut config = gate.server_config();
        config.alpn_protocols = alpn_protocols;
        let default = Arc::new(TlsProfile::new(config, None, None, false, ClientIdentity::Told));
        Self { sites: None, by_name: ServerNames::default(), default, certificates: Arc::default() }
    }

    /// What holds for clients that ask for that name (SNI), which is in lower case, or for none.
    pub fn of(&self, server_name: Option<&str>) -> &Arc<TlsProfile> {
        let name = server_name.unwrap_or_default();
        let shared = self.by_name.matching(name).next().unwrap_or(&self.default);
        let site = self.sites.as_ref().and_then(|sites| sites.of(name)?.site.as_ref());
        let own =
            site.and_then(|it| it.profiles.iter().find(|(base, _)| Arc::ptr_eq(base, shared)));
        own.map_or(shared, |(_, own)| own)
    }

    /// The same for a virtual server whose `sites` have TLS requirements of their own.
    pub(crate) fn with_sites(&self, sites: Arc<Sites>) -> Self {
        Self { sites: Some(sites), ..self.clone() }
    }

    /// `config` for a client that connected to `local`. If it asks for no name, it gets that address's certificate.
    pub fn at_address(&self, config: &Arc<ServerConfig>, local: IpAddr) -> Arc<ServerConfig> {
        let Some(resolver) = self.certificates.at(local) else { return Arc::clone(config) };
        let mut config = ServerConfig::clone(config);
        config.cert_resolver = resolver;
        Arc::new(config)
    }

    /// Whether that name, or wildcard, has settings of its own.
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.by_name.matching(name).next().is_some()
    }

    /// The cluster's keys, if QUIC is possible.
    pub fn quic_keys(&self) -> Option<&TicketKeys> {
        Some(&self.default.quic.as_ref()?.keys)
    }

    /// Whether the same holds for all clients.
    pub fn is_uniform(&self) -> bool {
        self.by_name.is_empty() && self.sites.is_none()
    }

    /// What holds for clients that ask for what an authority names (`Host`). `buffer` is for the name.
    pub fn of_authority(&self, authority: &[u8], buffer: &mut Vec<u8>) -> &Arc<TlsProfile> {
        normalize::host(authority, buffer);
        self.of(str::from_utf8(buffer).ok())
    }
}

impl TlsProfile {
    pub(super) fn new(
        config: ServerConfig,
        quic: Option<QuicTls>,
        clients: Option<Arc<dyn ClientCertVerifier>>,
        accepts_unverified: bool,
        client_identity: ClientIdentity,
    ) -> Self {
        Self {
            config: Arc::new(config),
            quic,
            client_identity,
            clients,
            accepts_unverified,
            base: None,
        }
    }

    /// Whether a connection that was accepted with this profile meets the requirements of `wanted`.
    pub fn satisfies(&self, wanted: &Self, is_tls_13: bool) -> bool {
        let [own_base, wanted_base] = [self, wanted].map(|it| it.base.as_deref().unwrap_or(it));
        std::ptr::eq(self, wanted)
            || std::ptr::eq(own_base, wanted_base) && (is_tls_13 || wanted.base.is_none())
    }

    /// Whether its clients can use QUIC.
    pub fn allows_quic(&self) -> bool {
        self.quic.is_some()
    }

    /// Whether its clients can send early data, if the virtual server accepts it. They need a ticket for that.
    pub fn allows_early_data(&self) -> bool {
        self.clients.is_none()
    }

    /// For accepting QUIC connections; none if it does not [allow them](Self::allows_quic).
    pub fn quic_config(&self, early_data: bool) -> Option<&Arc<ServerConfig>> {
        Some(self.quic.as_ref()?.config(&self.config, early_data && self.allows_early_data()))
    }

    /// Whether clients are let in by the same rules as under `other`.
    pub fn asks_as(&self, other: &Self) -> bool {
        match (&self.clients, &other.clients) {
            (None, None) => true,
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }

    /// Whether a client that has shown that chain, or none, is one that is let in now.
    pub fn lets_in(&self, shown: Option<&[CertificateDer<'static>]>) -> bool {
        let Some(clients) = &self.clients else { return true };
        match shown {
            Some(chain @ [_, ..]) => self.accepts_unverified || self.verifies(chain),
            Some([]) | None => !clients.client_auth_mandatory(),
        }
    }

    /// Whether `chain` is valid now, and was issued by a trusted CA.
    pub fn verifies(&self, chain: &[CertificateDer<'static>]) -> bool {
        let (Some(clients), [leaf, rest @ ..]) = (&self.clients, chain) else { return false };
        clients.verify_client_cert(leaf, rest, UnixTime::now()).is_ok()
    }
}
