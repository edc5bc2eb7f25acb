use super::*;
use crate::spec::certificate::CertificateSpec;
use crate::spec::pool::MemberSpec;

const CHAIN_PEM: &str = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n";

fn pool(name: &str, port: u16) -> AnyDraft {
    let members = vec![MemberSpec::new(([10, 0, 0, 1], port).into())];
    AnyDraft::Pool(Draft::new(name, PoolSpec { members, ..PoolSpec::default() }))
}

fn applied(config: &Config, drafts: Vec<AnyDraft>, options: &PlanOptions) -> (Config, Plan) {
    let plan = plan(config, 1, &drafts, options);
    let edits = edits(&plan, drafts, || "uid".to_owned());
    (config.edited(&edits, 2, 0).unwrap(), plan)
}

fn actions(plan: &Plan) -> Vec<(&str, PlanAction)> {
    plan.items.iter().map(|item| (item.resource.name.as_str(), item.action)).collect()
}

#[test]
fn a_plan_says_what_applying_it_does_and_a_second_time_nothing_is_left() {
    let options = PlanOptions { prune: true, label: None };
    let (config, _) = applied(&Config::default(), vec![pool("a", 1), pool("b", 1)], &options);
    let wanted = vec![pool("a", 2), pool("c", 1)];
    let (config, made) = applied(&config, wanted.clone(), &options);
    assert_eq!(
        actions(&made),
        [("a", PlanAction::Update), ("c", PlanAction::Create), ("b", PlanAction::Delete)]
    );
    let fields = made.items[0].fields.iter();
    let fields: Vec<_> = fields.map(|it| (&*it.pointer, it.before.is_some())).collect();
    assert_eq!(fields, [("/spec/members/0", true), ("/spec/members/0", false)], "another member");
    let again = plan(&config, 2, &wanted, &options);
    assert!(again.is_empty(), "{again:?}");
}

#[test]
fn pruning_stays_within_its_label() {
    let label = |mut draft: AnyDraft| {
        if let AnyDraft::Pool(draft) = &mut draft {
            draft.labels.insert("team".to_owned(), "shop".to_owned());
        }
        draft
    };
    let mine = label(pool("mine", 1));
    let (config, _) =
        applied(&Config::default(), vec![mine, pool("theirs", 1)], &PlanOptions::default());
    let options = PlanOptions { prune: true, label: Some(("team".to_owned(), "shop".to_owned())) };
    let made = plan(&config, 2, &[], &options);
    assert_eq!(actions(&made), [("mine", PlanAction::Delete)]);
}

#[test]
fn an_export_applied_again_changes_nothing_although_it_holds_no_secrets() {
    let spec = CertificateSpec {
        chain_pem: CHAIN_PEM.to_owned(),
        private_key_pem: None,
        private_key_sealed: Some(crate::base::resource::Sealed {
            key_id: 1,
            nonce: "n".to_owned(),
            ciphertext: "c".to_owned(),
        }),
        fingerprint_sha256: Some("f".to_owned()),
        ..CertificateSpec::default()
    };
    let drafts = vec![AnyDraft::Certificate(Draft::new("c", spec)), pool("p", 1)];
    let (config, _) = applied(&Config::default(), drafts, &PlanOptions::default());
    let exported = serde_json::to_string(&Declaration::export(&config)).unwrap();
    assert!(!exported.contains("ciphertext"));
    let read: Declaration = serde_json::from_str(&exported).unwrap();
    let drafts: Vec<_> = read.into_drafts().into_iter().map(|(_, draft)| draft).collect();
    let made = plan(&config, 2, &drafts, &PlanOptions { prune: true, label: None });
    assert!(made.is_empty(), "{made:?}");
}

#[test]
fn a_second_factor_that_comes_or_goes_shows_none_of_its_secrets() {
    let user = |factor: Value| {
        let spec = serde_json::json!({ "role": "viewer", "second_factor": factor });
        let document = serde_json::json!({ "name": "ada", "spec": spec });
        AnyDraft::from_value(Kind::User, document).unwrap()
    };
    let factor = serde_json::json!({
        "enrolled_at_ms": 5,
        "secret_sealed": { "key_id": 1, "nonce": "n", "ciphertext": "hush" },
        "recovery_hashes": ["hush"],
    });
    let (with, without) = (user(factor), user(Value::Null));
    for (before, after) in [(&with, &without), (&without, &with)] {
        let resource = ResourceRef { kind: Kind::User, name: "ada".to_owned() };
        let item = compare(resource, Some(before.clone()), Some(after.clone()));
        let shown = serde_json::to_string(&item).unwrap();
        assert!(shown.contains("enrolled_at_ms") && !shown.contains("hush"), "{shown}");
    }
}

#[test]
fn a_secret_never_shows_in_a_plan() {
    let certificate = |key: &str| {
        AnyDraft::Certificate(Draft::new(
            "c",
            CertificateSpec {
                chain_pem: CHAIN_PEM.to_owned(),
                private_key_pem: Some(format!(
                    "-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n"
                )),
                ..CertificateSpec::default()
            },
        ))
    };
    let options = PlanOptions::default();
    let (config, _) = applied(&Config::default(), vec![certificate("firstone")], &options);
    let made = plan(&config, 2, &[certificate("othersec")], &options);
    let text = serde_json::to_string(&made).unwrap();
    assert!(text.contains("(secret)") && !text.contains("firstone") && !text.contains("othersec"));
}

#[test]
fn taking_the_last_enabled_member_is_warned_of() {
    let options = PlanOptions::default();
    let (config, _) = applied(&Config::default(), vec![pool("a", 1)], &options);
    let empty = AnyDraft::Pool(Draft::new("a", PoolSpec::default()));
    assert_eq!(plan(&config, 2, &[empty], &options).warnings.len(), 1);
}

#[test]
fn turning_the_refusal_of_ambiguous_paths_on_is_warned_of() {
    let options = PlanOptions::default();
    let draft = |kind, name: &str, spec: Value| {
        AnyDraft::from_value(kind, serde_json::json!({ "name": name, "spec": spec })).unwrap()
    };
    let server = |allows: bool, policies: &[&str]| {
        let spec = serde_json::json!({
            "protocol": "http", "addresses": ["127.0.0.1"], "ports": [80], "pool": "a",
            "policies": policies, "http": { "allow_ambiguous_paths": allows },
        });
        draft(Kind::VirtualServer, "web", spec)
    };
    let policy = |name: &str, when: Value| {
        let edits = serde_json::json!({ "remove": ["Server"] });
        let rule = serde_json::json!({ "name": "r", "when": when, "response_headers": edits });
        draft(Kind::Policy, name, serde_json::json!({ "rules": [rule] }))
    };
    let [host, path] =
        [serde_json::json!({ "host": ["a"] }), serde_json::json!({ "path": { "exact": "/a" } })];
    let drafts =
        vec![pool("a", 1), policy("host", host), policy("path", path.clone()), server(false, &[])];
    let (config, made) = applied(&Config::default(), drafts, &options);
    assert_eq!(made.warnings, [""; 0]);
    let warnings = |config, drafts: &[AnyDraft]| plan(config, 2, drafts, &options).warnings;
    assert_eq!(warnings(&config, &[server(false, &["host"])]), [""; 0]);
    assert_eq!(warnings(&config, &[server(true, &["path"])]), [""; 0]);
    let told = warnings(&config, &[server(false, &["host", "path"])]);
    assert!(told.len() == 1 && told[0].contains("allow_ambiguous_paths"), "{told:?}");
    let (config, _) = applied(&config, vec![server(false, &["host"])], &options);
    assert_eq!(warnings(&config, &[policy("host", path)]), told, "by the policy that it has");
    let (config, _) = applied(&config, vec![server(false, &["path"])], &options);
    assert_eq!(warnings(&config, &[server(false, &["path", "host"])]), [""; 0], "it was on");
}

#[test]
fn rules_that_no_request_gets_to_are_warned_of() {
    let warnings = |rules: &str| {
        let text = format!(r#"{{"name": "p", "spec": {{"rules": {rules}}}}}"#);
        let draft = AnyDraft::Policy(serde_json::from_str(&text).unwrap());
        plan(&Config::default(), 1, &[draft], &PlanOptions::default()).warnings
    };
    let guard = r#"{"name": "auth", "require_jwt": {"provider": "login"}}"#;
    let all = r#"{"name": "all", "action": {"pool": "blue"}}"#;
    let some =
        r#"{"name": "some", "when": {"path": {"prefix": "/x"}}, "action": {"pool": "blue"}}"#;
    for fine in [format!("[{guard}, {all}]"), format!("[{some}, {guard}]"), format!("[{all}]")] {
        assert_eq!(warnings(&fine), [""; 0]);
    }
    let told = warnings(&format!("[{all}, {guard}, {some}]"));
    let expected = [
        "policy p: rule auth is never reached, because rule all handles all of its requests first; it protects \
         nothing until it is moved above that rule",
        "policy p: rule some is never reached, because rule all handles all of its requests first; move it above \
         that rule, or remove it",
    ];
    assert_eq!(told, expected);
}

#[test]
fn a_member_that_is_the_virtual_server_itself_is_warned_of() {
    let server = |address: &str, port: u16| {
        let listen = std::net::SocketAddr::new(address.parse().unwrap(), port);
        let spec = VirtualServerSpec::new(Protocol::Http, listen, "p");
        AnyDraft::VirtualServer(Draft::new("site", spec))
    };
    let members = |address: &str| {
        let spec = serde_json::json!({ "members": [{ "address": address, "port": 80 }] });
        AnyDraft::Pool(Draft::new("p", serde_json::from_value(spec).unwrap()))
    };
    let options = PlanOptions::default();
    let warnings =
        |config: &Config, drafts: &[AnyDraft]| plan(config, 1, drafts, &options).warnings;
    for (listen, port, member, is_told) in [
        ("10.0.0.1", 80, "10.0.0.1", true),
        ("0.0.0.0", 80, "127.0.0.1", true),
        ("0.0.0.0", 80, "10.0.0.1", false),
        ("::", 80, "127.0.0.1", false),
        ("10.0.0.1", 81, "10.0.0.1", false),
        ("10.0.0.1", 80, "10.0.0.2", false),
    ] {
        let both = [members(member), server(listen, port)];
        let told = warnings(&Config::default(), &both);
        assert_eq!(told.len(), usize::from(is_told), "{listen} {port} {member}: {told:?}");
        let (config, _) = applied(&Config::default(), both.to_vec(), &options);
        let [pool, server] = both;
        for one in [pool, server] {
            assert_eq!(warnings(&config, &[one]), told, "whichever is declared");
        }
    }
}

#[test]
fn silence_that_a_session_is_not_granted_is_warned_of() {
    let warnings = |udp: &str| {
        let text = format!(
            r#"{{"name": "v", "spec": {{"protocol": "udp", "addresses": ["10.0.0.1"], "ports": [1], "pool": "p",
                "udp": {udp}}}}}"#
        );
        let draft = AnyDraft::VirtualServer(serde_json::from_str(&text).unwrap());
        plan(&Config::default(), 1, &[draft], &PlanOptions::default()).warnings
    };
    for fine in [
        "{}",
        r#"{"idle_timeout_ms": 5000}"#,
        r#"{"idle_timeout_ms": 90000, "first_answer_timeout_ms": 1000}"#,
        r#"{"idle_timeout_ms": 90000, "responses": 0}"#,
    ] {
        assert_eq!(warnings(fine), [""; 0], "{fine}");
    }
    let told = warnings(r#"{"idle_timeout_ms": 90000}"#);
    let expected = "virtual server v: udp.idle_timeout_ms (90000 ms) applies only after a member has responded; \
                    until then, a session ends after 5000 ms of inactivity unless \
                    udp.first_answer_timeout_ms is set";
    assert_eq!(told, [expected]);
}

#[test]
fn what_members_need_for_a_mode_is_told_when_it_changes() {
    let server = |spec: Value| {
        let mut document = serde_json::json!({
            "protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [80], "pool": "p",
        });
        let Value::Object(fields) = spec else { panic!("an object") };
        document.as_object_mut().unwrap().extend(fields);
        let draft = serde_json::json!({ "name": "v", "spec": document });
        AnyDraft::from_value(Kind::VirtualServer, draft).unwrap()
    };
    let options = PlanOptions::default();
    let monitor = serde_json::json!({ "name": "alive", "spec": { "type": "tcp" } });
    let monitor = AnyDraft::from_value(Kind::Monitor, monitor).unwrap();
    let members = serde_json::json!([{ "address": "10.0.0.1", "port": 80 }]);
    let watched = serde_json::json!({ "members": members, "monitors": ["alive"] });
    let watched = serde_json::json!({ "name": "p", "spec": watched });
    let watched = AnyDraft::from_value(Kind::Pool, watched).unwrap();
    let proxy = || server(serde_json::json!({}));
    let (config, _) = applied(&Config::default(), vec![monitor, watched, proxy()], &options);
    let modes = ["nat", "dr", "tunnel"].map(|mode| server(serde_json::json!({ "mode": mode })));
    for (draft, expected) in
        modes.into_iter().zip(["gateway", "must not respond to ARP", "a tunnel interface"])
    {
        let told = plan(&config, 2, std::slice::from_ref(&draft), &options).warnings;
        assert!(told.len() == 2 && told[0].contains(expected), "{told:?}");
        assert!(told[1].contains("attach_at_start"), "the first one resets NICs: {told:?}");
        let (changed, _) = applied(&config, vec![draft.clone()], &options);
        assert_eq!(plan(&changed, 3, &[draft], &options).warnings, [""; 0]);
        let told = plan(&changed, 3, &[proxy()], &options).warnings;
        assert!(told.len() == 1 && told[0].contains("the node's address"), "{told:?}");
    }
    let sources = serde_json::json!({ "source_addresses": ["192.0.2.7"] });
    let full = server(serde_json::json!({ "mode": "nat", "packets": sources }));
    let told = plan(&config, 2, &[full], &options).warnings;
    assert!(told.len() == 3 && told[1].contains("not in any traffic group"), "{told:?}");
    let told =
        plan(&config, 2, &[pool("p", 80), server(serde_json::json!({ "mode": "nat" }))], &options);
    assert!(told.warnings.iter().any(|it| it.contains("no monitor")), "{told:?}");
}

#[test]
fn renaming_a_member_that_is_out_of_service_is_warned_of() {
    let draft = |name: Option<&str>, address: &str, admin_state| {
        let (name, address) = (name.map(str::to_owned), address.parse().unwrap());
        let members = vec![MemberSpec { name, admin_state, ..MemberSpec::new(address) }];
        AnyDraft::Pool(Draft::new("web", PoolSpec { members, ..PoolSpec::default() }))
    };
    let (out, enabled, options) =
        (AdminState::ForcedOffline, AdminState::Enabled, PlanOptions::default());
    for (old, new, address, state, expected) in [
        (Some("app1"), Some("web1"), "10.0.0.1:80", enabled, Some("app1 → web1")),
        (None, None, "10.0.0.1:81", enabled, Some("10.0.0.1:80 → 10.0.0.1:81")),
        (Some("app1"), Some("web1"), "10.0.0.1:80", out, None),
        (Some("app1"), Some("web1"), "10.0.0.2:80", enabled, None),
    ] {
        let (config, _) =
            applied(&Config::default(), vec![draft(old, "10.0.0.1:80", out)], &options);
        let made = plan(&config, 2, &[draft(new, address, state)], &options);
        let warning = made.diagnostics.iter().find(|it| it.code == "members_enabled_again");
        assert_eq!(warning.is_some(), expected.is_some(), "{made:?}");
        assert!(warning.zip(expected).is_none_or(|(it, text)| it.message.contains(text)));
    }
}

#[test]
fn a_changed_secret_is_one_change_of_the_declared_field() {
    let draft = |text: &str| {
        let sealed = crate::base::resource::Sealed {
            key_id: 1,
            nonce: text.to_owned(),
            ciphertext: text.to_owned(),
        };
        let spec = CertificateSpec {
            chain_pem: CHAIN_PEM.to_owned(),
            private_key_sealed: Some(sealed),
            fingerprint_sha256: Some("f".to_owned()),
            ..CertificateSpec::default()
        };
        vec![AnyDraft::Certificate(Draft::new("c", spec))]
    };
    let (config, _) = applied(&Config::default(), draft("old"), &PlanOptions::default());
    let made = plan(&config, 2, &draft("new"), &PlanOptions::default());
    let pointers: Vec<_> = made.items[0].fields.iter().map(|it| &it.pointer).collect();
    assert_eq!(pointers, ["/spec/private_key_pem"]);
}

#[test]
fn replacing_a_standby_and_adding_a_member_without_a_priority_are_warned_of() {
    let draft = |members: &[(&str, u8, u32)]| {
        let members = members.iter().map(|(name, last, priority)| {
            serde_json::json!({ "name": name, "address": format!("10.0.0.{last}"), "port": 1, "priority": priority })
        });
        let spec = serde_json::json!({
            "priority_min_members": 1, "failback": false, "outlier_ejection": {}, "members": members.collect::<Value>(),
        });
        vec![AnyDraft::Pool(Draft::new("db", serde_json::from_value(spec).unwrap()))]
    };
    let (options, first) = (PlanOptions::default(), ("a", 1, 2));
    let (config, _) = applied(&Config::default(), draft(&[first, ("b", 2, 1)]), &options);
    for (members, expected) in [
        (&[first, ("renamed", 2, 1)][..], &["active_group_lost"][..]),
        (&[first, ("b", 2, 1), ("c", 3, 0)], &[]),
        (&[first, ("b", 2, 1), ("c", 3, 2)], &["several_active_members"]),
    ] {
        let made = plan(&config, 2, &draft(members), &options);
        assert_eq!(made.diagnostics.iter().map(|it| &it.code).collect::<Vec<_>>(), expected);
    }
    let (two, _) = applied(&Config::default(), draft(&[first, ("b", 2, 2)]), &options);
    let made = plan(&two, 2, &draft(&[first, ("b", 2, 2), ("c", 3, 0)]), &options);
    assert_eq!(made.diagnostics[0].code, "member_is_backup");
    let renamed = Draft::new("renamed", config.pools.get("db").unwrap().spec.clone());
    let made = plan(&config, 2, &[AnyDraft::Pool(renamed)], &options);
    assert!(made.diagnostics.iter().any(|it| it.code == "active_group_lost"));
}
