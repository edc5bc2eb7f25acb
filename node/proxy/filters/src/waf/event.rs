//! Reports what the WAF found: as an event, in the access log, in `explain`, and to a blocked client.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use ballast_http::Method;
use ballast_model::security::{WafEvent, WafMatch, WafOutcome};
use ballast_security::{Guard, Refusal};
use ballast_telemetry::FailureReason;
use ballast_waf::Transaction;

use crate::{Context, LogFields, Rejection};

/// The response header with the ID of a block.
pub const BLOCK_ID_HEADER: &str = "X-Block-ID";
/// How many matches the access log lists.
const LOGGED_MAX_COUNT: usize = 8;

/// What an event needs to know about its request.
pub(super) struct Pending {
    pub(super) id: u64,
    pub(super) status: u16,
    pub(super) was_forwarded: bool,
    /// The limit that the body exceeds, if `block` mode rejects it for that.
    pub(super) oversize: Option<WafMatch>,
    is_blocked: bool,
    is_of_site: bool,
    /// `None` in a dry run.
    guard: Option<Arc<Guard>>,
    virtual_server: Arc<str>,
    rule_set: Arc<str>,
    client: IpAddr,
    method: Method,
    host: String,
    path: Vec<u8>,
    fingerprint: Option<Rc<str>>,
    at_ms: u64,
    detail: String,
}

impl Pending {
    pub(super) fn new(
        cx: &Context<'_>,
        rule_set: &Arc<str>,
        host: &[u8],
        is_of_site: bool,
    ) -> Self {
        let request = &cx.client.request;
        Self {
            id: RandomState::new().hash_one(0_u8),
            status: 0,
            was_forwarded: false,
            oversize: None,
            is_blocked: false,
            is_of_site,
            guard: cx
                .guard
                .filter(|_| !cx.is_dry_run())
                .inspect(|guard| guard.inspected())
                .cloned(),
            virtual_server: Arc::clone(cx.virtual_server),
            rule_set: Arc::clone(rule_set),
            client: cx.client.address.ip(),
            method: request.method.clone(),
            host: String::from_utf8_lossy(&host[..host.len().min(255)]).into_owned(),
            path: request.path().to_vec(),
            fingerprint: cx.fingerprint.clone(),
            at_ms: cx.now_ms(),
            detail: String::new(),
        }
    }

    pub(super) fn block(&mut self) -> Rejection {
        self.is_blocked = true;
        Rejection::new(self.status, FailureReason::WafBlocked)
            .with_header(BLOCK_ID_HEADER, format!("{:016x}", self.id))
            .with_header("Cache-Control", "no-store")
    }

    pub(super) fn record(&mut self, transaction: &Transaction) {
        let matches: Vec<_> =
            self.oversize.clone().into_iter().chain(matches(transaction, &self.rule_set)).collect();
        let is_notable = !matches.is_empty() || transaction.verdict().is_some();
        let Some(guard) = self.guard.as_ref().filter(|_| is_notable) else { return };
        let scores = transaction.scores();
        let event = WafEvent {
            id: format!("{:016x}", self.id),
            at_ms: self.at_ms,
            virtual_server: self.virtual_server.to_string(),
            client: self.client.to_string(),
            method: self.method.as_str().chars().take(32).collect(),
            host: self.host.clone(),
            status: self.status,
            outcome: match () {
                () if self.is_blocked => WafOutcome::Blocked,
                () if self.oversize.is_some() => WafOutcome::Detected,
                () => outcome(transaction),
            },
            score: scores.inbound + scores.outbound,
            matches,
            ..WafEvent::default()
        };
        self.detail = detail(&event);
        let fingerprint = self.fingerprint.as_deref().unwrap_or_default();
        let request =
            Refusal { client: self.client, target: &self.path, fingerprint, now_ms: self.at_ms };
        // CRS reports errors in its own settings with 500, which is not the client's fault.
        if self.is_blocked && !self.was_forwarded && self.oversize.is_none() && self.status != 500 {
            guard.request_blocked(&request);
        }
        guard.matched(event, &request, self.is_of_site);
    }

    pub(super) fn log(self, fields: &mut LogFields) {
        if self.is_blocked {
            fields.reason = Some(FailureReason::WafBlocked);
        }
        if !self.detail.is_empty() {
            let separator = if fields.detail.is_empty() { "" } else { "; " };
            fields.detail = format!("{}{separator}{}", self.detail, fields.detail);
        }
    }
}

pub(super) fn explain(cx: &Context<'_>, transaction: &Transaction) {
    if !cx.is_dry_run() {
        return;
    }
    for WafMatch { rule_id, message, target, score, is_shadow, .. } in matches(transaction, "") {
        let shadow = if is_shadow { ", shadow" } else { "" };
        let target = if target.is_empty() { "the request" } else { &target };
        cx.explain(|| format!("rule {rule_id} matches {target} (+{score}{shadow}): {message}"));
    }
    let result = match outcome(transaction) {
        WafOutcome::Passed => "the request head passes",
        WafOutcome::Shadow => "the request head passes, but the shadow level would block it",
        WafOutcome::Detected => "forwarded, but block mode would block it",
        WafOutcome::Blocked => "blocked",
    };
    let scores = transaction.scores();
    cx.explain(|| format!("score {}, threshold {}: {result}", scores.inbound, scores.threshold));
}

fn outcome(transaction: &Transaction) -> WafOutcome {
    let scores = transaction.scores();
    match transaction.verdict() {
        Some(verdict) if verdict.is_enforced => WafOutcome::Blocked,
        Some(_) => WafOutcome::Detected,
        None if scores.shadow > scores.inbound && scores.shadow >= scores.threshold => {
            WafOutcome::Shadow
        }
        None => WafOutcome::Passed,
    }
}

/// Shadow matches come last.
fn matches(transaction: &Transaction, rule_set: &str) -> impl Iterator<Item = WafMatch> {
    let of = |is_shadow| {
        transaction.matches().iter().filter(move |it| it.is_shadow == is_shadow && !it.is_summary())
    };
    of(false).chain(of(true)).cloned().map(|it| WafMatch {
        rule_id: it.rule,
        rule_set: rule_set.to_owned(),
        message: it.message,
        target: it.target,
        excerpt: it.excerpt,
        score: it.score,
        is_shadow: it.is_shadow,
    })
}

fn detail(event: &WafEvent) -> String {
    let describe = |it: &WafMatch| match it.rule_id {
        0 => it.message.clone(),
        id => format!("{id} {}", it.target).trim_end().to_owned(),
    };
    let rules: Vec<_> = event.matches.iter().take(LOGGED_MAX_COUNT).map(describe).collect();
    format!(
        "waf {} id={} score={}: {}",
        event.outcome.as_str(),
        event.id,
        event.score,
        rules.join(", ")
    )
}
