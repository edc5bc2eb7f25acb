//! Who may call whom, and what operators see of it.

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::MeshServiceSpec;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Origin, Sidecar};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{LIMIT, Shop, connect_to_db, curl, status_of, wait_for_close, wait_for_status};

const HTTP2: &str = "--http2-prior-knowledge";

async fn call_grpc(shop: &Shop, caller: &Sidecar, method: &str) -> Result<String> {
    let url = format!("http://{}/shop.Stock/{method}", caller.local(shop.ports.stock));
    curl(
        &url,
        &[HTTP2, "-H", "content-type: application/grpc", "-H", "te: trailers", "-d", "sku-1"],
    )
    .await
}

async fn patch(shop: &Shop, service: &str, spec: Value) -> Result<()> {
    let options = WriteOptions::new().wait_applied();
    shop.cluster
        .client()
        .patch::<MeshServiceSpec>(service, &json!({ "spec": spec }), &options)
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allowed_calls_pass_and_others_are_denied_for_each_protocol() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let (web, intruder) = (
        &shop.web[0],
        &Sidecar::start(&shop.cluster, &shop.lab.host("intruder-1", 27)?, "intruder", None).await?,
    );
    for version in ["--http1.1", HTTP2] {
        ensure!(status_of(&shop.orders_url(web, "/"), &[version]).await? == "200");
        ensure!(
            curl(&shop.orders_url(web, "/echo"), &[version, "-d", "a body"])
                .await?
                .ends_with("a body")
        );
        for path in ["/", "/echoes", "/echo/../admin", "/echo%2f..%2fadmin", "/echo/%2e%2e/admin"] {
            ensure!(
                status_of(&shop.orders_url(web, path), &[version, "-d", "x"]).await? == "403",
                "{path}"
            );
        }
        wait_for_status(&shop.orders_url(intruder, "/"), &[version], "403").await?;
    }
    ensure!(call_grpc(&shop, web, "Get").await?.ends_with("sku-1"));
    for (caller, method) in [(web, "Delete"), (intruder, "Get")] {
        let response = call_grpc(&shop, caller, method).await?;
        ensure!(response.contains("grpc-status: 7") && !response.contains("sku-1"), "{response}");
    }
    let mut connection = connect_to_db(web.local(shop.ports.db)).await?;
    connection.write_all(b"x").await?;
    ensure!(connection.read_u8().await? == b'x');
    ensure!(connect_to_db(intruder.local(shop.ports.db)).await.is_err());

    let inbound = shop.orders[0].0.listen();
    for url in [format!("http://{inbound}/"), format!("https://{inbound}/")] {
        ensure!(
            status_of(&url, &["--insecure"]).await? != "200",
            "{url} works without a certificate"
        );
    }
    let forged = [
        "-H",
        "X-Mesh-Identity: spiffe://shop.test/service/forged",
        "-H",
        "X_Mesh_Identity: forged",
        "-H",
        "X-Mesh-Site: forged",
    ];
    for url in [shop.orders_url(web, "/headers"), shop.url("/headers")] {
        let seen = curl(&url, &forged).await?;
        ensure!(
            seen.contains(r#"["x-mesh-identity","spiffe://shop.test/service/web"]"#)
                && !seen.contains("forged"),
            "{seen}"
        );
    }

    patch(&shop, "db", json!({ "allow": [] })).await?;
    wait_for_close(connection).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tcp_connections_are_closed_when_their_service_changes_to_http() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let address = shop.web[0].local(shop.ports.db);
    let connect = async || connect_to_db(address).await.ok();
    let connection = wait_for_some("a connection", LIMIT, connect).await?;
    patch(&shop, "db", json!({ "protocol": "http" })).await?;
    wait_for_close(connection).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn denied_calls_are_listed_explained_and_can_be_allowed() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let (client, ctl) = (shop.cluster.client(), shop.cluster.ctl());
    let intruder =
        Sidecar::start(&shop.cluster, &shop.lab.host("intruder-1", 27)?, "intruder", None).await?;
    let url = shop.orders_url(&intruder, "/orders/7?secret=1");
    wait_for_status(&url, &[], "403").await?;
    shop.wait_for_problem("mesh_calls_denied").await?;
    let denied = ctl.run(["mesh", "denied"]).await?;
    ensure!(denied.contains("GET /orders/ ") && !denied.contains("secret"), "{denied}");
    let explain = ["mesh", "explain", "orders", "--from", "intruder", "--path", "/orders/7"];
    ensure!(ctl.run(explain).await?.contains("denied, because no rule applies to intruder"));

    patch(&shop, "orders", json!({ "authorization": "log_only" })).await?;
    wait_for_status(&url, &[], "200").await?;
    ensure!(
        client.mesh_status().await?.denied.iter().any(|it| it.from == "intruder" && !it.enforced)
    );
    patch(&shop, "orders", json!({ "authorization": "enforce" })).await?;
    wait_for_status(&url, &[], "403").await?;
    ctl.run(["mesh", "allow", "orders", "--from", "intruder", "--path-prefix", "/orders"]).await?;
    wait_for_status(&url, &[], "200").await?;
    ensure!(ctl.run(explain).await?.contains("allowed by allow[2]"));
    ensure!(client.mesh_status().await?.denied.is_empty());

    for _ in 0..10 {
        ensure!(status_of(&shop.url("/?status=500&delay_ms=50"), &[]).await? == "500");
    }
    let edges = wait_for_some("errors on both edges", LIMIT, async || {
        let edges = client.mesh_status().await.ok()?.edges;
        (edges.iter().filter(|it| it.errors_per_s * 30.0 > 9.5).count() == 2).then_some(edges)
    });
    let edges = edges.await?;
    for (from, to) in [("ingress", "web"), ("web", "orders")] {
        let edge = edges.iter().find(|it| it.from == from && it.to == to).context(to)?;
        ensure!(edge.allowed && edge.errors_per_s > 0.0 && edge.p99_ms > Some(40.0), "{edge:?}");
    }
    shop.wait_for_problem("mesh_calls_failing").await?;
    let metrics = client.metrics().await?;
    ensure!(
        metrics.contains(r#"ballast_mesh_errors_total{service="orders",caller="web"} 10"#),
        "{metrics}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn callers_apply_the_policies_of_the_service() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let rules = json!([{ "name": "beta", "when": { "path": { "prefix": "/beta" } }, "action": { "pool": "canary" } }]);
    let service = json!({ "pools": ["orders", "canary"], "policies": ["canary"], "allow": [{ "from": ["*"] }] });
    let declaration = json!({
        "pools": [{ "name": "canary", "spec": {} }],
        "policies": [{ "name": "canary", "spec": { "rules": rules } }],
        "mesh_services": [{ "name": "orders", "spec": service }],
    });
    shop.cluster.apply(&declaration).await?;
    shop.wait_for_problem("mesh_no_workload").await?;
    let origin = Origin::start(&shop.lab.host("canary-1", 28)?).await?;
    let mut canary = Sidecar::prepare(&shop.cluster, origin.host(), "orders", Some(origin.http()))
        .await?
        .with(&[], &["--pool=canary"]);
    canary.resume()?;
    let url = shop.orders_url(&shop.web[0], "/beta");
    wait_for_status(&url, &[], "200").await?;
    ensure!(curl(&url, &[]).await?.ends_with("canary-1\n"));
    ensure!(curl(&shop.orders_url(&shop.web[0], "/"), &[]).await?.contains("x-origin: orders-"));
    Ok(())
}
