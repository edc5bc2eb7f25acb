//! What the mesh says in the server name (SNI) of a TLS handshake.
//!
//! Invariant: nothing in a request can choose the server name, so a site cannot pass for another one.

use aws_lc_rs::digest::{SHA256, digest};
use ballast_model::hex;
use rustls::pki_types::DnsName;

const PORT_PREFIX: char = 'p';
const SITE_SUFFIX: &str = ".site";
/// The bytes of a name that fit into one DNS label.
const LABEL_BYTES: usize = 31;

/// The name with which a caller asks for the further port of this service.
pub fn of_port(service: &str) -> Option<DnsName<'static>> {
    DnsName::try_from(port_label(service)).ok()
}

/// The name with which a node tells a sidecar that a connection is this site's. `port` is from [`of_port`]. Resource names
/// are not valid DNS names, so they are encoded. None if the name does not fit.
pub fn of_site(site: &str, port: Option<&str>) -> Option<DnsName<'static>> {
    let labels = site.as_bytes().chunks(LABEL_BYTES).map(hex::encode);
    let labels: Vec<_> = port.map(str::to_owned).into_iter().chain(labels).collect();
    DnsName::try_from(labels.join(".") + SITE_SUFFIX).ok()
}

/// The label that stands for a further port. It is a hash, so that it leaves room for the name of a site.
pub(crate) fn port_label(service: &str) -> String {
    format!("{PORT_PREFIX}{:.8}", hex::encode(digest(&SHA256, service.as_bytes()).as_ref()))
}

/// The [`port_label`] in a server name.
pub(crate) fn port(server_name: &str) -> Option<&str> {
    server_name.split('.').next().filter(|it| it.starts_with(PORT_PREFIX))
}

/// The site that [`of_site`] has encoded.
pub(crate) fn site(server_name: &str) -> Option<String> {
    let rest = server_name.strip_prefix(port(server_name).unwrap_or_default())?;
    let digits = rest.strip_suffix(SITE_SUFFIX)?.replace('.', "");
    let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    String::from_utf8(digits.as_bytes().chunks(2).map(byte).collect::<Option<_>>()?).ok()
}

/// The name with which a sidecar asks a node for a certificate from the CA with this fingerprint.
pub fn of_ca(fingerprint: &str) -> String {
    format!("{fingerprint:.32}.ca")
}

/// The start of the fingerprint that [`of_ca`] has encoded.
pub fn ca(server_name: &str) -> Option<&str> {
    let digits = server_name.strip_suffix(".ca")?;
    (digits.len() == 32 && digits.bytes().all(|it| it.is_ascii_hexdigit())).then_some(digits)
}
