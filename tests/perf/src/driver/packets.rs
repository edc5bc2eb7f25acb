//! Times an interface's XDP program without a network. The kernel runs it on each packet with BPF_PROG_TEST_RUN and
//! reports the duration.
//!
//! Invariant: a sample counts only if the verdict is the one expected for that kind of packet. Packets that the program
//! rewrites are run once per call, because the kernel does not restore them between runs.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use aya::programs::Xdp;
use aya::{Ebpf, TestRun, TestRunOptions};
use ballast_test_support::TcpPacket;
use ballast_test_support::lab::pass_program;
use ballast_test_support::tcp_packet::flags::{ACK, FIN, SYN};
use clap::Args;
use serde::{Deserialize, Serialize};

use super::device::Device;
use crate::statistics::{median, percentile};

/// Runs per call for packets that the program does not modify. The kernel times them as one batch.
const REPEAT_COUNT: u32 = 1_000;
/// Calls per kind and turn: for kinds with repeated runs, and for kinds with a single run.
const CALL_COUNT: u32 = 20;
const SINGLE_CALL_COUNT: u32 = 1_000;

/// XDP verdicts (the kernel's `enum xdp_action`).
const DROPPED: u32 = 1;
const PASSED: u32 = 2;
const SENT: [u32; 2] = [3, 4];

#[derive(Clone, Debug, Args)]
pub(crate) struct Options {
    /// The network interface.
    #[arg(long)]
    interface: String,
    /// A virtual server with kernel forwarding.
    #[arg(long)]
    target: SocketAddrV4,
    /// A virtual server with direct server return.
    #[arg(long)]
    direct: SocketAddrV4,
    /// A virtual server with a deny list.
    #[arg(long)]
    guarded: SocketAddrV4,
    /// An address without a virtual server.
    #[arg(long)]
    stranger: SocketAddrV4,
    /// The first client address.
    #[arg(long)]
    client: Ipv4Addr,
    /// A client address on the deny list.
    #[arg(long)]
    denied: Ipv4Addr,
    /// Number of turns for each kind of packet.
    #[arg(long, default_value_t = 5)]
    turns: u32,
}

/// The cost of one run, in ns.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Cost {
    pub(crate) median_ns: f64,
    pub(crate) p10_ns: f64,
    /// The median duration of the whole system call, for calls with a single run. It includes memory writes that the
    /// CPU completes after the kernel has read its clock.
    pub(crate) call_ns: Option<f64>,
}

/// The duration of a run as reported by the kernel, and of the whole system call, in ns.
struct Times {
    run_ns: f64,
    call_ns: f64,
}

/// Costs by kind of packet.
pub(crate) type Costs = BTreeMap<String, Cost>;

/// A kind of packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// Baselines with a no-op program: one run per call, and repeated runs.
    EmptyOnce,
    Empty,
    /// A packet that is not for any virtual server.
    Pass,
    /// A packet with both SYN and FIN set.
    Malformed,
    /// A packet from a client on the deny list.
    Denied,
    /// The first packet of a flow.
    NewFlow,
    /// The first packet of a flow with direct server return, which adds a table entry for only one direction.
    NewDirectFlow,
    /// A later packet of a known flow.
    FlowHit,
}

impl Kind {
    /// Kinds with repeated runs per call.
    const REPEATED: &[Self] = &[Self::Empty, Self::Pass, Self::Malformed, Self::Denied];
    /// Kinds with a single run per call.
    const SINGLE: &[Self] = &[Self::EmptyOnce, Self::NewFlow, Self::NewDirectFlow, Self::FlowHit];

    fn name(self) -> &'static str {
        match self {
            Self::EmptyOnce => "empty once",
            Self::Empty => "empty",
            Self::Pass => "pass",
            Self::Malformed => "malformed",
            Self::Denied => "denied",
            Self::NewFlow => "new flow",
            Self::NewDirectFlow => "new dr flow",
            Self::FlowHit => "flow hit",
        }
    }

    fn is_single(self) -> bool {
        Self::SINGLE.contains(&self)
    }

    fn verdicts(self) -> &'static [u32] {
        match self {
            Self::EmptyOnce | Self::Empty | Self::Pass => &[PASSED],
            Self::Malformed | Self::Denied => &[DROPPED],
            Self::NewFlow | Self::NewDirectFlow | Self::FlowHit => &SENT,
        }
    }
}

/// The programs to run, and the interface on which packets appear to arrive.
struct Runner<'a> {
    options: &'a Options,
    attached: Xdp,
    empty: Ebpf,
    device: Device,
    /// Number of clients simulated so far.
    client_count: u32,
}

/// Runs every kind of packet in turns.
pub(crate) fn run(options: &Options) -> Result<Costs> {
    let mut runner = Runner::new(options)?;
    let mut samples: BTreeMap<Kind, Vec<Times>> = BTreeMap::new();
    // Do not mix the two groups. The kernel sleeps around repeated runs, which evicts the tables from the CPU caches.
    for (kinds, calls) in [(Kind::REPEATED, CALL_COUNT), (Kind::SINGLE, SINGLE_CALL_COUNT)] {
        for turn in 0..=options.turns as usize {
            for place in 0..kinds.len() {
                // Rotate the order in each turn.
                let kind = kinds[(turn + place) % kinds.len()];
                for _ in 0..calls {
                    let times = runner.time(kind).with_context(|| kind.name())?;
                    // Discard the warm-up turn.
                    samples.entry(kind).or_default().extend((turn > 0).then_some(times));
                }
            }
        }
    }
    Ok(samples.iter().map(|(kind, times)| (kind.name().to_owned(), cost(*kind, times))).collect())
}

fn cost(kind: Kind, times: &[Times]) -> Cost {
    let (runs, calls): (Vec<_>, Vec<_>) = times.iter().map(|it| (it.run_ns, it.call_ns)).unzip();
    let call_ns = kind.is_single().then(|| median(&calls));
    Cost { median_ns: median(&runs), p10_ns: percentile(&runs, 0.1), call_ns }
}

impl<'a> Runner<'a> {
    fn new(options: &'a Options) -> Result<Self> {
        let device = Device::named(&options.interface)?;
        let mut empty = Ebpf::load(&pass_program::object())?;
        let pass: &mut Xdp = empty.program_mut("pass").context("the empty program")?.try_into()?;
        pass.load()?;
        Ok(Self { options, attached: device.program()?, empty, device, client_count: 0 })
    }

    /// Times one run.
    fn time(&mut self, kind: Kind) -> Result<Times> {
        let packet = self.packet(kind);
        if kind == Kind::FlowHit {
            // Each sample has its own flow. Establish it first, so that the timed packet changes no state.
            let first = TcpPacket { flags: SYN, sequence: packet.sequence - 1, ..packet };
            self.call(Kind::NewFlow, &self.device.frame(&first))?;
            self.call(kind, &self.device.frame(&packet))?;
        }
        self.call(kind, &self.device.frame(&packet))
    }

    fn packet(&mut self, kind: Kind) -> TcpPacket<'static> {
        let Options { target, direct, guarded, stranger, client, denied, .. } = *self.options;
        if matches!(kind, Kind::NewFlow | Kind::NewDirectFlow | Kind::FlowHit) {
            self.client_count += 1;
        }
        // Use 60,000 ports per address.
        let address = Ipv4Addr::from(u32::from(client) + self.client_count / 60_000);
        let port = 1_024 + (self.client_count % 60_000) as u16;
        let packet = TcpPacket {
            source: SocketAddrV4::new(address, port),
            target,
            flags: SYN,
            sequence: self.client_count,
            acknowledgement: 0,
            content: &[],
        };
        match kind {
            Kind::EmptyOnce | Kind::Empty | Kind::Pass => TcpPacket { target: stranger, ..packet },
            Kind::Malformed => TcpPacket { flags: SYN | FIN, ..packet },
            Kind::Denied => {
                let source = SocketAddrV4::new(denied, port);
                TcpPacket { source, target: guarded, ..packet }
            }
            Kind::NewFlow => packet,
            Kind::NewDirectFlow => TcpPacket { target: direct, ..packet },
            Kind::FlowHit => TcpPacket { flags: ACK, sequence: packet.sequence + 1, ..packet },
        }
    }

    fn call(&self, kind: Kind, frame: &[u8]) -> Result<Times> {
        let empty = self.empty.program("pass").context("the empty program")?;
        let program: &Xdp = match kind {
            Kind::EmptyOnce | Kind::Empty => empty.try_into()?,
            _ => &self.attached,
        };
        let context = self.device.context(u32::try_from(frame.len())?);
        let began = Instant::now();
        let result = program.test_run(TestRunOptions {
            data_in: Some(frame),
            ctx_in: Some(&context),
            repeat: if kind.is_single() { 1 } else { REPEAT_COUNT },
            ..TestRunOptions::new()
        })?;
        let call_ns = began.elapsed().as_nanos() as f64;
        let verdict = result.return_value;
        ensure!(kind.verdicts().contains(&verdict), "the program returned {verdict}");
        Ok(Times { run_ns: result.duration.as_nanos() as f64, call_ns })
    }
}
