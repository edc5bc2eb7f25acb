//! A real `ballastd sidecar` on a host of the lab.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_model::mesh::{MeshTokenRequest, WorkloadState};
use rustix::process::Signal;

use crate::cluster::{Cluster, READY_LIMIT};
use crate::lab::Host;
use crate::process::{Heir, Process};
use crate::programs;
use crate::wait::{wait_for, wait_for_some};

/// Runs a program without any capability, even as root.
const UNPRIVILEGED: [&str; 3] = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

/// A sidecar whose workload is named like its host.
#[derive(Debug)]
pub struct Sidecar {
    host: Host,
    wrapper: Vec<&'static str>,
    arguments: Vec<String>,
    listen: SocketAddr,
    admin: SocketAddr,
    process: Option<Process>,
    /// The processes that upgrades have started.
    heirs: Vec<Heir>,
}

impl Sidecar {
    /// Starts a sidecar of `service`, and waits until its workload is healthy.
    ///
    /// # Errors
    /// It cannot enroll, or does not become healthy.
    pub async fn start(
        cluster: &Cluster,
        host: &Host,
        service: &str,
        app: Option<SocketAddr>,
    ) -> Result<Self> {
        let mut sidecar = Self::prepare(cluster, host, service, app).await?;
        sidecar.resume()?;
        sidecar.wait_for_state(cluster, WorkloadState::Healthy).await?;
        Ok(sidecar)
    }

    /// Creates its token, but does not start it.
    ///
    /// # Errors
    /// The cluster has no mesh or no such service.
    pub async fn prepare(
        cluster: &Cluster,
        host: &Host,
        service: &str,
        app: Option<SocketAddr>,
    ) -> Result<Self> {
        let token =
            cluster.client().create_mesh_token(service, &MeshTokenRequest::default()).await?;
        let (token_file, state_dir) =
            (host.dir()?.join("sidecar.token"), host.dir()?.join("sidecar"));
        std::fs::write(&token_file, token.token.context("the token is missing")?)?;
        let mut port = host.free_port()?;
        // The next port is for `--port`.
        while port == u16::MAX || host.port(port + 1)? != port + 1 {
            port = host.free_port()?;
        }
        let (listen, admin) = (host.socket(port), host.socket(host.free_port()?));
        let options = [
            ("server", servers(cluster).await?.join(",")),
            ("token-file", token_file.display().to_string()),
            ("state-dir", state_dir.display().to_string()),
            ("name", host.name().to_owned()),
            ("listen", listen.to_string()),
            ("admin", admin.to_string()),
            ("outbound-address", outbound_address(host).to_string()),
        ];
        let options = options.into_iter().chain(app.map(|app| ("app", app.to_string())));
        Ok(Self {
            host: host.clone(),
            wrapper: if rustix::process::geteuid().is_root() {
                UNPRIVILEGED.to_vec()
            } else {
                Vec::new()
            },
            arguments: options.map(|(name, value)| format!("--{name}={value}")).collect(),
            listen,
            admin,
            process: None,
            heirs: Vec::new(),
        })
    }

    /// Adds a program in front of it, such as `taskset`, and arguments of its own.
    #[must_use]
    pub fn with(mut self, wrapper: &[&'static str], arguments: &[&str]) -> Self {
        self.wrapper.extend(wrapper);
        self.arguments.extend(arguments.iter().map(|it| (*it).to_owned()));
        self
    }

    /// Makes it use only this server from its next start.
    pub fn set_server(&mut self, server: SocketAddr) {
        self.arguments[0] = format!("--server={server}");
    }

    /// Makes it use the machine's real host name from its next start.
    pub fn clear_name(&mut self) {
        self.arguments.retain(|it| !it.starts_with("--name="));
    }

    /// Makes it enroll with this name instead of its host's.
    pub fn set_name(&mut self, name: &str) {
        self.clear_name();
        self.arguments.push(format!("--name={name}"));
    }

    /// Makes it accept calls at this address from its next start.
    pub fn set_listen(&mut self, listen: SocketAddr) {
        self.arguments.retain(|it| !it.starts_with("--listen="));
        self.arguments.push(format!("--listen={listen}"));
        self.listen = listen;
    }

    /// Starts the process, with the state directory that it had before.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn resume(&mut self) -> Result<()> {
        self.run("ballastd", "sidecar")
    }

    /// The same as [`Sidecar::resume`], with the program `ballast-sidecar`.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn resume_standalone(&mut self) -> Result<()> {
        self.run("ballast-sidecar", "run")
    }

    fn run(&mut self, program: &str, subcommand: &str) -> Result<()> {
        let mut command = self.host.command_with(&self.wrapper, programs::find(program)?);
        command.arg(subcommand).args(&self.arguments);
        self.process =
            Some(Process::start("sidecar", command, &self.host.dir()?.join("sidecar.log"))?);
        Ok(())
    }

    /// Waits until the cluster has its workload in `state`.
    ///
    /// # Errors
    /// It does not in time.
    pub async fn wait_for_state(&self, cluster: &Cluster, state: WorkloadState) -> Result<()> {
        let what = format!("workload {} to be {}", self.host.name(), state.as_str());
        let waited = wait_for(&what, READY_LIMIT, async || {
            let workloads =
                cluster.client().mesh_status().await.map(|it| it.workloads).unwrap_or_default();
            workloads.iter().any(|it| {
                it.name == self.host.name()
                    && it.state == state
                    && it.node.is_some() == state.is_running()
            })
        });
        waited.await.with_context(|| self.log())
    }

    /// The running process.
    ///
    /// # Errors
    /// It has not been started.
    pub fn process(&mut self) -> Result<&mut Process> {
        self.process.as_mut().context("the sidecar has not been started")
    }

    /// Sends a signal to its newest process.
    ///
    /// # Errors
    /// That process has exited.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        match self.heirs.last() {
            Some(heir) => heir.signal(signal),
            None => self.process()?.signal(signal),
        }
    }

    /// Sends SIGUSR2, and waits until a new process has taken over.
    ///
    /// # Errors
    /// The upgrade fails, or does not finish in time.
    pub async fn upgrade(&mut self, limit: Duration) -> Result<()> {
        let logged_count = self.log().lines().count();
        self.signal(Signal::USR2)?;
        let line = wait_for_some("the upgrade to finish", limit, async || {
            let log = self.log();
            let is_result = |line: &&str| {
                line.contains("the new process is serving") || line.contains("upgrade failed")
            };
            log.lines().skip(logged_count).find(is_result).map(str::to_owned)
        })
        .await?;
        ensure!(!line.contains("upgrade failed"), "{}", self.log());
        let (_, pid) = line.split_once("pid=").context("the log names no process")?;
        self.heirs.push(Heir::of(pid.trim().parse()?)?);
        Ok(())
    }

    /// How many of its processes are running.
    pub fn process_count(&mut self) -> usize {
        let is_first_running = self.process.as_mut().is_some_and(|it| it.ended().is_none());
        usize::from(is_first_running) + self.heirs.iter().filter(|it| !it.has_ended()).count()
    }

    /// Sends SIGTERM, and waits for the exit.
    ///
    /// # Errors
    /// It does not exit in time.
    pub async fn sigterm(&mut self, limit: Duration) -> Result<ExitStatus> {
        self.process()?.signal(Signal::TERM)?;
        self.process()?.wait(limit).await
    }

    /// Where its application reaches the service that has `port` in `calls`.
    pub fn local(&self, port: u16) -> SocketAddr {
        (outbound_address(&self.host), port).into()
    }

    /// Its mTLS port.
    pub fn listen(&self) -> SocketAddr {
        self.listen
    }

    /// Where it serves `/ready` and `/metrics`.
    pub fn admin(&self) -> SocketAddr {
        self.admin
    }

    /// Where it runs.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// What it has logged.
    pub fn log(&self) -> String {
        self.process
            .as_ref()
            .and_then(|it| std::fs::read_to_string(it.log()).ok())
            .unwrap_or_default()
    }
}

/// Waits until every running traffic node accepts sidecars, and returns their addresses.
///
/// # Errors
/// They do not in time.
pub async fn servers(cluster: &Cluster) -> Result<Vec<String>> {
    let nodes = cluster
        .nodes
        .iter()
        .filter(|it| it.is_started() && it.role() == ballast_model::NodeRole::Traffic);
    let count = nodes.count();
    wait_for_some("the nodes to accept sidecars", READY_LIMIT, async || {
        cluster
            .client()
            .mesh_status()
            .await
            .ok()
            .map(|it| it.servers)
            .filter(|it| it.len() >= count)
    })
    .await
}

/// Hosts on loopback share 127.0.0.1.
fn outbound_address(host: &Host) -> IpAddr {
    host.namespace().map_or(host.ip(), |_| Ipv4Addr::LOCALHOST).into()
}
