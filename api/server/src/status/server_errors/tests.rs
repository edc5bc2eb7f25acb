use ballast_model::status::VirtualServerStatus;

use super::*;
use crate::status::tests::report;

/// The problem with these numbers of errors and responses on nodes `a` and `b`.
fn message(counts: [(u64, u64); 2]) -> Option<String> {
    let mut nodes = [report("a", 1), report("b", 2)];
    for (node, (recent_5xx_count, recent_response_count)) in nodes.iter_mut().zip(counts) {
        node.status.as_mut().unwrap().virtual_servers.push(VirtualServerStatus {
            name: "shop".to_owned(),
            recent_5xx_count,
            recent_response_count,
            ..VirtualServerStatus::default()
        });
    }
    problems(&Config::default(), &nodes).pop().map(|problem| problem.message)
}

#[test]
fn a_virtual_server_is_reported_if_nearly_all_of_enough_responses_fail() {
    assert!(message([(5, 5), (5, 5)]).unwrap().contains("10 of the last 10 responses were"));
    assert!(message([(90, 100), (0, 0)]).unwrap().contains("90 of the last 100 responses were"));
    assert!(message([(50, 50), (0, 900)]).unwrap().contains("50 responses on a were"));
    assert_eq!(message([(89, 100), (89, 100)]), None);
    assert_eq!(message([(4, 4), (5, 5)]), None);
}
