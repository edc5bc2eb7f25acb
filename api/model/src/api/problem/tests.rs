use super::*;
use crate::base::kind::Kind;
use crate::message;

fn error(pointer: &str, name: &str) -> FieldError {
    let owner = Message::resource(Kind::VirtualServer, name);
    FieldError::new(pointer, "conflict", message!("test.taken", "is used by {owner}", owner))
}

#[test]
fn the_detail_summarizes_the_errors() {
    let detail = |errors| Problem::invalid(errors).detail;
    assert_eq!(
        detail(vec![error("/spec/port", "shop")]),
        "/spec/port is used by virtual server shop"
    );
    assert_eq!(detail(vec![error("", "shop")]), "is used by virtual server shop");
    let errors = vec![error("/a", "shop"), error("/b", "shop")];
    assert_eq!(detail(errors.clone()), "2 fields are invalid");
    let unsupported = Problem::from(Rejection::NotUnderstood { errors });
    assert_eq!(unsupported.detail, "2 fields are not supported by all nodes yet");
}

#[test]
fn a_redacted_error_leaves_nothing_in_the_detail_or_its_key() {
    let mut problem = Problem::invalid(vec![error("/spec/port", "hidden")]);
    assert_eq!(problem.to_message().resources().len(), 1);
    problem.errors[0].set_message(message!("test.in_use", "is in use"));
    problem.summarize_errors();
    assert_eq!(problem.detail, "/spec/port is in use");
    assert!(!serde_json::to_string(&problem).unwrap().contains("hidden"));
}

#[test]
fn the_key_of_a_rejection_names_its_resources() {
    let named = |kind, name: &str| ResourceRef { kind, name: name.to_owned() };
    let (pool, server) = (named(Kind::Pool, "web"), named(Kind::VirtualServer, "shop"));
    let problem = Problem::from(Rejection::Referenced {
        resource: pool.clone(),
        referrers: vec![server.clone()],
    });
    assert_eq!(problem.detail, "pool web is in use by virtual server shop");
    let resources = problem.to_message().resources();
    assert!(resources.contains(&pool) && resources.contains(&server), "{resources:?}");
}
