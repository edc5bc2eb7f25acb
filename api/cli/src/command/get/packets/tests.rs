use serde_json::json;

use super::*;

#[test]
fn kernel_counters_are_shown_per_node() {
    let packets = json!({
        "name": "dns", "served_by": "kernel", "packets_in": 12, "bytes_in": 900, "flows": 7, "open_flows": 2,
        "drops": { "denied": 5, "no_port": 0 },
        "members": [{ "pool": "dns", "member": "m1", "packets_in": 12 }],
    });
    let status = json!({ "nodes": [
        { "node": "lb1", "listeners": [], "packets": packets },
        { "node": "lb2", "error": "no answer" },
    ] });
    let text = render(&status, false);
    let lines: Vec<Vec<&str>> =
        text.lines().map(|line| line.split_whitespace().collect()).collect();
    assert!(lines.contains(&vec!["lb1", "kernel", "12", "900", "7", "2", "denied", "5"]), "{text}");
    assert!(lines.contains(&vec!["lb1", "dns/m1", "12", "0", "0", "0", "-"]), "{text}");
    assert!(text.contains("Pool totals"), "{text}");
    assert_eq!(render(&json!({ "nodes": [{ "node": "lb1" }] }), false), "");
    assert_eq!(render(&Value::Null, false), "");
}
