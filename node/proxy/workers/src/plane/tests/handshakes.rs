//! Clients that are in the midst of their handshake when another listener takes their address over.
#![expect(unsafe_code, reason = "no safe wrapper sets this option")]

use std::os::fd::{AsRawFd, OwnedFd};

use socket2::{Domain, Socket, Type};

use super::*;
use crate::inherited::Inherited;

/// A listening socket at which handshakes end with the first byte of the client, as those of far clients do.
fn patient(address: SocketAddr) -> OwnedFd {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    socket.set_reuse_port(true).unwrap();
    if address.is_ipv6() {
        socket.set_only_v6(true).unwrap();
    }
    let seconds: libc::c_int = 30;
    // SAFETY: the pointer is to a live value of the length that is told.
    let set = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_DEFER_ACCEPT,
            (&raw const seconds).cast(),
            size_of::<libc::c_int>() as libc::socklen_t,
        )
    };
    assert_eq!(set, 0);
    socket.bind(&address.into()).unwrap();
    socket.listen(64).unwrap();
    socket.into()
}

/// Connects 8 clients to `client` while a virtual server listens on `before`, carries `edits` out, and has the clients
/// go on; who serves each of them.
async fn served_after(before: SocketAddr, client: SocketAddr, edits: &[Edit]) -> Vec<String> {
    let sockets = Inherited::of(vec![patient(before), patient(before)]);
    let inheritance = Inheritance { sockets, is_held: false };
    let mut site = Site::inheriting(|config| config.connection_max_count = 100, inheritance);
    site.edit(&[pool(), server("a", before)]).await;
    let mut clients = Vec::new();
    for _ in 0..8 {
        clients.push(TcpStream::connect(client).await.unwrap());
    }
    assert_eq!(site.plane.totals().connections, 0, "no handshake has ended");
    let applied = site.edit(edits).await;
    assert_eq!(applied.errors, Vec::<String>::new());
    let mut served = Vec::new();
    for mut stream in clients {
        let greeted = async {
            let mut name = [0; 16];
            stream.write_all(b"x").await?;
            let count = stream.read(&mut name).await?;
            io::Result::Ok(String::from_utf8_lossy(&name[..count]).into_owned())
        };
        let greeted = tokio::time::timeout(PATIENCE, greeted).await.expect("an answer");
        served.push(greeted.unwrap_or_else(|error| error.to_string()));
    }
    // Who comes now finds the new listener, which waits for nothing.
    let (late, _) = greeting(client).await;
    drop(late);
    served
}

/// They were reset: the kernel forgets a handshake with the socket that it began at.
#[tokio::test]
async fn handshakes_end_though_their_address_is_replaced_by_the_wildcard_or_the_other_way_round() {
    for (any, own) in [("0.0.0.0", "127.0.0.1"), ("::", "::1")] {
        let port = vacant().port();
        let [any, own] = [any, own].map(|ip| SocketAddr::new(ip.parse().unwrap(), port));
        for (before, after) in [(own, any), (any, own)] {
            let served = served_after(before, own, &[server("a", after)]).await;
            assert_eq!(served, ["a"; 8], "from {before} to {after}");
        }
    }
}

#[tokio::test]
async fn who_has_the_address_by_the_end_of_a_handshake_serves_the_client() {
    let port = vacant().port();
    let [any, own] = [[0, 0, 0, 0], [127, 0, 0, 1]].map(|ip| SocketAddr::from((ip, port)));
    let delete = || Edit::delete(Kind::VirtualServer, "a");
    assert_eq!(served_after(own, own, &[delete(), server("b", any)]).await, ["b"; 8]);
    assert_eq!(served_after(any, own, &[delete(), server("b", own)]).await, ["b"; 8]);
}

#[tokio::test]
async fn a_port_is_free_at_once_where_nobody_listens_on_it_any_more() {
    let port = vacant().port();
    let own = SocketAddr::from(([127, 0, 0, 1], port));
    let mut site = Site::new(AnyAddress::default());
    site.edit(&[pool(), server("a", own), server("b", ([127, 0, 0, 2], port).into())]).await;
    site.edit(&[Edit::delete(Kind::VirtualServer, "a")]).await;
    crate::listener::probe((Transport::Tcp, own)).unwrap();
}
