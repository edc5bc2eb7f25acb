use ballast_test_kit::namespace::{Namespace, ip};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};

use super::*;

const PATIENCE: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };
const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 100));

struct World {
    _namespace: Namespace,
    pulse: Arc<Pulse>,
    wake: OwnedFd,
    upkeep: Upkeep,
    device: u32,
}

impl World {
    /// With an address that is held; nothing was asked for yet.
    fn new() -> Self {
        let namespace = Namespace::new();
        ip("link add eth0 type veth peer name eth1");
        let devices = Netlink::open().unwrap().devices().unwrap();
        let device = devices.iter().find(|device| device.name == "eth0").unwrap().index;
        let pulse = Arc::new(Pulse::new());
        let wake = eventfd(0, EventfdFlags::NONBLOCK).unwrap();
        let upkeep = Upkeep::start(Arc::clone(&pulse), &wake).unwrap();
        Netlink::open().unwrap().add_address(device, ADDRESS, 32, LEASE).unwrap();
        Self { _namespace: namespace, pulse, wake, upkeep, device }
    }

    fn leases(&self) -> Leases {
        let lease = Lease { device: self.device, address: ADDRESS, prefix_length: 32 };
        vec![("web".to_owned(), vec![lease])]
    }

    fn ask(&mut self, now: Time) {
        let leases = self.leases();
        self.upkeep.ask(now, Some(7), || leases);
    }

    /// The outcomes of as many tasks.
    fn outcomes(&mut self, count: usize) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        while outcomes.len() < count {
            let mut polled = [PollFd::new(&self.wake, PollFlags::IN)];
            assert_eq!(poll(&mut polled, Some(&PATIENCE)).unwrap(), 1, "in time");
            rustix::io::read(&self.wake, &mut [0; 8]).unwrap();
            while let Some(outcome) = self.upkeep.next_outcome().unwrap() {
                outcomes.push(outcome);
            }
        }
        outcomes
    }
}

/// Whether all addresses of the one group were there; none where it was not renewed.
fn were_there(outcome: &Outcome) -> Option<bool> {
    let Outcome::Renewed(groups) = outcome else { panic!("a renewal") };
    groups.first().map(|(_, were_there)| *were_there.as_ref().unwrap())
}

#[test]
fn one_task_of_a_kind_is_under_way_and_the_next_waits_for_its_time() {
    let mut world = World::new();
    let now = kernel::monotonic();
    world.ask(now);
    assert_eq!(world.upkeep.next_deadline(), None, "both are under way");
    world.upkeep.list_soon();
    world.ask(now + LIST_INTERVAL);
    assert_eq!(world.upkeep.next_deadline(), None);
    let outcomes = world.outcomes(2);
    assert_eq!(were_there(&outcomes[0]), Some(true));
    let Outcome::Listed { index: Some(7), devices: Ok(devices) } = &outcomes[1] else {
        panic!("a list")
    };
    assert!(devices.iter().any(|device| device.name == "eth0"));
    // What came up meanwhile is not forgotten.
    let soon = world.upkeep.next_deadline().unwrap();
    assert!(soon < now + RENEW_INTERVAL, "{soon:?}");
    world.ask(kernel::monotonic());
    assert!(matches!(world.outcomes(1)[..], [Outcome::Listed { .. }]));
    assert_eq!(world.upkeep.next_deadline(), Some(now + RENEW_INTERVAL));
}

#[test]
fn an_address_that_is_gone_is_told_of_and_stays_away() {
    let mut world = World::new();
    ip(&format!("address del {ADDRESS}/32 dev eth0"));
    world.ask(kernel::monotonic());
    assert_eq!(were_there(&world.outcomes(2)[0]), Some(false));
    assert_eq!(ip(&format!("-o address show to {ADDRESS}")), "");
}

/// The purpose of a lease: the kernel takes the addresses of a thread that hangs.
#[test]
fn nothing_is_renewed_once_the_vrrp_thread_hangs() {
    let mut world = World::new();
    let deadline = std::time::Instant::now() + Duration::from_secs(10);
    while world.pulse.is_alive(PUBLISH_INTERVAL) {
        assert!(std::time::Instant::now() < deadline);
        std::thread::yield_now();
    }
    // Asked for before it hung.
    world.ask(kernel::monotonic());
    assert_eq!(were_there(&world.outcomes(2)[0]), None);
    world.pulse.turn();
    world.upkeep.renew_soon();
    world.ask(kernel::monotonic());
    assert_eq!(were_there(&world.outcomes(1)[0]), Some(true));
}

#[test]
fn a_kernel_that_is_busy_for_long_is_told_of() {
    let mut world = World::new();
    let now = kernel::monotonic();
    assert_eq!(world.upkeep.problem(now), None);
    world.ask(now);
    assert_eq!(world.upkeep.problem(now + LEASE / 2), None);
    assert!(world.upkeep.problem(now + LEASE).expect("a problem").contains("for 4 s"));
    world.outcomes(2);
    assert_eq!(world.upkeep.problem(now + LEASE), None);
}
