//! `ballastd sidecar`: runs beside an application, and connects it to the service mesh.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_mesh::protocol::PORT_MAX_COUNT;
use ballastd_process::logging::{self, LogFormat};
use rustix::process::{DumpableBehavior, set_dumpable_behavior};

const STATE_DIR: &str = "/var/lib/ballast-sidecar";

/// The options of a sidecar.
#[derive(Clone, Debug, clap::Args)]
pub struct Arguments {
    /// Traffic nodes of the cluster, as HOST or HOST:PORT (port 15010 by default); list all, separated by commas
    #[arg(long = "server", env = "BALLAST_SIDECAR_SERVER", value_name = "HOST", value_delimiter = ',', required = true, value_parser = server)]
    pub(crate) servers: Vec<String>,
    /// File with an enrollment token or a Kubernetes service account token; needed only to enroll
    #[arg(long, env = "BALLAST_SIDECAR_TOKEN_FILE", value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Mesh service to enroll as; required with a Kubernetes token
    #[arg(long, env = "BALLAST_SIDECAR_SERVICE")]
    pub(crate) service: Option<String>,
    /// SHA-256 fingerprint of the mesh's CA, from `ballastctl mesh status`; required with a Kubernetes token
    #[arg(long, env = "BALLAST_SIDECAR_CA_FINGERPRINT", value_name = "HEX", value_parser = fingerprint)]
    pub(crate) ca_fingerprint: Option<String>,
    /// Name of this workload [default: the host name]
    #[arg(long, env = "BALLAST_SIDECAR_NAME")]
    pub name: Option<String>,
    /// Where the application listens, as PORT on 127.0.0.1 or IP:PORT; without it, the workload only makes calls
    #[arg(long, env = "BALLAST_SIDECAR_APP", value_name = "ADDRESS", value_parser = local_address)]
    pub app: Option<SocketAddr>,
    /// Pool to join [default: the first pool of the service]
    #[arg(long, env = "BALLAST_SIDECAR_POOL", requires = "app")]
    pub(crate) pool: Option<String>,
    /// A further port of the application, for a mesh service with `port_of`; its mTLS port follows that of --listen or of the previous --port
    #[arg(long = "port", env = "BALLAST_SIDECAR_PORT", value_name = "SERVICE=ADDRESS", value_delimiter = ',', requires = "app", value_parser = further_port)]
    pub(crate) ports: Vec<(String, SocketAddr)>,
    /// Take calls only while no other workload of the pool can
    #[arg(long, env = "BALLAST_SIDECAR_STANDBY", requires = "app", value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) standby: bool,
    /// Address of the mTLS port for callers
    #[arg(
        long,
        env = "BALLAST_SIDECAR_LISTEN",
        value_name = "IP:PORT",
        default_value = "0.0.0.0:15006"
    )]
    pub listen: SocketAddr,
    /// Address at which callers reach that port, as IP or IP:PORT [default: the one that reaches the cluster]
    #[arg(long, env = "BALLAST_SIDECAR_ADVERTISE", value_name = "ADDRESS", value_parser = advertised)]
    pub(crate) advertise: Option<SocketAddr>,
    /// Loopback address of the ports for the application's own calls
    #[arg(long, env = "BALLAST_SIDECAR_OUTBOUND_ADDRESS", value_name = "IP", default_value = "127.0.0.1", value_parser = loopback)]
    pub(crate) outbound_address: IpAddr,
    /// Directory for the private key, the certificate and the last configuration
    #[arg(
        long,
        env = "BALLAST_SIDECAR_STATE_DIR",
        value_name = "DIR",
        default_value = STATE_DIR
    )]
    pub state_dir: PathBuf,
    /// Serve /ready, /healthy and /metrics over plain HTTP at this address, as PORT on 127.0.0.1 or IP:PORT
    #[arg(long, env = "BALLAST_SIDECAR_ADMIN", value_name = "ADDRESS", value_parser = local_address)]
    pub(crate) admin: Option<SocketAddr>,
    /// Write a JSON access log to this file, or to stdout, stderr or syslog
    #[arg(long, env = "BALLAST_SIDECAR_ACCESS_LOG", value_name = "FILE")]
    pub access_log: Option<String>,
    /// Number of worker threads
    #[arg(long, env = "BALLAST_SIDECAR_WORKERS", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    pub workers: u8,
    /// How long open requests and connections may continue after SIGTERM, in seconds
    #[arg(
        long,
        env = "BALLAST_SIDECAR_DRAIN_TIMEOUT_S",
        value_name = "SECONDS",
        default_value_t = 20
    )]
    drain_timeout_s: u32,
}

impl Arguments {
    /// Checks what depends on several options.
    pub(crate) fn check(&self) -> Result<()> {
        ensure!(self.listen.port() != 0, "--listen needs a port");
        ensure!(
            self.ports.len() <= PORT_MAX_COUNT,
            "a sidecar has at most {PORT_MAX_COUNT} further ports"
        );
        let services: BTreeSet<_> = self.ports.iter().map(|it| &it.0).collect();
        ensure!(services.len() == self.ports.len(), "--port names a service twice");
        let first = self.listen.port().max(self.advertise.map_or(0, |it| it.port()));
        ensure!(
            usize::from(u16::MAX - first) >= self.ports.len(),
            "each --port needs an mTLS port above {first}; choose a lower one"
        );
        Ok(())
    }

    pub(crate) fn drain_timeout(&self) -> Duration {
        Duration::from_secs(self.drain_timeout_s.into())
    }
}

/// The options for draining a sidecar.
#[derive(Debug, clap::Args)]
pub struct DrainArguments {
    /// State directory of the sidecar
    #[arg(long, env = "BALLAST_SIDECAR_STATE_DIR", value_name = "DIR", default_value = STATE_DIR)]
    state_dir: PathBuf,
}

/// Asks a running sidecar to leave its pool.
pub fn drain(arguments: &DrainArguments) -> Result<()> {
    let pools = crate::shutdown::request_leave(&arguments.state_dir)?;
    if !pools.is_empty() {
        let _closed = writeln!(
            std::io::stderr(),
            "warning: this was the last workload of {pools}, so calls fail unless a standby takes them; restart the sidecar to bring it back"
        );
    }
    Ok(())
}

/// Runs a sidecar until it is stopped.
pub fn run(arguments: Arguments) -> Result<()> {
    // All instances of the packaged unit have the same user. They must not reach each other's memory or files through /proc.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)
        .context("cannot protect the private key from other processes")?;
    // Workers advise granting a capability, which a sidecar is not meant to have.
    let _log = logging::start("info,ballast_workers::worker=warn", LogFormat::Text)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(crate::run(arguments));
    // A DNS lookup may still be blocking.
    runtime.shutdown_background();
    result
}

fn server(text: &str) -> Result<String, String> {
    let text = text.trim();
    match text.parse::<IpAddr>() {
        Ok(address) => Ok(SocketAddr::new(address, 15_010).to_string()),
        Err(_) if text.is_empty() || text.contains('/') => {
            Err("expected HOST or HOST:PORT of the mesh port, not a URL".to_owned())
        }
        Err(_) if text.contains(':') && !text.ends_with(']') => Ok(text.to_owned()),
        Err(_) => Ok(format!("{text}:15010")),
    }
}

fn fingerprint(text: &str) -> Result<String, String> {
    let hex = text.trim().replace(':', "").to_ascii_lowercase();
    let is_valid = hex.len() == 64 && hex.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_valid.then_some(hex).ok_or_else(|| "expected 64 hexadecimal digits".to_owned())
}

fn local_address(text: &str) -> Result<SocketAddr, String> {
    let port = text.strip_prefix("localhost:").unwrap_or(text).parse::<u16>();
    let address =
        port.map(|port| (Ipv4Addr::LOCALHOST, port).into()).or_else(|_| text.parse::<SocketAddr>());
    address.ok().filter(|it| it.port() != 0).ok_or_else(|| "expected PORT or IP:PORT".to_owned())
}

fn further_port(text: &str) -> Result<(String, SocketAddr), String> {
    let parts = text.trim().split_once('=').filter(|it| !it.0.is_empty());
    let (service, address) = parts.ok_or("expected SERVICE=PORT or SERVICE=IP:PORT")?;
    Ok((service.to_owned(), local_address(address)?))
}

/// Port 0 stands for that of `--listen`.
fn advertised(text: &str) -> Result<SocketAddr, String> {
    let address = text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, 0)).or_else(|_| text.parse());
    let address = address.ok().filter(|it| !it.ip().is_unspecified() && !it.ip().is_multicast());
    address.ok_or_else(|| "expected a unicast IP or IP:PORT".to_owned())
}

fn loopback(text: &str) -> Result<IpAddr, String> {
    let address = text.parse::<IpAddr>().ok().filter(IpAddr::is_loopback);
    address.ok_or_else(|| "expected a loopback address, because any process that can connect calls with this workload's identity".to_owned())
}
