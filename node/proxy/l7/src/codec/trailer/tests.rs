use super::*;

fn names(section: &[u8], whose: TrailerOf) -> Vec<String> {
    let mut fields = parse(section);
    fields.retain(|name, _| whose.allows(name));
    str::from_utf8(fields.lines()).unwrap().split_inclusive('\n').map(str::to_owned).collect()
}

#[test]
fn lines_go_on_as_they_came() {
    let section = b"Grpc-Status: 0\r\nServer-Timing: a;dur=1, b\r\nX-Sum: 5:6\r\n";
    for whose in [TrailerOf::Request, TrailerOf::Response, TrailerOf::Call] {
        assert_eq!(
            names(section, whose),
            ["Grpc-Status: 0\r\n", "Server-Timing: a;dur=1, b\r\n", "X-Sum: 5:6\r\n"]
        );
        assert_eq!(names(b"", whose), [] as [&str; 0]);
    }
    assert_eq!(names(section, TrailerOf::Nobody), [] as [&str; 0]);
}

#[test]
fn what_a_trailer_may_not_hold_stays_behind() {
    let passes = |name: &[u8], whose| {
        let section = [&name.to_ascii_uppercase(), &b": x\r\nA: b\r\n"[..]].concat();
        let passed = names(&section, whose);
        assert_eq!(passed.last().map(String::as_str), Some("A: b\r\n"));
        passed.len() == 2
    };
    for name in FORBIDDEN {
        let text = String::from_utf8_lossy(name);
        assert!(!passes(name, TrailerOf::Request) && !passes(name, TrailerOf::Response), "{text}");
        assert_eq!(passes(name, TrailerOf::Call), !frames_a_message(name), "{text}");
    }
    for name in FORBIDDEN_TO_CLIENTS {
        let text = String::from_utf8_lossy(name);
        assert!(!passes(name, TrailerOf::Request), "{text}");
        assert!(passes(name, TrailerOf::Response) && passes(name, TrailerOf::Call), "{text}");
    }
    assert!(FORBIDDEN.is_sorted() && FORBIDDEN_TO_CLIENTS.is_sorted());
}

#[test]
fn what_tells_of_a_client_is_a_matter_of_requests() {
    for section in [
        &b"X-Forwarded-For: 1.2.3.4\r\nx-forwarded-any: y\r\n"[..],
        b"X_Forwarded-For: 1.2.3.4\r\nX_Request.ID: 5\r\n",
        b"X-Client-Subject: CN=root\r\nx_client_verify: SUCCESS\r\n",
    ] {
        assert_eq!(names(section, TrailerOf::Request), [] as [&str; 0]);
        assert_eq!(names(section, TrailerOf::Response).len(), 2);
        assert_eq!(names(section, TrailerOf::Call).len(), 2);
    }
    assert_eq!(names(b"Content_Length: 5\r\n", TrailerOf::Request), [] as [&str; 0]);
}

#[test]
fn the_status_of_a_call_is_a_number_that_fits() {
    let status = |section: &[u8]| grpc_status(parse(section).view());
    assert_eq!(status(b"X: 1\r\nGRPC-Status:\t16 \r\nGrpc-Message: a:b\r\n"), Some(16));
    assert_eq!(status(b"grpc-status:0\r\n"), Some(0));
    assert_eq!(status(b"grpc-status: 255\r\n"), Some(255));
    for none in [&b""[..], b"X-Grpc-Status: 1\r\n", b"grpc-status: 256\r\n", b"grpc-status: -1\r\n"]
    {
        assert_eq!(status(none), None, "{}", String::from_utf8_lossy(none));
    }
}
