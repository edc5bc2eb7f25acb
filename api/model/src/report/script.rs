//! Script operations of the API: test runs, the shared table and statistics.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::script::ScriptSpec;

/// Maximum length of a key in a shared table, in bytes.
pub const KEY_MAX_BYTES: usize = 256;
/// Maximum length of a string in a shared table, in bytes.
pub const VALUE_MAX_BYTES: usize = 1_024;
/// The longest expiry of an entry, in seconds: one year.
pub const TTL_MAX_S: u32 = 366 * 86_400;

/// A test run of a script: `POST /scripts/{name}/test`. It sends nothing and changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ScriptTest {
    /// The script to run. If omitted, the stored script runs. The stored `secret` is never used: without a `secret`
    /// here, `crypto.sign` uses the key `test`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<ScriptSpec>,
    /// The client.
    pub client: SampleClient,
    /// The client's request.
    pub request: SampleRequest,
    /// The member's response.
    pub response: SampleResponse,
    /// The contents of the shared table.
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub shared: Map<String, Value>,
    /// The response to subrequests, by pool. Subrequests to other pools fail.
    pub subrequests: BTreeMap<String, SampleResponse>,
    /// Whether every call to `limit` is over the limit.
    pub is_over_limit: bool,
}

/// The client in a test run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct SampleClient {
    /// The client's IP address.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub address: IpAddr,
    /// Whether the client uses TLS. The server name (SNI) is the request's host.
    pub tls: bool,
    /// The claims of a JWT that a rule has verified.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub claims: Option<Map<String, Value>>,
}

impl Default for SampleClient {
    fn default() -> Self {
        Self { address: Ipv4Addr::new(192, 0, 2, 1).into(), tls: false, claims: None }
    }
}

/// A request in a test run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct SampleRequest {
    /// The method.
    pub method: String,
    /// The host.
    pub host: String,
    /// The path and query string.
    pub path: String,
    /// The headers. The values of a repeated header are on separate lines.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: String,
}

impl Default for SampleRequest {
    fn default() -> Self {
        let (method, host, path) = ("GET".into(), "example.com".into(), "/".into());
        Self { method, host, path, headers: BTreeMap::new(), body: String::new() }
    }
}

/// A response in a test run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct SampleResponse {
    /// The status code.
    pub status: u16,
    /// The headers. The values of a repeated header are on separate lines.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: String,
}

impl Default for SampleResponse {
    fn default() -> Self {
        Self { status: 200, headers: BTreeMap::new(), body: String::new() }
    }
}

/// The result of a test run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct ScriptTestReport {
    /// The handlers that ran, in order.
    pub handlers: Vec<HandlerRun>,
    /// The error that stopped the script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ScriptError>,
    /// The request that the member gets. Absent if it is not forwarded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<SampleRequest>,
    /// The response that the client gets. Absent if the connection is closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response: Option<SampleResponse>,
}

/// One call of a handler in a test run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct HandlerRun {
    /// The handler, such as `on_request`.
    pub handler: String,
    /// How long it ran, in microseconds. A first call is slower than later ones.
    pub time_us: u64,
    /// What it did, in order.
    pub actions: Vec<String>,
}

/// A failure of a script.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct ScriptError {
    /// The cause: `error`, `time`, `steps`, `memory` or `body`.
    pub cause: String,
    /// The line in the source, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// The message, which starts with the script's name and the line.
    pub message: String,
    /// When it happened, in ms since the Unix epoch.
    pub at_ms: u64,
}

/// A script's statistics on one node, since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct ScriptStatus {
    /// The script's name.
    pub name: String,
    /// The cost of each handler that the script defines.
    pub handlers: Vec<HandlerStatus>,
    /// Failed calls, by cause.
    pub errors_total: BTreeMap<String, u64>,
    /// The last failure of the current revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<ScriptError>,
    /// Whether the current revision has failed within the last minute.
    pub is_failing: bool,
    /// Entries in the shared table, including expired ones that have not been replaced yet.
    pub entry_count: u64,
    /// Writes to the shared table that were refused because it was full.
    pub refused_writes_total: u64,
}

/// The cost of one handler.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct HandlerStatus {
    /// The handler, such as `on_request`.
    pub handler: String,
    /// The number of calls.
    pub calls_total: u64,
    /// The time spent in them, in nanoseconds, without waiting for subrequests.
    pub time_total_ns: u64,
}

/// A write to a script's shared table: `POST /scripts/{name}/shared`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SharedWrite {
    /// The key (1 to 256 bytes).
    pub key: String,
    /// A string (up to 1,024 bytes), number or boolean. `null` deletes the entry.
    #[serde(deserialize_with = "Value::deserialize")]
    pub value: Value,
    /// Seconds until the entry expires (up to one year). If omitted, it does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_s: Option<u32>,
}

impl SharedWrite {
    /// Sets `key` to `value`.
    pub fn new(key: impl Into<String>, value: Value, ttl_s: Option<u32>) -> Self {
        Self { key: key.into(), value, ttl_s }
    }

    /// Reports everything that is invalid.
    pub fn validate(&self, errors: &mut FieldErrors) {
        errors.length("key", self.key.len(), 1, KEY_MAX_BYTES);
        errors.length("value", self.value.as_str().map_or(0, str::len), 0, VALUE_MAX_BYTES);
        let is_scalar = !self.value.is_array() && !self.value.is_object();
        errors.require(is_scalar, "value", "invalid_value", || {
            message!("script.value_not_scalar", "must be a string, a number, a boolean or null")
        });
        errors.range("ttl_s", self.ttl_s.unwrap_or(1), 1, TTL_MAX_S);
    }
}

/// The result of a write to a shared table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SharedWriteReport {
    /// The nodes that have stored the entry.
    pub nodes: Vec<String>,
    /// The traffic nodes that did not confirm. They get the entry from the others when they are reachable again.
    pub pending_nodes: Vec<String>,
}

/// Entries of a script's shared table: `GET /scripts/{name}/shared`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SharedEntries {
    /// The first 1,000 matching entries, sorted by key.
    pub entries: Vec<SharedEntry>,
    /// Whether more entries match.
    pub has_more: bool,
}

/// An entry of a shared table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SharedEntry {
    /// The key.
    pub key: String,
    /// A string, number or boolean.
    pub value: Value,
    /// When it expires, in ms since the Unix epoch. Absent if it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
}
