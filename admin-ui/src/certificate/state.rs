//! The state of a certificate in the list, ranked so that problems and early expiry come first.

use ballast_model::Diagnostic;
use ballast_model::diagnostic::Severity;
use ballast_model::spec::certificate::acme::renew_at_ms;
use serde_json::Value;

use super::CertificateInfo;
use crate::format::sentence;
use crate::i18n::{self, tr};
use crate::list::{Cell, State};

pub(crate) const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The lowest rank of certificates with a warning, and of valid ones. The time left is added to it.
const WARNING_RANK: u8 = 3;
const VALID_RANK: u8 = 65;

/// What the list shows of a certificate resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Validity {
    /// None until the first ACME certificate is issued.
    pub(crate) facts: Option<CertificateInfo>,
    pub(crate) is_acme: bool,
    pub(crate) warning_days: u64,
}

impl Validity {
    /// Reads a certificate resource.
    pub(crate) fn of(document: &Value) -> Self {
        let spec = &document["spec"];
        Self {
            facts: spec["chain_pem"].as_str().and_then(super::read),
            is_acme: spec["acme"].is_object(),
            warning_days: spec["expiry_warning_days"].as_u64().unwrap_or_default(),
        }
    }

    /// The state cell. Dates are checked here, because the status reports them only for certificates in use.
    pub(crate) fn state(&self, problems: &[&Diagnostic], now_ms: u64) -> Cell {
        let cell = |rank, state, text: &str, reason| Cell::State {
            rank,
            state,
            text: text.to_owned(),
            reason,
        };
        let is_failure = |it: &&&Diagnostic| {
            matches!(&*it.code, "certificate_not_obtained" | "certificate_not_renewed")
        };
        let failure = problems.iter().find(is_failure).map(|it| {
            let error = it.parameters.get("error").and_then(|error| error.as_str());
            let translated = i18n::translated(it.error_key().as_ref());
            translated.unwrap_or_else(|| sentence(error.unwrap_or(&it.message)))
        });
        let Some(facts) = &self.facts else {
            return match failure {
                Some(why) => cell(1, State::Bad, tr!("Order failed"), why),
                None if self.is_acme => {
                    cell(VALID_RANK - 1, State::Waiting, tr!("Ordering"), String::new())
                }
                None => cell(1, State::Warning, tr!("Unreadable"), String::new()),
            };
        };
        if now_ms >= facts.not_after_ms {
            return cell(0, State::Bad, tr!("Expired"), failure.unwrap_or_default());
        }
        if now_ms < facts.not_before_ms {
            return cell(1, State::Bad, tr!("Not yet valid"), String::new());
        }
        if let Some(why) = failure {
            return cell(2, State::Bad, tr!("Renewal failed"), why);
        }
        let left_ms = facts.not_after_ms - now_ms;
        let days = left_ms / DAY_MS;
        let warning_rank = WARNING_RANK + days.min(60) as u8;
        let is_other =
            |it: &&&Diagnostic| it.severity != Severity::Info && it.code != "certificate_expiring";
        let other = problems.iter().find(is_other).map(|it| i18n::sentence(it));
        let warning = if self.is_acme {
            let is_due = now_ms >= renew_at_ms(facts.not_before_ms, facts.not_after_ms);
            is_due.then(|| tr!("Renewal due"))
        } else {
            let is_soon = left_ms < self.warning_days.saturating_mul(DAY_MS);
            is_soon.then(|| tr!("Expiring soon"))
        };
        if warning.is_some() || other.is_some() {
            let text = warning.unwrap_or(tr!("Needs attention"));
            return cell(warning_rank, State::Warning, text, other.unwrap_or_default());
        }
        // A rank is one byte: beyond 120 days, it counts in steps of ten.
        let steps = days.min(120) + (days.saturating_sub(120) / 10).min(70);
        cell(VALID_RANK + steps as u8, State::Good, tr!("Valid"), String::new())
    }
}
