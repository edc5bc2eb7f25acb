//! Certificates: a chain and its private key.
//!
//! Invariant: the chain and key that the cluster got by itself are changed by the next ones alone, whatever is declared.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use crate::base::kind::Kind;
use crate::base::limits::{OCSP_RESPONSE_MAX_BYTES, PEM_MAX_BYTES};
use crate::base::resource::{Reference, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::{self, Content};
use crate::message;
use crate::spec::tls::validate_pem;
use crate::spec::virtual_server::validate_server_names;

pub mod acme;

use acme::{AcmeSource, Obtained};

pub use crate::base::resource::Sealed;

/// Stands behind a chain with which the private key was stored. Readers of PEM take no notice of it.
const EXPOSED_KEY_NOTE: &str =
    "# The private key stood here, for everybody who may read the configuration: replace it.\n";

/// A TLS certificate chain and its private key.
#[settings(default)]
#[derive(Clone, PartialEq)]
pub struct CertificateSpec {
    /// Certificate chain in PEM format, leaf first (up to 256 KiB). Required unless `acme` is set; with `acme`, the
    /// cluster manages the chain and ignores this value. A private key in the same text is used as `private_key_pem` if
    /// that is omitted; any other content is discarded.
    // Always written: older versions can't do without.
    pub chain_pem: String,
    /// Private key in PEM format (up to 256 KiB); the text may also contain certificates. Write-only: it is encrypted
    /// at rest and never returned. If omitted in an update, the stored key is kept. Not allowed with `acme`.
    pub private_key_pem: Option<String>,
    /// The private key, encrypted with the cluster key. Set by the server only.
    pub private_key_sealed: Option<Sealed>,
    /// SHA-256 fingerprint of the leaf certificate, in hexadecimal. Set by the server only.
    pub fingerprint_sha256: Option<String>,
    /// OCSP response (RFC 6960) to staple to handshakes, as base64-encoded DER or PEM. It is stapled until it expires,
    /// so you must replace it in time. Not allowed with `ocsp_fetch` or `acme`.
    #[field(length = 1..=OCSP_RESPONSE_MAX_BYTES)]
    pub ocsp_response: Option<String>,
    /// Whether each node fetches OCSP responses for stapling from the responder named in the certificate. Responses are
    /// refreshed before they expire. The chain must include the issuer's certificate.
    pub ocsp_fetch: bool,
    /// Number of days before expiry at which the certificate is reported as expiring. An `acme` certificate is instead
    /// reported as expiring when its renewal is overdue.
    #[field(default = 30, range = 0..=3_650)]
    pub expiry_warning_days: u16,
    /// Limits the server names (SNI) that the certificate is selected for (up to 10,000). `*.example.com` matches every
    /// name that ends in `.example.com`. A name goes to the certificates that list it most specifically. If empty, all
    /// names in the certificate apply, except those that another one lists.
    #[field(since = OPERATIONS)]
    pub server_names: Vec<String>,
    /// Obtains and renews the certificate automatically with ACME. If omitted, you supply the chain and key yourself.
    #[field(since = ACME)]
    pub acme: Option<AcmeSource>,
    /// Details of the current certificate, if it was obtained with ACME. Set by the server only.
    #[field(since = ACME)]
    pub obtained: Option<Obtained>,
}

impl fmt::Debug for CertificateSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificateSpec")
            .field("chain_pem", &self.public_chain_pem())
            .field("private_key_pem", &self.private_key_pem.as_ref().map(|_| "(secret)"))
            .field("private_key_sealed", &self.private_key_sealed)
            .finish_non_exhaustive()
    }
}

impl CertificateSpec {
    /// A certificate that the cluster gets by itself.
    pub fn by_acme(source: AcmeSource) -> Self {
        Self { acme: Some(source), ..Self::default() }
    }

    /// Leaves what is declared: what the cluster got by itself is not.
    pub fn forget_obtained(&mut self) {
        if self.acme.is_some() {
            self.take_obtained(&Self::default());
        }
    }

    /// Whether the cluster waits for the first one from the authority.
    pub fn is_awaited(&self) -> bool {
        self.acme.is_some() && self.chain_pem.is_empty()
    }

    /// How long before its end it is called expiring, in seconds. One that the cluster renews by itself is from the moment
    /// on that this is overdue.
    pub fn warning_s(&self) -> i64 {
        match &self.obtained {
            Some(obtained) => obtained.warning_s(),
            None => i64::from(self.expiry_warning_days) * 24 * 60 * 60,
        }
    }

    /// Takes over the chain of `other`, with its key.
    fn take_obtained(&mut self, other: &Self) {
        self.chain_pem.clone_from(&other.chain_pem);
        self.private_key_sealed.clone_from(&other.private_key_sealed);
        self.fingerprint_sha256.clone_from(&other.fingerprint_sha256);
        self.obtained.clone_from(&other.obtained);
    }

    /// Whether the private key was readable by everybody who may read the configuration: earlier versions stored it with
    /// the chain where it stood in the same file.
    pub fn has_exposed_key(&self) -> bool {
        self.chain_pem.ends_with(EXPOSED_KEY_NOTE) || pem::holds_private_key(&self.chain_pem)
    }

    /// Notes that the private key was readable by others: in the chain's text, where every version keeps it.
    pub fn note_exposed_key(&mut self) {
        if !self.chain_pem.ends_with(EXPOSED_KEY_NOTE) {
            self.chain_pem = format!("{}\n{EXPOSED_KEY_NOTE}", self.chain_pem.trim_end());
        }
    }

    /// The chain without a private key that an earlier version stored with it.
    pub fn public_chain_pem(&self) -> Cow<'_, str> {
        if !pem::holds_private_key(&self.chain_pem) {
            return Cow::Borrowed(&self.chain_pem);
        }
        // What can't be read was of no use before, either.
        let chain = pem::read(&self.chain_pem, Content::Certificate);
        let chain_pem = chain.map(|chain| chain.to_text("")).unwrap_or_default();
        let mut public = Self { chain_pem, ..Self::default() };
        public.note_exposed_key();
        Cow::Owned(public.chain_pem)
    }
}

impl Spec for CertificateSpec {
    const KIND: Kind = Kind::Certificate;

    fn tidy(&mut self) {
        if let Some(source) = &mut self.acme {
            source.tidy();
        }
        if let Ok(chain) = pem::read(&self.chain_pem, Content::Certificate) {
            let whole = std::mem::take(&mut self.chain_pem);
            self.chain_pem = chain.to_text(&whole);
            // As HAProxy has them: certificates and key in one file.
            if chain.holds_key() {
                self.private_key_pem.get_or_insert(whole);
            }
        }
        if let Some(text) = &mut self.private_key_pem
            && let Ok(key) = pem::read(text, Content::PrivateKey)
        {
            *text = key.to_text(text);
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        if let Some(source) = &self.acme {
            errors.within("acme", |errors| source.validate(errors));
        }
        if !self.chain_pem.is_empty() {
            validate_pem(errors, "chain_pem", &self.chain_pem, Content::Certificate);
        } else if self.acme.is_none() {
            let message = message!(
                "field.required_unless",
                "is required unless {field} is set",
                field = "acme"
            );
            errors.push("chain_pem", "required", message);
        }
        if let Some(response) = &self.ocsp_response {
            errors.require(
                !pem::holds_private_key(response),
                "ocsp_response",
                "secret_key",
                || {
                    message!(
                        "pem.private_key_exposed",
                        "must not contain a private key, because anyone who can read the \
                         configuration can read this field"
                    )
                },
            );
            errors.require(!self.ocsp_fetch, "ocsp_response", "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "ocsp_fetch",
                    value = false
                )
            });
            errors.require(self.acme.is_none(), "ocsp_response", "not_allowed", || {
                message!(
                    "certificate.ocsp_response_with_acme",
                    "must not be set together with acme, because it would not match a \
                     renewed certificate; use ocsp_fetch"
                )
            });
        }
        if !self.server_names.is_empty() {
            let mut seen = BTreeSet::new();
            validate_server_names(errors, &self.server_names, |name| seen.insert(name));
        }
        if self.acme.is_some() {
            errors.require(
                self.private_key_pem.is_none(),
                "private_key_pem",
                "not_allowed",
                || {
                    message!(
                        "certificate.key_with_acme",
                        "must not be set together with acme; the cluster generates the key"
                    )
                },
            );
        } else if let Some(key) = &self.private_key_pem {
            errors.length("private_key_pem", key.len(), 1, PEM_MAX_BYTES);
            if let Err(fault) = pem::read(key, Content::PrivateKey) {
                errors.push("private_key_pem", fault.code(), fault.message());
            }
        } else if self.private_key_sealed.is_none() {
            let message = message!(
                "certificate.key_required",
                "is required for a new certificate; exports do not include private keys"
            );
            errors.push("private_key_pem", "required", message);
        }
    }

    fn references(&self) -> Vec<Reference> {
        let account = self.acme.iter().map(|source| &source.account);
        account.map(|name| Reference::new("/spec/acme/account", Kind::AcmeAccount, name)).collect()
    }

    fn inherit(&mut self, previous: &Self) {
        if self.acme.is_some() {
            // What has its key was here before: a past document takes back its chain from whoever declared another since.
            if previous.acme.is_some() || self.private_key_sealed.is_none() {
                self.take_obtained(previous);
            }
            return;
        }
        self.obtained = None;
        if self.private_key_pem.is_none() && self.private_key_sealed.is_none() {
            self.private_key_sealed.clone_from(&previous.private_key_sealed);
            if self.chain_pem == previous.chain_pem {
                self.fingerprint_sha256.clone_from(&previous.fingerprint_sha256);
            }
        }
    }

    fn inherit_nothing(&mut self) {
        // A chain without its key was read elsewhere, and is of no use.
        if self.private_key_sealed.is_none() {
            self.forget_obtained();
        }
        self.obtained = self.obtained.take().filter(|_| self.acme.is_some());
    }

    fn redact(&mut self) {
        if let Cow::Owned(public) = self.public_chain_pem() {
            self.chain_pem = public;
        }
        self.private_key_pem = None;
        self.private_key_sealed = None;
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.private_key_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.private_key_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        // The fingerprint is shown and so may come back; the server computes it anew.
        self.private_key_sealed.as_ref().map(|_| "private_key_sealed")
    }
}

#[cfg(test)]
mod tests;
