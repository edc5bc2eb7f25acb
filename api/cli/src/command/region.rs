//! `region`: adds or removes individual networks without rewriting the rest of a region.

use ballast_client::{Client, Written};
use ballast_clock::now_ms;
use ballast_model::{Cidr, RegionSpec, Resource};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::unconfirmed::duration_ms;
use super::{Context, print_outcome, write_options};
use crate::failure::Failure;
use crate::text::utc;

/// Maximum number of attempts when the region is modified concurrently.
const ATTEMPT_MAX_COUNT: usize = 20;

/// Add or remove networks in a region (IP list), leaving its other entries unchanged
#[derive(Debug, Subcommand)]
pub(crate) enum Region {
    /// Add networks, permanently or for a limited time
    Add(Add),
    /// Remove networks
    Remove(Change),
}

#[derive(Debug, Args)]
pub(crate) struct Add {
    #[command(flatten)]
    change: Change,
    /// Remove the networks after this duration, such as 90s, 5m, 1h or 7d [default: never]
    #[arg(long = "for", value_name = "TIME", value_parser = duration_ms)]
    for_ms: Option<u64>,
}

// The region and networks to change. This is not a doc comment, because clap would show it as the command's help.
#[derive(Debug, Args)]
pub(crate) struct Change {
    /// Region name
    region: String,
    /// IP addresses, or networks such as 203.0.113.0/24
    #[arg(required = true)]
    networks: Vec<Cidr>,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

impl Region {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let (change, outcome, done, not_done) = match self {
            Self::Add(Add { change, for_ms }) => {
                let until_ms = for_ms.map(|for_ms| now_ms().saturating_add(for_ms));
                let outcome = change
                    .update(&client, |region, network| {
                        let is_new = !region.cidrs.contains(&network);
                        region.add(network, until_ms);
                        Ok(is_new)
                    })
                    .await?;
                let until = until_ms.map(|until_ms| format!(" until {}", utc(until_ms)));
                let done = format!("added{}", until.unwrap_or_default());
                (change, outcome, done, "already listed, with no expiry")
            }
            Self::Remove(change) => {
                let outcome = change.update(&client, remove_network).await?;
                (change, outcome, "removed".to_owned(), "not listed")
            }
        };
        let parts = [(&outcome.changed, done.as_str()), (&outcome.unchanged, not_done)];
        let parts = parts.into_iter().filter(|(networks, _)| !networks.is_empty());
        let parts: Vec<_> = parts.map(|(it, what)| format!("{} {what}", it.join(", "))).collect();
        let sentence = format!("region {}: {}", change.region, parts.join("; "));
        print_outcome(context.output, &outcome.written, !outcome.changed.is_empty(), &sentence)
    }
}

/// A write, with the networks on which it had an effect and those on which it had none.
struct UpdateOutcome {
    written: Written<Resource<RegionSpec>>,
    changed: Vec<String>,
    unchanged: Vec<String>,
}

impl Change {
    /// Applies `change` to the current region and retries on a conflict. `change` returns whether it had an effect.
    async fn update(
        &self,
        client: &Client,
        change: impl Fn(&mut RegionSpec, Cidr) -> Result<bool, String>,
    ) -> Result<UpdateOutcome, Failure> {
        for _ in 0..ATTEMPT_MAX_COUNT {
            let region = client.get_fresh::<RegionSpec>(&self.region).await?;
            let mut spec = region.spec.clone();
            let (mut changed, mut unchanged) = (Vec::new(), Vec::new());
            for network in &self.networks {
                match change(&mut spec, *network).map_err(Failure::Usage)? {
                    true => changed.push(network.to_string()),
                    false => unchanged.push(network.to_string()),
                }
            }
            let options = write_options(self.wait).if_revision(region.revision);
            let patch = patch(&region.spec, &spec);
            match client.patch::<RegionSpec>(&self.region, &patch, &options).await {
                Err(error) if error.code() == Some("revision_mismatch") => {}
                written => return Ok(UpdateOutcome { written: written?, changed, unchanged }),
            }
        }
        let why = "cannot update the region because of concurrent changes; try again, or pass several networks in one \
             command";
        Err(Failure::Unfinished(why.to_owned()))
    }
}

/// Removes a network and returns whether it was listed. Fails if a larger network in the region still contains it.
fn remove_network(region: &mut RegionSpec, network: Cidr) -> Result<bool, String> {
    let was_listed = region.remove(network);
    match region.networks(now_ms()).find(|larger| larger.covers(network)) {
        Some(larger) => Err(format!(
            "cannot remove {network}: it is part of {larger}, which is in the region; remove {larger}, then add back \
             the networks to keep"
        )),
        None => Ok(was_listed),
    }
}

/// Builds a patch that contains only the lists that changed.
fn patch(before: &RegionSpec, after: &RegionSpec) -> Value {
    let mut spec = json!({});
    if before.cidrs != after.cidrs {
        spec["cidrs"] = json!(after.cidrs);
    }
    if before.temporary != after.temporary {
        spec["temporary"] = json!(after.temporary);
    }
    json!({ "spec": spec })
}

#[cfg(test)]
mod tests;
