//! A three-member etcd cluster on lab hosts, and a minimal client for it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Forward, Host, Lab, Process, wait_for};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::VALUE_BYTES;

const READY_LIMIT: Duration = Duration::from_secs(30);

/// An etcd cluster. It stops when dropped.
pub(super) struct Etcd {
    forwards: Vec<Forward>,
    _members: Vec<Process>,
}

impl Etcd {
    /// Starts the cluster and waits until it accepts writes.
    pub(super) async fn start(lab: &Lab) -> Result<Self> {
        let hosts: Vec<Host> = (1..=3)
            .map(|number| lab.host(&format!("etcd-{number}"), 40 + number))
            .collect::<Result<_>>()?;
        let peer = |host: &Host| format!("http://{}:2380", host.ip());
        let all: Vec<String> =
            hosts.iter().map(|host| format!("{}={}", host.name(), peer(host))).collect();
        let (mut members, mut forwards) = (Vec::new(), Vec::new());
        for host in &hosts {
            let client = format!("http://{}:2379", host.ip());
            let mut command = host.command("etcd");
            command.args(["--name", host.name(), "--log-level", "error"]);
            command.arg("--data-dir").arg(host.dir()?.join("data"));
            command.args(["--listen-peer-urls", &peer(host)]);
            command.args(["--initial-advertise-peer-urls", &peer(host)]);
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--initial-cluster", &all.join(","), "--initial-cluster-state", "new"]);
            let started = Process::start(host.name(), command, &host.dir()?.join("etcd.log"));
            members.push(started.context("etcd (Debian package etcd-server)")?);
            forwards.push(Forward::start(host, host.socket(2379))?);
        }
        let etcd = Self { forwards, _members: members };
        wait_for("etcd to take writes", READY_LIMIT, async || etcd.write(0, 1).await.is_ok())
            .await?;
        Ok(etcd)
    }

    /// Writes `count` values sequentially, on one connection.
    pub(super) async fn write(&self, client: usize, count: usize) -> Result<()> {
        let address = self.forwards[client % self.forwards.len()].address();
        let mut stream = BufReader::new(TcpStream::connect(address).await?);
        stream.get_ref().set_nodelay(true)?;
        for number in 0..count {
            // A string of digits is valid Base64 if its length is a multiple of four.
            let value = format!("{number:0width$}", width = VALUE_BYTES);
            let body = format!("{{\"key\":\"{client:08}\",\"value\":\"{value}\"}}");
            let head = format!(
                "POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nContent-Type: application/json\r\n\
                 Content-Length: {}\r\n\r\n",
                body.len()
            );
            stream.get_mut().write_all(format!("{head}{body}").as_bytes()).await?;
            read_response(&mut stream).await?;
        }
        Ok(())
    }
}

async fn read_response(stream: &mut BufReader<TcpStream>) -> Result<()> {
    let mut status = String::new();
    stream.read_line(&mut status).await?;
    ensure!(status.starts_with("HTTP/1.1 200"), "etcd answers {status:?}");
    let mut body_bytes = None;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        if line.trim().is_empty() {
            break;
        }
        if let Some((name, value)) = line.split_once(':')
            && name.eq_ignore_ascii_case("content-length")
        {
            body_bytes = Some(value.trim().parse()?);
        }
    }
    let mut body = vec![0; body_bytes.context("etcd says how long its answer is")?];
    stream.read_exact(&mut body).await?;
    Ok(())
}
