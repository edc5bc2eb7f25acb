//! What is measured: a proxy with a listener for each kind of work.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::{NodeRole, PoolSpec};
use ballast_test_support::{Cluster, Lab, NodeOptions, Process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::certificate::Certificate;
use super::origin::Origin;
use super::peers;
use super::scenario::{HOST_RULE_COUNT, Listener, USER_FIELD, rule_host};
use super::{PROXY_CPU, listening, script, whole_site};

/// Longest time for a proxy to end that was asked to.
const STOP_LIMIT: Duration = Duration::from_secs(60);

/// A proxy under test.
pub(super) struct Subject {
    pub(super) name: &'static str,
    /// The product, its version and its TLS library. Empty for the floor.
    pub(super) version: String,
    pub(super) pid: u32,
    pub(super) listeners: BTreeMap<Listener, SocketAddr>,
    /// What a client sends that has been there before.
    pub(super) cookie: String,
    pub(super) running: Running,
}

/// Keeps a proxy running.
pub(super) enum Running {
    Cluster { cluster: Box<Cluster> },
    Process { _process: Process },
}

impl Subject {
    pub(super) fn address(&self, listener: Listener) -> SocketAddr {
        self.listeners[&listener]
    }

    /// Whether it is a build of ballast, this one or another.
    pub(super) fn is_ballast(&self) -> bool {
        matches!(self.running, Running::Cluster { .. })
    }

    /// Applies a merge patch to the spec of a pool, and waits until it is live.
    pub(super) async fn patch_pool(&self, name: &str, spec: &Value) -> Result<()> {
        if let Running::Cluster { cluster } = &self.running {
            let options = WriteOptions::new().wait_applied();
            cluster.client().patch::<PoolSpec>(name, &json!({"spec": spec}), &options).await?;
        }
        Ok(())
    }

    /// Stops it as a user does, and waits until it has ended; a peer is killed.
    pub(super) async fn stop(self) -> Result<()> {
        if let Running::Cluster { mut cluster } = self.running {
            for node in &mut cluster.nodes {
                let status = node.sigterm(STOP_LIMIT).await?;
                ensure!(status.success(), "{} ended with {status}", node.name());
            }
        }
        Ok(())
    }
}

/// One node with so many workers on these CPUs, configured through its API. It has only the `wanted` listeners.
pub(super) async fn ballast(
    lab: &Lab,
    origin: &Origin,
    certificate: &Certificate,
    cpus: &'static [&'static str],
    workers: u16,
    wanted: &[Listener],
) -> Result<Subject> {
    let options =
        NodeOptions { wrapper: cpus.to_vec(), workers, ..NodeOptions::new(NodeRole::Traffic) };
    node(options, lab, origin, certificate, wanted).await
}

/// That build of `ballastd`, or this one, with one worker.
pub(super) async fn build(
    lab: &Lab,
    origin: &Origin,
    certificate: &Certificate,
    program: Option<&Path>,
    wanted: &[Listener],
) -> Result<Subject> {
    let options = NodeOptions {
        wrapper: PROXY_CPU.to_vec(),
        program: program.map(Path::to_owned),
        ..NodeOptions::new(NodeRole::Traffic)
    };
    node(options, lab, origin, certificate, wanted).await
}

async fn node(
    options: NodeOptions,
    lab: &Lab,
    origin: &Origin,
    certificate: &Certificate,
    wanted: &[Listener],
) -> Result<Subject> {
    let name = "ballast";
    let access_log = lab.dir().join(format!("{name}-access.log")).display().to_string();
    let allowed_directory = wanted.contains(&Listener::Static).then(|| origin.root.clone());
    let options = NodeOptions { access_log, allowed_directory, ..options };
    let cluster = Cluster::form(lab, &[(name, options)], |_| ()).await?;
    let node = &cluster.nodes[0];
    let mut listeners = peers::listeners(node.host())?;
    listeners.retain(|listener, _| wanted.contains(listener));
    cluster.apply(&declaration(&listeners, origin, certificate)).await?;
    for address in peers::streams(&listeners) {
        listening(address).await?;
    }
    let pid = node.pid().context("the node runs")?;
    let cookie = match listeners.get(&Listener::Cookie) {
        Some(address) => given_cookie(*address, &origin.load).await?,
        None => String::new(),
    };
    if let Some(address) = listeners.get(&Listener::Script) {
        script::check(*address, origin.load[0]).await?;
    }
    if let Some(address) = listeners.get(&Listener::Site) {
        whole_site::check(lab, *address, certificate).await?;
    }
    let cluster_version = cluster.client().node_status().await?.version;
    let running = Running::Cluster { cluster: Box::new(cluster) };
    let version = format!("Ballast {cluster_version} (rustls)");
    Ok(Subject { name, version, pid, listeners, cookie, running })
}

fn declaration(
    listeners: &BTreeMap<Listener, SocketAddr>,
    origin: &Origin,
    certificate: &Certificate,
) -> Value {
    let member = |name: &str, address: SocketAddr| json!({"name": name, "address": address.ip(), "port": address.port()});
    let members: Vec<Value> = (1..)
        .zip(&origin.load)
        .map(|(number, address)| member(&format!("load-{number}"), *address))
        .collect();
    // As the peers: every client connection may have one.
    let pool = |members: &[Value]| json!({"members": members});
    let rules: Vec<Value> = (0..HOST_RULE_COUNT)
        .map(|number| {
            let host = rule_host(number);
            json!({"name": host, "when": {"host": [host]}, "action": {"pool": "load"}})
        })
        .collect();
    let servers: Vec<Value> = listeners
        .iter()
        .map(|(listener, address)| {
            let protocol = match listener {
                Listener::Tcp => "tcp",
                Listener::Udp => "udp",
                _ if listener.is_tls() => "https",
                _ => "http",
            };
            let mut spec = json!({
                "protocol": protocol,
                "addresses": [address.ip()],
                "ports": [address.port()],
                "pool": "origin",
            });
            if protocol.starts_with("http") {
                // The peers name requests to nobody.
                spec["http"] = json!({
                    "access_log": *listener == Listener::Logged || listener.has_sites(),
                    "request_id": {"enabled": false},
                });
            }
            if listener.is_tls() {
                spec["certificates"] = json!(["bench"]);
            }
            match listener {
                Listener::HostRules => spec["policies"] = json!(["hosts"]),
                Listener::Cookie => {
                    spec["pool"] = json!("sticky");
                    spec["persistence"] = json!({"type": "cookie"});
                }
                Listener::ByHeader => {
                    spec["pool"] = json!("sticky");
                    spec["persistence"] = json!({"type": "header", "name": USER_FIELD});
                }
                Listener::BySource => {
                    spec["pool"] = json!("sticky");
                    spec["persistence"] = json!({"type": "source"});
                }
                Listener::Direct | Listener::Logged => spec["pool"] = json!("load"),
                Listener::Cache => spec["http"]["filters"] = json!({"cache": {}}),
                Listener::Static => {
                    spec["http"]["filters"] = json!({"static_files": {"root": origin.root}});
                }
                Listener::Gzip => spec["http"]["filters"] = json!({"compression": {}}),
                Listener::Script => {
                    spec["pool"] = json!("load");
                    spec["http"]["filters"] = json!({"lua": {"scripts": ["route"]}});
                }
                // The peers send no `Alt-Svc`.
                _ if listener.is_http3() => {
                    spec["http"]["http3"] = true.into();
                    spec["http"]["quic"] = json!({"alt_svc_max_age_s": 0});
                }
                Listener::Udp => spec["pool"] = json!("datagrams"),
                _ => {}
            }
            json!({"name": listener.name(), "spec": spec})
        })
        .collect();
    let mut declaration = json!({
        "certificates": [{"name": "bench", "spec": {
            "chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem,
        }}],
        "pools": [
            {"name": "origin", "spec": pool(&[member("origin", origin.address)])},
            {"name": "load", "spec": pool(&members[..1])},
            {"name": "sticky", "spec": pool(&members)},
            {"name": "datagrams", "spec": {"members": [member("echo", origin.datagrams.address)]}},
        ],
        "virtual_servers": servers,
    });
    if listeners.contains_key(&Listener::Script) {
        declaration["scripts"] = json!([{"name": "route", "spec": {"source": script::BALLAST}}]);
    }
    if listeners.contains_key(&Listener::HostRules) {
        declaration["policies"] = json!([{"name": "hosts", "spec": {"rules": rules}}]);
    }
    let hosts: Vec<_> = listeners.keys().filter(|it| it.has_sites()).map(|it| it.name()).collect();
    if !hosts.is_empty() {
        declaration["sites"] = whole_site::ballast(&hosts);
    }
    declaration
}

/// The cookie that a client is given with its first answer, which comes from one of `members`.
async fn given_cookie(address: SocketAddr, members: &[SocketAddr]) -> Result<String> {
    // There is no load yet. They end with this function, and leave their places to it.
    let mut answering = JoinSet::new();
    for member in members {
        let listener = TcpListener::bind(member).await?;
        answering.spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            let mut lines = BufReader::new(&mut stream).lines();
            while lines.next_line().await?.is_some_and(|line| !line.is_empty()) {}
            stream.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n").await
        });
    }
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET / HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    answering.shutdown().await;
    let line = answer.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("set-cookie").then_some(value)
    });
    let value = line.and_then(|value| value.split(';').next());
    Ok(value.with_context(|| format!("no cookie in:\n{answer}"))?.trim().to_owned())
}

/// Ballast and the peers, one thread each on the proxies' CPU.
pub(super) async fn all(
    lab: &Lab,
    origin: &Origin,
    certificate: &Certificate,
) -> Result<Vec<Subject>> {
    Ok(vec![
        ballast(lab, origin, certificate, PROXY_CPU, 1, &Listener::ALL).await?,
        peers::haproxy(lab, origin, certificate, "").await?,
        peers::nginx(lab, origin, certificate).await?,
    ])
}
