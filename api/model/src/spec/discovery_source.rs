//! Discovery sources: the Consul catalogs and container engines that pools take members from.

use std::fmt;

use super::identity_provider::has_host;
use super::site::{self, SiteAcme};
use super::tls::{tidy_pem, validate_ca_pem};
use crate::base::kind::Kind;
use crate::base::limits::{DISCOVERY_TEXT_MAX_BYTES, SITE_DOMAIN_MAX_COUNT, SITE_SERVER_MAX_COUNT};
use crate::base::resource::{Reference, Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;

/// The value of the label `ballast.lb/controller` on the sites and pools that container labels create.
pub const CONTROLLER: &str = "discovery";

/// Whether a site that labels have created has settings that do not come from them.
pub fn is_edited(name: &str, site: &site::SiteSpec) -> bool {
    let mut created = site::SiteSpec::new(site.domains.clone(), site.virtual_servers.clone());
    (created.pool, created.acme) = (name.to_owned(), site.acme.clone());
    // A finished rollout that did not move the site counts for nothing. After one back to its own pool, the site stays,
    // because the containers of a rollout need no domains.
    created.rollout = site
        .rollout
        .clone()
        .filter(|it| it.state == site::rollout::RolloutState::Finished && it.settings.pool != name);
    *site != created
}

/// A Consul catalog, or a Docker or Podman engine. Pools take members from it with `services`. Each traffic node watches
/// it independently.
#[settings]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiscoverySourceSpec {
    /// API of the source.
    #[serde(rename = "type")]
    pub kind: DiscoveryType,
    /// URL of the API, such as `https://consul.internal:8501` or `unix:///run/docker.sock`.
    #[field(length = 1..=DISCOVERY_TEXT_MAX_BYTES)]
    pub url: String,
    /// Consul ACL token that can read the services and their nodes. Write-only. If omitted in an update, the stored token
    /// is kept, unless `url` changes. An empty string removes it.
    #[field(length = 0..=DISCOVERY_TEXT_MAX_BYTES)]
    pub acl_token: Option<String>,
    /// Consul datacenter to query. If omitted, the agent's own is used.
    #[field(length = 1..=DISCOVERY_TEXT_MAX_BYTES)]
    pub datacenter: Option<String>,
    /// Whether to use Consul instances with a loopback address. Anyone who can register a service can then send clients to
    /// the node's own ports.
    #[field(omit_default)]
    pub allow_loopback: bool,
    /// Docker network whose container addresses are used. Required if containers are on several networks.
    #[field(length = 1..=DISCOVERY_TEXT_MAX_BYTES)]
    pub network: Option<String>,
    /// Whether to connect to the ports that containers publish on their host, instead of the containers' own addresses.
    /// Set it for an engine on another machine, and for rootless Podman.
    #[field(omit_default)]
    pub published_ports: bool,
    /// Lets containers create their own sites with the label `ballast.domains`. If omitted, that label is ignored.
    pub sites: Option<LabelSites>,
    /// CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Name of the certificate to present to the server (mutual TLS, mTLS). If omitted, none is presented.
    pub client_certificate: Option<String>,
    /// The ACL token, encrypted with the cluster key. Set by the server only, never returned.
    pub secret_sealed: Option<Sealed>,
}

/// The API of a discovery source.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiscoveryType {
    /// The HTTP API of a Consul agent.
    Consul,
    /// The Docker Engine API, which Podman also provides.
    Docker,
}

/// The limits and settings of the sites that container labels create.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LabelSites {
    /// Domains that containers may use. `*.apps.example.com` allows its subdomains at any depth.
    #[field(count = 1..=SITE_DOMAIN_MAX_COUNT)]
    pub domains: Vec<String>,
    /// Names of the `http` and `https` virtual servers that serve the sites.
    #[field(count = 1..=SITE_SERVER_MAX_COUNT)]
    pub virtual_servers: Vec<String>,
    /// Obtains a certificate for each site automatically. If omitted, the virtual server's certificates are used.
    pub acme: Option<SiteAcme>,
    /// How long a site or domain is kept after its last container has been removed, in seconds.
    #[field(default = 600, range = 1..=604_800)]
    pub delete_after_s: u32,
}

impl DiscoverySourceSpec {
    /// The path of the API's Unix socket, if it has one.
    pub fn socket_path(&self) -> Option<&str> {
        self.url.strip_prefix("unix://")
    }
}

impl Spec for DiscoverySourceSpec {
    const KIND: Kind = Kind::DiscoverySource;

    fn tidy(&mut self) {
        self.url = self.url.trim().trim_end_matches('/').to_owned();
        if let Some(pem) = &mut self.ca_pem {
            tidy_pem(pem, Content::Certificate);
        }
        if let Some(sites) = &mut self.sites {
            site::tidy_domains(&mut sites.domains);
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        let authority = self.url.strip_prefix("https://").or(self.url.strip_prefix("http://"));
        let is_socket = |it: &str| it.starts_with('/') && !it.contains(char::is_control);
        let is_valid = authority.is_some_and(has_host) || self.socket_path().is_some_and(is_socket);
        errors.require(is_valid, "url", "invalid_url", || {
            message!(
                "discovery.invalid_url",
                "must be an https:// or http:// URL without a path, or unix:// followed by the path of a socket"
            )
        });
        for (field, is_set, kind) in [
            ("acl_token", self.acl_token.is_some(), DiscoveryType::Consul),
            ("datacenter", self.datacenter.is_some(), DiscoveryType::Consul),
            ("allow_loopback", self.allow_loopback, DiscoveryType::Consul),
            ("network", self.network.is_some(), DiscoveryType::Docker),
            ("published_ports", self.published_ports, DiscoveryType::Docker),
            ("sites", self.sites.is_some(), DiscoveryType::Docker),
        ] {
            errors.require(!is_set || self.kind == kind, field, "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "type",
                    value = kind.as_str()
                )
            });
        }
        for (field, value) in
            [("ca_pem", &self.ca_pem), ("client_certificate", &self.client_certificate)]
        {
            errors.require(
                value.is_none() || self.url.starts_with("https://"),
                field,
                "not_allowed",
                || message!("discovery.needs_https", "is only allowed with an https:// URL"),
            );
        }
        if let Some(pem) = &self.ca_pem {
            validate_ca_pem(errors, "ca_pem", pem);
        }
        if let Some(sites) = &self.sites {
            errors.within("sites", |errors| {
                site::validate_domains(errors, &sites.domains, false);
                site::require_distinct(errors, "virtual_servers", &sites.virtual_servers);
            });
        }
    }

    fn references(&self) -> Vec<Reference> {
        let certificate = self.client_certificate.iter();
        let certificate =
            certificate.map(|it| Reference::new("/spec/client_certificate", Kind::Certificate, it));
        let servers = self.sites.iter().flat_map(|it| &it.virtual_servers).enumerate();
        let servers = servers.map(|(i, name)| {
            Reference::new(format!("/spec/sites/virtual_servers/{i}"), Kind::VirtualServer, name)
        });
        let account = self.sites.iter().flat_map(|it| &it.acme);
        let account = account
            .map(|it| Reference::new("/spec/sites/acme/account", Kind::AcmeAccount, &it.account));
        certificate.chain(servers).chain(account).collect()
    }

    fn redact(&mut self) {
        (self.acl_token, self.secret_sealed) = (None, None);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secret_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secret_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secret_sealed.as_ref().map(|_| "secret_sealed")
    }
}

impl fmt::Debug for DiscoverySourceSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiscoverySourceSpec").field("url", &self.url).finish_non_exhaustive()
    }
}
