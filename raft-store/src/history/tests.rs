use std::collections::BTreeSet;

use ballast_model::format::FORMAT;
use ballast_model::history::Refusal;
use ballast_model::issuance::{IssuanceStep, NewCertificate, Order};
use ballast_model::key_change::Resealed;
use ballast_model::plan::PlanAction;
use ballast_model::{
    AdminState, AnyDraft, ChallengeType, Draft, Edit, Kind, MemberState, NodeRole, NodeSpec,
    Origin, Outcome, ResourceRef, Sealed, Snapshot,
};
use serde_json::{Value, json};

use super::*;
use crate::storage::snapshot_file::{decode_state, encode_state};

/// A state and its history, built by applying log entries.
#[derive(Default)]
struct Log {
    state: State,
    history: Arc<History>,
    record_writer: RecordWriter,
    index: u64,
}

impl Log {
    /// A single-node cluster in which the history has started.
    fn begun() -> Self {
        let mut log = Self::bootstrapped();
        log.apply(CommandBody::AnnounceFormat { node_id: 1, format: FORMAT });
        log
    }

    fn bootstrapped() -> Self {
        let mut log = Self::default();
        let node = NodeSpec::new(1, NodeRole::Traffic, "10.0.0.1:7400", Vec::new());
        log.apply(CommandBody::Bootstrap {
            cluster_name: "edge".to_owned(),
            cluster_uid: "uid".to_owned(),
            ca_certificate_pem: String::new(),
            ca_key_sealed: sealed(),
            setup_code_hash: None,
            edits: vec![Edit::put(AnyDraft::Node(Draft::new("n1", node)), "uid")],
        });
        log
    }

    fn apply(&mut self, body: CommandBody) -> u64 {
        self.apply_as("ann", body)
    }

    fn apply_as(&mut self, actor: &str, body: CommandBody) -> u64 {
        self.index += 1;
        let command = Command {
            origin: Origin { actor: actor.to_owned(), ..Origin::default() },
            at_ms: self.index,
            idempotency: None,
            note: Some("because".to_owned()),
            body,
        };
        let before = self.state.config.clone();
        let outcome = self.state.apply(self.index, &command);
        let Outcome::Applied { changed, .. } = &outcome else { panic!("{outcome:?}") };
        let change = Change {
            index: self.index,
            at_ms: self.index,
            origin: command.origin.clone(),
            changed: changed.clone(),
            is_operation: command.body.is_operation(),
        };
        let event = Event::of(Arc::new(change), &command, before, &self.state);
        History::follow(&mut self.history, &event, &mut self.record_writer);
        self.index
    }

    fn edit(&mut self, edits: Vec<Edit>) -> u64 {
        self.apply(CommandBody::Edit { edits })
    }

    fn refuse(&mut self) {
        let refusal = Refusal { code: "forbidden".to_owned(), count: 7, ..Refusal::default() };
        self.apply(CommandBody::RecordRefusals { refusals: vec![refusal] });
    }

    fn now(&self) -> Snapshot {
        Snapshot { index: self.index, state: self.state.clone() }
    }

    /// Rolls everything back to the state after `index`.
    fn roll_back(&mut self, index: u64) {
        let edits = self.history.edits_back_to(&self.now(), index, None).unwrap();
        self.edit(edits);
    }
}

fn sealed() -> Sealed {
    Sealed { key_id: 1, nonce: "n".to_owned(), ciphertext: "c".to_owned() }
}

fn put(kind: Kind, name: &str, spec: &Value) -> Edit {
    let document = json!({ "name": name, "spec": spec });
    Edit::put(AnyDraft::from_value(kind, document).unwrap(), format!("uid of {name}"))
}

fn pool(name: &str, ports: &[u16]) -> Edit {
    let members = ports.iter().map(|port| json!({ "address": "10.0.0.9", "port": port }));
    put(Kind::Pool, name, &json!({ "members": members.collect::<Vec<_>>() }))
}

fn resource(kind: Kind, name: &str) -> ResourceRef {
    ResourceRef { kind, name: name.to_owned() }
}

#[test]
fn rollback_restores_a_deleted_certificate_with_its_key_and_deletes_a_new_pool() {
    let mut log = Log::begun();
    let certificate = json!({ "chain_pem": "chain", "private_key_sealed": sealed() });
    let then = log.edit(vec![put(Kind::Certificate, "www", &certificate), pool("web", &[80])]);
    let declared = log.state.config.clone();
    log.edit(vec![Edit::delete(Kind::Certificate, "www"), pool("web", &[80, 81])]);
    log.edit(vec![pool("new", &[1])]);
    log.roll_back(then);
    let config = &log.state.config;
    let certificate = config.certificates.get("www").unwrap();
    assert_eq!(certificate.spec, declared.certificates.get("www").unwrap().spec);
    assert_eq!(certificate.uid, "uid of www");
    assert_eq!(config.pools.get("web").unwrap().spec.members.len(), 1);
    assert!(config.pools.get("new").is_none());
    assert_eq!(log.history.edits_back_to(&log.now(), then, None).unwrap().len(), 0);
}

#[test]
fn rollback_affects_only_selected_resources_and_fails_after_a_concurrent_change() {
    let mut log = Log::begun();
    let then = log.edit(vec![pool("a", &[80]), pool("b", &[80])]);
    log.edit(vec![pool("a", &[81]), pool("b", &[81])]);
    let only = BTreeSet::from([resource(Kind::Pool, "a")]);
    let edits = log.history.edits_back_to(&log.now(), then, Some(&only)).unwrap();
    assert_eq!(edits.iter().map(Edit::resource).collect::<BTreeSet<_>>(), only);
    assert!(log.state.config.edited(&edits, 100, 0).is_ok());
    log.edit(vec![pool("a", &[82])]);
    assert!(log.state.config.edited(&edits, 100, 0).is_err(), "somebody else changed it meanwhile");
}

#[test]
fn rollback_preserves_member_states() {
    let mut log = Log::begun();
    let then = log.edit(vec![pool("web", &[80, 81])]);
    let state = MemberState { admin_state: AdminState::ForcedOffline, drain_until_ms: None };
    let drained = log.edit(vec![Edit::set_member("web", "10.0.0.9:80", state)]);
    assert_eq!(log.history.record(drained).unwrap().subject, "web/10.0.0.9:80 forced_offline");
    log.edit(vec![put(
        Kind::Pool,
        "web",
        &json!({ "members": [
        { "address": "10.0.0.9", "port": 80, "weight": 9, "admin_state": "forced_offline" },
    ] }),
    )]);
    log.roll_back(then);
    let members = &log.state.config.pools.get("web").unwrap().spec.members;
    let states: Vec<_> = members.iter().map(|member| member.admin_state).collect();
    assert_eq!(states, [AdminState::ForcedOffline, AdminState::Enabled]);
}

#[test]
fn a_removed_member_returns_in_the_state_that_it_had() {
    let mut log = Log::begun();
    let member = |port: u16, state: &str| json!({ "address": "10.0.0.1", "port": port, "admin_state": state });
    let pool = |members: Vec<_>| vec![put(Kind::Pool, "web", &json!({ "members": members }))];
    let then = log.edit(pool(vec![member(80, "disabled"), member(81, "forced_offline")]));
    log.edit(pool(vec![member(80, "enabled")]));
    log.roll_back(then);
    let members = &log.state.config.pools.get("web").unwrap().spec.members;
    let states: Vec<_> = members.iter().map(|it| it.admin_state).collect();
    assert_eq!(states, [AdminState::Enabled, AdminState::ForcedOffline]);
}

#[test]
fn rollback_keeps_the_newest_acme_certificate() {
    let mut log = Log::begun();
    let certificate = |name: &str| {
        put(Kind::Certificate, "www", &json!({ "acme": { "account": "ca", "names": [name] } }))
    };
    let account = json!({ "directory_url": "https://ca.test/directory" });
    log.edit(vec![put(Kind::AcmeAccount, "ca", &account), certificate("a.test")]);
    let obtain = |log: &mut Log, chain_pem: &str| {
        let order = Order {
            url: "https://ca.test/order".to_owned(),
            ordered: log.state.issuance_task("www").unwrap().wanted,
            begun_at_ms: 0,
            challenge: ChallengeType::Http01,
            challenges: Vec::new(),
            private_key_sealed: None,
        };
        let new = NewCertificate {
            chain_pem: chain_pem.to_owned(),
            private_key_sealed: sealed(),
            fingerprint_sha256: String::new(),
            not_before_ms: 0,
            not_after_ms: 1,
        };
        let url = order.url.clone();
        let note = |known_order_url, step| {
            let certificate = "www".to_owned();
            CommandBody::NoteIssuance { certificate, known_order_url, step }
        };
        log.apply(note(None, IssuanceStep::Order(Box::new(order))));
        log.apply(note(Some(url), IssuanceStep::Obtain(Box::new(new))))
    };
    let then = obtain(&mut log, "first");
    let renewed = obtain(&mut log, "second");
    assert_eq!(log.history.record(renewed).unwrap().action, "renew_certificate");
    assert_eq!(log.history.edits_back_to(&log.now(), then, None).unwrap().len(), 0);
    log.edit(vec![certificate("b.test")]);
    log.roll_back(then);
    let spec = &log.state.config.certificates.get("www").unwrap().spec;
    assert_eq!((&*spec.chain_pem, &*spec.acme.as_ref().unwrap().names[0]), ("second", "a.test"));
    assert!(log.history.difference(&log.now(), then, None).unwrap().is_empty());
}

#[test]
fn rollback_ignores_reencrypted_secrets() {
    let mut log = Log::begun();
    let certificate = json!({ "chain_pem": "c", "private_key_sealed": sealed() });
    let then = log.edit(vec![put(Kind::Certificate, "www", &certificate)]);
    let sealed = Sealed { key_id: 2, ..sealed() };
    let (kind, name) = (Kind::Certificate, "www".to_owned());
    let resources = vec![Resealed { kind, name, revision: then, sealed }];
    let anew = log.apply(CommandBody::Reseal { resources });
    assert_eq!(log.history.record(anew).unwrap().changed.len(), 1);
    assert_eq!(log.history.edits_back_to(&log.now(), then, None).unwrap().len(), 0);
}

#[test]
fn the_difference_between_two_changes_shows_fields_and_no_secrets() {
    let mut log = Log::begun();
    let certificate = |key_id: u32| {
        let key = Sealed { key_id, ..sealed() };
        put(Kind::Certificate, "www", &json!({ "chain_pem": "c", "private_key_sealed": key }))
    };
    let from = log.edit(vec![certificate(1), pool("web", &[80])]);
    let to = log.edit(vec![certificate(2)]);
    log.edit(vec![Edit::delete(Kind::Pool, "web")]);
    let items = log.history.difference(&log.now(), from, Some(to)).unwrap();
    let [item] = items.as_slice() else { panic!("{items:?}") };
    assert_eq!(item.action, PlanAction::Update);
    assert_eq!(item.fields[0].after, Some("(secret)".into()));
    let until_now = log.history.difference(&log.now(), from, None).unwrap();
    assert_eq!(until_now.len(), 2);
}

#[test]
fn oldest_records_are_dropped_first_and_limit_rollback() {
    let mut log = Log::begun();
    let written: Vec<u64> = (1..=9).map(|port| log.edit(vec![pool("web", &[port])])).collect();
    let history = Arc::make_mut(&mut log.history);
    history.trim_to(5, usize::MAX);
    assert_eq!(history.records().map(|record| record.index).collect::<Vec<_>>(), written[4..]);
    history.verify().unwrap();
    let half = history.changes.bytes * 9 / 10;
    history.trim_to(5, half);
    assert!(history.changes.bytes <= half);
    assert_eq!(history.records().count(), 5, "what happened is still known");
    history.verify().unwrap();
    let oldest = history.oldest().unwrap();
    assert!(oldest > written[3]);
    let now = log.now();
    assert_eq!(
        log.history.edits_back_to(&now, oldest - 1, None).unwrap_err(),
        NotKept { index: oldest - 1, oldest }
    );
    log.roll_back(oldest);
    let port = log.state.config.pools.get("web").unwrap().spec.members[0].port;
    assert_eq!(written[usize::from(port) - 1], oldest);
}

#[test]
fn sign_ins_are_bounded_and_neither_displace_nor_are_displaced() {
    use ballast_model::history::Access;
    use ballast_model::limits::{ACCESS_MAX_COUNT, ACCESSES_KEPT_MAX_COUNT};

    let mut log = Log::begun();
    let changed = log.edit(vec![pool("web", &[80])]);
    let accesses = vec![Access::default(); ACCESS_MAX_COUNT];
    let first = log.apply(CommandBody::RecordAccesses { accesses: accesses.clone() });
    assert_eq!(log.history.dropped_index(), 0);
    for _ in 0..ACCESSES_KEPT_MAX_COUNT / ACCESS_MAX_COUNT {
        log.apply(CommandBody::RecordAccesses { accesses: accesses.clone() });
    }
    assert_eq!(log.history.dropped_index(), first);
    for _ in 0..=REFUSALS_KEPT_MAX_COUNT {
        log.refuse();
    }
    let kept = log.history.accesses().flat_map(|record| record.audit_entries());
    assert_eq!(kept.count(), ACCESSES_KEPT_MAX_COUNT);
    assert_eq!(log.history.records().next_back().unwrap().index, changed);
    log.history.verify().unwrap();
}

#[test]
fn refusals_do_not_evict_changes() {
    let mut log = Log::begun();
    let changed = log.edit(vec![pool("web", &[80])]);
    for _ in 0..REFUSALS_KEPT_MAX_COUNT + 3 {
        log.refuse();
    }
    assert_eq!(log.history.refusals().count(), REFUSALS_KEPT_MAX_COUNT);
    assert_eq!(log.history.records().next_back().unwrap().index, changed);
    log.history.verify().unwrap();
}

#[test]
fn verification_locates_a_modified_or_removed_record() {
    let mut log = Log::begun();
    let written: Vec<u64> = (1..=4).map(|port| log.edit(vec![pool("web", &[port])])).collect();
    log.history.verify().unwrap();
    let falsified = |change: &dyn Fn(&mut VecDeque<Arc<Record>>)| {
        let mut history = History::clone(&log.history);
        change(&mut history.changes.records);
        history.verify().unwrap_err().index
    };
    let of_another = |records: &mut VecDeque<Arc<Record>>| {
        Arc::make_mut(&mut records[1]).origin.actor = "bob".to_owned();
    };
    assert_eq!(falsified(&of_another), written[1]);
    let without_one = |records: &mut VecDeque<Arc<Record>>| drop(records.remove(2));
    assert_eq!(falsified(&without_one), written[3]);
    let without_the_last = |records: &mut VecDeque<Arc<Record>>| drop(records.pop_back());
    assert_eq!(falsified(&without_the_last), written[2]);
}

#[test]
fn snapshots_round_trip_with_and_without_history() {
    let mut log = Log::begun();
    log.edit(vec![pool("web", &[80])]);
    log.refuse();
    let data = encode_state(&log.state, &log.history).unwrap();
    let (state, history) = decode_state(&data).unwrap();
    assert_eq!((&state, &history), (&log.state, log.history.as_ref()));
    history.verify().unwrap();
    let bare = encode_state(&log.state, &History::default()).unwrap();
    assert!(!String::from_utf8(bare.clone()).unwrap().contains("\"history\""));
    assert_eq!(decode_state(&bare).unwrap(), (state, History::default()));
}

#[test]
fn history_starts_once_every_node_supports_it() {
    let mut log = Log::bootstrapped();
    let missed = log.edit(vec![pool("web", &[80])]);
    assert_eq!((log.history.records().count(), log.history.oldest()), (0, None));
    let begun = log.apply(CommandBody::AnnounceFormat { node_id: 1, format: FORMAT });
    log.edit(vec![pool("web", &[81])]);
    assert_eq!((log.history.records().count(), log.history.oldest()), (1, Some(begun)));
    assert!(log.history.edits_back_to(&log.now(), missed, None).is_err());
    assert_eq!(log.history.edits_back_to(&log.now(), begun, None).unwrap().len(), 1);
}

#[test]
fn pod_churn_is_audited_without_displacing_other_changes() {
    let owned = |name: &str, port: usize| {
        let spec = json!({"members": [{"address": "10.0.0.9", "port": port}]});
        let document =
            json!({"name": name, "labels": {CONTROLLER_LABEL: "kubernetes"}, "spec": spec});
        CommandBody::Edit {
            edits: vec![Edit::put(AnyDraft::from_value(Kind::Pool, document).unwrap(), name)],
        }
    };
    let mut log = Log::begun();
    let created = log.edit(vec![pool("web", &[80])]);
    // Adding the label is an ordinary change, and so is a person's edit.
    let kept = [created, log.apply_as("token/k8s", owned("web", 81)), log.apply(owned("web", 82))];
    for port in 1..HISTORY_MAX_COUNT + 10 {
        log.apply_as("token/k8s", owned("pods", port));
    }
    assert!(kept.iter().all(|index| log.history.record(*index).is_some()));
    assert_eq!(log.history.controller_changes().count(), HISTORY_MAX_COUNT);
    let last = log.history.controller_changes().last().unwrap().audit_entries();
    assert_eq!(last[0].changed[0].operation.as_deref(), Some("update"));
    log.history.verify().unwrap();
    log.roll_back(created);
    assert!(log.state.config.pools.get("pods").is_some());
}
