//! `region`: adds or removes individual networks without rewriting the rest of a region.

use std::collections::BTreeSet;

use ballast_client::{Client, Written};
use ballast_clock::now_ms;
use ballast_model::incident::ActionType;
use ballast_model::limits::BLOCK_NETWORK_MAX_COUNT;
use ballast_model::{Cidr, Kind, RegionSpec};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::incident::Deadline;
use super::unconfirmed::duration_ms;
use super::{Context, print_outcome, write_options};
use crate::failure::Failure;

/// Maximum number of attempts when the region is modified concurrently.
const ATTEMPT_MAX_COUNT: usize = 20;
/// How far the node's clock may be ahead of this machine's.
const SKEW_MS: u64 = 5_000;

/// Add or remove networks in a region (IP list), leaving its other entries unchanged
#[derive(Debug, Subcommand)]
pub(crate) enum Region {
    /// Add networks, permanently or for a limited time. With --for, this is an incident action and works without a quorum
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
                let deadline = Deadline { for_ms };
                let blocked = match for_ms {
                    Some(_) => change.block(&client, Some(ActionType::Block), deadline).await?,
                    None => None,
                };
                let until_ms = for_ms.map(|for_ms| now_ms().saturating_add(for_ms));
                let add = |region: &mut RegionSpec, network| {
                    let is_new = !region.cidrs.contains(&network);
                    region.add(network, until_ms);
                    Ok(is_new)
                };
                let outcome = match blocked {
                    Some(outcome) => outcome,
                    None => change.update(&client, add).await?,
                };
                let stored =
                    outcome.written.value["spec"]["temporary"].as_array().into_iter().flatten();
                let own = stored
                    .filter(|it| outcome.changed.iter().any(|network| it["cidr"] == **network));
                let is_longer = until_ms.is_some()
                    && own.filter_map(|it| it["until_ms"].as_u64()).max()
                        > until_ms.map(|it| it + SKEW_MS);
                let longer = if is_longer { "; a longer block stays in effect" } else { "" };
                let done = format!("added{}{longer}", deadline.until());
                (change, outcome, done, "already listed, with no expiry")
            }
            Self::Remove(change) => {
                let unblocked = match change.are_all_temporary(&client).await? {
                    true => change.block(&client, None, Deadline::default()).await?,
                    false => None,
                };
                let outcome = match unblocked {
                    Some(outcome) => outcome,
                    None => change.update(&client, remove_network).await?,
                };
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
    written: Written<Value>,
    changed: Vec<String>,
    unchanged: Vec<String>,
}

impl Change {
    /// Blocks the networks or, without an `action`, unblocks them. Returns `None` if the node is too old for that.
    async fn block(
        &self,
        client: &Client,
        action: Option<ActionType>,
        deadline: Deadline,
    ) -> Result<Option<UpdateOutcome>, Failure> {
        let (mut options, mut last) = (deadline.options(self.wait), None);
        for networks in self.networks.chunks(BLOCK_NETWORK_MAX_COUNT) {
            options.networks = networks.to_vec();
            last = match client.set_action(Kind::Region, &self.region, action, &options).await {
                Err(error) if error.status() == Some(404) => return Ok(None),
                written => Some(written?),
            };
        }
        Ok(last.map(|written| {
            let permanent = written.value["spec"]["cidrs"].as_array().into_iter().flatten();
            let permanent: BTreeSet<_> = permanent.filter_map(Value::as_str).collect();
            let networks = self.networks.iter().map(Cidr::to_string);
            let (unchanged, changed) = networks.partition(|it| permanent.contains(it.as_str()));
            UpdateOutcome { written, changed, unchanged }
        }))
    }

    /// Whether each network is listed with an expiry, and no other entry covers it.
    async fn are_all_temporary(&self, client: &Client) -> Result<bool, Failure> {
        let mut region = client.get::<RegionSpec>(&self.region).await?.spec;
        Ok(self.networks.iter().all(|network| {
            !region.cidrs.contains(network) && remove_network(&mut region, *network) == Ok(true)
        }))
    }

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
            match client.patch_value(Kind::Region, &self.region, &patch, &options).await {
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
    if let Some(loaded) = region.loaded_cidrs().iter().find(|it| it.covers(network)) {
        return Err(format!(
            "cannot remove {network}: the region's sources list {loaded}; change the file or the URL's list"
        ));
    }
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
