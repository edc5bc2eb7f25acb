//! The worked deployments of the manual, applied from its own files with the lab's addresses.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ballast_model::NodeRole;
use ballast_model::status::{Health, KernelDriver, ServedBy};
use ballast_test_support::{Ctl, Host, Node, NodeOptions, TestCa, process, wait_for};
use ballast_tests_failover::packets::{DIRECT, GATEWAY, PacketWorld, SOURCE};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, World};

/// A folder with a certificate for `domain`, in which examples are applied.
struct Folder {
    domain: &'static str,
    path: PathBuf,
    ca: TestCa,
}

impl Folder {
    fn new(world: &World, domain: &'static str) -> Result<Self> {
        let (path, ca) = (world.cluster.operator().dir()?, TestCa::new()?);
        let server = ca.issue(&[domain])?;
        fs::write(path.join("server.pem"), server.chain_pem)?;
        fs::write(path.join("server.key"), server.key_pem)?;
        ca.write_pem(&path.join("ca.pem"))?;
        Ok(Self { domain, path, ca })
    }

    /// Applies a file of `docs/examples`, with each text of `replaced` changed.
    async fn apply(&self, ctl: &Ctl, name: &str, replaced: &[(&str, String)]) -> Result<()> {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/examples");
        let mut text = fs::read_to_string(examples.join(name))?;
        for (example, actual) in replaced {
            ensure!(text.contains(example), "{example} is not in {name}");
            text = text.replace(example, actual);
        }
        let file = self.path.join(name);
        fs::write(&file, text)?;
        ctl.run(["apply", "-f", &file.to_string_lossy()]).await.map(drop)
    }

    /// Requests `path` from `vip` over HTTPS, and returns what curl prints.
    async fn get(&self, client: &Host, vip: Ipv4Addr, path: &str, more: &[&str]) -> Result<String> {
        let mut curl = client.command("curl");
        curl.current_dir(&self.path).args(["--silent", "--show-error", "--max-time", "5"]);
        curl.args(["--cacert", "ca.pem", "--resolve", &format!("{}:443:{vip}", self.domain)]);
        curl.args(more).arg(format!("https://{}{path}", self.domain));
        Ok(String::from_utf8(process::run(curl, LIMIT).await?.stdout)?)
    }
}

/// Replaces the start of the members' addresses, which end in 21, 22 and 23 in the examples and in the lab.
fn network<'a>(world: &World, example: &'a str) -> (&'a str, String) {
    (example, world.address(2).to_string())
}

/// A cluster of one node for a site of the shop.
async fn site(world: &World, folder: &Folder, name: &str, last: u8) -> Result<Node> {
    let host = world.lab.host(name, last)?;
    host.compute_checksums()?;
    let mut node = Node::prepare(&host, NodeOptions::new(NodeRole::Traffic))?;
    let password = world.cluster.password_file();
    let identity = node.init(name, Some(password)).await?;
    node.start()?;
    node.wait_ready(RETURN_LIMIT).await?;
    let (ctl, url) = (Ctl::new(&host)?, format!("https://{}", node.api()));
    ctl.login(&url, "admin", password, &identity.ca_fingerprint_sha256).await?;
    folder.apply(&ctl, "shop-site.yaml", &[network(world, "10.0.0.2")]).await?;
    Ok(node)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_shop_routes_by_region_then_by_path_and_survives_a_site() -> Result<()> {
    let packets = PacketWorld::of_one_node(KernelDriver::Generic).await?;
    let world = &packets.world;
    let folder = Folder::new(world, "shop.example.com")?;
    let (_eu, mut asia) =
        tokio::try_join!(site(world, &folder, "eu", 41), site(world, &folder, "asia", 42))?;
    let (vip, at) = (world.address(GATEWAY), |last| world.address(last).to_string());
    let replaced = [
        ("192.0.2.10", at(GATEWAY)),
        ("192.0.2.11", at(SOURCE)),
        ("198.51.100.10", at(41)),
        ("203.0.113.128/25", world.observer.ip().to_string()),
        ("203.0.113.10", at(42)),
    ];
    world.cluster.use_node(0).await?;
    folder.apply(world.cluster.ctl(), "shop-edge.yaml", &replaced).await?;
    packets.wait_until_served_by("shop", ServedBy::Kernel).await?;

    // The origin names itself, and the site that connected to it.
    let shown = ["--output", "/dev/null", "--write-out", "%header{x-origin} %header{x-peer}"];
    let expect = async |client: &Host, path: &str, origin: &str, site: u8| {
        let (wanted, mut last) = (format!("{origin} {}", at(site)), None);
        let waited = wait_for("the right origin and site", RETURN_LIMIT, async || {
            last = Some(folder.get(client, vip, path, &shown).await);
            matches!(&last, Some(Ok(seen)) if *seen == wanted)
        });
        waited.await.with_context(|| format!("{path}: {last:?} instead of {wanted}"))
    };
    for (path, origin) in [("/", "origin-1"), ("/api/cart", "origin-2"), ("/assets/a", "origin-3")]
    {
        expect(&world.client, path, origin, 41).await?;
        expect(&world.observer, path, origin, 42).await?;
    }
    asia.sigkill()?;
    expect(&world.observer, "/api/cart", "origin-2", 41).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_payment_gateway_admits_merchants_only_and_limits_each() -> Result<()> {
    let world = World::with_nodes(&[("node-1", NodeOptions::new(NodeRole::Traffic))], 2).await?;
    let (folder, vip) = (Folder::new(&world, "pay.example.com")?, world.address(GATEWAY));
    folder.ca.write_pem(&folder.path.join("merchants-ca.pem"))?;
    fs::write(folder.path.join("gateway.secret"), "from-the-gateway")?;
    for merchant in ["ann", "bob"] {
        let issued = folder.ca.issue(&[merchant])?;
        fs::write(folder.path.join(merchant), issued.chain_pem + &issued.key_pem)?;
    }
    world.cluster.use_node(0).await?;
    let replaced = [("192.0.2.10", vip.to_string()), network(&world, "10.0.0.2")];
    folder.apply(world.cluster.ctl(), "payments.yaml", &replaced).await?;
    world.wait_for_one_holder(vip).await?;
    world.cluster.wait_for_health(&["pay-1", "pay-2"], Health::Up, LIMIT).await?;
    // The workers follow the members' health a moment later.
    wait_for("the first response", LIMIT, async || {
        folder.get(&world.client, vip, "/", &["--cert", "bob", "--fail"]).await.is_ok()
    })
    .await?;

    let forged = ["--cert", "ann", "--header", "X-Client-Subject: CN=bob"];
    let seen = folder.get(&world.client, vip, "/headers", &forged).await?;
    ensure!(seen.contains("CN=ann") && !seen.contains("CN=bob"), "{seen}");
    ensure!(seen.contains("from-the-gateway"), "{seen}");
    ensure!(folder.get(&world.client, vip, "/", &[]).await.is_err(), "it needs no certificate");

    let statuses = async |merchant: &str, path: &str| {
        let more = ["--cert", merchant, "--output", "/dev/null", "--write-out", "%{http_code} "];
        folder.get(&world.client, vip, path, &more).await
    };
    ensure!(statuses("ann", "/Admin").await? == "403 ");
    let refunds = statuses("ann", "/v1/refunds/[1-30]").await?;
    ensure!(refunds.starts_with(&"200 ".repeat(10)) && refunds.contains("429"), "{refunds}");
    ensure!(statuses("bob", "/v1/refunds/1").await? == "200 ");
    ensure!(statuses("ann", "/v1/payments").await? == "200 ");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn video_goes_directly_to_a_viewer_who_stays_on_one_cache_until_it_fails() -> Result<()> {
    const SEGMENT_BYTES: u64 = 2_000_000;
    let mut packets = PacketWorld::of_one_node(KernelDriver::Generic).await?;
    let world = &packets.world;
    let vip = world.address(DIRECT);
    // The lab's origins speak plain HTTP, which makes no difference at layer 4.
    let replaced =
        [("443", "8080".to_owned()), ("192.0.2.20", vip.to_string()), network(world, "192.0.2.2")];
    world.cluster.use_node(0).await?;
    Folder::new(world, "live.example.com")?
        .apply(world.cluster.ctl(), "video.yaml", &replaced)
        .await?;
    packets.wait_until_served_by("live", ServedBy::Kernel).await?;
    world.wait_for_one_holder(vip).await?;
    world.cluster.wait_for_health(&["cache-1", "cache-2", "cache-3"], Health::Up, LIMIT).await?;

    let viewer = world.observer.clone();
    let segment = async || {
        let mut curl = viewer.command("curl");
        curl.args(["--silent", "--show-error", "--fail", "--max-time", "5"]);
        curl.args(["--output", "/dev/null", "--write-out"]);
        curl.arg("%{size_download} %header{x-peer} %header{x-origin}");
        curl.arg(format!("http://{vip}:8080/live.ts?bytes={SEGMENT_BYTES}"));
        let seen = String::from_utf8(process::run(curl, LIMIT).await?.stdout)?;
        let cache = seen.strip_prefix(&format!("{SEGMENT_BYTES} {} ", viewer.ip()));
        cache.map(str::to_owned).with_context(|| seen.clone())
    };
    // The kernel's table follows the members' health a moment later.
    wait_for("the first segment", LIMIT, async || segment().await.is_ok()).await?;
    let cache = segment().await?;
    for _ in 0..5 {
        ensure!(segment().await? == cache, "the viewer has changed its cache");
    }
    let mut origins = packets.world.origins.iter_mut();
    origins.find(|origin| origin.name() == cache).context("an origin responded")?.kill()?;
    wait_for("another cache", LIMIT, async || segment().await.is_ok_and(|it| it != cache)).await
}
