//! Finds the TLS server name or the HTTP host in a client's first bytes, without buffering them.
//!
//! The scanner has a fixed size and takes a byte at a time, because a post-quantum `ClientHello` spans two segments and
//! browsers shuffle its extensions. It keeps only hashes of the name's last labels.

#[cfg(not(target_arch = "bpf"))]
mod rules;
#[cfg(test)]
mod tests;

#[cfg(not(target_arch = "bpf"))]
pub use rules::NameRules;

/// The most labels that a listed name can have.
pub const LABEL_MAX_COUNT: usize = 8;
/// A client that has not named a server within this many bytes names none.
pub const SCAN_MAX_BYTES: u32 = 32 * 1024;

/// Bits of a listed name. The entry for the hash 0 has the last two.
mod rule {
    pub(super) const ALLOW: u32 = 1;
    pub(super) const DENY: u32 = 1 << 1;
    /// `ALLOW` and `DENY` are shifted by this for a wildcard.
    pub(super) const WILDCARD_SHIFT: u32 = 2;
    pub(super) const ALLOW_UNLISTED: u32 = 1 << 4;
    pub(super) const ALLOW_MISSING: u32 = 1 << 5;
}

/// What the next byte belongs to.
mod step {
    pub(super) const START: u32 = 0;
    pub(super) const METHOD: u32 = 1;
    pub(super) const TARGET: u32 = 2;
    pub(super) const REQUEST_LINE: u32 = 3;
    pub(super) const HEADERS: u32 = 4;
    pub(super) const HOST: u32 = 5;
    pub(super) const HELLO: u32 = 6;
    pub(super) const SESSION_ID: u32 = 7;
    pub(super) const CIPHER_SUITES: u32 = 8;
    pub(super) const COMPRESSION: u32 = 9;
    pub(super) const EXTENSION: u32 = 10;
    pub(super) const NAME_LENGTH: u32 = 11;
    pub(super) const NAME: u32 = 12;
    pub(super) const FOUND: u32 = 13;
    pub(super) const MISSING: u32 = 14;
}

/// What the lists say about a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameVerdict {
    /// It continues.
    Allowed,
    /// Its name is denied, or not allowed.
    Denied,
    /// It names no server, and has to.
    Missing,
}

/// The parser's state for one connection.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scanner {
    /// A ring of the hashes of the last labels.
    labels: [u64; LABEL_MAX_COUNT],
    label: u64,
    /// The last bytes of HTTP, or an incomplete TLS record header.
    window: u64,
    label_count: u32,
    step: u32,
    /// The number of bytes consumed.
    pub position: u32,
    /// The next TLS field: the bytes before it, its missing bytes, and its value so far.
    skip_bytes: u32,
    field_bytes: u32,
    field: u32,
    /// What is left of the record, and of the `ClientHello` after the next field.
    record_bytes: u32,
    hello_bytes: u32,
}

impl Scanner {
    /// Whether it needs no more bytes.
    #[inline(always)]
    pub const fn is_done(&self) -> bool {
        self.step >= step::FOUND
    }

    /// Consumes up to `available` bytes whose values do not matter.
    #[inline(always)]
    pub fn skip(&mut self, available: u32) {
        let count = self.skip_bytes.min(self.record_bytes).min(available);
        self.skip_bytes -= count;
        self.record_bytes -= count;
        self.position += count;
    }

    /// Consumes the byte that follows a [`skip`](Self::skip).
    #[inline(always)]
    pub fn push(&mut self, byte: u8) {
        self.position += 1;
        if self.position > SCAN_MAX_BYTES {
            self.step = step::MISSING;
        } else if self.step == step::START && byte == 22 {
            (self.step, self.window, self.field_bytes) = (step::HELLO, 22, 4);
        } else if self.step < step::HELLO {
            self.push_http(byte);
        } else if self.record_bytes > 0 {
            self.record_bytes -= 1;
            self.push_hello(byte);
        } else {
            self.push_record_header(byte);
        }
    }

    /// Applies the lists. `listed` returns the bits of a hash, or 0.
    #[inline(always)]
    pub fn verdict(&self, listed: impl Fn(u64) -> u32) -> NameVerdict {
        let mut bits = listed(0);
        if self.step != step::FOUND {
            let is_allowed = bits & rule::ALLOW_MISSING != 0;
            return if is_allowed { NameVerdict::Allowed } else { NameVerdict::Missing };
        }
        let mut hash = 0;
        for depth in 1..=LABEL_MAX_COUNT as u32 {
            hash = self.extend_suffix(hash, depth);
            let found = listed(hash);
            if depth == self.label_count {
                bits |= found;
                break;
            }
            bits |= found >> rule::WILDCARD_SHIFT;
        }
        let is_allowed = bits & rule::DENY == 0 && bits & (rule::ALLOW | rule::ALLOW_UNLISTED) != 0;
        if is_allowed { NameVerdict::Allowed } else { NameVerdict::Denied }
    }

    /// The hash of the last `depth` labels, from that of one less.
    #[inline(always)]
    const fn extend_suffix(&self, hash: u64, depth: u32) -> u64 {
        mix(hash, self.labels[self.label_count.wrapping_sub(depth) as usize % LABEL_MAX_COUNT])
    }

    #[inline(always)]
    fn push_http(&mut self, byte: u8) {
        if byte == b'\r' {
            return;
        }
        let before = self.window;
        self.window = before << 8 | u64::from(byte.to_ascii_lowercase());
        self.step = match (self.step, byte) {
            (step::START, b'\n') => step::START,
            (step::START | step::METHOD, b'A'..=b'Z') | (step::METHOD, b'-' | b'_') => step::METHOD,
            (step::METHOD, b' ') => step::TARGET,
            // An absolute URL would override the header (RFC 9112 §3.2.2).
            (step::TARGET, b'/' | b'*') => step::REQUEST_LINE,
            (step::REQUEST_LINE, b'\n') if before >> 8 == u64::from_be_bytes(*b"\0http/1.") => {
                step::HEADERS
            }
            (step::REQUEST_LINE, b'\n') => step::MISSING,
            (step::HEADERS, b'\n') if before as u8 == b'\n' => step::MISSING,
            (step::HEADERS, b':') if before << 24 == u64::from_be_bytes(*b"\nhost\0\0\0") => {
                step::HOST
            }
            (step::REQUEST_LINE | step::HEADERS, _) | (step::HOST, b' ' | b'\t') => return,
            (step::HOST, b':' | b'\n') => return self.end_name(),
            (step::HOST, _) => return self.push_name(byte),
            _ => step::MISSING,
        };
    }

    /// A handshake message can be split across records (RFC 8446 §5.1).
    #[inline(always)]
    const fn push_record_header(&mut self, byte: u8) {
        self.window = self.window << 8 | byte as u64;
        if self.window >> 24 == 0x1603 {
            (self.record_bytes, self.window) = (self.window as u16 as u32, 0);
        } else if self.window >> 32 != 0 || self.window == 0 {
            self.step = step::MISSING;
        }
    }

    /// RFC 8446 §4.1.2, RFC 6066 §3.
    #[inline(always)]
    fn push_hello(&mut self, byte: u8) {
        self.field = self.field << 8 | u32::from(byte);
        self.field_bytes -= 1;
        if self.step == step::NAME {
            self.push_name(byte);
        }
        if self.field_bytes > 0 {
            return;
        }
        let field = core::mem::take(&mut self.field);
        (self.skip_bytes, self.field_bytes, self.step) = match self.step {
            step::HELLO if field >> 24 == 1 => {
                self.hello_bytes = field & 0xff_ffff;
                (34, 1, step::SESSION_ID)
            }
            step::SESSION_ID => (field, 2, step::CIPHER_SUITES),
            step::CIPHER_SUITES => (field, 1, step::COMPRESSION),
            step::COMPRESSION => (field + 2, 4, step::EXTENSION),
            step::EXTENSION if field >> 16 == 0 => (3, 2, step::NAME_LENGTH),
            step::EXTENSION => (field & 0xffff, 4, step::EXTENSION),
            step::NAME_LENGTH if field > 0 => (0, field, step::NAME),
            step::NAME => return self.end_name(),
            _ => (0, 0, step::MISSING),
        };
        match self.hello_bytes.checked_sub(self.skip_bytes + self.field_bytes) {
            Some(rest) => self.hello_bytes = rest,
            None => self.step = step::MISSING,
        }
    }

    #[inline(always)]
    const fn push_name(&mut self, byte: u8) {
        if byte != b'.' {
            self.label = mix(self.label, byte.to_ascii_lowercase() as u64);
        } else if self.label != 0 {
            self.labels[self.label_count as usize % LABEL_MAX_COUNT] = self.label;
            (self.label, self.label_count) = (0, self.label_count + 1);
        }
    }

    #[inline(always)]
    const fn end_name(&mut self) {
        self.push_name(b'.');
        self.step = if self.label_count == 0 { step::MISSING } else { step::FOUND };
    }
}

/// Never 0. It needs no key: a collision only lets a client ask for a name that no member serves.
#[inline(always)]
const fn mix(hash: u64, value: u64) -> u64 {
    (hash.rotate_left(23) ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1
}
