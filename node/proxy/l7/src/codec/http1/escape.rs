//! Targets that should have come escaped (`http.escape_non_ascii`).
//!
//! Invariant: what is escaped is read anew from the start, so that rules, members and logs see one form of it.

use ballast_policy::target;

use crate::io::buffer::Buffer;

/// Escapes what is beyond ASCII in the first line of the head at the front of `input`; the head's new length.
#[cold]
pub(crate) fn escape_target(input: &mut Buffer, length: usize) -> usize {
    let data = input.data();
    let line_bytes = data[..length].iter().position(|byte| *byte == b'\r').unwrap_or(length);
    let (line, rest) = data.split_at(line_bytes);
    let mut escaped = Vec::with_capacity(data.len() + 2 * line.len());
    target::push_escaped(line, &mut escaped);
    let added_bytes = escaped.len() - line.len();
    escaped.extend_from_slice(rest);
    input.clear();
    input.push(&escaped);
    length + added_bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_follows_the_line_stays_as_it_is() {
        let mut input = Buffer::default();
        let head = "GET /\u{fc} HTTP/1.1\r\nX: \u{fc}\r\n\r\n";
        input.push(format!("{head}\u{fc}").as_bytes());
        let length = escape_target(&mut input, head.len());
        assert_eq!(&input.data()[..length], "GET /%C3%BC HTTP/1.1\r\nX: \u{fc}\r\n\r\n".as_bytes());
        assert_eq!(&input.data()[length..], "\u{fc}".as_bytes());
    }
}
