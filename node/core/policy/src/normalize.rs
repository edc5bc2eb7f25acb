//! Hosts and paths in the one form in which they are compared.
//!
//! A path that a member would take for another one must not slip past a rule by being written
//! differently. What is forwarded stays as the client wrote it, unless a rule rewrites it.

use std::borrow::Cow;
use std::ops::Range;

/// Longest host that is compared with anything (RFC 1035 §2.3.4 allows 253); a longer one equals
/// none.
pub const HOST_MAX_BYTES: usize = 255;

/// Writes the host of an authority (RFC 3986 §3.2) in lower case, without port and final dot.
pub fn host(authority: &[u8], buffer: &mut Vec<u8>) {
    buffer.clear();
    let host = if authority.first() == Some(&b'[') {
        let end = authority.iter().position(|b| *b == b']').map_or(authority.len(), |at| at + 1);
        &authority[..end]
    } else {
        let end = authority.iter().position(|b| *b == b':').unwrap_or(authority.len());
        let host = &authority[..end];
        host.strip_suffix(b".").unwrap_or(host)
    };
    if host.len() <= HOST_MAX_BYTES {
        buffer.extend(host.iter().map(u8::to_ascii_lowercase));
    }
}

/// The path as it is compared: each octet has one spelling. Those that a path may hold are written plainly
/// (RFC 3986 §3.3; but for `;`, which escaped is none), and brackets; all others escaped, in upper case
/// (§6.2.2.1); parameters of segments are cut off (`;` and
/// what follows, §3.3: many members look at the rest alone), `.` and `..` are resolved (§5.2.4) and
/// several slashes in a row are one. A `%` that begins no escape is one itself: else it would become the
/// beginning of one with what stands behind it (§2.4: nothing is decoded twice). What does not start with a slash
/// stays as it is. `buffer` is used where something had to change.
pub fn path<'a>(path: &'a [u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    if path.first() != Some(&b'/') || is_plain(path) {
        return path;
    }
    buffer.clear();
    respell(path, buffer, |octet| is_unreserved(octet) || b"!$&'()*+,:=@[]".contains(&octet));
    resolve(buffer, Parameters::Cut);
    buffer
}

/// The same with the parameters of the segments that stay, as it is written anew where a rule changes
/// a part of it: some members find the session there.
pub fn whole_path(path: &[u8]) -> Vec<u8> {
    let mut whole = Vec::new();
    if path.first() == Some(&b'/') {
        respell(path, &mut whole, is_unreserved);
        resolve(&mut whole, Parameters::Keep);
    } else {
        whole.extend(path);
    }
    whole
}

/// The path from which rewrites and redirects take the parts that they keep: the client's spelling. A path with dot
/// segments or an invalid escape is normalized, because its parts would mean something else in a new context.
pub fn written_path(path: &[u8]) -> Cow<'_, [u8]> {
    let has_dots = path.split(|b| *b == b'/').any(|it| matches!(dot_count(it), Some(1 | 2)));
    let has_stray = path.split(|b| *b == b'%').skip(1).any(|rest| escaped(rest).is_none());
    if has_dots || has_stray { Cow::Owned(whole_path(path)) } else { Cow::Borrowed(path) }
}

/// The part of `written` that became `span` of its [`whole_path`], without the repeated slashes that
/// separate it from other parts. Returns `None` if the span is empty or splits an escape.
pub(crate) fn written_part(written: &[u8], span: Range<usize>) -> Option<&[u8]> {
    let (mut at, mut normalized_at, mut start) = (0, 0, None);
    while normalized_at < span.end {
        if normalized_at == span.start {
            start = Some(at);
        }
        let rest = written.get(at..)?;
        let (length, normalized_length) = match rest {
            [] => return None,
            [b'%', tail @ ..] => (3, if is_unreserved(escaped(tail)?) { 1 } else { 3 }),
            [octet, ..] if is_out_of_place(*octet) => (1, 3),
            _ => (1, 1),
        };
        (at, normalized_at) = (at + length, normalized_at + normalized_length);
        let is_trailing = || rest.iter().all(|b| *b == b'/');
        let skips_slashes = rest[0] == b'/' && (normalized_at < span.end || is_trailing());
        while skips_slashes && let Some(length) = empty_segment_bytes(&written[at..]) {
            at += length;
        }
    }
    written.get(start.filter(|_| normalized_at == span.end)?..at)
}

/// The length of the segment at the front of `rest` with the slash after it, if normalization removes it as empty.
pub(crate) fn empty_segment_bytes(rest: &[u8]) -> Option<usize> {
    let is_empty = matches!(rest.first(), Some(b'/' | b';'));
    rest.iter().position(|b| *b == b'/').filter(|_| is_empty).map(|at| at + 1)
}

/// What becomes of the parameters of segments (RFC 3986 §3.3).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Parameters {
    Cut,
    Keep,
}

/// Whether members disagree about what the path is: one that decodes an escaped slash or backslash,
/// or takes a backslash for a slash, sees other segments than one that does not; an escaped zero ends
/// the path for some. A `%` without two digits is no escape (§2.1), but some know others: `%u002F`. Of `..`, however it is written, some take back the segment in front, some an empty
/// one in between, and some nothing: clients resolve it before they ask (RFC 3986 §5.2.4).
pub fn is_ambiguous(path: &[u8]) -> bool {
    if path.split(|b| *b == b'/').any(climbs) {
        return true;
    }
    let mut rest = path;
    while let Some(at) = rest.iter().position(|b| matches!(b, b'%' | b'\\')) {
        if rest[at] == b'\\' || matches!(escaped(&rest[at + 1..]), None | Some(b'/' | b'\\' | 0)) {
            return true;
        }
        rest = &rest[at + 1..];
    }
    false
}

/// Whether a segment is `..`, whatever its parameters are.
fn climbs(segment: &[u8]) -> bool {
    dot_count(segment) == Some(2)
}

/// The number of dots in a segment that has nothing else, apart from parameters.
fn dot_count(segment: &[u8]) -> Option<usize> {
    let (mut rest, mut dot_count) = (segment, 0);
    loop {
        rest = match rest {
            [] | [b';', ..] => return Some(dot_count),
            [b'.', tail @ ..] => tail,
            [b'%', tail @ ..] if escaped(tail) == Some(b'.') => &tail[2..],
            _ => return None,
        };
        dot_count += 1;
    }
}

/// Whether nothing in it can need a change.
fn is_plain(path: &[u8]) -> bool {
    let mut previous = 0;
    path.iter().all(|b| {
        let changes = match b {
            b'%' | b';' => true,
            _ if is_out_of_place(*b) => true,
            b'/' | b'.' => previous == b'/',
            _ => false,
        };
        previous = *b;
        !changes
    })
}

/// RFC 3986 §2.3.
fn is_unreserved(octet: u8) -> bool {
    octet.is_ascii_alphanumeric() || matches!(octet, b'-' | b'.' | b'_' | b'~')
}

/// Whether it should have come escaped: many clients and members don't mind.
fn is_out_of_place(octet: u8) -> bool {
    matches!(octet, b'"' | b'<' | b'>' | b'\\' | b'^' | b'`' | b'{' | b'|' | b'}')
}

/// Writes escapes of octets that are `plain` as those, and escapes what may not stand in a path.
fn respell(path: &[u8], buffer: &mut Vec<u8>, plain: impl Fn(u8) -> bool) {
    let mut rest = path;
    while let Some((first, tail)) = rest.split_first() {
        rest = tail;
        let escaped = if *first == b'%' { escaped(tail) } else { None };
        let Some(octet) = escaped else {
            if *first == b'%' || is_out_of_place(*first) {
                push_escape(*first, buffer);
            } else {
                buffer.push(*first);
            }
            continue;
        };
        rest = &tail[2..];
        if plain(octet) {
            buffer.push(octet);
        } else {
            push_escape(octet, buffer);
        }
    }
}

/// The octet whose two digits `text` starts with.
pub(crate) fn escaped(text: &[u8]) -> Option<u8> {
    let digit = |b: u8| char::from(b).to_digit(16);
    let (high, low) = (digit(*text.first()?)?, digit(*text.get(1)?)?);
    Some((high << 4 | low) as u8)
}

/// Writes an octet as `%XX`.
pub(crate) fn push_escape(octet: u8, buffer: &mut Vec<u8>) {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let digit = |nibble: u8| DIGITS[usize::from(nibble)];
    buffer.extend([b'%', digit(octet >> 4), digit(octet & 0xf)]);
}

/// Takes `.`, `..` and empty segments out, in place: what is written never gets ahead of what is
/// read.
fn resolve(path: &mut Vec<u8>, parameters: Parameters) {
    let (mut read, mut written) = (0, 0);
    while read < path.len() {
        let start = read + 1;
        let end = path[start..].iter().position(|b| *b == b'/').map_or(path.len(), |at| start + at);
        let is_last = end == path.len();
        let bare = path[start..end].iter().position(|b| *b == b';').map_or(end, |at| start + at);
        let climbs = &path[start..bare] == b"..";
        let stays = climbs || &path[start..bare] == b"." || (start == bare && !is_last);
        if climbs {
            written = path[..written].iter().rposition(|b| *b == b'/').unwrap_or(0);
        }
        if !stays {
            let kept = if parameters == Parameters::Keep { end } else { bare };
            path[written] = b'/';
            path.copy_within(start..kept, written + 1);
            written += 1 + kept - start;
        } else if is_last {
            path[written] = b'/';
            written += 1;
        }
        read = end;
    }
    path.truncate(written);
}

#[cfg(test)]
mod tests;
