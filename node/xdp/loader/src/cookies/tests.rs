use super::*;

fn judge(switch: &mut CookieSwitch, half_open: u64, cookies_per_s: u64, now_ms: u64) -> bool {
    let seen = Unanswered { half_open, cookies_per_s };
    switch.judge(SynCookies::Auto, 1_000, seen, now_ms)
}

#[test]
fn syn_flood_enables_cookies_until_the_cooldown_ends() {
    let mut switch = CookieSwitch::default();
    assert!(!judge(&mut switch, 1_000, 0, 0));
    assert!(judge(&mut switch, 1_001, 0, 100));
    assert!(judge(&mut switch, 0, 5_000, 60_000), "the flood goes on, though nothing is half open");
    assert!(judge(&mut switch, 0, 10, 100_000));
    assert!(judge(&mut switch, 0, 0, 129_999));
    assert!(!judge(&mut switch, 0, 0, 130_000));
}

#[test]
fn cooldown_restarts_after_each_wave() {
    let mut switch = CookieSwitch::default();
    assert!(judge(&mut switch, 2_000, 0, 0));
    assert!(judge(&mut switch, 10, 0, 1_000));
    assert!(judge(&mut switch, 10, 100, 20_000));
    assert!(judge(&mut switch, 10, 0, 31_000));
    assert!(judge(&mut switch, 10, 0, 60_999));
    assert!(!judge(&mut switch, 10, 0, 61_000));
}

#[test]
fn always_and_never_policies_ignore_the_load() {
    let mut switch = CookieSwitch::default();
    let flood = Unanswered { half_open: 1 << 40, cookies_per_s: u64::MAX };
    assert!(switch.judge(SynCookies::Always, 1_000, Unanswered::default(), 0));
    assert!(!switch.judge(SynCookies::Never, 1_000, flood, 0));
}
