use serde_json::json;

use super::*;

#[test]
fn a_reason_keeps_the_wire_format_of_older_nodes() {
    let old = json!({ "answer": "no_quorum", "why": "b is down" });
    let Answer::NoQuorum(reason) = serde_json::from_value(old).unwrap() else {
        panic!("wrong variant")
    };
    assert_eq!(Message::from(reason), Message::verbatim("b is down"));

    let message = ProposeError::Stopped.to_message();
    let sent = serde_json::to_value(Answer::QuorumAtRisk(message.clone().into())).unwrap();
    assert_eq!(sent["answer"], "quorum_at_risk");
    assert_eq!(sent["why"], message.text);
    let Answer::QuorumAtRisk(reason) = serde_json::from_value(sent).unwrap() else {
        panic!("wrong variant")
    };
    assert_eq!(Message::from(reason), message);
}
