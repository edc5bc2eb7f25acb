//! Why a request would get what it gets: asked of a node, answered by its live engine.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

use crate::base::message::{Message, MessageKey};
use crate::report::status::MemberStatus;

/// A hypothetical request to evaluate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ExplainRequest {
    /// The virtual server that receives the request. Required unless `site` is set.
    #[serde(default)]
    pub virtual_server: String,
    /// A site, which supplies the defaults for `virtual_server` and `host`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The request method.
    #[serde(default = "get")]
    pub method: String,
    /// The request host, with or without a port.
    #[serde(default)]
    pub host: String,
    /// The path and query string.
    #[serde(default = "root")]
    pub path: String,
    /// The request headers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The request cookies.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cookies: BTreeMap<String, String>,
    /// The client's address.
    #[serde(default = "localhost")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub source: IpAddr,
    /// The port that the client connects to. If omitted, it is the virtual server's first port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The server name (SNI) of the TLS handshake, for `https`. If omitted, it is the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sni: Option<String>,
    /// A client certificate in PEM format, without its key. It is treated as verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate_pem: Option<String>,
}

/// How the responding node would handle a request, and why. The evaluation does not affect counters or limits.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExplainReport {
    /// The configuration index that this node has applied.
    pub index: u64,
    /// The site that the request belongs to. Absent if it gets the virtual server's own settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The normalized host that rules are matched against.
    pub host: String,
    /// The normalized path that rules are matched against.
    pub path: String,
    /// The rules in evaluation order, up to the deciding one. Many rules that cannot match because of the host or path
    /// alone are omitted and counted in `untold_count`.
    pub steps: Vec<ExplainStep>,
    /// Number of rules omitted from `steps`.
    pub untold_count: usize,
    /// The host, path and query string after the rules' rewrites. Absent if no rule rewrites the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewritten: Option<String>,
    /// The filter that responds to the request or rejects it, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub responding_filter: Option<String>,
    /// What each filter would do, in order, as `filter: description`. Subrequests are not sent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<String>,
    /// How the request is handled over HTTP/3. Absent if HTTP/3 is not available for its server name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http3: Option<ExplainHttp3>,
    /// A human-readable description of the outcome.
    pub verdict: String,
    /// The status that the node itself would return: one set by a rule, or 401, 403, 429 or 503 if the request is
    /// rejected. Absent if a member would respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The failure reason as it would appear in the access log, such as `rate_limited`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The rule that rejects the request, or else the last matching rule, as `policy/rule`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// The selected pool. Absent if the request would not be forwarded. For a traffic split that is random per request,
    /// this is one possible result.
    pub pool: Option<String>,
    /// The name of the selected member. For random and round-robin algorithms, this is one possible result.
    pub member: Option<String>,
    /// Why this member was selected, or why none was.
    pub why: String,
    /// The ID and parameters of `why`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why_key: Option<Box<MessageKey>>,
    /// The current status of the pool's members on this node.
    pub members: Vec<MemberStatus>,
}

/// How a request is handled over HTTP/3. Rules, filters and member selection are the same as over TCP.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExplainHttp3 {
    /// The `Alt-Svc` header that advertises HTTP/3, unless a rule replaces it. Absent if none is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alt_svc: Option<String>,
    /// Whether the request is served before the handshake is complete, if it is sent as early data (0-RTT). Absent if
    /// early data is not accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_early: Option<bool>,
}

/// The result of evaluating one rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExplainStep {
    /// The policy that contains the rule, or `site:NAME` for a protection or route of a site.
    pub policy: String,
    /// The rule.
    pub rule: String,
    /// The rule's zero-based position in the policy.
    pub position: usize,
    /// Whether the rule matches.
    pub matched: bool,
    /// The condition that failed, as a JSON pointer into the rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// Why the condition did not match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The rule's actions, if it matches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub does: Vec<String>,
}

impl ExplainReport {
    /// Replaces `why` and its key.
    pub fn set_why(&mut self, why: Message) {
        Message { text: self.why, key: self.why_key } = why;
    }
}

impl ExplainRequest {
    /// A `GET` of `path` at `host` by a client of this machine.
    pub fn new(virtual_server: &str, host: &str, path: &str) -> Self {
        Self {
            virtual_server: virtual_server.to_owned(),
            site: None,
            method: get(),
            host: host.to_owned(),
            path: path.to_owned(),
            headers: BTreeMap::new(),
            cookies: BTreeMap::new(),
            source: localhost(),
            port: None,
            sni: None,
            client_certificate_pem: None,
        }
    }
}

fn get() -> String {
    "GET".to_owned()
}

fn root() -> String {
    "/".to_owned()
}

fn localhost() -> IpAddr {
    Ipv4Addr::LOCALHOST.into()
}
