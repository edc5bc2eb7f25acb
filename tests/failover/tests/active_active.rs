//! Two groups, each at home on another node: traffic on both, and either node carries all of it alone.

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::{
    Draft, Failback, NodeRole, Persistence, Protocol, TrafficGroupSpec, VirtualServerSpec,
};
use ballast_test_support::{NodeOptions, process, wait_for};
use ballast_tests_failover::{LIMIT, PORT, VRID, World};

use crate::serving_listeners::nft;
use crate::serving_replies::patient_client;

const GROUPS: [(&str, u8); 2] = [("one", 100), ("two", 101)];

async fn active_active(failback: Failback) -> Result<World> {
    with_groups(World::start(3).await?, failback).await
}

/// Without a witness, so that a node cannot catch up while it cannot connect to the other.
async fn pair() -> Result<World> {
    let pair = ["node-1", "node-2"].map(|name| (name, NodeOptions::new(NodeRole::Traffic)));
    with_groups(World::with_nodes(&pair, 1).await?, Failback { enabled: true, delay_s: 8 }).await
}

async fn with_groups(world: World, failback: Failback) -> Result<World> {
    for (index, (name, last)) in GROUPS.into_iter().enumerate() {
        let vrid = VRID + u8::try_from(index)?;
        let mut group = TrafficGroupSpec::new(vrid, [world.address(last).into()]);
        let names = ["node-1", "node-2"];
        group.nodes = vec![names[index].to_owned(), names[1 - index].to_owned()];
        group.failback = failback;
        world.put_group(name, group).await?;
    }
    Ok(world)
}

/// A request that brings `cookie`; the origin that answered, and the cookie that was set.
async fn ask(world: &World, last: u8, cookie: Option<&str>) -> Result<(String, Option<String>)> {
    let mut curl = world.client.command("curl");
    curl.args(["--silent", "--show-error", "--fail", "--max-time", "5", "--include"]);
    if let Some(cookie) = cookie {
        curl.args(["--header", &format!("Cookie: {cookie}")]);
    }
    curl.arg(format!("http://{}:{PORT}/", world.address(last)));
    let output = process::run(curl, LIMIT).await?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let field = |name: &str| {
        let mut lines = text.lines().filter_map(|line| line.split_once(": "));
        lines.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned())
    };
    let cookie = field("set-cookie").and_then(|value| Some(value.split(';').next()?.to_owned()));
    Ok((field("x-origin").context("no x-origin")?, cookie))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn either_node_carries_both_groups_and_a_cookie_finds_its_member() -> Result<()> {
    let mut world = active_active(Failback { enabled: true, delay_s: 0 }).await?;
    let any = std::net::Ipv4Addr::UNSPECIFIED;
    let mut server = VirtualServerSpec::new(Protocol::Http, (any, PORT).into(), "web");
    server.persistence = Persistence::Cookie { name: "member".to_owned(), ttl_s: 0 };
    let wait = WriteOptions::new().wait_applied();
    world.cluster.client().put(&Draft::new("web", server), &wait).await?;
    for victim in [0, 1] {
        for (index, (_, last)) in GROUPS.into_iter().enumerate() {
            world.wait_for_holder(world.address(last), index).await?;
        }
        let mut clients = Vec::new();
        for (_, last) in GROUPS {
            for _ in 0..4 {
                let (origin, cookie) = ask(&world, last, None).await?;
                clients.push((last, origin, cookie.context("no cookie was set")?));
            }
        }
        world.cluster.nodes[victim].sigkill()?;
        for (_, last) in GROUPS {
            world.wait_for_holder(world.address(last), 1 - victim).await?;
        }
        for (last, origin, cookie) in &clients {
            let (now, _) = ask(&world, *last, Some(cookie)).await?;
            ensure!(now == *origin, "{cookie}: {origin} before, {now} after");
        }
        world.bring_back(victim).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_failback_a_returning_node_takes_nothing() -> Result<()> {
    let mut world = active_active(Failback::default()).await?;
    let (one, two) = (world.address(100), world.address(101));
    world.wait_for_one_holder(one).await?;
    let victim = world.wait_for_one_holder(two).await?;
    world.cluster.nodes[victim].sigkill()?;
    world.wait_for_holder(one, 1 - victim).await?;
    world.wait_for_holder(two, 1 - victim).await?;
    world.bring_back(victim).await?;
    let probe = world.probe(two).await?;
    probe.wait_for_answers(400, LIMIT).await?;
    ensure!(world.holders(one)? == [1 - victim] && world.holders(two)? == [1 - victim]);
    Ok(())
}

/// As after `ufw enable && systemctl reload ballast`: the node's own connections work, and nothing else arrives.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_reloaded_behind_a_new_firewall_gives_up_its_group() -> Result<()> {
    let mut world = active_active(Failback { enabled: true, delay_s: 0 }).await?;
    let any = std::net::Ipv4Addr::UNSPECIFIED;
    let server = VirtualServerSpec::new(Protocol::Http, (any, PORT).into(), "web");
    let wait = WriteOptions::new().wait_applied();
    world.cluster.client().put(&Draft::new("web", server), &wait).await?;
    let (addresses, mut probes) = (GROUPS.map(|(_, last)| world.address(last)), Vec::new());
    for (index, address) in addresses.into_iter().enumerate() {
        world.wait_for_holder(address, index).await?;
        probes.push(patient_client(&world.client, address).await?);
    }
    // Connection tracking starts first. It would otherwise take the heartbeat's connection for a new one, and drop it.
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let (operator, node) = (world.cluster.operator().ip(), world.cluster.nodes[0].host());
    // The test's operator may use the API. Connection tracking would take an advertisement for a reply.
    let rules =
        ["iif lo", &format!("ip saddr {operator}"), "meta l4proto != 112 ct state established"];
    let rules = rules.map(|it| format!("add rule inet t c {it} accept"));
    nft(node, &format!("{chain}; {}", rules.join("; "))).await?;
    // The listeners are tested every 2 s.
    probes[0].wait_for_answers(100, LIMIT).await?;
    nft(node, "add chain inet t c { policy drop; }").await?;
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    ensure!(world.holders(addresses[1])? == [1], "the reload has made a second owner");
    world.wait_for_holder(addresses[0], 1).await?;
    probes[0].wait_for_answers(20, LIMIT).await?;

    let rule = format!(
        "add rule inet t c tcp dport != {PORT} accept; add rule inet t c meta l4proto != tcp accept"
    );
    nft(world.cluster.nodes[0].host(), &rule).await?;
    let refuses = async || {
        let error = world.cluster.client_of(1).fail_over(GROUPS[1].0, None).await.err();
        error.is_some_and(|it| it.to_string().contains("--to node-1"))
    };
    wait_for("a refusal to move the other group to the closed port", LIMIT, refuses).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_receives_no_advertisements_gives_back_the_group_that_it_took() -> Result<()> {
    let world = active_active(Failback { enabled: true, delay_s: 0 }).await?;
    let address = world.address(GROUPS[1].1);
    world.wait_for_holder(address, 1).await?;
    let [deaf, other] = [0, 1].map(|index| world.cluster.nodes[index].host());
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let sources =
        format!("{{ {}, {} }}", other.ip(), other.cluster_ip().context("it has two networks")?);
    nft(deaf, &format!("{chain}; add rule inet t c ip saddr {sources} drop")).await?;
    wait_for("a second owner", LIMIT, async || deaf.holds(address.into()).unwrap_or(false)).await?;
    nft(deaf, "flush chain inet t c; add rule inet t c meta l4proto 112 drop").await?;
    world.wait_for_problem("takeover_waits", true).await?;
    world.wait_for_holder(address, 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_reaches_nothing_releases_the_addresses_that_another_has() -> Result<()> {
    let world = active_active(Failback { enabled: true, delay_s: 0 }).await?;
    let (address, any) = (world.address(GROUPS[0].1), std::net::Ipv4Addr::UNSPECIFIED);
    let server = VirtualServerSpec::new(Protocol::Http, (any, PORT).into(), "web");
    world
        .cluster
        .client()
        .put(&Draft::new("web", server), &WriteOptions::new().wait_applied())
        .await?;
    world.wait_for_holder(address, 0).await?;
    let probe = patient_client(&world.client, address).await?;
    let host = world.cluster.nodes[0].host();
    let chains = ["input", "output"].map(|it| {
        format!("add chain inet t {it} {{ type filter hook {it} priority 0; policy drop; }}")
    });
    nft(host, &format!("add table inet t; {}", chains.join("; "))).await?;
    let has_released = async || {
        GROUPS.iter().all(|(_, last)| world.holders(world.address(*last)).is_ok_and(|it| it == [1]))
    };
    wait_for("one owner", LIMIT * 3, has_released).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    world.expect_sole_holder(&[address.into()], 1).await?;
    nft(host, "delete table inet t").await?;
    world.wait_for_holder(address, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_restarts_behind_a_firewall_takes_no_group() -> Result<()> {
    let mut world = active_active(Failback { enabled: true, delay_s: 0 }).await?;
    world.wait_for_holder(world.address(GROUPS[1].1), 1).await?;
    world.cluster.nodes[1].sigterm(LIMIT).await?;
    let node = &mut world.cluster.nodes[1];
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rules = format!(
        "add rule inet t c meta l4proto 112 drop; add rule inet t c tcp dport {} drop",
        node.cluster_address().port()
    );
    nft(node.host(), &format!("{chain}; {rules}")).await?;
    let logged_bytes = node.log().len();
    node.start()?;
    wait_for("the owner's report", LIMIT, async || {
        node.log()[logged_bytes..].contains("no takeover")
    })
    .await?;
    ensure!(!node.log()[logged_bytes..].contains("→ Active"), "it took a group");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_starts_behind_a_firewall_gives_its_groups_to_a_later_one() -> Result<()> {
    let mut world = pair().await?;
    let server = VirtualServerSpec::new(
        Protocol::Http,
        (std::net::Ipv4Addr::UNSPECIFIED, PORT).into(),
        "web",
    );
    world
        .cluster
        .client()
        .put(&Draft::new("web", server), &WriteOptions::new().wait_applied())
        .await?;
    for index in [0, 1] {
        world.cluster.nodes[index].sigterm(LIMIT).await?;
    }
    let node = &mut world.cluster.nodes[1];
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rules = format!(
        "add rule inet t c meta l4proto 112 drop; add rule inet t c tcp dport {{ {PORT}, {} }} drop",
        node.cluster_address().port()
    );
    nft(node.host(), &format!("{chain}; {rules}")).await?;
    node.start()?;
    for (_, last) in GROUPS {
        world.wait_for_holder(world.address(last), 1).await?;
    }
    world.cluster.nodes[0].start()?;
    wait_for("both groups to move", LIMIT * 2, async || {
        GROUPS.iter().all(|it| world.holders(world.address(it.1)).is_ok_and(|it| it == [0]))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_group_fails_back_to_a_node_that_accepts_no_connection() -> Result<()> {
    let mut world = pair().await?;
    let address = world.address(GROUPS[1].1);
    world.wait_for_holder(address, 1).await?;
    world.cluster.nodes[1].sigterm(LIMIT).await?;
    let node = &mut world.cluster.nodes[1];
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rule = format!("add rule inet t c tcp dport {} drop", node.cluster_address().port());
    nft(node.host(), &format!("{chain}; {rule}")).await?;
    node.start()?;
    wait_for("the failback to be suspended", LIMIT, async || {
        let status = world.cluster.client_of(1).ha().await;
        format!("{status:?}").contains("no other node can connect to it")
    })
    .await?;
    ensure!(world.holders(address)? == [0], "the group has moved");

    nft(world.cluster.nodes[1].host(), "delete table inet t").await?;
    world.wait_for_holder(address, 1).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_reach_its_leader_is_not_writable() -> Result<()> {
    let world = World::start(1).await?;
    let leader = world.cluster.leader().await?;
    let node = &world.cluster.nodes[leader];
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rule = format!("add rule inet t c tcp dport {} drop", node.cluster_address().port());
    nft(node.host(), &format!("{chain}; {rule}")).await?;
    let status = world.cluster.client_of(usize::from(leader == 0)).status().await?;
    ensure!(!status.writable || status.leader.as_deref() != Some(node.name()), "{status:?}");
    Ok(())
}
