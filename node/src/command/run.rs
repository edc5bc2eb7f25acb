//! `ballastd run`: runs the node until it is told to stop.

use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use ballast_model::Transport;
use ballast_raft_store::OpenError;
use ballast_raft_store::identity::{self, Leaving};
use ballast_upgrade::{CommandLine, manager, predecessor};
use ballast_workers::Inherited;
use ballast_workers::listener::ListenSocket;
use ballastd_config::NodeConfig;
use ballastd_process::logging;

use crate::account;
use crate::assembly::{self, Listeners, NodeOptions, Origin};
use crate::upgrade::PredecessorChannel;

/// The exit status of a node that knows it was removed from its cluster. The systemd unit does not restart it.
const REMOVED_STATUS: u8 = 78;

pub(crate) fn exit_code(error: &anyhow::Error) -> ExitCode {
    match error.downcast_ref() {
        Some(OpenError::Removed) => REMOVED_STATUS.into(),
        _ => ExitCode::FAILURE,
    }
}

pub(crate) fn run(path: &Path) -> Result<()> {
    // First of all: what the environment says is for the process that it was meant for.
    let predecessor =
        predecessor().context("cannot open the handover channel to the old process")?;
    let given = manager::sockets();
    let told = predecessor.as_ref().map(OwnedFd::try_clone).transpose()?;
    let ended = run_with(path, predecessor, given);
    if let (Err(error), Some(end)) = (&ended, told) {
        PredecessorChannel::fail(end, error);
    }
    ended
}

fn run_with(path: &Path, predecessor: Option<OwnedFd>, given: Vec<OwnedFd>) -> Result<()> {
    let line = CommandLine::current().context("cannot determine this process's command line")?;
    let mut config = NodeConfig::read(path)?;
    account::adopt_owner(&config.state_dir)?;
    let _log = logging::start(&config.log_level, config.log_format)?;
    if let Some(features) = ballastd_check_network::kernel_version::unavailable_features() {
        tracing::info!("{features}");
    }
    let identity = identity::load(&config.state_dir)?;
    if identity.leaving() == Some(Leaving::Left) {
        bail!(
            "this node has left the cluster; to join again, empty {} and run `ballastd join`",
            config.state_dir.display()
        );
    }
    if identity.role() != config.role {
        // The cluster can change it while the node's file stays as it is.
        let (file, role) = (path.display(), identity.role().as_str());
        tracing::warn!(
            "this node's role in the cluster is {role}; set role = \"{role}\" in {file}"
        );
        config.role = identity.role();
    }
    if identity.node_name() != config.name {
        // Usually the file was copied from another node. Hooks and traces need the name that the cluster knows.
        let (file, name) = (path.display(), identity.node_name());
        tracing::warn!(
            "this node's name in the cluster is {name}; set name = \"{name}\" in {file}"
        );
        name.clone_into(&mut config.name);
    }
    let runtime = assembly::control_runtime()?;
    let mut sockets = Inherited::of_manager(given);
    let channel = match predecessor {
        None => None,
        Some(end) => {
            let greeting = PredecessorChannel::greet(end, identity.node_id(), &config);
            let (channel, left) = runtime.block_on(greeting)?;
            sockets = Inherited::of(left);
            Some(Arc::new(channel))
        }
    };
    let listeners = Listeners {
        cluster: listen("cluster.listen", config.cluster_listen, &mut sockets)?,
        api: config
            .api_listen
            .iter()
            .map(|address| listen("api.listen", *address, &mut sockets))
            .collect::<Result<_>>()?,
    };
    let origin = match channel {
        None => Origin::Fresh { line, sockets },
        Some(predecessor) => Origin::Succeeding { line, predecessor, sockets },
    };
    let options = NodeOptions { config, identity, listeners, origin };
    assembly::block_on_node(runtime, options, || {})
}

/// The socket that was given for this address, or a new one.
fn listen(setting: &str, address: SocketAddr, sockets: &mut Inherited) -> Result<TcpListener> {
    if let Some(ListenSocket::Stream(listener)) = sockets.remove((Transport::Tcp, address)).pop() {
        return Ok(listener);
    }
    TcpListener::bind(address).with_context(|| format!("{setting}: cannot listen on {address}"))
}
