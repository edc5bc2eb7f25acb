//! What is wrong with a text that ought to be PEM, and what to do.

use std::fmt;

use base64::Engine as _;

use super::{BASE64, Content, significant};
use crate::base::message::Message;
use crate::message;

/// Why a text can't be read as PEM: the rest of a sentence that begins with the field's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PemFault {
    /// A BEGIN line without its last dashes.
    BeginLine,
    /// A block without its end.
    CutOff {
        /// The block's label.
        label: &'static str,
    },
    /// A block that is no base64.
    Damaged {
        /// The block's label.
        label: &'static str,
    },
    /// A block that lacks lines.
    Incomplete {
        /// The block's label.
        label: &'static str,
    },
    /// DER, which is binary.
    Der {
        /// What was to stand there.
        wanted: Content,
    },
    /// PKCS #12, which is binary.
    Pkcs12,
    /// Base64 alone.
    Unmarked,
    /// Other dashes than PEM has.
    Dashes,
    /// A private key with a passphrase.
    Encrypted,
    /// A private key as OpenSSH writes it.
    Openssh,
    /// There are blocks, or none at all, but not what was to stand there.
    Lacks {
        /// What was to stand there.
        wanted: Content,
        /// What stands there.
        found: Content,
    },
}

impl fmt::Display for PemFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.message().fmt(f)
    }
}

impl std::error::Error for PemFault {}

impl PemFault {
    /// The message of the field error.
    pub fn message(&self) -> Message {
        match *self {
            Self::BeginLine => message!(
                "pem.begin_line",
                "has a BEGIN line that does not end with five dashes (-); provide the \
                 file unmodified"
            ),
            Self::CutOff { label } => message!(
                "pem.truncated",
                "is truncated: the line \"-----END {label}-----\" is missing; provide \
                 the whole file",
                label
            ),
            Self::Damaged { label } => message!(
                "pem.damaged",
                "has invalid base64 between BEGIN {label} and END {label}; provide \
                 the file unmodified",
                label
            ),
            Self::Incomplete { label } => message!(
                "pem.incomplete",
                "is missing lines between BEGIN {label} and END {label}; provide the \
                 file unmodified",
                label
            ),
            Self::Der { wanted } => message!(
                "pem.der",
                "is DER, not PEM; convert it with `{command}`",
                command = conversion(wanted)
            ),
            Self::Pkcs12 => message!(
                "pem.pkcs12",
                "is PKCS #12 (.p12, .pfx), not PEM; convert its certificates and key \
                 with `openssl pkcs12 -in FILE -nodes -out site.pem`"
            ),
            Self::Unmarked => message!(
                "pem.unmarked",
                "is base64 without the BEGIN and END lines; provide the whole file"
            ),
            Self::Dashes => message!(
                "pem.dashes",
                "has BEGIN and END lines without five plain dashes (-) on each side; \
                 provide the file unmodified"
            ),
            Self::Encrypted => message!(
                "pem.encrypted",
                "is encrypted; remove the passphrase with `openssl pkey -in key.pem \
                 -out plain.pem` and provide the result, which Ballast encrypts at \
                 rest"
            ),
            Self::Openssh => message!(
                "pem.openssh",
                "is in OpenSSH format; convert a copy to PKCS #8 with `ssh-keygen -p \
                 -N '' -m pkcs8 -f COPY`"
            ),
            Self::Lacks { wanted, found } => match instead(found) {
                Some(found) => message!(
                    "pem.wrong_content",
                    "contains no {wanted}; found {found}",
                    wanted = name(wanted),
                    found
                ),
                None => message!("pem.missing", "contains no {wanted}", wanted = name(wanted)),
            },
        }
    }

    /// Its code in the API.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Encrypted | Self::Openssh => "unsupported_key",
            _ => "invalid_pem",
        }
    }

    /// What is wrong where there are blocks, but none of `wanted`.
    pub(super) fn of_others(found: Content, wanted: Content) -> Self {
        match (wanted, found) {
            (Content::PrivateKey, Content::EncryptedKey) => Self::Encrypted,
            (Content::PrivateKey, Content::OpensshKey) => Self::Openssh,
            _ => Self::Lacks { wanted, found },
        }
    }

    /// What is wrong with a text without any block.
    pub(super) fn of_unmarked(text: &str, wanted: Content) -> Self {
        if let Some(fault) = Self::of_binary(text, wanted) {
            return fault;
        }
        if text.contains("BEGIN ") {
            return Self::Dashes;
        }
        let base64 = BASE64.decode(significant(text).collect::<String>());
        match base64.ok().filter(|bytes| bytes.first() == Some(&0x30)) {
            Some(bytes) => {
                let is_pkcs_12 = |fault: &Self| *fault == Self::Pkcs12;
                let fault = Self::of_binary(&String::from_utf8_lossy(&bytes), wanted);
                fault.filter(is_pkcs_12).unwrap_or(Self::Unmarked)
            }
            None => Self::Lacks { wanted, found: Content::Other },
        }
    }

    /// Binary files have become text on their way: bytes above 127 are whatever stands for them there.
    fn of_binary(text: &str, wanted: Content) -> Option<Self> {
        let head: String = text.chars().take(12).collect();
        // A sequence with a long length; PKCS #12 begins with its version, 3 (RFC 7292 §4).
        let is_der = head.starts_with('0') && head.chars().nth(1).is_some_and(|c| !c.is_ascii());
        is_der.then(|| match head.contains("\u{2}\u{1}\u{3}0") {
            true => Self::Pkcs12,
            false => Self::Der { wanted },
        })
    }
}

fn conversion(wanted: Content) -> &'static str {
    match wanted {
        Content::RevocationList => "openssl crl -inform der -in FILE -out FILE.pem",
        Content::PrivateKey => "openssl pkey -inform der -in FILE -out FILE.pem",
        Content::OcspResponse => "base64 FILE",
        _ => "openssl x509 -inform der -in FILE -out FILE.pem",
    }
}

/// What is missing, in words.
fn name(wanted: Content) -> Message {
    match wanted {
        Content::RevocationList => {
            message!("pem.wanted_crl", "certificate revocation list (\"BEGIN X509 CRL\")")
        }
        Content::OcspResponse => message!("pem.wanted_ocsp", "OCSP response"),
        Content::PrivateKey => {
            message!("pem.wanted_key", "supported private key (PKCS #8, PKCS #1 or SEC 1)")
        }
        _ => message!("pem.wanted_certificate", "certificate (\"BEGIN CERTIFICATE\")"),
    }
}

/// What is there instead, and what to do.
fn instead(found: Content) -> Option<Message> {
    Some(match found {
        Content::Certificate => message!("pem.found_certificate", "a certificate"),
        Content::RevocationList => message!("pem.found_crl", "a certificate revocation list"),
        Content::OcspResponse => message!("pem.found_ocsp", "an OCSP response"),
        Content::PrivateKey | Content::EncryptedKey | Content::OpensshKey => {
            message!("pem.found_private_key", "a private key")
        }
        Content::PublicKey => message!("pem.found_public_key", "a public key"),
        Content::Request => message!(
            "pem.found_csr",
            "a certificate signing request (CSR); submit it to a CA to get the \
             certificate"
        ),
        Content::Pkcs7 => message!(
            "pem.found_pkcs7",
            "PKCS #7; extract the certificates with `openssl pkcs7 -print_certs \
             -in FILE -out chain.pem`"
        ),
        Content::Other => return None,
    })
}
