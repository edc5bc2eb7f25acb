//! The sockets of BGP and BFD.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;

use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};
use socket2::{Domain, Socket, Type};
use tokio::io::Interest;
use tokio::net::{TcpSocket, TcpStream};

use super::PeerSettings;

/// Everything is sent with this TTL, which satisfies both GTSM (RFC 5082) and multihop routers.
const TTL: u8 = 255;
/// DSCP CS6, for network control traffic.
const NETWORK_CONTROL: u32 = 0xc0;
const BFD_PORT: u16 = 3_784;
const BFD_MULTIHOP_PORT: u16 = 4_784;
/// RFC 5881 §4.
const BFD_SOURCE_PORTS: std::ops::RangeInclusive<u16> = 49_152..=65_535;

/// The address that the node uses toward the router.
pub(super) fn source_address(settings: &PeerSettings) -> io::Result<IpAddr> {
    if settings.source_addresses.is_empty() {
        let any: IpAddr = if settings.address.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        // Connecting a UDP socket only looks up the route.
        let probe = UdpSocket::bind((any, 0))?;
        probe.connect(settings.address)?;
        return Ok(probe.local_addr()?.ip());
    }
    let mut candidates = settings.source_addresses.iter().copied();
    let own = candidates.find(|address| UdpSocket::bind((*address, 0)).is_ok());
    own.ok_or_else(|| io::Error::other("the node has none of the source_addresses"))
}

/// Connects to the router.
pub(super) async fn connect(settings: &PeerSettings) -> io::Result<TcpStream> {
    let socket = control_socket(settings.address, Type::STREAM)?;
    socket.set_tcp_nodelay(true)?;
    if settings.ttl_security {
        let (level, name) = match settings.address {
            SocketAddr::V4(_) => (libc::IPPROTO_IP, libc::IP_MINTTL),
            SocketAddr::V6(_) => (libc::IPPROTO_IPV6, libc::IPV6_MINHOPCOUNT),
        };
        set_option(&socket, level, name, &i32::from(TTL).to_ne_bytes())?;
    }
    if let Some(password) = &settings.password {
        set_option(
            &socket,
            libc::IPPROTO_TCP,
            libc::TCP_MD5SIG,
            &md5_option(settings.address.ip(), password),
        )
        .map_err(|error| io::Error::other(format!("cannot enable TCP MD5: {error}")))?;
    }
    socket.bind(&SocketAddr::new(source_address(settings)?, 0).into())?;
    TcpSocket::from_std_stream(socket.into()).connect(settings.address).await
}

/// The two sockets of a BFD session.
pub(super) struct BfdSockets {
    pub(super) source: SocketAddr,
    router: SocketAddr,
    sender: UdpSocket,
    receiver: Option<tokio::net::UdpSocket>,
}

impl BfdSockets {
    /// Needs a tokio runtime.
    pub(super) fn open(
        source: IpAddr,
        source_port: Option<u16>,
        router: IpAddr,
        multihop: bool,
    ) -> io::Result<Self> {
        let source = SocketAddr::new(
            source,
            source_port.unwrap_or_else(|| rand::random_range(BFD_SOURCE_PORTS)),
        );
        let router = SocketAddr::new(router, if multihop { BFD_MULTIHOP_PORT } else { BFD_PORT });
        let (sender, receiver) =
            (control_socket(router, Type::DGRAM)?, control_socket(router, Type::DGRAM)?);
        // Sessions with other routers use the same port, and so does the previous process during an upgrade.
        sender.set_reuse_address(true)?;
        receiver.set_reuse_address(true)?;
        sender.bind(&source.into())?;
        match router {
            SocketAddr::V4(_) => setsockopt(&receiver, sockopt::Ipv4RecvTtl, &true)?,
            SocketAddr::V6(_) => setsockopt(&receiver, sockopt::Ipv6RecvHopLimit, &true)?,
        }
        receiver.bind(&SocketAddr::new(source.ip(), router.port()).into())?;
        // With port 0, Linux delivers the router's datagrams from any port, and no others.
        receiver.connect(&SocketAddr::new(router.ip(), 0).into())?;
        Ok(Self {
            source,
            router,
            sender: sender.into(),
            receiver: Some(tokio::net::UdpSocket::from_std(receiver.into())?),
        })
    }

    pub(super) fn send(&self, packet: &[u8]) {
        // A packet that cannot be sent is a lost packet, which BFD is there to detect.
        let _lost = self.sender.send_to(packet, self.router);
    }

    /// Returns when a datagram may have arrived.
    pub(super) async fn readable(&self) {
        match &self.receiver {
            Some(receiver) => {
                // The caller reads the socket directly, so the readiness is cleared here.
                let would_block = || Err::<(), _>(io::ErrorKind::WouldBlock.into());
                drop(
                    receiver
                        .readable()
                        .await
                        .and_then(|()| receiver.try_io(Interest::READABLE, would_block)),
                );
            }
            None => std::future::pending().await,
        }
    }

    /// Reads a datagram. One that fails the TTL check of RFC 5881 §5 has length 0.
    pub(super) fn receive(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let receiver = self.receiver.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        let (mut buffers, mut control) = ([IoSliceMut::new(buffer)], nix::cmsg_space!(libc::c_int));
        let message = recvmsg::<()>(
            receiver.as_raw_fd(),
            &mut buffers,
            Some(&mut control),
            MsgFlags::empty(),
        )?;
        let is_adjacent = message.cmsgs()?.any(|it| match it {
            ControlMessageOwned::Ipv4Ttl(ttl) | ControlMessageOwned::Ipv6HopLimit(ttl) => {
                ttl == i32::from(TTL)
            }
            _ => false,
        });
        Ok(if is_adjacent || self.router.port() == BFD_MULTIHOP_PORT { message.bytes } else { 0 })
    }

    pub(super) fn stop_receiving(&mut self) {
        self.receiver = None;
    }
}

fn control_socket(router: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(router), kind.nonblocking(), None)?;
    if router.is_ipv4() {
        socket.set_ttl_v4(TTL.into())?;
        socket.set_tos_v4(NETWORK_CONTROL)?;
    } else {
        socket.set_unicast_hops_v6(TTL.into())?;
        socket.set_tclass_v6(NETWORK_CONTROL)?;
    }
    Ok(socket)
}

/// The kernel's `struct tcp_md5sig`: a `sockaddr_storage`, the key's length at offset 130, and the key at 136.
fn md5_option(router: IpAddr, password: &[u8]) -> [u8; 216] {
    let mut option = [0; 216];
    let family = match router {
        IpAddr::V4(address) => {
            option[4..8].copy_from_slice(&address.octets());
            libc::AF_INET
        }
        IpAddr::V6(address) => {
            option[8..24].copy_from_slice(&address.octets());
            libc::AF_INET6
        }
    };
    option[..2].copy_from_slice(&(family as u16).to_ne_bytes());
    option[130..132].copy_from_slice(&(password.len() as u16).to_ne_bytes());
    option[136..].iter_mut().zip(password).for_each(|(slot, byte)| *slot = *byte);
    option
}

#[expect(unsafe_code, reason = "no safe wrapper has TCP_MD5SIG or IP_MINTTL")]
fn set_option(
    socket: &Socket,
    level: libc::c_int,
    name: libc::c_int,
    value: &[u8],
) -> io::Result<()> {
    let length = libc::socklen_t::try_from(value.len()).map_err(io::Error::other)?;
    let (fd, pointer) = (socket.as_raw_fd(), value.as_ptr().cast());
    // SAFETY: the pointer and length are those of a live slice, which the kernel only reads.
    let result = unsafe { libc::setsockopt(fd, level, name, pointer, length) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
