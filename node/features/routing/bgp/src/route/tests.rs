use super::*;

const DOWN: Option<RouteReason> = Some(RouteReason::VirtualServerDown);

fn announced() -> Route {
    let mut route = Route::new(0);
    route.update(None, Availability::Available, &GroupBgp::default(), 0);
    assert_eq!(route.state(), RouteState::Announced);
    route
}

/// Updates the route every 100 ms, and returns the times and states of its changes.
fn changes(
    route: &mut Route,
    until_s: u64,
    input: impl Fn(u64) -> (Option<RouteReason>, Availability),
) -> Vec<(u64, RouteState)> {
    let mut changes = Vec::new();
    for now_ms in (0..until_s * 1_000).step_by(100) {
        let (before, (obstacle, availability)) = (route.state(), input(now_ms));
        route.update(obstacle, availability, &GroupBgp::default(), now_ms);
        changes.extend((route.state() != before).then_some((now_ms, route.state())));
    }
    changes
}

#[test]
fn a_member_that_flaps_every_second_withdraws_the_route_once() {
    let flapping = |now_ms| {
        (DOWN.filter(|_| now_ms < 60_000 && now_ms / 1_000 % 2 == 1), Availability::Available)
    };
    assert_eq!(
        changes(&mut announced(), 100, flapping),
        [(1_000, RouteState::Withdrawn), (70_000, RouteState::Announced)]
    );
}

#[test]
fn repeated_failures_double_the_hold_down_until_the_route_is_stable() {
    let failures_s = [100, 200, 300, 400, 500, 2_000];
    let input = |now_ms: u64| {
        (DOWN.filter(|_| failures_s.contains(&(now_ms / 1_000))), Availability::Available)
    };
    let changes = changes(&mut announced(), 2_100, input);
    let outages_s: Vec<_> = changes.chunks(2).map(|pair| (pair[1].0 - pair[0].0) / 1_000).collect();
    assert_eq!(outages_s, [11, 21, 41, 81, 81, 11]);
}

#[test]
fn going_offline_drains_first_and_coming_back_is_not_damped() {
    let input = |now_ms| {
        (None, if now_ms < 5_000 { Availability::Offline } else { Availability::Available })
    };
    assert_eq!(
        changes(&mut announced(), 6, input),
        [(0, RouteState::Draining), (2_000, RouteState::Withdrawn), (5_000, RouteState::Announced)]
    );
}

#[test]
fn a_node_in_maintenance_remains_the_last_resort() {
    let mut route = announced();
    assert_eq!(
        changes(&mut route, 100, |_| (None, Availability::Maintenance)),
        [(0, RouteState::Draining)]
    );
    let communities = ["65000:1", "1:2:3"].map(str::to_owned).to_vec();
    let attributes = route.attributes(&GroupBgp { communities, ..GroupBgp::default() }).unwrap();
    assert_eq!(attributes.communities, [0xfde8_0001, GRACEFUL_SHUTDOWN]);
    assert_eq!(attributes.large_communities, [[1, 2, 3]]);
    assert_eq!((attributes.local_preference, attributes.prepend_count), (0, 3));
}

#[test]
fn a_node_that_was_worse_than_others_is_their_last_resort_during_the_hold_down() {
    let mut route = announced();
    let states = [
        (true, DOWN, 1),
        (false, None, 2),
        (false, None, 12),
        (false, DOWN, 13),
        (false, None, 14),
    ];
    let states = states.map(|(is_worse, obstacle, now_s)| {
        route.set_worse_than_others(is_worse);
        route.update(obstacle, Availability::Available, &GroupBgp::default(), now_s * 1_000);
        route.state().as_str()
    });
    assert_eq!(states, ["withdrawn", "draining", "announced", "withdrawn", "withdrawn"]);
}
