use ballast_model::config::AnyDraft;
use ballast_model::status::{FlowPeerStatus, KernelMember, KernelSysctl};
use ballast_model::{Draft, Edit, Mode, PacketSettings, PoolSpec, Protocol, VirtualServerSpec};

use super::*;
use crate::status::tests::report;

fn server(name: &str, served_by: ServedBy) -> KernelVirtualServer {
    KernelVirtualServer { name: name.to_owned(), served_by, ..KernelVirtualServer::default() }
}

fn node(name: &str, kernel: KernelStatus) -> NodeReport {
    let mut report = report(name, 1);
    report.status.as_mut().unwrap().kernel = Some(kernel);
    report
}

fn messages(nodes: &[NodeReport]) -> [Vec<String>; 2] {
    problems(&Config::default(), nodes)
        .map(|all| all.into_iter().map(|problem| problem.message).collect())
}

#[test]
fn virtual_servers_with_the_same_error_share_one_problem() {
    let without = |problem: &str| KernelStatus {
        problem: Some(problem.to_owned()),
        virtual_servers: vec![
            server("dns", ServedBy::Nobody),
            server("ntp", ServedBy::Nobody),
            server("shop", ServedBy::Workers),
        ],
        ..KernelStatus::default()
    };
    let able = KernelStatus {
        virtual_servers: vec![server("dns", ServedBy::Kernel), server("shop", ServedBy::Kernel)],
        ..KernelStatus::default()
    };
    let (grave, other) = (
        "virtual servers dns, ntp cannot be reached through lb1: no CAP_BPF",
        "virtual server shop: served in user space instead of the kernel on lb1, which uses more CPU and hides client addresses from members: no CAP_BPF",
    );
    let nodes = [node("lb1", without("no CAP_BPF")), node("lb2", able)];
    assert_eq!(messages(&nodes), [[grave], [other]]);
    let everywhere = [node("lb1", without("no CAP_BPF")), node("lb2", without("no CAP_BPF"))];
    let told = [grave, other].map(|text| [text.replace(" through lb1", "").replace(" on lb1", "")]);
    assert_eq!(messages(&everywhere), told);
    assert_eq!(messages(&[report("lb1", 1)]), [[""; 0]; 2]);
}

#[test]
fn flow_table_and_sync_problems_are_reported_per_node() {
    let peer = |node: &str, reachable, in_step| FlowPeerStatus {
        node: node.to_owned(),
        reachable,
        in_step,
        pending_count: 0,
    };
    let kernel = |flow_count| KernelStatus {
        flow_count,
        flow_max_count: 1_000,
        flow_peers: vec![
            peer("lb2", true, false),
            peer("lb3", false, false),
            peer("lb4", true, true),
        ],
        ..KernelStatus::default()
    };
    let [_, calm] = messages(&[node("lb1", kernel(899))]);
    assert!(calm.len() == 1 && calm[0].contains("lb2"), "{calm:?}");
    let [_, full] = messages(&[node("lb1", kernel(900))]);
    assert!(full.len() == 2 && full[0].contains("(900 of 1000)"), "{full:?}");
}

#[test]
fn member_behind_a_router_is_reported_once() {
    let member = KernelMember {
        pool: "web".to_owned(),
        member: "m1".to_owned(),
        off_link: true,
        ..KernelMember::default()
    };
    let with = |name: &str| KernelVirtualServer {
        members: vec![member.clone()],
        out_of_ports: name == "a",
        cookies: name == "b",
        ..server(name, ServedBy::Kernel)
    };
    let kernel =
        KernelStatus { virtual_servers: vec![with("a"), with("b")], ..KernelStatus::default() };
    let codes = problems(&Config::default(), &[node("lb1", kernel)])
        .map(|all| all.into_iter().map(|problem| problem.code).collect::<Vec<_>>());
    assert_eq!(codes[0], ["source_ports_used_up"]);
    assert_eq!(codes[1], ["member_off_link", "syn_cookies_on"]);
}

#[test]
fn always_on_syn_cookies_are_not_reported_as_a_flood() {
    for (syn_cookies, count) in [(SynCookies::Always, 0), (SynCookies::Auto, 1)] {
        let packets = Some(PacketSettings { syn_cookies, ..PacketSettings::default() });
        let spec = VirtualServerSpec::new(Protocol::Tcp, ([192, 0, 2, 10], 80).into(), "pool");
        let spec = VirtualServerSpec { mode: Mode::Nat, packets, ..spec };
        let edits = [
            Edit::put(AnyDraft::Pool(Draft::new("pool", PoolSpec::default())), "pool uid"),
            Edit::put(AnyDraft::VirtualServer(Draft::new("shop", spec)), "shop uid"),
        ];
        let config = Config::default().edited(&edits, 1, 1).unwrap();
        let shop = KernelVirtualServer { cookies: true, ..server("shop", ServedBy::Kernel) };
        let kernel = KernelStatus { virtual_servers: vec![shop], ..KernelStatus::default() };
        assert_eq!(problems(&config, &[node("lb1", kernel)])[1].len(), count);
    }
}

#[test]
fn ip_forwarding_never_enabled_is_a_problem_only_if_another_node_forwards() {
    let codes = |states: [SysctlState; 2]| {
        let nodes = [("lb1", states[0]), ("lb2", states[1])].map(|(name, state)| {
            let sysctl = KernelSysctl::new("net.ipv4.ip_forward".to_owned(), state);
            node(name, KernelStatus { sysctls: vec![sysctl], ..KernelStatus::default() })
        });
        let problems = problems(&Config::default(), &nodes).concat();
        problems.into_iter().map(|problem| problem.code).collect::<Vec<_>>()
    };
    assert_eq!(codes([SysctlState::Off, SysctlState::Off]), [""; 0]);
    assert_eq!(codes([SysctlState::On, SysctlState::Off]), ["forwarding_differs"]);
    assert_eq!(codes([SysctlState::On, SysctlState::SwitchedOff]), ["forwarding_switched_off"]);
}

#[test]
fn kernel_errors_keep_their_keys() {
    let why = ballast_model::message!("test.queued", "waiting for another node");
    let kernel = KernelStatus {
        virtual_servers: vec![KernelVirtualServer {
            reason: Some(why.text.clone()),
            reason_key: why.key.clone(),
            ..server("shop", ServedBy::Nobody)
        }],
        device_errors: vec!["from the driver".to_owned(), why.text.clone()],
        device_error_keys: vec![None, why.key.as_deref().cloned()],
        ..KernelStatus::default()
    };
    let found = problems(&Config::default(), &[node("lb1", kernel)]).concat();
    let keys: Vec<_> = found.iter().map(|it| it.error_key().map(|key| key.id)).collect();
    let queued = || Some("test.queued".to_owned());
    assert_eq!(keys, [queued(), None, queued()]);
}
