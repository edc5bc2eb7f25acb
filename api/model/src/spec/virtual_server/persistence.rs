//! How clients find back to their members: by what they bring, or by what nodes remember of them.

use serde::{Deserialize, Serialize};

use super::is_token;
use crate::base::validate::FieldErrors;
use crate::message;

/// Longest time that a client is remembered without a request, in seconds (30 days).
pub const PERSISTENCE_IDLE_MAX_S: u32 = 30 * 24 * 3_600;
/// Shortest, in seconds.
const IDLE_MIN_S: u32 = 1;

/// Session persistence (sticky sessions): how a returning client is sent to the same member.
///
/// All types except `cookie` store clients in the pool's `persistence_table`. Traffic nodes
/// share the table, so it survives a failover. If a client's member stops accepting requests, the client is assigned to
/// another member and stays there.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", tag = "type", deny_unknown_fields)]
pub enum Persistence {
    /// No persistence.
    #[default]
    None,
    /// Uses a cookie set by Ballast. The cookie holds a keyed identifier of the member, reveals neither its address nor
    /// its index, and is valid on every node of the cluster.
    Cookie {
        /// Name of the cookie (an RFC 9110 token of 1 to 64 characters). Each pool other than the virtual server's own
        /// gets its own cookie, named with a suffix as in `BALLAST-1f0c9a42`. Defaults to `BALLAST`.
        #[serde(default = "default_cookie_name")]
        name: String,
        /// Cookie lifetime (`Max-Age`), in seconds (up to 400 days). If 0 or omitted, it is a session cookie.
        #[serde(default)]
        ttl_s: u64,
    },
    /// Uses the client's IP address. This is the only type available for `tcp`, `tls`, `tls_passthrough` and `udp`.
    Source {
        /// Prefix length that groups IPv4 clients onto the same member (1 to 32). Defaults to 32.
        #[serde(default = "default_ipv4_prefix_bits")]
        ipv4_prefix_bits: u8,
        /// Prefix length that groups IPv6 clients onto the same member (1 to 128). Defaults to 64, the usual allocation
        /// for one client.
        #[serde(default = "default_ipv6_prefix_bits")]
        ipv6_prefix_bits: u8,
        /// How long a client is remembered after its last request, in seconds (1 second to 30 days). Defaults to 1,800.
        #[serde(default = "default_idle_timeout_s")]
        idle_timeout_s: u32,
    },
    /// Uses the value of a request header. Requests without the header are load balanced normally.
    Header {
        /// Name of the header (an RFC 9110 token of 1 to 64 characters).
        name: String,
        /// How long a client is remembered after its last request, in seconds (1 second to 30 days). Defaults to 1,800.
        #[serde(default = "default_idle_timeout_s")]
        idle_timeout_s: u32,
    },
    /// Uses the application's own session cookie. A client sticks to the member that set the cookie; an unknown cookie
    /// value is bound to the member that serves the request.
    ApplicationCookie {
        /// Name of the cookie, such as `JSESSIONID` (an RFC 9110 token of 1 to 64 characters).
        name: String,
        /// How long a client is remembered after its last request, in seconds (1 second to 30 days). Defaults to 1,800.
        #[serde(default = "default_idle_timeout_s")]
        idle_timeout_s: u32,
    },
    /// Uses the value of a variable that a policy rule sets, such as part of the path. Requests for which it is empty
    /// are load balanced normally.
    Variable {
        /// Name of the variable (1 to 64 letters, digits, `_` and `-`).
        name: String,
        /// How long a value is remembered after its last request, in seconds (1 second to 30 days). Defaults to 1,800.
        #[serde(default = "default_idle_timeout_s")]
        idle_timeout_s: u32,
    },
}

impl Persistence {
    /// The name used in the API.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Cookie { .. } => "cookie",
            Self::Source { .. } => "source",
            Self::Header { .. } => "header",
            Self::ApplicationCookie { .. } => "application_cookie",
            Self::Variable { .. } => "variable",
        }
    }

    /// Whether it looks into requests, so that it is for HTTP alone.
    pub fn needs_http(&self) -> bool {
        match self {
            Self::None | Self::Source { .. } => false,
            Self::Cookie { .. }
            | Self::Header { .. }
            | Self::ApplicationCookie { .. }
            | Self::Variable { .. } => true,
        }
    }

    /// Notes every fault that can be seen without knowing who uses it.
    pub(in crate::spec) fn validate(&self, errors: &mut FieldErrors) {
        let token = |errors: &mut FieldErrors, name: &str, code: &'static str| {
            errors.require(is_token(name), "name", code, || {
                message!(
                    "field.invalid_token",
                    "must be an RFC 9110 token of 1 to {max} characters",
                    max = 64
                )
            });
        };
        let idle = |errors: &mut FieldErrors, idle_timeout_s: u32| {
            errors.range("idle_timeout_s", idle_timeout_s, IDLE_MIN_S, PERSISTENCE_IDLE_MAX_S);
        };
        match self {
            Self::None => {}
            Self::Cookie { name, ttl_s } => {
                token(errors, name, "invalid_cookie_name");
                errors.range("ttl_s", *ttl_s, 0, 400 * 24 * 3_600);
            }
            Self::Source { ipv4_prefix_bits, ipv6_prefix_bits, idle_timeout_s } => {
                errors.range("ipv4_prefix_bits", *ipv4_prefix_bits, 1, 32);
                errors.range("ipv6_prefix_bits", *ipv6_prefix_bits, 1, 128);
                idle(errors, *idle_timeout_s);
            }
            Self::Header { name, idle_timeout_s } => {
                token(errors, name, "invalid_header_name");
                idle(errors, *idle_timeout_s);
            }
            Self::Variable { name, idle_timeout_s } => {
                crate::spec::policy::variables::validate_name(errors, name);
                idle(errors, *idle_timeout_s);
            }
            Self::ApplicationCookie { name, idle_timeout_s } => {
                token(errors, name, "invalid_cookie_name");
                idle(errors, *idle_timeout_s);
            }
        }
    }
}

fn default_cookie_name() -> String {
    "BALLAST".to_owned()
}

fn default_ipv4_prefix_bits() -> u8 {
    32
}

fn default_ipv6_prefix_bits() -> u8 {
    64
}

fn default_idle_timeout_s() -> u32 {
    1_800
}

#[cfg(test)]
mod tests;
