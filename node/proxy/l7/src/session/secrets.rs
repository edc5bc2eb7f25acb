//! Keeps API keys and tokens that clients send in the query out of the access log.

use std::borrow::Cow;

use ballast_virtual_servers::VirtualServer;
use percent_encoding::percent_decode;

/// Replaces the values of the virtual server's credential parameters in a target or URL.
pub(super) fn mask<'u>(server: &VirtualServer, url: &'u [u8]) -> Cow<'u, [u8]> {
    let names = server.secret_parameters();
    let Some(mark) = names.clone().next().and_then(|_| memchr::memchr(b'?', url)) else {
        return Cow::Borrowed(url);
    };
    let is_secret = |name: &[u8]| names.clone().any(|it| percent_decode(name).eq(it.bytes()));
    let mut masked = url[..=mark].to_vec();
    for pair in url[mark + 1..].split(|byte| *byte == b'&') {
        match memchr::memchr(b'=', pair).filter(|at| is_secret(&pair[..*at])) {
            Some(at) => masked.extend(pair[..=at].iter().chain(b"***")),
            None => masked.extend_from_slice(pair),
        }
        masked.push(b'&');
    }
    masked.pop();
    Cow::Owned(masked)
}
