//! What the plane does to devices and sysctls, and when.

use std::fs;

use ballast_model::status::{AttachPhase, SysctlState};
use rustix::mount::{MountFlags, UnmountFlags, mount_bind, mount_remount, unmount};

use super::*;

fn is_served(status: &KernelStatus) -> bool {
    status.virtual_servers.iter().any(|server| server.served_by == ServedBy::Kernel)
}

#[test]
fn a_native_program_waits_for_its_turn_and_then_stays() {
    let mut site = Site::new();
    let plane = site.start(Some(site.pins()), false);
    let coordinator = plane.attach_turn().coordinate();
    site.declare(Mode::Proxy);
    site.apply(&plane);
    site.declare(Mode::Nat);
    site.send(&plane);
    eventually(&plane, "it waits", |status| {
        status.interfaces.iter().any(|it| it.error.as_ref().is_some_and(|it| it.contains("waits")))
    });
    assert_eq!((program(), plane.attach_turn().phase()), (None, Some(AttachPhase::Waiting)));
    assert!(*plane.applied().borrow() < site.index);
    assert_eq!(plane.status().virtual_servers[0].served_by, ServedBy::Workers);

    coordinator.grant();
    eventually(&plane, "its turn ends", |it| {
        is_served(it) && plane.attach_turn().phase().is_none()
    });
    let attached = program();
    assert!(attached.is_some());

    site.declare(Mode::Proxy);
    site.apply(&plane);
    eventually(&plane, "the last flow ends", |_| plane.flows().names_version() == 0);
    assert_eq!(program(), attached);

    site.runtime.block_on(plane.shutdown(true));
    let successor = site.start(Some(site.pins()), true);
    let _never_grants = successor.attach_turn().coordinate();
    site.apply(&successor);
    site.declare(Mode::Nat);
    site.apply(&successor);
    eventually(&successor, "it serves without another turn", is_served);
    site.runtime.block_on(successor.shutdown(false));
    assert_eq!(program(), None);
}

#[test]
fn the_program_can_be_attached_at_start() {
    let mut site = Site::new();
    let options = KernelOptions { attach_at_start: true, ..options(&["v0"], None, false) };
    let plane = KernelPlane::start(options, site.runtime.handle());
    let _never_grants = plane.attach_turn().coordinate();
    site.declare(Mode::Proxy);
    site.apply(&plane);
    let attached = program();
    assert!(attached.is_some());
    site.declare(Mode::Dr);
    site.apply(&plane);
    eventually(&plane, "the kernel serves it", is_served);
    assert_eq!(program(), attached);
    site.runtime.block_on(plane.shutdown(false));
}

/// A veth device is a target of `XDP_REDIRECT` only while its peer has a program or GRO.
#[test]
fn a_driver_that_cannot_be_a_redirect_target_gets_generic_xdp() {
    let mut site = Site::new();
    for arguments in ["link add w0 type veth peer name w1", "link set w0 up", "link set w1 up"] {
        ip(arguments);
    }
    site.declare(Mode::Nat);
    // Before Linux 6.3 the kernel does not report it, and veth is not on the list of limited drivers.
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    let version: Vec<u32> =
        release.split(['.', '-']).take(2).map(|it| it.parse().unwrap()).collect();
    let limited =
        if version[..] >= [6, 3][..] { KernelDriver::Generic } else { KernelDriver::Native };
    for (peer, driver) in [("v1", limited), ("w1", KernelDriver::Native)] {
        let ethtool = Command::new("ethtool").args(["-K", peer, "gro", "on"]).status();
        assert!(ethtool.expect("the Debian package ethtool").success());
        let plane = site.start_at(&["v0", "w0"], None, false);
        site.apply(&plane);
        eventually(&plane, driver.as_str(), |status| {
            status.interfaces.len() == 2 && status.interfaces.iter().all(|it| it.driver == driver)
        });
        let note = plane.status().interfaces.into_iter().find(|it| it.name == "w0").unwrap().error;
        let is_explained = note.is_some_and(|note| note.contains("XDP_REDIRECT"));
        assert_eq!(is_explained, driver == KernelDriver::Generic);
        site.runtime.block_on(plane.shutdown(false));
    }
}

#[test]
fn a_sysctl_that_cannot_be_restored_is_a_fault() {
    const PATH: &str = "/proc/sys/net/ipv4/conf/lo/forwarding";
    let mut site = Site::new();
    fs::write(PATH, "0").unwrap();
    mount_bind(PATH, PATH).unwrap();
    mount_remount(PATH, MountFlags::BIND | MountFlags::RDONLY, "").unwrap();
    let finding = preflight::forwarding(&[]).into_iter().next().unwrap();
    assert_eq!((&*finding.what, finding.grade), ("net.ipv4.conf.lo.forwarding", Grade::Impossible));

    let plane = site.start(None, false);
    site.declare(Mode::Dr);
    site.apply(&plane);
    eventually(&plane, "the fault is reported", |status| {
        let mut sysctls = status.sysctls.iter();
        sysctls.any(|it| it.state == SysctlState::SwitchedOff && it.error.is_some())
            && plane.fault().is_some_and(|fault| fault.contains("net.ipv4.conf.lo.forwarding"))
    });
    unmount(PATH, UnmountFlags::DETACH).unwrap();
    eventually(&plane, "it is restored", |_| plane.fault().is_none());
    assert_eq!(fs::read_to_string(PATH).unwrap(), "1\n");
    site.runtime.block_on(plane.shutdown(false));
}

#[test]
fn a_new_mtu_is_news() {
    let _site = Site::new();
    ip("link add v2 type veth peer name v3");
    let mut monitor = ballast_netlink::Monitor::open().unwrap();
    let mut netlink = ballast_netlink::Netlink::open().unwrap();
    // The other devices are still coming up.
    ip("link del v0");
    monitor.drain().unwrap();
    monitor.note(&netlink.devices().unwrap());
    monitor.note_mtus(&netlink.links().unwrap());
    ip("link set v2 txqueuelen 7");
    assert!(!monitor.drain().unwrap());
    ip("link set v2 mtu 1400");
    assert!(monitor.drain().unwrap());
}

#[test]
fn an_interface_that_does_not_forward_is_found_although_the_machine_does() {
    let _site = Site::new();
    let limited = || {
        let findings = preflight::forwarding(&[[10, 77, 0, 10].into()]).into_iter();
        findings.filter(|it| it.grade != Grade::Fine).map(|it| it.what).collect::<Vec<_>>()
    };
    fs::write("/proc/sys/net/ipv4/ip_forward", "1").unwrap();
    assert_eq!(limited(), [""; 0]);
    fs::write("/proc/sys/net/ipv4/conf/v0/forwarding", "0").unwrap();
    assert_eq!(limited(), ["net.ipv4.conf.v0.forwarding"]);
}
