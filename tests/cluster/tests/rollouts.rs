//! Automatic canary releases, with real nodes and members.

mod cache;
mod checks;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::history::RollbackRequest;
use ballast_model::spec::site::rollout::{Rollout, RolloutAction, RolloutSettings, RolloutState};
use ballast_model::status::{ClusterStatus, Health};
use ballast_test_support::queueing::{Behavior, Generator, QueueingOrigin};
use ballast_test_support::wait::{wait_for, wait_for_some};
use ballast_test_support::{Cluster, Lab, Node};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(120);

/// The site `shop` on pool `v1`, and the unused pool `v2`.
struct Shop {
    cluster: Cluster,
    origins: [QueueingOrigin; 2],
    file: Value,
    port: u16,
}

impl Shop {
    async fn start(cluster: Cluster, canary: impl FnOnce(&mut Behavior)) -> Result<Self> {
        let origin = |version: &str| {
            let header = Some(format!("X-Version: {version}"));
            let behavior = Behavior { variation: 0.1, header, ..Behavior::new(64, 30.0) };
            QueueingOrigin::start(([127, 0, 0, 1], 0).into(), behavior)
        };
        let (origins, port) =
            ([origin("v1")?, origin("v2")?], cluster.nodes[0].host().free_port()?);
        origins[1].change(canary);
        let pool = |name: &str, origin: &QueueingOrigin| {
            let members = [
                json!({ "name": "a", "address": origin.address.ip(), "port": origin.address.port() }),
            ];
            json!({ "name": name, "spec": { "members": members } })
        };
        let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "sites_only": true });
        let site = json!({
            "domains": ["*"], "virtual_servers": ["http"], "pool": "v1", "persistence": { "type": "cookie", "name": "lb" },
        });
        let file = json!({
            "pools": [pool("v1", &origins[0]), pool("v2", &origins[1])],
            "virtual_servers": [{ "name": "http", "spec": server }],
            "sites": [{ "name": "shop", "spec": site }],
        });
        cluster.apply(&file).await?;
        Ok(Self { cluster, origins, file, port })
    }

    fn load(&self, node: usize) -> Generator {
        Generator::start(self.cluster.nodes[node].host().socket(self.port), 150.0, true, 1)
    }

    async fn roll_out(&self) -> Result<()> {
        let mut settings = RolloutSettings::new("v2");
        (settings.steps, settings.step_s, settings.max_error_increase_percent) =
            (vec![30, 60], 1, 3.0);
        self.cluster.client().start_rollout("shop", &settings, &WriteOptions::new()).await?;
        Ok(())
    }

    async fn control(&self, action: RolloutAction) -> Result<()> {
        self.cluster
            .client()
            .control_rollout("shop", action, &WriteOptions::new().wait_applied())
            .await?;
        Ok(())
    }

    async fn wait_until(&self, is_reached: impl Fn(&Rollout) -> bool) -> Result<Rollout> {
        let read = async || self.cluster.client().rollout("shop").await.ok().filter(&is_reached);
        wait_for_some("the rollout's next state", LIMIT, read).await
    }

    /// Requires that `version` serves every request with `cookie`.
    async fn expect(&self, cookie: &str, version: &str) -> Result<()> {
        for _ in 0..15 {
            let (found, _) = self.get(cookie).await?;
            ensure!(found == version, "{found} served the request with {cookie}");
        }
        Ok(())
    }

    /// Returns the version that responds, and the persistence cookies that were set.
    async fn get(&self, cookie: &str) -> Result<(String, String)> {
        let mut stream = TcpStream::connect(self.cluster.nodes[0].host().socket(self.port)).await?;
        let request = format!(
            "GET / HTTP/1.1\r\nHost: shop.test\r\nCookie: {cookie}\r\nConnection: close\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        let values = |name: &str| -> Vec<_> {
            let fields = response.lines().filter_map(|line| line.split_once(": "));
            let named = fields.filter(|it| it.0.eq_ignore_ascii_case(name));
            named.filter_map(|it| it.1.split(';').next()).collect()
        };
        let version = values("x-version").pop().context(response.clone())?;
        Ok((version.to_owned(), values("set-cookie").join("; ")))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_good_canary_is_promoted_across_a_leader_change() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::three_nodes(&lab).await?, |_| {}).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    ensure!(!shop.cluster.apply(&shop.file).await?.applied);
    let (mut other, mut options) = (shop.file.clone(), ballast_client::ApplyOptions::default());
    (other["sites"][0]["spec"]["pool"], options.write.dry_run) = ("v2".into(), true);
    let plan = shop.cluster.client().apply_with(&other, &options).await?.value.plan;
    ensure!(plan.diagnostics.iter().any(|it| it.code == "rollout_ended"), "{plan:?}");
    // A backup can have a rollout from before this one.
    let finished =
        Rollout::new(RolloutSettings::new("v2"), "v1").with_state(RolloutState::Finished);
    other["sites"][0]["spec"]["rollout"] = json!(finished);
    let plan = shop.cluster.client().apply_with(&other, &options).await?.value.plan;
    ensure!(plan.diagnostics.iter().any(|it| it.code == "rollout_ended"), "{plan:?}");

    let leader = shop.cluster.leader().await?;
    shop.cluster.nodes[leader].sigkill()?;
    let load = shop.load((leader + 1) % 2);
    let rollout = shop.wait_until(|it| !it.state.is_active()).await?;
    ensure!(rollout.state == RolloutState::Promoted && rollout.step == 1, "{rollout:?}");
    ensure!(rollout.comparison.is_some_and(|it| it.canary.request_count >= 100), "{rollout:?}");
    ensure!(load.take().error_percent() == 0.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_canary_that_fails_or_is_slow_is_rolled_back_with_the_evidence() -> Result<()> {
    let lab = Lab::loopback()?;
    let shop = Shop::start(Cluster::one_node(&lab).await?, |it| it.failure_percent = 20.0).await?;
    shop.cluster.use_node(0).await?;
    let _load = shop.load(0);
    let arguments = ["rollout", "start", "shop", "v2", "--steps", "30", "--watch"];
    let error = shop.cluster.ctl().run(arguments).await.err().context("the command succeeded")?;
    ensure!(format!("{error:#}").contains("pool v2 was not promoted"), "{error:#}");
    let text = shop.cluster.ctl().run(["rollout", "status", "shop"]).await?;
    ensure!(text.starts_with("rolled back at step 1 of 1") && text.contains("0 (0.00%)"), "{text}");
    let status = shop.cluster.status().await?;
    ensure!(
        status.diagnostics.iter().any(|it| it.code == "rollout_rolled_back"),
        "{:?}",
        status.problems
    );

    shop.origins[1].change(|it| (it.failure_percent, it.service_ms) = (0.0, 300.0));
    shop.roll_out().await?;
    let rollout = shop.wait_until(|it| !it.state.is_active()).await?;
    let comparison = rollout.comparison.context("no evidence")?;
    ensure!(rollout.state == RolloutState::RolledBack, "{rollout:?}");
    ensure!(
        comparison.canary.error_count == 0
            && comparison.canary.average_us > comparison.stable.average_us
    );
    ensure!(text.contains("pool v2 had too many errors"), "{text}");
    let problems = shop.cluster.status().await?.problems;
    ensure!(problems.iter().any(|it| it.contains("its responses were too slow")), "{problems:?}");

    shop.control(RolloutAction::Finish).await?;
    shop.expect("a=b", "v1").await?;
    let status = shop.cluster.status().await?;
    ensure!(
        status.diagnostics.iter().all(|it| it.code != "rollout_rolled_back"),
        "{:?}",
        status.problems
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_canary_gets_no_clients_without_a_quorum_and_is_rolled_back_later() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::three_nodes(&lab).await?, |_| {}).await?;
    let monitor = json!({ "type": "http", "interval_ms": 1_000, "timeout_ms": 900, "fall": 2 });
    shop.file["monitors"] = json!([{ "name": "alive", "spec": monitor }]);
    shop.file["pools"][1]["spec"]["monitors"] = json!(["alive"]);
    shop.cluster.apply(&shop.file).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    shop.cluster.nodes[1..].iter_mut().try_for_each(Node::sigkill)?;
    shop.origins[1].change(|it| it.failure_percent = 100.0);
    wait_for("the canary to be down", LIMIT, async || {
        let status = shop.cluster.client_of(0).node_status().await;
        status.is_ok_and(|it| it.members.iter().any(|it| it.health == Health::Down))
    })
    .await?;
    for _ in 0..3 {
        shop.expect("a=b", "v1").await?;
    }
    shop.cluster.nodes[1..].iter_mut().try_for_each(Node::start)?;
    let is_reported =
        |it: &ClusterStatus| it.diagnostics.iter().any(|it| it.code == "rollout_canary_down");
    shop.cluster.wait_for_status("the rollback", LIMIT, is_reported).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_the_status_says_how_to_take_the_canary_out() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::three_nodes(&lab).await?, |_| {}).await?;
    shop.cluster.use_node(0).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    shop.cluster.nodes[1..].iter_mut().try_for_each(Node::sigkill)?;
    let is_reported =
        |it: &ClusterStatus| it.diagnostics.iter().any(|it| it.code == "rollout_frozen");
    shop.cluster.wait_for_status("the frozen rollout", LIMIT, is_reported).await?;
    shop.cluster.ctl().run(["member", "force-offline", "v2", "a", "--wait"]).await?;
    let status = shop.cluster.status().await?;
    ensure!(
        status.diagnostics.iter().all(|it| it.code != "site_unserved"),
        "{:?}",
        status.problems
    );
    shop.expect("a=b", "v1").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_canary_without_members_is_an_outage_for_a_route_that_uses_it() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let route = json!({ "name": "beta", "when": { "path": { "prefix": "/beta" } }, "action": { "pool": "v2" } });
    shop.file["sites"][0]["spec"]["routes"] = json!([route]);
    shop.file["pools"][1]["spec"]["members"] = json!([]);
    shop.cluster.apply(&shop.file).await?;
    shop.roll_out().await?;
    let is_reported =
        |it: &ClusterStatus| it.diagnostics.iter().any(|it| it.code == "site_unserved");
    shop.cluster.wait_for_status("the route's outage", LIMIT, is_reported).await?;
    ensure!(shop.cluster.client().rollout("shop").await?.state.is_active());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_step_begins_again_when_the_canary_is_edited() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    let count =
        |it: &Rollout| it.comparison.map(|it| it.stable.request_count + it.canary.request_count);
    wait_for("a request to be counted", LIMIT, async || {
        shop.get("a=b").await.is_ok()
            && shop.cluster.client().rollout("shop").await.is_ok_and(|it| count(&it) > Some(0))
    })
    .await?;
    shop.file["pools"][1]["spec"]["members"][0]["weight"] = 2.into();
    shop.cluster.apply(&shop.file).await?;
    shop.wait_until(|it| count(it) == Some(0)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_rollout_does_not_take_back_the_clients_of_an_aborted_one() -> Result<()> {
    let lab = Lab::loopback()?;
    let shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let (_, other_session) = shop.get("a=b").await?;
    let new_canary_client = async || {
        shop.roll_out().await?;
        let cookies = async || shop.get("a=b").await.ok().filter(|it| it.0 == "v2").map(|it| it.1);
        wait_for_some("a client of the canary", LIMIT, cookies).await
    };
    let first = new_canary_client().await?;
    // A cookie for the stable pool, as another route would set it, does not move the client.
    shop.expect(&format!("{other_session}; {first}"), "v2").await?;
    shop.control(RolloutAction::Abort).await?;
    let (version, second) = shop.get(&first).await?;
    ensure!(version == "v1" && !second.is_empty());
    let (mut merged, mut options) = (shop.file.clone(), ballast_client::ApplyOptions::default());
    (merged["sites"][0]["spec"]["pool"], options.write.dry_run) = ("v2".into(), true);
    let plan = shop.cluster.client().apply_with(&merged, &options).await?.value.plan;
    ensure!(plan.diagnostics.iter().any(|it| it.code == "rollout_bypassed"), "{plan:?}");
    new_canary_client().await?;
    shop.expect(&format!("{first}; {second}"), "v1").await?;
    // A client that was idle between the two attempts is divided like a new one.
    let is_stable = async || shop.get(&first).await.is_ok_and(|it| it.0 == "v1");
    wait_for("the idle client to reach the stable pool", LIMIT, is_stable).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_promotion_keeps_sessions_and_outlasts_a_routine_apply() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let (_, session) = shop.get("a=b").await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    for action in [RolloutAction::Pause, RolloutAction::Advance, RolloutAction::Advance] {
        shop.expect(&session, "v1").await?;
        shop.control(action).await?;
    }
    shop.cluster.use_node(0).await?;
    let history = shop.cluster.ctl().run(["history"]).await?;
    ensure!(
        history.contains("rollout start: pool v2") && history.contains("rollout pause"),
        "{history}"
    );
    let report = shop.cluster.apply(&shop.file).await?;
    ensure!(
        !report.applied && report.plan.diagnostics.iter().any(|it| it.code == "rollout_kept"),
        "{report:?}"
    );
    shop.expect(&session, "v1").await?;
    shop.expect("a=b", "v2").await?;
    let metric = r#"ballast_rollout_percent{site="shop",pool="v2",state="promoted"} 100"#;
    ensure!(shop.cluster.client().metrics().await?.contains(metric));

    let (mut next, mut options) = (shop.file.clone(), ballast_client::ApplyOptions::default());
    (next["pools"][0]["spec"]["members"][0]["port"], options.write.dry_run) = (1.into(), true);
    let plan = shop.cluster.client().apply_with(&next, &options).await?.value.plan;
    ensure!(plan.diagnostics.iter().any(|it| it.code == "rollout_pool_replaced"), "{plan:?}");

    let (_, new_session) = shop.get("a=b").await?;
    shop.file["sites"][0]["spec"]["pool"] = "v2".into();
    shop.cluster.apply(&shop.file).await?;
    ensure!(
        shop.cluster.client().rollout("shop").await.is_err_and(|it| it.code() == Some("not_found"))
    );
    shop.expect(&session, "v2").await?;
    shop.expect(&new_session, "v2").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_abort_outlasts_the_rollback_of_a_confirmed_commit() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    shop.control(RolloutAction::Advance).await?;
    shop.control(RolloutAction::Advance).await?;
    shop.file["sites"][0]["spec"]["domains"] = json!(["*", "shop.test"]);
    let (client, mut options) = (shop.cluster.client(), ballast_client::ApplyOptions::default());
    options.confirm_within_ms = Some(600_000);
    client.apply_with(&shop.file, &options).await?;
    shop.control(RolloutAction::Abort).await?;
    client.undo(client.unconfirmed().await?.first().context("no change waits")?.change).await?;
    let site = client.get::<ballast_model::SiteSpec>("shop").await?.spec;
    ensure!(site.pool == "v1" && site.domains == ["*"], "{site:?}");
    shop.wait_until(|it| it.state == RolloutState::Aborted).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_canary_without_an_available_member_gets_no_traffic() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let working = shop.file.clone();
    shop.file["monitors"] = json!([{ "name": "tcp", "spec": { "type": "tcp" } }]);
    let canary = &mut shop.file["pools"][1]["spec"];
    canary["monitors"] = json!(["tcp"]);
    canary["members"][0]["port"] = shop.cluster.nodes[0].host().free_port()?.into();
    shop.cluster.apply(&shop.file).await?;
    let load = shop.load(0);
    shop.roll_out().await?;
    let checked = |it: &Rollout| it.comparison.is_some_and(|it| it.duration_s >= 3);
    let rollout = shop.wait_until(|it| it.state != RolloutState::Preparing || checked(it)).await?;
    ensure!(rollout.state == RolloutState::Preparing, "{rollout:?}");
    ensure!(shop.roll_out().await.is_err());

    shop.cluster.apply(&working).await?;
    shop.wait_until(|it| it.state != RolloutState::Preparing).await?;
    shop.control(RolloutAction::Abort).await?;
    shop.expect("a=b", "v1").await?;
    ensure!(load.take().error_percent() == 0.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_to_an_earlier_configuration_aborts_the_rollout() -> Result<()> {
    let lab = Lab::loopback()?;
    let shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let to = shop.cluster.apply(&shop.file).await?.index;
    for advance_count in [0, 2] {
        shop.roll_out().await?;
        shop.wait_until(|it| it.state == RolloutState::Running).await?;
        for _ in 0..advance_count {
            shop.control(RolloutAction::Advance).await?;
        }
        let (wanted, client) =
            (RollbackRequest { to, ..RollbackRequest::default() }, shop.cluster.client());
        client.roll_back(&wanted, None, &WriteOptions::new().wait_applied()).await?;
        ensure!(client.rollout("shop").await?.state == RolloutState::Aborted);
        shop.expect("a=b", "v1").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_abort_does_not_return_to_a_pool_without_members() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    shop.control(RolloutAction::Advance).await?;
    shop.control(RolloutAction::Advance).await?;
    shop.file["pools"][0]["spec"]["members"] = json!([]);
    shop.cluster.apply(&shop.file).await?;
    wait_for_some("the status to report the empty pool", LIMIT, async || {
        let nodes = shop.cluster.status().await.ok()?.nodes.into_iter();
        nodes.filter_map(|it| it.status).flat_map(|it| it.pool_outages).find(|it| it.pool == "v1")
    })
    .await?;
    let error = shop.control(RolloutAction::Abort).await.err().context("the abort succeeded")?;
    ensure!(error.to_string().contains("no member is available"), "{error}");
    shop.expect("a=b", "v2").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_canary_takes_all_clients_while_the_stable_pool_is_down() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.roll_out().await?;
    shop.wait_until(|it| it.state == RolloutState::Running).await?;
    shop.file["pools"][0]["spec"]["members"] = json!([]);
    shop.cluster.apply(&shop.file).await?;
    shop.expect("a=b", "v2").await?;
    let has_outage = |it: &ClusterStatus| {
        it.nodes.iter().flat_map(|it| &it.status).any(|it| !it.pool_outages.is_empty())
    };
    let status = shop.cluster.wait_for_status("the empty pool", LIMIT, has_outage).await?;
    ensure!(
        status.diagnostics.iter().all(|it| it.code != "site_unserved"),
        "{:?}",
        status.problems
    );
    ensure!(
        status.diagnostics.iter().any(|it| it.code == "rollout_stable_down"),
        "{:?}",
        status.problems
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_protected_site_is_not_rolled_out_to_containers_that_another_pool_serves() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let url = format!("unix://{}/engine.sock", shop.cluster.nodes[0].host().dir()?.display());
    let sites = json!({ "domains": ["*.test"], "virtual_servers": ["http"] });
    let services = json!({ "services": [{ "source": "engine", "service": "shop2" }] });
    shop.file["discovery_sources"] =
        json!([{ "name": "engine", "spec": { "type": "docker", "url": url, "sites": sites } }]);
    shop.file["pools"] =
        json!([{ "name": "v2", "spec": services }, { "name": "public", "spec": services }]);
    shop.file["sites"][0]["spec"]["protections"] =
        json!([{ "name": "office", "allow_sources": ["192.0.2.0/24"] }]);
    shop.cluster.apply(&shop.file).await?;
    let refusal = format!("{:?}", shop.roll_out().await.err().context("it has started")?);
    ensure!(refusal.contains("pool public selects too"), "{refusal}");
    shop.file["pools"][1]["spec"]["services"][0]["service"] = "other".into();
    let mut options = ballast_client::ApplyOptions::default();
    options.confirm_within_ms = Some(600_000);
    let change = shop.cluster.client().apply_with(&shop.file, &options).await?.value.index;
    ensure!(shop.roll_out().await.is_err(), "a rollback would return the service to that pool");
    shop.cluster.client().confirm(change).await?;
    shop.roll_out().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollout_needs_a_canary_and_a_stable_pool_whose_changes_are_confirmed() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.cluster.use_node(0).await?;
    let mut options = ballast_client::ApplyOptions::default();
    options.confirm_within_ms = Some(600_000);
    shop.file["pools"][1]["spec"]["members"][0]["weight"] = 2.into();
    let mut moved = shop.file.clone();
    (moved["pools"][0]["name"], moved["sites"][0]["spec"]["pool"]) = ("v0".into(), "v0".into());
    for file in [&shop.file, &moved] {
        let change = shop.cluster.client().apply_with(file, &options).await?.value.index;
        let refusal = format!("{:?}", shop.roll_out().await.err().context("it has started")?);
        ensure!(refusal.contains("confirm that change first"), "{refusal}");
        shop.cluster.ctl().run(["confirm", &change.to_string()]).await?;
    }
    shop.roll_out().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_preview_of_a_restore_warns_of_a_return_to_an_empty_pool() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    shop.cluster.use_node(0).await?;
    let directory = shop.cluster.operator().dir()?;
    let [passphrase, backup] =
        ["passphrase", "lb.age"].map(|it| directory.join(it).display().to_string());
    std::fs::write(&passphrase, "correct horse battery\n")?;
    shop.cluster.ctl().run(["backup", "create", &backup, "--passphrase-file", &passphrase]).await?;
    (shop.file["sites"][0]["spec"]["pool"], shop.file["pools"][0]["spec"]) =
        ("v2".into(), json!({}));
    shop.cluster.apply(&shop.file).await?;
    let restore =
        ["restore", &backup, "--passphrase-file", &passphrase, "--only", "sites", "--dry-run"];
    let preview = shop.cluster.ctl().run(restore).await?;
    ensure!(preview.contains("pool v1 has no members"), "{preview}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollout_needs_an_outage_rule_to_test_both_pools() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, |_| {}).await?;
    let [old, new] = ["v1", "v2"].map(|pool| json!({ "pool_down": { "pool": pool } }));
    for (when, starts) in [(old.clone(), false), (json!({ "all": [old, new] }), true)] {
        let action = json!({ "redirect": { "status": 302, "host": "status.test" } });
        shop.file["sites"][0]["spec"]["routes"] =
            json!([{ "name": "outage", "when": when, "action": action }]);
        shop.cluster.apply(&shop.file).await?;
        let (mut moved, mut options) = (shop.file.clone(), ballast_client::ApplyOptions::default());
        (moved["sites"][0]["spec"]["pool"], options.write.dry_run) = ("v2".into(), true);
        let plan = shop.cluster.client().apply_with(&moved, &options).await?.value.plan;
        ensure!(
            plan.diagnostics.iter().any(|it| it.code == "pool_down_outdated") != starts,
            "{plan:?}"
        );
        let started = shop.roll_out().await;
        ensure!(
            started.is_ok() == starts && (starts || format!("{started:?}").contains("pool_down")),
            "{started:?}"
        );
    }
    Ok(())
}
