use super::*;

#[test]
fn an_address_is_lost_when_another_node_has_it_or_it_stays_missing() {
    let (address, start) = (IpAddr::from([192, 0, 2, 1]), Instant::now());
    let mut tracker = Tracker::default();
    // The second, whether it has another owner (none: not configured), whether it is here, and whether it is cut.
    let steps = [
        (0, Some(true), false, false),
        (1, Some(false), true, false),
        // A link flap.
        (2, Some(false), false, false),
        (11, Some(false), false, false),
        (12, Some(false), true, false),
        // A planned move: it stays here during the handover.
        (13, Some(true), true, false),
        (14, Some(true), false, true),
        (30, Some(true), false, false),
        // An outage, then the group is deleted.
        (31, Some(false), true, false),
        (32, Some(false), false, false),
        (42, Some(false), false, true),
        (43, Some(false), true, false),
        (44, None, false, false),
        (54, None, false, true),
    ];
    for (second, is_elsewhere, is_here, is_cut) in steps {
        let floating = is_elsewhere.map(|it| (address, it)).into_iter().collect();
        let present = is_here.then_some(address).into_iter().collect();
        let lost = tracker.update(&floating, &present, start + Duration::from_secs(second));
        assert_eq!(lost.contains(&address), is_cut, "at {second} s");
    }
    assert!(tracker.0.is_empty());
}
