//! The status and the metrics judge by what clients get.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Cluster, Lab, Origin, TestCa, process, wait_for};
use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(30);

fn member(name: &str, address: SocketAddr) -> Value {
    json!({"name": name, "address": address.ip(), "port": address.port()})
}

/// Applies `declaration` with a virtual server `shop` for the pool `web`, and returns its address.
async fn serve(cluster: &Cluster, mut declaration: Value, mut spec: Value) -> Result<SocketAddr> {
    let host = cluster.nodes[0].host();
    let address = host.socket(host.free_port()?);
    (spec["addresses"], spec["ports"], spec["pool"]) =
        (json!([address.ip()]), json!([address.port()]), json!("web"));
    declaration["virtual_servers"] = json!([{"name": "shop", "spec": spec}]);
    cluster.apply(&declaration).await?;
    Ok(address)
}

async fn send(address: SocketAddr, target: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {target} HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    Ok(stream)
}

async fn get(address: SocketAddr, target: &str) -> Result<String> {
    let mut response = String::new();
    send(address, target).await?.read_to_string(&mut response).await?;
    Ok(response)
}

async fn codes(cluster: &Cluster) -> Result<Vec<String>> {
    Ok(cluster.client().status().await?.diagnostics.into_iter().map(|it| it.code).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_canary_is_reported_and_client_errors_are_not() -> Result<()> {
    let lab = Lab::loopback()?;
    let (cluster, origin) =
        (Cluster::one_node(&lab).await?, Origin::start(&lab.host("origin", 21)?).await?);
    let pool =
        |name: &str| json!({"name": name, "spec": {"members": [member("a", origin.http())]}});
    let rules = json!([{"name": "canary", "when": {"path": {"prefix": "/new"}}, "action": {"pool": "canary"}}]);
    let declaration = json!({"pools": [pool("web"), pool("canary")], "policies": [{"name": "p", "spec": {"rules": rules}}]});
    let address =
        serve(&cluster, declaration, json!({"protocol": "http", "policies": ["p"]})).await?;
    for _ in 0..15 {
        get(address, "/").await?;
        get(address, "/?status=404").await?;
        drop(send(address, "/?delay_ms=50").await?);
    }
    ensure!(codes(&cluster).await?.is_empty());
    for _ in 0..15 {
        get(address, "/new?status=500").await?;
    }
    let expected = ["pool_failing", "virtual_server_degraded", "member_failing"];
    wait_for("the problems", LIMIT, async || codes(&cluster).await.is_ok_and(|it| it == expected))
        .await?;
    let metrics = cluster.client().metrics().await?;
    for series in [
        "ballast_pool_failure_ratio{pool=\"canary\"} 1\n",
        "ballast_virtual_server_failure_ratio{virtual_server=\"shop\"} 0.",
        "ballast_pool_response_duration_seconds_count{pool=\"canary\"} 15\n",
    ] {
        ensure!(metrics.contains(series), "{series} is not in {metrics}");
    }
    ensure!(!metrics.contains("ballast_pool_failure_ratio{pool=\"web\"}"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redirects_and_refusals_do_not_hide_an_outage() -> Result<()> {
    let lab = Lab::loopback()?;
    let (cluster, origin) =
        (Cluster::one_node(&lab).await?, Origin::start(&lab.host("origin", 21)?).await?);
    let rules = json!([
        {"name": "old", "when": {"path": {"prefix": "/old"}}, "action": {"redirect": {"status": 308, "host": "new.test"}}},
        {"name": "bots", "when": {"path": {"prefix": "/admin"}}, "action": {"respond": {"status": 403}}},
    ]);
    let pool = json!({"name": "web", "spec": {"members": [member("a", origin.http())]}});
    let declaration =
        json!({"pools": [pool], "policies": [{"name": "p", "spec": {"rules": rules}}]});
    let address =
        serve(&cluster, declaration, json!({"protocol": "http", "policies": ["p"]})).await?;
    for _ in 0..15 {
        for (target, status) in [("/old", 308), ("/admin", 403), ("/?status=500", 500)] {
            let response = get(address, target).await?;
            ensure!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
        }
    }
    let is_failing = async || {
        codes(&cluster).await.is_ok_and(|it| it.iter().any(|it| it == "virtual_server_failing"))
    };
    wait_for("the problem", LIMIT, is_failing).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_response_that_comes_too_late_is_a_failure_unless_the_client_only_half_closed()
-> Result<()> {
    let lab = Lab::loopback()?;
    let (cluster, origin) =
        (Cluster::one_node(&lab).await?, Origin::start(&lab.host("origin", 21)?).await?);
    let pools = json!([{"name": "web", "spec": {"members": [member("a", origin.http())]}}]);
    let address = serve(&cluster, json!({"pools": pools}), json!({"protocol": "http"})).await?;
    let half_close = async |_| -> Result<String> {
        let (mut stream, mut response) = (send(address, "/?delay_ms=2000").await?, String::new());
        stream.shutdown().await?;
        stream.read_to_string(&mut response).await?;
        Ok(response)
    };
    for response in join_all((0..12).map(half_close)).await {
        ensure!(response?.starts_with("HTTP/1.1 200"));
    }
    ensure!(codes(&cluster).await?.is_empty());
    join_all(
        (0..12).map(|_| timeout(Duration::from_millis(2_500), get(address, "/?delay_ms=4000"))),
    )
    .await;
    let is_reported = async || {
        codes(&cluster).await.is_ok_and(|it| it.iter().any(|it| it.starts_with("virtual_server_")))
    };
    wait_for("the problem", LIMIT, is_reported).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_member_is_ejected_although_its_clients_leave_before_any_timeout() -> Result<()> {
    let lab = Lab::loopback()?;
    let (cluster, origin) =
        (Cluster::one_node(&lab).await?, Origin::start(&lab.host("origin", 21)?).await?);
    // The kernel accepts its connections, and nothing reads them.
    let hung = TcpListener::bind((origin.http().ip(), 0)).await?;
    let members = [member("good", origin.http()), member("hung", hung.local_addr()?)];
    let pool = json!({"members": members, "algorithm": "round_robin", "outlier_ejection": {}});
    let address = serve(
        &cluster,
        json!({"pools": [{"name": "web", "spec": pool}]}),
        json!({"protocol": "http"}),
    )
    .await?;
    // Each client closes its connection when its own timeout expires.
    join_all((0..30).map(|_| timeout(Duration::from_secs(2), get(address, "/")))).await;
    let is_reported = |status: &ballast_model::status::ClusterStatus| {
        let has = |code: &str, text: &str| {
            status.diagnostics.iter().any(|it| it.code == code && it.message.contains(text))
        };
        has("virtual_server_degraded", "shop") && has("member_down", "hung")
    };
    cluster.wait_for_status("the ejection", LIMIT, is_reported).await?;
    for _ in 0..4 {
        ensure!(timeout(LIMIT, get(address, "/")).await??.starts_with("HTTP/1.1 200"));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_leaves_a_stalled_body_is_a_failure_unless_that_is_a_stream() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let listener = TcpListener::bind((lab.host("origin", 21)?.ip(), 0)).await?;
    let pools =
        json!([{"name": "web", "spec": {"members": [member("a", listener.local_addr()?)]}}]);
    // The body's timeout must not be what reports it.
    let spec = json!({"protocol": "http", "http": {"body_idle_timeout_ms": 600_000}});
    let address = serve(&cluster, json!({"pools": pools}), spec).await?;
    let mut stalled = Vec::new();
    for (count, rest) in [
        (3, "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n"),
        (5, "Content-Length: 9\r\n\r\na"),
        (5, "Content-Type: text/html\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n"),
    ] {
        for _ in 0..count {
            let mut client = send(address, "/").await?;
            let (mut member, _) = listener.accept().await?;
            ensure!(member.read(&mut [0; 1_024]).await? > 0);
            member.write_all(format!("HTTP/1.1 200 OK\r\n{rest}").as_bytes()).await?;
            ensure!(client.read(&mut [0; 1_024]).await? > 0);
            client.shutdown().await?;
            stalled.push((client, member));
        }
    }
    let is_reported = |status: &ballast_model::status::ClusterStatus| {
        let mut found = status.diagnostics.iter().filter(|it| it.code == "virtual_server_failing");
        found.any(|it| it.parameters["error_count"] == 10)
    };
    cluster.wait_for_status("ten failures", LIMIT, is_reported).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tcp_virtual_server_is_judged_by_its_connections() -> Result<()> {
    let lab = Lab::loopback()?;
    let (cluster, mut origin) =
        (Cluster::one_node(&lab).await?, Origin::start(&lab.host("origin", 21)?).await?);
    let pools = json!([{"name": "web", "spec": {"members": [member("a", origin.http())]}}]);
    let address = serve(&cluster, json!({"pools": pools}), json!({"protocol": "tcp"})).await?;
    origin.kill()?;
    for _ in 0..12 {
        ensure!(get(address, "/").await.unwrap_or_default().is_empty());
    }
    let is_failing = async || {
        codes(&cluster).await.is_ok_and(|it| it.iter().any(|it| it == "virtual_server_failing"))
    };
    wait_for("the problem", LIMIT, is_failing).await?;
    origin.resume().await?;
    let is_well = async || {
        get(address, "/").await.is_ok() && codes(&cluster).await.is_ok_and(|it| it.is_empty())
    };
    wait_for("the problem to clear", LIMIT, is_well).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tcp_member_that_accepts_connections_and_hangs_is_reported() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let hung = TcpListener::bind(lab.host("hung", 21)?.socket(0)).await?;
    let pools = json!([{"name": "web", "spec": {"members": [member("a", hung.local_addr()?)]}}]);
    let address = serve(&cluster, json!({"pools": pools}), json!({"protocol": "tcp"})).await?;
    for _ in 0..12 {
        drop(send(address, "/").await?);
    }
    let is_failing = async || {
        codes(&cluster).await.is_ok_and(|it| it == ["pool_failing", "virtual_server_failing"])
    };
    wait_for("the problems", LIMIT, is_failing).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_reject_the_certificate_are_reported_and_scanners_are_not() -> Result<()> {
    let lab = Lab::loopback()?;
    let (cluster, origin) =
        (Cluster::one_node(&lab).await?, Origin::start(&lab.host("origin", 21)?).await?);
    let issued = TestCa::new()?.issue(&["shop.test"])?;
    let declaration = json!({
        "pools": [{"name": "web", "spec": {"members": [member("a", origin.http())]}}],
        "certificates": [{"name": "shop", "spec": {"chain_pem": issued.chain_pem, "private_key_pem": issued.key_pem}}],
    });
    let address =
        serve(&cluster, declaration, json!({"protocol": "https", "certificates": ["shop"]}))
            .await?;
    for _ in 0..15 {
        let _refused = get(address, "/").await;
    }
    ensure!(codes(&cluster).await?.is_empty());
    for _ in 0..15 {
        let mut command = cluster.operator().command("curl");
        command.args([
            "-sS",
            "--noproxy",
            "*",
            "--connect-to",
            &format!("::{address}"),
            "https://shop.test/",
        ]);
        let error = process::run(command, LIMIT).await.err().context("curl trusts the test CA")?;
        ensure!(format!("{error:#}").contains("certificate"), "{error:#} (Debian package curl)");
    }
    wait_for("the problem", LIMIT, async || {
        codes(&cluster).await.is_ok_and(|it| it == ["virtual_server_failing"])
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_forward_auth_service_is_named_although_clients_leave_first() -> Result<()> {
    let lab = Lab::loopback()?;
    let (cluster, origin) =
        (Cluster::one_node(&lab).await?, Origin::start(&lab.host("origin", 21)?).await?);
    let hung = TcpListener::bind(lab.host("hung", 22)?.socket(0)).await?;
    let pools = json!([
        {"name": "web", "spec": {"members": [member("a", origin.http())]}},
        {"name": "sso", "spec": {"members": [member("a", hung.local_addr()?)]}},
    ]);
    let filters = json!({"forward_auth": {"pool": "sso", "timeout_ms": 60_000}});
    let spec = json!({"protocol": "http", "http": {"filters": filters}});
    let address = serve(&cluster, json!({"pools": pools}), spec).await?;
    // Over HTTP/2, a client that leaves cancels its request.
    let give_up = async |_| {
        let mut command = cluster.operator().command("curl");
        command.args(["-sS", "--noproxy", "*", "--http2-prior-knowledge", "--max-time", "3"]);
        command.arg(format!("http://{address}/"));
        process::run(command, LIMIT).await.is_err()
    };
    ensure!(join_all((0..12).map(give_up)).await.into_iter().all(|has_failed| has_failed));
    let is_named = |status: &ballast_model::status::ClusterStatus| {
        status.diagnostics.iter().any(|it| it.code == "pool_failing" && it.message.contains("sso"))
    };
    cluster.wait_for_status("the problem", LIMIT, is_named).await.map(drop)
}
