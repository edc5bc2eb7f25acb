//! ACME accounts (RFC 8555): a CA that issues certificates automatically, and the cluster's identity at that CA.
//!
//! Invariant: the account key belongs to one directory and one external account. If either changes, the cluster gets
//! a new key, and therefore a new account.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::limits::{ACME_CONTACT_MAX_COUNT, ACME_PROPAGATION_MAX_S, ACME_TEXT_MAX_BYTES};
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::{FieldErrors, StaticMessage, static_message};
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::identity_provider::has_host;
use crate::spec::tls::{tidy_pem, validate_ca_pem};

/// An account with an ACME certificate authority (CA), such as Let's Encrypt, for automatic certificates.
#[settings]
#[derive(Clone, PartialEq)]
pub struct AcmeAccountSpec {
    /// URL of the CA's ACME directory, such as `https://acme-v02.api.letsencrypt.org/directory`. Must use HTTPS.
    pub directory_url: String,
    /// Whether you agree to the CA's terms of service. Most CAs require this to create an account.
    #[field(default)]
    pub terms_of_service_agreed: bool,
    /// Email addresses at which the CA can contact you.
    #[field(omit_default, count = 0..=ACME_CONTACT_MAX_COUNT)]
    pub contacts: Vec<String>,
    /// External account binding (EAB) credentials, for CAs that require an existing account.
    pub external_account: Option<ExternalAccount>,
    /// CA certificates used to verify the ACME server's TLS certificate, in PEM format (up to 64 certificates and 256
    /// KiB). If omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Challenge type used to prove control of the domain names.
    #[field(default)]
    pub challenge: ChallengeType,
    /// How records are published at a DNS provider. The `dns-01` challenge requires this or `use_dns_zones`, and the
    /// others allow neither.
    pub dns: Option<DnsSettings>,
    /// Whether the cluster's own DNS zones complete the `dns-01` challenge for the names in them. Only other names then
    /// need `dns`.
    #[field(since = EDGE)]
    pub use_dns_zones: bool,
    /// The account's private key and the external account's key, encrypted with the cluster key.
    /// Set by the server only, never returned.
    pub secrets_sealed: Option<Sealed>,
}

/// External account binding (EAB): links the ACME account to an existing account at the CA (RFC 8555 §7.3.4).
#[settings]
#[derive(Clone, PartialEq, Eq)]
pub struct ExternalAccount {
    /// Key ID issued by the CA.
    #[field(length = 1..=ACME_TEXT_MAX_BYTES)]
    pub key_id: String,
    /// HMAC key issued by the CA, in base64url. Write-only. If omitted in an update, the stored key is kept, unless
    /// `key_id` or `directory_url` changes.
    pub hmac_key: Option<String>,
}

/// The ACME challenge used to prove control of a domain name.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ChallengeType {
    /// The CA fetches a file over HTTP from port 80 of the domain (RFC 8555 §8.3).
    #[default]
    #[serde(rename = "http-01")]
    Http01,
    /// The CA makes a TLS connection to port 443 of the domain (RFC 8737).
    #[serde(rename = "tls-alpn-01")]
    TlsAlpn01,
    /// The CA looks up a TXT record for the domain (RFC 8555 §8.4). Required for wildcard names such as
    /// `*.example.com`; cannot be used for IP addresses.
    #[serde(rename = "dns-01")]
    Dns01,
}

/// Settings for publishing the DNS records of the `dns-01` challenge.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsSettings {
    /// Name of the hook that creates and deletes the records. Its command is defined under `[acme.dns_hooks]` in each
    /// node's `node.toml`.
    pub hook: String,
    /// Time to wait for a new record to reach all name servers, in seconds.
    #[field(default = 30, range = 0..=ACME_PROPAGATION_MAX_S)]
    pub propagation_s: u32,
}

/// What [`AcmeAccountSpec::secrets_sealed`] holds, as JSON.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountSecrets {
    /// The account's private key, as base64-encoded PKCS #8.
    pub account_key: String,
    /// The external account's HMAC key, as configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hmac_key: Option<String>,
}

impl ChallengeType {
    /// Checks that this challenge can prove control of `name`.
    ///
    /// # Errors
    /// Returns the reason if it cannot.
    pub fn check_name(self, name: &str) -> Result<(), &'static str> {
        self.name_error(name).map_or(Ok(()), |error| Err(error.text))
    }

    /// Why this challenge cannot validate `name`, if it cannot.
    pub(crate) fn name_error(self, name: &str) -> Option<StaticMessage> {
        match self {
            // RFC 8738 §7.
            Self::Dns01 if name.parse::<std::net::IpAddr>().is_ok() => Some(static_message!(
                "acme_account.address_needs_http",
                "an IP address requires the http-01 or tls-alpn-01 challenge"
            )),
            Self::Http01 | Self::TlsAlpn01 if name.starts_with("*.") => Some(static_message!(
                "acme_account.wildcard_needs_dns",
                "a wildcard name requires an account with the dns-01 challenge"
            )),
            Self::Dns01 | Self::Http01 | Self::TlsAlpn01 => None,
        }
    }
}

impl fmt::Debug for AccountSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccountSecrets")
    }
}

impl fmt::Debug for ExternalAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExternalAccount").field("key_id", &self.key_id).finish_non_exhaustive()
    }
}

impl fmt::Debug for AcmeAccountSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AcmeAccountSpec")
            .field("directory_url", &self.directory_url)
            .field("external_account", &self.external_account)
            .field("challenge", &self.challenge)
            .finish_non_exhaustive()
    }
}

impl AcmeAccountSpec {
    /// An account at `directory_url`, with the terms of service accepted and no external account binding.
    pub fn at(directory_url: impl Into<String>) -> Self {
        Self {
            directory_url: directory_url.into(),
            terms_of_service_agreed: true,
            contacts: Vec::new(),
            external_account: None,
            ca_pem: None,
            challenge: ChallengeType::default(),
            dns: None,
            use_dns_zones: false,
            secrets_sealed: None,
        }
    }

    /// Whether both specs are the same account with the same key: their directory and external account match.
    pub fn is_same_account(&self, other: &Self) -> bool {
        let key_id = |spec: &Self| spec.external_account.as_ref().map(|it| it.key_id.clone());
        self.directory_url == other.directory_url && key_id(self) == key_id(other)
    }

    fn validate_external(&self, errors: &mut FieldErrors) {
        let Some(external) = &self.external_account else { return };
        let Some(key) = &external.hmac_key else {
            return errors.require(self.secrets_sealed.is_some(), "hmac_key", "required", || {
                message!(
                    "acme_account.hmac_key_required",
                    "is required for a new external account, and when directory_url changes"
                )
            });
        };
        // CAs provide the key with or without padding.
        let digits = key.trim_end_matches('=');
        let is_base64url = digits.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
        errors.length("hmac_key", digits.len(), 1, ACME_TEXT_MAX_BYTES);
        errors.require(is_base64url && digits.len() % 4 != 1, "hmac_key", "invalid_key", || {
            message!(
                "acme_account.invalid_hmac_key",
                "must be base64url (letters, digits, - and _), as provided by the CA"
            )
        });
    }
}

impl Spec for AcmeAccountSpec {
    const KIND: Kind = Kind::AcmeAccount;

    fn tidy(&mut self) {
        if let Some(pem) = &mut self.ca_pem {
            tidy_pem(pem, Content::Certificate);
        }
        for contact in &mut self.contacts {
            // Accept the `mailto:` form that other ACME clients use.
            if let Some(address) = contact.strip_prefix("mailto:") {
                *contact = address.to_owned();
            }
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        errors.require(
            is_directory_url(&self.directory_url),
            "directory_url",
            "invalid_url",
            || {
                message!(
                    "acme_account.invalid_directory_url",
                    "must be a URL of the form https://host[:port]/path, without \
                     credentials, query or fragment"
                )
            },
        );
        errors.within("contacts", |errors| {
            for (i, contact) in self.contacts.iter().enumerate().take(ACME_CONTACT_MAX_COUNT) {
                errors.require(is_mail_address(contact), i, "invalid_address", || {
                    message!(
                        "acme_account.invalid_contact",
                        "must be a single email address, such as admin@example.com"
                    )
                });
            }
        });
        errors.within("external_account", |errors| self.validate_external(errors));
        if let Some(pem) = &self.ca_pem {
            validate_ca_pem(errors, "ca_pem", pem);
        }
        let is_allowed = !self.use_dns_zones || self.challenge == ChallengeType::Dns01;
        errors.require(is_allowed, "use_dns_zones", "not_allowed", || {
            message!(
                "field.requires_value",
                "is only allowed when {field} is {value}",
                field = "challenge",
                value = "dns-01"
            )
        });
        match (&self.dns, self.challenge) {
            (Some(dns), ChallengeType::Dns01) => errors.within("dns", |errors| {
                crate::base::validate::name(errors, "hook", &dns.hook);
            }),
            (None, ChallengeType::Dns01) if !self.use_dns_zones => {
                let message = message!(
                    "acme_account.dns_required",
                    "is required for the dns-01 challenge; set dns.hook to a program that \
                     creates the DNS records, or use_dns_zones for names in Ballast's own zones"
                );
                errors.push("dns", "required", message);
            }
            (Some(_), _) => errors.push(
                "dns",
                "not_allowed",
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "challenge",
                    value = "dns-01"
                ),
            ),
            (None, _) => {}
        }
    }

    fn inherit(&mut self, previous: &Self) {
        let gives_key = self.external_account.as_ref().is_some_and(|it| it.hmac_key.is_some());
        if self.secrets_sealed.is_none() && !gives_key && self.is_same_account(previous) {
            self.secrets_sealed.clone_from(&previous.secrets_sealed);
        }
    }

    fn redact(&mut self) {
        self.secrets_sealed = None;
        if let Some(external) = &mut self.external_account {
            external.hmac_key = None;
        }
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secrets_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secrets_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secrets_sealed.as_ref().map(|_| "secrets_sealed")
    }
}

fn is_directory_url(url: &str) -> bool {
    let authority = url.strip_prefix("https://").and_then(|rest| rest.split('/').next());
    url.len() <= ACME_TEXT_MAX_BYTES
        && url.bytes().all(|b| b.is_ascii_graphic())
        && !url.contains(['?', '#', '@', '\\', '"', '<', '>'])
        && authority.is_some_and(has_host)
}

/// Whether `text` is a single email address without a display name, which is all that RFC 8555 §7.3 allows.
fn is_mail_address(text: &str) -> bool {
    let parts = text.split_once('@');
    text.len() <= ACME_TEXT_MAX_BYTES
        && text.bytes().all(|b| b > b' ' && b != 0x7f && !b",?<>\"".contains(&b))
        && parts
            .is_some_and(|(user, host)| !user.is_empty() && !host.is_empty() && !host.contains('@'))
}

#[cfg(test)]
mod tests;
