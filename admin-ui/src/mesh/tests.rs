use ballast_model::mesh::{DeniedCall, MeshServiceStatus};

use super::layout::{LABEL_HEIGHT, LABEL_WIDTH, Layout, Link, NODE_HEIGHT, NODE_WIDTH};
use super::*;

fn link(from: &str, to: &str) -> Link {
    Link { from: from.to_owned(), to: to.to_owned(), has_label: true }
}

fn x_of(layout: &Layout, name: &str) -> i32 {
    layout.nodes.iter().find(|it| it.0 == name).unwrap().1.0
}

fn assert_nothing_overlaps(layout: &Layout) {
    let nodes = layout.nodes.iter().map(|it| (it.1, NODE_WIDTH, NODE_HEIGHT));
    let labels = layout.routes.iter().map(|it| (it.label, LABEL_WIDTH, LABEL_HEIGHT));
    let sides = |((x, y), width, height)| [x, x + width, y - height / 2, y + height / 2];
    let boxes: Vec<[i32; 4]> = nodes.chain(labels).map(sides).collect();
    for (i, a) in boxes.iter().enumerate() {
        assert!(a[0] >= 0 && a[1] <= layout.width && a[2] >= 0 && a[3] <= layout.height, "{a:?}");
        for b in &boxes[..i] {
            assert!(a[1] <= b[0] || b[1] <= a[0] || a[3] <= b[2] || b[3] <= a[2], "{a:?} {b:?}");
        }
    }
}

#[test]
fn calls_run_from_left_to_right_despite_cycles() {
    let links = [("api", "web"), ("web", "api"), ("ingress", "web"), ("api", "db"), ("db", "db")];
    let layout = Layout::new(&["alone".to_owned()], &links.map(|(from, to)| link(from, to)));
    assert!(["ingress", "web", "api", "db"].map(|it| x_of(&layout, it)).is_sorted_by(|a, b| a < b));
    assert_eq!(layout.nodes.len(), 5);
    assert_nothing_overlaps(&layout);
    let tip = |route: usize| layout.routes[route].arrow[1..].split(' ').next().unwrap().parse();
    assert_eq!(tip(0), Ok(x_of(&layout, "web") + NODE_WIDTH));
    assert_eq!(tip(1), Ok(x_of(&layout, "api")));
    assert_eq!(Layout::new(&[], &[]), Layout::default());
}

#[test]
fn no_boxes_overlap_in_a_large_graph() {
    let pairs = (0..40).flat_map(|i| [(i, (i * 7 + 3) % 40), (i, (i * 11 + 1) % 40)]);
    let links: Vec<_> = pairs.map(|(a, b)| link(&format!("s{a}"), &format!("s{b}"))).collect();
    assert_nothing_overlaps(&Layout::new(&[], &links));
}

#[test]
fn an_edge_is_denied_only_while_the_rules_deny_its_calls() {
    let (from, to) = ("web".to_owned(), "orders".to_owned());
    let call = DeniedCall { from: from.clone(), to: to.clone(), enforced: true, ..<_>::default() };
    let mut edge = MeshEdge { from, to: to.clone(), ..MeshEdge::default() };
    let mut status = MeshStatus::default();
    assert_eq!(EdgeState::of(&edge, &status), EdgeState::NoRule);
    (edge.allowed, edge.calls_per_s, edge.denied_per_s) = (true, 10.0, 5.0);
    assert_eq!(EdgeState::of(&edge, &status), EdgeState::Active);
    status.denied.push(call);
    assert_eq!(EdgeState::of(&edge, &status), EdgeState::Denied);
    let authorization = MeshAuthorization::LogOnly;
    status.services.push(MeshServiceStatus { name: to, authorization, ..<_>::default() });
    assert_eq!(EdgeState::of(&edge, &status), EdgeState::Logged);
    edge.errors_per_s = 1.0;
    assert_eq!(EdgeState::of(&edge, &status), EdgeState::Failing);
}

#[test]
fn rare_calls_and_errors_are_not_rounded_to_zero() {
    assert_eq!([rate(0.0), rate(1.0 / 30.0), rate(17.0)], ["0/s", "<0.1/s", "17/s"]);
    assert_eq!([share(0.0, 0.0), share(1.0, 1e4), share(1.0, 4.0)], ["–", "<0.1%", "25%"]);
}

#[test]
fn the_proposed_prefix_ends_before_a_segment_that_no_rule_can_hold() {
    let paths = ["/orders/7", "/a/b;v=1/c", "/a/../b", "/a/*", "*"];
    assert_eq!(paths.map(path_prefix), ["/orders/7", "/a", "/a", "/a", "/"]);
}

#[test]
fn a_rule_is_appended_once() {
    let mut service = json!({ "spec": {} });
    assert!(add_rule(&mut service, &rule("web", "get, post", " /a ")));
    assert!(!add_rule(&mut service, &rule("web", "GET POST", "/a")));
    assert!(add_rule(&mut service, &rule("ingress", "", "")));
    let narrow = json!({ "from": ["web"], "methods": ["GET", "POST"], "path_prefixes": ["/a"] });
    assert_eq!(service["spec"]["allow"], json!([narrow, { "from": ["ingress"] }]));
}

#[test]
fn the_sidecar_command_quotes_ipv6_servers_and_names_further_ports() {
    let port = MeshServiceStatus {
        name: "db-read".to_owned(),
        port_of: Some("db".to_owned()),
        ..MeshServiceStatus::default()
    };
    let servers = vec!["[::1]:15010".to_owned(), "b:1".to_owned()];
    let status = MeshStatus { servers, services: vec![port], ..MeshStatus::default() };
    let command = sidecar_command(&status, "web", Some(80));
    assert!(command.contains("--server '[::1]:15010,b:1' ") && command.ends_with(" --app 80"));
    assert!(sidecar_command(&status, "db", Some(80)).ends_with("--port db-read=PORT"));
}
