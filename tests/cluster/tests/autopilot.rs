//! Adaptive balancing and the digital twin, with real nodes and members that queue.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_model::adaptive::WeightCause;
use ballast_model::simulation::{
    PoolTuning, PredictionState, SimulationRequest, TuneRequest, Uncertainty, Verdict,
};
use ballast_model::{Algorithm, NodeRole, PoolSpec};
use ballast_test_support::queueing::{Behavior, Generator, QueueingOrigin};
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, NodeOptions, wait_for};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(90);

fn origins(behaviors: &[Behavior]) -> Result<Vec<QueueingOrigin>> {
    behaviors
        .iter()
        .map(|it| Ok(QueueingOrigin::start(([127, 0, 0, 1], 0).into(), it.clone())?))
        .collect()
}

fn members(origins: &[QueueingOrigin]) -> Vec<Value> {
    let member = |(origin, number): (&QueueingOrigin, u32)| json!({ "name": format!("m{number}"), "address": origin.address.ip(), "port": origin.address.port() });
    origins.iter().zip(1..).map(member).collect()
}

/// Returns the port.
async fn serve(cluster: &Cluster, name: &str, protocol: &str, pool: Value) -> Result<u16> {
    let port = cluster.nodes[0].host().free_port()?;
    let server =
        json!({ "protocol": protocol, "addresses": ["0.0.0.0"], "ports": [port], "pool": name });
    let declaration = json!({ "pools": [{ "name": name, "spec": pool }], "virtual_servers": [{ "name": name, "spec": server }] });
    cluster.apply(&declaration).await?;
    Ok(port)
}

fn target(cluster: &Cluster, node: usize, port: u16) -> SocketAddr {
    cluster.nodes[node].host().socket(port)
}

async fn wait_for_cause(
    cluster: &Cluster,
    pool: &str,
    member: usize,
    cause: WeightCause,
) -> Result<()> {
    wait_for(&format!("member {member} of {pool} to be {cause:?}"), LIMIT, async || {
        let nodes = cluster.status().await.map(|it| it.nodes).unwrap_or_default();
        let mut pools =
            nodes.into_iter().filter_map(|it| it.status).flat_map(|it| it.adaptive_pools);
        pools
            .any(|it| it.pool == pool && it.members.get(member).is_some_and(|it| it.cause == cause))
    })
    .await
}

/// The part of the next 400 requests that the first member gets.
async fn first_share(origins: &[QueueingOrigin]) -> Result<f64> {
    let counts = || {
        (origins[0].request_count(), origins.iter().map(QueueingOrigin::request_count).sum::<u64>())
    };
    let before = counts();
    wait_for("more requests", LIMIT, async || counts().1 >= before.1 + 400).await?;
    let after = counts();
    Ok((after.0 - before.0) as f64 / (after.1 - before.1) as f64)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_slow_and_loaded_members_get_less_and_are_explained() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    cluster.use_node(0).await?;
    let healthy = Behavior { variation: 0.2, ..Behavior::new(16, 20.0) };
    let reporting = |load: f64| Behavior {
        header: Some(format!("endpoint-load-metrics: TEXT cpu_utilization={load}")),
        ..healthy.clone()
    };
    let pools = [
        (
            "failing",
            "http",
            Behavior { failure_percent: 100.0, ..healthy.clone() },
            healthy.clone(),
        ),
        ("slow", "tcp", Behavior { service_ms: 300.0, ..healthy.clone() }, healthy.clone()),
        ("loaded", "http", reporting(0.95), reporting(0.2)),
    ];
    let mut running = Vec::new();
    for (name, protocol, first, other) in pools {
        let origins = origins(&[first, other.clone(), other])?;
        let port = serve(
            &cluster,
            name,
            protocol,
            json!({ "algorithm": "adaptive", "members": members(&origins) }),
        )
        .await?;
        running.push((
            origins,
            Generator::start(target(&cluster, 0, port), 120.0, protocol == "http", 1),
        ));
    }
    wait_for_cause(&cluster, "failing", 0, WeightCause::Failing).await?;
    wait_for_cause(&cluster, "slow", 0, WeightCause::Slow).await?;
    wait_for_cause(&cluster, "loaded", 0, WeightCause::Loaded).await?;
    let shares = tokio::try_join!(first_share(&running[0].0), first_share(&running[1].0))?;
    ensure!(shares.0 > 0.0 && shares.0 < 0.12 && shares.1 < 0.15, "{shares:?}");

    let status = cluster.status().await?;
    ensure!(
        status.diagnostics.iter().any(|it| it.code == "adaptive_member_failing"),
        "{:?}",
        status.problems
    );
    let text = cluster.ctl().run(["autopilot", "status", "failing"]).await?;
    ensure!(text.contains("× its share: 100% errors since"), "{text}");
    let metrics = cluster.client().metrics().await?;
    ensure!(
        metrics
            .contains(r#"ballast_adaptive_member_weight_ratio{pool="failing",member="m1"} 0.02"#),
        "{metrics}"
    );

    // Frozen weights outlast the member's recovery, and a recompilation of the pool.
    cluster.ctl().run(["autopilot", "freeze", "failing"]).await?;
    running[0].0[0].change(|it| it.failure_percent = 0.0);
    let share = first_share(&running[0].0).await?;
    ensure!(share < 0.12, "{share}");
    cluster.ctl().run(["autopilot", "unfreeze", "failing"]).await?;
    wait_for_cause(&cluster, "failing", 0, WeightCause::Typical).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_is_predicted_from_all_nodes_and_kept_only_if_it_holds() -> Result<()> {
    let lab = Lab::loopback()?;
    let traffic = || NodeOptions::new(NodeRole::Traffic);
    let nodes = [("a", traffic()), ("b", traffic()), ("c", NodeOptions::new(NodeRole::Witness))];
    let mut cluster = Cluster::form(&lab, &nodes, |_| ()).await?;
    // Long service times, so that a busy test machine adds little to them.
    let fast = Behavior { variation: 0.5, ..Behavior::new(16, 150.0) };
    let origins =
        origins(&[Behavior { workers: 6, ..fast.clone() }, fast.clone(), fast.clone(), fast])?;
    let mut pool = json!({ "algorithm": "random", "members": members(&origins) });
    serve(&cluster, "off", "http", pool.clone()).await?;
    pool["record_timings"] = true.into();
    let port = serve(&cluster, "web", "http", pool).await?;
    let (client, question) = (cluster.client_of(2).clone(), SimulationRequest::default());
    ensure!(
        client.simulate("off", &question).await?.uncertainty == Some(Uncertainty::RecordingOff)
    );
    ensure!(
        client.simulate("web", &question).await?.uncertainty == Some(Uncertainty::TooFewRequests)
    );
    let unknown = SimulationRequest { drain: vec!["m9".to_owned()], ..question.clone() };
    ensure!(client.simulate("web", &unknown).await.is_err_and(|it| it.code() == Some("invalid")));

    let loads =
        [0, 1].map(|node| Generator::start(target(&cluster, node, port), 65.0, true, node as u64));
    wait_for("a recording", LIMIT, async || loads.iter().all(|load| load.count() > 750)).await?;
    cluster.use_node(2).await?;
    // On a busy test machine, the twin may need more requests before it can tell.
    let overload = async || {
        let report = cluster.ctl().json(&["simulate", "web", "--traffic", "3"]).await.ok()?;
        (report["verdict"] == Verdict::Overloaded.as_str()
            && report["members"][0]["is_known"] == true)
            .then_some(report)
    };
    let report = wait_for_some("the prediction of an overload", LIMIT, overload).await?;
    let recorded = &report["recorded"];
    let rate_per_s = recorded["request_count"]
        .as_f64()
        .zip(recorded["duration_s"].as_f64())
        .map(|(count, time_s)| count / time_s);
    ensure!(rate_per_s > Some(100.0), "both nodes are included: {recorded}");
    let workers = report["members"][0]["concurrency"].as_f64().context("a capacity")?;
    ensure!((5.0..=7.0).contains(&workers), "{report}");

    let tuning = |settings| TuneRequest { settings, verify_s: 5 };
    let request = tuning(PoolTuning { connection_limit: Some(100), ..PoolTuning::default() });
    let harmful = tuning(PoolTuning { connection_limit: Some(1), ..PoolTuning::default() });
    ensure!(client.tune("web", &harmful).await.is_err_and(|it| it.code() == Some("not_able")));
    let outcome = async |change| {
        let find = async || {
            let mut all = client.predictions("web").await.ok()?.predictions.into_iter();
            all.find(|it| it.change == change && it.state != PredictionState::Verifying)
        };
        wait_for_some("the verification", LIMIT, find).await
    };
    let least = TuneRequest {
        settings: PoolTuning {
            algorithm: Some(Algorithm::LeastConnections),
            ..PoolTuning::default()
        },
        verify_s: 5,
    };
    // A pause of the test machine rightly causes a rollback.
    let confirm = async || {
        let change = client.tune("web", &least).await.ok()?.change;
        outcome(change).await.ok().filter(|it| it.state == PredictionState::Confirmed)
    };
    wait_for_some("a confirmed change", LIMIT, confirm).await?;
    let change =
        wait_for_some("another change", LIMIT, async || client.tune("web", &request).await.ok())
            .await?
            .change;
    // The twin could not foresee this.
    origins.iter().for_each(|origin| origin.change(|it| it.failure_percent = 30.0));
    let undone = outcome(change).await?;
    ensure!(undone.state == PredictionState::RolledBack, "{undone:?}");
    let spec = client.get_fresh::<PoolSpec>("web").await?.spec;
    ensure!(
        (spec.algorithm, spec.members[0].connection_limit) == (Algorithm::LeastConnections, None)
    );
    ensure!(client.unconfirmed().await?.is_empty());

    let state = async || client.predictions("web").await.map(|it| it.scored_count);
    ensure!(state().await? >= 1);
    cluster.nodes[2].restart(LIMIT).await?;
    wait_for("the score to outlast a restart", LIMIT, async || {
        state().await.is_ok_and(|count| count >= 1)
    })
    .await
}
