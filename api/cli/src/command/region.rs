//! `region`: single networks of a region, without the rest of it.

use ballast_client::{Client, Written};
use ballast_clock::now_ms;
use ballast_model::{Cidr, RegionSpec, Resource};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::unconfirmed::duration_ms;
use super::{Context, print_written, write_options};
use crate::failure::Failure;
use crate::text::utc;

/// How often a change is tried while others change the region, too.
const TRY_MAX_COUNT: usize = 20;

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

// What is changed. No comment for the help, where it would stand instead of the command's own.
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
        let (change, written, sentence) = match self {
            Self::Add(Add { change, for_ms }) => {
                let until_ms = for_ms.map(|for_ms| now_ms().saturating_add(for_ms));
                let written = change
                    .make(&client, |region, network| {
                        region.add(network, until_ms);
                        Ok(())
                    })
                    .await?;
                let until = until_ms.map(|until_ms| format!(" until {}", utc(until_ms)));
                (change, written, format!("added{}", until.unwrap_or_default()))
            }
            Self::Remove(change) => {
                let written = change.make(&client, take_out).await?;
                (change, written, "removed".to_owned())
            }
        };
        let networks: Vec<_> = change.networks.iter().map(ToString::to_string).collect();
        let sentence = format!("region {}: {} {sentence}", change.region, networks.join(", "));
        print_written(context.output, &written, &sentence)
    }
}

impl Change {
    /// Changes the region as it is, and begins anew where somebody else was quicker.
    async fn make(
        &self,
        client: &Client,
        change: impl Fn(&mut RegionSpec, Cidr) -> Result<(), String>,
    ) -> Result<Written<Resource<RegionSpec>>, Failure> {
        for _ in 0..TRY_MAX_COUNT {
            let region = client.get_fresh::<RegionSpec>(&self.region).await?;
            let mut spec = region.spec.clone();
            for network in &self.networks {
                change(&mut spec, *network).map_err(Failure::Usage)?;
            }
            let options = write_options(self.wait).if_revision(region.revision);
            let patch = patch(&region.spec, &spec);
            match client.patch::<RegionSpec>(&self.region, &patch, &options).await {
                Err(error) if error.code() == Some("revision_mismatch") => {}
                written => return Ok(written?),
            }
        }
        let why = "cannot update the region because of concurrent changes; try again, or pass several networks in one \
             command";
        Err(Failure::Unfinished(why.to_owned()))
    }
}

/// Takes a network out that stands in a list; one that another holds would be in the region all the same.
fn take_out(region: &mut RegionSpec, network: Cidr) -> Result<(), String> {
    region.remove(network);
    let holds = |larger: &Cidr| {
        larger.prefix_length() <= network.prefix_length() && larger.contains(network.address())
    };
    match region.networks(now_ms()).find(holds) {
        Some(larger) => Err(format!(
            "cannot remove {network}: it is part of {larger}, which is in the region; remove {larger}, then add back \
             the networks to keep"
        )),
        None => Ok(()),
    }
}

/// The lists that differ: the others need not be sent.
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
