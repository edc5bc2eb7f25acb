use ballast_model::diagnostic::{CheckFailure, Severity, TEXT_MAX_CHARS};
use ballast_model::status::{
    CertificateStatus, Health, ListenerStatus, MemberStatus, NodeCopy, PlaneStatus,
};
use ballast_model::{AdminState, AnyDraft, Draft, Edit, Sealed};

use super::*;

fn problems(config: &Config, raft: &RaftStatus, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    super::problems(config, raft, nodes, &[])
}

fn raft(has_quorum: bool) -> RaftStatus {
    RaftStatus {
        state: "follower".to_owned(),
        leader_id: has_quorum.then_some(1),
        voters: vec![1, 2, 3],
        applied_index: 10,
        has_quorum,
        ..RaftStatus::default()
    }
}

pub(super) fn report(name: &str, id: u64) -> NodeReport {
    let status = NodeStatus {
        sites: Vec::new(),
        listener_max_count: None,
        dns: Vec::new(),
        jwt_providers: Vec::new(),
        certificates: Vec::new(),
        persistence_tables: Vec::new(),
        old_processes: Vec::new(),
        share_peers: Vec::new(),
        kernel: None,
        ha: None,
        name: name.to_owned(),
        node_id: id,
        role: NodeRole::Traffic,
        version: String::new(),
        started_at_ms: 0,
        raft: raft(true),
        planes: Vec::new(),
        listeners: Vec::new(),
        members: Vec::new(),
        pool_outages: Vec::new(),
        pools: Vec::new(),
        unavailable_roots: Vec::new(),
        backup_schedules: Vec::new(),
        discovery: Vec::new(),
        notifiers: Vec::new(),
        scripts: Vec::new(),
        waf_rule_sets: Vec::new(),
        bgp: None,
        gslb: None,
        geoip_databases: Vec::new(),
        adaptive_pools: Vec::new(),
        defenses: Vec::new(),
        virtual_servers: Vec::new(),
    };
    NodeReport {
        name: name.to_owned(),
        role: NodeRole::Traffic,
        status: Some(status),
        error: None,
        error_key: None,
    }
}

fn silent(name: &str) -> NodeReport {
    let error = Some("connection refused".to_owned());
    NodeReport {
        name: name.to_owned(),
        role: NodeRole::Traffic,
        status: None,
        error,
        error_key: None,
    }
}

pub(super) fn down(reason: &str) -> MemberStatus {
    MemberStatus {
        pool: "web".to_owned(),
        member: "m1".to_owned(),
        address: "10.0.0.1:80".to_owned(),
        admin_state: AdminState::Enabled,
        health: Health::Down,
        reason: reason.to_owned(),
        diagnostic: None,
        since_ms: 0,
        last_probe_us: None,
        in_flight: 0,
        requests_total: 0,
        failures_total: 0,
        responses: ballast_model::status::MemberResponses::default(),
        failures_in_row: 0,
        last_error: None,
        agent: None,
    }
}

fn said(raft: &RaftStatus, nodes: &[NodeReport]) -> Vec<String> {
    sentences(&problems(&Config::default(), raft, nodes))
}

#[test]
fn healthy_cluster_has_no_problems() {
    assert!(said(&raft(true), &[report("a", 1), report("b", 2), report("c", 3)]).is_empty());
}

#[test]
fn lost_quorum_says_who_is_missing() {
    let problems = said(&raft(false), &[report("a", 1), silent("b"), silent("c")]);
    assert_eq!(
        problems[0],
        "no quorum, so the configuration is read-only (nodes keep serving the last one): 1 of 3 voting nodes are responding, 2 \
         required; missing: ID 2, ID 3"
    );
    assert_eq!(problems[1], "node b is not responding: connection refused");
}

#[test]
fn copy_of_a_node_is_named_once_however_many_refuse_it() {
    let mut nodes = [report("a", 1), report("b", 2)];
    for (node, heard_before_s) in nodes.iter_mut().zip([7, 4]) {
        let copy = NodeCopy { node_id: 1, address: "10.0.0.9".to_owned(), heard_before_s };
        node.status.as_mut().unwrap().raft.copies.push(copy);
    }
    let problems = said(&raft(true), &nodes);
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert!(problems[0].contains("10.0.0.9") && problems[0].contains("4 s"), "{problems:?}");
}

#[test]
fn voter_that_lags_is_named_though_it_answers() {
    let mut nodes = [report("a", 1), report("b", 2), silent("c")];
    let leader = nodes[0].status.as_mut().unwrap();
    leader.raft.state = "leader".to_owned();
    leader.raft.lagging = vec![2, 3];
    let problems = said(&raft(true), &nodes);
    assert_eq!(problems.len(), 2, "who is silent is named as such: {problems:?}");
    assert!(problems.iter().any(|it| it.starts_with("node ID 2 has been missing")), "{problems:?}");
}

#[test]
fn member_that_all_see_down_is_named_once() {
    let mut nodes = [report("a", 1), report("b", 2)];
    for node in &mut nodes {
        node.status.as_mut().unwrap().members.push(down("connection refused."));
    }
    let expected = "pool web: member m1 (10.0.0.1:80) is down: connection refused";
    assert_eq!(said(&raft(true), &nodes), [expected]);
    nodes[1].status.as_mut().unwrap().members[0].health = Health::Up;
    let expected = "pool web: member m1 (10.0.0.1:80) is down as seen by a: connection refused";
    assert_eq!(said(&raft(true), &nodes), [expected]);
    nodes[0].status.as_mut().unwrap().members[0].admin_state = AdminState::ForcedOffline;
    assert!(said(&raft(true), &nodes).is_empty(), "it is meant to be out");
}

#[test]
fn planes_and_listeners_say_what_they_could_not_do() {
    let mut node = report("a", 1);
    let status = node.status.as_mut().unwrap();
    let plane = |plane: &str, applied_index, error: Option<&str>| PlaneStatus {
        plane: plane.to_owned(),
        applied_index,
        error: error.map(str::to_owned),
    };
    status.planes =
        vec![plane("proxy", 10, Some("a certificate can't be opened")), plane("health", 8, None)];
    status.listeners = vec![ListenerStatus {
        http3: false,
        virtual_server: "shop".to_owned(),
        declared: "0.0.0.0:80".to_owned(),
        address: "0.0.0.0:80".to_owned(),
        listening: false,
        error: Some("address in use".to_owned()),
        error_key: None,
    }];
    let expected = [
        "virtual server shop: node a is not listening on 0.0.0.0:80: address in use",
        "node a: the proxy has an error: a certificate can't be opened",
        "node a: health checking has applied index 8, but the latest is 10",
    ];
    assert_eq!(said(&raft(true), &[node]), expected);
}

#[test]
fn what_clients_feel_comes_before_what_may_come() {
    let mut node = report("a", 1);
    let status = node.status.as_mut().unwrap();
    let certificate = |name: &str, state, problem: &str| CertificateStatus {
        name: name.to_owned(),
        not_before_ms: 0,
        not_after_ms: 0,
        state,
        must_staple: false,
        staple: None,
        problems: vec![problem.to_owned()],
        diagnostics: Vec::new(),
    };
    status.certificates = vec![
        certificate("a", CertificateState::Expiring, "expires in 4 days"),
        certificate("b", CertificateState::Expired, "expired 2 h ago"),
    ];
    status.members = vec![down("connection refused")];
    let expected = [
        "certificate b expired 2 h ago",
        "pool web: member m1 (10.0.0.1:80) is down: connection refused",
        "certificate a expires in 4 days",
    ];
    assert_eq!(said(&raft(true), &[node]), expected);
}

#[test]
fn a_member_that_fails_whatever_it_is_sent_is_told_of() {
    let (mut one, mut other) = (report("a", 1), report("b", 2));
    let failing = |health, failures_in_row| MemberStatus { health, failures_in_row, ..down("") };
    let set = |node: &mut NodeReport, member| node.status.as_mut().unwrap().members = vec![member];
    set(&mut one, failing(Health::Unmonitored, 4));
    assert_eq!(said(&raft(true), &[one.clone()]), [""; 0], "that may be chance");
    set(&mut one, failing(Health::Unmonitored, 20));
    let expected = "pool web: member m1 has failed each of the last 20 requests and connections sent to it; \
                    check the member, and add a monitor to the pool";
    assert_eq!(said(&raft(true), &[one.clone()]), [expected]);
    set(&mut one, failing(Health::Up, 20));
    set(&mut other, failing(Health::Up, 0));
    let expected = "pool web: member m1 has failed each of the last 20 requests and connections sent to it by a; \
                    check the member, and what its monitors test";
    assert_eq!(said(&raft(true), &[one, other]), [expected]);
}

#[test]
fn nodes_that_disagree_about_the_active_member_are_a_problem() {
    let node = |name, id, is_waiting: bool| {
        let (mut node, mut member) = (report(name, id), down(""));
        let waiting =
            ballast_model::diagnostic::MemberProblem::AwaitingFailback { active: "m2".to_owned() };
        (member.health, member.diagnostic) =
            (Health::Up, is_waiting.then(|| Box::new(waiting.into())));
        node.status.as_mut().unwrap().members = vec![member];
        node
    };
    for (is_waiting, expected) in [(true, "standby_active"), (false, "active_groups_differ")] {
        let found = problems(
            &Config::default(),
            &raft(true),
            &[node("a", 1, is_waiting), node("b", 2, true)],
        );
        assert_eq!(found.iter().map(|it| &it.code).collect::<Vec<_>>(), [expected]);
    }
}

#[test]
fn a_silent_node_leaves_the_active_group_unconfirmed() {
    use ballast_model::{AnyDraft, Draft, Edit, PoolSpec};
    let spec = PoolSpec { failback: false, priority_min_members: Some(1), ..PoolSpec::default() };
    let config =
        ballast_model::testing::config([Edit::put(AnyDraft::Pool(Draft::new("db", spec)), "uid")]);
    for (other, expected) in [(silent("b"), true), (report("b", 2), false)] {
        let found = problems(&config, &raft(true), &[report("a", 1), other]);
        assert_eq!(found.iter().any(|it| it.code == "active_group_unconfirmed"), expected);
    }
}

#[test]
fn programs_learn_why_a_member_is_down() {
    let mut node = report("a", 1);
    let why = CheckFailure::ConnectionRefused { address: "10.0.0.1:80".to_owned() };
    let why =
        Diagnostic { message: "connection refused; 3 of 3 checks failed".to_owned(), ..why.into() };
    let mut member = down(&why.message);
    member.diagnostic = Some(Box::new(why.clone()));
    node.status.as_mut().unwrap().members = vec![member];
    let found = problems(&Config::default(), &raft(true), &[node]);
    let [problem] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!((problem.code.as_str(), problem.severity), ("member_down", Severity::Warning));
    let resource = problem.resource.as_ref().unwrap();
    assert_eq!((resource.name.as_str(), resource.member.as_deref()), ("web", Some("m1")));
    let Some(ServingProblem::MemberDown { cause, .. }) = problem.read() else {
        panic!("{problem:?}")
    };
    assert_eq!(cause, why);
    assert!(problem.message.ends_with("is down: connection refused; 3 of 3 checks failed"));
}

#[test]
fn a_standby_is_a_problem_only_on_the_nodes_that_see_it_fail() {
    let (role, expected) = ("replica".to_owned(), "primary".to_owned());
    let mut why =
        Diagnostic::from(CheckFailure::WrongRole { role, expected, response: "t".into() });
    why.set_standby(true);
    let (mut one, mut other) = (report("a", 1), report("b", 2));
    one.status.as_mut().unwrap().members =
        vec![MemberStatus { diagnostic: Some(Box::new(why)), ..down("") }];
    assert_eq!(said(&raft(true), &[one.clone()]), [""; 0]);
    other.status.as_mut().unwrap().members = vec![down("connection refused")];
    let found = problems(&Config::default(), &raft(true), &[one, other]);
    let [problem] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!(problem.parameters["nodes"], serde_json::json!(["b"]));
}

#[test]
fn problems_are_bounded() {
    let mut node = report("a", 1);
    for i in 0..=PROBLEM_MAX_COUNT {
        let mut member = down(&"x".repeat(TEXT_MAX_CHARS + 1));
        member.member = format!("m{i}");
        node.status.as_mut().unwrap().members.push(member);
    }
    let problems = said(&raft(true), &[node]);
    assert_eq!(problems.len(), PROBLEM_MAX_COUNT + 1);
    assert_eq!(problems.last().unwrap(), "and 1 more");
    assert!(problems[0].ends_with("x…"));
}

/// Earlier versions stored it with the chain, for every viewer to read.
#[test]
fn certificates_whose_key_others_may_have_are_named() {
    let mut spec = CertificateSpec {
        chain_pem: "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n".to_owned(),
        private_key_sealed: Some(Sealed {
            key_id: 1,
            nonce: String::new(),
            ciphertext: String::new(),
        }),
        ..CertificateSpec::default()
    };
    let told = |spec: &CertificateSpec| {
        let draft = AnyDraft::Certificate(Draft::new("site", spec.clone()));
        let config = ballast_model::testing::config([Edit::put(draft, "uid")]);
        sentences(&problems(&config, &raft(true), &[report("a", 1)]))
    };
    assert_eq!(told(&spec), [""; 0]);
    spec.note_exposed_key();
    let problems = told(&spec);
    assert!(problems[0].starts_with("certificate site: ") && problems.len() == 1, "{problems:?}");
}

#[test]
fn an_unavailable_root_is_shown_only_with_the_resource_that_uses_it() {
    use ballast_model::Kind;
    use ballast_model::status::{RootFault, UnavailableRoot};

    let policy = |name: &str| {
        let filters = serde_json::json!({"static_files": {"root": format!("/{name}/${{host}}")}});
        serde_json::json!({
            "name": name, "uid": name, "revision": 1, "created_at_ms": 1, "updated_at_ms": 1,
            "spec": {"rules": [{"name": "files", "filters": filters}]},
        })
    };
    let config = serde_json::json!({"policies": [policy("blog"), policy("shop")]});
    let config: Config = serde_json::from_value(config).unwrap();
    let mut nodes = [report("lb1", 1)];
    let status = nodes[0].status.as_mut().unwrap();
    status.unavailable_roots =
        ["/blog", "/shop"].map(|root| UnavailableRoot::new(root.into(), RootFault::Missing)).into();
    scoped::limit_roots(&config, status, |kind, name| (kind, name) == (Kind::Policy, "shop"));
    let problems = file_roots::problems(&config, &nodes);
    let [problem] = problems.as_slice() else { panic!("{problems:?}") };
    assert!(problem.message.starts_with("policy shop: node lb1 cannot serve files from /shop:"));
}
