use serde_json::json;

use super::*;

#[test]
fn the_key_holds_every_value_of_the_text() {
    let name = "a {b}";
    let cause = message!("inner", "is {value}", value = 2 + 1);
    let message = message!("outer", "{name:?} {cause}", name, cause = &cause);
    let nested =
        json!({ "text": "is 3", "key": { "id": "inner", "parameters": { "value": "3" } } });
    assert_eq!(
        serde_json::to_value(message).unwrap(),
        json!({
            "text": "\"a {b}\" is 3",
            "key": { "id": "outer", "parameters": { "name": "a {b}", "cause": nested } },
        })
    );
}

#[test]
fn resources_are_found_at_any_depth_and_never_by_their_text() {
    let users = [Message::resource(Kind::VirtualServer, "shop"), Message::verbatim("pool blog")];
    let message = message!("used", "is used by {users}", users = Message::list(users));
    assert_eq!(message.text, "is used by virtual server shop, pool blog");
    let shop = ResourceRef { kind: Kind::VirtualServer, name: "shop".to_owned() };
    assert_eq!(message.resources(), [shop]);
}

#[test]
fn a_refused_connection_has_a_key_and_other_errors_keep_their_text() {
    let refused = std::io::Error::from_raw_os_error(111);
    let message = Message::io(&refused);
    assert_eq!((message.id(), message.text.clone()), (Some("io.refused"), refused.to_string()));
    assert_eq!(Message::io(&std::io::Error::other("odd")), Message::verbatim("odd"));
}
