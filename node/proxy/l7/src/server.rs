//! Client connections: the TLS handshake, and a loop for each protocol that starts an exchange per request.

mod handshake;
pub(crate) mod http1;
mod http2;
mod http3;
pub(crate) mod refusal;
mod stream;

use std::os::fd::BorrowedFd;
use std::rc::Rc;
use std::time::Duration;

use ballast_workers::{Connection, ConnectionTask};
use rustix::net::sockopt;

use crate::io::buffer::Buffer;
use crate::session::Session;
use crate::session::worker::HttpWorker;

/// Unanswered TCP keepalive probes before the kernel closes a connection.
const KEEPALIVE_PROBE_COUNT: u32 = 4;

/// The task that serves a connection until it closes.
pub(crate) fn serve(worker: Rc<HttpWorker>, connection: Connection) -> ConnectionTask {
    let Connection { stream, peer, local, server, admission, guard } = connection;
    if let Some(idle_s) = server.http.tcp_keep_alive_s
        && let Some(socket) = stream.socket()
    {
        // If the connection is already gone, the next read reports it.
        let _gone = enable_keepalive(socket, Duration::from_secs(idle_s.into()));
    }
    let mut session = Session::new(worker, server, peer, local, admission, guard);
    // Each protocol has its own box, so that an idle connection holds only what it needs.
    let Some(tls) = session.server.tls.clone() else {
        return ballast_http::boxed(|| async move {
            http1::Serving::new(&mut session, stream).run().await;
        });
    };
    Box::pin(async move {
        let Some(stream) = handshake::accept(&mut session, &tls, stream).await else { return };
        drop(tls);
        if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
            Box::pin(http2::serve(&mut session, stream, Buffer::default())).await;
        } else {
            Box::pin(http1::Serving::new(&mut session, stream).run()).await;
        }
    })
}

#[cold]
fn enable_keepalive(socket: BorrowedFd<'_>, idle: Duration) -> rustix::io::Result<()> {
    sockopt::set_tcp_keepidle(socket, idle)?;
    sockopt::set_tcp_keepintvl(socket, idle)?;
    sockopt::set_tcp_keepcnt(socket, KEEPALIVE_PROBE_COUNT)?;
    sockopt::set_socket_keepalive(socket, true)
}
