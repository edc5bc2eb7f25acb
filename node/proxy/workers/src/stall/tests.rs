use super::*;

#[test]
fn proc_stat_and_schedstat_are_parsed() {
    let state = |stat: &str| ThreadState::parse(stat, "1500000 203927 12\n");
    let used = Duration::from_micros(1_500);
    for (letter, is_ready) in [("R", true), ("D", true), ("S", false), ("t", false)] {
        let stat = format!("4711 (worker-0 (a) b) {letter} 1 4711 4711 0 -1 4194304 99\n");
        assert_eq!(state(&stat), Some(ThreadState { is_ready, used }), "{letter}");
    }
    assert_eq!(state(""), None);
    assert_eq!(ThreadState::parse("1 (a) R 1", ""), None);
}

#[test]
fn state_is_read_for_threads_of_this_process() {
    let own = rustix::thread::gettid().as_raw_nonzero().get();
    let state = ThreadState::of(own).expect("the kernel tells of its threads");
    assert!(state.is_ready, "it runs");
    assert_eq!(ThreadState::of(i32::MAX), None);
}

#[test]
fn blocking_increases_the_sleep_count() {
    let before = sleep_count();
    let (_sender, nothing) = std::sync::mpsc::sync_channel::<()>(1);
    assert!(nothing.recv_timeout(Duration::from_millis(1)).is_err());
    assert!(sleep_count() > before);
}
