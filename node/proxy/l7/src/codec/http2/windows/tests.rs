use super::*;

const FAR_US: u64 = 100_000;
const USUAL: u64 = USUAL_BYTES as u64;

/// Windows of a connection to a client at that distance.
fn windows(lent: &Rc<Lent>, round_trip_us: u64) -> Windows {
    let mut windows = Windows::new(lent, 1_000);
    windows.confirmed(1_000 + round_trip_us);
    windows
}

/// A client that sends what its window lets it once in a round trip, or `bytes_per_s` if that is less, and
/// is told of new windows at once; what they are after `mib` MiB.
fn upload(windows: &mut Windows, round_trip_us: u64, bytes_per_s: u64, mib: u64) -> u32 {
    let (mut now_us, mut taken_bytes) = (1_000 + round_trip_us, windows.next_bytes);
    let end_bytes = taken_bytes + mib * 1024 * 1024;
    while taken_bytes < end_bytes {
        if let Some(bytes) = windows.fitting(1, taken_bytes, || now_us) {
            windows.told(bytes);
        }
        let window_bytes = u64::from(windows.bytes);
        taken_bytes += window_bytes;
        now_us += round_trip_us.max(window_bytes * 1_000_000 / bytes_per_s);
    }
    windows.bytes
}

#[test]
fn who_is_far_away_may_send_more_ahead_as_far_as_that_is_of_use() {
    let lent = Rc::default();
    let fast = 1_000_000_000;
    assert_eq!(upload(&mut windows(&lent, FAR_US), FAR_US, fast, 20), UPLOADS_MAX_BYTES);
    // 400 KB are under way.
    assert_eq!(upload(&mut windows(&lent, FAR_US), FAR_US, 4_000_000, 20), 4 * USUAL_BYTES);
    assert_eq!(upload(&mut windows(&lent, FAR_US), FAR_US, 1_000_000, 20), USUAL_BYTES);
    assert_eq!(upload(&mut windows(&lent, 1_000), 1_000, fast, 20), USUAL_BYTES, "it is close");
    assert_eq!(lent.0.get(), 0, "all is given back");
}

#[test]
fn uploads_share_what_there_is_and_the_next_begins_anew() {
    let lent = Rc::default();
    let mut windows = windows(&lent, FAR_US);
    upload(&mut windows, FAR_US, 1_000_000_000, 20);
    let mut taken_bytes = windows.next_bytes - 1;
    for (open_count, bytes) in [(2, 2_048), (5, 819), (16, 256), (17, 64), (9, 64), (8, 256)] {
        if let Some(fitting) = windows.fitting(open_count, taken_bytes, || 0) {
            windows.told(fitting);
        }
        assert_eq!(windows.bytes / 1024, bytes, "{open_count}");
    }
    assert_eq!(lent.0.get(), 0);
    upload(&mut windows, FAR_US, 1_000_000_000, 20);
    assert!(lent.0.get() > 0);
    taken_bytes = windows.next_bytes;
    assert_eq!(windows.fitting(0, taken_bytes, || 0), Some(USUAL_BYTES));
    windows.told(USUAL_BYTES);
    assert_eq!(lent.0.get(), 0);
}

#[test]
fn a_worker_lends_no_more_than_it_may() {
    let lent = Rc::default();
    let mut all: Vec<_> = (0..100).map(|_| windows(&lent, FAR_US)).collect();
    let mut wide_count = 0;
    for windows in &mut all {
        upload(windows, FAR_US, 1_000_000_000, 20);
        wide_count += usize::from(windows.are_wide());
        assert!(lent.0.get() <= WORKER_MAX_BYTES);
    }
    assert!((8..100).contains(&wide_count), "{wide_count}");
    drop(all);
    assert_eq!(lent.0.get(), 0);
}

#[test]
fn wide_windows_that_are_of_no_use_are_taken_back() {
    let lent = Rc::default();
    let mut windows = windows(&lent, FAR_US);
    upload(&mut windows, FAR_US, 1_000_000_000, 20);
    let taken_bytes = windows.next_bytes - 1;
    windows.rest(taken_bytes);
    assert_eq!(windows.fitting(1, taken_bytes, || 0), None, "much was taken before");
    windows.rest(taken_bytes + USUAL - 1);
    assert_eq!(windows.fitting(1, taken_bytes + USUAL - 1, || 0), Some(USUAL_BYTES));
}
