//! `graph`: shows the metrics history as sparklines, or as a table if the output is not a terminal.

mod render;

use ballast_client::MeasurementsQuery;
use ballast_clock::now_ms;
use ballast_model::Kind;
use ballast_model::measurements::{KEPT_MS, SHORT_STEPS_KEPT_MS, plain_step_ms};
use clap::Args;

use super::unconfirmed::duration_ms;
use super::{Context, kind};
use crate::failure::Failure;
use crate::output::note;
use crate::text::safe;
use crate::times;

/// Width of a chart. Together with its labels, it fits in 80 columns.
const CHART_WIDTH: u64 = 50;

/// Chart the metrics history of a virtual server, pool or member
#[derive(Debug, Args)]
pub(crate) struct Graph {
    /// virtual-server, pool or member [default: all virtual servers combined]
    #[arg(value_name = "KIND", value_parser = subject)]
    of: Option<Subject>,
    /// Resource name; for a member, the pool name followed by the member name
    #[arg(value_name = "NAME", num_args = 1..=2)]
    names: Vec<String>,
    /// Start time, up to 30 days ago: 15m, 2h, 7d, yesterday, 2026-12-01 or 2026-12-01T10:00:00Z (UTC)
    #[arg(long, value_name = "TIME", value_parser = times::past, default_value = "1h")]
    since: u64,
    /// End time, in the same format as --since [default: now]
    #[arg(long, value_name = "TIME", value_parser = times::past)]
    until: Option<u64>,
    /// Interval between data points, such as 1m: a multiple of 10s, or of 5m for data older than a day
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    step: Option<u64>,
    /// Show the metrics of this node only [default: all nodes combined]
    #[arg(long)]
    node: Option<String>,
}

/// The kind of resource to chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Member,
    Pool,
    VirtualServer,
}

fn subject(noun: &str) -> Result<Subject, String> {
    match kind(noun) {
        Ok(Kind::Pool) => Ok(Subject::Pool),
        Ok(Kind::VirtualServer) => Ok(Subject::VirtualServer),
        _ if matches!(noun, "member" | "members") => Ok(Subject::Member),
        _ => Err("expected virtual-server, pool or member".to_owned()),
    }
}

impl Graph {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let is_chart = output.is_terminal() && !output.is_json();
        // With a margin, so that `--since 30d` gets no note.
        if now_ms().saturating_sub(self.since) > KEPT_MS + 60_000 {
            note("note: the metrics history covers only the last 30 days");
        }
        let measured = client.measurements(&self.query(is_chart)?).await?;
        if output.is_json() {
            return output.json(&measured);
        }
        let text = match is_chart {
            true => render::charts(&measured, output.colours()),
            false => render::table(&measured),
        };
        output.print(&text)?;
        for part in &measured.missing {
            note(&format!("warning: no data from node {}: {}", safe(&part.node), safe(&part.why)));
        }
        Ok(())
    }

    fn query(self, is_chart: bool) -> Result<MeasurementsQuery, Failure> {
        let mut query = MeasurementsQuery::default();
        match (self.of, self.names.as_slice()) {
            (None, []) => {}
            (Some(Subject::VirtualServer), [name]) => query.virtual_server = Some(name.clone()),
            (Some(Subject::Pool), [name]) => query.pool = Some(name.clone()),
            (Some(Subject::Member), [pool, name]) => {
                (query.pool, query.member) = (Some(pool.clone()), Some(name.clone()));
            }
            _ => {
                let why = "expected virtual-server NAME, pool NAME or member POOL NAME";
                return Err(Failure::Usage(why.to_owned()));
            }
        }
        let now_ms = now_ms();
        let length_ms = self.until.unwrap_or(now_ms).saturating_sub(self.since);
        let is_old = now_ms.saturating_sub(self.since) > SHORT_STEPS_KEPT_MS;
        let fitting_ms = is_chart.then(|| plain_step_ms(length_ms, CHART_WIDTH, is_old));
        query.step_ms = self.step.or(fitting_ms);
        query.since_ms = Some(self.since);
        query.until_ms = self.until;
        query.node = self.node;
        Ok(query)
    }
}

#[cfg(test)]
mod tests;
