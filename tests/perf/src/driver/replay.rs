//! Whole connections through a balancer, frame by frame as a network card would bring them. This program plays clients
//! and member, so that no other TCP and no bridge is on the way.
//!
//! The card is a TAP device. Its driver runs a program on each frame that is written to it, and makes a packet for the
//! network stack only of those that the program passes, as drivers of cards do. What is sent waits there to be read.
//!
//! Invariant: a run counts only if every connection was opened, answered and closed, between the right addresses.

use std::ffi::CString;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use aya::Ebpf;
use aya::programs::{Xdp, XdpMode};
use ballast_test_support::TcpPacket;
use ballast_test_support::lab::pass_program;
use ballast_test_support::tcp_packet::flags::{ACK, FIN, SYN};
use clap::Args;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tun_tap::{Iface, Mode};

use super::PATIENCE;
use super::device::Device;

/// The device by which frames come and leave.
pub(crate) const DEVICE: &str = "card";
/// The virtual server, on that device, and its member (RFC 5737).
pub(crate) const TARGET: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, 1), 80);
pub(crate) const MEMBER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, 21), 8080);
/// Where the clients are.
pub(crate) const CLIENTS: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 0);

/// Connections of a run, and how many of them are open at once.
pub(crate) const CONNECTION_COUNT: u16 = 2_048;
const BATCH_COUNT: usize = 64;
/// `r0 = XDP_DROP; exit`
const DROP_PROGRAM: [u8; 16] = [0xb7, 0, 0, 0, 1, 0, 0, 0, 0x95, 0, 0, 0, 0, 0, 0, 0];

#[derive(Clone, Debug, Args)]
pub(crate) struct Options {
    /// Frames go to the program that this device has; without it, to the network stack.
    #[arg(long)]
    program_of: Option<String>,
    /// The number of the run: each has clients of its own.
    #[arg(long)]
    turn: u32,
}

/// CPU time that the kernel spent on frames while they came, beyond what it takes to drop them at once, in ns.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Costs {
    /// On a connection: handshake, a question, an answer, and its end.
    pub(crate) connection_ns: f64,
    /// On a packet of one that is open.
    pub(crate) packet_ns: f64,
}

/// What has come so far.
#[derive(Clone, Copy, Default)]
struct Spent {
    frame_count: usize,
    cpu_ns: f64,
}

/// Packets that are to come.
type Packets = Vec<TcpPacket<'static>>;

/// Opens connections, lets each ask and be answered, and closes them.
pub(crate) fn run(options: &Options) -> Result<Costs> {
    let card = Card::open()?;
    let first = |number| TcpPacket {
        source: client(options.turn, number),
        target: TARGET,
        flags: SYN,
        sequence: 0,
        acknowledgement: 0,
        content: b"",
    };
    let firsts: Packets = (0..CONNECTION_COUNT).map(first).collect();
    let dropping_ns = card.dropping_ns(&firsts)?;
    let program = options.program_of.as_ref().map(|name| Device::named(name)?.program());
    let mut program = program.transpose()?;
    if let Some(program) = &mut program {
        program.attach(&CString::new(DEVICE)?, XdpMode::Driver)?;
    }
    let mut spent = [Spent::default(); 3];
    for batch in firsts.chunks(BATCH_COUNT) {
        let mut packets = batch.to_vec();
        for spent in &mut spent {
            packets = card.converse(packets, spent)?;
        }
    }
    let added = spent.map(|spent| spent.cpu_ns - dropping_ns * spent.frame_count as f64);
    Ok(Costs {
        connection_ns: added.iter().sum::<f64>() / f64::from(CONNECTION_COUNT),
        packet_ns: added[1] / spent[1].frame_count as f64,
    })
}

/// 250 addresses, then further ports of the same ones.
fn client(turn: u32, number: u16) -> SocketAddrV4 {
    let first_port = 1_024 + (turn / 250 % 30) as u16 * CONNECTION_COUNT;
    SocketAddrV4::new(Ipv4Addr::from(u32::from(CLIENTS) + 1 + turn % 250), first_port + number)
}

/// The device, with its cable in our hands.
struct Card {
    cable: Iface,
    device: Device,
}

impl Card {
    fn open() -> Result<Self> {
        let cable = Iface::without_packet_info(DEVICE, Mode::Tap).context("/dev/net/tun")?;
        // The driver runs the program before it makes a packet only for writers that don't wait.
        cable.set_non_blocking()?;
        let began = Instant::now();
        loop {
            let device = Device::named(DEVICE)?;
            if device.is_up {
                return Ok(Self { cable, device });
            }
            ensure!(began.elapsed() < PATIENCE, "the device {DEVICE} does not come up");
        }
    }

    /// What a frame costs that is dropped at once, in ns.
    fn dropping_ns(&self, packets: &[TcpPacket<'_>]) -> Result<f64> {
        let mut object = Ebpf::load(&pass_program::object_of(&DROP_PROGRAM))?;
        let program: &mut Xdp = object.program_mut("pass").context("its program")?.try_into()?;
        program.load()?;
        program.attach(&CString::new(DEVICE)?, XdpMode::Driver)?;
        let mut spent = Spent::default();
        packets.chunks(BATCH_COUNT).try_for_each(|batch| self.write(batch, &mut spent))?;
        Ok(spent.cpu_ns / spent.frame_count as f64)
    }

    /// Sends a packet of each client, and answers what leaves, until each has its next word. Returns those.
    fn converse(&self, mut packets: Packets, spent: &mut Spent) -> Result<Packets> {
        let (client_count, began, mut next) = (packets.len(), Instant::now(), Vec::new());
        while !packets.is_empty() || next.len() < client_count {
            self.write(&std::mem::take(&mut packets), spent)?;
            while let Some(left) = self.read()? {
                answer(&left, &mut packets, &mut next)?;
            }
            if packets.is_empty() {
                ensure!(began.elapsed() < PATIENCE, "{} of {client_count} were served", next.len());
                // A proxy has its turn.
                std::thread::yield_now();
            }
        }
        Ok(next)
    }

    fn write(&self, packets: &[TcpPacket<'_>], spent: &mut Spent) -> Result<()> {
        if packets.is_empty() {
            return Ok(());
        }
        let frames: Vec<_> = packets.iter().map(|packet| self.device.frame(packet)).collect();
        let began = clock_gettime(ClockId::ThreadCPUTime);
        frames.iter().try_for_each(|frame| self.cable.send(frame).map(drop))?;
        let took = clock_gettime(ClockId::ThreadCPUTime) - began;
        spent.cpu_ns += took.tv_sec as f64 * 1e9 + took.tv_nsec as f64;
        spent.frame_count += frames.len();
        Ok(())
    }

    /// The next frame that has left.
    fn read(&self) -> Result<Option<Left>> {
        let mut frame = [0; 128];
        match self.cable.recv(&mut frame) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            read => read.map_err(Into::into).and_then(|_| Left::of(&frame)).map(Some),
        }
    }
}

/// A packet that has left the balancer.
struct Left {
    source: SocketAddrV4,
    target: SocketAddrV4,
    flags: u8,
    sequence: u32,
    acknowledgement: u32,
    content_bytes: u32,
}

impl Left {
    fn of(frame: &[u8; 128]) -> Result<Self> {
        ensure!(frame[12..15] == [8, 0, 0x45] && frame[23] == 6, "no TCP has left: {frame:02x?}");
        let half = |at: usize| u16::from_be_bytes([frame[at], frame[at + 1]]);
        let word = |at: usize| u32::from(half(at)) << 16 | u32::from(half(at + 2));
        let header_bytes = 20 + u16::from(frame[46] >> 4) * 4;
        Ok(Self {
            source: SocketAddrV4::new(word(26).into(), half(34)),
            target: SocketAddrV4::new(word(30).into(), half(36)),
            flags: frame[47],
            sequence: word(38),
            acknowledgement: word(42),
            content_bytes: half(16).saturating_sub(header_bytes).into(),
        })
    }
}

/// Says what the member or a client sends `now`, and what a client sends in the `next` step of its connection.
fn answer(left: &Left, now: &mut Packets, next: &mut Packets) -> Result<()> {
    let (is_syn, is_fin) = (left.flags & SYN != 0, left.flags & FIN != 0);
    let length = left.content_bytes + u32::from(is_syn || is_fin);
    let reply = |flags, content| TcpPacket {
        source: left.target,
        target: left.source,
        flags: ACK | flags,
        sequence: left.acknowledgement,
        acknowledgement: left.sequence.wrapping_add(length),
        content,
    };
    let is_members = left.target == MEMBER;
    ensure!(is_members || left.source == TARGET, "from {} to {}", left.source, left.target);
    if length == 0 {
        return Ok(());
    }
    if is_members {
        let content: &[u8] = if left.content_bytes > 0 { b"pong" } else { b"" };
        now.push(reply(left.flags & (SYN | FIN), content));
    } else if is_syn || is_fin {
        now.push(reply(0, b""));
        // Behind the end there is no step, so it only counts the client.
        next.push(reply(0, b"ping"));
    } else {
        next.push(reply(FIN, b""));
    }
    Ok(())
}
