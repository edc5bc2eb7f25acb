//! `ballastd dev`: a cluster of one node on loopback, to try things out.

use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ballast_model::NodeRole;
use ballast_raft_store::IdentityError;
use ballast_raft_store::identity::{self, InitOptions};
use ballast_virtual_servers::RATE_LIMIT_KEY_COUNT;
use ballastd_acme::settings::AcmeConfig;
use ballastd_config::{KernelConfig, NodeConfig};
use ballastd_outbound::settings::OutboundConfig;
use ballastd_process::access_log::access_log_to;
use ballastd_process::logging::{self, LogFormat};
use clap::Args;

use super::init::access;
use crate::assembly::{self, Listeners, NodeOptions, Origin};

/// What measurements may take of the disk, in bytes.
const MEASUREMENTS_MAX_BYTES: u64 = 64 * 1024 * 1024;
/// Where the console is looked for first.
const USUAL_API_PORT: u16 = 7443;

/// Options of `ballastd dev`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Directory to store the configuration in [default: a temporary directory, deleted on exit]
    #[arg(long)]
    state: Option<PathBuf>,
    /// Listen address for the API and the console [default: 127.0.0.1:7443, or any free port]
    #[arg(long)]
    api: Option<SocketAddr>,
    /// Number of worker threads; 0 means one per CPU
    #[arg(long, default_value_t = 0)]
    workers: usize,
    /// Address to listen on when a virtual server specifies "0.0.0.0"
    #[arg(long, default_value = "127.0.0.1")]
    any_ipv4: Ipv4Addr,
    /// Access log file; "-" for standard error, empty for no access log
    #[arg(long, default_value = "")]
    access_log: String,
    /// Directory that static files, error pages and members' Unix sockets may be in; can be repeated
    #[arg(long = "allow-directory", value_name = "DIRECTORY", value_parser = absolute_path)]
    allowed_directories: Vec<PathBuf>,
    /// Log level, such as warn, info or debug
    #[arg(long, default_value = "warn")]
    log_level: String,
}

fn absolute_path(path: &str) -> io::Result<PathBuf> {
    std::path::absolute(path)
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let started = Instant::now();
    let passing = match &arguments.state {
        Some(_) => None,
        None => Some(tempfile::Builder::new().prefix("ballast-dev-").tempdir()?),
    };
    let state_dir = match (&arguments.state, &passing) {
        (Some(state_dir), _) => state_dir.clone(),
        (None, Some(passing)) => passing.path().to_owned(),
        (None, None) => unreachable!("one of the two was made above"),
    };
    let api = api_listener(arguments.api)?;
    let api_address = api.local_addr()?;
    let cluster = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let config = node_config(arguments, &state_dir, api_address, cluster.local_addr()?);
    if let Some(fault) = config.filters.directory_faults(&std::path::absolute(&state_dir)?).first()
    {
        anyhow::bail!("invalid --allow-directory: {fault}");
    }
    let _log = logging::start(&config.log_level, config.log_format)?;
    match identity::init(&state_dir, &init_options(&config)?) {
        Ok(report) => say(&access(&report)),
        Err(IdentityError::Exists { .. }) => {
            say(&format!("state: {} (existing)", state_dir.display()));
        }
        Err(error) => return Err(error.into()),
    }
    let options = NodeOptions {
        identity: identity::load(&state_dir)?,
        config,
        listeners: Listeners { cluster, api: vec![api] },
        // A successor would look for a port and a state directory of its own.
        origin: Origin::Alone,
    };
    let on_ready = || {
        say(&format!("console: https://{api_address}/"));
        if passing.is_some() {
            say("state is discarded on exit; use --state DIR to keep it");
        }
        say(&format!("ready in {} ms; press Ctrl-C to stop", started.elapsed().as_millis()));
    };
    assembly::block_on_node(assembly::control_runtime()?, options, on_ready)
}

/// Tells whoever started it, who may read no more: the node runs all the same.
fn say(text: &str) {
    let _ = writeln!(io::stdout(), "{text}");
}

fn api_listener(wanted: Option<SocketAddr>) -> Result<TcpListener> {
    if let Some(address) = wanted {
        return TcpListener::bind(address).with_context(|| format!("cannot listen on {address}"));
    }
    TcpListener::bind((Ipv4Addr::LOCALHOST, USUAL_API_PORT))
        .or_else(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
        .context("cannot listen on a loopback address")
}

fn node_config(
    arguments: &Arguments,
    state_dir: &Path,
    api: SocketAddr,
    cluster: SocketAddr,
) -> NodeConfig {
    NodeConfig {
        name: "dev".to_owned(),
        role: NodeRole::Traffic,
        state_dir: state_dir.to_owned(),
        cluster_listen: cluster,
        cluster_advertise: cluster.to_string(),
        // They are others at each start, and nobody looks for them.
        announces_addresses: false,
        api_listen: vec![api],
        api_on_floating_addresses: Some(false),
        api_names: vec!["localhost".to_owned()],
        api_certificate: None,
        workers: match arguments.workers {
            0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            given => given,
        },
        pin_workers: false,
        any_ipv4: Some(arguments.any_ipv4),
        any_ipv6: None,
        geoip_databases: Vec::new(),
        drain_timeout: Duration::from_secs(5),
        upgrade_timeout: Duration::from_secs(60),
        upgrade_drain_timeout: Duration::from_secs(5),
        buffering_max_bytes: 64 * 1024 * 1024,
        filters: ballastd_config::FiltersConfig::allowing(arguments.allowed_directories.clone()),
        monitors: ballastd_config::MonitorsConfig::default(),
        rate_limit_key_max_count: RATE_LIMIT_KEY_COUNT,
        unix_socket_directories: arguments.allowed_directories.clone(),
        // Nobody's packets come by on loopback.
        kernel: KernelConfig::off(),
        ha: ballastd_config::HaConfig::default(),
        log_format: LogFormat::Text,
        log_level: arguments.log_level.clone(),
        access_log: access_log_to(&arguments.access_log),
        recent_request_count: 4_096,
        otlp: None,
        audit_syslog: None,
        backup: None,
        acme: AcmeConfig::default(),
        outbound: OutboundConfig::default(),
        measurements_max_bytes: Some(MEASUREMENTS_MAX_BYTES),
    }
}

fn init_options(config: &NodeConfig) -> Result<InitOptions> {
    Ok(InitOptions {
        cluster_name: "dev".to_owned(),
        node_name: config.name.clone(),
        role: config.role,
        cluster_address: config.cluster_advertise.clone(),
        api_addresses: config.api_addresses(),
        admin_password: super::admin_password()?,
    })
}
