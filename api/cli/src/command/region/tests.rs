use super::*;

#[test]
fn only_lists_that_change_are_sent() {
    let cidr = |text: &str| text.parse::<Cidr>().unwrap();
    let before = RegionSpec::new(vec![cidr("192.0.2.0/24")]);
    let mut after = before.clone();
    after.add(cidr("203.0.113.7"), Some(5));
    let expected =
        json!({ "spec": { "temporary": [{ "cidr": "203.0.113.7/32", "until_ms": 5 }] } });
    assert_eq!(patch(&before, &after), expected);
    assert_eq!(patch(&after, &after), json!({ "spec": {} }));
    let empty = RegionSpec::default();
    assert_eq!(patch(&before, &empty), json!({ "spec": { "cidrs": [] } }));
}

#[test]
fn network_inside_a_larger_network_cannot_be_removed() {
    let cidr = |text: &str| text.parse::<Cidr>().unwrap();
    let mut region = RegionSpec::new(vec![cidr("192.0.2.0/24"), cidr("192.0.2.7")]);
    let why = remove_network(&mut region, cidr("192.0.2.7")).unwrap_err();
    assert!(why.contains("part of 192.0.2.0/24"), "{why}");
    assert_eq!(
        remove_network(&mut region, cidr("203.0.113.7")),
        Ok(false),
        "it is not there anyway"
    );
    assert_eq!(remove_network(&mut region, cidr("192.0.2.0/24")), Ok(true));
    assert_eq!(region, RegionSpec::default());
}
