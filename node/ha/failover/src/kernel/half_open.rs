//! Tests a TCP listener without creating a connection that it would accept.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpSocket;
use tokio::time::timeout;

/// Whether `target` responds to a SYN with a SYN-ACK within `limit`.
///
/// The kernel holds the final ACK back for 200 ms, and the socket is reset before that.
pub async fn accepts_syn(target: SocketAddr, limit: Duration) -> bool {
    let connect = async {
        let socket = if target.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        SockRef::from(&socket).set_tcp_quickack(false)?;
        SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
        socket.connect(target).await?;
        io::Result::Ok(())
    };
    matches!(timeout(limit, connect).await, Ok(Ok(())))
}
