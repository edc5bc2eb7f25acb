use super::*;

/// Two sessions on a virtual clock.
struct Pair {
    ends: [Session; 2],
    now_us: u64,
}

impl Pair {
    fn up() -> Self {
        let mut pair =
            Self { ends: [1, 2].map(|it| Session::new(BfdSettings::default(), it)), now_us: 0 };
        pair.run(1_000, [true; 2]);
        assert_eq!(pair.states(), [BfdState::Up; 2]);
        pair
    }

    /// Returns how many packets the first end has sent.
    fn run(&mut self, duration_ms: u64, delivers_from: [bool; 2]) -> u32 {
        let mut sent_count = 0;
        for step in 0..duration_ms {
            self.now_us += 1_000;
            for from in [0, 1] {
                while let Some(packet) = self.ends[from].poll(self.now_us, step as u8) {
                    sent_count += u32::from(from == 0);
                    if delivers_from[from] {
                        self.ends[1 - from].receive(&packet.encode(), self.now_us).unwrap();
                    }
                }
            }
        }
        sent_count
    }

    fn states(&self) -> [BfdState; 2] {
        self.ends.each_ref().map(Session::state)
    }

    fn failure_counts(&self) -> [u64; 2] {
        self.ends.each_ref().map(Session::failure_count)
    }
}

#[test]
fn a_one_way_failure_takes_both_ends_down_within_the_detection_time() {
    let mut pair = Pair::up();
    assert!((100..=134).contains(&pair.run(10_000, [true; 2])));
    pair.run(199, [false, true]);
    assert_eq!(pair.states(), [BfdState::Up; 2]);
    pair.run(102, [false, true]);
    assert_eq!(pair.failure_counts(), [1, 1]);
    assert!(pair.run(10_000, [false; 2]) <= 15, "a session that is down sends slowly");
    pair.run(2_000, [true; 2]);
    assert_eq!(pair.states(), [BfdState::Up; 2]);
}

#[test]
fn changing_the_interval_keeps_the_session_up() {
    let mut pair = Pair::up();
    for (interval_ms, expected) in [(2_000, 5..=7), (20, 100..=134)] {
        pair.ends[0].configure(BfdSettings { interval_ms, ..BfdSettings::default() });
        pair.run(10_000, [true; 2]);
        assert!(expected.contains(&pair.run(10_000, [true; 2])), "{interval_ms}");
    }
    assert_eq!((pair.states(), pair.failure_counts()), ([BfdState::Up; 2], [0, 0]));
}

#[test]
fn an_administrative_shutdown_is_not_a_failure() {
    let mut pair = Pair::up();
    pair.ends[0].shut_down();
    pair.run(5_000, [true; 2]);
    assert_eq!(
        (pair.states(), pair.failure_counts()),
        ([BfdState::AdminDown, BfdState::Down], [0, 0])
    );
}

#[test]
fn invalid_packets_are_discarded_without_any_effect() {
    let Pair { ends: [mut session, router], now_us } = Pair::up();
    let (valid, before) = (router.packet().encode(), session.clone());
    for (at, byte, expected) in [
        (0, 0x40, Discard::Malformed),
        (1, 0xc1, Discard::Malformed),
        (1, 0xc4, Discard::Authenticated),
        (2, 0, Discard::Malformed),
        (3, 23, Discard::Malformed),
        (3, 25, Discard::Malformed),
        (7, 0, Discard::Malformed),
        (11, 0, Discard::Malformed),
        (11, 9, Discard::UnknownSession),
    ] {
        let mut bytes = valid;
        bytes[at] = byte;
        assert_eq!(session.receive(&bytes, now_us), Err(expected), "byte {at}");
    }
    assert_eq!(session.receive(&valid[..23], now_us), Err(Discard::Malformed));
    assert_eq!(session, before);
}
