use std::format;
use std::string::String;
use std::vec::Vec;

use super::NameVerdict::{Allowed, Denied, Missing};
use super::*;

fn rules(allow: &str, deny: &str, allows_missing: bool) -> NameRules {
    let list = |text: &str| text.split_whitespace().map(String::from).collect::<Vec<_>>();
    NameRules::new(&list(allow), &list(deny), allows_missing)
}

#[test]
fn wildcards_match_all_subdomains_and_deny_wins() {
    let both =
        rules("*.shop.test API.test a.b.c.d.e.f.g.h", "*.old.shop.test admin.shop.test", false);
    for name in [
        "www.shop.test",
        "Api.Test.",
        "old.shop.test",
        "x.admin.shop.test",
        "a.b.c.d.e.f.g.h",
        "1.2.3.4.5.6.7.8.9.shop.test",
    ] {
        assert_eq!(both.check(&Scanner::of_name(name)), Allowed, "{name}");
    }
    for name in [
        "shop.test",
        "myshop.test",
        "x.api.test",
        "admin.shop.test.",
        "a.b.old.shop.test",
        "test.api",
        "x.a.b.c.d.e.f.g.h",
    ] {
        assert_eq!(both.check(&Scanner::of_name(name)), Denied, "{name}");
    }
    assert_eq!(both.check(&Scanner::of_name("")), Missing);
    let deny_only = rules("", "a.test", true);
    assert_eq!(
        ["a.test", "b.test", ""].map(|it| deny_only.check(&Scanner::of_name(it))),
        [Denied, Allowed, Allowed]
    );
}

#[test]
fn the_host_is_found_wherever_the_stream_is_split() {
    for (stream, expected) in [
        ("GET / HTTP/1.1\r\nHost: a.test\r\n", Allowed),
        ("\r\nVERSION-CONTROL / HTTP/1.1\r\nHost: a.test\r\n", Allowed),
        ("OPTIONS * HTTP/1.0\nAccept: */*\nhOST:\tA.test:8080\n", Allowed),
        ("GET /host:a.test HTTP/1.1\r\nX-Host: a.test\r\nHost: b.test\r\n", Denied),
        ("POST / HTTP/1.0\r\n\r\nHost: a.test\r\n", Missing),
        ("GET http://b.test/ HTTP/1.1\r\nHost: a.test\r\n", Missing),
        ("GET / HTTP/1.1\r\nHost: \r\n", Missing),
        ("PRI * HTTP/2.0\r\n", Missing),
        ("SSH-2.0", Missing),
        ("\x16\x04\x01\0\x10", Missing),
    ] {
        for split in 0..stream.len() {
            let mut scanner = Scanner::default();
            scanner.read(&stream.as_bytes()[..split]);
            scanner.read(stream.as_bytes());
            assert_eq!(
                (scanner.is_done(), rules("a.test", "", false).check(&scanner)),
                (true, expected),
                "{stream:?}"
            );
        }
    }
}

#[test]
fn an_endless_request_line_has_no_name() {
    let mut scanner = Scanner::default();
    scanner.read(format!("GET /{}", "a".repeat(SCAN_MAX_BYTES as usize)).as_bytes());
    assert_eq!((scanner.is_done(), rules("", "", false).check(&scanner)), (true, Missing));
}
