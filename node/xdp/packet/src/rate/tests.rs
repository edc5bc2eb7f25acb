use proptest::prelude::*;

use super::*;

const SECOND_NS: u64 = 1_000_000_000;

fn service(packets: (u32, u32), flows: (u32, u32)) -> Service {
    Service {
        packet_rate: packets.0,
        packet_burst: packets.1,
        flow_rate: flows.0,
        flow_burst: flows.1,
        ..Service::default()
    }
}

/// Sends `count` packets at the same instant, and returns how many pass.
fn passed(rate: &mut Rate, service: &Service, now_ns: u64, count: usize) -> usize {
    (0..count).filter(|_| take(rate, service, now_ns, false).is_none()).count()
}

#[test]
fn bucket_allows_a_burst_and_then_the_sustained_rate() {
    let service = service((100, 20), (0, 0));
    let mut rate = fresh(&service, 5);
    assert_eq!(passed(&mut rate, &service, 5, 1_000), 20);
    assert_eq!(passed(&mut rate, &service, 5 + SECOND_NS / 10, 1_000), 10);
    // Tokens do not accumulate beyond the burst size.
    assert_eq!(passed(&mut rate, &service, 3_600 * SECOND_NS, 1_000), 20);
}

#[test]
fn new_flows_have_a_limit_of_their_own() {
    let service = service((1_000, 1_000), (2, 3));
    let mut rate = fresh(&service, 0);
    let open = |rate: &mut Rate, now_ns| take(rate, &service, now_ns, true);
    assert_eq!(
        [0; 4].map(|now_ns| open(&mut rate, now_ns)),
        [None, None, None, Some(Drop::FlowRate)]
    );
    assert_eq!(take(&mut rate, &service, 0, false), None);
    assert_eq!(open(&mut rate, SECOND_NS / 2), None);
    assert_eq!(open(&mut rate, SECOND_NS / 2), Some(Drop::FlowRate));
}

#[test]
fn rate_of_zero_is_no_limit() {
    let service = service((0, 0), (0, 0));
    let mut rate = fresh(&service, 0);
    assert!((0..1_000).all(|_| take(&mut rate, &service, 0, true).is_none()));
}

#[test]
fn burst_of_zero_lets_packets_pass_one_by_one() {
    let service = service((10, 0), (0, 0));
    let mut rate = fresh(&service, 0);
    assert_eq!(passed(&mut rate, &service, 0, 5), 1);
    assert_eq!(passed(&mut rate, &service, SECOND_NS / 10, 5), 1);
}

#[test]
fn other_cpu_with_an_earlier_clock_adds_nothing() {
    let service = service((u32::MAX, 2), (0, 0));
    let mut rate = fresh(&service, SECOND_NS);
    assert_eq!(passed(&mut rate, &service, SECOND_NS, 5), 2);
    assert_eq!(passed(&mut rate, &service, SECOND_NS / 2, 5), 0);
    assert_eq!(rate.at_ns, SECOND_NS);
}

/// With a packet every 300 ns, each interval is shorter than the refill resolution of 1 µs.
#[test]
fn sub_microsecond_intervals_accumulate() {
    let service = service((1_000_000, 1), (0, 0));
    let mut rate = fresh(&service, 0);
    let count = (1..=10_000).filter(|turn| take(&mut rate, &service, turn * 300, false).is_none());
    assert_eq!(count.count(), 3_000 + 1);
}

#[test]
fn budget_resets_every_second() {
    let mut budget = Budget::default();
    let mut spent = |now_ns| (0..50).filter(|_| budget.spend(now_ns, 20)).count();
    assert_eq!(spent(3 * SECOND_NS), 20);
    assert_eq!(spent(4 * SECOND_NS - 1), 0);
    // A timestamp from the past does not start a new window.
    assert_eq!(spent(2 * SECOND_NS), 0);
    assert_eq!(spent(4 * SECOND_NS), 20);
    assert!(!Budget::default().spend(0, 0));
}

proptest! {
    /// Compares the result with 128-bit arithmetic over the full range of inputs.
    #[test]
    fn refill_is_exact_for_any_time_and_rate(
        left in 0..=u64::from(u32::MAX) * WHOLE,
        passed_us in prop_oneof![0..u64::MAX / 1_000, 0_u64..1 << 34],
        per_s: u32,
        burst: u32,
    ) {
        let earned = u128::from(passed_us) * u128::from(per_s);
        let most = u128::from(burst.max(1)) * u128::from(WHOLE);
        let expected = (u128::from(left) + earned).min(most);
        prop_assert_eq!(u128::from(filled(left, passed_us, per_s, burst)), expected);
    }

    /// In any period, the packets that pass do not exceed the burst size plus the refill.
    #[test]
    fn passed_packets_never_exceed_burst_plus_refill(
        per_s in 1_u32..100_000,
        burst in 1_u32..100,
        gaps_ns in prop::collection::vec(0_u64..1_000_000, 1..300),
    ) {
        let service = service((per_s, burst), (0, 0));
        let mut rate = fresh(&service, 0);
        let (mut now_ns, mut count) = (0, 0);
        for gap in gaps_ns {
            now_ns += gap;
            count += u64::from(take(&mut rate, &service, now_ns, false).is_none());
        }
        let earned = now_ns * u64::from(per_s) / SECOND_NS;
        prop_assert!(count <= u64::from(burst) + earned);
    }

    #[test]
    fn arbitrary_bucket_state_is_clamped_to_the_burst_size(at_ns: u64, packets: u64, flows: u64, now_ns: u64, limits: [u32; 4]) {
        let [packet_rate, packet_burst, flow_rate, flow_burst] = limits;
        let service = service((packet_rate, packet_burst), (flow_rate, flow_burst));
        let mut rate = Rate { at_ns, packets, flows };
        take(&mut rate, &service, now_ns, true);
        prop_assert!(rate.packets <= most(packet_burst) && rate.flows <= most(flow_burst));
    }
}
