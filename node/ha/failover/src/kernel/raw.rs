//! The calls that no safe wrapper of ours has.
#![expect(unsafe_code, reason = "the kernel is called directly")]

use std::io;
use std::mem::size_of;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

use socket2::Socket;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// `SCHED_FIFO` for the calling thread, not inherited by children.
pub(super) fn schedule_fifo(priority: i32) -> io::Result<()> {
    let parameters = libc::sched_param { sched_priority: priority };
    let policy = libc::SCHED_FIFO | libc::SCHED_RESET_ON_FORK;
    // SAFETY: the pointer is to a live value; 0 means the calling thread.
    let result = unsafe { libc::sched_setscheduler(0, policy, &raw const parameters) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// The real-time priority of the process's main thread; 0 under a normal policy.
pub(super) fn process_priority() -> i32 {
    let mut parameters = libc::sched_param { sched_priority: 0 };
    let process = rustix::process::getpid().as_raw_nonzero().get();
    // SAFETY: the pointer is to a live value, which stays 0 if the call fails.
    unsafe { libc::sched_getparam(process, &raw mut parameters) };
    parameters.sched_priority
}

/// Binds a packet socket to a device; it receives frames of the Ethernet protocol, or nothing where
/// that is 0.
pub(super) fn bind_packet(socket: &impl AsRawFd, device: u32, protocol: u16) -> io::Result<()> {
    let index = i32::try_from(device).map_err(io::Error::other)?;
    let address = libc::sockaddr_ll {
        sll_family: u16::try_from(libc::AF_PACKET).map_err(io::Error::other)?,
        sll_protocol: protocol.to_be(),
        sll_ifindex: index,
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    };
    let length =
        libc::socklen_t::try_from(size_of::<libc::sockaddr_ll>()).map_err(io::Error::other)?;
    // SAFETY: the pointer is to a live sockaddr_ll of the length that is given.
    let result = unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), length) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Has the runtime watch a socket for what comes in. Needs a tokio runtime.
pub(super) fn watch(socket: Socket) -> io::Result<AsyncFd<Socket>> {
    // SAFETY: a Socket owns its descriptor: it is open, and the same one, until the Socket is dropped,
    // which the AsyncFd does.
    let watched = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) };
    watched.map_err(io::Error::from)
}

/// An instruction of a program in the kernel (`struct bpf_insn`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub(super) struct Instruction {
    pub(super) code: u8,
    /// The source in the upper half, the destination in the lower one.
    pub(super) registers: u8,
    pub(super) offset: i16,
    pub(super) value: i32,
}

/// What bpf(2) is asked for, and kinds of programs and places (linux/bpf.h).
const BPF_PROG_LOAD: libc::c_long = 5;
const BPF_LINK_CREATE: libc::c_long = 28;
const BPF_PROG_TYPE_SCHED_CLS: u32 = 3;
const BPF_TCX_INGRESS: u32 = 46;

/// The part of `union bpf_attr` that loading a program needs; the kernel takes the rest for zeros.
#[repr(C)]
struct LoadAttributes {
    program_type: u32,
    instruction_count: u32,
    instructions: u64,
    license: u64,
    log: [u32; 2],
    log_buffer: u64,
}

/// The same for attaching one.
#[repr(C)]
struct LinkAttributes {
    program: u32,
    device: u32,
    place: u32,
    flags: u32,
}

/// Loads a program that looks at frames; the kernel proves first that it ends and reads nothing else.
pub(super) fn load_classifier(instructions: &[Instruction]) -> io::Result<OwnedFd> {
    let attributes = LoadAttributes {
        program_type: BPF_PROG_TYPE_SCHED_CLS,
        instruction_count: u32::try_from(instructions.len()).map_err(io::Error::other)?,
        instructions: instructions.as_ptr() as u64,
        license: c"Apache-2.0".as_ptr() as u64,
        log: [0; 2],
        log_buffer: 0,
    };
    bpf(BPF_PROG_LOAD, &attributes)
}

/// Has a program look at the frames that come to a device, behind the others of this kind but before all filters
/// of tc(8), until what is returned is closed.
pub(super) fn attach_classifier(program: BorrowedFd<'_>, device: u32) -> io::Result<OwnedFd> {
    let program = u32::try_from(program.as_raw_fd()).map_err(io::Error::other)?;
    bpf(BPF_LINK_CREATE, &LinkAttributes { program, device, place: BPF_TCX_INGRESS, flags: 0 })
}

/// bpf(2), where it answers with a descriptor. `attributes` are those of the command, and what they point to
/// is alive.
fn bpf<T>(command: libc::c_long, attributes: &T) -> io::Result<OwnedFd> {
    let (attributes, size_bytes) = (&raw const *attributes, size_of::<T>());
    // SAFETY: the pointer is to live attributes of the size that is given; both commands only read.
    let result = unsafe { libc::syscall(libc::SYS_bpf, command, attributes, size_bytes) };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    let descriptor = RawFd::try_from(result).map_err(io::Error::other)?;
    // SAFETY: the kernel has just opened it for us.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
}
