//! Health checks of members on Unix sockets.
//!
//! The probes know a member by its socket address, which is only a placeholder here. It never reaches the member or the
//! status.

use std::net::{Ipv4Addr, SocketAddr};

use ballast_balance::UnixSocket;
use ballast_model::{MonitorKind, MonitorSpec};
use ballast_telemetry::is_shortage;
use ballast_workers::unix_socket::{self, SocketError};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::{CheckFailure, Fault, Link, Outcome, found, probe_endpoint};

/// The `Host` header, unless the monitor has one.
const HOST: &str = "localhost";

pub(super) async fn probe(
    placeholder: SocketAddr,
    socket: &UnixSocket,
    link: &Link,
    monitor: &MonitorSpec,
) -> Outcome {
    let mut monitor = monitor.clone();
    match monitor.kind {
        MonitorKind::Http => {
            monitor.http.get_or_insert_default().host.get_or_insert_with(|| HOST.to_owned());
        }
        MonitorKind::Grpc => {
            monitor.grpc.get_or_insert_default().host.get_or_insert_with(|| HOST.to_owned());
        }
        _ => {}
    }
    if let Some(port) = monitor.port {
        // The member runs on this node, so its other ports are local too.
        let link = Link { socket: None, sources: Vec::new(), ..link.clone() };
        return probe_endpoint((Ipv4Addr::LOCALHOST, port).into(), &link, &monitor).await;
    }
    if matches!(monitor.kind, MonitorKind::Icmp | MonitorKind::Udp) {
        let error =
            format!("a monitor of type {} cannot check a Unix socket", monitor.kind.as_str());
        return found(Instant::now(), Err(CheckFailure::MonitorUnusable { error }));
    }
    let mut outcome = probe_endpoint(placeholder, link, &monitor).await;
    let (placeholder, endpoint) =
        (placeholder.to_string(), format!("unix:{}", socket.path.display()));
    let rename = |text: &mut String| *text = text.replace(&placeholder, &endpoint);
    match &mut outcome {
        Outcome::Found(probe) => {
            rename(&mut probe.facts);
            if let Some(failure) = &mut probe.failure {
                rename(&mut failure.message);
                for value in failure.parameters.values_mut() {
                    if let Some(text) = value.as_str() {
                        *value = text.replace(&placeholder, &endpoint).into();
                    }
                }
            }
        }
        Outcome::NotTried { why } => rename(why),
        Outcome::Said { .. } => {}
    }
    outcome
}

pub(super) async fn connect(
    placeholder: SocketAddr,
    socket: &UnixSocket,
    link: &Link,
) -> Result<TcpStream, Fault> {
    let mut stream = unix_socket::connect(socket).await.map_err(|error| match error {
        SocketError::Io(error) if is_shortage(&error, placeholder) => Fault::Connect(error),
        error => Fault::Answer(error.failure(socket)),
    })?;
    if let Some(version) = link.proxy_protocol {
        stream.write_all(version.local_header()).await.map_err(Fault::Exchange)?;
    }
    Ok(stream)
}
