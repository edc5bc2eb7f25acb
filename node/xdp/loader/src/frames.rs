//! Sends the frames that XDP can't, because it turns one frame into at most one other: the ACK that completes a member's
//! handshake after a SYN cookie, the RST to the client of a connection that is cut, and fragments.
//!
//! Invariant: nothing is queued here. A frame that can't be sent at once is lost, as on any congested link.
#![expect(unsafe_code, reason = "only the C library has the address of a packet socket")]

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{self, JoinHandle};

use aya::maps::{MapData, RingBuf};
use ballast_l4_packet::layout::{FrameEvent, frame_event};
use ballast_l4_packet::wire::Wire;
use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};

use crate::maps::raw::value_of;
use crate::store::monotonic_s;

mod fragment;

/// Older frames were left while no process read them, in s.
const AGE_MAX_S: u32 = 2;

/// The thread that reads `FRAMES`. It ends when this is dropped.
pub(crate) struct FrameSender {
    stop: Arc<Stop>,
    thread: Option<JoinHandle<()>>,
}

struct Stop {
    is_set: AtomicBool,
    event: OwnedFd,
}

impl FrameSender {
    pub(crate) fn start(frames: RingBuf<MapData>) -> io::Result<Self> {
        let event = eventfd(0, EventfdFlags::CLOEXEC)?;
        let stop = Arc::new(Stop { is_set: AtomicBool::new(false), event });
        let is_stopped = Arc::clone(&stop);
        let thread = thread::Builder::new().name("l4-frames".to_owned()).spawn(move || {
            if let Err(error) = run(frames, &is_stopped) {
                tracing::warn!(
                    %error,
                    "sending raw frames failed (it needs CAP_NET_RAW): oversized packets are not fragmented, and \
                     servers that speak first are delayed by SYN cookies"
                );
            }
        })?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for FrameSender {
    fn drop(&mut self) {
        self.stop.is_set.store(true, Relaxed);
        if rustix::io::write(&self.stop.event, &1_u64.to_ne_bytes()).is_ok() {
            let _ended = self.thread.take().map(JoinHandle::join);
        }
    }
}

fn run(mut frames: RingBuf<MapData>, stop: &Stop) -> io::Result<()> {
    // Without a protocol it receives nothing.
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(AddressFamily::PACKET, SocketType::RAW, flags, None)?;
    let mut ids = fragment::Ids::new();
    while !stop.is_set.load(Relaxed) {
        if let Some(record) = frames.next() {
            handle(&record, &socket, &mut ids);
            continue;
        }
        let mut watched =
            [PollFd::new(&frames, PollFlags::IN), PollFd::new(&stop.event, PollFlags::IN)];
        match poll(&mut watched, None) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn handle(record: &[u8], socket: &OwnedFd, ids: &mut fragment::Ids) -> Option<()> {
    let event = value_of::<FrameEvent>(record)?;
    let frame = record.get(size_of::<FrameEvent>()..)?.get(..event.length as usize)?;
    if monotonic_s().saturating_sub(event.at_s) > AGE_MAX_S {
        return None;
    }
    let frames = match event.kind {
        frame_event::SYN_ACK => {
            let mut wire = Wire::new(frame.to_vec(), event.interface);
            ballast_l4_packet::acknowledge(&mut wire)?;
            vec![wire.content().to_vec()]
        }
        frame_event::CUT => {
            let mut wire = Wire::new(frame.to_vec(), event.interface);
            ballast_l4_packet::reset_client(&mut wire)?;
            vec![wire.content().to_vec()]
        }
        frame_event::OVERSIZED => fragment::split(frame, event.mtu as usize, ids)?,
        _ => return None,
    };
    let sent = frames.iter().try_for_each(|frame| send(socket, event.interface, frame));
    sent.inspect_err(|error| tracing::debug!(%error, event.interface, "sending a frame failed"))
        .ok()
}

fn send(socket: &OwnedFd, interface: u32, frame: &[u8]) -> io::Result<()> {
    let address = libc::sockaddr_ll {
        sll_family: libc::AF_PACKET as u16,
        // The kernel reads it from the frame.
        sll_protocol: 0,
        sll_ifindex: interface.cast_signed(),
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    };
    let (to, to_bytes) = ((&raw const address).cast(), size_of_val(&address) as libc::socklen_t);
    // SAFETY: the frame and the address are as long as stated, and outlive the call.
    let sent = unsafe {
        libc::sendto(socket.as_raw_fd(), frame.as_ptr().cast(), frame.len(), 0, to, to_bytes)
    };
    if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
