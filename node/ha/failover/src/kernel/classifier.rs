//! Assembles eBPF ingress classifiers (bpf(2)), which inspect the frames that a device receives, and attaches them.
//!
//! Invariant: a program is detached when the process that attached it exits, or becomes a no-op at its deadline.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::Netlink;
use super::raw::{self, Instruction};

/// The verdict that passes a frame on to the next classifier (`TCX_NEXT`, linux/bpf.h).
const NEXT: i32 = -1;
/// An interface index that is never in use.
const NO_DEVICE: u32 = 0;
/// IDs of the BPF helper functions that the programs call.
const KTIME_GET_NS: i32 = 5;
const SKB_LOAD_BYTES: i32 = 26;

/// Offsets in a frame: the EtherType, and the payload after the Ethernet header.
pub(super) const ETHERTYPE: i16 = 12;
pub(super) const IP: i16 = 14;
/// Length of the IPv6 header, without extension headers.
pub(super) const V6_BYTES: i16 = 40;

/// Stack offset to which the start of the frame is copied. It is chosen so that the IP header is word-aligned.
const FRAME: i16 = -78;

/// An attached program. Dropping it detaches the program.
#[derive(Debug)]
pub(super) enum Attachment {
    /// A tcx link. The kernel detaches the program when the descriptor is closed.
    Link { _descriptor: OwnedFd },
    /// A tc filter. If the process is killed, the filter remains, and passes all frames after its deadline.
    Filter { netlink: Netlink, device: u32, number: u32 },
}

impl Attachment {
    /// Prepares a device for programs. Call it well in advance: on kernels without tcx links, adding the `clsact` qdisc
    /// drops the packets in the device's transmit queue.
    pub(super) fn prepare(device: u32, netlink: &mut Netlink) -> io::Result<()> {
        let mut code = Writer::default();
        code.pass();
        let program = raw::load_classifier(&code.finish())?;
        // Not the real device: closing a link blocks for an RCU grace period, tens of milliseconds on a busy machine.
        match raw::attach_classifier(program.as_fd(), NO_DEVICE) {
            Err(error) if lacks_tcx_links(&error) => netlink.prepare_filters(device),
            Err(error) if error.raw_os_error() == Some(libc::ENODEV) => Ok(()),
            link => link.map(drop),
        }
    }

    /// Attaches a program to the ingress of a device.
    pub(super) fn new(device: u32, instructions: &[Instruction]) -> io::Result<Self> {
        let program = raw::load_classifier(instructions)?;
        match raw::attach_classifier(program.as_fd(), device) {
            Err(error) if lacks_tcx_links(&error) => Self::filter(device, program.as_fd()),
            link => Ok(Self::Link { _descriptor: link? }),
        }
    }

    /// Like [`new`](Self::new), but always uses a tc filter, as kernels before Linux 6.6 require. Newer ones allow it.
    pub(super) fn new_filter(device: u32, instructions: &[Instruction]) -> io::Result<Self> {
        Self::filter(device, raw::load_classifier(instructions)?.as_fd())
    }

    fn filter(device: u32, program: BorrowedFd<'_>) -> io::Result<Self> {
        let mut netlink = Netlink::open()?;
        let number = netlink.add_filter(device, program)?;
        Ok(Self::Filter { netlink, device, number })
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        if let Self::Filter { netlink, device, number } = self {
            // A filter that cannot be removed passes all frames after its deadline.
            let _ = netlink.remove_filter(*device, *number);
        }
    }
}

/// Whether the error means that the kernel lacks tcx links, which were added in Linux 6.6.
fn lacks_tcx_links(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EINVAL)
}

/// The value of the kernel's monotonic clock after `time` has elapsed.
pub(super) fn end_of(time: Duration) -> io::Result<Duration> {
    let now = clock_gettime(ClockId::Monotonic);
    Ok(Duration::try_from(now).map_err(io::Error::other)? + time)
}

/// Jump targets in a program.
#[derive(Clone, Copy)]
pub(super) enum Label {
    /// Handles IPv6.
    V6,
    /// Continues after an IPv4 address has matched.
    OursV4,
    /// Continues after an IPv6 address has matched.
    OursV6,
    /// Continues after a socket lookup.
    Found,
    /// Applies the program's action to the frame.
    Act,
    /// Passes the frame on unchanged.
    Pass,
}

/// Assembles a program. Register 6 holds the context, 7 points to the copy of the frame, and 0 to 5 are scratch.
#[derive(Default)]
pub(super) struct Writer {
    instructions: Vec<Instruction>,
    jumps: Vec<(usize, Label)>,
    /// The instruction index of each label.
    places: [usize; Label::Pass as usize + 1],
}

/// Load sizes (`BPF_W`, `BPF_H`, `BPF_B`).
pub(super) const WORD: u8 = 0x00;
pub(super) const HALF: u8 = 0x08;
pub(super) const BYTE: u8 = 0x10;
/// Opcodes, composed as in linux/bpf.h from the class, the operation and the source (immediate value or register).
const LOAD: u8 = 0x61;
/// Takes two instructions: the value's lower half is in this one, the upper half in the next.
const LOAD_WIDE_VALUE: u8 = 0x18;
pub(super) const STORE_WIDE: u8 = 0x7b;
const STORE_WIDE_VALUE: u8 = 0x7a;
pub(super) const MOVE: u8 = 0xbf;
pub(super) const MOVE_VALUE: u8 = 0xb7;
pub(super) const ADD_VALUE: u8 = 0x07;
pub(super) const AND_VALUE: u8 = 0x57;
pub(super) const JUMP: u8 = 0x05;
const JUMP_GREATER: u8 = 0x2d;
pub(super) const JUMP_NULL: u8 = 0x15;
/// These compare the lower 32 bits.
pub(super) const JUMP_EQUAL: u8 = 0x16;
pub(super) const JUMP_UNEQUAL: u8 = 0x56;
pub(super) const CALL: u8 = 0x85;
pub(super) const EXIT: u8 = 0x95;

impl Writer {
    /// Starts a program that becomes a no-op at the monotonic time `until`, even if this process has died.
    pub(super) fn until(until: Duration) -> Self {
        let mut code = Self::default();
        code.put(MOVE, 6, 1, 0, 0);
        code.put(MOVE, 7, 10, 0, 0);
        code.put(ADD_VALUE, 7, 0, 0, FRAME.into());
        code.expect_before(until);
        // Zero the stack: without `CAP_PERFMON`, Linux 7.3 rejects reads of a stack slot that only a helper has
        // written. Store immediate values, because older kernels reject partial writes to a slot that holds a spilled
        // register.
        for offset in (FRAME & !7..0).step_by(8) {
            code.put(STORE_WIDE_VALUE, 10, 0, offset, 0);
        }
        code
    }

    pub(super) fn put(&mut self, code: u8, to: u8, from: u8, offset: i16, value: i32) {
        self.instructions.push(Instruction { code, registers: from << 4 | to, offset, value });
    }

    pub(super) fn load(&mut self, size: u8, to: u8, from: u8, offset: i16) {
        self.put(LOAD | size, to, from, offset, 0);
    }

    pub(super) fn load_wide(&mut self, to: u8, value: u64) {
        self.put(LOAD_WIDE_VALUE, to, 0, 0, value as i32);
        self.put(0, 0, 0, 0, (value >> 32) as i32);
    }

    /// Jumps to `label` if `register` and `value` satisfy the comparison in `code`.
    pub(super) fn jump(&mut self, code: u8, register: u8, value: i32, label: Label) {
        self.jumps.push((self.instructions.len(), label));
        self.put(code, register, 0, 0, value);
    }

    /// Like [`jump`](Self::jump), but without a label. Pass the result to [`land`](Self::land) at the target.
    pub(super) fn jump_ahead(&mut self, code: u8, register: u8, value: i32) -> usize {
        self.put(code, register, 0, 0, value);
        self.instructions.len() - 1
    }

    pub(super) fn land(&mut self, jump: usize) {
        self.instructions[jump].offset = (self.instructions.len() - jump - 1) as i16;
    }

    pub(super) fn label(&mut self, label: Label) {
        self.places[label as usize] = self.instructions.len();
    }

    /// Passes all frames once the monotonic clock is past `until`.
    fn expect_before(&mut self, until: Duration) {
        let until_ns = u64::try_from(until.as_nanos()).unwrap_or(u64::MAX);
        self.put(CALL, 0, 0, 0, KTIME_GET_NS);
        self.load_wide(1, until_ns);
        self.jumps.push((self.instructions.len(), Label::Pass));
        self.put(JUMP_GREATER, 0, 1, 0, 0);
    }

    /// Copies the first `count` bytes of the frame to the stack. Shorter frames are passed on.
    pub(super) fn expect_bytes(&mut self, count: i16) {
        self.put(MOVE, 1, 6, 0, 0);
        self.put(MOVE_VALUE, 2, 0, 0, 0);
        self.put(MOVE, 3, 7, 0, 0);
        self.put(MOVE_VALUE, 4, 0, 0, count.into());
        self.put(CALL, 0, 0, 0, SKB_LOAD_BYTES);
        self.jump(JUMP_UNEQUAL, 0, 0, Label::Pass);
    }

    /// Jumps to `label` if the IPv6 address at `offset` is one of `addresses`.
    pub(super) fn jump_for_v6(&mut self, offset: i16, addresses: &[IpAddr], label: Label) {
        for (register, part) in (1..5).zip([0, 4, 8, 12]) {
            self.load(WORD, register, 7, offset + part);
        }
        for address in addresses {
            if let IpAddr::V6(address) = address {
                // If a word differs, skip the remaining jumps and try the next address.
                let octets = address.octets();
                for ((register, left), part) in (1..5).zip([4, 3, 2, 1]).zip(octets.chunks(4)) {
                    self.put(JUMP_UNEQUAL, register, 0, left, word(part));
                }
                self.jump(JUMP, 0, 0, label);
            }
        }
    }

    /// Passes the frame on to the next classifier.
    pub(super) fn pass(&mut self) {
        self.put(MOVE_VALUE, 0, 0, 0, NEXT);
        self.put(EXIT, 0, 0, 0, 0);
    }

    pub(super) fn finish(mut self) -> Vec<Instruction> {
        for (at, label) in self.jumps {
            self.instructions[at].offset = (self.places[label as usize] - at - 1) as i16;
        }
        self.instructions
    }
}

/// Reads four bytes in native byte order.
pub(super) fn word(bytes: &[u8]) -> i32 {
    bytes.first_chunk().copied().map(i32::from_ne_bytes).unwrap_or_default()
}
