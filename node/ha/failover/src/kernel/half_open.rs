//! Tests a TCP listener without creating a connection that it would accept.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpSocket;
use tokio::time::timeout;

/// The TTL of these tests. No operating system starts near it, so the owner can tell them from clients that fail to connect.
pub(super) const TEST_TTL: u8 = 171;

/// Whether `target` responds to a SYN with a SYN-ACK within `limit`.
///
/// The kernel holds the final ACK back for 200 ms, and the socket is reset before that.
pub async fn accepts_syn(target: SocketAddr, limit: Duration) -> bool {
    let connect = async {
        let socket = if target.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        match target.is_ipv4() {
            true => SockRef::from(&socket).set_ttl_v4(TEST_TTL.into())?,
            false => SockRef::from(&socket).set_unicast_hops_v6(TEST_TTL.into())?,
        }
        SockRef::from(&socket).set_tcp_quickack(false)?;
        SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
        socket.connect(target).await?;
        io::Result::Ok(())
    };
    matches!(timeout(limit, connect).await, Ok(Ok(())))
}
