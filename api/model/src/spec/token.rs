//! Tokens: long-lived credentials of programs.

use std::fmt;
use std::net::IpAddr;

use crate::base::kind::Kind;
use crate::base::limits::TOKEN_NETWORK_MAX_COUNT;
use crate::base::resource::Spec;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::spec::policy::Cidr;
use crate::spec::scope::Scope;
use crate::spec::user::Role;

/// A long-lived API token. Its secret is shown once, at creation, and stored as a hash.
#[settings]
#[derive(Clone, Default, PartialEq)]
pub struct TokenSpec {
    /// Role granted to the token.
    pub role: Role,
    /// Expiration time, in milliseconds since the Unix epoch. If omitted, the token never expires.
    pub expires_at_ms: Option<u64>,
    /// Labels that limit the token's access, such as `team=web` (up to 64). Access is limited to resources that have at
    /// least one of them. If empty, there is no limit. Not allowed with the `admin` role.
    #[field(since = CONTROL_PLANE)]
    #[serde(skip_serializing_if = "Scope::is_unlimited")]
    #[schema(value_type = Vec<String>)]
    pub scope: Scope,
    /// Networks from which the token can be used, such as `192.0.2.0/24`. If empty, it can be used from anywhere.
    #[field(count = 0..=TOKEN_NETWORK_MAX_COUNT, since = CONTROL_PLANE)]
    #[schema(value_type = Vec<String>)]
    pub allowed_networks: Vec<Cidr>,
    /// First characters of the secret, which identify the token. Set by the server only.
    pub prefix: Option<String>,
    /// SHA-256 hash of the secret, in hexadecimal. Set by the server only, never returned.
    pub secret_hash: Option<String>,
}

impl TokenSpec {
    /// Whether the token may be used from `source`.
    pub fn allows(&self, source: IpAddr) -> bool {
        let networks = &self.allowed_networks;
        networks.is_empty() || networks.iter().any(|network| network.contains(source))
    }

    /// Whether a bearer of `other` may do no more, from no more places and for no longer than one of this.
    pub fn includes(&self, other: &Self) -> bool {
        let is_within = |network: &Cidr| {
            self.allowed_networks.iter().any(|mine| {
                mine.prefix_length() <= network.prefix_length() && mine.contains(network.address())
            })
        };
        let networks_fit = self.allowed_networks.is_empty()
            || (!other.allowed_networks.is_empty() && other.allowed_networks.iter().all(is_within));
        let ends_in_time = self
            .expires_at_ms
            .is_none_or(|mine| other.expires_at_ms.is_some_and(|theirs| theirs <= mine));
        self.role >= other.role && self.scope.includes(&other.scope) && networks_fit && ends_in_time
    }
}

impl fmt::Debug for TokenSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenSpec")
            .field("role", &self.role)
            .field("expires_at_ms", &self.expires_at_ms)
            .field("prefix", &self.prefix)
            .field("scope", &self.scope)
            .field("allowed_networks", &self.allowed_networks)
            .finish_non_exhaustive()
    }
}

impl Spec for TokenSpec {
    const KIND: Kind = Kind::Token;

    fn check_rules(&self, errors: &mut FieldErrors) {
        self.scope.validate(self.role == Role::Admin, errors);
    }

    fn inherit(&mut self, previous: &Self) {
        // Always: a token's secret was shown once, and whoever holds it relies on it.
        self.prefix.clone_from(&previous.prefix);
        self.secret_hash.clone_from(&previous.secret_hash);
    }

    fn redact(&mut self) {
        self.secret_hash = None;
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secret_hash.as_ref().map(|_| "secret_hash")
    }
}
