use super::*;

fn parsed(input: &str) -> Result<Head, HeadError> {
    HeadParser::default().parse(input.as_bytes()).map(Option::unwrap)
}

#[test]
fn status_and_location_determine_the_status() {
    for (input, status) in [
        ("\r\n", 200),
        ("Content-Type: a/b\n\n", 200),
        ("Location: /a\r\n\r\n", 302),
        ("Location: /a\r\nstatus: 201 Created\r\n\r\n", 201),
        ("Status:404\n\r\n", 404),
    ] {
        assert_eq!(parsed(input).unwrap().response.status, status, "{input:?}");
    }
}

#[test]
fn a_head_that_arrives_bytewise_keeps_only_end_to_end_fields() {
    let input =
        b"Status: 200\r\nA: 1\r\nConnection: close\r\nContent-Length: 4\r\nA: 2\r\n\r\nbody";
    let mut parser = HeadParser::default();
    let head = (0..=input.len()).find_map(|end| parser.parse(&input[..end]).unwrap()).unwrap();
    assert_eq!(head.response.headers.lines(), b"A: 1\r\nA: 2\r\n");
    assert_eq!((head.content_length, &input[head.length..]), (Some(4), &b"body"[..]));
}

#[test]
fn invalid_heads_are_errors() {
    for (input, error) in [
        ("Warning in line 1\n\n", HeadError::Line),
        ("A : 1\n\n", HeadError::Line),
        ("A: 1\rB: 2\n\n", HeadError::Line),
        ("Status: 101\n\n", HeadError::Status),
        ("Status: OK\n\n", HeadError::Status),
        ("Content-Length: +1\n\n", HeadError::ContentLength),
        ("Content-Length: 1\nContent-Length: 2\n\n", HeadError::ContentLength),
        (&"a".repeat(HEAD_MAX_BYTES), HeadError::TooLarge),
        (&("A: 1\n".repeat(HEADER_MAX_COUNT + 1) + "\n"), HeadError::TooLarge),
    ] {
        assert_eq!(parsed(input).unwrap_err(), error);
    }
}
