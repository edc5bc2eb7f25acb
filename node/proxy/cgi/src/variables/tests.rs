use ballast_http::{Method, RequestHead};
use serde_json::json;

use super::*;

fn request(head: &RequestHead) -> Request<'_> {
    Request {
        head,
        original_target: b"/original?a=1",
        body_bytes: 5,
        client: "[::ffff:192.0.2.7]:4000".parse().unwrap(),
        server: "192.0.2.1:443".parse().unwrap(),
        is_secure: true,
        protocol: "HTTP/2.0",
        overrides: &[],
        fastcgi: None,
        is_health_check: false,
    }
}

fn lines(variables: Result<Variables<'_>, Refusal>, prefix: &str) -> Vec<String> {
    let variables = variables.unwrap();
    let lines = variables.iter().map(|(name, value)| [name, value].join(&b'='));
    lines.map(|line| String::from_utf8(line).unwrap()).filter(|it| it.starts_with(prefix)).collect()
}

fn php() -> FastCgiSettings {
    let settings =
        json!({"root": "/srv/", "ping_path": "/ping", "parameters": {"APP_ENV": "prod"}});
    serde_json::from_value(settings).unwrap()
}

#[test]
fn a_request_is_described_by_the_usual_variables() {
    let mut head = RequestHead::new(Method::POST, "Shop.example:8443", "/a.php/b%20c?d=%20");
    head.headers.append("Content-Type", "text/plain");
    let expected = [
        "APP_ENV=prod",
        "CONTENT_LENGTH=5",
        "CONTENT_TYPE=text/plain",
        "DOCUMENT_ROOT=/srv",
        "DOCUMENT_URI=/a.php/b c",
        "GATEWAY_INTERFACE=CGI/1.1",
        "HTTPS=on",
        "HTTP_HOST=Shop.example:8443",
        "PATH_INFO=/b c",
        "QUERY_STRING=d=%20",
        "REDIRECT_STATUS=200",
        "REMOTE_ADDR=192.0.2.7",
        "REMOTE_PORT=4000",
        "REQUEST_METHOD=POST",
        "REQUEST_SCHEME=https",
        "REQUEST_URI=/original?a=1",
        "SCRIPT_FILENAME=/srv/a.php",
        "SCRIPT_NAME=/a.php",
        "SERVER_ADDR=192.0.2.1",
        "SERVER_NAME=shop.example",
        "SERVER_PORT=443",
        "SERVER_PROTOCOL=HTTP/2.0",
        "SERVER_SOFTWARE=Ballast",
    ];
    assert_eq!(lines(for_fastcgi(&php(), &request(&head)), ""), expected);
}

#[test]
fn ambiguous_headers_are_dropped_and_repeated_ones_joined() {
    let mut head = RequestHead::new(Method::GET, "[::1]", "/");
    for (name, value) in [
        ("X_User", "root"),
        ("X.User", "root"),
        ("X-User", "ann"),
        ("pRoxy", "http://192.0.2.9"),
        ("Cookie", "a=1"),
        ("cookie", "b=2"),
        ("Accept", "a"),
        ("Accept", "b"),
    ] {
        head.headers.append(name, value);
    }
    let expected =
        ["HTTP_ACCEPT=a, b", "HTTP_COOKIE=a=1; b=2", "HTTP_HOST=[::1]", "HTTP_X_USER=ann"];
    assert_eq!(lines(for_uwsgi(None, &request(&head)), "HTTP_"), expected);
}

#[test]
fn filters_override_every_variable() {
    let head = RequestHead::new(Method::GET, "a", "/a.php");
    let overrides = [("DOCUMENT_ROOT", b"/other".to_vec()), ("APP_ENV", b"test".to_vec())];
    let request = Request { overrides: &overrides, ..request(&head) };
    assert_eq!(lines(for_fastcgi(&php(), &request), "SCRIPT_F"), ["SCRIPT_FILENAME=/other/a.php"]);
    assert_eq!(lines(for_fastcgi(&php(), &request), "APP"), ["APP_ENV=test"]);
}

#[test]
fn only_health_checks_reach_the_ping_path() {
    let head = RequestHead::new(Method::GET, "a", "/ping");
    assert_eq!(for_fastcgi(&php(), &request(&head)).unwrap_err(), Refusal::NoScript);
    let check = Request { is_health_check: true, ..request(&head) };
    assert_eq!(lines(for_fastcgi(&php(), &check), "SCRIPT_N"), ["SCRIPT_NAME=/ping"]);
}

#[test]
fn the_mount_path_is_removed_at_a_segment_boundary() {
    let settings = serde_json::from_value(json!({"script_name": "/app"})).unwrap();
    for (target, expected) in [("/app/a%20b", "/a b"), ("/app", ""), ("/apple", "/apple")] {
        let head = RequestHead::new(Method::GET, "a", target);
        let found = lines(for_uwsgi(Some(&settings), &request(&head)), "PATH_INFO");
        assert_eq!(found, [format!("PATH_INFO={expected}")]);
    }
}

#[test]
fn the_script_prefix_is_part_of_the_name_but_not_of_the_file_or_the_ping() {
    let mut settings = php();
    settings.script_prefix = Some("/blog".to_owned());
    let head = RequestHead::new(Method::GET, "a.test", "/sub/");
    assert_eq!(
        lines(for_fastcgi(&settings, &request(&head)), "SCRIPT_"),
        ["SCRIPT_FILENAME=/srv/sub/index.php", "SCRIPT_NAME=/blog/sub/index.php"]
    );
    let head = RequestHead::new(Method::GET, "a.test", "/ping");
    let check = Request { is_health_check: true, ..request(&head) };
    assert_eq!(lines(for_fastcgi(&settings, &check), "SCRIPT_NAME"), ["SCRIPT_NAME=/ping"]);
}
