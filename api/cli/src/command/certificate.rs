//! `certificate`: automatic (ACME) certificates.

use std::time::Duration;

use ballast_client::{Client, ListQuery};
use ballast_clock::now_ms;
use ballast_model::Kind;
use ballast_model::issuance::{IssuanceReport, IssuanceState};
use ballast_model::words::counted;
use clap::{Args, Subcommand};
use serde::Deserialize;

use super::{Context, print_written};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone, note};
use crate::text::{safe, utc};

/// Polling interval while waiting for a certificate.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of polls, which adds up to ten minutes.
const POLL_MAX_COUNT: usize = 300;

/// Inspect and renew automatic (ACME) certificates
#[derive(Debug, Subcommand)]
pub(crate) enum Certificate {
    Renew(Renew),
    Status(Status),
}

/// Renew a certificate now, regardless of when it expires
#[derive(Debug, Args)]
pub(crate) struct Renew {
    /// Certificate name
    name: String,
    /// Wait up to 10 minutes for the certificate to be issued
    #[arg(long)]
    wait: bool,
}

/// Show the last renewal, next renewal and errors of ACME certificates
#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Show only this certificate, including any order in progress
    name: Option<String>,
}

impl Certificate {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Renew(command) => command.run(context).await,
            Self::Status(command) => command.run(context).await,
        }
    }
}

impl Renew {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let written = client.renew_certificate(&self.name).await?;
        if !self.wait {
            let name = &self.name;
            let sentence = format!(
                "renewal of {name} requested; follow it with `ballastctl certificate status {name}`"
            );
            return print_written(context.output, &written, &context.with_option(&sentence));
        }
        let report = wait_for_renewal(&client, &written.value).await?;
        if context.output.is_json() {
            return context.output.json(&report);
        }
        let until = report.not_after_ms.map_or_else(String::new, utc);
        context.output.print(&format!("{} renewed; valid until {until}", safe(&self.name)))
    }
}

/// Waits until a certificate newer than the one in `before` is issued.
async fn wait_for_renewal(
    client: &Client,
    before: &IssuanceReport,
) -> Result<IssuanceReport, Failure> {
    let name = &before.certificate;
    for _ in 0..POLL_MAX_COUNT {
        tokio::time::sleep(POLL_INTERVAL).await;
        let now = client.issuance(name).await?;
        // The timestamp may go backward, because the nodes' clocks differ.
        if now.obtained_at_ms != before.obtained_at_ms {
            return Ok(now);
        }
        if let Some(failure) =
            now.failure.filter(|failure| before.failure.as_ref() != Some(failure))
        {
            let why = failure.message;
            return Err(Failure::Unfinished(format!("{name} was not renewed: {why}")));
        }
    }
    let why = format!(
        "timed out waiting for {name} to be issued; the order continues, see `ballastctl certificate \
        status {name}`"
    );
    Err(Failure::Unfinished(why))
}

/// The part of a certificate's status that describes its ACME orders.
#[derive(Deserialize)]
struct Observed {
    /// Absent if the certificate is not managed by ACME.
    issuance: Option<IssuanceReport>,
}

impl Status {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let reports = match &self.name {
            Some(name) => vec![client.issuance(name).await?],
            None => all(&client).await?,
        };
        if output.is_json() {
            return match (&self.name, reports.as_slice()) {
                (Some(_), [only]) => output.json(only),
                _ => output.json(&reports),
            };
        }
        if reports.is_empty() {
            note("no ACME certificates found");
            return Ok(());
        }
        let mut text = table(&reports).render(output.colours());
        if let (Some(_), [only]) = (&self.name, reports.as_slice()) {
            text.push_str(&details(only));
        }
        output.print(&text)
    }
}

async fn all(client: &Client) -> Result<Vec<IssuanceReport>, Failure> {
    let query = ListQuery { status: true, ..ListQuery::default() };
    let certificates = client.list_values(Kind::Certificate, query).await?;
    let observed = certificates
        .iter()
        .filter_map(|it| ballast_client::tolerant::from_value::<Observed>(&it["status"]).ok());
    Ok(observed.filter_map(|observed| observed.issuance).collect())
}

fn table(reports: &[IssuanceReport]) -> Table {
    let mut table = Table::new(&["NAME", "ACCOUNT", "STATE", "RENEWED", "EXPIRES", "NEXT"]);
    let time = |at_ms: Option<u64>| at_ms.map(utc).unwrap_or_default();
    for report in reports {
        let tone = match report.state {
            IssuanceState::Current => Tone::Good,
            IssuanceState::Due | IssuanceState::Ordered => Tone::Between,
            IssuanceState::Failed => Tone::Bad,
        };
        let next = match report.next_at_ms {
            at_ms if at_ms <= now_ms() => "now".to_owned(),
            at_ms => utc(at_ms),
        };
        table.row(vec![
            report.certificate.as_str().into(),
            report.account.as_str().into(),
            Field::toned(report.state.as_str(), tone),
            time(report.obtained_at_ms).into(),
            time(report.not_after_ms).into(),
            next.into(),
        ]);
    }
    table
}

/// Renders the details that do not fit in a table row.
fn details(report: &IssuanceReport) -> String {
    let mut lines = Vec::new();
    if let Some(order) = &report.order {
        let asked = match (order.is_finalized, order.asked_names.as_slice()) {
            (true, _) => "waiting for the CA to issue the certificate".to_owned(),
            (false, []) => "the CA has validated all names".to_owned(),
            (false, names) => {
                format!(
                    "the CA is validating {} with {}",
                    names.join(", "),
                    order.challenge.as_str()
                )
            }
        };
        lines.push(format!("order    since {}: {asked}", utc(order.begun_at_ms)));
        lines.push(format!("         {}", order.url));
    }
    if let Some(failure) = &report.failure {
        let (times, last) = (counted(failure.count, "time", "times"), utc(failure.last_at_ms));
        lines.push(format!(
            "failed   {times} in a row, most recently at {last}: {}",
            failure.message
        ));
    }
    if let Some(renewal) = &report.renewal {
        let (start, end) = (utc(renewal.window_start_ms), utc(renewal.window_end_ms));
        lines.push(format!("renewal  the CA suggests renewing between {start} and {end}"));
        lines.extend(renewal.explanation_url.as_ref().map(|url| format!("         {url}")));
    }
    lines.iter().map(|line| format!("\n{}", safe(line))).collect()
}

#[cfg(test)]
mod tests;
