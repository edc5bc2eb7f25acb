//! Rollbacks of a version whose responses are in the cache.

use anyhow::{Result, ensure};
use ballast_model::spec::site::rollout::{RolloutAction, RolloutState};
use ballast_test_support::wait::wait_for;
use ballast_test_support::{Cluster, Lab, Origin};
use serde_json::json;

use super::{LIMIT, Shop};

/// A site with a cache. Both versions allow it to store their responses.
async fn start(lab: &Lab) -> Result<Shop> {
    let mut shop = Shop::start(Cluster::one_node(lab).await?, |_| {}).await?;
    release(&shop, 0, "v1");
    release(&shop, 1, "v2");
    let site = &mut shop.file["sites"][0]["spec"];
    (site["filters"], site["persistence"]) = (json!({ "cache": {} }), json!({ "type": "none" }));
    shop.cluster.apply(&shop.file).await?;
    Ok(shop)
}

fn release(shop: &Shop, origin: usize, version: &str) {
    let header = format!("X-Version: {version}\r\nCache-Control: public, max-age=600");
    shop.origins[origin].change(|it| it.header = Some(header));
}

async fn wait_for_version(shop: &Shop, version: &str) -> Result<()> {
    wait_for(version, LIMIT, async || shop.get("a=b").await.is_ok_and(|it| it.0 == version)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_rollout_serves_no_response_of_the_first() -> Result<()> {
    let lab = Lab::loopback()?;
    let shop = start(&lab).await?;
    wait_for_version(&shop, "v1").await?;
    release(&shop, 0, "not from the cache");
    for version in ["v2", "fixed"] {
        release(&shop, 1, version);
        shop.roll_out().await?;
        shop.wait_until(|it| it.state == RolloutState::Running).await?;
        wait_for_version(&shop, version).await?;
        shop.control(RolloutAction::Abort).await?;
    }
    shop.expect("a=b", "v1").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rollback_of_a_commit_purges_the_responses_of_its_members() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = start(&lab).await?;
    shop.file["pools"][0]["spec"] = shop.file["pools"][1]["spec"].clone();
    let (client, mut options) = (shop.cluster.client(), ballast_client::ApplyOptions::default());
    options.confirm_within_ms = Some(600_000);
    let change = client.apply_with(&shop.file, &options).await?.index;
    let is_applied = async || {
        shop.cluster.status().await.is_ok_and(|it| {
            it.nodes
                .iter()
                .flat_map(|it| &it.status)
                .flat_map(|it| &it.members)
                .all(|it| it.address == shop.origins[1].address.to_string())
        })
    };
    wait_for("the new member", LIMIT, is_applied).await?;
    ensure!(shop.get("a=b").await?.0 == "v2");
    client.undo(change).await?;
    wait_for_version(&shop, "v1").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_404_that_the_cache_repeats_rolls_the_canary_back() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = start(&lab).await?;
    let canary = Origin::start(&lab.host("canary", 21)?).await?;
    canary.force_status(Some(404)).await?;
    let at = canary.http();
    shop.file["pools"][1]["spec"] =
        json!({ "members": [{ "address": at.ip(), "port": at.port() }] });
    let cache = json!({ "default_ttl": [{ "statuses": ["404"], "ttl_s": 600 }] });
    shop.file["sites"][0]["spec"]["filters"] = json!({ "cache": cache });
    shop.cluster.apply(&shop.file).await?;
    shop.roll_out().await?;
    let _load = shop.load(0);
    let rollout = shop.wait_until(|it| !it.state.is_active()).await?;
    let refused_count = rollout.comparison.unwrap_or_default().canary.client_error_count;
    ensure!(rollout.state == RolloutState::RolledBack, "{rollout:?}");
    canary.force_status(None).await?;
    ensure!(canary.request_count().await? < refused_count, "{rollout:?}");
    Ok(())
}
