//! The live request log: its filter, the most recent requests, and what the failed ones have in common.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_model::Cidr;
use ballast_model::tail::{StatusFilter, TailFilter};
use serde_json::{Map, Value};

use crate::format;
use crate::i18n::{say, tr};

/// Maximum number of requests to keep.
pub(crate) const KEPT_MAX_COUNT: usize = 200;
/// Maximum number of requests per second from each node. This is already more than anyone can read.
const RATE_MAX_PER_S: u32 = 50;
/// Minimum number of failures before their common attributes are reported.
const COMMON_MIN_COUNT: usize = 5;

/// The access log fields that are already visible without expanding a row.
const IN_ROW: [&str; 5] = ["method", "status", "total_us", "uri", "virtual_server"];
/// The other fields, in display order: the reason, what handled the request, timings, and the client.
fn fields() -> [(&'static str, &'static str); 27] {
    [
        ("reason", tr!("Reason")),
        ("detail", tr!("Detail")),
        ("site", tr!("Site")),
        ("rule", tr!("Rule")),
        ("filter", tr!("Responding filter")),
        ("user", tr!("User")),
        ("cache", tr!("Cache")),
        ("compression", tr!("Compression")),
        ("pool", tr!("Pool")),
        ("member", tr!("Member")),
        ("attempts", tr!("Members tried")),
        ("node", tr!("Node")),
        ("time", tr!("Time")),
        ("request_us", tr!("Request read time")),
        ("first_byte_us", tr!("Time to first byte")),
        ("queue_us", tr!("Queue time")),
        ("connect_us", tr!("Connect time")),
        ("tls_us", tr!("Member TLS handshake")),
        ("body_us", tr!("Response send time")),
        ("client", tr!("Client")),
        ("host", tr!("Host")),
        ("protocol", tr!("Protocol")),
        ("tls_version", tr!("TLS")),
        ("received_bytes", tr!("Bytes received")),
        ("sent_bytes", tr!("Bytes sent")),
        ("request_id", tr!("Request ID")),
        ("trace_id", tr!("Trace ID")),
    ]
}

/// An attribute by which requests can be filtered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum By {
    Status,
    Reason,
    Member,
    Path,
    Client,
    /// The minimum duration, in ms.
    Duration,
}

/// The input for each filter attribute.
pub(crate) type FilterInput = BTreeMap<By, String>;

impl By {
    pub(crate) const ALL: [Self; 6] =
        [Self::Status, Self::Reason, Self::Member, Self::Path, Self::Client, Self::Duration];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Client => tr!("Client"),
            Self::Duration => tr!("Min duration (ms)"),
            Self::Member => tr!("Member"),
            Self::Path => tr!("Path prefix"),
            Self::Reason => tr!("Reason"),
            Self::Status => tr!("Status"),
        }
    }

    pub(crate) fn example(self) -> &'static str {
        match self {
            Self::Client => "192.0.2.0/24",
            Self::Duration => "500",
            Self::Member => "web-1",
            Self::Path => "/cart",
            Self::Reason => "no_member",
            Self::Status => "503, 5xx, 400-499",
        }
    }
}

/// Parses the filter, or returns an error message for each invalid attribute.
pub(crate) fn filter(virtual_server: &str, typed: &FilterInput) -> Result<TailFilter, FilterInput> {
    let text = |by| typed.get(&by).map(|text| text.trim()).filter(|text| !text.is_empty());
    let mut faults = FilterInput::new();
    let status = text(By::Status).map(str::parse::<StatusFilter>).transpose();
    if status.is_err() {
        let fault = tr!("Enter a status such as 503, 5xx or 400-499");
        faults.insert(By::Status, fault.to_owned());
    }
    let client = text(By::Client).map(str::parse::<Cidr>).transpose();
    if client.is_err() {
        let fault = tr!("Enter an IP address or a network, such as 192.0.2.0/24");
        faults.insert(By::Client, fault.to_owned());
    }
    let duration_ms = text(By::Duration).map(str::parse::<u32>).transpose();
    if duration_ms.is_err() {
        let fault = tr!("Enter a whole number");
        faults.insert(By::Duration, fault.to_owned());
    }
    let (Ok(status), Ok(client), Ok(duration_ms)) = (status, client, duration_ms) else {
        return Err(faults);
    };
    let owned = |by| text(by).map(str::to_owned);
    let site = ballast_model::spec::site::of_key(virtual_server);
    Ok(TailFilter {
        virtual_server: site.is_none().then(|| virtual_server.to_owned()),
        site: site.map(str::to_owned),
        pool: None,
        member: owned(By::Member),
        status,
        reason: owned(By::Reason),
        path_prefix: owned(By::Path),
        client,
        min_duration_ms: duration_ms.unwrap_or_default().into(),
        rate_max_per_s: RATE_MAX_PER_S,
    })
}

/// A request that was served. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Served {
    /// The sequence number of the request in this log.
    pub(crate) key: u64,
    record: Arc<Map<String, Value>>,
}

impl PartialEq for Served {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Served {
    /// A string field of the access log record. Empty if the field is absent.
    pub(crate) fn text(&self, field: &str) -> &str {
        self.record.get(field).and_then(Value::as_str).unwrap_or_default()
    }

    pub(crate) fn number(&self, field: &str) -> Option<u64> {
        self.record.get(field).and_then(Value::as_u64)
    }

    /// The response status, or 0 if there was no response.
    pub(crate) fn status(&self) -> u64 {
        self.number("status").unwrap_or_default()
    }

    /// The client's address.
    pub(crate) fn client(&self) -> String {
        let client = self.text("client");
        let address = client.parse::<SocketAddr>().map(|it| it.ip().to_canonical().to_string());
        address.unwrap_or_else(|_| client.to_owned())
    }

    /// Whether the request failed or got an error response.
    pub(crate) fn has_failed(&self) -> bool {
        self.status() >= 400 || !self.text("reason").is_empty()
    }

    /// Says what produced the response: a filter, a member or a rule. `None` if the failure reason says it all.
    pub(crate) fn cause(&self) -> Option<String> {
        let [filter, member, pool, rule] =
            ["filter", "member", "pool", "rule"].map(|it| self.text(it));
        let (status, has_reason) = (self.status(), !self.text("reason").is_empty());
        let waited_us = self.number("first_byte_us");
        Some(match waited_us {
            _ if !filter.is_empty() => {
                say!("Filter {filter} responded with {status}.", filter, status)
            }
            _ if has_reason && pool.is_empty() && !rule.is_empty() => {
                say!("Rule {rule} matched.", rule)
            }
            _ if has_reason && member.is_empty() && !pool.is_empty() => {
                say!("It was meant for pool {pool}.", pool)
            }
            _ if has_reason => return None,
            Some(us) if !member.is_empty() => {
                let time = format::duration(us);
                say!(
                    "Member {member} of pool {pool} responded with {status} after {time}.",
                    member,
                    pool,
                    status,
                    time
                )
            }
            _ if !rule.is_empty() => say!("Rule {rule} responded with {status}.", rule, status),
            _ => return None,
        })
    }

    /// How the request's time was spent: the label and the duration of each phase, in µs.
    pub(crate) fn phases(&self) -> Vec<(&'static str, u64)> {
        let us = |field| self.number(field).unwrap_or_default();
        // The time to the first byte includes queueing and connecting.
        let connect_us = us("connect_us") + us("tls_us");
        let phases = [
            (tr!("Request read time"), us("request_us")),
            (tr!("Queue time"), us("queue_us")),
            (tr!("Connect time"), connect_us),
            (
                tr!("Waiting for the member"),
                us("first_byte_us").saturating_sub(us("queue_us") + connect_us),
            ),
            (tr!("Response send time"), us("body_us")),
        ];
        let rest_us = us("total_us").saturating_sub(phases.iter().map(|(_, us)| us).sum());
        phases.into_iter().chain([(tr!("Other time"), rest_us)]).filter(|(_, us)| *us > 0).collect()
    }

    /// The request's value for a filter attribute. Empty if it has none.
    fn value(&self, by: By) -> String {
        match by {
            By::Client => self.client(),
            By::Duration => String::new(),
            By::Member => self.text("member").to_owned(),
            By::Path => self.text("uri").split('?').next().unwrap_or_default().to_owned(),
            By::Reason => self.text("reason").to_owned(),
            By::Status => match self.status() {
                0 => String::new(),
                status => status.to_string(),
            },
        }
    }

    /// The label and value of every field that the request's row does not show.
    pub(crate) fn facts(&self) -> Vec<(String, String)> {
        let fields = fields();
        let known = fields.iter().filter_map(|(field, label)| {
            let value = self.record.get(*field)?;
            Some(((*label).to_owned(), format_value(field, value)))
        });
        let is_other = |field: &str| {
            !IN_ROW.contains(&field) && fields.iter().all(|(known, ..)| *known != field)
        };
        let others = self.record.iter().filter(|(field, _)| is_other(field));
        known
            .chain(others.map(|(field, value)| (field.clone(), format_value(field, value))))
            .collect()
    }
}

/// Formats an access log value for display.
fn format_value(field: &str, value: &Value) -> String {
    match (value, value.as_u64()) {
        (Value::String(text), _) => text.clone(),
        (_, Some(us)) if field.ends_with("_us") => format::duration(us),
        (_, Some(number)) => format::count(number),
        (other, None) => other.to_string(),
    }
}

/// The most recent requests, newest first, and what is missing from them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    pub(crate) served: VecDeque<Served>,
    /// The number of requests that the nodes omitted.
    pub(crate) left_out_count: u64,
    /// The nodes that are not reporting requests, each with the reason.
    pub(crate) silent: BTreeMap<String, String>,
    next: u64,
}

impl Log {
    pub(crate) fn push(&mut self, record: Map<String, Value>) {
        // A record from a node shows that it is reporting again.
        if let Some(node) = record.get("node").and_then(Value::as_str) {
            self.silent.remove(node);
        }
        self.served.push_front(Served { key: self.next, record: Arc::new(record) });
        self.served.truncate(KEPT_MAX_COUNT);
        self.next += 1;
    }

    /// Moves the requests of `newer` into this log.
    pub(crate) fn append(&mut self, newer: &mut Self) {
        for served in newer.served.drain(..).rev() {
            self.served.push_front(served);
        }
        self.served.truncate(KEPT_MAX_COUNT);
        self.left_out_count += std::mem::take(&mut newer.left_out_count);
        self.silent.clone_from(&newer.silent);
    }

    /// Removes all requests.
    pub(crate) fn clear(&mut self) {
        self.served.clear();
        self.silent.clear();
        self.left_out_count = 0;
    }

    /// The number of failed requests, and the attribute values that most of them share, each with its count. Values
    /// that are already in the filter are left out.
    pub(crate) fn in_common(&self, typed: &FilterInput) -> (usize, Vec<(By, String, usize)>) {
        let failed: Vec<_> = self.served.iter().filter(|served| served.has_failed()).collect();
        if failed.len() < COMMON_MIN_COUNT {
            return (failed.len(), Vec::new());
        }
        let most_common = |by: By| {
            let mut counts = BTreeMap::<String, usize>::new();
            for served in &failed {
                *counts.entry(served.value(by)).or_default() += 1;
            }
            let (value, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
            let is_news = !value.is_empty() && typed.get(&by) != Some(&value);
            (is_news && count * 3 >= failed.len() * 2).then_some((by, value, count))
        };
        (failed.len(), By::ALL.into_iter().filter_map(most_common).collect())
    }
}
