//! What older members of a cluster can read, so that nodes can be upgraded one after the other.
//!
//! Invariant: nothing enters the log that uses what a member does not know. It could not skip such an
//! entry, and would stop there.

use serde_json::Value;

use crate::command::{CommandBody, Edit, EditAction, Rejection};
use crate::config::{AnyDraft, Config, Kind};
use crate::message;
use crate::state::State;
use crate::validate::FieldErrors;

mod combinations;
mod downgrade;
mod rules;

/// The format of log entries that this version reads: the greatest `since` in [`ADDED`].
pub const FORMAT: u32 = 7;
/// The first format in which what operators want of members stands apart from what is declared.
pub const MEMBER_STATES_APART: u32 = 2;
/// The first format with history, changes under a net, and accounts that are limited or come from a directory.
pub const CONTROL_PLANE: u32 = 3;
/// The first format with certificates that the cluster gets by itself.
pub const ACME: u32 = 4;
/// The first format with virtual servers whose packets the kernel forwards.
pub const PACKETS: u32 = 5;
/// The first format with multi-interface traffic groups, safe member changes, and recovery of a two-node pair.
pub const OPERATIONS: u32 = 6;
/// The first format with `allow_sources`, caching for each user, and private requests in scripts.
pub const IDENTITIES: u32 = 7;

/// What resources have learned since the first release: a line for each field, value and wider bound.
/// A field also needs `#[serde(default, skip_serializing_if = "...")]`: older nodes can then read
/// every resource that does not use it.
pub const ADDED: &[Added] = &[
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
    Added {
        since: CONTROL_PLANE,
        kind: Kind::IdentityProvider,
        pointer: "/spec",
        is_used: |_| true,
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
    Added { since: ACME, kind: Kind::AcmeAccount, pointer: "/spec", is_used: |_| true },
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
    Added { since: OPERATIONS, kind: Kind::CredentialSet, pointer: "/spec", is_used: |_| true },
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
    Added { since: OPERATIONS, kind: Kind::Script, pointer: "/spec", is_used: |_| true },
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
    Added { since: OPERATIONS, kind: Kind::WafRuleSet, pointer: "/spec", is_used: |_| true },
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
    Added { since: OPERATIONS, kind: Kind::BgpPeer, pointer: "/spec", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::DnsZone, pointer: "/spec", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::GlobalName, pointer: "/spec", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::GlobalSite, pointer: "/spec", is_used: |_| true },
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
    Added { since: OPERATIONS, kind: Kind::Mesh, pointer: "/spec", is_used: |_| true },
    Added { since: OPERATIONS, kind: Kind::MeshService, pointer: "/spec", is_used: |_| true },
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
    // more ADDED
];

/// The pointer of `per_user` within a rule.
const PER_USER: &str = "/filters/cache/key/per_user";

/// Whether an element of `list` has a value at `pointer`.
fn any_has(list: &Value, pointer: &str) -> bool {
    list.as_array().into_iter().flatten().any(|element| element.pointer(pointer).is_some())
}

fn is_new_monitor_type(kind: &Value) -> bool {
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

impl State {
    /// The format of log entries that a node reads.
    pub fn format_of(&self, node_id: u64) -> u32 {
        self.cluster.formats.get(&node_id).copied().unwrap_or_default()
    }

    /// The nodes that read only formats before this one, by name; none where there is no such node.
    fn nodes_before(&self, format: u32) -> Option<String> {
        let nodes = self.config.nodes.iter();
        let older = nodes.filter(|node| self.format_of(node.spec.node_id) < format);
        let names: Vec<&str> = older.map(|node| node.name.as_str()).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    fn do_all_read(&self, format: u32) -> bool {
        self.config.nodes.iter().all(|node| self.format_of(node.spec.node_id) >= format)
    }

    /// Whether every node keeps the history: it begins with the entry by which the last one says so.
    pub fn keeps_history(&self) -> bool {
        !self.config.nodes.is_empty() && self.do_all_read(CONTROL_PLANE)
    }

    /// Whether every node can record how far the audit trail was exported.
    pub fn keeps_audit_export(&self) -> bool {
        self.keeps_history() && self.do_all_read(OPERATIONS)
    }

    /// Whether every node reads [`Precondition::KindUnchanged`](crate::Precondition::KindUnchanged).
    pub fn knows_kind_preconditions(&self) -> bool {
        self.do_all_read(OPERATIONS)
    }

    /// Whether every node reads that what operators want of members stands apart.
    pub fn keeps_member_states_apart(&self) -> bool {
        self.do_all_read(MEMBER_STATES_APART)
    }

    /// Gives the state of every member in `draft` where an older node would enable the members that give none. The
    /// draft is right for this state alone then.
    pub fn complete_for_older_nodes(&self, draft: &mut AnyDraft) {
        if matches!(draft, AnyDraft::Pool(_)) && !self.keeps_member_states_apart() {
            draft.inherit(&self.config);
        }
    }

    /// Refuses virtual servers that share an address and port though one is disabled, where a member would: every node
    /// must come to the same state. `next` is what `edits` lead to.
    ///
    /// # Errors
    /// Each such virtual server, with the one that is there already.
    pub fn check_disabled_listeners(&self, next: &Config, edits: &[Edit]) -> Result<(), Rejection> {
        match self.nodes_before(CONTROL_PLANE) {
            Some(_) => next.check_disabled_listeners(edits),
            None => Ok(()),
        }
    }

    /// Refuses a new node that could not read what the others write.
    ///
    /// # Errors
    /// That its version is too old.
    pub(crate) fn check_joining(&self, format: u32) -> Result<(), Rejection> {
        // What all others read may be in the log already.
        let mut in_use =
            [IDENTITIES, OPERATIONS, PACKETS, ACME, CONTROL_PLANE, MEMBER_STATES_APART].into_iter();
        if in_use.find(|since| self.nodes_before(*since).is_none()) <= Some(format) {
            return Ok(());
        }
        let mut errors = FieldErrors::default();
        errors.here(
            "not_understood",
            message!(
                "format.node_too_old",
                "the new node's version is too old for this cluster; install the \
                 version that the other nodes run"
            ),
        );
        Err(Rejection::NotUnderstood { errors: errors.into_vec() })
    }

    /// Refuses a command that a member does not know.
    ///
    /// # Errors
    /// The nodes to upgrade.
    pub(crate) fn check_known_command(&self, body: &CommandBody) -> Result<(), Rejection> {
        let Some(names) = self.nodes_before(body.since()) else { return Ok(()) };
        let mut errors = FieldErrors::default();
        errors.here(
            "not_understood",
            message!(
                "format.not_supported",
                "is not supported by {nodes} yet; upgrade all nodes first",
                nodes = names
            ),
        );
        Err(Rejection::NotUnderstood { errors: errors.into_vec() })
    }

    /// Refuses edits that use something of `added` which a member does not know.
    ///
    /// # Errors
    /// Each such field, with the nodes to upgrade.
    pub fn check_known<'a>(&self, edits: &[Edit], added: &'a [Added]) -> Result<(), Rejection> {
        let unknown = |added: &'a Added| Some((added, self.nodes_before(added.since)?));
        let unknown: Vec<(&Added, String)> = added.iter().filter_map(unknown).collect();
        let mut errors = FieldErrors::default();
        for edit in edits {
            let EditAction::Put { draft, .. } = &edit.action else { continue };
            let mut unknown: Vec<_> =
                unknown.iter().filter(|(added, _)| added.kind == edit.kind).collect();
            if unknown.is_empty() {
                continue;
            }
            let document = serde_json::to_value(draft).unwrap_or_default();
            errors.of(edit.resource(), |errors| {
                // Setting a password also sets `use_password`, which the author did not write.
                let has_password = document.pointer("/draft/spec/password_sealed").is_some();
                unknown.retain(|(added, _)| !has_password || added.pointer != "/spec/use_password");
                for (added, names) in unknown {
                    let found = document.pointer(&format!("/draft{}", added.pointer));
                    if let Some(value) = found.filter(|value| (added.is_used)(value)) {
                        // The author wrote the field that this one is encrypted from.
                        let pointer = added
                            .pointer_in(value)
                            .replace("secrets_sealed", "secrets")
                            .replace("password_sealed", "password");
                        errors.at(&pointer, "not_understood", || {
                            message!(
                                "format.not_supported",
                                "is not supported by {nodes} yet; upgrade all nodes first",
                                nodes = names
                            )
                        });
                    }
                }
            });
        }
        self.check_combinations(edits, &mut errors);
        self.check_script_calls(edits, &mut errors);
        match errors.is_empty() {
            true => Ok(()),
            false => Err(Rejection::NotUnderstood { errors: errors.into_vec() }),
        }
    }
}

#[cfg(test)]
mod tests;
