use proptest::prelude::*;

use super::*;

#[test]
fn malformed_heads_are_rewritten_and_close_the_connection() {
    for (sent, fields) in [
        ("HTTP/1.1 200 OK\nA: b\r\nContent-Length: 2\n\n", "A: b\r\nContent-Length: 2\r\n"),
        ("HTTP/1.1 200 OK\r\nA: b\x01c\rd\r\nE : \x01\r\n\r\n", "A: b c d\r\nE: \r\n"),
        ("HTTP/1.1 200 OK\r\n X: y\r\nA: b\r\n\tc\r\nno colon\r\n\r\n", "A: b c\r\n"),
        (
            "HTTP/1.0 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked, chunked\r\n\r\n",
            "Transfer-Encoding: chunked\r\n",
        ),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\ncontent-length: 2\r\n\r\n",
            "Content-Length: 2\r\n",
        ),
        ("HTTP/1.1 200 OK\r\nContent-Length: 2, 3\r\n\r\n", "Content-Length: 2, 3\r\n"),
    ] {
        let repaired = repair(format!("{sent}ok\n\n").as_bytes()).unwrap();
        assert_eq!(repaired.original_bytes, sent.len(), "{sent:?}");
        let expected = format!("HTTP/1.1 200 OK\r\n{fields}Connection: close\r\n\r\n");
        assert_eq!(String::from_utf8(repaired.head).unwrap(), expected);
        assert_eq!(repair(&sent.as_bytes()[..sent.len() - 1]), None, "{sent:?}");
    }
}

proptest! {
    #[test]
    fn a_repaired_head_has_one_empty_line_and_no_stray_control_characters(
        lines in "[a-b:, \t\r\n\\x00\\x7f]{0,60}",
    ) {
        let head = repair(format!("HTTP/1.1 200 OK{lines}\n\n").as_bytes()).unwrap().head;
        let head = String::from_utf8(head).unwrap();
        for line in head.strip_suffix("\r\n\r\n").unwrap().split("\r\n") {
            prop_assert!(!line.is_empty() && !line.contains(char::is_control), "{head:?}");
        }
    }
}
