//! Automatic certificates (ACME), issued by Pebble, the test CA of Let's Encrypt.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ballast_client::Client;
use ballast_model::NodeRole;
use ballast_model::issuance::IssuanceReport;
use ballast_test_support::peers::Pebble;
use ballast_test_support::peers::pebble::{EXTERNAL_HMAC_KEY, EXTERNAL_KEY_ID};
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, NodeOptions, TestCa, process};
use serde_json::{Value, json};

mod dns;
mod locations;
mod sites;

/// Timeout for every expected event.
const LIMIT: Duration = Duration::from_secs(60);
/// The last octets of the nodes' addresses.
const NODES: [u8; 3] = [11, 12, 13];

/// Ports that are free on every node.
fn common_ports<const COUNT: usize>(lab: &Lab) -> Result<[u16; COUNT]> {
    let is_free = |port: u16| {
        NODES[1..].iter().all(|last| TcpListener::bind((lab.address(*last), port)).is_ok())
    };
    for _ in 0..100 {
        // Bind all ports at the same time, so that they are distinct.
        let bound = [(); COUNT].map(|()| TcpListener::bind((lab.address(NODES[0]), 0)));
        let ports = bound.each_ref().map(|socket| {
            let address = socket.as_ref().ok().and_then(|socket| socket.local_addr().ok());
            address.map_or(0, |address| address.port())
        });
        if ports.iter().all(|port| *port > 0 && is_free(*port)) {
            return Ok(ports);
        }
    }
    bail!("no port is free on all nodes")
}

/// Installs a DNS hook that creates records on Pebble's DNS server. It blocks while the file `held` exists, and logs
/// its calls next to that file.
fn dns_hook(lab: &Lab, pebble: &Pebble, held: &Path) -> Result<PathBuf> {
    let script = format!(
        "#!/bin/sh
echo \"$1\" >> {held}.calls
while [ \"$1\" = present ] && [ -e {held} ]; do sleep 0.1; done
case $1 in present) verb=set ;; *) verb=clear ;; esac
exec curl --silent --show-error --fail --data \"{{\\\"host\\\": \\\"$2.\\\", \\\"value\\\": \\\"$3\\\"}}\" \
{names}/$verb-txt
",
        held = held.display(),
        names = pebble.dns_management_url(),
    );
    let (source, program) = (lab.dir().join("dns-hook.sh"), lab.dir().join("dns-hook"));
    fs::write(&source, script)?;
    let copied = Command::new("install").args(["-m", "755"]).args([&source, &program]).status()?;
    ensure!(copied.success(), "the hook can't be installed");
    Ok(program)
}

/// Waits until a certificate's issuance report satisfies `wanted`. On timeout, the error includes the last report.
async fn wait_for_issuance(
    client: &Client,
    certificate: &str,
    what: &str,
    wanted: impl Fn(&IssuanceReport) -> bool,
) -> Result<IssuanceReport> {
    let mut last = String::from("nothing is known");
    let seen = wait_for_some(what, LIMIT, async || match client.issuance(certificate).await {
        Ok(report) if wanted(&report) => Some(report),
        Ok(report) => {
            last = format!("{report:?}");
            None
        }
        Err(error) => {
            last = format!("{error:#}");
            None
        }
    });
    seen.await.with_context(|| format!("certificate {certificate}: {last}"))
}

/// Returns the leaf certificate that a server presents for `name`, after verifying it against `root`.
async fn served_certificate(server: SocketAddr, name: &str, root: &Path) -> Result<String> {
    let mut command = Command::new("openssl");
    command.args(["s_client", "-connect", &server.to_string(), "-servername", name]);
    command.args(["-verify_return_error", "-verify_hostname", name, "-CAfile"]).arg(root);
    let output = process::run(command, LIMIT).await?;
    let text = String::from_utf8_lossy(&output.stdout);
    let leaf = text.split_once("-----BEGIN CERTIFICATE-----").context("no certificate")?.1;
    Ok(leaf.split_once("-----END").context("half a certificate")?.0.to_owned())
}

/// Waits until every node serves the same certificate for `name`, and it differs from `before`.
async fn wait_until_served_by_all(
    cluster: &Cluster,
    port: u16,
    (name, root): (&str, &Path),
    before: &str,
) -> Result<String> {
    let mut last = String::new();
    let seen = wait_for_some("all nodes to show a new certificate", LIMIT, async || {
        let mut leaves = Vec::new();
        for node in &cluster.nodes {
            match served_certificate(node.host().socket(port), name, root).await {
                Ok(leaf) => leaves.push(leaf),
                Err(error) => last = format!("{}: {error:#}", node.name()),
            }
        }
        let is_new = |leaf: &String| *leaf == leaves[0] && leaf != before;
        (leaves.len() == cluster.nodes.len() && leaves.iter().all(is_new))
            .then(|| leaves[0].clone())
    });
    seen.await.context(last)
}

/// Waits until both the issuance report and the cluster status show that a certificate could not be issued.
async fn wait_for_failure(cluster: &Cluster, certificate: &str, why: &str) -> Result<()> {
    let is_reported = |report: &IssuanceReport| {
        report.failure.as_ref().is_some_and(|failure| failure.message.contains(why))
    };
    wait_for_issuance(cluster.client(), certificate, why, is_reported).await?;
    let is_it =
        |problem: &String| problem.contains(certificate) && problem.contains("could not be issued");
    cluster
        .wait_for_status("the status to tell it", LIMIT, |status| status.problems.iter().any(is_it))
        .await?;
    Ok(())
}

/// An ACME account that `pebble` accepts, with the overrides in `more`. A null value removes a field.
fn account(pebble: &Pebble, authority: &TestCa, name: &str, more: &Value) -> Value {
    let mut spec = json!({
        "directory_url": pebble.directory_url(),
        "terms_of_service_agreed": true,
        "contacts": ["ops@example.com"],
        "ca_pem": authority.pem(),
        "external_account": {"key_id": EXTERNAL_KEY_ID, "hmac_key": EXTERNAL_HMAC_KEY},
    });
    if let (Some(spec), Some(more)) = (spec.as_object_mut(), more.as_object()) {
        spec.extend(more.clone());
        spec.retain(|_, value| !value.is_null());
    }
    json!({"name": name, "spec": spec})
}

fn certificate(name: &str, account: &str, names: &[&str]) -> Value {
    json!({"name": name, "spec": {"acme": {"account": account, "names": names}}})
}

fn server(name: &str, port: u16, more: &Value) -> Value {
    let mut spec = json!({"addresses": ["0.0.0.0"], "ports": [port], "pool": "nobody"});
    if let (Some(spec), Some(more)) = (spec.as_object_mut(), more.as_object()) {
        spec.extend(more.clone());
    }
    json!({"name": name, "spec": spec})
}

/// Virtual servers for the HTTP-01 challenge, for the TLS-ALPN-01 challenge, and for serving an issued certificate.
fn servers([plain_port, first_port, site_port]: [u16; 3]) -> [Value; 3] {
    [
        server("plain", plain_port, &json!({"protocol": "http", "http": {"force_https": {}}})),
        // The CA has to connect to this virtual server before it has a certificate.
        server("first", first_port, &json!({"protocol": "https", "certificates": ["first"]})),
        server("site", site_port, &json!({"protocol": "https", "certificates": ["site"]})),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_issued_and_renewed_and_orders_survive_leader_loss() -> Result<()> {
    let lab = Lab::loopback()?;
    let [plain_port, first_port, site_port] = common_ports(&lab)?;
    let authority = TestCa::new()?;
    let ports = (plain_port, first_port);
    let mut pebble = Pebble::start(&lab, &authority, ports, lab.address(NODES[0]).into())?;
    let held = lab.dir().join("held");
    let hook = dns_hook(&lab, &pebble, &held)?;
    let options = NodeOptions { dns_hook: Some(hook), ..NodeOptions::new(NodeRole::Traffic) };
    let plan = ["node-1", "node-2", "node-3"].map(|name| (name, options.clone()));
    let mut cluster = Cluster::form(&lab, &plan, |_| ()).await?;
    let root = lab.dir().join("root.pem");
    fs::write(&root, pebble.root_pem().await?)?;
    let names = ["one.site.example", "two.site.example", "three.site.example"];
    // Each name resolves to a different node, and the last one to an address where nothing listens.
    for (name, last) in names.into_iter().zip(NODES).chain([("lost.example", 99)]) {
        pebble.add_a_record(name, lab.address(last).into()).await?;
    }
    let account = |name: &str, more: &Value| account(&pebble, &authority, name, more);
    cluster
        .apply(&json!({
            "acme_accounts": [
                account("by-http", &json!({})),
                account("by-tls", &json!({"challenge": "tls-alpn-01"})),
                account("stranger", &json!({"external_account": null})),
            ],
            "certificates": [
                certificate("site", "by-http", &names),
                certificate("first", "by-tls", &["first.example"]),
                certificate("lost", "by-http", &["lost.example"]),
                certificate("refused", "stranger", &["refused.example"]),
            ],
            "pools": [{"name": "nobody", "spec": {}}],
            "virtual_servers": servers([plain_port, first_port, site_port]),
        }))
        .await?;

    let client = cluster.client();
    let is_there = |report: &IssuanceReport| report.obtained_at_ms.is_some();
    let site = wait_for_issuance(client, "site", "a certificate by http-01", is_there).await?;
    wait_for_issuance(client, "first", "a certificate by tls-alpn-01", is_there).await?;
    wait_until_served_by_all(&cluster, first_port, ("first.example", &root), "").await?;
    let leaf = wait_until_served_by_all(&cluster, site_port, (names[2], &root), "").await?;

    client.renew_certificate("site").await?;
    let is_renewed = |report: &IssuanceReport| report.obtained_at_ms > site.obtained_at_ms;
    wait_for_issuance(client, "site", "the certificate to be renewed", is_renewed).await?;
    wait_until_served_by_all(&cluster, site_port, (names[0], &root), &leaf).await?;

    wait_for_failure(&cluster, "lost", "connection refused").await?;
    wait_for_failure(&cluster, "refused", "externalAccountRequired").await?;

    fs::write(&held, "")?;
    let by_dns = json!({"challenge": "dns-01", "dns": {"hook": "lab", "propagation_s": 0}});
    cluster
        .apply(&json!({
            "acme_accounts": [account("by-dns", &by_dns)],
            "certificates": [certificate("wild", "by-dns", &["wild.example", "*.wild.example"])],
        }))
        .await?;
    let is_ordered = |report: &IssuanceReport| report.order.is_some();
    let begun = wait_for_issuance(cluster.client(), "wild", "an order", is_ordered).await?;
    let order = begun.order.context("it has an order")?;
    let leader = cluster.leader().await?;
    cluster.nodes[leader].sigkill()?;
    fs::remove_file(&held)?;
    wait_for_issuance(cluster.client(), "wild", "another node to go on with the order", is_there)
        .await?;
    ensure!(pebble.has_issued_for(&order.url), "another order was made:\n{}", pebble.log());
    Ok(())
}
