//! Options for the cookie that `cookie` persistence sets.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::tls::is_server_name;

/// Options for the cookie of `cookie` persistence, whether the virtual server or a rule enables it.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PersistenceCookie {
    /// Whether to remove the cookie from requests, so that members never see it.
    pub strip: bool,
    /// `Domain` attribute, such as `example.com`, which makes browsers send the cookie to subdomains as well. If
    /// omitted, the cookie applies only to the host that set it.
    pub domain: Option<String>,
    /// What to do when the cookie must be set on a response that a shared cache, such as a CDN, may store.
    pub cacheable_responses: CacheableResponses,
    /// `SameSite` attribute.
    #[field(since = MIGRATION)]
    pub same_site: SameSite,
    /// Whether the cookie has the `Secure` attribute even if the request used plain HTTP, as behind a proxy that
    /// terminates TLS and is not in `trusted_proxies`.
    #[field(since = MIGRATION)]
    pub always_secure: bool,
}

/// Whether browsers send a cookie with requests that another site has started.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SameSite {
    /// Always, which sign-in with SAML or OpenID Connect needs. Browsers accept this only with `Secure`, so the attribute
    /// is otherwise left out.
    #[default]
    None,
    /// Only when the user follows a link.
    Lax,
    /// Never.
    Strict,
}

/// How the persistence cookie is kept out of shared caches, which would send one client's cookie to everyone.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CacheableResponses {
    /// Sets the cookie, and marks that response `Cache-Control: private`.
    #[default]
    MakePrivate,
    /// Leaves the response cacheable, and sets the cookie only on a later response that is not.
    OmitCookie,
    /// Sets the cookie, and leaves the response cacheable.
    Unchanged,
}

impl PersistenceCookie {
    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        let Some(domain) = &self.domain else { return };
        let is_name = is_server_name(domain) && domain.parse::<std::net::IpAddr>().is_err();
        errors.require(is_name, "domain", "invalid_host", || {
            message!(
                "virtual_server.invalid_cookie_domain",
                "must be a DNS name without a leading or trailing dot, such as example.com"
            )
        });
    }
}
