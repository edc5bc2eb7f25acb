//! A Consul server with ACLs, which keeps its catalog across restarts.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::lab::Host;
use crate::process::{self, Process};
use crate::wait::wait_for;

const LIMIT: Duration = Duration::from_secs(60);

/// The management token. Requests without it see an empty catalog.
pub const TOKEN: &str = "7f0e7a52-3c1b-4c55-9d0a-6a1f5b2f8e11";

/// A single server.
#[derive(Debug)]
pub struct Consul {
    host: Host,
    http: SocketAddr,
    config: PathBuf,
    /// The server's process.
    pub process: Process,
}

impl Consul {
    /// Starts a server, and waits until it is the leader.
    ///
    /// # Errors
    /// If Consul is not installed, or does not start.
    pub async fn start(host: &Host) -> Result<Self> {
        let (folder, http) = (host.dir()?, host.socket(host.free_port()?));
        let ports = json!({
            "http": http.port(), "server": host.free_port()?, "serf_lan": host.free_port()?, "serf_wan": -1, "dns": -1,
        });
        let settings = json!({
            "server": true, "bootstrap_expect": 1, "node_name": "c1", "data_dir": folder.join("data"), "ports": ports,
            "bind_addr": host.ip(), "client_addr": host.ip(), "disable_update_check": true,
            "performance": { "raft_multiplier": 1 },
            "acl": { "enabled": true, "default_policy": "deny", "tokens": { "master": TOKEN, "agent": TOKEN } },
        });
        let config = folder.join("consul.json");
        std::fs::write(&config, settings.to_string())?;
        let consul = Self { process: run(host, &config)?, host: host.clone(), http, config };
        consul.wait_ready().await?;
        Ok(consul)
    }

    /// Starts it again after it was killed.
    ///
    /// # Errors
    /// If it does not start.
    pub async fn resume(&mut self) -> Result<()> {
        self.process = run(&self.host, &self.config)?;
        self.wait_ready().await
    }

    /// The URL of its API.
    pub fn url(&self) -> String {
        format!("http://{}", self.http)
    }

    /// Sends a PUT request to a path below `/v1/`.
    ///
    /// # Errors
    /// If it fails.
    pub async fn put(&self, path: &str, body: &Value) -> Result<()> {
        let mut curl = self.host.command("curl");
        curl.args([
            "-sSf",
            "--noproxy",
            "*",
            "-X",
            "PUT",
            "-H",
            &format!("X-Consul-Token: {TOKEN}"),
        ]);
        curl.args(["-d", &body.to_string(), &format!("{}/v1/{path}", self.url())]);
        process::run(curl, LIMIT).await.map(drop)
    }

    async fn wait_ready(&self) -> Result<()> {
        wait_for("Consul to accept writes", LIMIT, async || {
            self.put("kv/ready", &json!(1)).await.is_ok()
        })
        .await
    }
}

fn run(host: &Host, config: &std::path::Path) -> Result<Process> {
    let program =
        std::env::var_os("CONSUL").context("run this test with `cargo xtask discovery`")?;
    let mut command = host.command(program);
    command.arg("agent").arg("-config-file").arg(config);
    Process::start("consul", command, &config.with_extension("log"))
}
