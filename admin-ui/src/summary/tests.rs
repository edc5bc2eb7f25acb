use ballast_model::diagnostic::Subject;
use ballast_model::status::{DnsStatus, KernelVirtualServer, NodeReport, NodeStatus, RaftStatus};
use ballast_model::{NodeRole, Origin, Protocol};
use serde_json::json;

use super::*;

fn pool(states: &[AdminState]) -> PoolView {
    let member = |(i, state): (usize, &AdminState)| MemberSpec {
        name: Some(format!("m{i}")),
        admin_state: *state,
        ..MemberSpec::new(([10, 0, 0, 1], 8080).into())
    };
    PoolView { members: states.iter().enumerate().map(member).collect(), ..PoolView::default() }
}

fn member(name: &str, health: Health) -> MemberStatus {
    MemberStatus {
        pool: "web".to_owned(),
        member: name.to_owned(),
        address: "10.0.0.1:8080".to_owned(),
        admin_state: AdminState::Enabled,
        health,
        reason: String::new(),
        diagnostic: None,
        since_ms: 1_000,
        last_probe_us: None,
        in_flight: 2,
        requests_total: 10,
        failures_total: 1,
        responses: ballast_model::status::MemberResponses::default(),
        failures_in_row: 0,
        last_error: None,
        agent: None,
    }
}

fn status(nodes: &[(&str, Vec<MemberStatus>)]) -> ClusterStatus {
    let node = |(name, members): &(&str, Vec<MemberStatus>)| NodeReport {
        name: (*name).to_owned(),
        role: NodeRole::Traffic,
        status: Some(NodeStatus {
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
            name: (*name).to_owned(),
            node_id: 1,
            role: NodeRole::Traffic,
            version: "0.1.0".to_owned(),
            started_at_ms: 0,
            raft: RaftStatus::default(),
            planes: Vec::new(),
            listeners: Vec::new(),
            members: members.clone(),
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
        }),
        error: None,
        error_key: None,
    };
    ClusterStatus {
        actions: Vec::new(),
        action_count: 0,
        cluster_name: "test".to_owned(),
        index: 7,
        leader: Some("a".to_owned()),
        writable: true,
        problems: Vec::new(),
        diagnostics: Vec::new(),
        nodes: nodes.iter().map(node).collect(),
    }
}

fn conditions(spec: &PoolView, status: &ClusterStatus) -> Vec<Condition> {
    Reports::new(Some(status)).members("web", spec).into_iter().map(|row| row.condition).collect()
}

#[test]
fn a_member_is_up_only_where_every_node_says_so() {
    let spec = pool(&[AdminState::Enabled; 4]);
    let seen = status(&[
        ("a", vec![member("m0", Health::Up), member("m1", Health::Up), member("m2", Health::Down)]),
        (
            "b",
            vec![member("m0", Health::Up), member("m1", Health::Down), member("m2", Health::Down)],
        ),
    ]);
    assert_eq!(
        conditions(&spec, &seen),
        [Condition::Up, Condition::Partial, Condition::Down, Condition::Checking]
    );
}

#[test]
fn a_member_is_a_standby_only_if_no_node_sees_it_fail() {
    let standby = |name| {
        let mut why = Diagnostic::text_only("the server is a replica");
        why.set_standby(true);
        MemberStatus { diagnostic: Some(Box::new(why)), ..member(name, Health::Down) }
    };
    let seen = status(&[
        ("a", vec![standby("m0"), standby("m1")]),
        ("b", vec![standby("m0"), member("m1", Health::Down)]),
    ]);
    let spec = pool(&[AdminState::Enabled; 2]);
    assert_eq!(conditions(&spec, &seen), [Condition::Standby, Condition::Down]);
}

#[test]
fn what_the_operator_wants_goes_before_what_monitors_find() {
    use AdminState::{Disabled, Draining, ForcedOffline};
    let spec = pool(&[Disabled, Draining, ForcedOffline]);
    let seen = status(&[("a", ["m0", "m1", "m2"].map(|name| member(name, Health::Down)).to_vec())]);
    assert_eq!(
        conditions(&spec, &seen),
        [Condition::Disabled, Condition::Draining, Condition::Offline]
    );
}

#[test]
fn nodes_that_do_not_act_on_a_wish_yet_are_named() {
    let spec = pool(&[AdminState::Disabled]);
    let mut seen =
        status(&[("a", vec![member("m0", Health::Up)]), ("b", vec![member("m0", Health::Up)])]);
    let first = seen.nodes[0].status.as_mut().unwrap();
    first.members[0].admin_state = AdminState::Disabled;
    assert_eq!(Reports::new(Some(&seen)).members("web", &spec)[0].lagging, ["b"]);
}

#[test]
fn counters_of_all_nodes_are_added_up() {
    let spec = pool(&[AdminState::Enabled]);
    let seen =
        status(&[("a", vec![member("m0", Health::Up)]), ("b", vec![member("m0", Health::Up)])]);
    let row = &Reports::new(Some(&seen)).members("web", &spec)[0];
    assert_eq!(row.in_flight(), 4);
}

#[test]
fn members_of_other_pools_do_not_count() {
    let spec = pool(&[AdminState::Enabled]);
    let seen = status(&[("a", vec![member("m0", Health::Up)])]);
    assert!(Reports::new(Some(&seen)).members("other", &spec)[0].seen.is_empty());
}

fn health_event(node: &str, at_ms: u64, health: Health) -> Event {
    Event {
        id: 1,
        at_ms,
        node: node.to_owned(),
        body: EventBody::Health {
            pool: "web".to_owned(),
            member: "m0".to_owned(),
            health,
            reason: "connection refused".to_owned(),
            diagnostic: None,
        },
    }
}

#[test]
fn a_health_event_shows_at_once_on_its_node_only() {
    let mut seen =
        status(&[("a", vec![member("m0", Health::Up)]), ("b", vec![member("m0", Health::Up)])]);
    assert!(apply_event(&mut seen, &health_event("b", 5_000, Health::Down)));
    let of = |node: usize| seen.nodes[node].status.as_ref().unwrap().members[0].clone();
    assert_eq!(of(0).health, Health::Up);
    assert_eq!((of(1).health, of(1).since_ms), (Health::Down, 5_000));
    assert_eq!(of(1).reason, "connection refused");
}

#[test]
fn an_event_older_than_the_status_changes_nothing() {
    let mut seen = status(&[("a", vec![member("m0", Health::Up)])]);
    assert!(!apply_event(&mut seen, &health_event("a", 999, Health::Down)));
    assert!(!apply_event(&mut seen, &health_event("gone", 5_000, Health::Down)));
}

#[test]
fn other_events_leave_members_alone() {
    let mut seen = status(&[("a", vec![member("m0", Health::Up)])]);
    let before = seen.clone();
    let body = EventBody::Config { index: 8, changed: Vec::new(), origin: Origin::default() };
    let event = Event { id: 2, at_ms: 9_000, node: "a".to_owned(), body };
    assert!(!apply_event(&mut seen, &event));
    assert_eq!(seen, before);
}

#[test]
fn a_few_members_have_a_part_of_the_bar_each() {
    let parts = bar(&[(Condition::Up, 3), (Condition::Down, 1)].into());
    let conditions: Vec<_> = parts.iter().map(|(condition, ..)| *condition).collect();
    assert_eq!(conditions, [Condition::Up, Condition::Up, Condition::Up, Condition::Down]);
    assert_eq!(parts.first().map(|part| part.1), Some(0));
    assert_eq!(parts.last().map(|part| part.1 + part.2), Some(BAR_WIDTH));
}

#[test]
fn one_dead_member_of_thousands_still_shows() {
    let parts = bar(&[(Condition::Up, 4_095), (Condition::Down, 1)].into());
    assert_eq!(parts.len(), 2);
    assert!(parts[1].2 >= BAR_GAP);
    assert!(bar(&Counts::new()).is_empty());
}

#[test]
fn workloads_are_the_members_of_a_pool_that_declares_none() {
    let mut drained = member("web-2", Health::Unmonitored);
    drained.admin_state = AdminState::Disabled;
    let status = status(&[("a", vec![member("web-1", Health::Unmonitored), drained])]);
    let rows = Reports::new(Some(&status)).members("web", &pool(&[]));
    let rows: Vec<_> = rows.iter().map(|it| (&*it.name, it.condition, it.is_workload)).collect();
    assert_eq!(rows, [("web-1", Condition::Up, true), ("web-2", Condition::Drained, true)]);
}

#[test]
fn addresses_of_a_host_name_have_rows_of_their_own() {
    let mut spec = pool(&[AdminState::Enabled]);
    spec.dns_members.push(ballast_model::DnsMember::new("app.test", 8080));
    let leaving = MemberStatus {
        address: "10.0.0.2:8080".to_owned(),
        admin_state: AdminState::Draining,
        ..member("app.test@10.0.0.2:8080", Health::Up)
    };
    let resolved = member("app.test@10.0.0.1:8080", Health::Up);
    let stranger = member("gone.test@10.0.0.1:8080", Health::Up);
    let mut status = status(&[("a", vec![member("m0", Health::Up), resolved, leaving, stranger])]);
    let rows = Reports::new(Some(&status)).members("web", &spec);
    let told: Vec<_> =
        rows.iter().map(|row| (row.name.as_str(), row.condition, row.is_resolved)).collect();
    let expected = [
        ("m0", Condition::Up, false),
        ("app.test@10.0.0.1:8080", Condition::Up, true),
        ("app.test@10.0.0.2:8080", Condition::Draining, true),
    ];
    assert_eq!(told, expected);

    let told = |dns: DnsStatus| DnsStatus {
        pool: "web".to_owned(),
        host: "app.test".to_owned(),
        port: Some(8080),
        ..dns
    };
    let node = status.nodes[0].status.as_mut().unwrap();
    node.dns = vec![told(DnsStatus {
        addresses: vec!["10.0.0.1:8080".to_owned()],
        error: Some("NXDOMAIN".to_owned()),
        ..DnsStatus::default()
    })];
    let names = host_names("web", &spec, Some(&status));
    let expected = HostName {
        host: "app.test".to_owned(),
        addresses: ["10.0.0.1:8080".to_owned()].into(),
        faults: vec![("a".to_owned(), "NXDOMAIN".to_owned())],
    };
    assert_eq!(names, [expected]);
}

/// A virtual server on `0.0.0.0:80`, as one node says that it is.
fn server_seen(
    declared: &str,
    address: &str,
    error: Option<&str>,
) -> (ServerState, Vec<(String, String)>) {
    let spec = ServerView::new(Protocol::Http, "0.0.0.0:80".parse().unwrap(), "web");
    let server = Resource {
        name: "shop".to_owned(),
        labels: Default::default(),
        description: String::new(),
        spec,
        uid: "u".to_owned(),
        revision: 1,
        created_at_ms: 1,
        updated_at_ms: 1,
    };
    let mut status = status(&[("a", Vec::new())]);
    status.nodes[0].status.as_mut().unwrap().listeners = vec![ListenerStatus {
        http3: false,
        virtual_server: "shop".to_owned(),
        declared: declared.to_owned(),
        address: address.to_owned(),
        listening: error.is_none(),
        error_key: None,
        error: error.map(str::to_owned),
    }];
    let listeners = Reports::new(Some(&status)).listeners(&server);
    assert_eq!(listeners.len(), 1);
    assert_eq!(listeners[0].address, "0.0.0.0:80");
    (server_state(&server.spec, &listeners), listeners[0].faults.clone())
}

/// It was "Starting" for ever, and its faults were not shown.
#[test]
fn a_virtual_server_listens_where_a_node_gives_any_address_another_meaning() {
    for (declared, address) in
        [("0.0.0.0:80", "127.0.0.1:80"), ("0.0.0.0:80", "0.0.0.0:80"), ("", "0.0.0.0:80")]
    {
        let good = server_seen(declared, address, None);
        assert_eq!(good, (ServerState::Listening, Vec::new()), "{declared} {address}");
        let (state, faults) = server_seen(declared, address, Some("address in use"));
        assert_eq!(state, ServerState::NotListening);
        assert_eq!(faults, [("a".to_owned(), "address in use".to_owned())]);
    }
    assert_eq!(server_seen("0.0.0.0:81", "127.0.0.1:81", None).0, ServerState::Starting);
}

#[test]
fn a_virtual_server_that_is_off_is_not_starting() {
    let spec = ServerView {
        enabled: false,
        ..ServerView::new(Protocol::Http, "0.0.0.0:80".parse().unwrap(), "web")
    };
    assert_eq!(server_state(&spec, &[]), ServerState::Disabled);
}

/// A virtual server that answered 503 to everybody had a green badge.
#[test]
fn virtual_servers_that_turn_clients_away_are_found_with_the_reason() {
    let pool = Diagnostic {
        severity: Severity::Critical,
        parameters: json!({ "virtual_servers": ["shop", "blog"] }).as_object().cloned().unwrap(),
        ..Diagnostic::text_only("shop and blog answer 503")
    };
    let subject = |name: &str| Some(Subject::new(Kind::VirtualServer, name));
    let port = Diagnostic {
        severity: Severity::Critical,
        resource: subject("mail"),
        ..Diagnostic::text_only("mail does not listen")
    };
    let expiring = Diagnostic { resource: subject("wiki"), ..Diagnostic::text_only("soon") };
    let mut status = status(&[]);
    status.diagnostics = vec![pool, port, expiring];
    let found = unserved(&status);
    let names: Vec<_> = found.keys().map(String::as_str).collect();
    assert_eq!(names, ["blog", "mail", "shop"]);
    assert_eq!(found["blog"].message, "shop and blog answer 503");
}

/// Nobody listens for packets that are forwarded: it was "Starting" for ever.
#[test]
fn where_the_kernel_serves_no_listener_is_missed() {
    let mode = ballast_model::Mode::Dr;
    let spec = ServerView {
        mode,
        ..ServerView::new(Protocol::Tcp, "192.0.2.1:80".parse().unwrap(), "web")
    };
    let server = Resource {
        name: "shop".to_owned(),
        labels: Default::default(),
        description: String::new(),
        spec,
        uid: "u".to_owned(),
        revision: 1,
        created_at_ms: 1,
        updated_at_ms: 1,
    };
    let state = |served_by: Option<ServedBy>| {
        let mut status = status(&[("a", Vec::new())]);
        let servers = served_by.map(|served_by| KernelVirtualServer {
            name: "shop".to_owned(),
            served_by,
            open_flows: 3,
            ..KernelVirtualServer::default()
        });
        let virtual_servers = servers.into_iter().collect();
        let problem = Some("no CAP_BPF".to_owned());
        let kernel = KernelStatus { virtual_servers, problem, ..KernelStatus::default() };
        status.nodes[0].status.as_mut().unwrap().kernel = Some(kernel);
        let reports = Reports::new(Some(&status));
        let listeners = reports.listeners(&server);
        let faults = listeners[0].faults.iter().map(|(_, why)| why.clone()).collect::<String>();
        (server_state(&server.spec, &listeners), reports.traffic("shop").connections, faults)
    };
    assert_eq!(state(Some(ServedBy::Kernel)), (ServerState::Listening, 3, String::new()));
    let nobody = state(Some(ServedBy::Nobody));
    assert_eq!(nobody, (ServerState::NotListening, 3, "no CAP_BPF".to_owned()));
    assert_eq!(state(None).0, ServerState::Starting);
}
