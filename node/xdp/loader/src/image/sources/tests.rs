use ballast_model::config::AnyDraft;
use ballast_model::{Config, Draft, Edit, NodeSpec};

use super::*;

fn shares(ids: &[u64]) -> Vec<PortShare> {
    let mut config = Config::default();
    let nodes = ids.iter().map(|id| {
        let spec = NodeSpec {
            node_id: *id,
            role: NodeRole::Traffic,
            cluster_address: format!("192.0.2.{id}:7400"),
            api_addresses: Vec::new(),
            availability: ballast_model::Availability::default(),
            capacity: 100,
            interfaces: Vec::new(),
            voter: true,
        };
        Edit::put(AnyDraft::Node(Draft::new(format!("lb{id}"), spec)), format!("uid{id}"))
    });
    for edit in nodes {
        config = joined(&config, edit);
    }
    ids.iter().map(|id| port_share(&config, *id)).collect()
}

/// Nodes are created by joining, never by an edit, so this adds one to the serialized configuration.
fn joined(config: &Config, edit: Edit) -> Config {
    let ballast_model::EditAction::Put { draft, uid } = edit.action else { unreachable!() };
    let AnyDraft::Node(draft) = &*draft else { unreachable!() };
    let mut stored = serde_json::to_value(config).unwrap();
    let node = serde_json::json!({
        "name": draft.name, "spec": draft.spec, "uid": uid, "revision": 1, "created_at_ms": 0, "updated_at_ms": 0,
    });
    stored["nodes"].as_array_mut().unwrap().push(node);
    serde_json::from_value(stored).unwrap()
}

#[test]
fn nodes_have_disjoint_port_ranges() {
    for count in 1..9_u64 {
        let shares = shares(&(1..=count).collect::<Vec<_>>());
        let mut spans: Vec<_> =
            shares.iter().map(|it| (u32::from(it.port_at), u32::from(it.port_count))).collect();
        spans.sort_unstable();
        assert!(spans[0].0 >= 1_024);
        assert!(spans.windows(2).all(|two| two[0].0 + two[0].1 <= two[1].0), "{spans:?}");
        assert!(spans.iter().all(|(at, count)| at + count <= 65_536));
    }
}

#[test]
fn joining_node_only_shrinks_existing_port_ranges() {
    for count in 1..8_u64 {
        let before = shares(&(1..=count).collect::<Vec<_>>());
        let after = shares(&(1..=count + 1).collect::<Vec<_>>());
        for (before, after) in before.iter().zip(&after) {
            assert!(before.port_at <= after.port_at && after.port_count <= before.port_count);
            let end = |it: &PortShare| u32::from(it.port_at) + u32::from(it.port_count);
            assert!(end(after) <= end(before));
        }
    }
}

#[test]
fn virtual_servers_with_the_same_addresses_share_them() {
    let (mut sources, mut changes) = (Sources::new(), Changes::default());
    let addresses = [IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2])];
    let span = sources.allocate(&addresses, &mut changes).unwrap();
    assert_eq!(sources.allocate(&addresses, &mut changes), Some(span));
    assert_eq!((changes.sources.len(), span.count), (2, 2));
    sources.set_share(PortShare { port_at: 2_000, port_count: 10 }, &mut changes);
    assert_eq!(changes.sources.last().map(|(_, it)| it.port_at), Some(2_000));
    sources.keep(|_| false);
    assert_eq!(sources.addresses().count(), 0);
    assert_eq!(sources.allocate(&addresses[..1], &mut changes).map(|it| it.at), Some(span.at));
}
