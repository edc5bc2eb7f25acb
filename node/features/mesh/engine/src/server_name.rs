//! What the mesh says in the server name (SNI) of a TLS handshake.
//!
//! Invariant: nothing in a request can choose the server name, so a site cannot pass for another one.

use ballast_model::hex;
use rustls::pki_types::DnsName;

const SITE_SUFFIX: &str = ".site";
/// The bytes of a name that fit into one DNS label.
const LABEL_BYTES: usize = 31;

/// The name with which a node tells a sidecar that a connection is this site's. Site names are not valid DNS names, so it
/// is encoded.
pub fn of_site(site: &str) -> Option<DnsName<'static>> {
    let labels: Vec<_> = site.as_bytes().chunks(LABEL_BYTES).map(hex::encode).collect();
    DnsName::try_from(labels.join(".") + SITE_SUFFIX).ok()
}

/// The site that [`of_site`] has encoded.
pub(crate) fn site(server_name: &str) -> Option<String> {
    let digits = server_name.strip_suffix(SITE_SUFFIX)?.replace('.', "");
    let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    String::from_utf8(digits.as_bytes().chunks(2).map(byte).collect::<Option<_>>()?).ok()
}

/// The name with which a sidecar asks a node for a certificate from the CA with this fingerprint.
pub fn of_ca(fingerprint: &str) -> String {
    format!("{fingerprint:.32}.ca")
}
