//! Tests loading, attaching, status and cleanup of the data plane on a real kernel, in private network and mount
//! namespaces.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_balance::{PersistenceKey, PoolRegistry};
use ballast_l4_kernel::flows::FlowTable;
use ballast_l4_kernel::preflight::{self, Grade};
use ballast_l4_kernel::{Driver, Interfaces, KernelOptions, KernelPlane};
use ballast_model::config::AnyDraft;
use ballast_model::packets::{FiveTuple, PacketFate};
use ballast_model::status::{KernelDriver, KernelStatus, ServedBy};
use ballast_model::{
    Config, Draft, Edit, MemberSpec, Mode, PoolSpec, Protocol, Snapshot, Transport,
    VirtualServerSpec,
};
use ballast_test_kit::namespace::ip;
use nix::sched::{CloneFlags, unshare};
use rustix::mount::{MountPropagationFlags, mount_change};
use tokio::runtime::Runtime;

#[path = "plane/devices.rs"]
mod devices;

/// The verifier takes seconds of CPU time for each program.
const TIMEOUT: Duration = Duration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const LISTEN: &str = "10.77.0.10:80";

/// A machine with one device, which leads to the members.
struct Site {
    runtime: Runtime,
    config: Config,
    registry: PoolRegistry,
    index: u64,
    directory: tempfile::TempDir,
}

impl Site {
    /// Moves the calling thread, and the threads that it starts, into new namespaces.
    fn new() -> Self {
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)
            .expect("this test makes namespaces: run it as root");
        // Keep mounts from propagating to other namespaces.
        mount_change("/", MountPropagationFlags::REC | MountPropagationFlags::PRIVATE).unwrap();
        for arguments in [
            "link set lo up",
            "link add v0 type veth peer name v1",
            "link set v0 up",
            "link set v1 up",
            "address add 10.77.0.1/24 dev v0",
            "neighbour add 10.77.0.2 lladdr 02:00:00:00:00:02 dev v0 nud permanent",
            "neighbour add 10.77.0.3 lladdr 02:00:00:00:00:03 dev v0 nud permanent",
        ] {
            ip(arguments);
        }
        Self {
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap(),
            config: Config::default(),
            registry: PoolRegistry::new(1, PersistenceKey::new(&[1; 32]), || 0),
            index: 0,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    fn pins(&self) -> PathBuf {
        self.directory.path().join("pins")
    }

    fn start(&self, pin_dir: Option<PathBuf>, is_successor: bool) -> KernelPlane {
        self.start_at(&["v0"], pin_dir, is_successor)
    }

    fn start_at(
        &self,
        devices: &[&str],
        pin_dir: Option<PathBuf>,
        is_successor: bool,
    ) -> KernelPlane {
        KernelPlane::start(options(devices, pin_dir, is_successor), self.runtime.handle())
    }

    fn declare(&mut self, mode: Mode) {
        let members = [2, 3].map(|last| MemberSpec::new(([10, 77, 0, last], 8_080).into()));
        let pool = PoolSpec { members: members.into(), ..PoolSpec::default() };
        let listen: SocketAddr = LISTEN.parse().unwrap();
        let server =
            VirtualServerSpec { mode, ..VirtualServerSpec::new(Protocol::Tcp, listen, "pool") };
        let server = VirtualServerSpec { translate_port: !mode.answers_directly(), ..server };
        let edits = [
            Edit::put(AnyDraft::Pool(Draft::new("pool", pool)), "pool uid"),
            Edit::put(AnyDraft::VirtualServer(Draft::new("shop", server)), "shop uid"),
        ];
        self.index += 1;
        self.config = self.config.edited(&edits, self.index, self.index).unwrap();
        self.registry.reconcile(&self.config, 0);
    }

    fn send(&self, plane: &KernelPlane) {
        let mut snapshot = Snapshot { index: self.index, ..Snapshot::default() };
        snapshot.state.config = self.config.clone();
        plane.apply(Arc::new(snapshot), self.registry.pools());
    }

    /// Applies the current configuration, and waits until it has taken effect.
    fn apply(&self, plane: &KernelPlane) {
        self.send(plane);
        let mut applied = plane.applied();
        let reached = applied.wait_for(|index| *index >= self.index);
        let waited =
            self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, reached).await.is_ok() });
        assert!(waited, "the configuration was not carried out in time");
    }
}

fn options(devices: &[&str], pin_dir: Option<PathBuf>, is_successor: bool) -> KernelOptions {
    KernelOptions {
        defenses: None,
        interfaces: Interfaces::Named(devices.iter().map(|name| (*name).to_owned()).collect()),
        driver: Driver::Auto,
        attach_at_start: false,
        pin_dir,
        cookie_key: [1, 2],
        node_id: 1,
        flow_max_count: 65_536,
        is_successor,
    }
}

/// The ID of the XDP program on the device.
fn program() -> Option<u32> {
    let said = ip("link show v0");
    let at = said.find("prog/xdp id ")?;
    said[at + 12..].split(' ').next()?.trim().parse().ok()
}

fn eventually(plane: &KernelPlane, what: &str, mut is_so: impl FnMut(&KernelStatus) -> bool) {
    let until = Instant::now() + TIMEOUT;
    loop {
        let status = plane.status();
        if is_so(&status) {
            return;
        }
        assert!(Instant::now() < until, "{what}: {status:#?}");
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

fn tuple(port: u16) -> FiveTuple {
    FiveTuple {
        transport: Transport::Tcp,
        source: SocketAddr::from(([10, 77, 0, 99], port)),
        destination: LISTEN.parse().unwrap(),
    }
}

/// The member that a client would get.
fn member(plane: &KernelPlane, port: u16) -> String {
    let verdict = plane.explain(&tuple(port)).unwrap();
    assert_eq!(verdict.fate, PacketFate::Forwarded, "{verdict:?}");
    assert_eq!(verdict.virtual_server.as_deref(), Some("shop"));
    verdict.member.unwrap()
}

/// The objects pinned in a directory, without the debug files that every BPF file system has.
fn pinned(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| !name.ends_with(".debug")).collect()
}

#[test]
fn generic_program_is_attached_only_while_a_virtual_server_needs_it() {
    let mut site = Site::new();
    let generic = KernelOptions { driver: Driver::Generic, ..options(&["v0"], None, false) };
    let plane = KernelPlane::start(generic, site.runtime.handle());
    site.declare(Mode::Proxy);
    site.apply(&plane);
    assert_eq!((program(), plane.flows().names_version()), (None, 0));

    site.declare(Mode::Nat);
    site.apply(&plane);
    eventually(&plane, "the kernel serves it", |status| {
        status.available && status.virtual_servers.iter().any(|it| it.served_by == ServedBy::Kernel)
    });
    let status = plane.status();
    assert!(program().is_some(), "{status:#?}");
    assert_eq!((status.tables.len(), status.tables[0].slot_count), (1, 1_021));
    assert_eq!(status.virtual_servers[0].members.len(), 2);
    let members: std::collections::BTreeSet<_> =
        (1_000..1_064).map(|port| member(&plane, port)).collect();
    assert_eq!(members.len(), 2);
    let becomes = plane.explain(&tuple(1_000)).unwrap().becomes.unwrap();
    assert_eq!((becomes.source, becomes.destination.port()), (tuple(1_000).source, 8_080));

    site.declare(Mode::Proxy);
    site.apply(&plane);
    eventually(&plane, "nobody needs it", |status| !status.available);
    assert_eq!(program(), None);
    site.runtime.block_on(plane.shutdown(false));
}

#[test]
fn all_devices_use_generic_xdp_while_one_lacks_native_support() {
    let mut site = Site::new();
    ip("link add bridge0 type bridge");
    site.declare(Mode::Nat);
    let expect = |plane: &KernelPlane, driver: KernelDriver, said: &str, flag: &str| {
        eventually(plane, flag, |status| {
            let Some(v0) = status.interfaces.iter().find(|it| it.name == "v0") else {
                return false;
            };
            let note = v0.error.as_deref().unwrap_or_default();
            assert!(!note.contains("another XDP program"), "its own is in its way: {note}");
            v0.driver == driver && note.contains(said) && note.is_empty() == said.is_empty()
        });
        assert!(ip("link show v0").contains(flag));
    };
    let start = |is_successor| {
        let plane = site.start_at(&["v0", "bridge0"], Some(site.pins()), is_successor);
        site.apply(&plane);
        expect(&plane, KernelDriver::Generic, "bridge0 uses generic XDP", " xdpgeneric ");
        plane
    };
    let old = start(false);
    site.runtime.block_on(old.shutdown(true));
    let new = start(true);
    ip("link delete bridge0");
    expect(&new, KernelDriver::Native, "", " xdp ");
    site.runtime.block_on(new.shutdown(false));
    assert_eq!(pinned(&site.pins()), Vec::<String>::new());
}

#[test]
fn members_behind_a_non_ethernet_device_fall_back_to_workers_or_get_no_traffic() {
    let mut site = Site::new();
    ip("tuntap add vpn mode tun");
    ip("link set vpn up");
    let plane = site.start_at(&["v0", "vpn"], None, false);
    let expect = |by: ServedBy| {
        eventually(&plane, by.as_str(), |status| {
            status.available && status.virtual_servers.iter().any(|it| it.served_by == by)
        });
        let status = plane.status();
        let why = status.virtual_servers[0].reason.as_deref();
        assert_eq!(
            why.is_some_and(|it| it.contains("reached through vpn")),
            by != ServedBy::Kernel,
            "{why:?}"
        );
        assert_eq!(status.interfaces[0].driver, KernelDriver::Native, "{status:#?}");
    };
    site.declare(Mode::Nat);
    site.apply(&plane);
    expect(ServedBy::Kernel);
    ip("route add 10.77.0.3 dev vpn");
    expect(ServedBy::Workers);
    assert_eq!(plane.explain(&tuple(1_000)).unwrap().fate, PacketFate::Passed);

    site.declare(Mode::Tunnel);
    site.apply(&plane);
    expect(ServedBy::Kernel);
    assert!((1_000..1_032).all(|port| member(&plane, port).contains("10.77.0.2")));
    ip("route add 10.77.0.2 dev vpn");
    expect(ServedBy::Nobody);
    ip("route flush dev vpn");
    expect(ServedBy::Kernel);
    site.runtime.block_on(plane.shutdown(false));
}

#[test]
fn preflight_reports_problems_without_attaching() {
    let _site = Site::new();
    let names = Interfaces::Named(vec!["v0".to_owned(), "eth9".to_owned()]);
    let findings = preflight::check(&names, Driver::Auto, None);
    let grades: Vec<_> = findings.iter().map(|finding| finding.grade).collect();
    assert_eq!(grades, [Grade::Fine, Grade::Limited, Grade::Impossible], "{findings:#?}");
    assert_eq!(program(), None, "nothing is attached to find that out");
}

#[test]
fn the_next_process_takes_over_what_is_pinned() {
    let mut site = Site::new();
    let old = site.start(Some(site.pins()), false);
    site.declare(Mode::Nat);
    site.apply(&old);
    eventually(&old, "it is attached", |status| {
        status.interfaces.iter().any(|it| it.error.is_none())
    });
    let before = program();
    let members: Vec<_> = (1_000..1_016).map(|port| member(&old, port)).collect();
    let service = old.flows().service("shop uid").unwrap();

    site.runtime.block_on(old.rest());
    assert_eq!(program(), before, "it goes on while nobody writes");
    let new = site.start(Some(site.pins()), true);
    site.apply(&new);
    let mut after = program();
    assert!(after.is_some(), "the program of the process before goes on");
    eventually(&new, "the new program has its place", |_| {
        after = program();
        after != before
    });
    assert!(after.is_some(), "there is no moment without one");
    assert_eq!(new.flows().service("shop uid"), Some(service));
    assert_eq!((1_000..1_016).map(|port| member(&new, port)).collect::<Vec<_>>(), members);
    site.runtime.block_on(old.shutdown(true));
    assert_eq!(program(), after);

    site.runtime.block_on(new.shutdown(false));
    assert_eq!(program(), None);
    assert_eq!(pinned(&site.pins()), Vec::<String>::new());
}
