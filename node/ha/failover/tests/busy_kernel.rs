//! An owner on a machine whose kernel is busy with devices: others hold its lock for them (RTNL) for seconds, as
//! a network card that is reset does. Needs root, and the machine for itself: nobody can change a device meanwhile.

use std::time::{Duration, Instant};

use ballast_ha::Ha;
use ballast_model::ha::GroupState;

#[path = "shared/rtnl.rs"]
mod rtnl;
#[path = "shared/world.rs"]
#[expect(dead_code, reason = "the tests of the whole engine need more of it")]
mod world;

use rtnl::Rtnl;
use world::{VIRTUAL_V4, VIRTUAL_V6, World, state};

/// Longer than leases last, and than devices go without being listed.
const HELD_FOR: Duration = Duration::from_secs(6);

#[test]
fn an_owner_advertises_and_keeps_its_group_while_the_kernel_is_busy_with_devices() {
    let world = World::new();
    let snapshot = world::snapshot(1, world::nodes(), &[("web", world::group())]);
    let owner = world.start(0, snapshot.clone());
    world.until_active(&owner);
    let other = world.start(1, snapshot);
    let heard_count =
        |ha: &Ha| ha.status().groups.first().map_or(0, |it| it.adverts_received_total);
    world.until("the other hears the owner", || heard_count(&other) > 3);

    let rtnl = Rtnl::hold();
    let (since, mut heard) = (Instant::now(), (heard_count(&other), Instant::now()));
    let mut longest_silence = Duration::ZERO;
    world.until("it was busy for long", || {
        let count = heard_count(&other);
        if count > heard.0 {
            heard = (count, Instant::now());
        }
        longest_silence = longest_silence.max(heard.1.elapsed());
        since.elapsed() > HELD_FOR
    });
    drop(rtnl);

    // Three intervals and the skew are what a Backup waits for; status is renewed each 250 ms.
    assert!(longest_silence < Duration::from_secs(1), "{longest_silence:?}");
    assert_eq!(
        (state(&owner), state(&other)),
        (Some(GroupState::Active), Some(GroupState::Backup))
    );
    world.until("the addresses are there", || {
        let there = world.device(0, "eth0").expect("eth0").addresses;
        [VIRTUAL_V4, VIRTUAL_V6]
            .iter()
            .all(|ours| there.iter().any(|it| it.address.to_string() == *ours))
    });
    world.stop(&other);
    world.stop(&owner);
}
