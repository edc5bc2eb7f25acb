//! Settings that leave some clients without a handshake, as the virtual server's certificates are.

use ballast_model::{CipherSuite, NamedTls, ServerTls, TlsVersion};

use super::certificate::Certificate;
use super::sni::SniTable;

/// Why clients of some version can't have that certificate under the settings at `place`, in a sentence: no suite
/// that is allowed fits its key.
pub(super) fn of_key(
    place: &str,
    settings: &ServerTls,
    certificate: &Certificate,
) -> Option<String> {
    let algorithm = certificate.key().key.algorithm();
    let of_12 = |suite: &&CipherSuite| suite.version() == TlsVersion::Tls12;
    // Suites of TLS 1.3 fit every key.
    let mut offered = settings.cipher_suites.iter().filter(of_12).peekable();
    offered.peek()?;
    if offered.any(|suite| ballast_tls::suite::fits(*suite, algorithm)) {
        return None;
    }
    Some(format!(
        "{place}.cipher_suites contains no TLS 1.2 suite for {algorithm:?} keys, so TLS 1.2 clients cannot connect",
    ))
}

/// The same for clients that ask for the names at that position of `by_name`; or that there is no certificate for one.
pub(super) fn of_names(
    position: usize,
    named: &NamedTls,
    table: &SniTable,
    has_sites: bool,
) -> Option<String> {
    let place = format!("tls.by_name[{position}]");
    named.server_names.iter().find_map(|name| match table.find_known(&name.to_ascii_lowercase()) {
        Some(choice) => {
            choice.all().find_map(|own| of_key(&format!("{place}.tls"), &named.tls, own))
        }
        // Each name below a wildcard can have its own certificate. So can a site, whose status reports a missing one.
        None if has_sites || name.starts_with("*.") => None,
        None => Some(format!("{place} applies to {name}, but no certificate covers that name")),
    })
}
