use serde_json::json;

use super::*;

fn faults(spec: serde_json::Value) -> Vec<(String, String)> {
    let spec: MonitorSpec = serde_json::from_value(spec).unwrap();
    let mut errors = FieldErrors::default();
    errors.within("spec", |errors| spec.validate(errors));
    errors.into_vec().into_iter().map(|error| (error.pointer, error.code)).collect()
}

#[test]
fn each_kind_loads_with_its_defaults_alone() {
    for kind in ["grpc", "http", "tcp", "tls", "udp"] {
        assert_eq!(faults(json!({"type": kind})), [], "{kind}");
    }
    assert_eq!(faults(json!({"type": "agent", "port": 9000})), []);
    assert_eq!(faults(json!({"type": "agent"})), [("/spec/port".into(), "required".into())]);
    let udp: UdpProbe = serde_json::from_value(json!({})).unwrap();
    assert!(udp.answer_required);
}

#[test]
fn settings_of_another_kind_are_refused() {
    for (kind, other) in
        [("tcp", "grpc"), ("http", "tls"), ("udp", "http"), ("grpc", "agent"), ("tls", "udp")]
    {
        let found = faults(json!({"type": kind, other: {}}));
        assert_eq!(found, [(format!("/spec/{other}"), "not_allowed".to_owned())]);
    }
}

#[test]
fn limits_hold_at_the_limit_and_not_beyond() {
    let is_good = |kind: &str, settings: serde_json::Value| {
        faults(json!({"type": kind, "port": 9, kind: settings})).is_empty()
    };
    for (bytes, good) in [(GRPC_SERVICE_MAX, true), (GRPC_SERVICE_MAX + 1, false)] {
        assert_eq!(is_good("grpc", json!({"service": "x".repeat(bytes)})), good);
    }
    for (bytes, good) in [(agent::AGENT_SEND_MAX_BYTES, true), (257, false), (0, false)] {
        assert_eq!(is_good("agent", json!({"send": "x".repeat(bytes)})), good);
    }
    for (bytes, good) in [(udp::UDP_PROBE_MAX_BYTES, true), (1_473, false)] {
        assert_eq!(is_good("udp", json!({"send": "x".repeat(bytes)})), good);
        assert_eq!(is_good("udp", json!({"send_hex": "0a:".repeat(bytes)})), good);
    }
    for (days, good) in [(1, true), (3_650, true), (0, false), (3_651, false)] {
        assert_eq!(is_good("tls", json!({"fail_days": days})), good, "{days}");
    }
    assert!(is_good("tls", json!({"warn_days": 8, "fail_days": 7})));
    assert!(!is_good("tls", json!({"warn_days": 7, "fail_days": 7})), "nobody would be warned");
    assert!(!is_good("udp", json!({"expect": "("})));
    assert!(!is_good("udp", json!({"send": "a", "send_hex": "61"})));
}

/// Such a probe failed whatever the member answered, and took whole pools down.
#[test]
fn text_is_not_expected_where_no_answer_has_a_body() {
    let http = |method: &str| {
        faults(json!({"type": "http", "http": {"method": method, "expect_body": "ok"}}))
    };
    assert_eq!(http("HEAD"), [("/spec/http/expect_body".into(), "not_allowed".into())]);
    assert_eq!(http("GET"), []);
    assert_eq!(faults(json!({"type": "http", "http": {"method": "HEAD"}})), []);
}

const GRPC_SERVICE_MAX: usize = grpc::GRPC_SERVICE_MAX_BYTES;

#[test]
fn payload_is_read_from_text_or_digits() {
    let payload = |send_hex: &str| {
        UdpProbe { send_hex: Some(send_hex.to_owned()), ..UdpProbe::default() }.payload()
    };
    assert_eq!(payload("00:fF 10").unwrap(), [0, 255, 16]);
    assert!(payload("").unwrap().is_empty());
    assert!(payload("0").is_err());
    assert!(payload("0g").is_err());
    let text = UdpProbe { send: Some("ping\r\n".to_owned()), ..UdpProbe::default() };
    assert_eq!(text.payload().unwrap(), b"ping\r\n");
}

fn pointers(spec: serde_json::Value) -> Vec<String> {
    faults(spec).into_iter().map(|(pointer, _)| pointer.replacen("/spec", "", 1)).collect()
}

#[test]
fn protocol_monitors_need_only_what_has_no_default() {
    for kind in ["icmp", "ldap", "redis", "smtp"] {
        assert_eq!(faults(json!({"type": kind})), [], "{kind}");
    }
    for kind in ["external", "mysql", "postgresql"] {
        assert_eq!(pointers(json!({"type": kind})), [format!("/{kind}")]);
    }
    assert_eq!(faults(json!({"type": "tcp", "interval_ms": 2_000, "timeout_ms": 10_000})), []);
}

#[test]
fn invalid_settings_are_reported_at_their_field() {
    let step = |step| json!({"type": "tcp", "tcp": {"steps": [step]}});
    let external = |settings| json!({"type": "external", "external": settings});
    for (spec, pointer) in [
        (step(json!({})), "/tcp/steps/0"),
        (step(json!({"send": "a", "send_hex": "61"})), "/tcp/steps/0/send_hex"),
        (step(json!({"expect": "a", "expect_regex": "a"})), "/tcp/steps/0/expect_regex"),
        (step(json!({"expect_hex": "6"})), "/tcp/steps/0/expect_hex"),
        (step(json!({"expect_regex": "("})), "/tcp/steps/0/expect_regex"),
        (step(json!({"send": "LOGIN ${password}"})), "/password"),
        (external(json!({"program": "/bin/sh"})), "/external/program"),
        (external(json!({"program": "a", "variables": {"A=B": ""}})), "/external/variables/A=B"),
        (json!({"type": "smtp", "smtp": {"hello": "a\r\nDATA"}}), "/smtp/hello"),
        (json!({"type": "postgresql", "postgresql": {"user": "a\0b"}}), "/postgresql/user"),
        (
            json!({"type": "mysql", "mysql": {"user": "a", "expect_regex": "1"}}),
            "/mysql/expect_regex",
        ),
        (json!({"type": "ldap", "ldap": {"bind_dn": "cn=a"}}), "/password"),
        (json!({"type": "http", "password": "a"}), "/password"),
        (json!({"type": "icmp", "port": 1}), "/port"),
        (json!({"type": "udp", "encryption": {}}), "/encryption"),
        (json!({"type": "redis", "encryption": {"mode": "starttls"}}), "/encryption/mode"),
        (json!({"type": "tcp", "down_interval_ms": 99}), "/down_interval_ms"),
        (json!({"type": "icmp", "role_check": true}), "/role_check"),
        (json!({"type": "redis", "encryption": {"verify_name": false}}), "/encryption/verify_name"),
    ] {
        assert_eq!(pointers(spec.clone()), [pointer], "{spec}");
    }
}

#[test]
fn stored_password_is_kept_only_while_it_is_sent_the_same_way() {
    let sealed = Sealed { key_id: 1, nonce: "n".to_owned(), ciphertext: "c".to_owned() };
    let parse = |spec| serde_json::from_value::<MonitorSpec>(spec).unwrap();
    let stored = json!({"type": "redis", "use_password": true, "encryption": {}});
    let stored = MonitorSpec { password_sealed: Some(sealed), ..parse(stored) };
    let update = |change: fn(&mut MonitorSpec)| {
        let mut spec = stored.clone();
        spec.redact();
        change(&mut spec);
        spec.inherit(&stored);
        (spec.password_sealed.is_some(), pointers(json!(spec)))
    };
    assert_eq!(update(|spec| spec.fall = 9), (true, vec![]));
    assert_eq!(update(|spec| spec.use_password = false), (false, vec![]));
    let refused = (false, vec!["/password".to_owned()]);
    assert_eq!(update(|spec| spec.encryption = None), refused);
    assert_eq!(update(|spec| spec.port = Some(9)), refused);

    let mut declared = parse(json!({"type": "redis", "password": "hunter2"}));
    declared.tidy();
    assert!(declared.use_password && !format!("{declared:?}").contains("hunter2"));
}

#[test]
fn old_process_gets_a_connect_check_for_a_type_that_it_does_not_know() {
    let spec = json!({"type": "mysql", "mysql": {"user": "a"}, "port": 9, "down_interval_ms": 900});
    let draft =
        crate::config::AnyDraft::from_value(Kind::Monitor, json!({"name": "m", "spec": spec}));
    let config = crate::testing::config([crate::config::edits::Edit::put(draft.unwrap(), "uid")]);
    let state = crate::state::State { config, ..crate::state::State::default() };
    let reduced = state.for_format(crate::base::log_format::PACKETS).unwrap();
    let expected = MonitorSpec { port: Some(9), ..MonitorSpec::new(MonitorKind::Tcp) };
    assert_eq!(reduced["config"]["monitors"][0]["spec"], json!(expected));
}

fn draft(kind: Kind, name: &str, spec: &serde_json::Value) -> crate::config::AnyDraft {
    crate::config::AnyDraft::from_value(kind, json!({"name": name, "spec": spec})).unwrap()
}

#[test]
fn old_process_keeps_a_connect_check_only_in_pools_that_serve_http() {
    let pool = json!({"monitors": ["alive", "script", "sql"]});
    let server =
        json!({"protocol": "http", "addresses": ["127.0.0.1"], "ports": [80], "pool": "web"});
    let drafts = [
        draft(Kind::Monitor, "alive", &json!({"type": "tcp"})),
        draft(
            Kind::Monitor,
            "script",
            &json!({"type": "tcp", "tcp": {"steps": [{"expect": "a"}]}}),
        ),
        draft(Kind::Monitor, "sql", &json!({"type": "mysql", "mysql": {"user": "a"}})),
        draft(Kind::Pool, "db", &pool),
        draft(Kind::Pool, "web", &pool),
        draft(Kind::VirtualServer, "web", &server),
    ];
    let edits = drafts
        .into_iter()
        .zip(0..)
        .map(|(it, n)| crate::config::edits::Edit::put(it, format!("uid{n}")));
    let state = crate::state::State {
        config: crate::testing::config(edits),
        ..crate::state::State::default()
    };
    let pools = &state.for_format(crate::base::log_format::PACKETS).unwrap()["config"]["pools"];
    assert_eq!(pools[0]["spec"]["monitors"], json!(["alive"]));
    assert_eq!(pools[1]["spec"]["monitors"], pool["monitors"]);
}

#[test]
fn export_omits_the_password_and_applies_without_a_change() {
    let sealed = json!({"key_id": 1, "nonce": "n", "ciphertext": "c"});
    let spec = json!({"type": "redis", "use_password": true, "password_sealed": sealed});
    let config = crate::testing::config([crate::config::edits::Edit::put(
        draft(Kind::Monitor, "m", &spec),
        "uid",
    )]);
    let export = crate::plan::Declaration::export(&config);
    assert!(!json!(export).to_string().contains("sealed"));
    let drafts: Vec<_> = export.into_drafts().into_iter().map(|(_, draft)| draft).collect();
    let plan = crate::plan::plan(&config, 1, &drafts, &Default::default());
    assert_eq!(plan.items[0].action, crate::plan::PlanAction::Unchanged);
}

#[test]
fn plan_warns_about_literal_escapes_and_ignored_priorities() {
    let codes = |kind, spec| {
        let drafts = [draft(kind, "x", &spec)];
        let plan = crate::plan::plan(&Default::default(), 1, &drafts, &Default::default());
        plan.diagnostics.into_iter().map(|it| it.code).collect::<Vec<_>>()
    };
    let script = |text: &str| json!({"type": "tcp", "tcp": {"steps": [{"send": text}]}});
    assert_eq!(codes(Kind::Monitor, script(r"PING\r\n")), ["monitor_literal_escape"]);
    assert_eq!(codes(Kind::Monitor, script("PING\r\n")), [""; 0]);
    let member = |port: u16| json!({"address": "10.0.0.1", "port": port, "priority": port});
    let mut pool = json!({"members": [member(1), member(2)]});
    assert_eq!(codes(Kind::Pool, pool.clone()), ["priority_ignored"]);
    pool["priority_min_members"] = 1.into();
    assert_eq!(codes(Kind::Pool, pool), [""; 0]);
}

#[test]
fn plan_counts_dns_members_and_warns_about_unused_tcp_settings() {
    let pool = json!({"members": [{"address": "10.0.0.1", "port": 80}]});
    let config = crate::testing::config([crate::config::edits::Edit::put(
        draft(Kind::Pool, "p", &pool),
        "uid",
    )]);
    let server = json!({"protocol": "http", "addresses": ["127.0.0.1"], "ports": [80], "pool": "p",
        "tcp": {"keep_alive_s": 60}});
    let drafts = [
        draft(Kind::Pool, "p", &json!({"dns_members": [{"host": "a.test", "port": 80}]})),
        draft(Kind::VirtualServer, "v", &server),
    ];
    let plan = crate::plan::plan(&config, 1, &drafts, &Default::default());
    let codes: Vec<_> = plan.diagnostics.into_iter().map(|it| it.code).collect();
    assert_eq!(codes, ["settings_ignored"]);
}
