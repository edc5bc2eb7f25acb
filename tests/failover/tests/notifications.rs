//! Notifications while one node of a pair is down.

use anyhow::{Result, ensure};
use ballast_model::status::ClusterStatus;
use ballast_model::{NodeRole, TrafficGroupSpec};
use ballast_test_support::{NodeOptions, WebhookReceiver};
use ballast_tests_failover::{RETURN_LIMIT, VRID, World};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_survivor_of_a_pair_reports_the_failover_and_continues_what_the_sender_began()
-> Result<()> {
    let plan = ["node-1", "node-2"].map(|name| (name, NodeOptions::new(NodeRole::Traffic)));
    let mut world = World::with_nodes(&plan, 3).await?;
    let receiver = WebhookReceiver::start(&world.observer)?;
    let vip = world.address(100);
    let mut group = TrafficGroupSpec::new(VRID, [vip.into()]);
    group.nodes = vec!["node-1".to_owned(), "node-2".to_owned()];
    world.put_group("floating", group).await?;
    for index in [0, 1] {
        world.wait_until_fit(index).await?;
    }
    ensure!(world.wait_for_settled_owner(vip).await? == 0);
    let pool = |name: &str, index: usize| {
        let origin = world.origins[index].http();
        let member = json!({ "address": origin.ip(), "port": origin.port() });
        json!({ "name": name, "spec": { "members": [member], "monitors": ["open"] } })
    };
    let monitor =
        json!({ "type": "tcp", "interval_ms": 500, "timeout_ms": 400, "rise": 1, "fall": 2 });
    let notifier = json!({ "webhook": { "url": receiver.url("/") }, "group_wait_s": 3 });
    let declaration = json!({
        "monitors": [{ "name": "open", "spec": monitor }],
        "pools": [pool("fixed", 1), pool("broken", 2)],
        "notifiers": [{ "name": "ops", "spec": notifier }],
    });
    world.cluster.apply(&declaration).await?;
    for index in [1, 2] {
        world.origins[index].kill()?;
    }
    for pool in ["fixed", "broken"] {
        receiver.wait_for_event("/", &format!("problem member_down {pool} from node-1")).await?;
    }
    let is_recorded = |status: &ClusterStatus| {
        let mut all = status.nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.notifiers);
        all.any(|it| it.open_count >= 2 && it.pending_count == 0)
    };
    world.cluster.wait_for_status("the delivery to be recorded", RETURN_LIMIT, is_recorded).await?;

    world.cluster.nodes[0].sigkill()?;
    world.origins[1].resume().await?;
    for event in [
        "failover failover floating from node-2",
        "problem node_silent node-1 from node-2",
        "problem quorum_lost - from node-2",
        "recovery member_down fixed from node-2",
    ] {
        receiver.wait_for_event("/", event).await?;
    }

    world.bring_back(0).await?;
    for event in ["recovery node_silent node-1", "recovery quorum_lost"] {
        receiver.wait_for_event("/", event).await?;
    }
    let events = receiver.events("/");
    for once in ["member_down broken", "failover floating", "recovery member_down fixed"] {
        ensure!(events.iter().filter(|it| it.contains(once)).count() == 1, "{once}: {events:#?}");
    }
    Ok(())
}
