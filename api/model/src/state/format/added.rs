//! The kinds and settings that were added after the first release, each with its log format.

use serde_json::Value;

use super::rules;
use crate::base::kind::Kind;
use crate::base::log_format::{
    ACME, CONTROL_PLANE, IDENTITIES, MEMBER_STATES_APART, OPERATIONS, PACKETS,
};

/// What resources have gained since the first release: a line for each kind, field, value and wider bound.
pub const ADDED: &[Added] = &{
    let mut all = [SETTINGS[0]; KINDS.len() + SETTINGS.len()];
    let (kinds, settings) = all.split_at_mut(KINDS.len());
    kinds.copy_from_slice(KINDS);
    settings.copy_from_slice(SETTINGS);
    all
};

macro_rules! added_kinds {
    ($( $(#[$doc:meta])* $Variant:ident $path:tt {
        names: $names:tt, $(since: $since:ident,)? $(declared: $declared:tt,)?
    } )*) => {
        &[$($( Added { since: $since, kind: Kind::$Variant, pointer: "/spec", is_used: |_| true }, )?)*]
    };
}
const KINDS: &[Added] = for_each_kind!(added_kinds);

/// A new field also needs `#[serde(default, skip_serializing_if = "...")]`, so that older nodes can read every resource
/// that does not use it.
const SETTINGS: &[Added] = &[
    Added {
        since: 1,
        kind: Kind::Policy,
        pointer: "/spec/rules",
        is_used: |rules| {
            let mut rules = rules.as_array().into_iter().flatten();
            rules.any(|rule| rule.pointer("/timeouts/response_idle_timeout_ms").is_some())
        },
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Policy,
        pointer: "/spec/secrets_sealed",
        is_used: |_| true,
    },
    Added {
        since: 1,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/response_idle_timeout_ms",
        is_used: |timeout_ms| !timeout_ms.is_null(),
    },
    Added {
        since: 1,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/via",
        is_used: |via| via == false,
    },
    Added {
        since: 1,
        kind: Kind::Pool,
        pointer: "/spec/proxy_protocol_datagrams",
        is_used: |_| true,
    },
    Added {
        since: 1,
        kind: Kind::Pool,
        pointer: "/spec/dns_members",
        is_used: |members| {
            let mut members = members.as_array().into_iter().flatten();
            members.any(|member| member.get("missing_max_s").is_some())
        },
    },
    Added { since: 1, kind: Kind::Pool, pointer: "/spec/accept_repeated_length", is_used: is_true },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/on_member_down",
        is_used: |_| true,
    },
    Added {
        since: 1,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/escape_non_ascii",
        is_used: is_true,
    },
    Added {
        since: 1,
        kind: Kind::VirtualServer,
        pointer: "/spec/udp/first_answer_timeout_ms",
        is_used: |_| true,
    },
    Added {
        since: 1,
        kind: Kind::VirtualServer,
        pointer: "/spec/udp/responses",
        is_used: |responses| *responses == 0,
    },
    Added {
        since: MEMBER_STATES_APART,
        kind: Kind::Pool,
        pointer: "/spec/given_states",
        is_used: |_| true,
    },
    Added {
        since: CONTROL_PLANE,
        kind: Kind::VirtualServer,
        pointer: "/spec/port_ranges",
        is_used: |_| true,
    },
    Added {
        since: CONTROL_PLANE,
        kind: Kind::VirtualServer,
        pointer: "/spec/translate_port",
        is_used: |translates| translates == false,
    },
    Added { since: CONTROL_PLANE, kind: Kind::User, pointer: "/spec/scope", is_used: |_| true },
    Added {
        since: CONTROL_PLANE,
        kind: Kind::User,
        pointer: "/spec/second_factor_required",
        is_used: is_true,
    },
    Added {
        since: CONTROL_PLANE,
        kind: Kind::User,
        pointer: "/spec/second_factor",
        is_used: |_| true,
    },
    Added { since: CONTROL_PLANE, kind: Kind::Token, pointer: "/spec/scope", is_used: |_| true },
    Added {
        since: CONTROL_PLANE,
        kind: Kind::Token,
        pointer: "/spec/allowed_networks",
        is_used: |_| true,
    },
    Added { since: ACME, kind: Kind::Certificate, pointer: "/spec/acme", is_used: |_| true },
    Added { since: ACME, kind: Kind::Certificate, pointer: "/spec/obtained", is_used: |_| true },
    Added {
        since: PACKETS,
        kind: Kind::VirtualServer,
        pointer: "/spec/mode",
        is_used: |mode| mode != "proxy",
    },
    Added {
        since: PACKETS,
        kind: Kind::VirtualServer,
        pointer: "/spec/packets",
        is_used: |_| true,
    },
    Added { since: PACKETS, kind: Kind::Region, pointer: "/spec/temporary", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::TrafficGroup,
        pointer: "/spec/addresses",
        is_used: |addresses| {
            let mut addresses = addresses.as_array().into_iter().flatten();
            addresses.any(|address| address.get("network").is_some())
        },
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/filters",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Policy,
        pointer: "/spec/rules",
        is_used: |rules| any_has(rules, "/filters"),
    },
    Added { since: OPERATIONS, kind: Kind::Pool, pointer: "/spec/failback", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/source_addresses",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/lenient_responses",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/tls/verify_name",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/tls/server_name_from_host",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/members",
        is_used: |members| any_has(members, "/opt_out"),
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/dns_members",
        is_used: |members| any_has(members, "/opt_out"),
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/retry/statuses",
        is_used: |statuses| {
            statuses.as_array().into_iter().flatten().filter_map(Value::as_u64).any(|it| it < 500)
        },
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/persistence_cookie",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Monitor,
        pointer: "/spec/type",
        is_used: is_new_monitor_type,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Monitor,
        pointer: "/spec/transition_interval_ms",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Monitor,
        pointer: "/spec/down_interval_ms",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Monitor,
        pointer: "/spec/encryption",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Monitor,
        pointer: "/spec/use_password",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Monitor,
        pointer: "/spec/password_sealed",
        is_used: |_| true,
    },
    Added { since: OPERATIONS, kind: Kind::Monitor, pointer: "/spec/external", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Monitor, pointer: "/spec/ldap", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Monitor, pointer: "/spec/mysql", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::Monitor,
        pointer: "/spec/postgresql",
        is_used: |_| true,
    },
    Added { since: OPERATIONS, kind: Kind::Monitor, pointer: "/spec/redis", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Monitor, pointer: "/spec/smtp", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Monitor, pointer: "/spec/tcp", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/connection_rules",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/tls_passthrough/non_tls_routes",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/tls_passthrough/silent_pool",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/dns_members",
        is_used: |members| any_has(members, "/lookup"),
    },
    Added { since: OPERATIONS, kind: Kind::JwtProvider, pointer: "/spec/hmac", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::Policy,
        pointer: "/spec/rules",
        is_used: |rules| any_has(rules, "/require_jwt/token_from"),
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/tls/client_auth/mode",
        is_used: |mode| mode == "optional_unverified",
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/tls/by_name",
        is_used: |names| {
            let mut names = names.as_array().into_iter().flatten();
            names.any(|it| it["tls"]["client_auth"]["mode"] == "optional_unverified")
        },
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/members",
        is_used: |members| any_has(members, "/path"),
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/protocol",
        is_used: |it| it == "fastcgi" || it == "uwsgi",
    },
    Added { since: OPERATIONS, kind: Kind::Pool, pointer: "/spec/fastcgi", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Pool, pointer: "/spec/uwsgi", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::Policy,
        pointer: "/spec/rules",
        is_used: |list| list.as_array().into_iter().flatten().any(rules::uses_rewriting),
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/pool",
        is_used: |pool| pool == "",
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/no_route_status",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/keep_alive",
        is_used: |keep_alive| keep_alive == false,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/drop_invalid_headers",
        is_used: is_true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/source_limits/on_excess",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/persistence",
        is_used: |persistence| persistence["type"] == "variable",
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Policy,
        pointer: "/spec/rules",
        is_used: |rules| {
            let mut rules = rules.as_array().into_iter().flatten();
            rules.any(|rule| rule["persistence"]["type"] == "variable")
        },
    },
    Added { since: OPERATIONS, kind: Kind::Monitor, pointer: "/spec/role_check", is_used: is_true },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/tcp_keep_alive_s",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/connection_scripts",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/http3",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/quic",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/udp/quic_lb",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/members",
        is_used: |members| any_has(members, "/quic_server_id"),
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/security",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/packets/server_names",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Certificate,
        pointer: "/spec/server_names",
        is_used: |_| true,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/allow_encoded_slashes",
        is_used: |_| true,
    },
    Added { since: OPERATIONS, kind: Kind::TrafficGroup, pointer: "/spec/bgp", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Node, pointer: "/spec/voter", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Region, pointer: "/spec/asns", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Region, pointer: "/spec/continents", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::Region, pointer: "/spec/countries", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/algorithm",
        is_used: |algorithm| algorithm == "adaptive",
    },
    Added { since: OPERATIONS, kind: Kind::Pool, pointer: "/spec/adaptive", is_used: |_| true },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/record_timings",
        is_used: |_| true,
    },
    Added {
        since: IDENTITIES,
        kind: Kind::Policy,
        pointer: "/spec/rules",
        is_used: |rules| any_has(rules, "/allow_sources") || any_has(rules, PER_USER),
    },
    Added {
        since: IDENTITIES,
        kind: Kind::VirtualServer,
        pointer: "/spec/http/filters/cache/key/per_user",
        is_used: is_true,
    },
];

/// The pointer of `per_user` within a rule.
const PER_USER: &str = "/filters/cache/key/per_user";

/// Whether an element of `list` has a value at `pointer`.
fn any_has(list: &Value, pointer: &str) -> bool {
    list.as_array().into_iter().flatten().any(|element| element.pointer(pointer).is_some())
}

pub(super) fn is_new_monitor_type(kind: &Value) -> bool {
    !matches!(kind.as_str(), Some("agent" | "grpc" | "http" | "tcp" | "tls" | "udp"))
}

fn is_true(value: &Value) -> bool {
    *value == Value::Bool(true)
}

/// Something that older nodes don't know.
#[derive(Clone, Copy, Debug)]
pub struct Added {
    /// The first format that has it.
    pub since: u32,
    /// The kind of resource that has it.
    pub kind: Kind,
    /// Where it stands in the resource's document, or the list that it stands in (RFC 6901).
    pub pointer: &'static str,
    /// Whether what stands there makes use of it.
    pub is_used: fn(&Value) -> bool,
}
