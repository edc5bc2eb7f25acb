//! What a real cluster shows of its traffic: the live tail across nodes, every family of metrics, with what alerts and
//! dashboard ask for, and what was measured before a node was restarted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, MeasurementsQuery, TailEvent};
use ballast_model::measurements::MeasuredPoint;
use ballast_model::status::Health;
use ballast_model::tail::TailFilter;
use ballast_test_support::cluster::READY_LIMIT;
use ballast_test_support::{Cluster, Lab, TestCa, Topology};
use ballast_tests_cluster::sign_in;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const HEALTH_LIMIT: Duration = Duration::from_secs(20);
const SHOWN_LIMIT: Duration = Duration::from_secs(20);
const STOP_LIMIT: Duration = Duration::from_secs(40);
const GUIDE: &str = include_str!("../../../docs/metrics.md");
const ALERTS: &str = include_str!("../../../packaging/monitoring/alerts.yaml");
const DASHBOARD: &str = include_str!("../../../packaging/monitoring/dashboard.json");
/// What alerts and dashboard ask for and this cluster has no reason to tell.
const CONDITIONAL: &[(&str, &str)] = &[
    ("ballast_adaptive_member_error_ratio", "no pool is adaptive"),
    ("ballast_audit_export_entries_lost", "no syslog receiver is configured"),
    ("ballast_audit_export_failing", "no syslog receiver is configured"),
    ("ballast_audit_export_lag_seconds", "no syslog receiver is configured"),
    ("ballast_backup_failing", "there are no backup schedules; backup.rs has one"),
    ("ballast_backup_newest_timestamp_seconds", "there are no backup schedules"),
    ("ballast_pool_failure_ratio", "no pool fails"),
    ("ballast_site_failure_ratio", "there are no sites"),
    ("ballast_virtual_server_failure_ratio", "no virtual server fails"),
    ("ballast_bfd_session_up", "there are no BGP peers"),
    ("ballast_bgp_route_peers", "there are no BGP peers"),
    ("ballast_bgp_session_up", "there are no BGP peers"),
    ("ballast_certificate_order_failed", "no certificate is ordered by ACME"),
    ("ballast_gslb_site_differences", "there are no locations"),
    ("ballast_region_refresh_failing", "no region has sources"),
    ("ballast_gslb_target_up", "there are no global names"),
    ("ballast_gslb_zone_up", "there are no DNS zones"),
    ("ballast_ha_group_state", "there are no floating addresses; tests/failover has some"),
    ("ballast_ha_transitions_total", "there are no floating addresses; tests/failover has some"),
    ("ballast_ha_group_without_standby", "there are no floating addresses"),
    ("ballast_ha_hook_failing", "there are no floating addresses"),
    ("ballast_ha_interface_faults", "there are no floating addresses"),
    ("ballast_discovery_empty", "there is no discovery source"),
    ("ballast_discovery_failing", "there is no discovery source"),
    ("ballast_discovery_members", "there is no discovery source"),
    ("ballast_rollout_percent", "there is no rollout"),
    ("ballast_mesh_ca_expiry_timestamp_seconds", "there is no mesh"),
    ("ballast_mesh_calls_total", "there is no mesh"),
    ("ballast_mesh_denied_total", "there is no mesh"),
    ("ballast_mesh_errors_total", "there is no mesh"),
    ("ballast_mesh_sidecars_connected", "there is no mesh"),
    ("ballast_mesh_workloads", "there is no mesh"),
    ("ballast_packet_dropped_total", "no virtual server is in a kernel mode"),
    ("ballast_packet_handshake_failing_members", "no virtual server is in a kernel mode"),
    ("ballast_packet_sysctl", "no virtual server is in a kernel mode"),
    ("ballast_pool_failures_total", "no request has failed"),
    ("ballast_pool_retries_total", "no request was sent again"),
    ("ballast_script_errors_total", "there are no scripts"),
    ("ballast_security_blocked_total", "no request was refused"),
    ("ballast_waf_requests_total", "there is no WAF"),
    ("ballast_virtual_server_failures_total", "no request has failed"),
    ("ballast_adaptive_member_weight_ratio", "no pool is adaptive"),
    ("ballast_adaptive_p99_seconds", "no pool is adaptive"),
    ("ballast_cache_bytes", "there is no cache"),
    ("ballast_cache_disk_bytes", "there is no cache"),
    ("ballast_cache_requests_total", "there is no cache"),
    ("ballast_gslb_responses_total", "there are no DNS zones"),
    ("ballast_gslb_selections_total", "there are no global names"),
    ("ballast_packet_forwarded_total", "no virtual server is in a kernel mode"),
    ("ballast_script_calls_total", "there are no scripts"),
    ("ballast_script_seconds_total", "there are no scripts"),
    ("ballast_security_bans", "nobody is banned"),
    ("ballast_site_failures_total", "there are no sites"),
    ("ballast_site_request_duration_seconds_bucket", "there are no sites"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_both_nodes_serve_is_shown_live_in_metrics_as_the_guide_says_and_afterwards()
-> Result<()> {
    let lab = Lab::loopback()?;
    let mut world = Topology::start(&lab, |_| ()).await?;
    let port = world.cluster.nodes[0].host().free_port()?;
    let tls_port = world.cluster.nodes[0].host().free_port()?;
    let certificate = TestCa::new()?.issue(&["shop.example"])?;
    let origin = &world.origins[0];
    let (address, member_port) = (origin.http().ip(), origin.http().port());
    let declaration = json!({
        "pools": [{ "name": "blue", "spec": {
            "members": [{ "address": address, "port": member_port }],
            "circuit_breaker": { "request_max_count": 100, "retry_max_count": 10 },
            "adaptive_concurrency": {}, "outlier_ejection": {}, "member_metrics": true } }],
        "certificates": [{ "name": "shop", "spec": {
            "chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem } }],
        "virtual_servers": [{ "name": "shop", "spec": {
            "addresses": ["0.0.0.0"], "ports": [port], "protocol": "http", "pool": "blue" } },
        { "name": "shop-tls", "spec": {
            "addresses": ["0.0.0.0"], "ports": [tls_port], "protocol": "https", "pool": "blue",
            "certificates": ["shop"] } }],
    });
    world.cluster.apply(&declaration).await?;
    let name = origin.http().to_string();
    world.cluster.wait_for_health(&[name.as_str()], Health::Unmonitored, HEALTH_LIMIT).await?;
    let client = sign_in(&world.cluster).await?.remove(0);

    let filter = TailFilter { virtual_server: Some("shop".to_owned()), ..TailFilter::default() };
    let mut tail = client.tail(&filter, None).await?;
    let (mut shown_by, mut asked_count) = (BTreeMap::new(), 0);
    let nodes: Vec<_> = world.cluster.nodes[..2].iter().collect();
    let watch = async {
        while shown_by.len() < nodes.len() {
            // Again and again: the other node's records come once the asked one has asked it.
            for node in &nodes {
                ask((node.host().ip(), port).into()).await?;
            }
            asked_count += 1;
            let event = tail.next().await?.context("the tail ended")?;
            if let TailEvent::Record(record) = event {
                ensure!(record.get("uri").is_some_and(|it| it == "/?token=***"), "{record:?}");
                ensure!(record["pool"] == "blue" && record["status"] == 200, "{record:?}");
                shown_by.insert(record["node"].to_string(), record);
            }
        }
        anyhow::Ok(())
    };
    timeout(SHOWN_LIMIT, watch).await.context("not every node's requests were shown")??;
    drop(tail);

    let metrics = client.metrics().await?;
    for line in [
        "ballast_pool_requests_total{pool=\"blue\",class=\"2xx\"} ",
        "ballast_pool_concurrency_limit{pool=\"blue\"} ",
        "ballast_pool_circuit_open{pool=\"blue\",limit=\"requests\"} 0",
        "ballast_pool_ejections_total{pool=\"blue\",cause=\"latency\"} 0",
        "ballast_member_responses_total{pool=\"blue\",member=",
    ] {
        ensure!(metrics.contains(line), "{line} in\n{metrics}");
    }
    let there: BTreeMap<_, _> =
        metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
    let told: BTreeMap<_, _> = GUIDE.lines().filter_map(family).collect();
    ensure!(there == told, "in /metrics: {there:#?}\nin docs/metrics.md: {told:#?}");
    let is_told = |name: &str| {
        let is_sample =
            |line: &str| line.strip_prefix(name).is_some_and(|it| it.starts_with(['{', ' ']));
        metrics.lines().any(is_sample)
            || CONDITIONAL.iter().any(|(conditional, _)| *conditional == name)
    };
    let missing: Vec<_> = asked_for().into_iter().filter(|name| !is_told(name)).collect();
    ensure!(
        missing.is_empty(),
        "alerts or dashboard ask for {missing:?}, which is not in\n{metrics}"
    );
    outlasts_a_restart(&mut world.cluster, &client, asked_count).await
}

/// Whether another node tells what the second one has served, once that is back.
async fn outlasts_a_restart(cluster: &mut Cluster, client: &Client, served: u64) -> Result<()> {
    let mut query = MeasurementsQuery::default();
    query.virtual_server = Some("shop".to_owned());
    let name = cluster.nodes[1].name().to_owned();
    cluster.nodes[1].sigterm(STOP_LIMIT).await?;
    let measured = client.measurements(&query).await?;
    ensure!(measured.missing.iter().any(|part| part.node == name), "{measured:?}");
    cluster.nodes[1].start()?;
    cluster.nodes[1].wait_ready(READY_LIMIT).await?;
    query.node = Some(name);
    let measured = client.measurements(&query).await?;
    let requests: u64 = measured.points.iter().filter_map(|point| point.responses.get("2xx")).sum();
    ensure!(requests == served, "{served} requests were served: {measured:?}");
    ensure!(measured.missing.is_empty() && !measured.marks.is_empty(), "{measured:?}");
    let has_times = |point: &MeasuredPoint| point.latency.is_some_and(|it| it.p99_us > 0);
    ensure!(measured.points.iter().any(has_times), "{measured:?}");
    cluster.use_node(0).await?;
    let table = cluster.ctl().run(["graph", "virtual-server", "shop"]).await?;
    ensure!(table.contains("REQUESTS/S") && table.contains("virtual-servers/shop"), "{table}");
    Ok(())
}

/// The series that queries of alerts and dashboard name.
fn asked_for() -> BTreeSet<&'static str> {
    let of_dashboard = DASHBOARD.lines().filter(|line| line.trim_start().starts_with("\"expr\": "));
    let lines = ALERTS.lines().chain(of_dashboard);
    let words = lines.flat_map(|line| {
        line.split(|c: char| !(c.is_ascii_alphanumeric() || matches!(c, '_' | ':')))
    });
    words.filter(|word| word.starts_with("ballast_") || word.starts_with("process_")).collect()
}

/// Name and kind of a family, if the line is its row in the guide.
fn family(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
    let is_family = name.starts_with("ballast_") || name.starts_with("process_");
    let (kind, _) = rest.split_once(" | ")?;
    is_family.then_some((name, kind))
}

async fn ask(address: std::net::SocketAddr) -> Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    let request = "GET /?token=abc HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    stream.write_all(request.as_bytes()).await?;
    stream.read_to_end(&mut Vec::new()).await?;
    Ok(())
}
