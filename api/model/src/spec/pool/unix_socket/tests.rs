use serde_json::{Value, json};

use super::*;
use crate::base::resource::Spec;

fn errors(spec: Value) -> Vec<String> {
    let spec: PoolSpec = serde_json::from_value(spec).unwrap();
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    errors.into_vec().into_iter().map(|error| error.pointer).collect()
}

#[test]
fn a_unix_member_is_serialized_without_address_and_port() {
    let document = json!({"path": "/run/php/fpm.sock", "weight": 1, "admin_state": "enabled"});
    let member: MemberSpec = serde_json::from_value(document.clone()).unwrap();
    assert_eq!(member, MemberSpec::unix("/run/php/fpm.sock"));
    assert_eq!((&*member.name(), &*member.endpoint()), ("fpm.sock", "unix:/run/php/fpm.sock"));
    assert_eq!(serde_json::to_value(member).unwrap(), document);
}

#[test]
fn a_member_has_a_path_or_an_address_and_port() {
    let read = |member| crate::encoding::json::read_as::<MemberSpec>(member).unwrap_err();
    assert_eq!(read(json!({})).code, "required");
    assert_eq!(read(json!({"address": "::1"})).code, "required");
    assert!(read(json!({"path": "/a", "port": 1})).message.contains("not both"));
}

#[test]
fn the_placeholder_address_is_stable() {
    assert_eq!(placeholder_address("a").to_string(), "[100::af63:dc4c:8601:ec8c]:0");
}

#[test]
fn socket_paths_must_be_absolute_and_normalized() {
    let long = format!("/{}", "a".repeat(PATH_MAX_BYTES));
    for path in ["", "a.sock", "@a", "/run/../a", "/run/./a", "/run//a", "/run/", "/a\0", &long] {
        assert_eq!(errors(json!({"members": [{"path": path}]})), ["/members/0/path"], "{path}");
    }
}

#[test]
fn names_and_paths_must_be_unique() {
    let two = |second| errors(json!({"members": [{"path": "/a/app.sock"}, second]}));
    assert_eq!(two(json!({"path": "/b/app.sock"})), ["/members/1/name"]);
    assert_eq!(two(json!({"path": "/a/app.sock", "name": "b"})), ["/members/1/path"]);
    assert_eq!(two(json!({"path": "/b/app.sock", "name": "b"})), [""; 0]);
}

#[test]
fn cgi_settings_must_match_the_protocol() {
    assert_eq!(errors(json!({"protocol": "fastcgi"})), ["/fastcgi"]);
    assert_eq!(errors(json!({"protocol": "fastcgi", "fastcgi": {}})), ["/fastcgi/root"]);
    assert_eq!(errors(json!({"protocol": "uwsgi"})), [""; 0]);
    assert_eq!(errors(json!({"uwsgi": {}, "fastcgi": {"root": "/srv"}})), ["/fastcgi", "/uwsgi"]);
    let parameters = json!({"parameters": {"A-B": "", "CONTENT_LENGTH": "1", "APP_ENV": "prod"}});
    assert_eq!(
        errors(json!({"protocol": "uwsgi", "uwsgi": parameters})),
        ["/uwsgi/parameters/A-B", "/uwsgi/parameters/CONTENT_LENGTH"]
    );
}
