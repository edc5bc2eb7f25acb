use serde_json::json;

use super::*;

#[test]
fn a_socket_counts_for_every_member_that_it_may_lead_to() {
    let at = |address: &str| address.parse::<SocketAddr>().unwrap();
    let members = [
        ("web", "a", at("10.0.0.1:80")),
        ("db", "a", at("10.0.0.1:5432")),
        ("copy", "a", at("10.0.0.1:5432")),
        ("ports", "b", at("10.0.0.2:80")),
    ];
    let remotes = ["10.0.0.1:5432", "10.0.0.1:5432", "10.0.0.2:9000", "10.0.0.3:80"].map(at);
    let mut carried = Carried::uncounted(OldProcess::default());
    carried.count_sockets(&members, remotes.into_iter());
    let expected = json!({"copy": {"a": 2}, "db": {"a": 2}, "ports": {"b": 1}});
    assert_eq!(json!(carried.in_flight), expected);
}
