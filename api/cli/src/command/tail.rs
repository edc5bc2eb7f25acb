//! `tail`: requests, as they are served.

use std::fmt::Write;

use ballast_client::{Client, ClientError, TailEvent};
use ballast_model::Kind;
use ballast_model::spec::policy::Cidr;
use ballast_model::tail::{RATE_DEFAULT_PER_S, StatusFilter, TailFilter};
use clap::Args;
use serde_json::{Map, Value};

use super::{Context, warn_if_missing};
use crate::failure::Failure;
use crate::output::{self, Tone};
use crate::text::safe;

/// The filters that `tail` and `requests` share.
#[derive(Debug, Args)]
pub(super) struct Filters {
    /// Filter by virtual server
    #[arg(long, value_name = "NAME")]
    virtual_server: Option<String>,
    /// Filter by site
    #[arg(long, value_name = "NAME")]
    site: Option<String>,
    /// Filter by pool
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
    /// Filter by member
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Filter by response status, such as 503, 5xx, 400-499 or none
    #[arg(long)]
    status: Option<StatusFilter>,
    /// Filter by failure reason; `any` matches all failures
    #[arg(long)]
    reason: Option<String>,
    /// Filter by prefix of the request target
    #[arg(long, value_name = "PREFIX")]
    path: Option<String>,
    /// Filter by client IP address or network
    #[arg(long, value_name = "CIDR")]
    client: Option<Cidr>,
    /// Show only requests that took at least this many milliseconds
    #[arg(long, value_name = "MS", default_value_t = 0)]
    min_duration_ms: u64,
}

/// Stream requests from all traffic nodes until interrupted with Ctrl-C
#[derive(Debug, Args)]
pub(crate) struct Tail {
    #[command(flatten)]
    filters: Filters,
    /// Maximum requests shown per node per second, 1 to 1000; the rest are only counted
    #[arg(long, value_name = "COUNT", default_value_t = RATE_DEFAULT_PER_S)]
    rate: u32,
    /// Filter by node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
}

impl Filters {
    /// Builds the filter, and warns about names that do not exist.
    pub(super) async fn resolve(self, client: &Client) -> TailFilter {
        let filter = TailFilter {
            virtual_server: self.virtual_server,
            site: self.site,
            pool: self.pool,
            member: self.member,
            status: self.status,
            reason: self.reason,
            path_prefix: self.path,
            client: self.client,
            min_duration_ms: self.min_duration_ms,
            ..TailFilter::default()
        };
        warn_if_missing(client, Kind::VirtualServer, filter.virtual_server.as_deref()).await;
        warn_if_missing(client, Kind::Site, filter.site.as_deref()).await;
        warn_if_missing(client, Kind::Pool, filter.pool.as_deref()).await;
        filter
    }
}

impl Tail {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let filter =
            TailFilter { rate_max_per_s: self.rate, ..self.filters.resolve(&client).await };
        let mut stream = client.tail(&filter, self.node.as_deref()).await?;
        loop {
            let event = match stream.next().await {
                Ok(Some(event)) => event,
                Ok(None) => break,
                Err(ClientError::Transport { .. }) => {
                    let why = "connection to the node lost; later requests are not shown";
                    return Err(Failure::Unfinished(why.to_owned()));
                }
                Err(error) => return Err(error.into()),
            };
            match event {
                TailEvent::Record(record) if context.output.is_json() => {
                    context.output.json_line(&record)?;
                }
                TailEvent::Record(record) => {
                    context.output.print(&render(&record, context.output.colours()))?;
                }
                TailEvent::LeftOut { node, left_out_count } => {
                    output::note(&format!(
                        "{}: {left_out_count} more requests not shown",
                        safe(&node)
                    ));
                }
                TailEvent::Unreachable { node, why } => {
                    output::note(&format!(
                        "warning: requests on node {} are not shown: {}",
                        safe(&node),
                        safe(&why)
                    ));
                }
            }
        }
        output::note("the node closed the stream");
        Ok(())
    }
}

/// One line: when, where, who, what, what came of it, how long it took.
pub(super) fn render(record: &Map<String, Value>, colours: bool) -> String {
    let text = |name: &str| record.get(name).and_then(Value::as_str).unwrap_or_default();
    let number = |name: &str| record.get(name).and_then(Value::as_u64);
    let status = number("status").unwrap_or(0);
    let tone = match status {
        0 | 500.. => Tone::Bad,
        400..=499 => Tone::Between,
        _ => Tone::Good,
    };
    let status = if status == 0 { "-".to_owned() } else { status.to_string() };
    let total_ms = number("total_us").unwrap_or(0) as f64 / 1_000.0;
    let mut line = format!("{}  {}  {}", text("time"), text("node"), text("client"));
    for part in [text("method"), text("host"), text("uri")] {
        if !part.is_empty() {
            // Writing to a `String` can't fail.
            let _infallible = write!(line, " {part}");
        }
    }
    let mut line = safe(&line).into_owned();
    let _infallible = write!(line, "  {}  {total_ms:.1} ms  ", tone.paint(&status, colours));
    let mut where_to = text("virtual_server").to_owned();
    if !text("pool").is_empty() {
        let _infallible = write!(where_to, " → {}", text("pool"));
    }
    if !text("member").is_empty() {
        let _infallible = write!(where_to, "/{}", text("member"));
    }
    line.push_str(&safe(&where_to));
    for field in ["filter", "user", "cache", "compression"] {
        if !text(field).is_empty() {
            let _infallible = write!(line, "  {field}={}", safe(text(field)));
        }
    }
    if !text("reason").is_empty() {
        let _infallible = write!(line, "  {}", Tone::Bad.paint(&safe(text("reason")), colours));
    }
    if !text("detail").is_empty() {
        let _infallible = write!(line, ": {}", safe(text("detail")));
    }
    line
}

#[cfg(test)]
mod tests;
