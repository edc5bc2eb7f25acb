//! The request headers that select one of a URL's responses (RFC 9111 §4.1).

use ballast_http::{Headers, list};

use super::key;
use super::request::{accepted_codings, coding_bit};

/// The most header names in `Vary`.
const NAME_MAX_COUNT: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Vary {
    pub(super) codings: Option<u8>,
    /// The other names, separated by commas.
    pub(super) names: Box<[u8]>,
    /// A hash of their values, which can be credentials. It is 0 if the request has none of them.
    pub(super) digest: [u8; 16],
}

impl Vary {
    /// Returns `None` if the response cannot be reused. `implied` are names that count as if `Vary` listed them.
    pub(super) fn new(response: &Headers, request: &Headers, implied: &[&[u8]]) -> Option<Self> {
        let accepted = accepted_codings(request);
        let mut codings = None;
        // An encoded response varies by `Accept-Encoding` even if the member forgets to say so.
        for coding in response.list("content-encoding") {
            if !coding.eq_ignore_ascii_case(b"identity") {
                coding_bit(coding).filter(|bit| accepted & bit != 0)?;
                codings = Some(accepted);
            }
        }
        let mut names = Vec::new();
        for name in response.list("vary").chain(implied.iter().copied()) {
            if name == b"*" || !ballast_http::is_token(name) || names.len() == NAME_MAX_COUNT {
                return None;
            } else if name.eq_ignore_ascii_case(b"accept-encoding") {
                codings = Some(accepted);
            } else {
                names.push(name);
            }
        }
        let names: Box<[u8]> = names.join(&b',').into();
        Some(Self { codings, digest: digest(&names, request), names })
    }

    /// The same headers with the values of another request.
    pub(super) fn of_request(&self, request: &Headers) -> Self {
        Self {
            codings: self.codings.map(|_| accepted_codings(request)),
            names: self.names.clone(),
            digest: digest(&self.names, request),
        }
    }

    pub(super) fn matches(&self, request: &Headers) -> bool {
        Self::matcher(request)(self)
    }

    /// Whether it has every header name of `other`.
    pub(super) fn covers(&self, other: &Self) -> bool {
        list(&other.names).all(|name| list(&self.names).any(|it| it.eq_ignore_ascii_case(name)))
    }

    /// Tests several variants, and hashes the request's values only once if they vary by the same headers.
    pub(super) fn matcher<'a>(request: &'a Headers) -> impl FnMut(&'a Self) -> bool {
        let mut last: (&[u8], _) = (b"", [0; 16]);
        move |vary| {
            if *vary.names != *last.0 {
                last = (&vary.names, digest(&vary.names, request));
            }
            vary.digest == last.1 && vary.codings.is_none_or(|it| it == accepted_codings(request))
        }
    }
}

fn digest(names: &[u8], request: &Headers) -> [u8; 16] {
    let mut text = Vec::new();
    for (place, name) in (0_u8..).zip(names.split(|byte| *byte == b',')) {
        for value in key::values(request, name) {
            text.extend([b'\n', place]);
            // Its order is kept, because most applications prefer the first of several equal languages.
            if name.eq_ignore_ascii_case(b"accept-language") {
                let significant = value.iter().filter(|byte| !byte.is_ascii_whitespace());
                text.extend(significant.map(u8::to_ascii_lowercase));
            } else {
                text.extend_from_slice(value);
            }
        }
    }
    if text.is_empty() { [0; 16] } else { key::digest(&text) }
}
