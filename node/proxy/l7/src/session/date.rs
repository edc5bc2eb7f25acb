//! The `Date` value, formatted once per second and worker.

use std::cell::Cell;
use std::io::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use httpdate::HttpDate;

/// Every date until the year 9999 has this length (RFC 9110 §5.6.7).
pub(crate) type DateText = [u8; b"Thu, 01 Jan 1970 00:00:00 GMT".len()];

/// The last formatted second, and its text.
#[derive(Debug, Default)]
pub(crate) struct DateCache(Cell<Option<(u64, DateText)>>);

impl DateCache {
    pub(crate) fn at(&self, unix_ms: u64) -> DateText {
        let now_s = unix_ms / 1_000;
        match self.0.get() {
            Some((cached_s, text)) if cached_s == now_s => text,
            _ => self.format(now_s),
        }
    }

    #[cold]
    fn format(&self, now_s: u64) -> DateText {
        let mut text = *b"Thu, 01 Jan 1970 00:00:00 GMT";
        let _ =
            write!(&mut text[..], "{}", HttpDate::from(UNIX_EPOCH + Duration::from_secs(now_s)));
        self.0.set(Some((now_s, text)));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_have_the_format_of_http() {
        let cache = DateCache::default();
        for (unix_ms, text) in [
            (784_111_777_000, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (784_111_777_999, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (784_111_778_000, "Sun, 06 Nov 1994 08:49:38 GMT"),
            (1_709_164_799_999, "Wed, 28 Feb 2024 23:59:59 GMT"),
            (253_402_300_799_000, "Fri, 31 Dec 9999 23:59:59 GMT"),
            (0, "Thu, 01 Jan 1970 00:00:00 GMT"),
        ] {
            assert_eq!(cache.at(unix_ms), text.as_bytes());
        }
    }
}
