//! Status reports and problems for automatic (ACME) certificates.

use serde::{Deserialize, Serialize};

use crate::base::message::Message;
use crate::diagnostic::{Diagnostic, IssuanceProblem, short};
use crate::log::acme::{Failure, Issuance, IssuanceTask, Order, Renewal};
use crate::message;
use crate::spec::acme_account::ChallengeType;
use crate::spec::certificate::acme::Obtained;
use crate::state::State;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The issuance status of an ACME certificate: `GET /certificates/{name}/issuance`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuanceReport {
    /// The certificate.
    pub certificate: String,
    /// The ACME account that orders the certificate.
    pub account: String,
    /// The issuance state.
    pub state: IssuanceState,
    /// When the current certificate was obtained, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obtained_at_ms: Option<u64>,
    /// When the current certificate expires, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after_ms: Option<u64>,
    /// Time of the next order or retry, in ms since the Unix epoch. 0 means immediately.
    pub next_at_ms: u64,
    /// The renewal window, if the CA suggests one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<Renewal>,
    /// The order in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<OrderReport>,
    /// Failures since the current certificate was obtained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
}

/// The issuance state of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum IssuanceState {
    /// The certificate has been issued and will be renewed when due.
    Current,
    /// The certificate is about to be ordered.
    Due,
    /// The last attempt failed.
    Failed,
    /// An order is in progress.
    Ordered,
}

/// An ACME order in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OrderReport {
    /// The URL of the order at the CA.
    pub url: String,
    /// When the order was created, in ms since the Unix epoch.
    pub begun_at_ms: u64,
    /// The challenge type used to prove control of the domain names.
    pub challenge: ChallengeType,
    /// The domain names that are still awaiting validation.
    pub asked_names: Vec<String>,
    /// Whether all names have been validated and the certificate has been requested from the CA.
    pub is_finalized: bool,
}

impl IssuanceState {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Current => "current",
            Self::Due => "due",
            Self::Failed => "failed",
            Self::Ordered => "ordered",
        }
    }
}

impl From<&Order> for OrderReport {
    fn from(order: &Order) -> Self {
        Self {
            url: order.url.clone(),
            begun_at_ms: order.begun_at_ms,
            challenge: order.challenge,
            asked_names: order.challenges.iter().map(|it| it.name.clone()).collect(),
            is_finalized: order.private_key_sealed.is_some(),
        }
    }
}

impl State {
    /// The issuance status of a certificate at `now_ms`. Returns `None` if the certificate does not use ACME.
    pub fn issuance_report(&self, certificate: &str, now_ms: u64) -> Option<IssuanceReport> {
        let task = self.issuance_task(certificate)?;
        let next_at_ms = self.issuance_due_at_ms(&task, now_ms);
        let issuance = self.issuances.get(certificate).cloned().unwrap_or_default();
        let obtained = task.certificate.spec.obtained.as_ref();
        let failure =
            issuance.failure.as_ref().filter(|_| self.is_order_failing(certificate, now_ms));
        let state = match (failure, task.order) {
            (Some(_), _) if next_at_ms > now_ms => IssuanceState::Failed,
            (_, Some(_)) => IssuanceState::Ordered,
            // If no node could serve the challenge, the retry is immediate, and fails until the cause is fixed.
            (Some(_), None) if next_at_ms > 0 => IssuanceState::Failed,
            (_, None) if next_at_ms <= now_ms => IssuanceState::Due,
            (_, None) => IssuanceState::Current,
        };
        Some(IssuanceReport {
            certificate: certificate.to_owned(),
            account: task.account.name.clone(),
            state,
            obtained_at_ms: obtained.map(|it| it.at_ms),
            not_after_ms: obtained.map(|it| it.not_after_ms),
            next_at_ms,
            renewal: issuance.renewal,
            order: task.order.map(OrderReport::from),
            failure: issuance.failure,
        })
    }

    /// The problems with ACME certificates at `now_ms`.
    pub fn issuance_problems(&self, now_ms: u64) -> Vec<IssuanceProblem> {
        let nothing = Issuance::default();
        let names = self.config.certificates.iter().map(|certificate| &certificate.name);
        let problems = names.filter_map(|name| {
            let task = self.issuance_task(name)?;
            let next_at_ms = self.issuance_due_at_ms(&task, now_ms);
            self.issuances.get(name).unwrap_or(&nothing).problem(&task, next_at_ms, now_ms)
        });
        problems.collect()
    }

    /// One of [`Self::issuance_problems`], with the key of its error.
    pub fn issuance_diagnostic(&self, problem: IssuanceProblem) -> Diagnostic {
        let error = match &problem {
            IssuanceProblem::NotObtained { certificate, .. }
            | IssuanceProblem::NotRenewed { certificate, .. } => {
                let failure = self.issuances.get(certificate).and_then(|it| it.failure.as_ref());
                failure.map_or_else(not_attempted, Failure::to_message)
            }
            IssuanceProblem::Awaited { .. } => return problem.into(),
        };
        Diagnostic::from(problem).with_error_key(error.key.as_deref())
    }
}

impl Issuance {
    fn problem(
        &self,
        task: &IssuanceTask<'_>,
        next_at_ms: u64,
        now_ms: u64,
    ) -> Option<IssuanceProblem> {
        let certificate = task.certificate.name.clone();
        let to_s = |ms: u64| i64::try_from(ms / 1_000).unwrap_or(i64::MAX);
        let next_try_in_s = to_s(next_at_ms.saturating_sub(now_ms));
        let error = self.failure.as_ref().map(|failure| short(&failure.message));
        let Some(obtained) = &task.certificate.spec.obtained else {
            return Some(match error {
                Some(error) => IssuanceProblem::NotObtained { certificate, error, next_try_in_s },
                None => IssuanceProblem::Awaited { certificate },
            });
        };
        // A user who has just changed the names needs to know immediately that they cannot be issued.
        let is_refused = error.is_some() && !task.is_served();
        if !is_refused && now_ms < self.overdue_at_ms(obtained) {
            return None;
        }
        Some(IssuanceProblem::NotRenewed {
            certificate,
            ends_in_s: to_s(obtained.not_after_ms) - to_s(now_ms),
            error: error.unwrap_or_else(|| not_attempted().text),
            next_try_in_s,
        })
    }

    /// When to start warning that the certificate was not renewed.
    fn overdue_at_ms(&self, obtained: &Obtained) -> u64 {
        let overdue_at_ms = obtained.overdue_at_ms(self.renew_at_ms(obtained));
        // A CA that is about to revoke a certificate suggests a window that ends soon.
        let window_end_ms = self.renewal.as_ref().map(|renewal| renewal.window_end_ms);
        window_end_ms.map_or(overdue_at_ms, |end_ms| {
            overdue_at_ms.min(end_ms.saturating_add(DAY_MS)).max(self.renew_at_ms(obtained))
        })
    }
}

fn not_attempted() -> Message {
    message!("status.renewal_not_attempted", "no node has contacted the CA yet")
}
