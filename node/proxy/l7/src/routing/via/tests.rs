use super::*;
use crate::codec::http1::scanner::HeadScanner;
use crate::codec::request::{ParsedRequest, RequestLimits};

pub(crate) fn passage(uid: &str, is_told: bool) -> Passage {
    let name = ViaName::new(uid);
    Passage { name, pool: digest(0, b"pool"), version: b"1.1 ", is_told }
}

/// The field lines of a request, understood.
fn with_fields<T>(lines: &str, use_them: impl FnOnce(&[u8], &[Field]) -> T) -> T {
    let text = format!("GET / HTTP/1.1\r\nHost: a\r\n{lines}\r\n");
    assert!(HeadScanner::default().advance(text.as_bytes()).is_ok());
    let limits =
        RequestLimits { header_max_count: 64, uri_max_bytes: 1_000, body_max_bytes: u64::MAX };
    let mut fields = Vec::new();
    ParsedRequest::parse(text.as_bytes(), lines.lines().count() + 1, &limits, &mut fields).unwrap();
    use_them(text.as_bytes(), &fields)
}

/// What is written for a request with those lines that asks for that target.
fn written(passage: &Passage, lines: &str, target: &str) -> String {
    with_fields(lines, |raw, fields| {
        let mut output = Headers::new();
        let marks = passage.field(|_| false).unwrap();
        passage.add_to(
            &mut output,
            marks,
            &passage.pseudonym(b"GET", target.as_bytes(), b"a"),
            Some(HeadersRef { bytes: raw, fields }),
        );
        String::from_utf8(output.lines().to_vec()).unwrap()
    })
}

fn is_loop(passage: &Passage, lines: &str, target: &str) -> bool {
    let pseudonym = passage.pseudonym(b"GET", target.as_bytes(), b"a");
    with_fields(lines, |raw, fields| {
        super::is_loop(&pseudonym, false, HeadersRef { bytes: raw, fields })
    })
}

/// Whether one with content is.
fn is_loop_of_content(passage: &Passage, lines: &str) -> bool {
    let pseudonym = passage.pseudonym(b"GET", b"/rpc", b"a");
    with_fields(lines, |raw, fields| {
        super::is_loop(&pseudonym, true, HeadersRef { bytes: raw, fields })
    })
}

#[test]
fn a_service_may_ask_itself_by_the_same_path_but_not_for_ever() {
    let own = passage("a", true);
    let mut lines = String::new();
    for _ in 0..=NESTED_MAX_COUNT {
        assert!(!is_loop_of_content(&own, &lines), "{lines}");
        lines = written(&own, &lines, "/rpc");
    }
    assert!(is_loop_of_content(&own, &lines), "{lines}");
}

#[test]
fn what_came_goes_on_in_the_same_field_before_the_own_mark() {
    let via = written(
        &passage("a", true),
        "Via: 1.0 fred\r\nvia: HTTP/1.1 p.example.net:80 (x)\r\n",
        "/",
    );
    let rest = via.strip_prefix("Via: 1.0 fred, HTTP/1.1 p.example.net:80 (x), 1.1 ").unwrap();
    assert!(rest.trim_end().bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-'), "{via}");
    let other = written(&passage("a", false), "Via: 1.0 fred\r\nCDN-Loop: x; y=1\r\n", "/");
    assert_eq!(other, format!("CDN-Loop: x; y=1, {rest}"));
}

#[test]
fn the_same_request_is_a_loop_and_another_is_none() {
    for is_told in [true, false] {
        let own = passage("a", is_told);
        let came = written(&own, "", "/x");
        assert!(is_loop(&own, &came, "/x"));
        assert!(!is_loop(&own, &came, "/y"), "an application asks another one");
        assert!(!is_loop(&passage("b", is_told), &came, "/x"), "another virtual server");
        let elsewhere = Passage { pool: digest(0, b"other"), ..passage("a", is_told) };
        assert!(!is_loop(&elsewhere, &came, "/x"), "policies send it on");
        let through = passage("b", is_told);
        assert!(is_loop(&own, &written(&through, &came, "/x"), "/x"), "with another between");
    }
}

#[test]
fn a_request_that_changes_with_each_pass_comes_to_an_end_too() {
    let own = passage("a", true);
    let (mut lines, mut target) = (String::new(), "/".to_owned());
    let mut pass_count = 0;
    while !is_loop(&own, &lines, &target) {
        lines = written(&own, &lines, &target);
        target.push_str("x/");
        pass_count += 1;
    }
    assert_eq!(pass_count, PASS_MAX_COUNT);
}

#[test]
fn marks_are_written_in_hexadecimal() {
    for number in [0, 1, 0x9abc_def0, 0x0a0b_0c0d, 0x1234_5678, u32::MAX] {
        assert_eq!(hexadecimal(number), format!("{number:08x}").as_bytes());
    }
}
