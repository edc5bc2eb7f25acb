//! Decoders for the escape syntaxes of URLs, HTML, JavaScript, CSS, C and SQL. Invalid escapes are left as they are.
//!
//! A code point is reduced to its low byte, because that is what SecLang rules are written for.

use super::{UnicodeMap, is_space, rewrite};

/// The value and the count of the leading digits.
fn digits(text: &[u8], radix: u32, max_count: usize) -> (u32, usize) {
    let digits = text.iter().take(max_count).map_while(|it| char::from(*it).to_digit(radix));
    digits.fold((0, 0), |(sum, count), it| (sum.wrapping_mul(radix).wrapping_add(it), count + 1))
}

/// The value of the first `count` bytes, if all are hexadecimal digits.
pub(crate) fn hex_number(text: &[u8], count: usize) -> Option<u32> {
    Some(digits(text, 16, count)).filter(|it| it.1 == count).map(|it| it.0)
}

/// The byte that a backslash and `letter` stand for in C.
pub(crate) fn control(letter: u8) -> u8 {
    b"abtnvfr".iter().position(|it| *it == letter).map_or(letter, |at| 7 + at as u8)
}

/// The low byte, except that full-width forms become ASCII.
fn narrow(code: u32) -> u8 {
    if (0xff01..=0xff5e).contains(&code) { code as u8 + 0x20 } else { code as u8 }
}

/// Replaces the escapes for which `decode` returns a byte and the escape's length.
#[inline]
fn unescape<const N: usize>(
    text: &[u8],
    starts: &[u8; N],
    out: &mut Vec<u8>,
    decode: impl Fn(&[u8]) -> Option<(u8, usize)>,
) {
    rewrite(text, starts, out, |rest, out| {
        decode(rest).inspect(|it| out.push(it.0)).map(|it| it.1)
    });
}

fn url_escape(rest: &[u8]) -> Option<(u8, usize)> {
    if rest[0] == b'+' { Some((b' ', 1)) } else { Some((hex_number(&rest[1..], 2)? as u8, 3)) }
}

/// Decodes `%XX`, as in a path.
pub(crate) fn percent(text: &[u8], out: &mut Vec<u8>) {
    unescape(text, b"%", out, url_escape);
}

/// Decodes `%XX` and `+`, as in a form.
pub(crate) fn url(text: &[u8], out: &mut Vec<u8>) {
    unescape(text, b"%+", out, url_escape);
}

pub(super) fn url_unicode(text: &[u8], map: &UnicodeMap, out: &mut Vec<u8>) {
    unescape(text, b"%+", out, |rest| match rest {
        [b'%', b'u' | b'U', code @ ..] => {
            hex_number(code, 4).map(|it| (map.get(&it).copied().unwrap_or(narrow(it)), 6))
        }
        _ => url_escape(rest),
    });
}

fn c_escape(rest: &[u8], octal_max_digits: usize) -> Option<(u8, usize)> {
    Some(match *rest.get(1)? {
        letter @ (b'x' | b'X') => hex_number(&rest[2..], 2).map_or((letter, 2), |it| (it as u8, 4)),
        b'0'..=b'7' => {
            let (code, count) = digits(&rest[1..], 8, octal_max_digits);
            (code as u8, 1 + count)
        }
        letter => (control(letter), 2),
    })
}

pub(super) fn c_escapes(text: &[u8], out: &mut Vec<u8>) {
    unescape(text, b"\\", out, |rest| c_escape(rest, 3));
}

pub(super) fn javascript(text: &[u8], out: &mut Vec<u8>) {
    unescape(text, b"\\", out, |rest| match *rest.get(1)? {
        b'u' => Some(hex_number(&rest[2..], 4).map_or((b'u', 2), |it| (narrow(it), 6))),
        b'X' => Some((b'X', 2)),
        first => c_escape(rest, if first > b'3' { 2 } else { 3 }),
    });
}

pub(super) fn css(text: &[u8], out: &mut Vec<u8>) {
    rewrite(text, b"\\", out, |rest, out| match digits(&rest[1..], 16, 6) {
        (_, 0) => {
            out.extend(rest.get(1).filter(|it| **it != b'\n'));
            Some(rest.len().min(2))
        }
        (code, count) => {
            out.push(narrow(code));
            Some(1 + count + usize::from(rest.get(1 + count).is_some_and(is_space)))
        }
    });
}

pub(super) fn html(text: &[u8], out: &mut Vec<u8>) {
    const NAMED: [(&[u8], u8); 5] =
        [(b"quot", b'"'), (b"amp", b'&'), (b"lt", b'<'), (b"gt", b'>'), (b"nbsp", 0xa0)];
    unescape(text, b"&", out, |rest| {
        let numeric = |start: usize, radix| {
            let (code, count) = digits(&rest[start..], radix, usize::MAX);
            (count > 0).then_some((code as u8, start + count))
        };
        let (byte, end) = match rest {
            [_, b'#', b'x' | b'X', ..] => numeric(3, 16)?,
            [_, b'#', ..] => numeric(2, 10)?,
            _ => {
                let name = rest[1..].split(|it| !it.is_ascii_alphanumeric()).next()?;
                (NAMED.iter().find(|it| it.0.eq_ignore_ascii_case(name))?.1, 1 + name.len())
            }
        };
        Some((byte, end + usize::from(rest.get(end) == Some(&b';'))))
    });
}

pub(super) fn sql_hex(text: &[u8], out: &mut Vec<u8>) {
    rewrite(text, b"0", out, |rest, out| {
        let [_, b'x' | b'X', pairs @ ..] = rest else { return None };
        let before = out.len();
        out.extend(pairs.chunks(2).map_while(|pair| Some(hex_number(pair, 2)? as u8)));
        (out.len() > before).then(|| 2 + 2 * (out.len() - before))
    });
}

/// Writes multi-byte sequences, including overlong ones, as `%uXXXX`. Like libmodsecurity, it drops a lead byte
/// without its continuation, and a NUL that is not the last byte.
pub(super) fn utf8_to_unicode(mut text: &[u8], out: &mut Vec<u8>) {
    while let Some(&lead) = text.split_off_first() {
        let length = lead.leading_ones() as usize;
        if !(2..=4).contains(&length) {
            out.extend((lead != 0 || text.is_empty()).then_some(lead));
            continue;
        }
        out.extend((lead >= 0xf5).then_some(lead));
        if let Some(tail) = text.get(..length - 1).filter(|it| it.iter().all(|it| it >> 6 == 2)) {
            let high = u32::from(lead & (0x7f >> length));
            let code = tail.iter().fold(high, |code, it| code << 6 | u32::from(it & 0x3f));
            let digit = |at: u32| b"0123456789abcdef"[(code >> (4 * at) & 15) as usize];
            out.extend(b"%u");
            out.extend((0..=(code | 0x1000).ilog(16)).rev().map(digit));
            text = &text[tail.len()..];
        }
    }
}

fn sextet(byte: &u8) -> Option<u32> {
    Some(u32::from(match byte {
        b'A'..=b'Z' => byte - b'A',
        b'a'..=b'z' => byte - b'a' + 26,
        b'0'..=b'9' => byte - b'0' + 52,
        b'+' => 62,
        b'/' => 63,
        _ => return None,
    }))
}

/// Decodes Base64, and ignores all other characters.
pub(super) fn base64(text: &[u8], out: &mut Vec<u8>) {
    let mut bits = 0;
    for (index, sextet) in text.iter().filter_map(sextet).enumerate() {
        bits = bits << 6 | sextet;
        out.extend((index % 4 > 0).then_some((bits >> (6 - 2 * (index % 4))) as u8));
    }
}

/// Decodes Base64. Other text stays unchanged, so that later transformations still apply to it.
pub(super) fn base64_strict(input: &[u8], out: &mut Vec<u8>) {
    let text = input.trim_ascii_end();
    let text = text.strip_suffix(b"==").or(text.strip_suffix(b"=")).unwrap_or(text);
    if text.iter().all(|it| sextet(it).is_some() || matches!(it, b'\r' | b'\n')) {
        base64(text, out);
    } else {
        out.extend(input);
    }
}
