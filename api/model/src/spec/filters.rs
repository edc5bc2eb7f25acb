//! Settings of the HTTP filters, which a virtual server and each of its rules can have.

use crate::base::kind::Kind;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

pub mod auth;
pub mod bandwidth;
pub mod cache;
pub mod challenge;
pub mod compression;
pub mod cors;
pub mod error_pages;
pub mod lua;
pub mod static_files;
pub mod substitution;
pub mod url_mapping;
pub mod waf;

/// The settings of one filter.
trait FilterSettings {
    fn validate(&self, errors: &mut FieldErrors);

    /// Calls `visit` with the pointer (relative to these settings), kind and name of each referenced resource.
    fn visit_references(&self, _visit: &mut dyn FnMut(&str, Kind, &str)) {}
}

/// Generates [`Filters`] and [`FilterName`]. The order of the entries is the order of the chain. A new
/// filter ends its entry with `since FORMAT`.
macro_rules! filters {
    ($( $(#[doc = $about:literal])+ $Name:ident, $field:ident: $Settings:ident $(since $since:ident)?; )*) => {
        /// HTTP filters. They run after the rules. Filters of a matching rule replace those of the same name on the
        /// virtual server and on earlier rules; the others still apply.
        #[settings(default)]
        #[derive(Clone, Debug, PartialEq)]
        #[non_exhaustive]
        pub struct Filters {
            $(
                $(#[doc = $about])+
                $(#[field(since = $since)])?
                pub $field: Option<Box<$Settings>>,
            )*
            /// Filters of the virtual server and of earlier rules that do not run for matching requests. Only allowed
            /// in rules.
            #[field(omit_default, count = 0..=FilterName::ALL.len())]
            pub disable: Vec<FilterName>,
        }

        /// The name of an HTTP filter.
        #[settings(as_str)]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "each is the field of `Filters` with that name")]
        pub enum FilterName {
            $( $(#[variant(since = $since)])? $Name, )*
        }

        impl FilterName {
            /// All filters, in the order in which they see a request.
            pub const ALL: &[Self] = &[$( Self::$Name ),*];
        }

        impl Filters {
            fn settings(&self, name: FilterName) -> Option<&dyn FilterSettings> {
                match name { $( FilterName::$Name => Some(self.$field.as_deref()?), )* }
            }
        }
    };
}

use auth::{ApiKeyAuth, BasicAuth, ForwardAuth};
use bandwidth::Bandwidth;
use cache::{Cache, CachePurge};
use challenge::BrowserChallenge;
use compression::Compression;
use cors::Cors;
use error_pages::ErrorPages;
use lua::LuaScripts;
use static_files::StaticFiles;
use substitution::Substitution;
use url_mapping::UrlMapping;
use waf::Waf;

filters! {
    /// Limits how fast the body of each request or response is transferred.
    Bandwidth, bandwidth: Bandwidth since MIGRATION;
    /// Cross-origin resource sharing (CORS): responds to preflight requests, and adds CORS headers to responses.
    Cors, cors: Cors;
    /// Compresses responses with gzip, Brotli or Zstandard.
    Compression, compression: Compression;
    /// Browser challenge: requires a cookie, and a proof of work from busy clients. API clients, feed readers and search
    /// engines get 403 unless you exempt them.
    Challenge, challenge: BrowserChallenge;
    /// Replaces the bodies of error responses with custom pages.
    ErrorPages, error_pages: ErrorPages;
    /// Web application firewall (WAF): inspects requests with ModSecurity rules, such as the OWASP Core Rule Set.
    Waf, waf: Waf;
    /// HTTP basic authentication with the users of a credential set. A request must pass every authentication filter
    /// that applies to it.
    BasicAuth, basic_auth: BasicAuth;
    /// Authentication with the API keys of a credential set.
    ApiKey, api_key: ApiKeyAuth;
    /// Authentication by an external service, such as Authelia, authentik or oauth2-proxy.
    ForwardAuth, forward_auth: ForwardAuth;
    /// Runs Lua scripts, after authentication and before the cache.
    Lua, lua: LuaScripts;
    /// Replaces strings in response bodies, and adds a default charset.
    Substitution, substitution: Substitution;
    /// Translates URLs and cookies between their public form and the member's, in redirects and WebDAV requests.
    UrlMapping, url_mapping: UrlMapping;
    /// Handles `PURGE` requests, which remove a URL from the cache.
    CachePurge, cache_purge: CachePurge;
    /// Serves files from a directory on the node.
    StaticFiles, static_files: StaticFiles;
    /// Caches responses in memory and on disk (RFC 9111).
    Cache, cache: Cache;
}

impl Filters {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        self.disable.is_empty() && self.configured().next().is_none()
    }

    /// The filters that have settings here, in the order of the chain.
    pub fn configured(&self) -> impl Iterator<Item = FilterName> + '_ {
        FilterName::ALL.iter().copied().filter(|name| self.settings(*name).is_some())
    }

    /// Calls `visit` with the pointer (relative to `filters`), kind and name of each referenced resource.
    pub fn visit_references(&self, mut visit: impl FnMut(&str, Kind, &str)) {
        for name in FilterName::ALL {
            if let Some(settings) = self.settings(*name) {
                settings.visit_references(&mut |pointer, kind, target| {
                    visit(&format!("/{}{pointer}", name.as_str()), kind, target);
                });
            }
        }
    }

    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        for name in FilterName::ALL {
            let Some(settings) = self.settings(*name) else { continue };
            errors.within(name.as_str(), |errors| settings.validate(errors));
            errors.require(!self.disable.contains(name), "disable", "conflict", || {
                message!(
                    "filters.configured_and_disabled",
                    "must not list {name}, which this rule also configures",
                    name = name.as_str()
                )
            });
        }
    }
}
