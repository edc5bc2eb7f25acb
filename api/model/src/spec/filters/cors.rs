//! Settings of the CORS filter.

use super::FilterSettings;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::syntax;

/// Maximum number of entries in each list.
const LIST_MAX_COUNT: usize = 256;

/// Cross-origin resource sharing (CORS). Ballast responds to preflight requests itself, before authentication, and
/// replaces the members' `Access-Control-*` headers. Ballast's own error responses get the headers too.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cors {
    /// Allowed origins, such as `https://app.example.com`. `https://*.example.com` allows all subdomains,
    /// `http://localhost:*` all ports, and `*` every origin.
    #[field(count = 1..=LIST_MAX_COUNT)]
    pub allow_origins: Vec<String>,
    /// Whether `https://*.example.com` allows only direct subdomains, and not `https://a.b.example.com`.
    #[field(since = MIGRATION)]
    pub direct_subdomains_only: bool,
    /// Methods that preflight requests may ask for. If empty, any method is allowed.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub allow_methods: Vec<String>,
    /// Request headers that preflight requests may ask for. If empty, any header is allowed.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub allow_headers: Vec<String>,
    /// Response headers that scripts may read, in addition to the CORS-safelisted ones.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub expose_headers: Vec<String>,
    /// Whether requests may carry cookies and HTTP authentication. Not allowed with the origin `*`.
    #[field(default)]
    pub allow_credentials: bool,
    /// How long browsers may cache a preflight response, in seconds.
    #[field(default = 600, range = 0..=2_592_000)]
    pub max_age_s: u32,
}

/// An entry of [`Cors::allow_origins`] other than `*`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OriginPattern<'a> {
    scheme: &'a str,
    /// Starts with `*.` to match subdomains.
    host: &'a str,
    /// Empty for the scheme's default port, or `*`.
    port: &'a str,
}

impl<'a> OriginPattern<'a> {
    /// Parses `scheme://host[:port]`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (scheme, authority) = text.split_once("://")?;
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => (host, Some(port)),
            _ => (authority, None),
        };
        let is_made_of = |text: &str, extra: &[u8]| {
            !text.is_empty()
                && text.bytes().all(|b| b.is_ascii_alphanumeric() || extra.contains(&b))
        };
        let is_host = match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            Some(address) => is_made_of(address, b":."),
            None => is_made_of(host.strip_prefix("*.").unwrap_or(host), b".-_"),
        };
        let is_port = port.is_none_or(|port| port == "*" || port.parse::<u16>().is_ok());
        let port = match (scheme, port) {
            ("http", Some("80")) | ("https", Some("443")) | (_, None) => "",
            (_, Some(port)) => port,
        };
        (is_made_of(scheme, b"+-.") && is_host && is_port).then_some(Self { scheme, host, port })
    }

    /// Whether `origin` has more labels than the pattern.
    pub fn is_deeper(self, origin: &str) -> bool {
        origin.matches('.').count()
            > self.scheme.matches('.').count() + self.host.matches('.').count()
    }

    /// Whether the value of an `Origin` header matches.
    pub fn matches(self, origin: &str) -> bool {
        let Some(origin) = OriginPattern::parse(origin).filter(|_| !origin.contains('*')) else {
            return false;
        };
        let is_host = match self.host.strip_prefix('*') {
            Some(suffix) => origin
                .host
                .len()
                .checked_sub(suffix.len())
                .is_some_and(|at| at > 0 && origin.host[at..].eq_ignore_ascii_case(suffix)),
            None => origin.host.eq_ignore_ascii_case(self.host),
        };
        is_host
            && origin.scheme.eq_ignore_ascii_case(self.scheme)
            && (self.port == "*" || self.port == origin.port)
    }
}

impl FilterSettings for Cors {
    fn validate(&self, errors: &mut FieldErrors) {
        errors.within("allow_origins", |errors| {
            for (i, origin) in self.allow_origins.iter().enumerate().take(LIST_MAX_COUNT) {
                let is_valid = origin.len() <= 320 && OriginPattern::parse(origin).is_some();
                errors.require(is_valid || origin == "*", i, "invalid_origin", || {
                    message!(
                        "cors.invalid_origin",
                        "must be * or a scheme and host without a path or trailing slash, such as \
                         https://app.example.com"
                    )
                });
                errors.require(origin != "*" || !self.allow_credentials, i, "conflict", || {
                    message!(
                        "cors.any_origin_with_credentials",
                        "cannot be * with allow_credentials, because every website could then act \
                         as your users; list the origins"
                    )
                });
            }
        });
        type Check = fn(&mut FieldErrors, &str, &str);
        let lists: [(_, _, Check); 3] = [
            ("allow_methods", &self.allow_methods, syntax::method),
            ("allow_headers", &self.allow_headers, syntax::field_name),
            ("expose_headers", &self.expose_headers, syntax::field_name),
        ];
        for (field, names, check) in lists {
            errors.within(field, |errors| {
                for (i, name) in names.iter().enumerate().take(LIST_MAX_COUNT) {
                    check(errors, &i.to_string(), name);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_match_by_scheme_host_and_port() {
        for (pattern, origin, expected) in [
            ("https://App.example.com:443", "https://app.example.com", true),
            ("https://app.example.com", "http://app.example.com", false),
            ("https://app.example.com", "https://app.example.com:8443", false),
            ("https://app.example.com", "https://app.example.com.evil.test", false),
            ("https://*.example.com", "https://a.b.example.com", true),
            ("https://*.example.com", "https://example.com", false),
            ("https://*.example.com", "https://evilexample.com", false),
            ("https://*.example.com", "https://evil.test/.example.com", false),
            ("https://*.example.com", "null", false),
            ("http://localhost:*", "http://localhost:5173", true),
            ("http://[::1]:*", "http://[::1]", true),
        ] {
            let matches = OriginPattern::parse(pattern).unwrap().matches(origin);
            assert_eq!(matches, expected, "{pattern} {origin}");
        }
        assert_eq!(OriginPattern::parse("https://app.example.com/"), None);
    }
}
