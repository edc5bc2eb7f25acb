//! What a request's target may hold (RFC 9112 §3.2), and what is made of one that should have come escaped.

use crate::normalize::push_escape;

/// What is told of a `Host` that is none.
pub const NO_HOST: &str = "invalid Host header";
/// What is told of a target that has none of the forms of RFC 9112 §3.2, or holds what none can.
pub const NO_TARGET: &str = "invalid request target";
/// What is told of a target that would be one, were it not for bytes from 0x80 on.
pub const NOT_ASCII: &str = "request target contains non-ASCII bytes that are not percent-encoded";

/// Whether a target holds nothing but what it may. Signs that should have come escaped too (`"`, `<`, `{`, `|`, …) are
/// taken by everybody.
#[inline]
pub fn is_clean(target: &[u8]) -> bool {
    target.iter().all(|byte| byte.is_ascii_graphic() && *byte != b'#')
}

/// Whether escaping its bytes from 0x80 on makes a target of it that is.
pub fn is_clean_once_escaped(target: &[u8]) -> bool {
    target.iter().all(|byte| !byte.is_ascii() || byte.is_ascii_graphic() && *byte != b'#')
}

/// Appends `text` with its bytes from 0x80 on escaped (RFC 3986 §2.1).
pub fn push_escaped(text: &[u8], output: &mut Vec<u8>) {
    for byte in text {
        if byte.is_ascii() {
            output.push(*byte);
        } else {
            push_escape(*byte, output);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_beyond_ascii_is_escaped_and_nothing_else() {
        let target = "/m\u{fc}ller?q={%20}\u{20ac}";
        assert!(!is_clean(target.as_bytes()) && is_clean_once_escaped(target.as_bytes()));
        let mut escaped = Vec::new();
        push_escaped(target.as_bytes(), &mut escaped);
        assert_eq!(escaped, b"/m%C3%BCller?q={%20}%E2%82%AC");
        assert!(is_clean(&escaped));
        assert!(!is_clean_once_escaped("/\u{fc}#a".as_bytes()) && !is_clean_once_escaped(b"/a b"));
    }
}
