use serde_json::{Value, json};

use super::*;
use crate::catalog::Catalog;
use crate::health::spill_percent;
use crate::testing::{catalog, set_health};

const PLAIN: [Value; 3] = [Value::Null, Value::Null, Value::Null];

fn shares(catalog: &Catalog, client: &str) -> (Vec<u8>, ChoiceReason) {
    let explanation = catalog.names["www"].explain(&catalog.geoip, client.parse().unwrap(), false);
    (explanation.targets.iter().map(|it| it.share_percent).collect(), explanation.reason)
}

fn chosen(catalog: &Catalog, network: u32, random: u64) -> usize {
    let client = IpAddr::from((network << 8).to_be_bytes());
    catalog.names["www"].choose(&catalog.geoip, client, false, random).target.unwrap()
}

#[test]
fn failover_skips_sites_that_are_down_and_uses_a_drained_one_last() {
    use TargetState::{Drained, PoolDown, ReportedDown, Up};
    let catalog = catalog(&json!({}), PLAIN);
    for (states, expected, reason) in [
        ([Up, Up, Up], [100, 0, 0], ChoiceReason::Order),
        ([Drained, PoolDown, Up], [0, 0, 100], ChoiceReason::Order),
        ([ReportedDown, Drained, PoolDown], [0, 100, 0], ChoiceReason::LastResort),
        ([PoolDown; 3], [0, 0, 0], ChoiceReason::AllDown),
    ] {
        set_health(&catalog, |health| {
            health.iter_mut().zip(states).for_each(|(it, state)| it.state = state);
        });
        assert_eq!(shares(&catalog, "10.0.0.1"), (expected.to_vec(), reason), "{states:?}");
    }
}

#[test]
fn a_region_wins_over_the_order_and_other_clients_avoid_its_site() {
    let in_region = json!({ "regions": ["ten"] });
    let catalog = catalog(&json!({}), [in_region.clone(), Value::Null, in_region]);
    assert_eq!(shares(&catalog, "11.0.0.1").0, [0, 100, 0]);
    set_health(&catalog, |health| health[0].state = TargetState::PoolDown);
    assert_eq!(shares(&catalog, "10.0.0.1"), (vec![0, 0, 100], ChoiceReason::Region));
}

#[test]
fn responses_follow_the_weights_and_sticky_clients_move_only_when_their_site_leaves() {
    let weights = || [3, 1, 4].map(|weight| json!({ "weight": weight }));
    let random = catalog(&json!({ "method": "weighted" }), weights());
    let sticky = catalog(&json!({ "method": "weighted", "sticky": true }), weights());
    let before: Vec<_> = (0..8_000).map(|network| chosen(&sticky, network, 0)).collect();
    for picks in [&(0..8_000).map(|at| chosen(&random, 1, mix(at))).collect(), &before] {
        for (target, expected) in [3_000, 1_000, 4_000].into_iter().enumerate() {
            assert!(picks.iter().filter(|it| **it == target).count().abs_diff(expected) < 150);
        }
    }
    set_health(&sticky, |health| health[0].state = TargetState::PoolDown);
    assert!((0..).zip(before).all(|(network, was)| was == 0 || chosen(&sticky, network, 9) == was));
}

#[test]
fn a_site_spills_over_gradually_but_never_to_a_standby() {
    assert_eq!(
        [800, 850, 950, 1_000, u64::MAX].map(|it| spill_percent(it, Some(1_000))),
        [0, 25, 75, 100, 100]
    );
    let catalog = catalog(&json!({}), [Value::Null, Value::Null, json!({ "weight": 0 })]);
    for (spills, expected, reason) in [
        ([25, 0], [75, 25, 0], ChoiceReason::Order),
        ([100, 0], [0, 100, 0], ChoiceReason::Spillover),
        ([100, 100], [50, 50, 0], ChoiceReason::Order),
    ] {
        set_health(&catalog, |health| {
            health.iter_mut().zip(spills).for_each(|(it, spill)| it.spill_percent = spill);
        });
        assert_eq!(shares(&catalog, "10.0.0.1"), (expected.to_vec(), reason));
    }
}

#[test]
fn latency_prefers_the_fastest_site_and_explores_unmeasured_ones() {
    let catalog = catalog(&json!({ "method": "latency" }), PLAIN);
    let measure = |rtts_us: [Option<u32>; 3]| {
        set_health(&catalog, |health| {
            for (target, rtt_us) in health.iter().zip(rtts_us) {
                rtt_us.inspect(|it| {
                    target.rtts.write().set(network_of([10, 0, 0, 9].into()), *it, 0);
                });
            }
        });
    };
    measure([Some(30_000), Some(10_000), None]);
    assert_eq!(shares(&catalog, "10.0.0.1"), (vec![0, 95, 5], ChoiceReason::Latency));
    assert_eq!(shares(&catalog, "10.0.1.1"), (vec![100, 0, 0], ChoiceReason::Order));
    measure([Some(30_000), Some(10_000), Some(5_000)]);
    assert_eq!(shares(&catalog, "10.0.0.1").0, [0, 0, 100]);
}

#[test]
fn ipv6_clients_are_not_sent_to_a_standby_while_a_better_site_is_up() {
    let (catalog, client) = (catalog(&json!({}), PLAIN), IpAddr::from([10, 0, 0, 1]));
    for (first, expected) in [(TargetState::Up, None), (TargetState::PoolDown, Some(1))] {
        set_health(&catalog, |health| {
            health[0].state = first;
            health[1].addresses.push("2001:db8::2".parse().unwrap());
        });
        assert_eq!(catalog.names["www"].choose(&catalog.geoip, client, true, 0).target, expected);
    }
}
