//! When a rule matches.

use super::cidr::Cidr;
use super::connection::CertificateMatch;
use super::rewrite::Scheme;
use super::{syntax, variables};
use crate::base::limits::{
    POLICY_CONDITION_MAX_COUNT, POLICY_CONDITION_MAX_DEPTH, POLICY_LIST_MAX_COUNT,
    POLICY_TEXT_MAX_BYTES,
};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// A condition on a request, such as `{"host": ["example.com"]}` or `{"all": [...]}`. A list of hosts, methods, media
/// types, networks or regions has 1 to 1,024 entries and matches if any entry does. A rule can have up to 256
/// conditions, nested up to 8 levels deep.
///
/// Hosts, methods, media types and header names are case-insensitive; everything else is case-sensitive. Regular
/// expressions (up to 1,024 bytes) use RE2 syntax, without lookaround or backreferences. They operate on bytes and
/// match anywhere unless anchored; `(?i)` ignores ASCII case.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[schema(no_recursion)]
pub enum Condition {
    /// Matches the host name, without the port. Use an exact name such as `example.com`, or `*.example.com` for
    /// subdomains at any depth.
    Host(Vec<String>),
    /// Matches the normalized path. Normalization turns `%41` into `A`, `//` into `/`, and `/a/../b` into `/b`.
    Path(PathMatch),
    /// Matches the request method, such as `GET`. It also matches `get`, because many applications treat the two alike.
    Method(Vec<String>),
    /// Matches a request header.
    Header(FieldMatch),
    /// Matches a cookie.
    Cookie(FieldMatch),
    /// Matches a query parameter. The name and value are URL-decoded first.
    Query(FieldMatch),
    /// Matches the media type of the request body, such as `application/json` or `text/*`. Parameters are ignored.
    ContentType(Vec<String>),
    /// Matches the client's IP address against networks in CIDR notation.
    #[schema(value_type = Vec<String>)]
    Source(Vec<Cidr>),
    /// Matches the client's IP address against the named regions.
    Region(Vec<String>),
    /// Matches the scheme that the client used, as reported by a trusted proxy if there is one.
    Scheme(Scheme),
    /// Matches the port that the client connected to, as reported by a trusted proxy if there is one.
    #[schema(value_type = Vec<crate::base::schema::Port>)]
    Port(Vec<u16>),
    /// Matches the server name (SNI) of the TLS handshake. Use an exact name, or `*.example.com` for subdomains at any
    /// depth. It never matches without TLS or without a name.
    Sni(Vec<String>),
    /// Matches the client certificate (mTLS) that this virtual server verified. `{}` matches any verified certificate.
    ClientCertificate(CertificateMatch),
    /// Matches the normalized path and the query string together, as in `/search?q=a%20b`.
    Uri(UriMatch),
    /// Matches a variable that an earlier rule set. An empty variable counts as not set.
    Variable(FieldMatch),
    /// Matches while a pool has too few available members on the node that handles the request.
    PoolDown(PoolDown),
    /// Matches if all of these conditions match (AND). An empty list always matches.
    All(Vec<Condition>),
    /// Matches if any of these conditions matches (OR). An empty list never matches.
    Any(Vec<Condition>),
    /// Matches if this condition does not match (NOT).
    Not(Box<Condition>),
}

/// A path match, with exactly one field: `{"exact": "/login"}`, `{"prefix": "/api"}`,
/// `{"prefix_ignore_case": "/admin"}` or `{"regex": "^/v[0-9]+/"}`.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathMatch {
    /// Matches this exact path.
    Exact(String),
    /// Matches this path and everything under it. Both `/api` and `/api/` match `/api` and `/api/x`, but not `/apix`.
    Prefix(String),
    /// Matches a path prefix, ignoring case. Use it to protect paths on case-insensitive backends (IIS, Express), where
    /// `/Admin` would bypass a `prefix` rule for `/admin`.
    PrefixIgnoreCase(String),
    /// Matches the path against a regular expression.
    Regex(String),
}

/// A match on the path and query string.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UriMatch {
    /// Regular expression to search for (up to 1,024 bytes). The query string is not decoded.
    pub regex: String,
}

/// A test of a pool's members. A member is available if it is enabled, has a weight, passes its monitors and is not
/// ejected.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PoolDown {
    /// Name of the pool.
    pub pool: String,
    /// The pool counts as down while fewer members than this are available. If omitted, it is down when none is.
    #[field(range = 1..=10_000)]
    pub min_members: Option<u16>,
}

/// A match on a header, cookie, query parameter or variable. Set at most one of `equals`, `prefix` and `regex`; with
/// only `name`, it matches if the field is present.
#[settings]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldMatch {
    /// Name of the header, cookie, query parameter or variable. If it occurs more than once, any occurrence can match.
    pub name: String,
    /// Exact value to match (up to 4,096 bytes).
    pub equals: Option<String>,
    /// Prefix that the value must start with (up to 4,096 bytes).
    pub prefix: Option<String>,
    /// Regular expression that the value must match (up to 1,024 bytes).
    pub regex: Option<String>,
    /// Exact number of occurrences that must match. Each header line is one occurrence. If omitted, one or more must
    /// match.
    #[field(range = 1..=1_024)]
    pub count: Option<u16>,
}

/// What a value must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueMatch<'a> {
    /// Anything, as long as it is there.
    Present,
    /// This.
    Equals(&'a str),
    /// Something that starts so.
    Prefix(&'a str),
    /// Something in which the expression is found.
    Regex(&'a str),
}

impl FieldMatch {
    /// The field must be there.
    pub fn present(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// The field must have that value.
    pub fn equals(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { equals: Some(value.into()), ..Self::present(name) }
    }

    /// The field's value must start so.
    pub fn prefix(name: impl Into<String>, prefix: impl Into<String>) -> Self {
        Self { prefix: Some(prefix.into()), ..Self::present(name) }
    }

    /// The expression must be found in the field's value.
    pub fn regex(name: impl Into<String>, regex: impl Into<String>) -> Self {
        Self { regex: Some(regex.into()), ..Self::present(name) }
    }

    /// What its value must be.
    pub fn value(&self) -> ValueMatch<'_> {
        match (&self.equals, &self.prefix, &self.regex) {
            (Some(value), ..) => ValueMatch::Equals(value),
            (None, Some(prefix), _) => ValueMatch::Prefix(prefix),
            (None, None, Some(regex)) => ValueMatch::Regex(regex),
            (None, None, None) => ValueMatch::Present,
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        let given = [&self.equals, &self.prefix, &self.regex];
        if given.iter().filter(|value| value.is_some()).count() > 1 {
            errors.here(
                "not_allowed",
                message!(
                    "policy.several_matchers",
                    "must set at most one of equals, prefix and regex"
                ),
            );
        }
        for (segment, value) in [("equals", &self.equals), ("prefix", &self.prefix)] {
            if let Some(value) = value {
                errors.length(segment, value.len(), 0, POLICY_TEXT_MAX_BYTES);
            }
        }
        if let Some(regex) = &self.regex {
            syntax::regex(errors, "regex", regex);
        }
    }
}

impl Condition {
    /// Both.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self::All(vec![self, other])
    }

    /// The contrary.
    #[must_use]
    pub fn negated(self) -> Self {
        Self::Not(Box::new(self))
    }

    /// Shows itself and every condition in it, each with its place (a JSON pointer that starts with
    /// `at`).
    pub fn visit<'a>(&'a self, at: &str, seen: &mut impl FnMut(&str, &'a Self)) {
        self.visit_dyn(at, seen);
    }

    fn visit_dyn<'a>(&'a self, at: &str, seen: &mut dyn FnMut(&str, &'a Self)) {
        seen(at, self);
        match self {
            Self::All(list) => {
                for (i, inner) in list.iter().enumerate() {
                    inner.visit_dyn(&format!("{at}/all/{i}"), seen);
                }
            }
            Self::Any(list) => {
                for (i, inner) in list.iter().enumerate() {
                    inner.visit_dyn(&format!("{at}/any/{i}"), seen);
                }
            }
            Self::Not(inner) => inner.visit_dyn(&format!("{at}/not"), seen),
            _ => {}
        }
    }

    /// Its own regular expression, if it has one.
    pub fn regex(&self) -> Option<&str> {
        match self {
            Self::Path(PathMatch::Regex(regex)) => Some(regex),
            Self::Header(field)
            | Self::Cookie(field)
            | Self::Query(field)
            | Self::Variable(field) => field.regex.as_deref(),
            Self::ClientCertificate(certificate) => certificate.regex.as_deref(),
            Self::Uri(uri) => Some(&uri.regex),
            _ => None,
        }
    }

    pub(super) fn required_path_regex(&self) -> Option<&str> {
        match self {
            Self::Path(PathMatch::Regex(regex)) => Some(regex),
            Self::All(list) => list.iter().find_map(Self::required_path_regex),
            _ => None,
        }
    }

    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        let mut count = 0;
        self.validate_nested(errors, 1, &mut count);
        if count > POLICY_CONDITION_MAX_COUNT {
            let message = message!(
                "policy.too_many_conditions",
                "must not have more than {max} conditions; a list of hosts, methods \
                 or networks counts as one",
                max = POLICY_CONDITION_MAX_COUNT
            );
            errors.here("out_of_range", message);
        }
    }

    fn validate_nested(&self, errors: &mut FieldErrors, depth: usize, count: &mut usize) {
        *count += 1;
        if *count > POLICY_CONDITION_MAX_COUNT {
            return;
        }
        if depth > POLICY_CONDITION_MAX_DEPTH {
            let message = message!(
                "field.too_deep",
                "must not be nested more than {max} levels deep",
                max = POLICY_CONDITION_MAX_DEPTH
            );
            errors.here("out_of_range", message);
            return;
        }
        match self {
            Self::All(list) => inner_list(errors, "all", list, depth, count),
            Self::Any(list) => inner_list(errors, "any", list, depth, count),
            Self::Not(inner) => {
                errors.within("not", |errors| inner.validate_nested(errors, depth + 1, count));
            }
            leaf => leaf.validate_leaf(errors),
        }
    }

    fn validate_leaf(&self, errors: &mut FieldErrors) {
        match self {
            Self::Host(hosts) => list(errors, "host", hosts, syntax::host_pattern),
            Self::Path(path) => errors.within("path", |errors| path.validate(errors)),
            Self::Method(methods) => list(errors, "method", methods, syntax::method),
            Self::Header(field) => errors.within("header", |errors| {
                syntax::field_name(errors, "name", &field.name);
                field.validate(errors);
            }),
            Self::Cookie(field) => errors.within("cookie", |errors| {
                syntax::cookie_name(errors, "name", &field.name);
                field.validate(errors);
            }),
            Self::Query(field) => errors.within("query", |errors| {
                errors.length("name", field.name.len(), 1, POLICY_TEXT_MAX_BYTES);
                field.validate(errors);
            }),
            Self::ContentType(types) => {
                list(errors, "content_type", types, syntax::media_range);
            }
            Self::Source(networks) => {
                errors.count("source", networks.len(), 1, POLICY_LIST_MAX_COUNT);
            }
            Self::Region(names) => list(errors, "region", names, validate::name),
            Self::Port(ports) => {
                errors.count("port", ports.len(), 1, POLICY_LIST_MAX_COUNT);
                errors.within("port", |errors| {
                    for (i, port) in ports.iter().enumerate().take(POLICY_LIST_MAX_COUNT) {
                        errors.range(&i.to_string(), *port, 1, u16::MAX);
                    }
                });
            }
            Self::Sni(names) => list(errors, "sni", names, syntax::host_pattern),
            Self::ClientCertificate(certificate) => errors.within("client_certificate", |errors| {
                certificate.as_field_match().validate(errors);
            }),
            Self::Uri(uri) => {
                errors.within("uri", |errors| syntax::regex(errors, "regex", &uri.regex));
            }
            Self::Variable(field) => errors.within("variable", |errors| {
                variables::validate_name(errors, &field.name);
                field.validate(errors);
                errors.require(field.count.is_none(), "count", "not_allowed", || {
                    message!("policy.count_of_variable", "is not allowed for a variable")
                });
            }),
            Self::PoolDown(test) => errors.within("pool_down", |errors| {
                validate::name(errors, "pool", &test.pool);
            }),
            Self::Scheme(_) | Self::All(_) | Self::Any(_) | Self::Not(_) => {}
        }
    }
}

impl PathMatch {
    fn validate(&self, errors: &mut FieldErrors) {
        match self {
            Self::Exact(path) => syntax::path(errors, "exact", path),
            Self::Prefix(path) => syntax::path(errors, "prefix", path),
            Self::PrefixIgnoreCase(path) => syntax::path(errors, "prefix_ignore_case", path),
            Self::Regex(pattern) => syntax::regex(errors, "regex", pattern),
        }
    }
}

fn inner_list(
    errors: &mut FieldErrors,
    segment: &str,
    list: &[Condition],
    depth: usize,
    count: &mut usize,
) {
    errors.within(segment, |errors| {
        for (i, inner) in list.iter().enumerate() {
            if *count > POLICY_CONDITION_MAX_COUNT {
                return;
            }
            errors.within(i, |errors| inner.validate_nested(errors, depth + 1, count));
        }
    });
}

fn list(
    errors: &mut FieldErrors,
    segment: &str,
    texts: &[String],
    check: impl Fn(&mut FieldErrors, &str, &str),
) {
    errors.count(segment, texts.len(), 1, POLICY_LIST_MAX_COUNT);
    errors.within(segment, |errors| {
        for (i, text) in texts.iter().enumerate().take(POLICY_LIST_MAX_COUNT) {
            check(errors, &i.to_string(), text);
        }
    });
}
