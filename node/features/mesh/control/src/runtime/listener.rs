//! Accepts sidecars on the mesh's port, for as long as the cluster has a mesh.
//!
//! Invariant: connections that have not shown a workload's certificate are limited in number and time.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ballast_mesh::protocol::{
    Channel, ENROLLMENT_MAX_BYTES, FromNode, FromSidecar, Refusal, SILENCE_LIMIT,
};
use ballast_mesh::{Identity, server_name};
use ballast_model::Config;
use ballast_net::{Limits, Listener};
use ballast_raft_store::Store;
use futures_util::FutureExt;
use futures_util::future::{pending, select_all};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::feed::Feeds;
use super::{TrafficNode, enrollment, session, standbys};

/// Maximum connections that are in their handshake or enrolling.
const ANONYMOUS_MAX_COUNT: usize = 1_024;
/// The same for one source address.
const ANONYMOUS_PER_SOURCE_MAX_COUNT: usize = 128;
/// When a node fails, its sidecars all connect to the others at once.
const BACKLOG_COUNT: u32 = 4_096;
/// How often binding is retried, and this node's certificates are checked.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// What the connections of sidecars share.
pub(super) struct Server {
    pub(super) store: Store,
    pub(super) traffic: Arc<TrafficNode>,
    pub(super) feeds: Feeds,
    tls: Arc<ServerConfig>,
    anonymous: Limits,
}

/// Serves sidecars until `stop`.
pub(crate) async fn serve(store: Store, traffic: Arc<TrafficNode>, stop: CancellationToken) {
    let mut snapshots = store.watch();
    while !stop.is_cancelled() {
        let has_mesh =
            async { snapshots.wait_for(|it| !it.state.config.meshes.is_empty()).await.is_ok() };
        if stop.run_until_cancelled(has_mesh).await != Some(true) {
            return;
        }
        let [oldest, newest] = &traffic.mesh.control_plane;
        let server = Server {
            tls: Arc::new(oldest.control_server_config(newest)),
            store: store.clone(),
            traffic: Arc::clone(&traffic),
            feeds: Feeds::default(),
            anonymous: Limits::new(ANONYMOUS_MAX_COUNT, |_| ANONYMOUS_PER_SOURCE_MAX_COUNT),
        };
        let server = Arc::new(server);
        // Cancel-safe: the probes only open connections, and never end.
        tokio::select! {
            () = accept(&server, &stop) => {}
            () = standbys::watch(&traffic.mesh) => {}
        }
        *traffic.mesh.observed() = super::Observed::default();
    }
}

/// Returns at `stop`, or when the mesh is deleted.
async fn accept(server: &Arc<Server>, stop: &CancellationToken) {
    let mut snapshots = server.store.watch();
    let mut listeners = BTreeMap::new();
    let mut connections = JoinSet::new();
    let mut retries = tokio::time::interval(RETRY_INTERVAL);
    retries.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut meshes = server.store.snapshot().state.config.meshes.clone();
    while !meshes.is_empty() {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            () = stop.cancelled() => break,
            Some(_ended) = connections.join_next() => {}
            _ = retries.tick() => bind(server, &server.store.snapshot().state.config, &mut listeners),
            Ok(()) = snapshots.changed() => {
                let current = snapshots.borrow_and_update().state.config.meshes.clone();
                if !std::mem::replace(&mut meshes, current).is_same(&meshes) {
                    retries.reset_immediately();
                }
            }
            (stream, peer) = next(&mut listeners) => {
                connections.spawn(serve_connection(Arc::clone(server), stream, peer));
            }
        }
    }
    connections.shutdown().await;
}

async fn next(listeners: &mut BTreeMap<SocketAddr, Listener>) -> (TcpStream, SocketAddr) {
    match listeners.is_empty() {
        true => pending().await,
        false => select_all(listeners.values_mut().map(|it| it.accept().boxed())).await.0,
    }
}

fn bind(server: &Server, config: &Config, listeners: &mut BTreeMap<SocketAddr, Listener>) {
    let Some(mesh) = config.mesh() else { return };
    let addresses = mesh.spec.addresses.iter().map(|it| SocketAddr::new(*it, mesh.spec.port));
    let wanted: Vec<_> = addresses.map(|it| server.traffic.any_address.resolve(it)).collect();
    listeners.retain(|address, _| wanted.contains(address));
    let mut error = server.traffic.mesh.certify(config).err();
    for address in wanted {
        if listeners.contains_key(&address) {
            continue;
        }
        match listen(address) {
            Ok(listener) => _ = listeners.insert(address, listener),
            // Another node's address, or a floating one that is elsewhere.
            Err(cause) if cause.kind() == io::ErrorKind::AddrNotAvailable => {}
            Err(cause) => error = Some(format!("cannot listen on {address}: {cause}")),
        }
    }
    let mut observed = server.traffic.mesh.observed();
    if let Some(error) = error.as_ref().filter(|it| observed.error.as_ref() != Some(it)) {
        tracing::warn!(error, "cannot accept sidecars");
    }
    (observed.listening, observed.error) = (listeners.keys().copied().collect(), error);
    observed.traffic.retain(|name| config.is_mesh_caller(name));
}

fn listen(address: SocketAddr) -> io::Result<Listener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    if address.is_ipv6() {
        // Otherwise `::` would conflict with `0.0.0.0`.
        rustix::net::sockopt::set_ipv6_v6only(&socket, true)?;
    }
    socket.bind(address)?;
    let on_error = |error| tracing::warn!(%error, "cannot accept a sidecar's connection");
    Ok(Listener::new(socket.listen(BACKLOG_COUNT)?, on_error))
}

async fn serve_connection(server: Arc<Server>, stream: TcpStream, peer: SocketAddr) {
    let Some(anonymous) = server.anonymous.try_admit(peer.ip()) else {
        return tracing::debug!(%peer, "too many sidecars are connecting at once");
    };
    let served = async {
        stream.set_nodelay(true)?;
        let stream = timeout(SILENCE_LIMIT, handshake(&server, stream, peer)).await??;
        if stream.get_ref().1.server_name().is_none() && has_switched(&server) {
            return refuse_old_sidecar(stream).await;
        }
        let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        match leaf.and_then(|leaf| Identity::of(leaf)) {
            Some(identity) => session::serve(&server, stream, &identity, anonymous).await,
            None => enrollment::serve(&server, stream, peer).await,
        }
    };
    if let Err(error) = served.await {
        tracing::debug!(%peer, %error, "a sidecar's connection ended");
    }
}

/// Notes a sidecar that asks for another CA than the mesh's. It ends the handshake, so this is all that the node learns of it.
async fn handshake(
    server: &Server,
    stream: TcpStream,
    peer: SocketAddr,
) -> io::Result<TlsStream<TcpStream>> {
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let mesh = &server.traffic.mesh;
    if let Some(wanted) = start.client_hello().server_name().and_then(server_name::ca)
        && !mesh.has_ca(wanted)
    {
        let source = peer.ip().to_canonical();
        mesh.observed().other_cas.see(source, (source, wanted.to_owned()));
    }
    start.into_stream(Arc::clone(&server.tls)).await
}

fn has_switched(server: &Server) -> bool {
    let authorities = server.traffic.mesh.authorities(&server.store.snapshot().state.config);
    authorities.is_ok_and(|it| it.has_switched())
}

/// A sidecar that names no CA in its handshake trusts only one, so it would reject callers that have the other.
async fn refuse_old_sidecar(stream: TlsStream<TcpStream>) -> io::Result<()> {
    let mut channel = Channel::new(stream, ENROLLMENT_MAX_BYTES, SILENCE_LIMIT);
    let _first = timeout(SILENCE_LIMIT, channel.receive::<FromSidecar>()).await??;
    let reason = "the mesh's CA is being rotated, which this sidecar does not support; upgrade it";
    channel.send(&FromNode::Refused(Refusal::Unavailable, reason.to_owned())).await
}
