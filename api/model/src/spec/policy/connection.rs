//! Conditions on the client's TLS connection.

use super::FieldMatch;
use crate::base::settings::settings;

/// A match on a verified client certificate. Set at most one of `equals`, `prefix` and `regex`; with none, it matches if
/// the certificate has the field.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CertificateMatch {
    /// The field to compare. If it has several values, any of them can match.
    pub field: CertificateField,
    /// Exact value to match (up to 4,096 bytes).
    pub equals: Option<String>,
    /// Prefix that the value must start with (up to 4,096 bytes).
    pub prefix: Option<String>,
    /// Regular expression that the value must match (up to 1,024 bytes).
    pub regex: Option<String>,
}

/// A field of a client certificate, in the format of the `X-Client-*` headers.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CertificateField {
    /// The SHA-256 fingerprint, in lowercase hexadecimal without colons.
    #[default]
    Fingerprint,
    /// The subject's distinguished name (RFC 4514), such as `CN=alice,O=Example`.
    Subject,
    /// The subject's common name (CN), such as `alice`.
    CommonName,
    /// The issuer's distinguished name (RFC 4514).
    Issuer,
    /// A subject alternative name with its type, such as `DNS:a.example.com`, `URI:spiffe://example.com/web` or
    /// `email:alice@example.com`.
    San,
    /// The serial number, in lowercase hexadecimal without colons.
    Serial,
}

impl CertificateField {
    /// Every field.
    pub const ALL: &[Self] = &[
        Self::Fingerprint,
        Self::Subject,
        Self::CommonName,
        Self::Issuer,
        Self::San,
        Self::Serial,
    ];

    /// The header that carries the field to members.
    pub fn header(self) -> &'static str {
        match self {
            Self::Fingerprint => "X-Client-Fingerprint",
            Self::Subject | Self::CommonName => "X-Client-Subject",
            Self::Issuer => "X-Client-Issuer",
            Self::San => "X-Client-SAN",
            Self::Serial => "X-Client-Serial",
        }
    }
}

impl CertificateMatch {
    /// The same comparison as a [`FieldMatch`].
    pub fn as_field_match(&self) -> FieldMatch {
        let Self { field, equals, prefix, regex } = self.clone();
        FieldMatch { name: field.as_str().to_owned(), equals, prefix, regex, count: None }
    }
}
