//! Parses `Cache-Control` (RFC 9111 §5.2) and the time values of HTTP.

use std::time::{SystemTime, UNIX_EPOCH};

use ballast_http::Headers;

/// The value of a larger number of seconds (RFC 9111 §1.2.2).
pub(super) const SECONDS_MAX: u64 = 1 << 31;

/// The directives of a request or response. Durations are in ms.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CacheControl {
    pub(super) no_store: bool,
    /// Also if it is qualified with field names, as is `private`.
    pub(super) no_cache: bool,
    pub(super) private: bool,
    pub(super) public: bool,
    /// Also `proxy-revalidate`.
    pub(super) must_revalidate: bool,
    pub(super) must_understand: bool,
    pub(super) only_if_cached: bool,
    pub(super) max_age_ms: Option<u64>,
    pub(super) s_maxage_ms: Option<u64>,
    pub(super) max_stale_ms: Option<u64>,
    pub(super) min_fresh_ms: Option<u64>,
    pub(super) stale_while_revalidate_ms: Option<u64>,
    pub(super) stale_if_error_ms: Option<u64>,
}

impl CacheControl {
    pub(super) fn parse(headers: &Headers) -> Self {
        let mut control = Self::default();
        for line in headers.get_all("cache-control") {
            control.add_restrictions(line);
            elements(line).for_each(|directive| control.add(directive));
        }
        control
    }

    /// Restrictions count wherever they appear, so that a stray quote or semicolon cannot hide `private`.
    pub(super) fn add_restrictions(&mut self, line: &[u8]) {
        for word in line.split(|byte| b",; \t\"=".contains(byte)) {
            self.no_store |= word.eq_ignore_ascii_case(b"no-store");
            self.no_cache |= word.eq_ignore_ascii_case(b"no-cache");
            self.private |= word.eq_ignore_ascii_case(b"private");
        }
    }

    /// Adds the restrictions of another header.
    pub(super) fn restrict(&mut self, other: &Self) {
        self.no_store |= other.no_store;
        self.no_cache |= other.no_cache;
        self.private |= other.private;
    }

    pub(super) fn add(&mut self, directive: &[u8]) {
        let mut parts = directive.splitn(2, |byte| *byte == b'=');
        let (name, argument) = (parts.next().unwrap_or_default(), parts.next());
        let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
        self.public |= is("public");
        self.must_revalidate |= is("must-revalidate") || is("proxy-revalidate");
        self.must_understand |= is("must-understand");
        self.only_if_cached |= is("only-if-cached");
        if is("max-stale") && argument.is_none() {
            self.max_stale_ms = Some(SECONDS_MAX * 1_000);
            return;
        }
        let durations = [
            ("max-age", &mut self.max_age_ms),
            ("s-maxage", &mut self.s_maxage_ms),
            ("max-stale", &mut self.max_stale_ms),
            ("min-fresh", &mut self.min_fresh_ms),
            ("stale-while-revalidate", &mut self.stale_while_revalidate_ms),
            ("stale-if-error", &mut self.stale_if_error_ms),
        ];
        if let Some((_, field)) = durations.into_iter().find(|(known, _)| is(known)) {
            // An invalid value means stale, and of several the shortest applies (RFC 9111 §4.2.1).
            let ms = argument.map(unquoted).and_then(seconds_as_ms).unwrap_or(0);
            *field = Some(field.map_or(ms, |earlier| earlier.min(ms)));
        }
    }
}

/// The elements of a comma-separated list that may contain quoted strings.
pub(crate) fn elements(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    let is_separator = move |byte: &u8| {
        is_quoted ^= *byte == b'"';
        *byte == b',' && !is_quoted
    };
    line.split(is_separator).map(<[u8]>::trim_ascii)
}

fn unquoted(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")).unwrap_or(text)
}

/// Parses decimal digits, saturating on overflow.
pub(super) fn number(digits: &[u8]) -> Option<u64> {
    let add = |sum: u64, digit: &u8| sum.saturating_mul(10).saturating_add((digit - b'0').into());
    let is_valid = !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
    is_valid.then(|| digits.iter().fold(0, add))
}

pub(super) fn seconds_as_ms(digits: &[u8]) -> Option<u64> {
    Some(number(digits)?.min(SECONDS_MAX) * 1_000)
}

/// The date in the header `name`, in ms since the Unix epoch.
pub(crate) fn date_ms(headers: &Headers, name: &str) -> Option<u64> {
    let text = headers.get_str(name)?;
    let time = httpdate::parse_http_date(text).ok().or_else(|| parse_leniently(text))?;
    Some(time.duration_since(UNIX_EPOCH).ok()?.as_secs() * 1_000)
}

/// Ignores case (RFC 9111 §4.2), and a weekday that does not match the date.
fn parse_leniently(date: &str) -> Option<SystemTime> {
    let mut is_in_word = false;
    let capitalize = |c: char| match std::mem::replace(&mut is_in_word, c.is_ascii_alphabetic()) {
        true => c.to_ascii_lowercase(),
        false => c.to_ascii_uppercase(),
    };
    let date = date.chars().map(capitalize).collect::<String>().replace("Gmt", "GMT");
    let (days, rest) = (["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"], date.get(3..)?);
    days.iter().find_map(|day| httpdate::parse_http_date(&format!("{day}{rest}")).ok())
}
