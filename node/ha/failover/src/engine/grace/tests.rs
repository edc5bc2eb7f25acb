use super::*;

fn addresses(texts: &[&str]) -> Vec<IpAddr> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

const START: Time = Time(1_000_000);

/// Numbers begin at 1.
const NO_DEVICE: u32 = 0;

#[test]
fn addresses_of_both_families_stay_for_a_moment() {
    let (v4, v6) = (addresses(&["192.0.2.100"]), addresses(&["2001:db8::100"]));
    let mut grace = Grace::default();
    grace.keep(&[NO_DEVICE], &v4, START);
    grace.keep(&[NO_DEVICE], &v6, START);
    assert_eq!(grace.kept(), [v4.clone(), v6.clone()].concat());
    // Neighbours would get two answers.
    let end = START + LINGER_MIN_TIME;
    assert_eq!(grace.deadline(), Some(end));
    assert!(grace.expire(Time(end.0 - 1)).is_empty());
    assert_eq!(grace.expire(end), [v4, v6].concat());
    assert!(grace.expire(end).is_empty() && grace.deadline().is_none());
}

#[test]
fn who_ends_keeps_nothing() {
    let kept = addresses(&["192.0.2.100"]);
    let mut grace = Grace::default();
    grace.keep(&[NO_DEVICE], &kept, START);
    assert_eq!(grace.end(), kept);
    assert!(grace.kept().is_empty() && grace.deadline().is_none());
}
