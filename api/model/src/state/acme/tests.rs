use super::*;
use crate::base::log_format::{CONTROL_PLANE, FORMAT};
use crate::base::resource::{Draft, Labels, Sealed};
use crate::diagnostic::IssuanceProblem;
use crate::log::acme::{Challenge, Renewal};
use crate::log::command::{Origin, Outcome};
use crate::plan::{self, Declaration, PlanOptions};
use crate::report::acme::IssuanceState;
use crate::spec::acme_account::{AcmeAccountSpec, ChallengeType};
use crate::spec::certificate::CertificateSpec;
use crate::spec::certificate::acme::{AcmeSource, Ordered};
use crate::spec::node::{NodeRole, NodeSpec};
use crate::testing;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const HOUR_MS: u64 = 60 * 60 * 1_000;
const CHAINS: [&str; 2] = [
    "-----BEGIN CERTIFICATE-----\nMAMCAQU=\n-----END CERTIFICATE-----\n",
    "-----BEGIN CERTIFICATE-----\nMAMCAQY=\n-----END CERTIFICATE-----\n",
];

fn sealed(key_id: u32) -> Sealed {
    Sealed { key_id, nonce: "n".to_owned(), ciphertext: "c".to_owned() }
}

fn account(directory_url: &str) -> Edit {
    let spec =
        AcmeAccountSpec { secrets_sealed: Some(sealed(1)), ..AcmeAccountSpec::at(directory_url) };
    Edit::put(AnyDraft::AcmeAccount(Draft::new("ca", spec)), "ca-uid")
}

fn certificate(names: &[&str]) -> AnyDraft {
    let source = AcmeSource::new("ca", names.iter().copied());
    AnyDraft::Certificate(Draft::new("shop", CertificateSpec::by_acme(source)))
}

/// A cluster with one certificate, and a clock.
struct Bench {
    state: State,
    index: u64,
    now_ms: u64,
}

impl Bench {
    fn new() -> Self {
        Self::with_certificate(FORMAT)
    }

    fn with_certificate(format: u32) -> Self {
        let mut bench = Self::reading(format);
        bench.edit([account("https://ca.test/directory")]);
        bench.declare(certificate(&["shop.test"]));
        bench
    }

    fn reading(format: u32) -> Self {
        let node = NodeSpec::new(1, NodeRole::Traffic, "10.0.0.1:7400", Vec::new());
        let config = testing::config([Edit::put(AnyDraft::Node(Draft::new("lb1", node)), "lb1")]);
        let state = State { config, ..State::default() };
        let mut bench = Self { state, index: 1, now_ms: 0 };
        bench.done(CommandBody::AnnounceFormat { node_id: 1, format });
        bench
    }

    fn propose(&mut self, body: CommandBody) -> Outcome {
        self.index += 1;
        let command = Command::new(Origin::default(), self.now_ms, body);
        self.state.rehearse(self.index, &command)
    }

    fn done(&mut self, body: CommandBody) -> Vec<ResourceRef> {
        match self.propose(body) {
            Outcome::Applied { changed, .. } => changed,
            other => panic!("{other:?}"),
        }
    }

    fn edit(&mut self, edits: impl IntoIterator<Item = Edit>) -> Vec<ResourceRef> {
        self.done(CommandBody::Edit { edits: edits.into_iter().collect() })
    }

    fn declare(&mut self, draft: AnyDraft) -> Vec<ResourceRef> {
        self.edit([Edit::put(draft, "shop-uid")])
    }

    /// Applies the leader's next issuance step.
    fn step(&mut self, step: IssuanceStep) -> Vec<ResourceRef> {
        let task = self.state.issuance_task("shop").unwrap();
        let known_order_url = task.known_order_url.map(str::to_owned);
        let certificate = "shop".to_owned();
        self.done(CommandBody::NoteIssuance { certificate, known_order_url, step })
    }

    fn order(&mut self, url: &str) {
        let ordered = self.state.issuance_task("shop").unwrap().wanted;
        self.step(IssuanceStep::Order(Box::new(order(url, ordered))));
    }

    /// Orders and obtains a certificate that is valid for 90 days.
    fn obtain(&mut self, chain_pem: &str) {
        self.order("https://ca.test/order/1");
        let new = NewCertificate {
            chain_pem: chain_pem.to_owned(),
            private_key_sealed: sealed(1),
            fingerprint_sha256: "f".to_owned(),
            not_before_ms: self.now_ms,
            not_after_ms: self.now_ms + 90 * DAY_MS,
        };
        let changed = self.step(IssuanceStep::Obtain(Box::new(new)));
        assert_eq!(changed.len(), 1);
    }

    fn fail(&mut self) {
        let (message, next_try_at_ms) = ("no such host".to_owned(), self.now_ms + HOUR_MS);
        self.step(IssuanceStep::Fail {
            message,
            message_key: None,
            next_try_at_ms,
            keeps_order: false,
        });
    }

    fn is_due(&self) -> bool {
        !self.state.issuance_tasks(self.now_ms).is_empty()
    }

    fn spec(&self) -> &CertificateSpec {
        &self.state.config.certificates.get("shop").unwrap().spec
    }

    fn problem(&self) -> Option<IssuanceProblem> {
        self.state.issuance_problems(self.now_ms).pop()
    }
}

fn order(url: &str, ordered: Ordered) -> Order {
    let challenge =
        Challenge { name: "shop.test".to_owned(), key_authorization: "token.thumb".to_owned() };
    Order {
        url: url.to_owned(),
        ordered,
        begun_at_ms: 0,
        challenge: ChallengeType::Http01,
        challenges: vec![challenge],
        private_key_sealed: None,
    }
}

#[test]
fn certificate_is_ordered_immediately_resumed_by_any_node_and_renewed_on_time() {
    let mut bench = Bench::new();
    assert!(bench.state.issuance_tasks(0)[0].order.is_none());
    bench.order("https://ca.test/order/1");
    let asked: Vec<_> = bench.state.orders().flat_map(|(_, order)| &order.challenges).collect();
    assert_eq!(asked[0].token(), "token");
    assert_eq!(bench.state.issuance_tasks(0)[0].order.unwrap().url, "https://ca.test/order/1");
    bench.obtain(CHAINS[0]);
    assert_eq!(bench.state.orders().count(), 0);
    let at_day = |bench: &mut Bench, day| {
        bench.now_ms = day * DAY_MS;
        bench.is_due()
    };
    assert_eq!([0, 59, 60].map(|day| at_day(&mut bench, day)), [false, false, true]);
    // The CA suggests an earlier renewal.
    let (window_start_ms, window_end_ms) = (40 * DAY_MS, 42 * DAY_MS);
    let at_ms = 41 * DAY_MS;
    let renewal = Renewal { at_ms, window_start_ms, window_end_ms, explanation_url: None };
    bench.step(IssuanceStep::Schedule(renewal));
    assert_eq!([40, 41].map(|day| at_day(&mut bench, day)), [false, true]);
}

#[test]
fn issued_certificate_survives_reapplying_the_configuration() {
    let mut bench = Bench::new();
    bench.obtain(CHAINS[0]);
    let exported = Declaration::export(&bench.state.config);
    assert_eq!(exported.certificates[0].spec.chain_pem, "");
    let read = bench.state.config.certificates.get("shop").unwrap().redacted().to_draft();
    let whole = bench.state.config.certificates.get("shop").unwrap().to_draft();
    bench.now_ms = 60 * DAY_MS;
    bench.obtain(CHAINS[1]);
    let drafts = [
        certificate(&["shop.test"]),
        AnyDraft::Certificate(exported.certificates[0].clone()),
        AnyDraft::Certificate(read),
        // The form that a rollback to an earlier configuration uses.
        AnyDraft::Certificate(whole),
    ];
    for draft in drafts {
        let planned = [draft.clone()];
        let plan = plan::plan(&bench.state.config, 9, &planned, &PlanOptions::default());
        assert!(plan.is_empty(), "{plan:?}");
        assert!(bench.declare(draft).is_empty());
        assert_eq!(bench.spec().chain_pem, CHAINS[1]);
    }
    let mut labelled = certificate(&["shop.test"]);
    if let AnyDraft::Certificate(draft) = &mut labelled {
        draft.labels = Labels::from([("team".to_owned(), "web".to_owned())]);
    }
    assert_eq!(bench.declare(labelled).len(), 1);
    assert_eq!((&*bench.spec().chain_pem, bench.is_due()), (CHAINS[1], false));
}

#[test]
fn new_names_or_ca_trigger_an_order_and_keep_the_old_certificate_meanwhile() {
    let mut bench = Bench::new();
    bench.obtain(CHAINS[0]);
    bench.declare(certificate(&["shop.test", "www.shop.test"]));
    assert!(bench.is_due());
    bench.obtain(CHAINS[1]);
    assert!(!bench.is_due());
    bench.edit([account("https://other.test/directory")]);
    assert!(bench.is_due());
    assert_eq!(bench.spec().chain_pem, CHAINS[1]);
}

#[test]
fn deleted_certificate_is_restored_with_its_key_or_ordered_again() {
    let mut bench = Bench::new();
    bench.obtain(CHAINS[0]);
    let whole = bench.state.config.certificates.get("shop").unwrap().to_draft();
    let read = bench.state.config.certificates.get("shop").unwrap().redacted().to_draft();
    for (draft, chain_pem) in [(whole, CHAINS[0]), (read, "")] {
        bench.edit([Edit::delete(Kind::Certificate, "shop")]);
        assert!(bench.state.issuances.is_empty());
        bench.declare(AnyDraft::Certificate(draft));
        assert_eq!((&*bench.spec().chain_pem, bench.is_due()), (chain_pem, chain_pem.is_empty()));
    }
}

#[test]
fn failed_order_is_retried_later_on_request_or_after_a_change() {
    let mut bench = Bench::new();
    bench.fail();
    bench.fail();
    assert_eq!(bench.state.issuances["shop"].failure.as_ref().unwrap().count, 2);
    assert!(!bench.is_due());
    let report = bench.state.issuance_report("shop", bench.now_ms).unwrap();
    assert_eq!((report.state, report.next_at_ms), (IssuanceState::Failed, HOUR_MS));
    bench.now_ms = HOUR_MS;
    assert!(bench.is_due());
    let state = |bench: &Bench| {
        bench.state.issuance_report("shop", bench.now_ms).map(|report| report.state)
    };
    assert_eq!(state(&bench), Some(IssuanceState::Failed));
    bench.fail();
    bench.now_ms += 1;
    bench.step(IssuanceStep::Ask);
    assert!(bench.is_due(), "somebody asked for it");
    assert_eq!(state(&bench), Some(IssuanceState::Due));
    bench.fail();
    assert!(!bench.is_due());
    bench.declare(certificate(&["www.shop.test"]));
    assert!(bench.is_due(), "it has other names");
}

#[test]
fn clock_skew_does_not_delay_issuance() {
    let mut bench = Bench::new();
    bench.now_ms = 400 * DAY_MS;
    bench.fail();
    bench.now_ms = DAY_MS;
    assert!(bench.is_due(), "the clock was set back");
    bench.fail();
    assert!(!bench.is_due());
    bench.now_ms -= 1_000;
    bench.step(IssuanceStep::Ask);
    assert!(bench.is_due(), "the clock of who asks goes behind");
    bench.fail();
    assert!(!bench.is_due());
}

#[test]
fn past_renewal_window_does_not_cause_a_renewal_loop() {
    let mut bench = Bench::new();
    bench.now_ms = 10 * DAY_MS;
    bench.obtain(CHAINS[0]);
    let (at_ms, window_end_ms) = (bench.now_ms, DAY_MS);
    let renewal = Renewal { at_ms, window_start_ms: 0, window_end_ms, explanation_url: None };
    bench.step(IssuanceStep::Schedule(renewal));
    assert!(!bench.is_due());
    bench.now_ms += HOUR_MS;
    assert!(bench.is_due());
}

#[test]
fn failed_renewal_is_reported_weeks_before_expiry() {
    let mut bench = Bench::new();
    assert!(matches!(bench.problem(), Some(IssuanceProblem::Awaited { .. })));
    bench.fail();
    assert!(matches!(bench.problem(), Some(IssuanceProblem::NotObtained { .. })));
    bench.obtain(CHAINS[0]);
    assert_eq!(bench.problem(), None);
    bench.now_ms = 60 * DAY_MS;
    bench.fail();
    assert_eq!(bench.problem(), None, "there is time left");
    bench.now_ms = 70 * DAY_MS;
    let Some(IssuanceProblem::NotRenewed { ends_in_s, error, .. }) = bench.problem() else {
        panic!("{:?}", bench.problem())
    };
    assert_eq!((ends_in_s, &*error), (20 * 24 * 60 * 60, "no such host"));
    assert_eq!(bench.spec().warning_s(), ends_in_s, "metrics tell of it, too");
}

#[test]
fn stale_step_from_a_former_leader_is_rejected() {
    let mut bench = Bench::new();
    bench.order("https://ca.test/order/1");
    let late = IssuanceStep::Fail {
        message: "timed out".to_owned(),
        message_key: None,
        next_try_at_ms: 0,
        keeps_order: false,
    };
    for known_order_url in [None, Some("https://ca.test/order/0".to_owned())] {
        let certificate = "shop".to_owned();
        let step = late.clone();
        let body = CommandBody::NoteIssuance { certificate, known_order_url, step };
        let outcome = bench.propose(body);
        let Outcome::Rejected { rejection } = outcome else { panic!("{outcome:?}") };
        assert!(matches!(rejection, Rejection::OrderChanged { .. }), "{rejection:?}");
    }
    assert_eq!(bench.state.orders().count(), 1);
}

#[test]
fn size_of_stored_ca_data_is_bounded() {
    let mut bench = Bench::new();
    let ordered = bench.state.issuance_task("shop").unwrap().wanted;
    let mut long = order("https://ca.test/order/1", ordered);
    long.challenges[0].key_authorization = "t".repeat(ACME_ANSWER_MAX_BYTES + 1);
    let step = IssuanceStep::Order(Box::new(long));
    let certificate = "shop".to_owned();
    let body = CommandBody::NoteIssuance { certificate, known_order_url: None, step };
    let outcome = bench.propose(body);
    assert!(matches!(outcome, Outcome::Rejected { .. }), "{outcome:?}");
    let (message, next_try_at_ms) = ("ü".repeat(ACME_TEXT_MAX_BYTES), 0);
    bench.step(IssuanceStep::Fail {
        message,
        message_key: None,
        next_try_at_ms,
        keeps_order: false,
    });
    let failure = bench.state.issuances["shop"].failure.as_ref().unwrap();
    assert!(failure.message.len() <= ACME_TEXT_MAX_BYTES);
}

#[test]
fn key_rotation_finds_acme_secrets_and_drops_undecryptable_orders() {
    let mut bench = Bench::new();
    bench.obtain(CHAINS[0]);
    let mut found = Vec::new();
    bench.state.config.visit_sealed(|kind, _, _, _| found.push(kind));
    assert_eq!(found, [Kind::AcmeAccount, Kind::Certificate]);
    let ordered = bench.state.issuance_task("shop").unwrap().wanted;
    let mut last = order("https://ca.test/order/2", ordered);
    last.private_key_sealed = Some(sealed(1));
    bench.step(IssuanceStep::Order(Box::new(last)));
    Arc::make_mut(&mut bench.state.cluster).ca_key_sealed = Some(sealed(1));
    bench.state.forget_lost_orders();
    assert_eq!(bench.state.orders().count(), 1);
    Arc::make_mut(&mut bench.state.cluster).ca_key_sealed = Some(sealed(2));
    bench.state.forget_lost_orders();
    assert_eq!(bench.state.orders().count(), 0);
}

#[test]
fn acme_is_rejected_while_older_nodes_do_not_support_it() {
    let mut bench = Bench::reading(CONTROL_PLANE);
    let edits = vec![account("https://ca.test/directory")];
    let outcome = bench.propose(CommandBody::Edit { edits });
    let Outcome::Rejected { rejection } = outcome else { panic!("{outcome:?}") };
    assert!(rejection.in_full().contains("not supported by lb1 yet"), "{}", rejection.in_full());
    let certificate = "shop".to_owned();
    let step = IssuanceStep::Ask;
    let body = CommandBody::NoteIssuance { certificate, known_order_url: None, step };
    let outcome = bench.propose(body);
    assert!(matches!(outcome, Outcome::Rejected { rejection: Rejection::NotUnderstood { .. } }));
    let written = serde_json::to_value(&bench.state).unwrap();
    assert!(written.get("issuances").is_none() && written["config"].get("acme_accounts").is_none());
}

#[test]
fn the_key_of_a_failure_is_stored_only_if_every_node_reads_it_and_it_is_small() {
    let rejected = |name: &str| message!("test.rejected", "the CA rejected {name}", name);
    let long = "x".repeat(KEY_MAX_BYTES);
    for (format, name, has_key) in [
        (FORMAT, "shop.test", true),
        (OPERATIONS - 1, "shop.test", false),
        (FORMAT, long.as_str(), false),
    ] {
        let mut bench = Bench::with_certificate(format);
        bench.step(bench.state.failure_step(rejected(name), HOUR_MS, false));
        let diagnostic = bench.state.issuance_diagnostic(bench.problem().unwrap());
        assert!(diagnostic.message.contains("the CA rejected"), "{}", diagnostic.message);
        assert_eq!(diagnostic.error_key().is_some(), has_key, "format {format}");
    }
}
