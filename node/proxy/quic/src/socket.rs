//! A listening UDP socket: batched reads with GRO, and writes with GSO.
//!
//! Invariant: a datagram leaves from the address that its client sent to, also from a wildcard socket.

use std::cell::Cell;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;

use ballast_workers::DatagramListener;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{RcvBufForce, SndBufForce};
use quinn_proto::{EcnCodepoint, Transmit};
use quinn_udp::{RecvMeta, UdpSocketState};
use socket2::SockRef;
use tokio::io::Interest;

/// The send and receive buffer of each socket, in bytes. Without `CAP_NET_ADMIN`, `net.core.wmem_max` and `rmem_max` cap it.
pub const BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// Messages that one system call reads. With GRO each holds several datagrams.
const BATCH_COUNT: usize = 16;
const MESSAGE_MAX_BYTES: usize = 65_535;
/// Most datagrams in one write. Together they must fit the length field of a single one.
const SEGMENT_MAX_COUNT: usize = 44;

/// One datagram from a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Datagram<'a> {
    pub(crate) peer: SocketAddr,
    /// The address that it was sent to; never a wildcard.
    pub(crate) local: SocketAddr,
    pub(crate) ecn: Option<EcnCodepoint>,
    pub(crate) bytes: &'a [u8],
}

pub(crate) struct Socket {
    pub(crate) listener: DatagramListener,
    state: UdpSocketState,
    /// quinn-udp's own count drops to 1 after any `EINVAL`, which one client behind a blackhole route can cause.
    segment_max_count: Cell<usize>,
}

impl Socket {
    pub(crate) fn new(listener: DatagramListener) -> io::Result<Self> {
        let socket = &*listener.socket;
        let state = UdpSocketState::new(socket.into())?;
        // Without the capability, the capped size that every UDP listener gets remains.
        let _denied = setsockopt(socket, RcvBufForce, &BUFFER_BYTES);
        if setsockopt(socket, SndBufForce, &BUFFER_BYTES).is_err() {
            SockRef::from(socket).set_send_buffer_size(BUFFER_BYTES)?;
        }
        let segment_max_count = Cell::new(state.max_gso_segments().min(SEGMENT_MAX_COUNT));
        Ok(Self { listener, state, segment_max_count })
    }

    /// Reads one batch into `storage`. Returns whether more may be waiting.
    pub(crate) fn receive(
        &self,
        storage: &mut Vec<u8>,
        mut take: impl FnMut(Datagram<'_>),
    ) -> bool {
        if storage.is_empty() {
            // Pages that are never written take no memory.
            *storage = vec![0; BATCH_COUNT * MESSAGE_MAX_BYTES];
        }
        let mut places = storage.as_chunks_mut::<MESSAGE_MAX_BYTES>().0.iter_mut();
        let mut slices: [_; BATCH_COUNT] =
            std::array::from_fn(|_| IoSliceMut::new(places.next().map_or(&mut [], |place| place)));
        let (mut metas, mut count) = ([RecvMeta::default(); BATCH_COUNT], 0);
        let DatagramListener { socket, local: bound, .. } = &self.listener;
        // Other errors are reports from the network, which QUIC does not trust.
        let _drained = socket.try_io(Interest::READABLE, || {
            count = self.state.recv((&**socket).into(), &mut slices, &mut metas)?;
            // A short batch has emptied the socket, so no further call has to find that out.
            if count < BATCH_COUNT { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
        });
        for (meta, slice) in metas.iter().zip(&slices).take(count) {
            let local = SocketAddr::new(meta.dst_ip.unwrap_or(bound.ip()), bound.port());
            let ecn = meta.ecn.and_then(|ecn| EcnCodepoint::from_bits(ecn as u8));
            for bytes in slice[..meta.len].chunks(meta.stride.max(1)) {
                take(Datagram { peer: meta.addr, local, ecn, bytes });
            }
        }
        count == BATCH_COUNT
    }

    /// How many datagrams one [`send`](Self::send) takes.
    pub(crate) fn segment_max_count(&self) -> usize {
        self.segment_max_count.get()
    }

    /// Returns false if the socket's buffer is full. Any other failure is a loss, which QUIC repairs.
    pub(crate) fn send(&self, transmit: &Transmit, buffer: &[u8]) -> bool {
        let transmit = quinn_udp::Transmit {
            destination: transmit.destination,
            ecn: transmit.ecn.and_then(|ecn| quinn_udp::EcnCodepoint::from_bits(ecn as u8)),
            contents: &buffer[..transmit.size],
            segment_size: transmit.segment_size,
            src_ip: transmit.src_ip,
        };
        let Err(error) = self.state.try_send((&*self.listener.socket).into(), &transmit) else {
            return true;
        };
        // The device can't segment (udp(7)).
        if error.raw_os_error() == Some(nix::libc::EIO) {
            self.segment_max_count.set(1);
        }
        error.kind() != io::ErrorKind::WouldBlock
    }
}
