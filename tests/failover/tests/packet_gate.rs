//! Bans and lists of server names in XDP, and in the workers that stand in for it.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::status::{KernelDriver, ServedBy};
use ballast_model::{Draft, Mode, Protocol, RegionSpec, VirtualServerSpec};
use ballast_test_support::{process, wait_for};
use ballast_tests_failover::packets::{GATEWAY, PacketWorld, expect_connections_survive};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT};
use serde_json::{Value, json};

const NAT_PORT: u16 = 8_600;
const PROXY_PORT: u16 = 8_601;
/// What curl prints.
const SERVED: &str = "status 200";
const RESET: &str = "reset by peer";
const DROPPED: &str = "(28)";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn xdp_enforces_bans_and_server_names() -> Result<()> {
    let mut world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    world.declare_shop().await?;
    world.declare("nat", world.shop(Mode::Nat, GATEWAY, NAT_PORT)).await?;
    world.world.cluster.use_node(0).await?;
    bans(&world).await.context("bans")?;

    let shop = SocketAddr::from((world.world.address(GATEWAY), NAT_PORT));
    let mut older = world.start_persistent_clients(Mode::Nat, shop, 2).await?;
    let lists = json!({"allow": ["*.shop.test"], "deny": ["old.shop.test"]});
    for cookies in ["never", "always"] {
        patch(&world, "nat", json!({"packets": {"syn_cookies": cookies, "server_names": lists}}))
            .await?;
        let is_set = async || {
            world.server_status(0, "nat").await.is_ok_and(|it| it.cookies == (cookies == "always"))
        };
        wait_for("the SYN cookie setting", RETURN_LIMIT, is_set).await?;
        names(&world).await.context(cookies)?;
    }
    expect_connections_survive(&mut older, 2).await?;
    drop(older);
    for (name, reason) in [("old.shop.test", "server_name"), ("", "no_server_name")] {
        world.expect_drops(0, "nat", reason).await?;
        expect_explained(&world, name, reason).await?;
    }
    in_workers(&mut world).await.context("without XDP")
}

async fn patch(world: &PacketWorld, name: &str, spec: Value) -> Result<()> {
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    client.patch::<VirtualServerSpec>(name, &json!({ "spec": spec }), &wait).await?;
    Ok(())
}

async fn fetch(world: &PacketWorld, port: u16, url: &str, limit_s: &str) -> Result<String> {
    let (mut curl, to) =
        (world.world.client.command("curl"), format!("::{}:{port}", world.world.address(GATEWAY)));
    curl.args([
        "-sS",
        "-m",
        limit_s,
        "-o",
        "/dev/null",
        "-w",
        "%{stderr}status %{http_code}",
        "--connect-to",
        &to,
        url,
    ]);
    Ok(String::from_utf8_lossy(process::try_run(curl, RETURN_LIMIT).await?.stderr.as_ref())
        .into_owned())
}

async fn wait_until(world: &PacketWorld, port: u16, expected: &str) -> Result<()> {
    let is_so = async || {
        fetch(world, port, "http://www.shop.test/", "1").await.is_ok_and(|it| it.contains(expected))
    };
    wait_for(&format!("{expected} at port {port}"), RETURN_LIMIT, is_so).await
}

async fn expect_explained(world: &PacketWorld, name: &str, reason: &str) -> Result<()> {
    let question = json!({"virtual_server": "nat", "source": world.world.client.ip(), "source_port": 9, "server_name": name});
    let report =
        world.world.cluster.client().explain_packet(&serde_json::from_value(question)?).await?;
    ensure!(report.verdict.drop.as_deref() == Some(reason), "{report:?}");
    Ok(())
}

async fn bans(world: &PacketWorld) -> Result<()> {
    let (client, ctl, ip) =
        (world.world.cluster.client(), world.world.cluster.ctl(), world.world.client.ip());
    let proxy = VirtualServerSpec::new(Protocol::Http, ([0; 4], PROXY_PORT).into(), "shop");
    client.put(&Draft::new("proxy", proxy), &WriteOptions::new().wait_applied()).await?;
    for (name, port, other) in [("nat", NAT_PORT, PROXY_PORT), ("proxy", PROXY_PORT, NAT_PORT)] {
        ctl.run(["security", "ban", name, &ip.to_string()]).await?;
        wait_for("XDP to count drops", RETURN_LIMIT, async || {
            wait_until(world, port, DROPPED).await.is_ok()
                && client.security_report(Some(name)).await.is_ok_and(|it| {
                    it.kernel_drops.contains_key("banned")
                        && it.layers["ban"].iter().sum::<u64>() > 0
                })
        })
        .await?;
        wait_until(world, other, SERVED).await?;
        if name == "nat" {
            expect_explained(world, "", "banned").await?;
            ctl.run(["security", "unban", name, &ip.to_string()]).await?;
        } else {
            patch(
                world,
                name,
                json!({"http": {"trusted_proxies": [ballast_model::Cidr::around(ip.into(), 16)]}}),
            )
            .await?;
        }
        wait_until(world, port, SERVED).await?;
    }
    Ok(())
}

async fn names(world: &PacketWorld) -> Result<()> {
    // The header is in the third segment.
    let long = |host: &str| format!("http://{host}/?{}", "x".repeat(3_500));
    for (url, expected) in [
        ("http://WWW.shop.test:8080/", SERVED),
        (&long("a.b.shop.test"), SERVED),
        (&long("old.shop.test"), RESET),
        ("http://shop.test/", RESET),
        // The member responds in plain HTTP.
        ("https://www.shop.test/", "wrong version number"),
        ("https://old.shop.test/", RESET),
        ("https://192.0.2.1/", RESET),
    ] {
        let said = fetch(world, NAT_PORT, url, "20").await?;
        ensure!(said.contains(expected), "{url:.40}: {said}");
    }
    Ok(())
}

async fn in_workers(world: &mut PacketWorld) -> Result<()> {
    let node = &mut world.world.cluster.nodes[0];
    node.sigterm(LIMIT).await?;
    node.start_through(&["setpriv", "--bounding-set=-bpf,-sys_admin"], &[])?;
    node.wait_ready(RETURN_LIMIT).await?;
    world.wait_until_served_by("nat", ServedBy::Workers).await?;
    wait_until(world, NAT_PORT, SERVED).await?;
    names(world).await?;
    let own = ballast_model::Cidr::around(world.world.client.ip().into(), 32);
    for (name, cidrs) in [("own", vec![own]), ("nobody", vec![])] {
        world
            .world
            .cluster
            .client()
            .put(&Draft::new(name, RegionSpec::new(cidrs)), &WriteOptions::new())
            .await?;
    }
    for (allow, deny, is_served) in
        [("own", "own", false), ("nobody", "nobody", false), ("own", "nobody", true)]
    {
        patch(world, "nat", json!({"packets": {"allow_regions": [allow], "deny_regions": [deny]}}))
            .await?;
        let said =
            fetch(world, NAT_PORT, "http://www.shop.test/", if is_served { "20" } else { "2" })
                .await?;
        ensure!(said.contains(SERVED) == is_served, "allow {allow}, deny {deny}: {said}");
    }
    Ok(())
}
