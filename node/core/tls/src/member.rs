//! TLS to the members of a pool.
//!
//! Invariant: sessions are resumed only between connections made with the same verifier and the same
//! client certificate: each [`MemberTls`] has its own, and each user of it its own table of sessions.

use std::any::Any;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use ballast_model::{PoolTls, TlsVersion};
use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, SupportedProtocolVersion, version};
use rustls_pki_types::{DnsName, ServerName};

use crate::roots::{RootsError, SystemRoots};
use crate::suite;
use crate::trust::Trusted;

/// Sessions that are kept of one member by one user: TLS 1.3 tickets are used once each.
const SESSION_MAX_COUNT: usize = 8;
/// Server names per member and user whose sessions are kept, if the name follows the host. The oldest is evicted.
const NAME_MAX_COUNT: usize = 256;

/// How connections to the members of a pool are secured.
#[derive(Clone, Debug, Default)]
pub enum Security {
    /// Not at all.
    #[default]
    Plain,
    /// By TLS.
    Tls(Arc<MemberTls>),
    /// By TLS that can't be had; why, in a sentence. No connection may be made.
    Unusable(Arc<str>),
}

impl Security {
    /// What is attached to a pool; nothing means plain text. Anything that is no `Security` is unusable, so that a
    /// mistake never sends plain text.
    pub fn of(attachment: Option<&Arc<dyn Any + Send + Sync>>) -> &Self {
        static UNKNOWN: LazyLock<Security> =
            LazyLock::new(|| Security::Unusable("the pool's TLS settings are not ready".into()));
        match attachment {
            None => &Self::Plain,
            Some(attachment) => attachment.downcast_ref::<Self>().unwrap_or_else(|| &UNKNOWN),
        }
    }

    /// Whether connections made under one may be used under the other.
    pub fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Plain, Self::Plain) => true,
            (Self::Tls(one), Self::Tls(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }

    /// The TLS, if it is that.
    pub fn tls(&self) -> Option<&Arc<MemberTls>> {
        match self {
            Self::Tls(tls) => Some(tls),
            Self::Plain | Self::Unusable(_) => None,
        }
    }
}

/// What is offered by ALPN (RFC 7301).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alpn {
    /// `http/1.1`.
    Http1,
    /// `h2`.
    Http2,
    /// Nothing: for whatever is no HTTP.
    None,
}

impl Alpn {
    /// The protocols in the extension.
    fn protocols(self) -> Vec<Vec<u8>> {
        match self {
            Self::Http1 => vec![b"http/1.1".to_vec()],
            Self::Http2 => vec![b"h2".to_vec()],
            Self::None => Vec::new(),
        }
    }
}

/// Settings that can't be used.
#[derive(Debug, thiserror::Error)]
pub enum MemberTlsError {
    /// The authorities.
    #[error("tls.ca_pem {0}")]
    Authorities(RootsError),
    /// Those of the system.
    #[error("tls.ca_pem is not set, and {0}")]
    SystemAuthorities(RootsError),
    /// The server's name.
    #[error("tls.server_name is not a valid DNS name or IP address")]
    ServerName,
    /// The cryptographic provider refused.
    #[error("cannot set up TLS to members: {0}")]
    Provider(String),
}

/// The TLS of one pool, as of one revision of it and of its client certificate.
#[derive(Debug)]
pub struct MemberTls {
    /// Without a place for sessions and without ALPN.
    template: ClientConfig,
    server_name: Option<ServerName<'static>>,
    follows_host: bool,
    is_mesh: bool,
    site_name: Option<SiteName>,
}

/// Returns the server name that tells a sidecar which site is calling, given the site and the pool's own server name.
pub type SiteName = fn(&str, Option<&str>) -> Option<DnsName<'static>>;

impl MemberTls {
    /// Makes `settings` ready. Reads files where the system's authorities are wanted.
    ///
    /// # Errors
    /// They can't be used.
    pub fn new(
        settings: &PoolTls,
        client: Option<Arc<CertifiedKey>>,
        system: &mut SystemRoots,
    ) -> Result<Self, MemberTlsError> {
        let provider =
            Arc::new(suite::provider(&settings.cipher_suites, &settings.key_exchange_groups));
        let verifier = verifier(settings, &provider, system)?;
        let versions = versions(settings.min_version, settings.max_version);
        let builder = ballast_trust::client_builder(provider, &versions, verifier)
            .map_err(|error| MemberTlsError::Provider(error.to_string()))?;
        let mut template = match client {
            Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
            None => builder.with_no_client_auth(),
        };
        template.resumption = Resumption::disabled();
        let server_name = match &settings.server_name {
            Some(name) => {
                Some(ServerName::try_from(name.clone()).map_err(|_| MemberTlsError::ServerName)?)
            }
            None => None,
        };
        Ok(Self {
            template,
            server_name,
            follows_host: settings.server_name_from_host,
            is_mesh: false,
            site_name: None,
        })
    }

    /// For the sidecars of a mesh service. Sessions are not resumed, so each connection checks for revocation.
    pub fn for_mesh(
        mut template: ClientConfig,
        name: Option<DnsName<'static>>,
        site_name: Option<SiteName>,
    ) -> Self {
        template.resumption = Resumption::disabled();
        Self {
            template,
            server_name: name.map(ServerName::DnsName),
            follows_host: false,
            is_mesh: true,
            site_name,
        }
    }

    /// Whether the members are sidecars.
    pub fn is_mesh(&self) -> bool {
        self.is_mesh
    }

    /// For one user, such as a worker, and one member: it has a table of sessions of its own, so
    /// that tickets go back to the member that made them and nobody waits for another thread.
    pub fn client_config(&self, alpn: Alpn) -> Arc<ClientConfig> {
        let mut config = self.template.clone();
        config.alpn_protocols = alpn.protocols();
        let name_count = if self.follows_host { NAME_MAX_COUNT } else { 1 };
        if !self.is_mesh() {
            config.resumption = Resumption::in_memory_sessions(SESSION_MAX_COUNT * name_count);
        }
        Arc::new(config)
    }

    /// A copy that uses `host` as the server name. None if a name is configured, or `host` is not a valid one.
    pub fn with_default_name(&self, host: &str) -> Option<Self> {
        let name = ServerName::try_from(host).ok().filter(|_| self.server_name.is_none())?;
        Some(Self {
            template: self.template.clone(),
            server_name: Some(name.to_owned()),
            follows_host: self.follows_host,
            is_mesh: self.is_mesh,
            site_name: self.site_name,
        })
    }

    /// Whether the server name depends on the request: on its host, or on its site.
    pub fn has_several_names(&self) -> bool {
        self.follows_host || self.site_name.is_some()
    }

    /// The server name for the calls of a site to a mesh service.
    pub fn name_for_site(&self, site: &str) -> Option<DnsName<'static>> {
        self.site_name?(site, self.server_name.as_ref().map(ServerName::to_str).as_deref())
    }

    /// The server name for a client that asked for `authority`, a host with an optional port. None if
    /// [`Self::server_name`] applies: the name does not follow the host, or the host is not a DNS name.
    pub fn name_for_host(&self, authority: &[u8]) -> Option<DnsName<'static>> {
        if !self.follows_host {
            return None;
        }
        let host = authority.split(|byte| *byte == b':').next()?;
        // RFC 6066 §3: no trailing dot, and no IP addresses, which `DnsName` rejects.
        let host = host.strip_suffix(b".").unwrap_or(host);
        Some(DnsName::try_from(host).ok()?.to_lowercase_owned())
    }

    /// The name to ask a member for and to find in its certificate: the one declared, or the
    /// member's address.
    pub fn server_name(&self, address: IpAddr) -> ServerName<'static> {
        self.server_name.clone().unwrap_or_else(|| ServerName::IpAddress(address.into()))
    }
}

/// The versions from `min` to `max`.
pub fn versions(min: TlsVersion, max: TlsVersion) -> Vec<&'static SupportedProtocolVersion> {
    let known = [(TlsVersion::Tls13, &version::TLS13), (TlsVersion::Tls12, &version::TLS12)];
    let wanted = known.into_iter().filter(|(version, _)| (min..=max).contains(version));
    wanted.map(|(_, supported)| supported).collect()
}

fn verifier(
    settings: &PoolTls,
    provider: &Arc<CryptoProvider>,
    system: &mut SystemRoots,
) -> Result<Arc<dyn ServerCertVerifier>, MemberTlsError> {
    if !settings.verify {
        return Ok(ballast_trust::accept_any_server(provider));
    }
    let trusted = Trusted::load(settings.ca_pem.as_deref(), system);
    let trusted = trusted.map_err(|error| match settings.ca_pem {
        Some(_) => MemberTlsError::Authorities(error),
        None => MemberTlsError::SystemAuthorities(error),
    })?;
    Ok(match settings.verify_name {
        true => trusted.server_verifier(provider),
        false => trusted.chain_verifier(provider),
    })
}

#[cfg(test)]
mod tests;
