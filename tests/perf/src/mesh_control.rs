//! How long a change and a revocation take to reach 1,000 simulated sidecars.
//!
//! Each one enrolls, holds its own mTLS connection, registers as a member, sends reports and decodes what it receives.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use ballast_client::WriteOptions;
use ballast_mesh::protocol::{
    Channel, Enrollment, FromNode, FromSidecar, HEARTBEAT_INTERVAL, NODE_MESSAGE_MAX_BYTES,
    SILENCE_LIMIT, SidecarStatus,
};
use ballast_mesh::{Credentials, KeyRequest, Token, TrafficReport};
use ballast_model::PoolSpec;
use ballast_model::mesh::{MeshTokenRequest, WorkloadState};
use ballast_test_support::{Cluster, Lab, sidecar, wait_for};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::report::{Bar, Report};
use crate::statistics::{median, percentile};

const SERVICE_COUNT: usize = 50;
const SIDECAR_COUNT: usize = 1_000;
const CHANGE_LIMIT_MS: f64 = 1_000.0;
const REVOCATION_LIMIT_MS: f64 = 5_000.0;
const LIMIT: Duration = Duration::from_secs(60);
/// Every service calls this one, so a change of its pool concerns every sidecar.
const COMMON: &str = "service-0";

/// What a sidecar has received: the revision of the common pool, and how many workloads are revoked.
type Seen = (u64, usize);

pub(crate) async fn run(rounds: u32) -> Result<Report> {
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    rustix::process::setrlimit(
        rustix::process::Resource::Nofile,
        rustix::process::Rlimit { current: files.maximum, ..files },
    )?;
    let lab = Lab::loopback()?;
    let cluster = Cluster::three_nodes(&lab).await?;
    cluster.apply(&declaration(cluster.nodes[0].host().free_port()?)).await?;
    let (client, mut sessions) = (cluster.client(), JoinSet::new());
    let mut seen =
        connect_all(&lab, &cluster, SIDECAR_COUNT + rounds as usize, &mut sessions).await?;
    // The others are there to be revoked.
    seen.truncate(SIDECAR_COUNT);
    let mut times_ms = BTreeMap::<_, Vec<_>>::new();
    for round in 0..rounds as usize {
        let (patch, started) =
            (json!({ "spec": { "connect_timeout_ms": 1_000 + round } }), Instant::now());
        let revision =
            client.patch::<PoolSpec>(COMMON, &patch, &WriteOptions::new()).await?.value.revision;
        times_ms
            .entry("change")
            .or_default()
            .push(until_all(&mut seen, started, |it| it.0 >= revision).await?);
        let (number, started) = (SIDECAR_COUNT + round, Instant::now());
        client.revoke_workload(&service(number), &format!("workload-{number}")).await?;
        times_ms
            .entry("revocation")
            .or_default()
            .push(until_all(&mut seen, started, |it| it.1 > round).await?);
    }
    let mut row = Report::new("1,000 sidecars", rounds);
    for (name, limit_ms) in [("change", CHANGE_LIMIT_MS), ("revocation", REVOCATION_LIMIT_MS)] {
        let (median_ms, max_ms) = (median(&times_ms[name]), percentile(&times_ms[name], 1.0));
        row.subjects.insert(
            name.to_owned(),
            [("p50_ms".to_owned(), median_ms), ("max_ms".to_owned(), max_ms)].into(),
        );
        row.bars.push(Bar::at_most(
            &format!("slowest {name} to reach the last sidecar, ms"),
            max_ms,
            limit_ms,
        ));
    }
    Ok(row)
}

fn service(number: usize) -> String {
    format!("service-{}", number % SERVICE_COUNT)
}

/// Each service calls the common one and three others.
fn declaration(port: u16) -> Value {
    let pools = (0..SERVICE_COUNT).map(|number| json!({ "name": service(number), "spec": {} }));
    let services = (0..SERVICE_COUNT).map(|number| {
        let callees = [0].into_iter().chain((1..4).map(|step| 1 + (number + step) % (SERVICE_COUNT - 1)));
        let calls: Vec<_> = callees.map(|it| json!({ "service": service(it), "port": 9_000 + it })).collect();
        json!({ "name": service(number), "spec": { "pools": [service(number)], "allow": [{ "from": ["*"] }], "calls": calls } })
    });
    json!({
        "meshes": [{ "name": "main", "spec": { "trust_domain": "bench.test", "port": port } }],
        "pools": pools.collect::<Vec<_>>(),
        "mesh_services": services.collect::<Vec<_>>(),
    })
}

async fn connect_all(
    lab: &Lab,
    cluster: &Cluster,
    count: usize,
    sessions: &mut JoinSet<Result<()>>,
) -> Result<Vec<watch::Receiver<Seen>>> {
    let (servers, host) = (sidecar::servers(cluster).await?, lab.host("workloads", 21)?);
    let (mut tokens, mut seen) = (Vec::new(), Vec::new());
    for number in 0..SERVICE_COUNT {
        let created = cluster
            .client()
            .create_mesh_token(&service(number), &MeshTokenRequest::default())
            .await?;
        tokens
            .push(created.token.as_deref().and_then(Token::parse).context("the token is missing")?);
    }
    for number in 0..count {
        let (server, token) =
            (servers[number % servers.len()].parse()?, &tokens[number % SERVICE_COUNT]);
        let channel = connect(&enroll(server, token, number).await?, server, token).await?;
        let status = SidecarStatus {
            state: Some(WorkloadState::Healthy),
            pool: Some(service(number)),
            address: Some(host.socket(u16::try_from(20_000 + number)?)),
            ..SidecarStatus::default()
        };
        let (sender, receiver) = watch::channel(Seen::default());
        sessions.spawn(attend(channel, status, sender));
        seen.push(receiver);
        if number % 100 == 99 {
            eprintln!("{} sidecars have enrolled", number + 1);
        }
    }
    wait_for("every workload to be healthy", LIMIT, async || {
        let status = cluster.client().mesh_status().await;
        status.is_ok_and(|it| it.services.iter().map(|it| it.healthy_count).sum::<usize>() == count)
    })
    .await?;
    Ok(seen)
}

async fn connect(
    credentials: &Arc<Credentials>,
    server: SocketAddr,
    token: &Token,
) -> Result<Channel<TlsStream<TcpStream>>> {
    let connector = TlsConnector::from(Arc::new(
        credentials.control_client_config(token.ca_fingerprint.clone()),
    ));
    let stream = TcpStream::connect(server).await?;
    stream.set_nodelay(true)?;
    let stream = connector.connect(server.ip().into(), stream).await?;
    Ok(Channel::new(stream, NODE_MESSAGE_MAX_BYTES, SILENCE_LIMIT))
}

async fn enroll(server: SocketAddr, token: &Token, number: usize) -> Result<Arc<Credentials>> {
    let (credentials, KeyRequest { key_pem, request_pem }) =
        (Arc::<Credentials>::default(), KeyRequest::generate()?);
    let mut channel = connect(&credentials, server, token).await?;
    let enrollment = Enrollment {
        token: token.text(),
        service: None,
        name: format!("workload-{number}"),
        request_pem,
    };
    channel.send(&FromSidecar::Enroll(enrollment)).await?;
    match channel.receive().await?? {
        FromNode::Certificate(chain_pem) => credentials.set(&chain_pem, &key_pem)?,
        other => bail!("cannot enroll: {other:?}"),
    }
    Ok(credentials)
}

async fn attend(
    mut channel: Channel<TlsStream<TcpStream>>,
    status: SidecarStatus,
    seen: watch::Sender<Seen>,
) -> Result<()> {
    channel.send(&FromSidecar::Status(Box::new(status))).await?;
    let mut reports = tokio::time::interval(HEARTBEAT_INTERVAL);
    loop {
        // Cancel-safe: both branches only wait.
        tokio::select! {
            _ = reports.tick() => channel.send(&FromSidecar::Traffic(TrafficReport::default())).await?,
            message = channel.receive() => match message?? {
                FromNode::Configuration(config) => {
                    let revision = config.resources.pools.get(COMMON).context("the common pool is missing")?.revision;
                    seen.send_modify(|it| it.0 = revision);
                }
                FromNode::Revoked(revoked) => seen.send_modify(|it| it.1 = revoked.len()),
                _ => {}
            },
        }
    }
}

/// The time from `started` until every sidecar `has_it`, in ms.
async fn until_all(
    seen: &mut [watch::Receiver<Seen>],
    started: Instant,
    has_it: impl Fn(&Seen) -> bool,
) -> Result<f64> {
    for receiver in seen {
        timeout(LIMIT, receiver.wait_for(&has_it))
            .await?
            .context("a sidecar has lost its connection")?;
    }
    Ok(started.elapsed().as_secs_f64() * 1_000.0)
}
