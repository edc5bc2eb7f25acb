use ballast_model::NodeRole;
use ballast_model::status::{NodeReport, NodeStatus, RaftStatus, VirtualServerStatus};

use super::*;

fn status(nodes: &[(&str, u64, u64)]) -> ClusterStatus {
    let node = |(name, started_at_ms, requests_total): &(&str, u64, u64)| NodeReport {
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
            started_at_ms: *started_at_ms,
            raft: RaftStatus::default(),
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
            virtual_servers: vec![VirtualServerStatus {
                name: "www".to_owned(),
                requests_total: *requests_total,
                sent_bytes_total: *requests_total * 1_000,
                ..VirtualServerStatus::default()
            }],
        }),
        error: None,
        error_key: None,
    };
    ClusterStatus {
        actions: Vec::new(),
        action_count: 0,
        cluster_name: "test".to_owned(),
        index: 1,
        leader: None,
        writable: true,
        problems: Vec::new(),
        diagnostics: Vec::new(),
        nodes: nodes.iter().map(node).collect(),
    }
}

fn requests(meter: &Meter) -> Option<f64> {
    meter.rates(&Subject::VirtualServer("www".to_owned())).map(|rates| rates.requests)
}

#[test]
fn one_sample_makes_no_rate() {
    let mut meter = Meter::default();
    meter.observe(0.0, &status(&[("a", 0, 100)]));
    assert_eq!(requests(&meter), None);
}

#[test]
fn the_nodes_rates_are_added_up() {
    let mut meter = Meter::default();
    meter.observe(0.0, &status(&[("a", 0, 100), ("b", 0, 1_000)]));
    meter.observe(2_000.0, &status(&[("a", 0, 300), ("b", 0, 1_100)]));
    assert_eq!(requests(&meter), Some(150.0));
    let all = meter.rates(&Subject::All).unwrap();
    assert_eq!((all.requests, all.sent_bytes), (150.0, 150_000.0));
}

#[test]
fn a_process_that_started_anew_begins_at_nothing() {
    let mut meter = Meter::default();
    meter.observe(0.0, &status(&[("a", 0, 100)]));
    meter.observe(2_000.0, &status(&[("a", 1_500, 5_000)]));
    assert_eq!(requests(&meter), Some(0.0));
    meter.observe(4_000.0, &status(&[("a", 1_500, 5_020)]));
    assert_eq!(requests(&meter), Some(10.0));
}

#[test]
fn a_counter_that_went_backwards_makes_no_negative_rate() {
    let mut meter = Meter::default();
    meter.observe(0.0, &status(&[("a", 0, 100)]));
    meter.observe(2_000.0, &status(&[("a", 0, 50)]));
    assert_eq!(requests(&meter), Some(0.0));
}

#[test]
fn samples_too_close_together_wait_for_the_next() {
    let mut meter = Meter::default();
    meter.observe(0.0, &status(&[("a", 0, 0)]));
    meter.observe(2_000.0, &status(&[("a", 0, 20)]));
    meter.observe(2_100.0, &status(&[("a", 0, 200)]));
    assert_eq!(requests(&meter), Some(10.0));
    meter.observe(4_000.0, &status(&[("a", 0, 220)]));
    assert_eq!(requests(&meter), Some(100.0));
}

#[test]
fn history_is_bounded_and_goes_with_its_subject() {
    let mut meter = Meter::default();
    let subject = Subject::VirtualServer("www".to_owned());
    for i in 0..100_u32 {
        meter.observe(f64::from(i) * 2_000.0, &status(&[("a", 0, u64::from(i) * 2)]));
    }
    assert_eq!(meter.history(&subject).len(), HISTORY_MAX_COUNT);
    meter.observe(200_000.0, &status(&[]));
    assert!(meter.history(&subject).is_empty());
}

#[test]
fn what_the_kernel_forwards_counts_too() {
    use ballast_model::status::{KernelStatus, KernelVirtualServer};
    let seen = |flows: u64| {
        let mut status = status(&[("a", 1, 10)]);
        let server = KernelVirtualServer {
            name: "www".to_owned(),
            flows,
            bytes_in: flows * 100,
            ..KernelVirtualServer::default()
        };
        let kernel = KernelStatus { virtual_servers: vec![server], ..KernelStatus::default() };
        status.nodes[0].status.as_mut().unwrap().kernel = Some(kernel);
        status
    };
    let mut meter = Meter::default();
    meter.observe(0.0, &seen(5));
    meter.observe(2_000.0, &seen(25));
    let rates = meter.rates(&Subject::VirtualServer("www".to_owned())).unwrap();
    assert_eq!((rates.requests, rates.received_bytes), (10.0, 1_000.0));
}

#[test]
fn a_pool_adds_up_the_errors_and_response_times_of_its_members() {
    let seen = |count: u64| {
        let member = |name: &str, error_count: u64, time_us: u64| {
            serde_json::json!({
                "pool": "web", "member": name, "address": "", "admin_state": "enabled", "health": "up",
                "reason": "", "since_ms": 0, "in_flight": 0, "requests_total": count, "failures_total": 0,
                "responses": { "count": count, "error_count": error_count, "time_us": time_us },
            })
        };
        let members = [member("a", 0, count * 1_000), member("b", count / 2, count * 3_000)];
        let mut status = status(&[("a", 0, 0)]);
        status.nodes[0].status.as_mut().unwrap().members =
            members.map(|it| serde_json::from_value(it).unwrap()).into();
        status
    };
    let (mut meter, pool) = (Meter::default(), Subject::Pool("web".to_owned()));
    meter.observe(0.0, &seen(0));
    meter.observe(2_000.0, &seen(20));
    assert_eq!(meter.history(&pool), [20.0]);
    assert_eq!(
        meter.quality(&pool),
        Quality { error_ratio: Some(0.25), response_us: Some(2_000.0) }
    );
}
