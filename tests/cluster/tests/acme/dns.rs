//! dns-01: when records are deleted, dynamic updates, a forward proxy, and what is reported while a certificate is missing.

use std::io::Write;
use std::os::unix::fs::symlink;

use ballast_client::WriteOptions;
use ballast_model::Kind;
use ballast_model::diagnostic::Severity;
use ballast_test_support::peers::Knot;
use ballast_test_support::peers::knot::{KEY_NAME, KEY_SECRET};
use ballast_test_support::wait::wait_for;
use ballast_test_support::{Host, Process};

use super::*;

/// Adds to the only node's `node.toml`, and restarts it.
async fn configure(cluster: &mut Cluster, more: &str) -> Result<()> {
    let node = &mut cluster.nodes[0];
    fs::File::options().append(true).open(node.config())?.write_all(more.as_bytes())?;
    node.restart(LIMIT).await?;
    cluster.wait_for_status("a leader", LIMIT, |status| status.writable).await.map(drop)
}

/// Starts Tinyproxy, which requires the credentials `lb:secret`.
async fn start_proxy(host: &Host, port: u16) -> Result<Process> {
    let (config, ip) = (host.dir()?.join("tinyproxy.conf"), host.ip());
    fs::write(&config, format!("Port {port}\nListen {ip}\nTimeout 60\nBasicAuth lb secret\n"))?;
    let mut command = host.command("tinyproxy");
    command.args(["-d", "-c"]).arg(config);
    let proxy = Process::start("proxy", command, &host.dir()?.join("tinyproxy.log"))?;
    let listens = async || tokio::net::TcpStream::connect((ip, port)).await.is_ok();
    wait_for("the proxy (Debian package tinyproxy-bin)", LIMIT, listens).await?;
    Ok(proxy)
}

async fn until_metric(client: &Client, sample: &str) -> Result<()> {
    let has_it =
        async || client.metrics().await.is_ok_and(|all| all.lines().any(|it| it == sample));
    wait_for(sample, LIMIT, has_it).await
}

/// The messages of the problems that `serving: true` waits for, of virtual servers without a certificate.
async fn without_certificate(cluster: &Cluster) -> Result<Vec<String>> {
    let all = cluster.status().await?.diagnostics.into_iter();
    let critical = all.filter(|it| it.severity == Severity::Critical);
    Ok(critical.map(|it| it.message).filter(|it| it.contains("certificate")).collect())
}

fn is_issued(report: &IssuanceReport) -> bool {
    report.obtained_at_ms.is_some()
}

fn by_dns(hook: &str) -> Value {
    json!({"challenge": "dns-01", "dns": {"hook": hook, "propagation_s": 0}})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_outlast_a_proxy_outage_and_orders_for_the_same_names_take_turns() -> Result<()> {
    let lab = Lab::loopback()?;
    let ca = TestCa::new()?;
    let mut pebble = Pebble::start(&lab, &ca, (80, 443), lab.address(NODES[0]).into())?;
    let held = lab.dir().join("held");
    let hook = dns_hook(&lab, &pebble, &held)?;
    let calls = || fs::read_to_string(held.with_extension("calls")).unwrap_or_default();
    let options = NodeOptions { dns_hook: Some(hook), ..NodeOptions::new(NodeRole::Traffic) };
    let mut cluster = Cluster::form(&lab, &[("node-1", options)], |_| ()).await?;
    let host = lab.host("proxy", 45)?;
    let address = host.socket(host.free_port()?);
    let mut proxy = start_proxy(&host, address.port()).await?;
    configure(&mut cluster, &format!("\n[outbound]\nproxy = \"http://lb:secret@{address}\"\n"))
        .await?;
    pebble.root_pem().await?;

    fs::write(&held, "")?;
    let port = cluster.nodes[0].host().free_port()?;
    cluster
        .apply(&json!({
            "acme_accounts": [account(&pebble, &ca, "ca", &by_dns("lab"))],
            "certificates": [certificate("a", "ca", &["shop.example"]), certificate("b", "ca", &["shop.example"])],
            "pools": [{"name": "nobody", "spec": {}}],
            "virtual_servers": [server("shop", port, &json!({"protocol": "https", "certificates": ["a", "b"]}))],
        }))
        .await?;
    let client = cluster.client();
    wait_for("the hook", LIMIT, async || calls() == "present\n").await?;
    proxy.kill()?;
    fs::remove_file(&held)?;
    wait_for_failure(&cluster, "a", &format!("proxy {address}")).await?;
    ensure!(calls() == "present\n", "{}", calls());
    ensure!(client.issuance("a").await?.order.is_some(), "the order was given up");
    ensure!(client.issuance("b").await?.order.is_none(), "both orders are open");
    until_metric(client, "ballast_certificate_order_failed{certificate=\"a\"} 1").await?;
    until_metric(client, "ballast_virtual_server_certificate_missing{virtual_server=\"shop\"} 1")
        .await?;
    let problems = without_certificate(&cluster).await?;
    ensure!(problems.len() == 1 && problems[0].contains("proxy"), "{problems:?}");

    proxy = start_proxy(&host, address.port()).await?;
    client.renew_certificate("a").await?;
    wait_for_issuance(client, "b", "the second certificate", is_issued).await?;
    ensure!(is_issued(&client.issuance("a").await?));
    let done = "present\npresent\ncleanup\npresent\ncleanup\n";
    ensure!(calls() == done, "{}", calls());
    until_metric(client, "ballast_certificate_order_failed{certificate=\"a\"} 0").await?;
    ensure!(without_certificate(&cluster).await?.is_empty());

    // Deleting a certificate abandons its order.
    fs::write(&held, "")?;
    cluster.apply(&json!({"certificates": [certificate("c", "ca", &["gone.example"])]})).await?;
    wait_for("the hook", LIMIT, async || calls() == format!("{done}present\n")).await?;
    proxy.kill()?;
    fs::remove_file(&held)?;
    wait_for_failure(&cluster, "c", "proxy").await?;
    client.delete(Kind::Certificate, "c", &WriteOptions::default()).await?;
    wait_for("the cleanup", LIMIT, async || calls() == format!("{done}present\ncleanup\n")).await
}

/// Runs `ballast.lb.wait` for a certificate; whether it succeeded, and its output.
async fn ansible_wait(cluster: &Cluster, certificate: &str) -> Result<(bool, String)> {
    let folder = cluster.operator().dir()?;
    let namespace = folder.join("ansible_collections/ballast");
    if !namespace.exists() {
        fs::create_dir_all(&namespace)?;
        symlink(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ansible"), namespace.join("lb"))?;
        fs::write(folder.join("ca.pem"), cluster.client().cluster().await?.ca_certificate_pem)?;
    }
    let mut command = cluster.operator().command("ansible");
    command.args([
        "localhost",
        "-m",
        "ballast.lb.wait",
        "-a",
        &format!("certificates={certificate}"),
    ]);
    command.env("ANSIBLE_CONFIG", ballast_tests_cluster::ANSIBLE_CONFIG);
    command.env("ANSIBLE_COLLECTIONS_PATH", &folder).env("ANSIBLE_HOME", folder.join("home"));
    command.env("BALLAST_URL", format!("https://{}", cluster.nodes[0].api()));
    command.env("BALLAST_CA_CERT", folder.join("ca.pem")).env("PYTHONDONTWRITEBYTECODE", "1");
    command.env("BALLAST_TOKEN", cluster.client().bearer().context("signed in")?);
    let output = process::try_run(command, 2 * LIMIT).await?;
    let text = [output.stdout, output.stderr].concat();
    Ok((output.status.success(), String::from_utf8_lossy(&text).into_owned()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dynamic_updates_prove_names_and_a_playbook_waits_for_the_certificate() -> Result<()> {
    let lab = Lab::loopback()?;
    let records = "_acme-challenge TXT keep-me\n_acme-challenge.alias CNAME proof\n_acme-challenge.fixed CNAME shared";
    let knot = Knot::start(&lab, "shop.example", records).await?;
    let ca = TestCa::new()?;
    let nobody = lab.address(99).into();
    let mut pebble = Pebble::start_with_dns(&lab, &ca, (80, 443), nobody, Some(knot.address))?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let mut sections = String::new();
    for (name, secret, more) in [
        ("good", KEY_SECRET, ""),
        ("fixed", KEY_SECRET, "record_name = \"shared.shop.example\""),
        ("wrong", "d3Jvbmc=", ""),
    ] {
        let file = lab.dir().join(name);
        fs::write(&file, format!("{secret}\n"))?;
        sections += &format!(
            "\n[acme.rfc2136.{name}]\nserver = \"{}\"\nkey_name = \"{KEY_NAME}\"\nkey_secret_file = {file:?}\n{more}\n",
            knot.address
        );
    }
    configure(&mut cluster, &sections).await?;
    pebble.root_pem().await?;
    let account = |name: &str, more: &Value| account(&pebble, &ca, name, more);
    let port = cluster.nodes[0].host().free_port()?;
    let shop = |certificate: &str| {
        server("shop", port, &json!({"protocol": "https", "certificates": [certificate]}))
    };
    let names = ["shop.example", "*.shop.example", "a.b.shop.example"];
    cluster
        .apply(&json!({
            "acme_accounts": [
                account("good", &by_dns("good")),
                account("fixed", &by_dns("fixed")),
                account("wrong", &by_dns("wrong")),
                account("stranger", &json!({"external_account": null})),
            ],
            "certificates": [
                certificate("shop", "good", &names),
                certificate("alias", "good", &["alias.shop.example"]),
                certificate("fixed", "fixed", &["fixed.shop.example"]),
                certificate("foreign", "good", &["other.example"]),
                certificate("unsigned", "wrong", &["unsigned.shop.example"]),
                certificate("refused", "stranger", &["refused.shop.example"]),
            ],
            "pools": [{"name": "nobody", "spec": {}}],
            "virtual_servers": [shop("shop")],
        }))
        .await?;
    let client = cluster.client();
    let (is_ok, output) = ansible_wait(&cluster, "shop").await?;
    ensure!(is_ok && is_issued(&client.issuance("shop").await?), "{output}");
    let (is_ok, output) = ansible_wait(&cluster, "refused").await?;
    ensure!(!is_ok && output.contains("externalAccountRequired"), "{output}");
    wait_for_issuance(client, "alias", "a certificate through a CNAME", is_issued).await?;
    wait_for_issuance(client, "fixed", "a certificate through record_name", is_issued).await?;
    wait_for_failure(&cluster, "unsigned", "rejected TSIG key").await?;
    wait_for_failure(&cluster, "foreign", "primary").await?;
    let is_clean = async || {
        let zone = knot.zone();
        zone.matches("TXT").count() == 1 && zone.contains("keep-me")
    };
    wait_for("only the zone's own record to be left", LIMIT, is_clean)
        .await
        .with_context(|| knot.zone())?;

    // A virtual server that still presents its previous certificate turns nobody away.
    let _refused = cluster.apply(&json!({"virtual_servers": [shop("refused")]})).await;
    let is_kept = |problem: &String| problem.contains("has not been issued yet");
    cluster.wait_for_status("the refusal", LIMIT, |it| it.problems.iter().any(is_kept)).await?;
    ensure!(without_certificate(&cluster).await?.is_empty());
    until_metric(client, "ballast_virtual_server_certificate_missing{virtual_server=\"shop\"} 0")
        .await
}
