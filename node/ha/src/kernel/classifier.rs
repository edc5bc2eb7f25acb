//! Programs in the kernel that look at the frames that come to a device (classifiers at its ingress, bpf(2)): how they are
//! written, and how they get there.
//!
//! Invariant: a program ends with the process that attached it, or does nothing any more when its time is over.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::Netlink;
use super::raw::{self, Instruction};

/// The answer that leaves a frame to whoever else looks at it (`TCX_NEXT`, linux/bpf.h).
const NEXT: i32 = -1;
/// An interface index that is never in use.
const NO_DEVICE: u32 = 0;
/// Functions of the kernel that a program may call.
const KTIME_GET_NS: i32 = 5;
const SKB_LOAD_BYTES: i32 = 26;

/// Offsets in a frame: Ethernet, then what it carries.
pub(super) const ETHERTYPE: i16 = 12;
pub(super) const IP: i16 = 14;
/// Length of the header of IPv6, without extensions.
pub(super) const V6_BYTES: i16 = 40;

/// Where the frame's beginning is copied to, from the end of the stack: the words of its IP header are aligned.
const FRAME: i16 = -78;

/// What has a program look at frames; it ends with this.
#[derive(Debug)]
pub(super) enum Attachment {
    /// The kernel takes the program away when it is closed.
    Link { _descriptor: OwnedFd },
    /// Of a process that is killed the filter stays, and lets everything pass.
    Filter { netlink: Netlink, device: u32, number: u32 },
}

impl Attachment {
    /// Makes a device ready for programs, long before: where the kernel only knows filters, the first one's place costs
    /// what waits to be sent.
    pub(super) fn prepare(device: u32, netlink: &mut Netlink) -> io::Result<()> {
        let mut code = Writer::default();
        code.pass();
        let program = raw::load_classifier(&code.finish())?;
        // Not the real device: closing a link blocks for an RCU grace period, tens of milliseconds on a busy machine.
        match raw::attach_classifier(program.as_fd(), NO_DEVICE) {
            Err(error) if knows_no_links(&error) => netlink.prepare_filters(device),
            Err(error) if error.raw_os_error() == Some(libc::ENODEV) => Ok(()),
            link => link.map(drop),
        }
    }

    /// Has a program look at what comes to a device.
    pub(super) fn new(device: u32, instructions: &[Instruction]) -> io::Result<Self> {
        let program = raw::load_classifier(instructions)?;
        match raw::attach_classifier(program.as_fd(), device) {
            Err(error) if knows_no_links(&error) => Self::filter(device, program.as_fd()),
            link => Ok(Self::Link { _descriptor: link? }),
        }
    }

    /// The same by the means of kernels before Linux 6.6, which those after have as well.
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
            // One that stays lets everything pass when its time is over.
            let _ = netlink.remove_filter(*device, *number);
        }
    }
}

/// Whether the kernel is one from before Linux 6.6.
fn knows_no_links(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EINVAL)
}

/// The time of the kernel's clock at which `time` is over.
pub(super) fn end_of(time: Duration) -> io::Result<Duration> {
    let now = clock_gettime(ClockId::Monotonic);
    Ok(Duration::try_from(now).map_err(io::Error::other)? + time)
}

/// Places in a program that are jumped to.
#[derive(Clone, Copy)]
pub(super) enum Label {
    /// What looks at IPv6.
    V6,
    /// What goes on with an address that is meant.
    OursV4,
    /// The same of IPv6.
    OursV6,
    /// What goes on with a socket that was looked for.
    Found,
    /// What does with a frame what the program is for.
    Act,
    /// What leaves a frame alone.
    Pass,
}

/// A program that is being written. Registers: 6 the context, 7 the copy of the frame, 0 to 5 whatever
/// comes.
#[derive(Default)]
pub(super) struct Writer {
    instructions: Vec<Instruction>,
    jumps: Vec<(usize, Label)>,
    /// Where each label is.
    places: [usize; Label::Pass as usize + 1],
}

/// Sizes of what is loaded (`BPF_W`, `BPF_H`, `BPF_B`).
pub(super) const WORD: u8 = 0x00;
pub(super) const HALF: u8 = 0x08;
pub(super) const BYTE: u8 = 0x10;
/// Instructions, as linux/bpf.h puts them together: their class, what they do, and whether with a value or with
/// another register.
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
    /// Begins a program that does nothing from that time of the kernel's clock on, whatever has become of this process.
    pub(super) fn until(until: Duration) -> Self {
        let mut code = Self::default();
        code.put(MOVE, 6, 1, 0, 0);
        code.put(MOVE, 7, 10, 0, 0);
        code.put(ADD_VALUE, 7, 0, 0, FRAME.into());
        code.expect_before(until);
        // Without `CAP_PERFMON`, Linux 7.3 lets nobody read a place that only a function of the kernel has filled.
        // Values, not registers: older kernels let nobody write half of a place that holds a register.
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

    /// Jumps where `register` is, or is not, that value.
    pub(super) fn jump(&mut self, code: u8, register: u8, value: i32, label: Label) {
        self.jumps.push((self.instructions.len(), label));
        self.put(code, register, 0, 0, value);
    }

    /// Like [`jump`](Self::jump), to where the result is given to [`land`](Self::land).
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

    /// Leaves everything alone from that time of the kernel's clock on.
    fn expect_before(&mut self, until: Duration) {
        let until_ns = u64::try_from(until.as_nanos()).unwrap_or(u64::MAX);
        self.put(CALL, 0, 0, 0, KTIME_GET_NS);
        self.load_wide(1, until_ns);
        self.jumps.push((self.instructions.len(), Label::Pass));
        self.put(JUMP_GREATER, 0, 1, 0, 0);
    }

    /// Has this much of a frame in reach; leaves those alone that are shorter.
    pub(super) fn expect_bytes(&mut self, count: i16) {
        self.put(MOVE, 1, 6, 0, 0);
        self.put(MOVE_VALUE, 2, 0, 0, 0);
        self.put(MOVE, 3, 7, 0, 0);
        self.put(MOVE_VALUE, 4, 0, 0, count.into());
        self.put(CALL, 0, 0, 0, SKB_LOAD_BYTES);
        self.jump(JUMP_UNEQUAL, 0, 0, Label::Pass);
    }

    /// Jumps where the IPv6 address at that place is one of these.
    pub(super) fn jump_for_v6(&mut self, offset: i16, addresses: &[IpAddr], label: Label) {
        for (register, part) in (1..5).zip([0, 4, 8, 12]) {
            self.load(WORD, register, 7, offset + part);
        }
        for address in addresses {
            if let IpAddr::V6(address) = address {
                // A part that differs leads behind the last jump, to the next address.
                let octets = address.octets();
                for ((register, left), part) in (1..5).zip([4, 3, 2, 1]).zip(octets.chunks(4)) {
                    self.put(JUMP_UNEQUAL, register, 0, left, word(part));
                }
                self.jump(JUMP, 0, 0, label);
            }
        }
    }

    /// Leaves the frame to whoever else looks at it.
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

/// Four bytes as the machine reads them.
pub(super) fn word(bytes: &[u8]) -> i32 {
    bytes.first_chunk().copied().map(i32::from_ne_bytes).unwrap_or_default()
}
