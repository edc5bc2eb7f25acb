//! Bodies that applications might read differently, and the parsers' limits.

use ballast_waf::samples::Sample;

use crate::{matched_ids, tuned};

#[test]
fn an_unreadable_body_is_an_error_and_is_still_inspected() {
    let tuning = tuned("SecRuleUpdateActionById 200002 pass\nSecRule ARGS attack id:1");
    let part = |head: &str| {
        format!("--b\r\nContent-Disposition: form-data; {head}\r\n\r\nattack\r\n--b--\r\n")
    };
    let multipart = "multipart/form-data; boundary=b";
    for (content_type, body) in [
        ("application/x-www-form-urlencoded", "a=1&".repeat(10_000) + "b=attack"),
        ("application/vnd.api+json", "[".repeat(100_000) + "attack"),
        (
            "application/json",
            format!(r#"{{"{}":[{}"attack"]}}"#, "k".repeat(9_000), "1,".repeat(5_000)),
        ),
        ("application/json", r#"{} "attack""#.into()),
        ("text/xml", r#"<!DOCTYPE a [<!ENTITY e "attack">]><a>&e;</a>"#.into()),
        ("text/xml", r#"<?xml version="1.0" encoding="UTF-7"?><a>attack</a>"#.into()),
        ("text/xml", "<a>".repeat(200) + "attack"),
        ("multipart/form-data; boundary=b; boundary=c", part("name=a; filename=a")),
        (multipart, part("name=a; name=b; filename=a")),
        (multipart, part("name='a; filename=a'")),
        (multipart, part("name=a; filename*=UTF-8''a")),
        (multipart, part("name=a;\r\n filename=a")),
        (
            multipart,
            part("name=a; filename=a\r\n\r\n\n--b\nContent-Disposition: form-data; name=b"),
        ),
        (multipart, format!("--b--\r\n{}", part("name=a"))),
    ] {
        assert_eq!(
            matched_ids(&tuning, &Sample::post(content_type, &body[..])),
            [200_002, 1],
            "{body:.120}"
        );
    }
}

#[test]
fn unusual_but_valid_bodies_are_read() {
    let tuning = tuned("SecRule ARGS|ARGS_NAMES|XML|FILES attack id:1");
    let part = |head: &str, content: &str| {
        format!("--b\r\ncontent-disposition: form-data; {head}\r\n\r\n{content}\r\n--b--")
            .into_bytes()
    };
    for (content_type, body) in [
        ("Application/JSON; charset=utf-8", "\u{feff}[\"\\ud800 \\u0061ttack\"]".into()),
        ("application/json", r#"{"attack":{}}"#.into()),
        ("application/json", r#"{"a":"attack","a":1}"#.into()),
        ("application/soap+xml", b"<a>\xe9 &#97;t<![CDATA[ta]]><b/>ck</a>".to_vec()),
        (
            "multipart/form-data; boundary=\"b\"",
            part("name=a; filename=a; filename*=utf-8''%61ttack", ""),
        ),
        (
            "multipart/form-data; charset=utf-8; boundary=b",
            part(r#"name="a"; filename="""#, "attack"),
        ),
    ] {
        assert_eq!(
            matched_ids(&tuning, &Sample::post(content_type, &body[..])),
            [1],
            "{}",
            body.escape_ascii()
        );
    }
}

#[test]
fn long_repetitions_do_not_overflow_the_stack_of_libinjection() {
    let tuning =
        tuned("SecRule REQUEST_BODY @detectSQLi id:1\nSecRule REQUEST_BODY @detectXSS id:2");
    for unit in ["/", "/ ", "/\0", "<", "<>", ">", "<a>", "(", "<a/>", "</a>"] {
        let body = format!("<a {} ><script>", unit.repeat(40_000));
        assert!(matched_ids(&tuning, &Sample::post("text/plain", body)).contains(&2), "{unit:?}");
    }
}
