//! The column names in files and between nodes. The meaning of a name must never change.
//!
//! A name that ends in `_s` is in seconds: a gauge, such as open connections, is stored multiplied by its duration.
//! Dividing it by [`KNOWN_S`] gives the mean.

/// The time that was sampled, in s.
pub const KNOWN_S: &str = "known_s";

/// Open client connections. For pools and members, the requests and connections in flight.
pub const CONNECTIONS: &str = "connections_s";
/// Accepted client connections.
pub const CONNECTIONS_OPENED: &str = "connections_opened";
/// Requests that are queued for a member.
pub const QUEUED: &str = "queued_s";
/// Bytes from clients.
pub const RECEIVED_BYTES: &str = "received_bytes";
/// Bytes to clients.
pub const SENT_BYTES: &str = "sent_bytes";
/// Requests and connections sent to a member.
pub const REQUESTS: &str = "requests";
/// The requests and connections that failed because of the member. For a site or virtual server, those that failed through
/// no fault of the client.
pub const FAILED: &str = "failed";

/// Members.
pub const MEMBERS: &str = "members_s";
/// Members that monitors have marked down. For a single member, whether it is down.
pub const MEMBERS_DOWN: &str = "members_down_s";
/// How often a member went down.
pub const WENT_DOWN: &str = "went_down";

/// Requests by status class, such as `responses.2xx`. `responses.none` counts those without a response.
pub const RESPONSES: &str = "responses.";
/// Failures by reason, such as `failures.no_member`.
pub const FAILURES: &str = "failures.";
/// Requests by cache result: `cache.hit`.
pub const CACHE: &str = "cache.";

/// How long requests took: see [`bucket`].
pub const LATENCY: &str = "latency_us.";
/// How long connecting to members took.
pub const CONNECT: &str = "connect_us.";
/// How long requests were queued for a member.
pub const QUEUE: &str = "queue_us.";
/// The suffix of a histogram's sum.
pub const SUM: &str = "sum";
/// The start of the suffix of a histogram's overflow bucket.
pub(crate) const ABOVE: &str = "above.";

/// Whether the column describes member health.
pub(crate) fn is_health(name: &str) -> bool {
    matches!(name, MEMBERS | MEMBERS_DOWN | WENT_DOWN)
}

/// The name of a histogram bucket: `latency_us.128` counts durations above 64 µs and up to 128 µs. The overflow bucket
/// has no upper bound, and is named after the largest bound, `longest_us`.
pub fn bucket(of: &str, upper_bound_us: Option<u64>, longest_us: u64) -> String {
    match upper_bound_us {
        Some(bound_us) => format!("{of}{bound_us}"),
        None => format!("{of}{ABOVE}{longest_us}"),
    }
}
