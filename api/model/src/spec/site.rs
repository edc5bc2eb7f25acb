//! Sites: host names with their own certificate, protection and routes, on one or more virtual servers.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::certificate::acme::{self, AcmeSource, CertificateKeyType};
use super::filters::{FilterName, Filters};
use super::policy::{Cidr, PolicySpec, RequestTimeouts, Secrets, syntax};
use super::security::{AutoBan, WafExclusion};
use super::tls::TlsVersion;
use super::virtual_server::{
    self, AccessLogSettings, ClientAuth, ErrorPage, Hsts, Persistence, PersistenceCookie,
};
use crate::base::kind::Kind;
use crate::base::limits::{
    ACME_NAME_MAX_COUNT, ERROR_PAGE_MAX_COUNT, POLICY_LIST_MAX_COUNT, SITE_CERTIFICATE_MAX_COUNT,
    SITE_DOMAIN_MAX_COUNT, SITE_PROTECTION_MAX_COUNT, SITE_ROUTE_MAX_COUNT, SITE_SERVER_MAX_COUNT,
    WAF_EXCLUSION_MAX_COUNT,
};
use crate::base::resource::{Reference, Resource, Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

mod protection;
pub mod rollout;
mod route;
mod rules;

pub use protection::Protection;
pub use route::Route;
pub use rules::{RuleRole, SiteRules};

/// The label of the certificate that a site's `acme` setting creates. Its value is the site's name.
pub const CERTIFICATE_LABEL: &str = "ballast.lb/site";
const CERTIFICATE_PREFIX: &str = "site.";
/// Not valid in a name, so a key never equals the name of a virtual server or policy.
const KEY_PREFIX: &str = "site:";

/// The domain of the site that gets the requests for all other hosts.
pub const ANY_DOMAIN: &str = "*";

/// A site (virtual host): domains with their own certificate, protection and routes. Many sites can share the ports of a
/// virtual server, and nothing that one site sets affects another.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SiteSpec {
    /// Whether the site is served. A disabled site keeps its domains, and its requests get 404.
    #[field(default = true)]
    pub enabled: bool,
    /// Host names that the site serves. `*.example.com` matches subdomains at any depth. A request belongs to the site
    /// with the most specific match: an exact name comes first, and then the longest wildcard. `*` matches all other
    /// hosts, which makes this the default site of its virtual servers.
    #[field(count = 1..=SITE_DOMAIN_MAX_COUNT)]
    pub domains: Vec<String>,
    /// Names of the `http` and `https` virtual servers that serve the site.
    #[field(count = 1..=SITE_SERVER_MAX_COUNT)]
    pub virtual_servers: Vec<String>,
    /// Name of the pool that receives the requests that no route sends elsewhere. If omitted, they get 404, and the
    /// site needs routes or filters.
    #[field(omit_default)]
    pub pool: String,
    /// Obtains and renews a certificate for the site's domains automatically. It appears as the certificate
    /// `site.NAME`, and is deleted with the site.
    pub acme: Option<SiteAcme>,
    /// Names of the certificates for the site's domains. The virtual server's certificates are used for domains that
    /// neither these nor `acme` cover.
    #[field(omit_default, count = 0..=SITE_CERTIFICATE_MAX_COUNT)]
    pub certificates: Vec<String>,
    /// Whether plain HTTP requests are redirected to HTTPS, if the site is on virtual servers of both protocols.
    #[field(default = true)]
    pub redirect_to_https: bool,
    /// HTTP Strict Transport Security (HSTS). If omitted, the virtual server's setting applies.
    pub hsts: Option<Hsts>,
    /// Client certificate authentication (mutual TLS, mTLS). If omitted, the virtual server's setting applies.
    pub client_auth: Option<ClientAuth>,
    /// Minimum TLS version. It can only raise the virtual server's minimum.
    pub min_tls_version: Option<TlsVersion>,
    /// Who may request what. Every protection that matches applies, whichever route serves the request, unless it names
    /// its routes.
    #[field(omit_default, count = 0..=SITE_PROTECTION_MAX_COUNT)]
    pub protections: Vec<Protection>,
    /// Routes, in evaluation order. The first matching route with a final action decides where a request goes.
    #[field(omit_default, count = 0..=SITE_ROUTE_MAX_COUNT)]
    pub routes: Vec<Route>,
    /// Filters for every request, such as compression and caching. Routes can replace or disable them, except for
    /// authentication, the WAF and the challenge.
    #[field(default)]
    #[serde(skip_serializing_if = "Filters::is_empty")]
    pub filters: Filters,
    /// Session persistence (sticky sessions), which sends a returning client to the same member.
    #[field(omit_default)]
    pub persistence: Persistence,
    /// Options for the cookie of `cookie` persistence. If omitted, the virtual server's options apply.
    pub persistence_cookie: Option<PersistenceCookie>,
    /// Timeouts that override the virtual server's.
    #[field(default)]
    #[serde(skip_serializing_if = "RequestTimeouts::is_empty")]
    pub timeouts: RequestTimeouts,
    /// Maximum size of a request body, in bytes. If omitted, the virtual server's limit applies.
    pub body_max_bytes: Option<u64>,
    /// Whether to accept ambiguous paths, which can bypass protections and routes. See the virtual server's
    /// `http.allow_ambiguous_paths`, which must also be set if its `site_policies` match on paths.
    #[field(omit_default)]
    pub allow_ambiguous_paths: bool,
    /// Whether to accept `%2F` and `%5C` in paths that match the same protections and routes whether or not they are
    /// decoded. They are also accepted if the virtual server has `http.allow_encoded_slashes`.
    #[field(omit_default)]
    pub allow_encoded_slashes: bool,
    /// Older name for inline pages of the `error_pages` filter. These apply to Ballast's own errors, even where a route
    /// replaces or disables the filter.
    #[field(omit_default, count = 0..=ERROR_PAGE_MAX_COUNT)]
    pub error_pages: Vec<ErrorPage>,
    /// Which requests and headers are written to the access log. If omitted, the virtual server's settings apply.
    pub access_log: Option<AccessLogSettings>,
    /// False positives that the site's own `waf` filters ignore. They do not apply to a WAF in the virtual server's
    /// `site_policies`.
    #[field(omit_default, count = 0..=WAF_EXCLUSION_MAX_COUNT)]
    pub waf_exclusions: Vec<WafExclusion>,
    /// Bans repeat offenders from this site. If omitted, the virtual server's limits apply, and still ban a client
    /// only from this site.
    pub auto_ban: Option<Box<AutoBan>>,
    /// Puts the site into maintenance: its requests get 503. Operators can set this with `ballastctl site maintenance`.
    pub maintenance: Option<Maintenance>,
    /// The latest automatic canary release. Set by the server only. A document that omits it keeps it.
    pub rollout: Option<Box<rollout::Rollout>>,
    /// Named secrets that the request headers of routes can reference as `${secret.NAME}`. Write-only, and encrypted at
    /// rest. An omitted secret keeps its stored value.
    #[field(default)]
    #[serde(skip_serializing_if = "Secrets::is_empty")]
    #[schema(value_type = std::collections::BTreeMap<String, String>)]
    pub secrets: Secrets,
    /// The secrets, encrypted with the cluster key. Set by the server only, never returned.
    pub secrets_sealed: Option<Sealed>,
}

/// An automatic certificate for a site's domains.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SiteAcme {
    /// Name of the ACME account that orders the certificate.
    pub account: String,
    /// Type of the certificate's private key.
    #[field(omit_default)]
    pub key_type: CertificateKeyType,
}

/// Maintenance of a site.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Maintenance {
    /// Addresses and networks that are still served, such as those of the people who do the maintenance.
    #[field(omit_default, count = 0..=POLICY_LIST_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub allow_sources: Vec<Cidr>,
    /// The `Retry-After` header of the 503, in seconds. If omitted, there is none.
    #[field(range = 1..=604_800)]
    pub retry_after_s: Option<u32>,
}

impl Maintenance {
    /// Reports the fields that are out of range.
    pub fn validate(&self, errors: &mut FieldErrors) {
        crate::base::settings::Settings::check_limits(self, errors);
    }
}

/// The name of a site wherever those of virtual servers or policies are expected: in rule names, cache statistics,
/// security reports and the metrics history.
pub fn key(site: &str) -> String {
    format!("{KEY_PREFIX}{site}")
}

/// The site that a [`key`] stands for; none if it is an ordinary name.
pub fn of_key(key: &str) -> Option<&str> {
    key.strip_prefix(KEY_PREFIX)
}

/// The kind and name of what is either a virtual server's name or a site's [`key`].
pub fn resolve(key: &str) -> (Kind, &str) {
    of_key(key).map_or((Kind::VirtualServer, key), |name| (Kind::Site, name))
}

/// The name of the certificate that a site's `acme` setting creates.
pub fn certificate_name(site: &str) -> String {
    format!("{CERTIFICATE_PREFIX}{site}")
}

/// The site that a [`certificate_name`] would belong to.
pub(crate) fn of_certificate(name: &str) -> Option<&str> {
    name.strip_prefix(CERTIFICATE_PREFIX)
}

/// Whether `pattern` matches every host that `domain` does. Both are lowercase, and either can be a wildcard.
pub fn covers(pattern: &str, domain: &str) -> bool {
    pattern == domain || pattern.strip_prefix('*').is_some_and(|suffix| domain.ends_with(suffix))
}

/// Of two patterns that cover one domain, the greater is the more specific.
pub fn specificity(pattern: &str) -> (bool, usize) {
    (!pattern.starts_with('*'), pattern.len())
}

/// Brings domains into the form in which they are compared.
pub(crate) fn tidy_domains(domains: &mut [String]) {
    for domain in domains {
        *domain = domain.trim().trim_end_matches('.').to_ascii_lowercase();
    }
}

pub(crate) fn validate_domains(errors: &mut FieldErrors, domains: &[String], allows_any: bool) {
    errors.within("domains", |errors| {
        let listed = domains.iter().enumerate().take(SITE_DOMAIN_MAX_COUNT);
        for (i, domain) in listed.filter(|(_, it)| !allows_any || *it != ANY_DOMAIN) {
            syntax::host_pattern(errors, &i.to_string(), domain);
        }
    });
    require_distinct(errors, "domains", domains);
}

pub(crate) fn require_distinct(errors: &mut FieldErrors, field: &str, names: &[String]) {
    let mut seen = BTreeSet::new();
    errors.within(field, |errors| {
        for (i, name) in names.iter().enumerate() {
            errors.require(seen.insert(name), i, "duplicate", || {
                message!("field.duplicate", "is a duplicate of an earlier entry")
            });
        }
    });
}

impl SiteSpec {
    /// A site with default settings.
    pub fn new(domains: Vec<String>, virtual_servers: Vec<String>) -> Self {
        Self {
            enabled: true,
            domains,
            virtual_servers,
            pool: String::new(),
            acme: None,
            certificates: Vec::new(),
            redirect_to_https: true,
            hsts: None,
            client_auth: None,
            min_tls_version: None,
            protections: Vec::new(),
            routes: Vec::new(),
            filters: Filters::default(),
            persistence: Persistence::None,
            persistence_cookie: None,
            timeouts: RequestTimeouts::default(),
            body_max_bytes: None,
            allow_ambiguous_paths: false,
            allow_encoded_slashes: false,
            error_pages: Vec::new(),
            access_log: None,
            waf_exclusions: Vec::new(),
            auto_ban: None,
            maintenance: None,
            rollout: None,
            secrets: Secrets::default(),
            secrets_sealed: None,
        }
    }

    /// Whether it is neither disabled nor in maintenance.
    pub fn is_serving(&self) -> bool {
        self.enabled && self.maintenance.is_none()
    }

    /// The order for its automatic certificate, if it has one.
    pub fn acme_source(&self) -> Option<AcmeSource> {
        let SiteAcme { account, key_type } = self.acme.as_ref()?;
        let names: Vec<_> = self.named_domains().cloned().collect();
        Some(AcmeSource { key_type: *key_type, ..AcmeSource::new(account, &names) })
    }

    /// The domains that a certificate can cover: all except [`ANY_DOMAIN`].
    pub fn named_domains(&self) -> impl Iterator<Item = &String> {
        self.domains.iter().filter(|it| *it != ANY_DOMAIN)
    }

    /// Its own `filters` and those of its routes. Protections have the others.
    pub fn route_filters(&self) -> impl Iterator<Item = &Filters> {
        std::iter::once(&self.filters).chain(self.routes.iter().map(|route| &route.filters))
    }

    /// Like [`PolicySpec::take_secrets`].
    pub fn take_secrets(&mut self, stored: &Secrets, errors: &mut FieldErrors) -> Secrets {
        let needed = self.routes_as_policy().take_secrets(stored, errors);
        self.secrets = Secrets::default();
        needed
    }

    /// All routes, including disabled ones, at their own positions.
    fn routes_as_policy(&self) -> PolicySpec {
        let rules = self.routes.iter().take(SITE_ROUTE_MAX_COUNT).map(Route::to_rule).collect();
        PolicySpec { secrets: self.secrets.clone(), ..PolicySpec::new(rules) }
    }

    fn validate_tls(&self, errors: &mut FieldErrors) {
        require_distinct(errors, "certificates", &self.certificates);
        if let Some(hsts) = &self.hsts {
            errors.within("hsts", |errors| hsts.validate(errors));
        }
        if let Some(auth) = &self.client_auth {
            errors.within("client_auth", |errors| auth.validate(errors));
        }
        if self.acme.is_some() {
            errors.count("domains", self.domains.len(), 0, ACME_NAME_MAX_COUNT);
            errors.within("domains", |errors| {
                for (i, name) in self.domains.iter().enumerate().take(ACME_NAME_MAX_COUNT) {
                    if name != ANY_DOMAIN || self.domains.len() == 1 {
                        acme::validate_name(errors, i, name);
                    }
                }
            });
        }
    }
}

impl Resource<SiteSpec> {
    /// The names of the site's certificates, including the automatic one.
    pub fn certificate_names(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let automatic = self.spec.acme.as_ref().map(|_| certificate_name(&self.name).into());
        self.spec.certificates.iter().map(|name| name.as_str().into()).chain(automatic)
    }
}

impl Spec for SiteSpec {
    const KIND: Kind = Kind::Site;

    fn tidy(&mut self) {
        tidy_domains(&mut self.domains);
        self.client_auth.iter_mut().for_each(ClientAuth::tidy);
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        validate_domains(errors, &self.domains, true);
        require_distinct(errors, "virtual_servers", &self.virtual_servers);
        let can_respond = !self.routes.is_empty() || !self.filters.is_empty() || !self.is_serving();
        errors.require(can_respond || !self.pool.is_empty(), "pool", "required", || {
            message!("field.required_unless", "is required unless {field} is set", field = "routes")
        });
        self.validate_tls(errors);
        protection::validate(&self.protections, &self.routes, errors);
        self.routes_as_policy().validate_as("routes", errors);
        errors.within("routes", |errors| {
            for (i, route) in self.routes.iter().enumerate().take(SITE_ROUTE_MAX_COUNT) {
                errors.within(i, |errors| route.validate(errors));
            }
        });
        errors.within("filters", |errors| {
            self.filters.validate(errors);
            errors.require(self.filters.disable.is_empty(), "disable", "not_allowed", || {
                message!("site.disable_outside_route", "is only allowed in a route")
            });
        });
        errors.within("persistence", |errors| self.persistence.validate(errors));
        if let Some(cookie) = &self.persistence_cookie {
            errors.within("persistence_cookie", |errors| cookie.validate(errors));
        }
        virtual_server::validate_error_pages(errors, &self.error_pages);
        if let Some(access_log) = &self.access_log {
            errors.within("access_log", |errors| access_log.validate(errors));
        }
        super::security::validate(&self.waf_exclusions, self.auto_ban.as_deref(), errors);
        if let Some(rollout) = &self.rollout {
            errors.within("rollout", |errors| {
                errors.within("settings", |errors| rollout.settings.check_rules(errors));
            });
        }
    }

    fn references(&self) -> Vec<Reference> {
        let servers =
            Reference::list("/spec/virtual_servers", Kind::VirtualServer, &self.virtual_servers);
        let mut all: Vec<_> = servers.collect();
        all.extend(Reference::list("/spec/certificates", Kind::Certificate, &self.certificates));
        let mut add = |pointer: String, kind, name: &str| {
            all.push(Reference::new(pointer, kind, name));
        };
        if !self.pool.is_empty() {
            add("/spec/pool".to_owned(), Kind::Pool, &self.pool);
        }
        if let Some(acme) = &self.acme {
            add("/spec/acme/account".to_owned(), Kind::AcmeAccount, &acme.account);
        }
        self.filters
            .visit_references(|at, kind, name| add(format!("/spec/filters{at}"), kind, name));
        for (i, protection) in self.protections.iter().enumerate() {
            protection.visit_references(&mut |at, kind, name| {
                add(format!("/spec/protections/{i}{at}"), kind, name);
            });
        }
        for (i, route) in self.routes.iter().enumerate() {
            route.to_rule().visit_references(&mut |at, kind, name| {
                add(format!("/spec/routes/{i}{at}"), kind, name);
            });
        }
        for (at, pool) in self.rollout.iter().flat_map(|it| it.pools()) {
            add(format!("/spec/rollout{at}"), Kind::Pool, pool);
        }
        all
    }

    fn inherit(&mut self, previous: &Self) {
        self.inherit_rollout(Some(previous));
    }

    fn inherit_nothing(&mut self) {
        self.inherit_rollout(None);
    }

    fn redact(&mut self) {
        (self.secrets, self.secrets_sealed) = (Secrets::default(), None);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secrets_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secrets_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secrets_sealed.is_some().then_some("secrets_sealed")
    }
}

impl FilterName {
    /// Whether the filter decides who gets access. In a site, only protections have such filters.
    pub fn protects(self) -> bool {
        matches!(
            self,
            Self::ApiKey | Self::BasicAuth | Self::Challenge | Self::ForwardAuth | Self::Waf
        )
    }
}

#[cfg(test)]
mod tests;
