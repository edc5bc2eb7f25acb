//! `requests`: finds requests that have already failed, been denied or been slow.

use ballast_model::requests::{LIMIT_DEFAULT_COUNT, RequestSearch};
use clap::Args;
use serde_json::{Map, Value};

use super::Context;
use super::tail::{Filters, render};
use crate::failure::Failure;
use crate::output::note;
use crate::text::safe;

/// Find recent failed, denied and slow requests on all traffic nodes
#[derive(Debug, Args)]
pub(crate) struct Requests {
    /// A request ID (X-Request-ID) or trace ID; shows every detail of that request
    request_id: Option<String>,
    /// Filter by host name
    #[arg(long)]
    host: Option<String>,
    #[command(flatten)]
    filters: Filters,
    /// Maximum number of requests to show, 1 to 500
    #[arg(long, value_name = "COUNT", default_value_t = LIMIT_DEFAULT_COUNT)]
    limit: u32,
}

impl Requests {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let mut search = RequestSearch::default();
        search.filter = self.filters.resolve(&client).await;
        (search.request_id, search.host, search.limit) = (self.request_id, self.host, self.limit);
        let found = client.recent_requests(&search).await?;
        for (node, why) in &found.unreachable {
            note(&format!("warning: node {} was not searched: {}", safe(node), safe(why)));
        }
        if output.is_json() {
            return output.json(&found);
        }
        // The newest is last, next to the prompt.
        for record in found.items.iter().rev() {
            let line = render(record, output.colours());
            match (&search.request_id, record.get("rule").and_then(Value::as_str)) {
                (Some(_), _) => output.print(&format!("{line}{}", details(record)))?,
                (None, Some(rule)) => output.print(&format!("{line}  rule={}", safe(rule)))?,
                (None, None) => output.print(&line)?,
            }
        }
        if found.items.is_empty() {
            note(
                "no matching requests; nodes keep only recent requests that failed, were denied or were slow",
            );
        } else if found.is_truncated {
            note("older requests match too; add a filter, or raise --limit");
        }
        Ok(())
    }
}

/// Every field on a line of its own.
fn details(record: &Map<String, Value>) -> String {
    let line = |(name, value): (&String, &Value)| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        format!("\n  {:<16} {}", safe(name), safe(&text))
    };
    record.iter().map(line).collect()
}
