//! How clients find back to their members: by what they bring, or by what nodes remember of them.

use super::is_token;
use crate::base::settings::settings;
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
#[settings]
#[derive(Clone, Debug, Default, PartialEq)]
#[serde(tag = "type")]
pub enum Persistence {
    /// No persistence.
    #[default]
    None,
    /// Uses a cookie set by Ballast. The cookie holds a keyed identifier of the member, reveals neither its address nor
    /// its index, and is valid on every node of the cluster.
    Cookie {
        /// Name of the cookie (an RFC 9110 token of 1 to 64 characters). Each pool other than the virtual server's own
        /// gets its own cookie, named with a suffix as in `BALLAST-1f0c9a42`.
        #[field(default = "BALLAST")]
        name: String,
        /// Cookie lifetime (`Max-Age`), in seconds. If 0 or omitted, it is a session cookie.
        #[field(default, range = 0..=400 * 24 * 3_600)]
        ttl_s: u64,
    },
    /// Uses the client's IP address. This is the only type available for `tcp`, `tls`, `tls_passthrough` and `udp`.
    Source {
        /// Prefix length that groups IPv4 clients onto the same member.
        #[field(default = 32, range = 1..=32)]
        ipv4_prefix_bits: u8,
        /// Prefix length that groups IPv6 clients onto the same member. A /64 is the usual allocation for one client.
        #[field(default = 64, range = 1..=128)]
        ipv6_prefix_bits: u8,
        /// How long a client is remembered after its last request, in seconds.
        #[field(default = 1_800, range = IDLE_MIN_S..=PERSISTENCE_IDLE_MAX_S)]
        idle_timeout_s: u32,
    },
    /// Uses the value of a request header. Requests without the header are load balanced normally.
    Header {
        /// Name of the header (an RFC 9110 token of 1 to 64 characters).
        name: String,
        /// How long a client is remembered after its last request, in seconds.
        #[field(default = 1_800, range = IDLE_MIN_S..=PERSISTENCE_IDLE_MAX_S)]
        idle_timeout_s: u32,
    },
    /// Uses the application's own session cookie. A client sticks to the member that set the cookie; an unknown cookie
    /// value is bound to the member that serves the request.
    ApplicationCookie {
        /// Name of the cookie, such as `JSESSIONID` (an RFC 9110 token of 1 to 64 characters).
        name: String,
        /// How long a client is remembered after its last request, in seconds.
        #[field(default = 1_800, range = IDLE_MIN_S..=PERSISTENCE_IDLE_MAX_S)]
        idle_timeout_s: u32,
    },
    /// Uses the value of a variable that a policy rule sets, such as part of the path. Requests for which it is empty
    /// are load balanced normally.
    #[variant(since = OPERATIONS)]
    Variable {
        /// Name of the variable (1 to 64 letters, digits, `_` and `-`).
        name: String,
        /// How long a value is remembered after its last request, in seconds.
        #[field(default = 1_800, range = IDLE_MIN_S..=PERSISTENCE_IDLE_MAX_S)]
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
    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        let token = |errors: &mut FieldErrors, name: &str, code: &'static str| {
            errors.require(is_token(name), "name", code, || {
                message!(
                    "field.invalid_token",
                    "must be an RFC 9110 token of 1 to {max} characters",
                    max = 64
                )
            });
        };
        match self {
            Self::None | Self::Source { .. } => {}
            Self::Cookie { name, .. } | Self::ApplicationCookie { name, .. } => {
                token(errors, name, "invalid_cookie_name");
            }
            Self::Header { name, .. } => token(errors, name, "invalid_header_name"),
            Self::Variable { name, .. } => {
                crate::spec::policy::variables::validate_name(errors, name);
            }
        }
    }
}

#[cfg(test)]
mod tests;
