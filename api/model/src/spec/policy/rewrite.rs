//! Where a request is sent instead: redirects for the client, rewrites for the member.

use std::net::Ipv6Addr;
use std::num::NonZeroU16;

use super::syntax;
use super::template::{Piece, Place, Template};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// An HTTP redirect. Omitted parts of the URL are taken from the request; at least one part must change.
/// Values are templates, which can contain variables such as `${host}`, `${path}`, `${query}`, `${header.NAME}` and
/// `${var.NAME}`.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct Redirect {
    /// Redirect status code: 301, 302, 303, 307 or 308 (RFC 9110 §15.4).
    #[field(default = 302)]
    pub status: u16,
    /// Scheme to redirect to. If omitted, the request's scheme is kept.
    pub scheme: Option<Scheme>,
    /// Host to redirect to. If omitted, the request's host is kept.
    pub host: Option<Template>,
    /// Port to redirect to. If omitted while `scheme` or `host` is set, the scheme's standard port is used.
    #[field(range = 1..=u16::MAX)]
    pub port: Option<u16>,
    /// Path to redirect to. If omitted, the request's path is kept.
    pub path: Option<PathRewrite>,
    /// Query string of the redirect URL. If omitted, the request's query string is kept.
    #[field(omit_default)]
    pub query: QueryRewrite,
}

/// A URL scheme.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Plain HTTP.
    Http,
    /// HTTP over TLS.
    Https,
}

/// A rewrite of the request sent to the member. The client does not see it.
/// Values are templates, which can contain variables such as `${host}`, `${path}`, `${query}`, `${header.NAME}` and
/// `${var.NAME}`.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct Rewrite {
    /// New value of the `Host` header, with an optional port, as in `app.internal:8080`. It does not change which member
    /// is contacted. If omitted, the host is unchanged.
    pub host: Option<Template>,
    /// How to rewrite the path. If omitted, the path is unchanged.
    pub path: Option<PathRewrite>,
    /// How to rewrite the query string. If omitted, the query string is unchanged.
    #[field(omit_default)]
    pub query: QueryRewrite,
}

/// A path rewrite, with exactly one field. The result always starts with `/`, and bytes that are not valid in a path
/// are percent-encoded (`%XX`).
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub enum PathRewrite {
    /// Replaces the whole path.
    Set(Template),
    /// Replaces a path prefix.
    Prefix(PrefixRewrite),
    /// Replaces the first match of a regular expression.
    Regex(RegexRewrite),
}

/// A path prefix replacement. Paths without the prefix are unchanged.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct PrefixRewrite {
    /// Prefix to replace, matched on whole segments. For example, `/api` matches `/api` and `/api/x`, but not `/apix`.
    pub from: String,
    /// Replacement prefix. Use `/` to strip the prefix.
    pub to: String,
}

/// A regular expression replacement in the path. Paths that do not match are unchanged.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct RegexRewrite {
    /// Regular expression to search for (up to 1,024 bytes).
    pub pattern: String,
    /// Replacement string. Use `$1` to `$9` for capture groups.
    pub to: Template,
}

/// How to handle the query string: `"keep"`, `"drop"` or `{"set": "a=1"}`.
#[settings]
#[derive(Clone, Debug, Default, PartialEq)]
pub enum QueryRewrite {
    /// Keeps the query string.
    #[default]
    Keep,
    /// Removes the query string.
    Drop,
    /// Replaces the query string with this value, given without the leading `?`.
    Set(Template),
}

impl QueryRewrite {
    /// Whether the query stays.
    pub fn is_keep(&self) -> bool {
        *self == Self::Keep
    }

    fn validate(&self, errors: &mut FieldErrors, group_count: usize) {
        if let Self::Set(query) = self {
            errors.within("query", |errors| {
                query.validate_with_groups(errors, "set", Place::Query, group_count);
            });
        }
    }
}

impl Redirect {
    /// A redirect with status 302 that changes nothing yet.
    pub fn new() -> Self {
        Self {
            status: Self::default_status(),
            scheme: None,
            host: None,
            port: None,
            path: None,
            query: QueryRewrite::Keep,
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, group_count: usize) {
        let known = [301, 302, 303, 307, 308].contains(&self.status);
        errors.require(known, "status", "out_of_range", || {
            message!(
                "policy.invalid_redirect_status",
                "must be 301, 302, 303, 307 or 308 (got {status})",
                status = self.status
            )
        });
        if let Some(host) = &self.host {
            host.validate_with_groups(errors, "host", Place::Host, group_count);
            errors.require(!is_open_redirect(host), "host", "invalid_host", || {
                message!(
                    "policy.open_redirect",
                    "would let clients choose the domain (an open redirect); end it with a fixed \
                     domain, as in .example.com"
                )
            });
        }
        if let Some(path) = &self.path {
            errors.within("path", |errors| path.validate(errors, group_count));
        }
        self.query.validate(errors, group_count);
        let changes = Self { status: self.status, ..Self::new() } != *self;
        if !changes {
            errors.here(
                "required",
                message!(
                    "policy.redirect_loop",
                    "redirects to the same URL; change the scheme, host, port, path or query"
                ),
            );
        }
    }
}

impl Default for Redirect {
    fn default() -> Self {
        Self::new()
    }
}

impl Rewrite {
    pub(super) fn validate(&self, errors: &mut FieldErrors, group_count: usize) {
        if let Some(host) = &self.host {
            validate_authority(errors, host, group_count);
        }
        if let Some(path) = &self.path {
            errors.within("path", |errors| path.validate(errors, group_count));
        }
        self.query.validate(errors, group_count);
    }
}

impl PathRewrite {
    /// The regular expression in it, if it has one.
    pub fn regex(&self) -> Option<&str> {
        match self {
            Self::Regex(regex) => Some(&regex.pattern),
            Self::Set(_) | Self::Prefix(_) => None,
        }
    }

    fn validate(&self, errors: &mut FieldErrors, group_count: usize) {
        match self {
            Self::Set(path) => {
                path.validate_with_groups(
                    errors,
                    "set",
                    Place::Path { group_count: 0 },
                    group_count,
                );
            }
            Self::Prefix(prefix) => errors.within("prefix", |errors| {
                syntax::path(errors, "from", &prefix.from);
                syntax::path(errors, "to", &prefix.to);
            }),
            Self::Regex(regex) => errors.within("regex", |errors| {
                syntax::regex(errors, "pattern", &regex.pattern);
                let group_count = syntax::group_count(&regex.pattern);
                regex.to.validate(errors, "to", Place::Path { group_count });
            }),
        }
    }
}

/// Checks a host or a bracketed IPv6 address, followed by an optional port, which is a number or `${port}`.
fn validate_authority(errors: &mut FieldErrors, authority: &Template, group_count: usize) {
    let text = authority.as_str();
    let is_port = |port: &str| port == "${port}" || port.bytes().all(|b| b.is_ascii_digit());
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if is_port(port) => (host, Some(port)),
        _ => (text, None),
    };
    let is_valid = |port: &str| port == "${port}" || port.parse::<NonZeroU16>().is_ok();
    errors.require(port.is_none_or(is_valid), "host", "invalid_host", || {
        message!("policy.invalid_host_port", "must have a port between 1 and 65535, or none")
    });
    let address = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    if address.is_none_or(|address| address.parse::<Ipv6Addr>().is_err()) {
        Template::new(host).validate_with_groups(errors, "host", Place::Host, group_count);
    }
}

/// Whether a link could choose the domain of `host`. Variables are exempt: a rule can check their value.
fn is_open_redirect(host: &Template) -> bool {
    let pieces = host.pieces().unwrap_or_default();
    let is_chosen = |piece: &Piece<'_>| {
        matches!(
            piece,
            Piece::Header(_) | Piece::Cookie(_) | Piece::Parameter(_) | Piece::Capture(_)
        )
    };
    let has_domain = matches!(pieces.last(), Some(Piece::Literal(end))
        if end.split('.').skip(1).filter(|label| !label.is_empty()).count() >= 2);
    pieces.iter().any(is_chosen) && !has_domain
}
