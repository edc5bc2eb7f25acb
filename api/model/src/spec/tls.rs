//! What TLS settings of virtual servers and pools have in common.

use crate::base::limits::{CA_CERTIFICATE_MAX_COUNT, PEM_MAX_BYTES};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::{self, Content, Pem};
use crate::message;

pub mod suite;

/// A TLS protocol version.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    /// TLS 1.2 (RFC 5246), with forward secrecy and AEAD suites only.
    #[serde(rename = "1.2")]
    Tls12,
    /// TLS 1.3 (RFC 8446).
    #[serde(rename = "1.3")]
    Tls13,
}

/// Checks that `min` is not above `max`.
pub(crate) fn validate_versions(errors: &mut FieldErrors, min: TlsVersion, max: TlsVersion) {
    errors.require(min <= max, "min_version", "out_of_range", || {
        message!(
            "field.min_version_too_high",
            "must not exceed max_version, which is {max} (got {min})",
            max = max.as_str(),
            min = min.as_str()
        )
    });
}

/// Checks a text that holds certificates of authorities.
pub(crate) fn validate_ca_pem(errors: &mut FieldErrors, segment: &str, text: &str) {
    let Some(count) = validate_pem(errors, segment, text, Content::Certificate) else { return };
    errors.require(count <= CA_CERTIFICATE_MAX_COUNT, segment, "out_of_range", || {
        message!(
            "pem.too_many_certificates",
            "must not contain more than {max} certificates (got {count})",
            max = CA_CERTIFICATE_MAX_COUNT,
            count
        )
    });
}

/// Checks a text that everybody may read, and in which blocks of `wanted` are to stand; how many do.
pub(crate) fn validate_pem(
    errors: &mut FieldErrors,
    segment: &str,
    text: &str,
    wanted: Content,
) -> Option<usize> {
    errors.length(segment, text.len(), 1, PEM_MAX_BYTES);
    let read = pem::read(text, wanted);
    if pem::holds_private_key(text) || read.as_ref().is_ok_and(Pem::holds_key) {
        errors.push(
            segment,
            "secret_key",
            message!(
                "pem.private_key_exposed",
                "must not contain a private key, because anyone who can read the \
                 configuration can read this field"
            ),
        );
        return None;
    }
    match read {
        Ok(pem) => Some(pem.count()),
        Err(fault) => {
            errors.push(segment, fault.code(), fault.message());
            None
        }
    }
}

/// Leaves nothing in `text` but blocks of `wanted`. What is at fault is left for the checks to tell.
pub(crate) fn tidy_pem(text: &mut String, wanted: Content) {
    if !pem::holds_private_key(text)
        && let Ok(pem) = pem::read(text, wanted)
        && !pem.holds_key()
    {
        *text = pem.to_text(text);
    }
}

/// Whether `name` may stand in a certificate: a DNS name without a final dot, or an IP address.
pub(crate) fn is_server_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    name.parse::<std::net::IpAddr>().is_ok() || (name.len() <= 253 && name.split('.').all(is_label))
}
