use super::*;
use crate::base::constants::DECLARATION_MAX_BYTES;

/// A text of that many bytes that repeats `part`.
fn repeated(part: &str, bytes: usize) -> String {
    format!(r#"{{"pools":[{}{{}}]}}"#, part.repeat(bytes / part.len()))
}

#[test]
fn a_body_may_be_large_but_not_grow_a_hundredfold_when_it_is_read() {
    for max_bytes in [DECLARATION_MAX_BYTES, 1024 * 1024] {
        let largest = max_bytes - 100;
        let members = repeated(r#"{"address":"10.0.0.21","port":8080},"#, largest);
        assert!(tree_bytes(members.as_bytes()) <= TREE_MAX_GROWTH * max_bytes);
        for part in [r#"{"":0},"#, "[0],", "0,"] {
            let refused = parse(repeated(part, largest).as_bytes(), max_bytes).unwrap_err();
            assert_eq!(refused.code(), "body_too_large", "{part}");
        }
    }
    assert_eq!(tree_bytes(br#"{"a":"{,[\\\",{","b":[1,2]}"#), 640 + 64 + 128 + 64);
}
