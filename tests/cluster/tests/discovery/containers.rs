//! Members and sites from the labels of containers.

use anyhow::{Context, Result, ensure};
use ballast_model::SiteSpec;
use ballast_test_support::peers::docker::Docker;
use ballast_test_support::peers::podman::Podman;
use ballast_test_support::{Lab, wait_for};
use serde_json::json;

use super::{LIMIT, Pair, expect_no_loss};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn no_request_is_lost_when_podman_restarts_or_all_its_containers_are_replaced() -> Result<()>
{
    let lab = Lab::loopback()?;
    let mut podman = Podman::start(&lab.host("podman", 40)?)?;
    let pair = Pair::start(&lab, json!({ "type": "docker", "url": podman.url() })).await?;
    let label = "--label=ballast.service=shop";
    podman.run_origin("other", &[]).await?;
    for name in ["a", "b"] {
        podman.run_origin(name, &[label]).await?;
    }
    pair.expect_members(&["a", "b"]).await?;
    let load = pair.load().await?;
    podman.service.take().context("it runs")?.kill()?;
    pair.expect_problem("discovery_failing", Some("cannot connect")).await?;
    podman.resume()?;
    pair.expect_problem("discovery_failing", None).await?;

    podman.run_origin("c", &[label, "--health-cmd=true", "--health-interval=disable"]).await?;
    podman.run_origin("d", &[label]).await?;
    pair.expect_members(&["a", "b", "d"]).await.context("c has not passed its health check")?;
    podman.run("stop --time=1 a").await?;
    podman.run("healthcheck run c").await?;
    pair.expect_members(&["b", "c", "d"]).await?;
    podman.run("rm --force --time=1 a b").await?;
    pair.expect_members(&["c", "d"]).await?;
    expect_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Docker, Podman and root; run `cargo xtask discovery`"]
async fn the_last_container_of_an_engine_leaves_when_it_is_removed() -> Result<()> {
    let labs = [Lab::loopback()?, Lab::loopback()?];
    let podman = Podman::start(&labs[0].host("podman", 40)?)?;
    let pair = Pair::start(&labs[0], json!({ "type": "docker", "url": podman.url() })).await?;
    podman.run_origin("a", &["--label=ballast.service=shop"]).await?;
    pair.expect_members(&["a"]).await?;
    podman.run("rm --force --time=0 a").await?;
    pair.expect_members(&[]).await?;

    let docker = Docker::start(&labs[1].host("docker", 40)?).await?;
    let pair = Pair::start(&labs[1], json!({ "type": "docker", "url": docker.url() })).await?;
    docker.run_origin("one", "shop").await?;
    pair.expect_members(&["one"]).await?;
    docker.run("rm --force one").await?;
    pair.expect_members(&[]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Docker, Podman and root; run `cargo xtask discovery`"]
async fn a_container_that_an_empty_engine_does_not_list_is_kept_only_until_it_stops() -> Result<()>
{
    let lab = Lab::loopback()?;
    let podman = Podman::start(&lab.host("podman", 40)?)?;
    let empty = Docker::start(&lab.host("docker", 41)?).await?;
    let mut pair = Pair::start(&lab, json!({ "type": "docker", "url": podman.url() })).await?;
    podman.run_origin("a", &["--label=ballast.service=shop"]).await?;
    pair.expect_members(&["a"]).await?;
    pair.file["discovery_sources"][0]["spec"]["url"] = empty.url().into();
    pair.cluster.apply(&pair.file).await?;
    pair.expect_problem("discovery_empty", Some("shop")).await?;
    pair.expect_members(&["a"]).await?;
    podman.run("rm --force --time=0 a").await?;
    pair.expect_members(&[]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Docker and root; run `cargo xtask discovery`"]
async fn containers_leave_when_docker_shuts_down_and_return_with_it() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut docker = Docker::start(&lab.host("docker", 40)?).await?;
    let pair = Pair::start(&lab, json!({ "type": "docker", "url": docker.url() })).await?;
    for (name, service) in [("other", "payroll"), ("one", "shop"), ("two", "shop")] {
        docker.run_origin(name, service).await?;
    }
    pair.expect_members(&["one", "two"]).await?;
    docker.run("pause one").await?;
    pair.expect_members(&["two"]).await?;
    docker.run("unpause one").await?;
    pair.expect_members(&["one", "two"]).await?;

    // The engine assigns the addresses again before it opens its API.
    docker.stop().await?;
    pair.expect_members(&[]).await.context("another container may get their addresses")?;
    docker.resume().await?;
    pair.expect_members(&["one", "two"]).await?;
    pair.expect_problem("discovery_empty", None).await?;
    expect_no_loss(pair.load().await?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn containers_are_kept_across_a_reload_but_not_across_a_restart() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut podman = Podman::start(&lab.host("podman", 40)?)?;
    let mut pair = Pair::start(&lab, json!({ "type": "docker", "url": podman.url() })).await?;
    for name in ["a", "b"] {
        podman.run_origin(name, &["--label=ballast.service=shop"]).await?;
    }
    pair.expect_members(&["a", "b"]).await?;
    podman.service.take().context("it runs")?.kill()?;
    pair.expect_problem("discovery_failing", Some("cannot connect")).await?;
    let mut other = pair.file.clone();
    other["pools"][0]["spec"]["services"][0]["service"] = "other".into();
    pair.cluster.apply(&other).await?;
    pair.expect_members(&[]).await?;
    pair.cluster.apply(&pair.file).await?;
    pair.expect_members(&["a", "b"]).await.context("from the last listing")?;
    pair.cluster.nodes[0].upgrade(LIMIT).await?;
    pair.expect_members(&["a", "b"]).await?;
    podman.run("stop --time=1 a").await?;
    pair.expect_members(&["b"]).await.context("the new process probes them too")?;
    pair.cluster.nodes[0].stop_service(LIMIT).await?;
    pair.cluster.nodes[0].start()?;
    pair.cluster.nodes[0].wait_ready(LIMIT).await?;
    pair.expect_members(&[]).await.context("another container may have the address by now")?;
    podman.resume()?;
    pair.expect_members(&["b"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn labels_create_a_site_within_the_allowed_domains() -> Result<()> {
    let lab = Lab::loopback()?;
    let podman = Podman::start(&lab.host("podman", 40)?)?;
    let sites = json!({ "domains": ["*.test"], "virtual_servers": ["http"], "delete_after_s": 1 });
    let pair =
        Pair::start(&lab, json!({ "type": "docker", "url": podman.url(), "sites": sites })).await?;
    let without_sites = pair.cluster.status().await?.index;
    podman
        .run_origin(
            "a",
            &["--label=ballast.service=shop", "--label=ballast.domains=Shop.test, shop.example"],
        )
        .await?;
    pair.expect_members(&["a"]).await?;
    pair.expect_problem("discovery_site_refused", Some("shop.example is not in")).await?;
    let load = pair.load().await?;
    podman
        .run_origin("b", &["--label=ballast.service=blog", "--label=ballast.domains=shop.test"])
        .await?;
    pair.expect_problem("discovery_site_refused", Some("shop.test belongs to")).await?;
    let file = pair.cluster.operator().dir()?.join("all.yaml");
    std::fs::write(&file, pair.ctl("export").await?)?;
    pair.ctl(&format!("apply --prune -f {}", file.display())).await?;
    pair.ctl(&format!("rollback --to {without_sites} --yes")).await?;
    let labels =
        json!({ "ballast.lb/controller": ballast_model::spec::discovery_source::CONTROLLER });
    let site = json!({ "domains": ["old.test"], "virtual_servers": ["http"], "pool": "shop" });
    let outdated = json!({ "sites": [{ "name": "shop", "labels": labels, "spec": site }] });
    ensure!(!pair.cluster.apply(&outdated).await?.applied, "a file has replaced the domains");
    let error = pair.ctl("delete site shop").await.err().context("the site was deleted")?;
    ensure!(format!("{error:#}").contains("a container still asks"), "{error:#}");
    expect_no_loss(load).await?;
    for (protections, is_exported) in
        [(json!([{ "name": "closed", "deny": true }]), true), (json!([]), false)]
    {
        let patch = json!({ "spec": { "protections": protections } });
        pair.cluster
            .client()
            .patch::<SiteSpec>("shop", &patch, &ballast_client::WriteOptions::new().wait_applied())
            .await?;
        ensure!(pair.ctl("export").await?.contains("shop.test") == is_exported);
    }
    let green = json!({ "services": [{ "source": "src", "service": "green" }] });
    pair.cluster.apply(&json!({ "pools": [{ "name": "green", "spec": green }] })).await?;
    let move_to = async |pool: &str| {
        let (patch, options) = (json!({ "spec": { "pool": pool } }), Default::default());
        pair.cluster.client().patch::<SiteSpec>("shop", &patch, &options).await.map(drop)
    };
    move_to("green").await?;
    pair.ctl(&format!("rollback --to {without_sites} --yes")).await?;
    pair.ctl("get pool green").await.context("the site uses it")?;
    move_to("shop").await?;
    ensure!(pair.ctl("get discovery-source src").await?.contains("blog,shop"));

    podman.run("rm --force --time=0 a").await?;
    let client = pair.cluster.client();
    wait_for("the domain to move", LIMIT, async || client.get::<SiteSpec>("blog").await.is_ok())
        .await?;
    ensure!(client.get::<SiteSpec>("shop").await.is_err(), "the site has outlived its container");
    ensure!(!pair.ctl("export -o yaml").await?.contains("service: blog"));
    let site = json!({ "domains": ["own.example"], "virtual_servers": ["http"], "pool": "blog" });
    pair.cluster.apply(&json!({ "sites": [{ "name": "own", "spec": site }] })).await?;
    ensure!(
        pair.ctl("export -o yaml").await?.contains("service: blog"),
        "the export lacks the site's pool"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn a_label_does_not_take_a_domain_that_a_rollback_would_return() -> Result<()> {
    let lab = Lab::loopback()?;
    let podman = Podman::start(&lab.host("podman", 40)?)?;
    let sites = json!({ "domains": ["*.test"], "virtual_servers": ["http"] });
    let pair =
        Pair::start(&lab, json!({ "type": "docker", "url": podman.url(), "sites": sites })).await?;
    let file = |domain: &str| {
        let site = json!({ "domains": [domain], "virtual_servers": ["http"], "pool": "old" });
        json!({ "pools": [{ "name": "old", "spec": {} }], "sites": [{ "name": "old", "spec": site }] })
    };
    pair.cluster.apply(&file("shop.test")).await?;
    podman
        .run_origin("a", &["--label=ballast.service=shop", "--label=ballast.domains=shop.test"])
        .await?;
    let (client, mut options) = (pair.cluster.client(), ballast_client::ApplyOptions::default());
    options.confirm_within_ms = Some(600_000);
    for is_confirmed in [false, true] {
        pair.expect_problem("discovery_site_refused", Some("shop.test belongs to")).await?;
        let change = client.apply_with(&file("old.test"), &options).await?.value.index;
        pair.expect_problem("discovery_site_refused", Some("conflict with the rollback")).await?;
        pair.ctl(&format!("{} {change}", if is_confirmed { "confirm" } else { "undo" })).await?;
    }
    pair.expect_members(&["a"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn a_label_does_not_publish_containers_that_a_rollback_would_protect_again() -> Result<()> {
    let lab = Lab::loopback()?;
    let podman = Podman::start(&lab.host("podman", 40)?)?;
    let sites = json!({ "domains": ["*.test"], "virtual_servers": ["http"] });
    let pair =
        Pair::start(&lab, json!({ "type": "docker", "url": podman.url(), "sites": sites })).await?;
    let file = |service: &str| {
        let protections = json!([{ "name": "office", "allow_sources": ["192.0.2.0/24"] }]);
        let site = json!({ "domains": ["staff.example"], "virtual_servers": ["http"], "pool": "staff", "protections": protections });
        let pool = json!({ "services": [{ "source": "src", "service": service }] });
        json!({ "pools": [{ "name": "staff", "spec": pool }], "sites": [{ "name": "staff", "spec": site }] })
    };
    pair.cluster.apply(&file("shop")).await?;
    podman
        .run_origin("a", &["--label=ballast.service=shop", "--label=ballast.domains=shop.test"])
        .await?;
    pair.expect_problem("discovery_site_refused", Some("shop")).await?;
    let refusal = pair.ctl("delete site staff").await.err().context("the site was deleted")?;
    ensure!(format!("{refusal:#}").contains("would then publish service shop"), "{refusal:#}");
    let mut options = ballast_client::ApplyOptions::default();
    options.confirm_within_ms = Some(600_000);
    let change = pair.cluster.client().apply_with(&file("next"), &options).await?.value.index;
    pair.expect_problem("discovery_site_refused", Some("conflict with the rollback")).await?;
    ensure!(pair.ctl("get site shop").await.is_err());
    pair.cluster.client().confirm(change).await?;
    pair.expect_members(&["a"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn the_status_reports_a_label_site_whose_container_is_a_protected_static_member() -> Result<()>
{
    let lab = Lab::loopback()?;
    let podman = Podman::start(&lab.host("podman", 40)?)?;
    let sites = json!({ "domains": ["*.test"], "virtual_servers": ["http"] });
    let pair =
        Pair::start(&lab, json!({ "type": "docker", "url": podman.url(), "sites": sites })).await?;
    podman
        .run_origin("a", &["--label=ballast.service=shop", "--label=ballast.domains=shop.test"])
        .await?;
    pair.expect_members(&["a"]).await?;
    let status = pair.cluster.status().await?;
    let member = status.nodes[0].status.iter().flat_map(|it| &it.members).next();
    let address: std::net::SocketAddr = member.context("no member")?.address.parse()?;
    let pool = json!({ "members": [{ "address": address.ip(), "port": address.port() }] });
    for (protections, problem) in
        [(json!([{ "name": "closed", "deny": true }]), Some("pool staff")), (json!([]), None)]
    {
        let site = json!({ "domains": ["staff.example"], "virtual_servers": ["http"], "pool": "staff", "protections": protections });
        let file = json!({ "pools": [{ "name": "staff", "spec": pool }], "sites": [{ "name": "staff", "spec": site }] });
        pair.cluster.apply(&file).await?;
        pair.expect_problem("discovery_site_exposes", problem).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn the_rollback_of_a_source_removes_the_sites_that_its_change_allowed() -> Result<()> {
    let lab = Lab::loopback()?;
    let podman = Podman::start(&lab.host("podman", 40)?)?;
    let pair = Pair::start(&lab, json!({ "type": "docker", "url": podman.url() })).await?;
    podman
        .run_origin("a", &["--label=ballast.service=blog", "--label=ballast.domains=blog.test"])
        .await?;
    let (mut file, mut options) = (pair.file.clone(), ballast_client::ApplyOptions::default());
    file["discovery_sources"][0]["spec"]["sites"] =
        json!({ "domains": ["*.test"], "virtual_servers": ["http"] });
    options.confirm_within_ms = Some(600_000);
    let client = pair.cluster.client();
    let change = client.apply_with(&file, &options).await?.value.index;
    wait_for("the site", LIMIT, async || client.get::<SiteSpec>("blog").await.is_ok()).await?;
    client.undo(change).await?;
    wait_for("its deletion", LIMIT, async || pair.ctl("get pool blog").await.is_err()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Podman and root; run `cargo xtask discovery`"]
async fn a_site_is_not_deleted_while_a_change_to_its_source_is_unconfirmed() -> Result<()> {
    let lab = Lab::loopback()?;
    let podman = Podman::start(&lab.host("podman", 40)?)?;
    let sites = json!({ "domains": ["*.test"], "virtual_servers": ["http"], "delete_after_s": 1 });
    let pair =
        Pair::start(&lab, json!({ "type": "docker", "url": podman.url(), "sites": sites })).await?;
    let client = pair.cluster.client();
    let publish = async |name: &str, domain: &str| {
        let labels = [
            format!("--label=ballast.service={name}"),
            format!("--label=ballast.domains={domain}"),
        ];
        podman.run_origin(name, &[&labels[0], &labels[1]]).await?;
        wait_for(name, LIMIT, async || client.get::<SiteSpec>(name).await.is_ok()).await
    };
    publish("shop", "shop.test").await?;
    let (mut file, mut options) = (pair.file.clone(), ballast_client::ApplyOptions::default());
    file["discovery_sources"][0]["spec"]["sites"]["domains"] = json!(["*.example"]);
    options.confirm_within_ms = Some(600_000);
    let change = client.apply_with(&file, &options).await?.value.index;
    // Each takes one round of the leader, so together they outlast the delay.
    for name in ["a", "b", "c", "d"] {
        publish(name, &format!("{name}.example")).await?;
    }
    client.get::<SiteSpec>("shop").await.context("a rollback could not bring it back")?;
    client.confirm(change).await?;
    wait_for("the site to be deleted", LIMIT, async || {
        client.get::<SiteSpec>("shop").await.is_err()
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Docker and root; run `cargo xtask discovery`"]
async fn a_container_that_is_stopping_stays_out_after_a_reload() -> Result<()> {
    let lab = Lab::loopback()?;
    let docker = Docker::start(&lab.host("docker", 40)?).await?;
    let mut pair = Pair::start(&lab, json!({ "type": "docker", "url": docker.url() })).await?;
    docker.run_origin("one", "shop").await?;
    docker.run_origin("two", "shop").await?;
    pair.expect_members(&["one", "two"]).await?;
    // It counts as a stop signal, and the origin ignores it.
    docker.run("kill --signal=WINCH one").await?;
    pair.expect_members(&["two"]).await?;
    pair.cluster.nodes[0].upgrade(LIMIT).await?;
    docker.run_origin("three", "shop").await?;
    pair.expect_members(&["three", "two"]).await
}
