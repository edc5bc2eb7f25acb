use ballast_model::PoolSpec;
use serde_json::json;

use super::*;

/// The API returns every field, so those that are not displayed must not break deserialization.
#[test]
fn views_ignore_fields_that_are_not_displayed() {
    let member = MemberSpec::new(([10, 0, 0, 1], 8080).into());
    let spec = PoolSpec { members: vec![member.clone()], ..PoolSpec::default() };
    let told = json!({
        "name": "web", "uid": "u", "revision": 1, "created_at_ms": 1, "updated_at_ms": 1, "spec": spec,
    });
    let read: Resource<PoolView> = serde_json::from_value(told).unwrap();
    assert_eq!(read.spec, PoolView { members: vec![member], ..PoolView::default() });

    let mut spec = VirtualServerSpec::new(Protocol::Https, "192.0.2.1:443".parse().unwrap(), "web");
    spec.port_ranges = vec!["8000-8010".parse().unwrap()];
    let read: ServerView = serde_json::from_value(json!(spec)).unwrap();
    let spans: Vec<_> = read.listener_spans().iter().map(ToString::to_string).collect();
    assert_eq!(spans, ["192.0.2.1:443", "192.0.2.1:8000-8010"]);
}
