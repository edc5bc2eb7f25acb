use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Backup, BackupError, BackupOrigin, RestoreChoice};
use crate::base::kind::Kind;
use crate::base::resource::{Draft, ResourceRef, Sealed};
use crate::config::edits::Edit;
use crate::config::{AnyDraft, Config};
use crate::spec::acme_account::AcmeAccountSpec;
use crate::spec::certificate::CertificateSpec;
use crate::spec::certificate::acme::AcmeSource;
use crate::spec::node::{NodeInterface, NodeRole, NodeSpec};
use crate::spec::pool::{AdminState, MemberSpec, PoolSpec};
use crate::spec::traffic_group::TrafficGroupSpec;
use crate::spec::user::UserSpec;
use crate::state::{Snapshot, State};
use crate::testing;

fn sealed(text: &str) -> Sealed {
    Sealed { key_id: 1, nonce: "old".to_owned(), ciphertext: text.to_owned() }
}

fn open(sealed: &Sealed) -> Option<Vec<u8>> {
    (sealed.nonce == "old").then(|| sealed.ciphertext.clone().into_bytes())
}

fn seal(secret: &[u8], present: Option<Sealed>) -> Sealed {
    let ciphertext = String::from_utf8_lossy(secret).into_owned();
    Sealed {
        key_id: present.map_or(1, |present| present.key_id),
        nonce: "new".to_owned(),
        ciphertext,
    }
}

fn node(name: &str, number: u64) -> Edit {
    let addresses = vec![format!("10.0.0.{number}:7443")];
    let address = format!("10.0.0.{number}:7444");
    let mut spec = NodeSpec::new(number, NodeRole::Traffic, address, addresses);
    spec.capacity = 100 * u32::try_from(number).unwrap();
    Edit::put(AnyDraft::Node(Draft::new(name, spec)), name)
}

fn user(name: &str, hash: &str) -> Edit {
    let spec: UserSpec =
        serde_json::from_value(json!({ "role": "admin", "password_hash": hash })).unwrap();
    Edit::put(AnyDraft::User(Draft::new(name, spec)), name)
}

fn pool(state: AdminState) -> Edit {
    let member = MemberSpec { admin_state: state, ..MemberSpec::new(([10, 0, 1, 1], 80).into()) };
    let spec = PoolSpec { members: vec![member], ..PoolSpec::default() };
    Edit::put(AnyDraft::Pool(Draft::new("web", spec)), "web")
}

/// A backup of two nodes, a group that names both, a pool with a drained member and two users.
fn backup() -> Backup {
    let mut group = TrafficGroupSpec::new(51, ["10.0.0.100".parse().unwrap()]);
    group.nodes = vec!["n1".to_owned(), "n2".to_owned()];
    let group = Edit::put(AnyDraft::TrafficGroup(Draft::new("blue", group)), "blue");
    let pool = pool(AdminState::Draining);
    let config = testing::config([
        node("n1", 1),
        node("n2", 2),
        group,
        pool,
        user("admin", "old hash"),
        user("eva", "hash of eva"),
    ]);
    of(config)
}

fn of(config: Config) -> Backup {
    let snapshot = Snapshot { index: 7, state: State { config, ..State::default() } };
    let origin = BackupOrigin::of_tests();
    let made = Backup::new(&snapshot, origin, open);
    // Round-trip through JSON, as if read from a file.
    Backup::read(serde_json::to_value(&made).unwrap()).unwrap()
}

fn restored(backup: Backup, config: &Config, choice: &RestoreChoice) -> (Vec<AnyDraft>, String) {
    let restored = backup.restore(config, choice, seal).unwrap();
    (restored.drafts.into_iter().map(|(draft, _)| draft).collect(), restored.notes.join("\n"))
}

#[test]
fn node_references_are_adapted_to_the_target_cluster() {
    let here = testing::config([node("n1", 9), user("admin", "new hash")]);
    let (drafts, notes) = restored(backup(), &here, &RestoreChoice::default());
    let names: Vec<_> = drafts.iter().map(AnyDraft::name).collect();
    assert_eq!(names.len(), 3, "{names:?}");
    for draft in &drafts {
        match draft {
            AnyDraft::Node(node) => {
                assert_eq!((node.spec.node_id, node.spec.capacity), (9, 100));
                assert_eq!(node.spec.cluster_address, "10.0.0.9:7444");
            }
            AnyDraft::TrafficGroup(group) => assert_eq!(group.spec.nodes, ["n1"]),
            AnyDraft::Pool(pool) => {
                assert_eq!(pool.spec.members[0].admin_state, AdminState::Draining);
                assert_eq!(pool.spec.given_states, None);
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(notes.contains("node n2 is skipped"), "{notes}");
    assert!(
        notes.contains("blue will run on its remaining nodes: this cluster has no node n2"),
        "{notes}"
    );
    assert!(notes.contains("2 accounts are skipped"), "{notes}");
}

/// A configuration with an ACME certificate. Different values of `byte` give different certificates.
fn obtained(byte: char) -> Config {
    let spec = CertificateSpec {
        chain_pem: format!(
            "-----BEGIN CERTIFICATE-----\nMAMCAQ{byte}=\n-----END CERTIFICATE-----\n"
        ),
        private_key_sealed: Some(sealed("key")),
        ..CertificateSpec::by_acme(AcmeSource::new("ca", ["site.test"]))
    };
    let account = AcmeAccountSpec {
        secrets_sealed: Some(sealed("secrets")),
        ..AcmeAccountSpec::at("https://ca.test/directory")
    };
    testing::config([
        Edit::put(AnyDraft::AcmeAccount(Draft::new("ca", account)), "ca"),
        Edit::put(AnyDraft::Certificate(Draft::new("site", spec)), "site"),
    ])
}

#[test]
fn acme_certificate_is_restored_with_its_key_unless_a_newer_one_exists() {
    let saved = obtained('U');
    for (here, expected) in [(Config::default(), &saved), (obtained('Y'), &obtained('Y'))] {
        let (mut drafts, _) = restored(of(saved.clone()), &here, &RestoreChoice::default());
        let site = drafts.iter_mut().find(|draft| draft.kind() == Kind::Certificate).unwrap();
        site.inherit(&here);
        let AnyDraft::Certificate(site) = site else { unreachable!() };
        let expected = &expected.certificates.get("site").unwrap().spec;
        assert_eq!(site.spec.chain_pem, expected.chain_pem);
        let key = site.spec.private_key_sealed.as_ref().unwrap();
        assert_eq!((&*key.ciphertext, &site.spec.private_key_pem), ("key", &None));
    }
}

#[test]
fn restore_keeps_node_interfaces_and_member_states() {
    let interface = |device: &str| NodeInterface {
        network: "front".to_owned(),
        device: device.to_owned(),
        ipv4: None,
        ipv6: None,
    };
    let with_device = |device: &str| {
        let Edit { action, .. } = node("n1", 1);
        let crate::config::edits::EditAction::Put { mut draft, uid } = action else {
            unreachable!()
        };
        if let AnyDraft::Node(node) = draft.as_mut() {
            node.spec.interfaces = vec![interface(device)];
        }
        Edit::put(*draft, uid)
    };
    let saved = of(testing::config([with_device("eth0"), pool(AdminState::Enabled)]));
    let here = testing::config([with_device("ens3"), pool(AdminState::Draining)]);
    let (mut drafts, _) = restored(saved, &here, &RestoreChoice::default());
    for draft in &mut drafts {
        draft.inherit(&here);
        assert!(draft.is_in(&here), "{draft:?}");
    }
    assert_eq!(drafts.len(), 2);
}

#[test]
fn accounts_are_restored_on_request_except_the_callers_own() {
    let here = testing::config([node("n1", 1), user("admin", "new hash")]);
    let choice = RestoreChoice {
        with_accounts: true,
        actor: "admin".to_owned(),
        ..RestoreChoice::default()
    };
    let (drafts, notes) = restored(backup(), &here, &choice);
    let users = drafts.iter().filter_map(|draft| match draft {
        AnyDraft::User(user) => Some((user.name.as_str(), user.spec.password_hash.as_deref())),
        _ => None,
    });
    assert_eq!(users.collect::<Vec<_>>(), [("eva", Some("hash of eva"))]);
    assert!(notes.contains("user admin is not restored"), "{notes}");
}

#[test]
fn single_resource_can_be_restored() {
    let resource = |name: &str| ResourceRef { kind: Kind::Pool, name: name.to_owned() };
    let only =
        |name| RestoreChoice { only: BTreeSet::from([resource(name)]), ..RestoreChoice::default() };
    let (drafts, notes) = restored(backup(), &Config::default(), &only("web"));
    assert_eq!(drafts.iter().map(AnyDraft::name).collect::<Vec<_>>(), ["web"]);
    assert_eq!(notes, "");
    let missing = backup().restore(&Config::default(), &only("gone"), seal);
    assert_eq!(missing.map(|_| ()), Err(BackupError::Missing(resource("gone"))));
}

#[test]
fn secrets_are_decrypted_for_backup_and_encrypted_again_on_restore() {
    let spec = CertificateSpec {
        private_key_sealed: Some(sealed("the key")),
        ..CertificateSpec::default()
    };
    let mut document = json!({ "draft": { "totp": sealed("a secret"), "list": [sealed("more")] } });
    assert!(super::open_secrets(&mut document, &mut open));
    assert!(!document.to_string().contains("ciphertext"), "{document}");
    assert!(super::seal_secrets(&mut document, None, &mut seal));
    assert_eq!(document["draft"]["totp"]["nonce"], "new");
    assert_eq!(document["draft"]["list"][0]["ciphertext"], "more");

    let certificate = Edit::put(AnyDraft::Certificate(Draft::new("site", spec)), "site");
    let config = Config::default().with_nodes(&[certificate], 1, 1);
    let snapshot = Snapshot { index: 1, state: State { config, ..State::default() } };
    let made = Backup::new(&snapshot, BackupOrigin::of_tests(), open);
    assert_eq!(made.resources[0]["draft"]["spec"]["private_key_pem"], "the key");
    assert_eq!(made.missing, [""; 0]);
    let locked = Backup::new(&snapshot, BackupOrigin::of_tests(), |_| None);
    assert!(locked.missing[0].starts_with("certificates/site"), "{:?}", locked.missing);
}

#[test]
fn foreign_newer_and_unreadable_backups_have_distinct_errors() {
    let foreign = Backup::read(json!({ "pools": [] }));
    assert!(matches!(foreign, Err(BackupError::Foreign(_))), "{foreign:?}");
    let mut newer: Value = serde_json::to_value(backup()).unwrap();
    newer["ballast_backup"] = 99.into();
    newer["version"] = "9.0.0".into();
    assert_eq!(Backup::read(newer), Err(BackupError::Newer { version: "9.0.0".to_owned() }));
    let mut unknown = backup();
    unknown.resources[0]["draft"]["spec"]["gizmo"] = 1.into();
    let failed = unknown.restore(&Config::default(), &RestoreChoice::default(), seal);
    let why = failed.map(|_| ()).unwrap_err().to_string();
    assert!(why.contains("gizmo") && why.contains("created by Ballast 1.0.0"), "{why}");
}

impl BackupOrigin {
    fn of_tests() -> Self {
        Self { version: "1.0.0".to_owned(), node: "n1".to_owned(), at_ms: 5 }
    }
}
