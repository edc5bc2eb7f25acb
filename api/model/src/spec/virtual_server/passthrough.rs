//! Where TLS connections go that are passed on unopened.

use std::collections::BTreeSet;

use crate::base::kind::Kind;
use crate::base::limits::{SNI_NAME_MAX_COUNT, SNI_ROUTE_MAX_COUNT, TIMEOUT_MAX_MS};
use crate::base::resource::Reference;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::monitor::exclusive;
use crate::spec::monitor::udp::from_hex;

/// Most application protocols of one route.
const ALPN_MAX_COUNT: usize = 16;
/// Most routes for connections that are not TLS.
const NON_TLS_ROUTE_MAX_COUNT: usize = 16;
/// Longest prefix of such a route, in bytes.
const PREFIX_MAX_BYTES: usize = 256;

/// SNI routing for `tls_passthrough`: selects a pool from the TLS `ClientHello` (RFC 8446 §4.1.2). With Encrypted
/// Client Hello (ECH), the outer name is used.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsPassthrough {
    /// Routes from server names to pools. Together they can have up to 10,000 names. Exact names take precedence over
    /// wildcards, and longer wildcards over shorter ones. Among routes for the same name, the first match wins.
    #[field(count = 0..=SNI_ROUTE_MAX_COUNT)]
    pub routes: Vec<SniRoute>,
    /// How to handle connections that match no route or send no server name.
    pub unmatched: UnmatchedName,
    /// Timeout for receiving the `ClientHello`, in milliseconds.
    #[field(default = 5_000, range = 100..=TIMEOUT_MAX_MS)]
    pub hello_timeout_ms: u64,
    /// Routes for connections that do not start with a TLS handshake, such as SSH. The first matching route wins. A
    /// connection that matches none is reset.
    #[field(count = 0..=NON_TLS_ROUTE_MAX_COUNT, since = OPERATIONS)]
    pub non_tls_routes: Vec<NonTlsRoute>,
    /// Name of the pool for clients that send nothing within `hello_timeout_ms`, because they wait for the server to
    /// speak first. If omitted, they are reset.
    #[field(since = OPERATIONS)]
    pub silent_pool: Option<String>,
}

/// The first bytes of a protocol other than TLS, and the pool that serves it. Without a prefix, the route matches
/// everything that is not TLS.
#[settings]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NonTlsRoute {
    /// String that the client's data must start with, such as `SSH-2.0`.
    #[field(length = 1..=PREFIX_MAX_BYTES)]
    pub prefix: Option<String>,
    /// Bytes that the client's data must start with, in hexadecimal (1 to 256 bytes). Not allowed with `prefix`.
    pub prefix_hex: Option<String>,
    /// Name of the pool that receives matching connections.
    pub pool: String,
}

impl NonTlsRoute {
    /// The bytes of its prefix; empty if it has none.
    pub fn prefix_bytes(&self) -> Vec<u8> {
        match (&self.prefix, &self.prefix_hex) {
            (Some(text), _) => text.as_bytes().to_vec(),
            (None, Some(hex)) => from_hex(hex).unwrap_or_default(),
            (None, None) => Vec::new(),
        }
    }

    fn validate(&self, errors: &mut FieldErrors, is_last: bool) {
        exclusive(errors, &[("prefix", &self.prefix), ("prefix_hex", &self.prefix_hex)]);
        match self.prefix_hex.as_deref().map(from_hex) {
            Some(Ok(bytes)) => errors.length("prefix_hex", bytes.len(), 1, PREFIX_MAX_BYTES),
            Some(Err(why)) => errors.push("prefix_hex", "invalid_hex", why.message()),
            None => {}
        }
        if !is_last && self.prefix.is_none() && self.prefix_hex.is_none() {
            let message = message!(
                "virtual_server.catch_all_not_last",
                "must be the last entry, because it matches every connection"
            );
            errors.here("not_allowed", message);
        }
        errors.require(!self.pool.is_empty(), "pool", "required", || {
            message!("field.required", "is required")
        });
    }
}

/// Server names and the pool that serves them.
#[settings]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SniRoute {
    /// Server names to match (SNI, RFC 6066 §3). The wildcard `*.example.com` matches every name that ends in
    /// `.example.com`.
    pub server_names: Vec<String>,
    /// ALPN protocols (RFC 7301) to match, such as `h2`. The client must offer at least one of them. If
    /// empty, the route matches regardless of ALPN.
    #[field(omit_default, count = 0..=ALPN_MAX_COUNT)]
    pub alpn_protocols: Vec<String>,
    /// Name of the pool that receives matching connections.
    pub pool: String,
}

/// How to handle connections that match no route.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnmatchedName {
    /// Sends them to the virtual server's pool.
    #[default]
    Pool,
    /// Resets them.
    Refuse,
}

impl TlsPassthrough {
    pub(super) fn validate(&self, errors: &mut FieldErrors, protocol: super::Protocol) {
        // An HTTPS virtual server itself serves the connections that match no route.
        let others = [
            ("unmatched", self.unmatched != UnmatchedName::Pool),
            ("non_tls_routes", !self.non_tls_routes.is_empty()),
            ("silent_pool", self.silent_pool.is_some()),
        ];
        for (field, is_set) in others {
            errors.require(!is_set || !protocol.is_http(), field, "not_allowed", || {
                message!(
                    "virtual_server.not_for_protocol",
                    "is not allowed with protocol {protocol}",
                    protocol = protocol.as_str()
                )
            });
        }
        errors.within("non_tls_routes", |errors| {
            for (i, route) in self.non_tls_routes.iter().enumerate() {
                let is_last = i + 1 == self.non_tls_routes.len();
                errors.within(i, |errors| route.validate(errors, is_last));
            }
        });
        let mut seen = BTreeSet::new();
        errors.within("routes", |errors| {
            for (i, route) in self.routes.iter().enumerate() {
                errors.within(i, |errors| route.validate(errors, &mut seen));
            }
        });
        errors.require(seen.len() <= SNI_NAME_MAX_COUNT, "routes", "out_of_range", || {
            message!(
                "virtual_server.too_many_server_names",
                "must not list more than {max} server names",
                max = SNI_NAME_MAX_COUNT
            )
        });
    }

    pub(super) fn references(&self) -> impl Iterator<Item = Reference> + '_ {
        let by_name = self.routes.iter().enumerate();
        let by_name = by_name.map(|(i, route)| (format!("routes/{i}/pool"), &route.pool));
        let by_prefix = self.non_tls_routes.iter().enumerate();
        let by_prefix =
            by_prefix.map(|(i, route)| (format!("non_tls_routes/{i}/pool"), &route.pool));
        let silent = self.silent_pool.iter().map(|pool| ("silent_pool".to_owned(), pool));
        by_name.chain(by_prefix).chain(silent).map(|(field, pool)| {
            Reference::new(format!("/spec/tls_passthrough/{field}"), Kind::Pool, pool)
        })
    }
}

impl SniRoute {
    fn validate(&self, errors: &mut FieldErrors, seen: &mut BTreeSet<(String, Vec<String>)>) {
        validate_server_names(errors, &self.server_names, |name| {
            seen.insert((name, self.alpn_protocols.clone()))
        });
        errors.within("alpn_protocols", |errors| {
            for (i, protocol) in self.alpn_protocols.iter().enumerate() {
                let fits = (1..=255).contains(&protocol.len());
                errors.require(fits, i, "out_of_range", || {
                    message!(
                        "virtual_server.invalid_alpn",
                        "must be 1 to 255 bytes long (RFC 7301 §3.1)"
                    )
                });
            }
        });
        errors.require(!self.pool.is_empty(), "pool", "required", || {
            message!("field.required", "is required")
        });
    }
}

/// Checks the `server_names` that something holds for. `is_new` says of each, in lower case, whether it stands
/// nowhere before.
pub(crate) fn validate_server_names(
    errors: &mut FieldErrors,
    names: &[String],
    mut is_new: impl FnMut(String) -> bool,
) {
    errors.count("server_names", names.len(), 1, SNI_NAME_MAX_COUNT);
    errors.within("server_names", |errors| {
        for (i, name) in names.iter().enumerate() {
            errors.require(is_server_name(name), i, "invalid_server_name", || {
                message!(
                    "virtual_server.invalid_server_name",
                    "must be a hostname such as www.example.com or *.example.com; use \
                     Punycode (xn--…) for international names"
                )
            });
            errors.require(is_new(name.to_ascii_lowercase()), i, "duplicate", || {
                message!("field.duplicate", "is a duplicate of an earlier entry")
            });
        }
    });
}

/// A host name or wildcard. Addresses are none (RFC 6066 §3): clients don't ask for them.
pub(super) fn is_server_name(text: &str) -> bool {
    let name = text.strip_prefix("*.").unwrap_or(text);
    if name.rsplit('.').next().is_some_and(|last| last.bytes().all(|b| b.is_ascii_digit())) {
        return false;
    }
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    text.len() <= 253 && name.split('.').all(is_label)
}
