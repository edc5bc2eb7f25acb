//! `convert`: replaces a virtual server's host rules with sites.

use ballast_client::ApplyOptions;
use clap::Args;

use super::{Context, carried_out, write_options};
use crate::failure::Failure;
use crate::plan;
use crate::text::safe;

/// Convert a virtual server's host rules into sites; shows the plan and the requests whose result would change
#[derive(Debug, Args)]
pub(crate) struct Convert {
    /// Virtual server name
    virtual_server: String,
    /// Apply the plan
    #[arg(long)]
    apply: bool,
    /// Apply only if nothing has changed since this index, as printed with the plan
    #[arg(long, value_name = "INDEX", requires = "apply")]
    if_index: Option<u64>,
    /// Wait until every live node has applied the change
    #[arg(long, requires = "apply")]
    wait: bool,
}

impl Convert {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let conversion = client.convert_to_sites(&self.virtual_server).await?;
        let mut options = ApplyOptions::default();
        options.write = write_options(self.wait);
        options.write.dry_run = !self.apply;
        options.if_index = self.if_index.or(Some(conversion.index));
        let written = client.apply_with(&conversion.declaration, &options).await?;
        let report = &written.value;
        if output.is_json() {
            output.json(&serde_json::json!({
                "applied": report.applied,
                "index": report.index,
                "plan": report.plan,
                "differences": conversion.differences,
            }))?;
        } else {
            let differences =
                conversion.differences.iter().map(|it| format!("  {}\n", safe(&it.message)));
            let differences = match differences.collect::<String>() {
                none if none.is_empty() => "No request gets another result.\n".to_owned(),
                some => format!("Differences:\n{some}"),
            };
            let outcome = match report.index {
                _ if report.plan.is_empty() => "No host rules can be converted.".to_owned(),
                index if report.applied => format!("Applied at index {index}."),
                index => format!(
                    "Nothing was changed. To apply this plan, add --apply --if-index {index}."
                ),
            };
            let plan = plan::render(&report.plan, output.colours());
            output.print(&format!("{plan}\n{differences}{outcome}"))?;
        }
        carried_out(&written.not_applied)
    }
}
