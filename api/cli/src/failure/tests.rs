use ballast_model::validate::FieldError;
use ballast_model::{Kind, ResourceRef};

use super::*;

fn rendered(problem: Problem) -> String {
    let problem = Problem { request_id: "r-1".to_owned(), ..problem };
    Failure::from(ClientError::from(problem)).render()
}

#[test]
fn every_fault_of_an_input_is_shown_with_its_pointer() {
    let fault = |pointer: &str, message: &str, resource: Option<ResourceRef>| FieldError {
        pointer: pointer.to_owned(),
        code: "out_of_range".to_owned(),
        message: message.to_owned(),
        message_key: None,
        resource,
    };
    let web = ResourceRef { kind: Kind::Pool, name: "web".to_owned() };
    let problem = Problem::invalid(vec![
        fault("/spec/members/0/weight", "is 300; the range is 0 to 256", Some(web)),
        fault("/monitors", "is \x1b[2J", None),
    ]);
    insta::assert_snapshot!(rendered(problem), @r"
    ballastctl: Validation failed: 2 fields are invalid
      pools/web /spec/members/0/weight: is 300; the range is 0 to 256 (out_of_range)
      /monitors: is \u{1b}[2J (out_of_range)
      code: invalid (422), request r-1
    ");
}

#[test]
fn referrers_are_listed() {
    let referrer = ResourceRef { kind: Kind::VirtualServer, name: "shop".to_owned() };
    let problem = Problem {
        referrers: vec![referrer],
        ..Problem::new(409, "referenced", "The resource is in use", "pools/web is in use by …")
    };
    insta::assert_snapshot!(rendered(problem), @"
    ballastctl: The resource is in use: pools/web is in use by …
      used by virtual-servers/shop
      code: referenced (409), request r-1
      hint: first update or delete the resources that use it
    ");
}

#[test]
fn what_to_do_next_is_said() {
    for (status, code, next) in [
        (401, "unauthenticated", "ballastctl login"),
        (401, "credentials_invalid", "username and password"),
        (403, "forbidden", "role"),
        (404, "not_found", "ballastctl get"),
        (412, "revision_mismatch", "fetch the current version"),
        (503, "no_quorum", "nodes keep serving"),
        (504, "outcome_unknown", "before you retry"),
    ] {
        let said = rendered(Problem::new(status, code, "Title", "detail"));
        assert!(said.contains(&format!("code: {code} ({status}), request r-1")), "{said}");
        let last = said.lines().last().unwrap();
        assert!(last.starts_with("  hint: ") && last.contains(next), "{said}");
    }
    let said = rendered(Problem::new(418, "teapot", "A teapot", "short and stout"));
    assert!(!said.contains("hint:"), "{said}");
}

#[test]
fn exit_codes_tell_refusals_from_mistakes_on_the_command_line() {
    let problem = Problem::new(422, "invalid", "t", "d");
    assert_eq!(Failure::from(ClientError::from(problem)).exit_code(), 1);
    assert_eq!(Failure::from(ClientError::Settings("x".to_owned())).exit_code(), 2);
    assert_eq!(Failure::Usage("x".to_owned()).exit_code(), 2);
    assert_eq!(Failure::Unfinished("x".to_owned()).exit_code(), 1);
    let closed = io::Error::from(io::ErrorKind::BrokenPipe);
    assert!(Failure::Output(closed).is_closed_pipe());
}

#[test]
fn a_single_invalid_field_is_printed_once() {
    let (pointer, code) = ("/spec".to_owned(), "required".to_owned());
    let error = FieldError {
        pointer,
        code,
        message: "is missing".to_owned(),
        message_key: None,
        resource: None,
    };
    assert_eq!(rendered(Problem::invalid(vec![error])).matches("is missing").count(), 1);
}

#[test]
fn an_unknown_path_is_recognized_by_its_key_or_from_a_released_node() {
    let keyed =
        ballast_model::Message::new("api.unknown_path", "any wording".to_owned(), Vec::new());
    for detail in [keyed, "there is no path /api/v1/connections".into()] {
        assert!(rendered(Problem::new(404, "not_found", "Title", detail)).contains("too old"));
    }
}

#[test]
fn changed_resources_are_not_called_users() {
    let referrers = vec![ResourceRef { kind: Kind::Pool, name: "web".to_owned() }];
    let said =
        rendered(Problem { referrers, ..Problem::new(412, "configuration_changed", "T", "d") });
    assert!(said.contains("\n  changed: pools/web\n"), "{said}");
}

#[test]
fn a_title_that_the_detail_repeats_is_left_out() {
    let detail = "change 9 is not awaiting confirmation";
    let said =
        rendered(Problem::new(404, "not_waiting", "Change is not awaiting confirmation", detail));
    assert!(said.starts_with(&format!("ballastctl: {detail}\n")), "{said}");
}
