use std::net::SocketAddr;

use ballast_model::Protocol;

use super::*;

const ADDRESS: &str = "192.0.2.10:443";

fn spec(ranges: &[&str]) -> VirtualServerSpec {
    let listen: SocketAddr = ADDRESS.parse().unwrap();
    let port_ranges = ranges.iter().map(|range| range.parse().unwrap()).collect();
    VirtualServerSpec { port_ranges, ..VirtualServerSpec::new(Protocol::Tcp, listen, "pool") }
}

fn key(port: u16) -> FlowKey {
    let listen: SocketAddr = ADDRESS.parse().unwrap();
    let destination = Address::from(listen.ip());
    FlowKey { destination, destination_port: port.to_be(), ..FlowKey::default() }
}

#[test]
fn port_range_is_split_into_prefixes() {
    let entries = entries(&spec(&["1000-1007", "2000-2002"]), |_| true);
    let ranges = entries.iter().filter_map(|entry| match entry {
        Entry::Port(_) => None,
        Entry::Range(prefix) => Some((u16::from_be_bytes(prefix.data.port), prefix.bits - 136)),
    });
    assert_eq!(ranges.collect::<Vec<_>>(), [(1_000, 13), (2_000, 15), (2_002, 16)]);
    assert_eq!(entries.len(), 4);
    let all = super::entries(&spec(&["1-65535"]), |_| true);
    assert!(matches!(all[1], Entry::Range(prefix) if prefix.bits == 136));
}

#[test]
fn a_port_that_moves_is_never_without_a_virtual_server() {
    let (mut listeners, mut changes) = (Listeners::default(), Changes::default());
    let entries = entries(&spec(&[]), |_| true);
    assert_eq!(listeners.enter(&entries, 1, &mut changes), 0);
    listeners.enter(&entries, 2, &mut changes);
    listeners.leave(&entries, 1, 1, &mut changes);
    listeners.remove(&entries, 1, &mut changes);
    assert_eq!(changes.listeners.iter().map(|(_, owner)| *owner).collect::<Vec<_>>(), [1, 2]);
    assert!(changes.gone_listeners.is_empty() && listeners.services() == HashSet::from([2]));
}

#[test]
fn removed_port_drains_until_it_has_no_flows() {
    let (mut listeners, mut changes) = (Listeners::default(), Changes::default());
    let entries = entries(&spec(&["1000-1007"]), |_| true);
    listeners.enter(&entries, 1, &mut changes);
    assert_eq!(listeners.left_by(6, &key(443)), None);
    listeners.leave(&entries, 1, 3, &mut changes);
    assert_eq!(changes.listeners.last().map(|(_, owner)| *owner), Some(1 | LISTENER_DRAINING));
    assert_eq!(listeners.left_by(6, &key(443)), Some(entries[0]));
    assert_eq!(listeners.left_by(6, &key(1_003)), Some(entries[1]));
    assert_eq!(listeners.left_by(17, &key(443)), None);
    let used = HashSet::from([entries[0]]);
    listeners.release(3, &used, &mut changes);
    assert!(changes.gone_ranges.is_empty(), "the round began before it was left");
    listeners.release(4, &used, &mut changes);
    assert_eq!((changes.gone_ranges.len(), changes.gone_listeners.len()), (1, 0));
    listeners.release(5, &HashSet::new(), &mut changes);
    assert_eq!(changes.gone_listeners.len(), 1);
    assert!(!listeners.is_any_leaving());
}

#[test]
fn entries_of_the_previous_process_are_removed_unless_added_again() {
    let entries = entries(&spec(&["1000-1007"]), |_| true);
    let mut listeners = Listeners::new(entries.iter().map(|entry| (*entry, 7)));
    let mut changes = Changes::default();
    listeners.enter(&entries[..1], 7, &mut changes);
    assert!(!changes.has_listener_changes(), "it stands there already");
    listeners.release(1, &HashSet::new(), &mut changes);
    assert_eq!((changes.gone_ranges.len(), changes.gone_listeners.len()), (1, 0));
}
