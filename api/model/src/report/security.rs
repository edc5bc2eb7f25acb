//! What is being blocked: the reports, WAF events and bans of the API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::spec::policy::Cidr;
use crate::spec::security::WafExclusion;

/// What was blocked within the last hour, on all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SecurityReport {
    /// Refused requests and connections per minute, oldest first, by layer: `ban`, `connection_limit`, `rate_limit`,
    /// `access_rule`, `authentication`, `challenge` and `waf`. `waf_detected` counts those that `block` mode would refuse.
    pub layers: BTreeMap<String, Vec<u64>>,
    /// Packets that XDP has dropped since it was loaded, by reason.
    pub kernel_drops: BTreeMap<String, u64>,
    /// The most frequent client addresses. IPv6 clients are grouped by /64 network.
    pub sources: Vec<TopEntry>,
    /// The most frequent paths.
    pub paths: Vec<TopEntry>,
    /// The most frequent JA4 fingerprints of TLS clients.
    pub fingerprints: Vec<TopEntry>,
    /// Nodes whose data is missing.
    pub unreachable_nodes: Vec<String>,
}

/// A frequent source, path or fingerprint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TopEntry {
    /// The virtual server.
    pub virtual_server: String,
    /// The address, path or fingerprint.
    pub value: String,
    /// A lower bound on its refused and detected requests.
    pub count: u64,
}

/// Active bans.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BanList {
    /// The newest bans, up to 1,000.
    pub bans: Vec<Ban>,
    /// The number of all matching bans.
    pub total_count: u64,
}

/// A banned network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Ban {
    /// The virtual server that refuses it.
    pub virtual_server: String,
    /// The address or CIDR range.
    pub network: String,
    /// `manual`, or the `auto_ban` limit that it exceeded.
    pub cause: String,
    /// When the ban began, in ms since the Unix epoch.
    pub since_ms: u64,
    /// When it ends, in ms since the Unix epoch.
    pub until_ms: u64,
}

/// Bans a network, or lifts its ban.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BanRequest {
    /// An IP address or CIDR range.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub network: Cidr,
    /// How long the ban lasts, in seconds (up to 30 days). 0 lifts it.
    pub duration_s: u32,
}

impl BanRequest {
    /// A ban for `duration_s` seconds. 0 lifts it.
    pub fn new(network: Cidr, duration_s: u32) -> Self {
        Self { network, duration_s }
    }
}

/// The result of a [`BanRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BanReport {
    /// Whether the network was banned before.
    pub was_banned: bool,
    /// Nodes that did not confirm. The others send them the change when they are back.
    pub pending_nodes: Vec<String>,
}

/// Recent WAF events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WafEventList {
    /// The newest events, up to 100.
    pub events: Vec<WafEvent>,
    /// Nodes whose events are missing.
    pub unreachable_nodes: Vec<String>,
}

/// A request that matched WAF rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WafEvent {
    /// The block ID, which a blocked client sees.
    pub id: String,
    /// When the request arrived, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The node that served it.
    pub node: String,
    /// The virtual server.
    pub virtual_server: String,
    /// The client's address.
    pub client: String,
    /// The request method.
    pub method: String,
    /// The host name.
    pub host: String,
    /// The path, without the query.
    pub path: String,
    /// The response status, or 0 if there was no response.
    pub status: u16,
    /// What the WAF did.
    pub outcome: WafOutcome,
    /// The anomaly score of the request and the response, without shadow matches.
    pub score: u32,
    /// What matched, up to 16 entries.
    pub matches: Vec<WafMatch>,
}

/// What the WAF did with a request that matched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum WafOutcome {
    /// The score was below the threshold.
    #[default]
    Passed,
    /// The shadow paranoia level would have blocked it.
    Shadow,
    /// `block` mode would have blocked it.
    Detected,
    /// It was blocked.
    Blocked,
}

impl WafOutcome {
    /// The name in the API.
    pub fn as_str(self) -> &'static str {
        ["passed", "shadow", "detected", "blocked"][self as usize]
    }
}

/// A value that a rule matched.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WafMatch {
    /// The rule's ID, or 0 for a body that exceeds the filter's limits.
    pub rule_id: u32,
    /// The name of the rule's set. Empty if `rule_id` is 0, or if the node runs an older version.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rule_set: String,
    /// The rule's message.
    pub message: String,
    /// Such as `ARGS:text`. Empty if the rule is about the request as a whole.
    pub target: String,
    /// The matched part of the value. Absent if it may contain a credential.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excerpt: Option<String>,
    /// What it adds to the anomaly score.
    pub score: u32,
    /// Whether the rule belongs to the shadow paranoia level.
    pub is_shadow: bool,
}

impl WafMatch {
    /// The entry for a body that exceeds the filter's setting `name`.
    pub fn oversize(name: &str, max_bytes: usize) -> Self {
        let message = format!("The body exceeds the WAF's {name} ({max_bytes})");
        Self { message, excerpt: Some(String::new()), ..Self::default() }
    }
}

/// Proposed WAF exclusions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WafProposalList {
    /// The proposals with the most distinct clients, up to 200.
    pub proposals: Vec<WafProposal>,
    /// Recent requests whose bodies exceed the filter's limits, one per path (up to 20). `block` mode refuses them, and no
    /// exclusion helps.
    #[serde(default)]
    pub large_bodies: Vec<WafEvent>,
    /// Nodes whose matches are missing.
    pub unreachable_nodes: Vec<String>,
}

/// An exclusion that would stop a group of matches. The matches may be real attacks, so check the evidence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WafProposal {
    /// Identifies the exclusion. It changes when the exclusion does.
    pub id: String,
    /// The virtual server.
    pub virtual_server: String,
    /// The entry for `security.waf_exclusions`.
    pub exclusion: WafExclusion,
    /// Requests with these matches.
    pub request_count: u64,
    /// Those that were forwarded and got a status below 400.
    pub success_count: u64,
    /// Distinct clients, counted up to 100.
    pub client_count: u64,
    /// The time of the last match, in ms since the Unix epoch.
    pub last_at_ms: u64,
    /// The matches by rule.
    pub evidence: Vec<WafEvidence>,
}

/// The matches of one rule, for one parameter and path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WafEvidence {
    /// The latest match.
    pub example: WafMatch,
    /// Requests with such a match.
    pub request_count: u64,
    /// Distinct clients, counted up to 100.
    pub client_count: u64,
}

/// A rule set as a node has compiled it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WafRuleSetStatus {
    /// The rule set's name.
    pub name: String,
    /// The number of rules.
    pub rule_count: u64,
    /// Its versions, such as `OWASP_CRS/4.28.0`.
    pub signatures: Vec<String>,
    /// Directives that have no effect, with file and line (up to 50).
    pub notices: Vec<String>,
    /// Why this node cannot compile it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// What a node's defenses are doing for a virtual server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DefenseStatus {
    /// The virtual server.
    pub virtual_server: String,
    /// Requests that the WAF inspected, or that a ban refused, in this minute and the last.
    pub recent_request_count: u64,
    /// Those of them that were refused.
    pub recent_blocked_count: u64,
    /// Whether overload has turned on the browser challenge.
    pub is_challenging: bool,
}
