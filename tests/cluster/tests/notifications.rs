//! Notifiers on real clusters, with a webhook receiver.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_model::Kind;
use ballast_model::status::ClusterStatus;
use ballast_test_support::{Cluster, Lab, Load, LoadOptions, Origin, WebhookReceiver};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(90);

fn notifier(name: &str, url: &str) -> Value {
    json!({ "name": name, "spec": { "webhook": { "url": url }, "group_wait_s": 3 } })
}

/// A monitored pool with one member, which belongs to the team of the same name.
fn pool(name: &str, origin: &Origin) -> Value {
    let member =
        json!({ "name": "m", "address": origin.http().ip(), "port": origin.http().port() });
    json!({
        "name": name, "labels": { "team": name },
        "spec": { "members": [member], "monitors": ["alive"] },
    })
}

fn monitor() -> Value {
    let spec =
        json!({ "type": "tcp", "interval_ms": 1_000, "timeout_ms": 900, "rise": 1, "fall": 2 });
    json!({ "name": "alive", "labels": { "shared": "true" }, "spec": spec })
}

fn has_problem(status: &ClusterStatus, code: &str) -> bool {
    status.diagnostics.iter().any(|it| it.code == code)
}

/// Waits until the node at `index` sends, and the notifier `all` has `open_count` open problems and nothing pending.
async fn wait_for_sender(cluster: &Cluster, index: usize, open_count: u64) -> Result<()> {
    let is_settled = |status: &ClusterStatus| {
        let node = status.nodes.iter().find(|it| it.name == cluster.nodes[index].name());
        let mut notifiers = node.iter().flat_map(|it| &it.status).flat_map(|it| &it.notifiers);
        notifiers.any(|it| it.name == "all" && (it.open_count, it.pending_count) == (open_count, 0))
    };
    cluster.wait_for_status("the sender to settle", LIMIT, is_settled).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_sends_each_problem_once_and_a_team_gets_only_its_own() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut web = Origin::start(&lab.host("web", 21)?).await?;
    let mut payroll = Origin::start(&lab.host("payroll", 22)?).await?;
    let client = lab.host("client", 31)?;
    let receiver = WebhookReceiver::start(&client)?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let mut of_team = notifier("web", &receiver.url("/web"));
    of_team["spec"]["scope"] = json!(["team=web"]);
    let pools = [pool("web", &web), pool("payroll", &payroll)];
    let notifiers = [notifier("all", &receiver.url("/all")), of_team];
    cluster
        .apply(&json!({ "monitors": [monitor()], "pools": pools, "notifiers": notifiers }))
        .await?;
    wait_for_sender(&cluster, 0, 0).await?;

    payroll.kill()?;
    receiver.wait_for_event("/all", "problem member_down payroll").await?;
    web.kill()?;
    for path in ["/all", "/web"] {
        receiver.wait_for_event(path, "problem member_down web").await?;
    }
    web.resume().await?;
    for path in ["/all", "/web"] {
        receiver.wait_for_event(path, "recovery member_down web").await?;
    }
    let of_web = ["problem member_down web from node-1", "recovery member_down web from node-1"];
    assert_eq!(receiver.events("/web"), of_web);
    let of_payroll = "problem member_down payroll from node-1";
    assert_eq!(receiver.events("/all"), [of_payroll, of_web[0], of_web[1]]);
    ensure!(!json!(receiver.documents("/web")).to_string().contains("payroll"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn healthy_traffic_and_a_silence_send_nothing_and_a_restart_repeats_nothing() -> Result<()> {
    let lab = Lab::loopback()?;
    let web = Origin::start(&lab.host("web", 21)?).await?;
    let mut spare = Origin::start(&lab.host("spare", 22)?).await?;
    let client = lab.host("client", 31)?;
    let receiver = WebhookReceiver::start(&client)?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let front = cluster.nodes[0].host().socket(cluster.nodes[0].host().free_port()?);
    let server = json!({ "protocol": "http", "addresses": [front.ip()], "ports": [front.port()], "pool": "web" });
    let declaration = json!({
        "monitors": [monitor()], "pools": [pool("web", &web), pool("spare", &spare)],
        "virtual_servers": [{ "name": "web", "spec": server }],
        "notifiers": [notifier("all", &receiver.url("/all"))],
    });
    cluster.apply(&declaration).await?;
    wait_for_sender(&cluster, 0, 0).await?;
    // At this rate, the requests take longer than the notifier waits.
    let options = LoadOptions { rate: Some(100.0), ..LoadOptions::new(format!("http://{front}/")) };
    let mut load = Load::start(&client, &options).await?;
    load.wait_for_requests(600).await?;
    drop(load);
    assert_eq!(receiver.events("/all"), [""; 0]);

    cluster.use_node(0).await?;
    cluster.ctl().run(["notifier", "silence", "all", "--for", "1h"]).await?;
    spare.kill()?;
    cluster.wait_for_status("the problem", LIMIT, |it| has_problem(it, "member_down")).await?;
    let mut load = Load::start(&client, &options).await?;
    load.wait_for_requests(600).await?;
    drop(load);
    assert_eq!(receiver.events("/all"), [""; 0]);
    cluster.ctl().run(["notifier", "unsilence", "all"]).await?;
    wait_for_sender(&cluster, 0, 1).await?;
    cluster.nodes[0].restart(LIMIT).await?;
    cluster.wait_for_status("the problem", LIMIT, |it| has_problem(it, "member_down")).await?;
    wait_for_sender(&cluster, 0, 1).await?;
    spare.resume().await?;
    receiver.wait_for_event("/all", "recovery").await?;
    assert_eq!(
        receiver.events("/all"),
        ["problem member_down spare from node-1", "recovery member_down spare from node-1"]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_receiver_is_a_problem_and_is_retried_from_every_node() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut web = Origin::start(&lab.host("web", 21)?).await?;
    let receiver = WebhookReceiver::start(&lab.host("receiver", 31)?)?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let mut all = notifier("all", &receiver.url("/hunter2-token"));
    all["spec"]["webhook"]["format"] = "wecom".into();
    all["labels"] = json!({ "shared": "true" });
    receiver.reject_with(Some((200, r#"{"errcode":93000,"errmsg":"invalid url /hunter2-token"}"#)));
    let pools = [pool("web", &web)];
    cluster.apply(&json!({ "monitors": [monitor()], "pools": pools, "notifiers": [all] })).await?;
    cluster.use_node(0).await?;
    let refused =
        cluster.ctl().run(["notifier", "test", "all"]).await.err().context("it passed")?;
    ensure!(format!("{refused:#}").contains(r#"93000,"errmsg":"invalid url /***"#), "{refused:#}");

    web.kill()?;
    let status = cluster
        .wait_for_status("a problem", LIMIT, |it| has_problem(it, "notifier_failing"))
        .await?;
    let problems = status.problems.join("\n");
    ensure!(problems.contains("93000") && !problems.contains("hunter2"), "{problems}");
    // The receiver's response may quote what was sent about other teams.
    let spec = serde_json::from_value(json!({ "role": "viewer", "scope": ["team=web"] }))?;
    let wait = ballast_client::WriteOptions::new().wait_applied();
    let token =
        cluster.client().create_token(&ballast_model::Draft::new("web", spec), &wait).await?;
    let team = cluster.nodes[0].client(ballast_client::Trust::Insecure)?;
    team.set_bearer(Some(token.value.secret));
    let seen = serde_json::to_string(&team.status().await?)?;
    ensure!(seen.contains("notifier_failing") && !seen.contains("errcode"), "{seen}");
    for node in &cluster.nodes {
        let log = node.log();
        ensure!(log.contains("cannot send a notification") && !log.contains("hunter2"), "{log}");
    }

    receiver.reject_with(None);
    wait_for_sender(&cluster, 0, 1).await?;
    ensure!(!has_problem(&cluster.status().await?, "notifier_failing"));
    let [document] = &receiver.documents("/hunter2-token")[..] else {
        anyhow::bail!("{:?}", receiver.documents("/hunter2-token"));
    };
    ensure!(document["text"]["content"].to_string().contains("[WARNING]"), "{document}");
    cluster.ctl().run(["notifier", "test", "all"]).await?;
    let shown = cluster.ctl().run(["get", "notifier", "all"]).await?;
    ensure!(shown.contains("wecom") && shown.contains("open problems  1"), "{shown}");
    let metrics = cluster.client().metrics().await?;
    for result in ["sent", "failed"] {
        let series =
            format!("ballast_notifications_total{{notifier=\"all\",result=\"{result}\"}} ");
        let count = metrics.lines().find_map(|it| it.strip_prefix(&series));
        ensure!(count.is_some_and(|it| it != "0"), "{series}{count:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_are_never_shown_and_survive_an_update_and_a_restore() -> Result<()> {
    let lab = Lab::loopback()?;
    let receiver = WebhookReceiver::start(&lab.host("receiver", 31)?)?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let declare = |webhook: Value| json!({ "notifiers": [{ "name": "pager", "spec": { "enabled": false, "webhook": webhook } }] });
    let url = receiver.url("/hunter2/v2/enqueue");
    let complete =
        declare(json!({ "format": "pagerduty", "url": url, "routing_key": "hunter2-key" }));
    let mut shown = json!(cluster.apply(&complete).await?).to_string();
    let stored = cluster.client().get_value(Kind::Notifier, "pager").await?;
    for unchanged in [complete, declare(json!({ "format": "pagerduty" }))] {
        cluster.apply(&unchanged).await?;
        assert_eq!(cluster.client().get_value(Kind::Notifier, "pager").await?, stored);
    }
    let moved = declare(json!({ "format": "pagerduty", "url": receiver.url("/elsewhere") }));
    let refused = cluster.apply(&moved).await.err().context("the key follows the URL")?;
    ensure!(format!("{refused:?}").contains("routing_key"), "{refused:?}");

    cluster.use_node(0).await?;
    for command in
        [&["export"][..], &["history", "-o", "json"], &["get", "notifiers", "-o", "json"]]
    {
        shown += &cluster.ctl().run(command).await?;
    }
    ensure!(shown.contains("pagerduty") && !shown.contains("hunter2"), "{shown}");

    let folder = cluster.operator().dir()?;
    let [backup, passphrase] =
        ["lb.age", "passphrase"].map(|it| folder.join(it).display().to_string());
    std::fs::write(&passphrase, "correct horse battery\n")?;
    cluster.ctl().run(["backup", "create", &backup, "--passphrase-file", &passphrase]).await?;
    cluster.sigkill_all()?;
    let new_lab = Lab::loopback()?;
    let new = Cluster::one_node(&new_lab).await?;
    new.use_node(0).await?;
    new.ctl()
        .run(["restore", &backup, "--passphrase-file", &passphrase, "--wait", "--yes"])
        .await?;
    new.ctl().run(["notifier", "test", "pager"]).await?;
    let documents = receiver.documents("/hunter2/v2/enqueue");
    let sent: Vec<_> =
        documents.iter().map(|it| json!([it["event_action"], it["routing_key"]])).collect();
    assert_eq!(sent, [json!(["trigger", "hunter2-key"]), json!(["resolve", "hunter2-key"])]);
    Ok(())
}
