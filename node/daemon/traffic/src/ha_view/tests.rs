use super::*;

#[test]
fn watched_time_restarts_after_the_machine_was_paused() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let mut watch = Watch::new(start);
    for ms in (100..=600).step_by(100) {
        assert_eq!(watch.look(at(ms)), Duration::from_millis(ms));
    }
    assert_eq!(watch.look(at(60_000)), Duration::ZERO);
    assert_eq!(watch.look(at(60_100)), Duration::from_millis(100));
}
