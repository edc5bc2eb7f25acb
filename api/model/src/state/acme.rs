//! Applies the steps of ACME certificate issuance to the state (see [`issuance`](crate::issuance)).

use std::sync::Arc;

use super::{State, at_most, bounded};
use crate::base::kind::Kind;
use crate::base::limits::{
    ACME_ANSWER_MAX_BYTES, ACME_NAME_MAX_COUNT, ACME_ORDER_MAX_COUNT, ACME_TEXT_MAX_BYTES,
};
use crate::base::log_format::OPERATIONS;
use crate::base::message::{Message, MessageKey};
use crate::base::resource::ResourceRef;
use crate::config::edits::Edit;
use crate::config::rejection::Rejection;
use crate::config::{AnyDraft, Rules};
use crate::log::acme::{Failure, Issuance, IssuanceStep, NewCertificate, Order};
use crate::log::command::{Command, CommandBody};
use crate::message;
use crate::spec::certificate::acme::Obtained;

mod tasks;

/// The key of a failure holds the text of each nested message again, so it may be longer than the message.
const KEY_MAX_BYTES: usize = 8 * ACME_TEXT_MAX_BYTES;

impl State {
    /// The step that records a failed order. It carries the key of `why` only once every node would store it.
    pub fn failure_step(
        &self,
        why: Message,
        next_try_at_ms: u64,
        keeps_order: bool,
    ) -> IssuanceStep {
        let mut nodes = self.config.nodes.iter();
        let is_stored = nodes.all(|node| self.format_of(node.spec.node_id) >= OPERATIONS);
        let message_key = why.key.filter(|key| is_stored && fits(key));
        IssuanceStep::Fail { message: why.text, message_key, next_try_at_ms, keeps_order }
    }

    pub(super) fn note_issuance(
        &mut self,
        rules: Rules,
        index: u64,
        command: &Command,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let CommandBody::NoteIssuance { certificate, known_order_url, step } = &command.body else {
            return Ok(Vec::new());
        };
        let resource = ResourceRef { kind: Kind::Certificate, name: certificate.clone() };
        let Some(task) = self.issuance_task(certificate) else {
            return Err(Rejection::NotFound { resource });
        };
        let revisions = task.revisions();
        let is_known = task.known_order_url == known_order_url.as_deref();
        if !is_known && !matches!(step, IssuanceStep::Ask) {
            return Err(Rejection::OrderChanged { resource });
        }
        if let (IssuanceStep::Order(order), Rules::Proposed) = (step, rules) {
            check_bounds(order)?;
            let others = self.orders().filter(|(name, _)| name != certificate).count();
            bounded(others, ACME_ORDER_MAX_COUNT, || {
                message!("rejection.limit_orders", "ACME orders in progress")
            })?;
        }
        let at_ms = command.at_ms;
        let mut issuance = self.issuances.get(certificate).cloned().unwrap_or_default();
        let mut changed = Vec::new();
        match step {
            IssuanceStep::Ask => {
                // The request must come after the last failure, even if the requester's clock is behind.
                let failed_at_ms = issuance.failure.as_ref().map(|failure| failure.last_at_ms);
                let earliest_ms =
                    failed_at_ms.map_or(0, |failed_at_ms| failed_at_ms.saturating_add(1));
                issuance.asked_at_ms = Some(at_ms.max(earliest_ms));
            }
            IssuanceStep::Order(order) => issuance.order = Some(Order::clone(order)),
            IssuanceStep::Schedule(renewal) => issuance.renewal = Some(renewal.clone()),
            IssuanceStep::Fail { message, message_key, next_try_at_ms, keeps_order } => {
                // The request must not come after this failure, even if the requester's clock was ahead.
                issuance.asked_at_ms =
                    issuance.asked_at_ms.map(|asked_at_ms| asked_at_ms.min(at_ms));
                let before = issuance.failure.take();
                issuance.failure = Some(Failure {
                    count: before.as_ref().map_or(0, |it| it.count).saturating_add(1),
                    first_at_ms: before.map_or(at_ms, |it| it.first_at_ms),
                    last_at_ms: at_ms,
                    message: shortened(message),
                    message_key: message_key.clone().filter(|key| fits(key)),
                    next_try_at_ms: *next_try_at_ms,
                });
                issuance.failed_revisions = Some(revisions);
                issuance.order = issuance.order.filter(|_| *keeps_order);
            }
            IssuanceStep::Obtain(new) => {
                changed = self.take_certificate(&issuance, certificate, new, index, at_ms);
                issuance = Issuance::default();
            }
        }
        let issuances = Arc::make_mut(&mut self.issuances);
        match issuance == Issuance::default() {
            true => issuances.remove(certificate),
            false => issuances.insert(certificate.clone(), issuance),
        };
        Ok(changed)
    }

    /// Stores the issued chain and key in the certificate. Configuration changes made since the order was created are
    /// kept, and the certificate is then ordered again.
    fn take_certificate(
        &mut self,
        issuance: &Issuance,
        name: &str,
        new: &NewCertificate,
        index: u64,
        at_ms: u64,
    ) -> Vec<ResourceRef> {
        let (Some(present), Some(order)) = (self.config.certificates.get(name), &issuance.order)
        else {
            return Vec::new();
        };
        let mut draft = present.to_draft();
        let spec = &mut draft.spec;
        spec.chain_pem.clone_from(&new.chain_pem);
        spec.private_key_sealed = Some(new.private_key_sealed.clone());
        spec.fingerprint_sha256 = Some(new.fingerprint_sha256.clone());
        spec.obtained = Some(Obtained {
            ordered: order.ordered.clone(),
            at_ms,
            not_before_ms: new.not_before_ms,
            not_after_ms: new.not_after_ms,
        });
        let edits = [Edit::put(AnyDraft::Certificate(draft), present.uid.clone())];
        let next = self.config.with_nodes(&edits, index, at_ms);
        self.replace_config(next, &edits)
    }

    /// Drops the issuance state of certificates that were deleted or no longer have `acme`.
    pub(super) fn forget_issuances(&mut self) {
        let certificates = &self.config.certificates;
        let is_wanted = |name: &String| {
            certificates.get(name).is_some_and(|certificate| certificate.spec.acme.is_some())
        };
        if !self.issuances.keys().all(is_wanted) {
            Arc::make_mut(&mut self.issuances).retain(|name, _| is_wanted(name));
        }
    }

    /// Drops orders whose private key no node can decrypt any more. Those certificates are ordered again.
    pub(super) fn forget_lost_orders(&mut self) {
        let mut issuances = Arc::clone(&self.issuances);
        for (name, order) in self.orders() {
            if order.private_key_sealed.as_ref().is_some_and(|sealed| self.is_seal_lost(sealed))
                && let Some(issuance) = Arc::make_mut(&mut issuances).get_mut(name)
            {
                issuance.order = None;
            }
        }
        self.issuances = issuances;
    }
}

/// Limits the size of an order, because its contents come from the CA.
fn check_bounds(order: &Order) -> Result<(), Rejection> {
    at_most(order.url.len(), ACME_TEXT_MAX_BYTES, || {
        message!("rejection.limit_order_url", "bytes in the URL of an ACME order")
    })?;
    // A name and its wildcard have one challenge each.
    at_most(order.challenges.len(), 2 * ACME_NAME_MAX_COUNT, || {
        message!("rejection.limit_challenges", "challenges in an ACME order")
    })?;
    let longest = order.challenges.iter().map(|it| it.key_authorization.len().max(it.name.len()));
    at_most(longest.max().unwrap_or(0), ACME_ANSWER_MAX_BYTES, || {
        message!("rejection.limit_challenge_bytes", "bytes in an ACME challenge")
    })
}

fn fits(key: &MessageKey) -> bool {
    serde_json::to_vec(key).is_ok_and(|json| json.len() <= KEY_MAX_BYTES)
}

fn shortened(message: &str) -> String {
    let end = message.floor_char_boundary(ACME_TEXT_MAX_BYTES);
    message[..end].to_owned()
}

#[cfg(test)]
mod tests;
