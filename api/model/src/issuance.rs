//! How far the cluster is with certificates that it gets by ACME (RFC 8555): orders under way, what went wrong, when to
//! renew. Replicated beside what is declared, so that every node can answer the authority and any node can go on.
//!
//! ```text
//! due ──► Order (challenges stand here) ──► Order (with the certificate's key) ──► Obtained ──► due again
//!                  └──────────────► Failed, with the next try ◄──────┘
//! ```
//!
//! Invariant: a step names the order that its proposer knew. One by a node that no longer leads changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::message::{Message, MessageKey};
use crate::resource::Resource;
use crate::spec::acme_account::{AcmeAccountSpec, ChallengeType};
use crate::spec::certificate::acme::{Obtained, Ordered};
use crate::spec::certificate::{CertificateSpec, Sealed};
use crate::spec::virtual_server::VirtualServerSpec;
use crate::state::State;

mod report;

pub use report::{IssuanceReport, IssuanceState, OrderReport};

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// How far the clock of the node that noted a failure may be ahead of this one's.
const CLOCK_AHEAD_MAX_MS: u64 = HOUR_MS;
/// How long a new certificate stays, whatever window its authority gives for the next one.
const RENEWAL_PAUSE_MS: u64 = HOUR_MS;

/// How far each certificate is, by its name.
pub type Issuances = Arc<BTreeMap<String, Issuance>>;

/// How far the cluster is with one certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issuance {
    /// The order that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// What went wrong since the last certificate came.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
    /// The revisions of the certificate and its account when that was: where either changes, it is tried again at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_revisions: Option<(u64, u64)>,
    /// When the authority wants it renewed, where it says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<Renewal>,
    /// When somebody asked for a new one, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_at_ms: Option<u64>,
}

/// An order that stands at an authority (RFC 8555 §7.1.3).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// Its address, by which any node can go on with it.
    pub url: String,
    /// What was ordered, and where.
    pub ordered: Ordered,
    /// When it was made, in ms since the Unix epoch.
    pub begun_at_ms: u64,
    /// How the authority looks whose the names are.
    pub challenge: ChallengeType,
    /// What it is to be answered; empty where it knows already.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub challenges: Vec<Challenge>,
    /// The certificate's private key, once the authority was told its public one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_key_sealed: Option<Sealed>,
}

/// What an authority asks about one name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// The name, without `*.`.
    pub name: String,
    /// The answer: token, a dot, and the thumbprint of the account's key (RFC 8555 §8.1).
    pub key_authorization: String,
}

impl Challenge {
    /// What the authority asks by.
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

/// What a node has done for a certificate.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IssuanceStep {
    /// Somebody wants a new one now.
    Ask,
    /// An order was made, or is further.
    Order(Box<Order>),
    /// The authority said when to renew.
    Schedule(Renewal),
    /// Something went wrong.
    Fail {
        /// Why, in the authority's words where they are its.
        message: String,
        /// The key of `message`. Since format 6; see [`State::failure_step`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        message_key: Option<Box<MessageKey>>,
        /// When to try again, in ms since the Unix epoch.
        next_try_at_ms: u64,
        /// Whether the order can be gone on with then.
        keeps_order: bool,
    },
    /// The certificate came.
    Obtain(Box<NewCertificate>),
}

/// A certificate that came from an authority.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewCertificate {
    /// The chain, leaf first, in PEM.
    pub chain_pem: String,
    /// Its private key in PEM, sealed with the cluster's key.
    pub private_key_sealed: Sealed,
    /// SHA-256 of the leaf, in hexadecimal.
    pub fingerprint_sha256: String,
    /// From when on it is valid, in ms since the Unix epoch.
    pub not_before_ms: u64,
    /// Until when it is valid, in ms since the Unix epoch.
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
    /// The order to go on with; none where a new one is to be made.
    pub order: Option<&'a Order>,
    /// The URL that the next step has to name as the order that was known: also that of one that is of no use any more.
    pub known_order_url: Option<&'a str>,
    /// How often it has failed in turn.
    pub failure_count: u32,
}

impl IssuanceTask<'_> {
    /// The revisions of the certificate and its account.
    pub(crate) fn revisions(&self) -> (u64, u64) {
        (self.certificate.revision, self.account.revision)
    }

    /// Whether there is a certificate for what is declared.
    fn is_served(&self) -> bool {
        let obtained = self.certificate.spec.obtained.as_ref();
        obtained.is_some_and(|obtained| obtained.ordered == self.wanted)
    }
}

impl Issuance {
    /// When a certificate is to be ordered, or its order gone on with, in ms since the Unix epoch; 0 for at once.
    fn due_at_ms(&self, task: &IssuanceTask<'_>, now_ms: u64) -> u64 {
        let needed_at_ms = self.needed_at_ms(task);
        let Some(failure) = &self.failure else { return needed_at_ms };
        let is_changed = self.failed_revisions != Some(task.revisions());
        let is_asked = self.asked_at_ms.is_some_and(|asked_at_ms| asked_at_ms > failure.last_at_ms);
        // By a clock that was set back since, the next try may be years away.
        let is_ahead = failure.last_at_ms > now_ms.saturating_add(CLOCK_AHEAD_MAX_MS);
        match is_changed || is_asked || is_ahead {
            true => needed_at_ms,
            false => failure.next_try_at_ms.max(needed_at_ms),
        }
    }

    fn needed_at_ms(&self, task: &IssuanceTask<'_>) -> u64 {
        let is_open = task.order.is_some() || self.asked_at_ms.is_some() || !task.is_served();
        let obtained = task.certificate.spec.obtained.as_ref().filter(|_| !is_open);
        obtained.map_or(0, |obtained| self.renew_at_ms(obtained))
    }

    fn renew_at_ms(&self, obtained: &Obtained) -> u64 {
        let by_itself_ms = obtained.renew_at_ms();
        let earliest_ms = obtained.at_ms.saturating_add(RENEWAL_PAUSE_MS);
        let wanted_ms =
            self.renewal.as_ref().map_or(by_itself_ms, |renewal| renewal.at_ms.max(earliest_ms));
        // Whatever the authority says, the next one has to be there before this one ends.
        wanted_ms.min(obtained.overdue_at_ms(by_itself_ms))
    }
}

impl State {
    /// The orders that are under way, with the certificates' names: what nodes answer authorities from.
    pub fn orders(&self) -> impl Iterator<Item = (&str, &Order)> {
        let orders = self.issuances.iter();
        orders.filter_map(|(name, issuance)| Some((name.as_str(), issuance.order.as_ref()?)))
    }

    /// The certificates to order now, and the orders to go on with; orders that are under way come first.
    pub fn issuance_tasks(&self, now_ms: u64) -> Vec<IssuanceTask<'_>> {
        let tasks = self.config.certificates.iter().filter_map(|it| self.issuance_task(&it.name));
        let mut due: Vec<_> =
            tasks.filter(|task| self.issuance_due_at_ms(task, now_ms) <= now_ms).collect();
        due.sort_by_key(|task| task.order.is_none());
        due
    }

    /// Whether a new certificate is needed at `now_ms`, and the last attempt to get it failed. A failure for names that
    /// are no longer declared does not count.
    pub fn is_order_failing(&self, certificate: &str, now_ms: u64) -> bool {
        let failed = self.issuances.get(certificate).filter(|issuance| issuance.failure.is_some());
        failed.is_some_and(|issuance| {
            let task = self.issuance_task(certificate);
            task.is_some_and(|task| issuance.needed_at_ms(&task) <= now_ms)
        })
    }

    /// Whether an enabled virtual server terminates TLS, and none of its certificates has been issued yet.
    pub fn lacks_certificate(&self, server: &VirtualServerSpec) -> bool {
        let mut certificates =
            server.certificates.iter().filter_map(|name| self.config.certificates.get(name));
        server.enabled && server.protocol.ends_tls() && certificates.all(|it| it.spec.is_awaited())
    }

    /// When a task is to be worked on, in ms since the Unix epoch; 0 for at once.
    fn issuance_due_at_ms(&self, task: &IssuanceTask<'_>, now_ms: u64) -> u64 {
        let nothing = Issuance::default();
        let issuance = self.issuances.get(&task.certificate.name).unwrap_or(&nothing);
        issuance.due_at_ms(task, now_ms)
    }

    /// What is to be done for one certificate, sooner or later; none where the cluster does not get it by itself.
    pub fn issuance_task(&self, certificate: &str) -> Option<IssuanceTask<'_>> {
        let certificate = self.config.certificates.get(certificate)?;
        let source = certificate.spec.acme.as_ref()?;
        let account = self.config.acme_accounts.get(&source.account)?;
        let wanted = source.ordered_at(&account.spec.directory_url);
        let issuance = self.issuances.get(&certificate.name);
        let known = issuance.and_then(|issuance| issuance.order.as_ref());
        Some(IssuanceTask {
            certificate,
            account,
            order: known.filter(|order| {
                order.ordered == wanted && order.challenge == account.spec.challenge
            }),
            wanted,
            known_order_url: known.map(|order| order.url.as_str()),
            failure_count: issuance
                .and_then(|issuance| issuance.failure.as_ref())
                .map_or(0, |failure| failure.count),
        })
    }
}
