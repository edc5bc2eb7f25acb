//! The marks that requests carry of the virtual servers that have forwarded them, by which those are known that come
//! back (RFC 9110 §7.6.3).
//!
//! ```text
//! Via: 1.0 fred, 1.1 3fa91c02-8d1e44b07c55e210
//!                    virtual  what was sent,
//!                    server   and to which pool
//! ```
//! Some come back for good reason: an application is asked through a virtual server, and asks another one through the
//! same, with the fields that it was sent. So it is a loop only where the same is about to be sent to the same
//! pool once more, or where a request has come back too often.
//!
//! Invariant: a request goes through a virtual server [`PASS_MAX_COUNT`] times at most.

use ballast_http::{Field, FieldName, Headers, HeadersRef};
use ballast_virtual_servers::ViaName;
use memchr::memmem;

use super::forward::push_values;
use crate::session::{Session, Version};
use crate::upstream::{WorkerPool, digest};

/// How often a request may pass a virtual server, whatever becomes of it on the way: where each pass rewrites its
/// path, no two are alike.
const PASS_MAX_COUNT: usize = 10;
/// How often a request with content may come back by the same path.
const NESTED_MAX_COUNT: usize = 2;
/// Length of a mark in hexadecimal.
const MARK_DIGITS: usize = 16;

/// A name of a virtual server, `-`, and a mark.
type Pseudonym = [u8; 8 + 1 + MARK_DIGITS];

/// Forwards a request through a virtual server.
#[derive(Debug)]
pub(crate) struct Passage {
    name: ViaName,
    /// A number that stands for the pool: see [`digest`].
    pool: u64,
    /// The version of HTTP that the request came in.
    version: &'static [u8; 4],
    /// Whether members get `Via`.
    is_told: bool,
}

impl Passage {
    /// For a request of that session that goes to that pool. A request that a rule responds to has none.
    pub(crate) fn new(session: &Session, pool: Option<&WorkerPool>, is_http_10: bool) -> Self {
        Self {
            name: session.server.via,
            pool: pool.map_or(0, |it| it.name_digest),
            version: match session.version {
                Version::Http1 if is_http_10 => b"1.0 ",
                Version::Http1 => b"1.1 ",
                Version::Http2 => b"2.0 ",
                Version::Http3 => b"3.0 ",
            },
            is_told: session.server.http.via,
        }
    }

    /// The mark for a request with this method, target and host.
    pub(crate) fn pseudonym(&self, method: &[u8], target: &[u8], host: &[u8]) -> Pseudonym {
        let mark = digest(digest(digest(self.name.key ^ self.pool, method), target), host);
        let mut pseudonym = [b'-'; 8 + 1 + MARK_DIGITS];
        pseudonym[..8].copy_from_slice(&self.name.text);
        pseudonym[9..17].copy_from_slice(&hexadecimal((mark >> 32) as u32));
        pseudonym[17..].copy_from_slice(&hexadecimal(mark as u32));
        pseudonym
    }

    /// The field that holds the marks; `drops` tells which a policy has not come from us.
    pub(crate) fn field(&self, drops: impl Fn(&[u8]) -> bool) -> Option<FieldName> {
        if self.is_told && !drops(b"via") {
            return Some(FieldName::Via);
        }
        (!drops(b"cdn-loop")).then_some(FieldName::CdnLoop)
    }

    /// Adds the field `marks`, with the values in `received` and then `pseudonym`. They share one field, because not
    /// every application reads a second one.
    #[inline]
    pub(crate) fn add_to(
        &self,
        headers: &mut Headers,
        marks: FieldName,
        pseudonym: &Pseudonym,
        received: Option<HeadersRef<'_>>,
    ) {
        let is_via = marks == FieldName::Via;
        if is_via && received.is_none() {
            let mut value = *b"1.1 00000000-0000000000000000";
            value[..4].copy_from_slice(self.version);
            value[4..].copy_from_slice(pseudonym);
            return headers.push_unchecked(marks, b"Via", &value);
        }
        headers.push_with(marks, if is_via { b"Via" } else { b"CDN-Loop" }, |bytes| {
            push_values(bytes, received.unwrap_or_default(), marks);
            bytes.extend_from_slice(if is_via { self.version } else { b"" });
            bytes.extend_from_slice(pseudonym);
        });
    }
}

/// Whether the request goes round in circles. One with content may have come back as another: services are asked for
/// many things by one path, and some ask themselves.
#[cold]
pub(crate) fn is_loop(
    pseudonym: &Pseudonym,
    has_content: bool,
    HeadersRef { bytes: raw, fields }: HeadersRef<'_>,
) -> bool {
    let mut allowed_count = if has_content { NESTED_MAX_COUNT } else { 0 };
    let is_mark = |field: &&Field| matches!(field.name, FieldName::Via | FieldName::CdnLoop);
    let mut pass_count = 0;
    for field in fields.iter().filter(is_mark) {
        let value = field.value.of_head(raw);
        for at in memmem::find_iter(value, &pseudonym[..9]) {
            pass_count += 1;
            let is_same = value[at..].starts_with(pseudonym);
            if is_same && allowed_count == 0 || pass_count >= PASS_MAX_COUNT {
                return true;
            }
            allowed_count -= usize::from(is_same);
        }
    }
    false
}

/// All eight digits at once: one after the other they would cost more than the mark itself.
fn hexadecimal(number: u32) -> [u8; 8] {
    const ONES: u64 = 0x0101_0101_0101_0101;
    let halves = u64::from(number);
    let halves = (halves | halves << 16) & 0x0000_ffff_0000_ffff;
    let bytes = (halves | halves << 8) & 0x00ff_00ff_00ff_00ff;
    let digits = (bytes | bytes << 4) & (0x0f * ONES);
    let is_letter = ((digits + 0x06 * ONES) >> 4) & ONES;
    // Between `9` and `a` stand 39 other characters.
    (digits + u64::from(b'0') * ONES + is_letter * 39).to_be_bytes()
}

#[cfg(test)]
pub(crate) mod tests;
