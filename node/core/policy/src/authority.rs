//! The syntax of hosts with ports, as requests name them (RFC 3986 §3.2).
//!
//! Invariant: what is taken for a host is one host, and the same one, to rules and to the applications behind them.

use std::net::Ipv6Addr;

use crate::normalize::HOST_MAX_BYTES;

/// Whether a byte may stand in the name of a host: RFC 3986 §3.2.2 (`reg-name`) without three that some take to say
/// more than one name. `%61` is `a` to who undoes escapes, and `a,b` and `a;host=b` are two hosts in
/// `X-Forwarded-Host` and `Forwarded` (RFC 7239 §4), which are lists.
static HOST: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = matches!(
            byte as u8,
            b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' | b'-' | b'.' | b'_' | b'~'
                | b'!' | b'$' | b'&' | b'\'' | b'(' | b')' | b'*' | b'+' | b'='
        );
        byte += 1;
    }
    table
};

/// Whether the name of a host may hold that byte.
pub(crate) fn may_hold(byte: u8) -> bool {
    HOST[usize::from(byte)]
}

/// Whether it is a host and perhaps a port, without user information. Of literals those of IPv6 alone: of others
/// there are none (`IPvFuture`), and zones mean nothing to other hosts (RFC 6874 §1).
#[inline]
pub fn is_host(value: &[u8]) -> bool {
    if value.first() == Some(&b'[') {
        return is_literal(value);
    }
    let host_bytes = name_bytes(value);
    (1..=HOST_MAX_BYTES).contains(&host_bytes) && is_port(&value[host_bytes..])
}

/// Length of the name at the front: labels, each with a dot behind it; the last one may lack it.
fn name_bytes(value: &[u8]) -> usize {
    let mut is_in_label = false;
    let is_of_name = |byte: &&u8| {
        let was_in_label = is_in_label;
        is_in_label = **byte != b'.';
        may_hold(**byte) && (is_in_label || was_in_label)
    };
    value.iter().take_while(is_of_name).count()
}

fn is_literal(value: &[u8]) -> bool {
    let Some(end) = value.iter().position(|byte| *byte == b']') else { return false };
    let address = str::from_utf8(&value[1..end]);
    address.is_ok_and(|text| text.parse::<Ipv6Addr>().is_ok()) && is_port(&value[end + 1..])
}

/// Whether that may stand behind a host: nothing, or a port, of which the digits may be missing (RFC 3986
/// §3.2.3).
fn is_port(text: &[u8]) -> bool {
    text.is_empty() || port(text, 0).is_some()
}

/// The port that a colon and its digits tell; `usual` where there are none.
fn port(text: &[u8], usual: u16) -> Option<u16> {
    match text {
        [] | [b':'] => Some(usual),
        // Without `str::parse`, which costs a request ten times as much.
        [b':', digits @ ..] => digits.iter().try_fold(0_u16, |number, digit| {
            let digit = digit.is_ascii_digit().then(|| u16::from(digit - b'0'))?;
            number.checked_mul(10)?.checked_add(digit)
        }),
        _ => None,
    }
}

/// Whether two of them are the same, `usual_port` being the one that goes without saying (RFC 3986 §6.2.3).
pub fn is_same(one: &[u8], other: &[u8], usual_port: u16) -> bool {
    if one.eq_ignore_ascii_case(other) {
        return true;
    }
    let parts = |value| {
        let (host, behind) = split(value);
        Some((host, port(behind, usual_port)?))
    };
    match (parts(one), parts(other)) {
        (Some((one, port)), Some((other, other_port))) => {
            port == other_port && one.eq_ignore_ascii_case(other)
        }
        _ => false,
    }
}

/// The host, and what stands behind it: the colons of an IPv6 address stand in brackets.
fn split(value: &[u8]) -> (&[u8], &[u8]) {
    match value.iter().rposition(|byte| matches!(byte, b':' | b']')) {
        Some(at) if value[at] == b':' => value.split_at(at),
        _ => (value, b""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 3986 §3.2.2, with the exceptions that [`HOST`] gives a reason for.
    #[test]
    fn a_name_holds_what_is_one_name_to_everybody() {
        for byte in 0..=u8::MAX {
            let is_legal = byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=".contains(&byte);
            let expected = is_legal && !matches!(byte, b',' | b';');
            assert_eq!(is_host(&[b'a', byte, b'b']), expected, "{}", byte.escape_ascii());
        }
        assert!(!is_host(b"%61"));
    }

    #[test]
    fn the_port_that_goes_without_saying_makes_no_other_host() {
        for (one, other, usual_port, expected) in [
            ("a.test", "A.test:80", 80, true),
            ("a.test:", "a.test", 80, true),
            ("a.test:0443", "a.test", 443, true),
            ("[::1]", "[::1]:443", 443, true),
            ("a.test:443", "a.test", 80, false),
            ("a.test:80", "a.test:8080", 80, false),
            ("a.test", "b.test:80", 80, false),
            ("a.test", "a.test:80x", 80, false),
            ("a.test", "a.test:65616", 80, false),
            ("[::1]", "[::1", 80, false),
            ("[::1]", "[:", 80, false),
        ] {
            let (one, other) = (one.as_bytes(), other.as_bytes());
            assert_eq!(is_same(one, other, usual_port), expected, "{one:?} {other:?}");
            assert_eq!(is_same(other, one, usual_port), expected, "{other:?} {one:?}");
        }
    }
}
