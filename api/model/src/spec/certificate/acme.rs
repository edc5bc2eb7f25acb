//! Automatic certificates, which the cluster obtains from a CA with ACME.

use std::collections::BTreeSet;

use crate::base::limits::{ACME_NAME_MAX_COUNT, ACME_TEXT_MAX_BYTES};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::tls::is_server_name;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The ACME account and domain names for an automatic certificate.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeSource {
    /// Name of the ACME account that orders the certificate.
    pub account: String,
    /// Names that the certificate covers. Each is a DNS name, a wildcard such as `*.example.com`, or an IP address if
    /// the CA supports that.
    #[field(count = 1..=ACME_NAME_MAX_COUNT)]
    pub names: Vec<String>,
    /// Certificate profile to request if the CA offers several, such as `shortlived`. If omitted, the CA's default
    /// profile is used.
    #[field(length = 1..=ACME_TEXT_MAX_BYTES)]
    pub profile: Option<String>,
    /// Type of the private key generated for each certificate.
    #[field(omit_default)]
    pub key_type: CertificateKeyType,
}

/// The type of a certificate's private key.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CertificateKeyType {
    /// ECDSA with curve P-256.
    #[default]
    EcdsaP256,
    /// ECDSA with curve P-384.
    EcdsaP384,
    /// 2,048-bit RSA, for clients that do not support ECDSA.
    #[serde(rename = "rsa_2048")]
    Rsa2048,
    /// 4,096-bit RSA.
    #[serde(rename = "rsa_4096")]
    Rsa4096,
}

/// The parameters with which a certificate was ordered.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ordered {
    /// URL of the CA's ACME directory.
    pub directory_url: String,
    /// Names that were requested.
    pub names: BTreeSet<String>,
    /// Certificate profile that was requested, if any.
    pub profile: Option<String>,
    /// Type of the private key. Omitted for `ecdsa_p256`.
    #[field(omit_default)]
    pub key_type: CertificateKeyType,
}

/// Details of a certificate obtained with ACME.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obtained {
    /// Parameters of the order. If the configuration differs from them, a new certificate is ordered immediately.
    pub ordered: Ordered,
    /// Time at which the certificate was obtained, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Start of the validity period, in milliseconds since the Unix epoch.
    pub not_before_ms: u64,
    /// End of the validity period, in milliseconds since the Unix epoch.
    pub not_after_ms: u64,
}

impl Obtained {
    /// When to renew the certificate if the CA suggests no window.
    pub fn renew_at_ms(&self) -> u64 {
        renew_at_ms(self.not_before_ms, self.not_after_ms)
    }

    /// When a renewal that was due at `due_at_ms` becomes overdue. Two thirds of the remaining time are left to fix it.
    pub fn overdue_at_ms(&self, due_at_ms: u64) -> u64 {
        due_at_ms.saturating_add(self.not_after_ms.saturating_sub(due_at_ms) / 3)
    }

    /// How long before expiry a renewal becomes overdue, in seconds.
    pub(super) fn warning_s(&self) -> i64 {
        let overdue_at_ms = self.overdue_at_ms(self.renew_at_ms());
        let left_ms = self.not_after_ms.saturating_sub(overdue_at_ms);
        i64::try_from(left_ms / 1_000).unwrap_or(i64::MAX)
    }
}

/// When to renew a certificate that is valid from `not_before_ms` to `not_after_ms`: when a third of its lifetime is
/// left, or half if the lifetime is under ten days. All times are in ms since the Unix epoch.
pub fn renew_at_ms(not_before_ms: u64, not_after_ms: u64) -> u64 {
    let lifetime_ms = not_after_ms.saturating_sub(not_before_ms);
    let is_short = lifetime_ms < 10 * DAY_MS;
    not_after_ms.saturating_sub(lifetime_ms / if is_short { 2 } else { 3 })
}

impl AcmeSource {
    /// A certificate with the default profile and key type.
    pub fn new<N: Into<String>>(
        account: impl Into<String>,
        names: impl IntoIterator<Item = N>,
    ) -> Self {
        Self {
            account: account.into(),
            names: names.into_iter().map(Into::into).collect(),
            profile: None,
            key_type: CertificateKeyType::default(),
        }
    }

    /// The parameters of an order at the CA with this directory URL.
    pub fn ordered_at(&self, directory_url: &str) -> Ordered {
        // Let's Encrypt rejects an order that has both a name and a wildcard that covers it.
        let is_needed = |name: &&String| !self.has_wildcard_for(name);
        Ordered {
            directory_url: directory_url.to_owned(),
            names: self.names.iter().filter(is_needed).cloned().collect(),
            profile: self.profile.clone(),
            key_type: self.key_type,
        }
    }

    /// Whether one of the other names is a wildcard that covers `name`.
    fn has_wildcard_for(&self, name: &str) -> bool {
        let above = name.split_once('.').filter(|(first, _)| *first != "*");
        above.is_some_and(|(_, above)| {
            self.names.iter().any(|other| other.strip_prefix("*.") == Some(above))
        })
    }

    pub(super) fn tidy(&mut self) {
        for name in &mut self.names {
            name.make_ascii_lowercase();
            if name.ends_with('.') {
                name.pop();
            }
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        crate::base::validate::name(errors, "account", &self.account);
        errors.within("names", |errors| {
            let mut seen = BTreeSet::new();
            for (i, name) in self.names.iter().enumerate().take(ACME_NAME_MAX_COUNT) {
                validate_name(errors, i, name);
                errors.require(seen.insert(name), i, "duplicate", || {
                    message!(
                        "field.duplicate_value",
                        "is a duplicate: {value} is already listed",
                        value = name
                    )
                });
            }
        });
    }
}

pub(crate) fn validate_name(errors: &mut FieldErrors, position: usize, name: &str) {
    errors.require(is_name(name), position, "invalid_name", || {
        message!(
            "certificate.invalid_name",
            "must be an IP address or a DNS name such as example.com or \
             *.example.com (got {name:?}); use Punycode (xn--…) for international \
             names",
            name
        )
    });
}

/// Whether a CA can issue a certificate for `name`. Nobody owns a single-label name.
fn is_name(name: &str) -> bool {
    let host = name.strip_prefix("*.").unwrap_or(name);
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    is_address
        || (is_server_name(host) && host.contains('.') && host.parse::<std::net::IpAddr>().is_err())
}
