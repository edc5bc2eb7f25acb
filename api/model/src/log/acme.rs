//! The issuance state of ACME (RFC 8555) certificates: orders in progress, failures and renewal times. It is replicated
//! alongside the configuration, so that every node can respond to challenges and any node can resume an order.
//!
//! ```text
//! due ──► Order (holds the challenges) ──► Order (with the certificate's key) ──► Obtained ──► due again
//!                  └──────────────► Failed, with the next try ◄─────┘
//! ```
//!
//! Invariant: each step names the order that its proposer knew, so a stale step from a former leader has no effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::message::{Message, MessageKey};
use crate::base::resource::{Resource, Sealed};
use crate::spec::acme_account::{AcmeAccountSpec, ChallengeType};
use crate::spec::certificate::CertificateSpec;
use crate::spec::certificate::acme::{Obtained, Ordered};

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// How far the clock of the node that recorded a failure may be ahead of this node's clock.
const CLOCK_AHEAD_MAX_MS: u64 = HOUR_MS;
/// The minimum time that a new certificate is kept, regardless of the renewal window that its CA suggests.
const RENEWAL_PAUSE_MS: u64 = HOUR_MS;

/// The issuance state of each certificate, by name.
pub type Issuances = Arc<BTreeMap<String, Issuance>>;

/// The issuance state of one certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issuance {
    /// The order in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// Failures since the last certificate was obtained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
    /// The revisions of the certificate and its account at that failure. Changing either triggers an immediate retry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_revisions: Option<(u64, u64)>,
    /// The renewal window, if the CA suggests one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<Renewal>,
    /// When a renewal was requested manually, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_at_ms: Option<u64>,
}

/// An open order at a CA (RFC 8555 §7.1.3).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The order's URL, which lets any node resume it.
    pub url: String,
    /// What was ordered, and from which CA.
    pub ordered: Ordered,
    /// When the order was created, in ms since the Unix epoch.
    pub begun_at_ms: u64,
    /// The challenge type that the CA uses to validate the names.
    pub challenge: ChallengeType,
    /// The pending challenges. Empty if the CA has already validated all names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub challenges: Vec<Challenge>,
    /// The certificate's private key, once its public key has been sent to the CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_key_sealed: Option<Sealed>,
}

/// The ACME challenge for one name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// The name, without `*.`.
    pub name: String,
    /// The response: the token, a dot, and the thumbprint of the account key (RFC 8555 §8.1).
    pub key_authorization: String,
}

impl Challenge {
    /// The token that identifies the challenge in the CA's request.
    pub fn token(&self) -> &str {
        self.key_authorization.split('.').next().unwrap_or_default()
    }
}

/// A failure to obtain a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Failure {
    /// Number of consecutive failures.
    pub count: u32,
    /// Time of the first failure, in ms since the Unix epoch.
    pub first_at_ms: u64,
    /// Time of the last failure, in ms since the Unix epoch.
    pub last_at_ms: u64,
    /// The error message. Errors from the CA are quoted as received.
    pub message: String,
    /// The ID and parameters of `message`, for translating it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_key: Option<Box<MessageKey>>,
    /// Time of the next attempt, in ms since the Unix epoch.
    pub next_try_at_ms: u64,
}

impl Failure {
    /// The message with its key.
    pub fn to_message(&self) -> Message {
        Message::from_parts(&self.message, self.message_key.clone())
    }
}

/// The renewal window suggested by the CA (ACME Renewal Information, RFC 9773 §4.2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Renewal {
    /// The renewal time chosen within the window, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Start of the window, in ms since the Unix epoch.
    pub window_start_ms: u64,
    /// End of the window, in ms since the Unix epoch.
    pub window_end_ms: u64,
    /// The URL of a page that explains the window, if the CA provides one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation_url: Option<String>,
}

/// A step in the issuance of a certificate, as recorded by a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IssuanceStep {
    /// An immediate renewal was requested.
    Ask,
    /// An order was created or has progressed.
    Order(Box<Order>),
    /// The CA suggested a renewal window.
    Schedule(Renewal),
    /// An attempt failed.
    Fail {
        /// The error message. Errors from the CA are quoted as received.
        message: String,
        /// The key of `message`. Since format 6; see [`State::failure_step`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        message_key: Option<Box<MessageKey>>,
        /// When to try again, in ms since the Unix epoch.
        next_try_at_ms: u64,
        /// Whether the next attempt can resume the order.
        keeps_order: bool,
    },
    /// The certificate was issued.
    Obtain(Box<NewCertificate>),
}

/// A certificate that a CA has issued.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewCertificate {
    /// The chain, leaf first, in PEM.
    pub chain_pem: String,
    /// Its private key in PEM, encrypted with the cluster key.
    pub private_key_sealed: Sealed,
    /// SHA-256 of the leaf, in hexadecimal.
    pub fingerprint_sha256: String,
    /// Start of its validity period, in ms since the Unix epoch.
    pub not_before_ms: u64,
    /// End of its validity period, in ms since the Unix epoch.
    pub not_after_ms: u64,
}

/// A certificate to work on.
#[derive(Clone, Debug)]
pub struct IssuanceTask<'a> {
    /// The certificate.
    pub certificate: &'a Resource<CertificateSpec>,
    /// The account that orders it.
    pub account: &'a Resource<AcmeAccountSpec>,
    /// What to order.
    pub wanted: Ordered,
    /// The order to resume, or `None` if a new one must be created.
    pub order: Option<&'a Order>,
    /// The URL of the stored order, which the next step must name. It is set even if that order is obsolete.
    pub known_order_url: Option<&'a str>,
    /// Number of consecutive failures.
    pub failure_count: u32,
}

impl IssuanceTask<'_> {
    /// The revisions of the certificate and its account.
    pub(crate) fn revisions(&self) -> (u64, u64) {
        (self.certificate.revision, self.account.revision)
    }

    /// Whether the current certificate matches the configured names and CA.
    pub(crate) fn is_served(&self) -> bool {
        let obtained = self.certificate.spec.obtained.as_ref();
        obtained.is_some_and(|obtained| obtained.ordered == self.wanted)
    }
}

impl Issuance {
    /// When to order the certificate or resume its order, in ms since the Unix epoch. 0 means immediately.
    pub(crate) fn due_at_ms(&self, task: &IssuanceTask<'_>, now_ms: u64) -> u64 {
        let needed_at_ms = self.needed_at_ms(task);
        let Some(failure) = &self.failure else { return needed_at_ms };
        let is_changed = self.failed_revisions != Some(task.revisions());
        let is_asked = self.asked_at_ms.is_some_and(|asked_at_ms| asked_at_ms > failure.last_at_ms);
        // If the clock was set back after the failure, the next attempt could be years away.
        let is_ahead = failure.last_at_ms > now_ms.saturating_add(CLOCK_AHEAD_MAX_MS);
        match is_changed || is_asked || is_ahead {
            true => needed_at_ms,
            false => failure.next_try_at_ms.max(needed_at_ms),
        }
    }

    pub(crate) fn needed_at_ms(&self, task: &IssuanceTask<'_>) -> u64 {
        let is_open = task.order.is_some() || self.asked_at_ms.is_some() || !task.is_served();
        let obtained = task.certificate.spec.obtained.as_ref().filter(|_| !is_open);
        obtained.map_or(0, |obtained| self.renew_at_ms(obtained))
    }

    pub(crate) fn renew_at_ms(&self, obtained: &Obtained) -> u64 {
        let by_itself_ms = obtained.renew_at_ms();
        let earliest_ms = obtained.at_ms.saturating_add(RENEWAL_PAUSE_MS);
        let wanted_ms =
            self.renewal.as_ref().map_or(by_itself_ms, |renewal| renewal.at_ms.max(earliest_ms));
        // Regardless of the CA's window, the new certificate must arrive before this one expires.
        wanted_ms.min(obtained.overdue_at_ms(by_itself_ms))
    }
}
