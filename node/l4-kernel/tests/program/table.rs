//! Program and node share the flow table: each finds what the other has entered, in a slot or in the overflow.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use ballast_l4_packet::layout::{flow_flags, mode};

use crate::loaded::{FOR_ANY_CPU, flows};
use crate::packets::{ACK, Packet, SYN};
use crate::site::{NODE_LINK, Outcome, Site, member_link};

#[test]
fn more_clients_than_slots_are_answered_whoever_has_entered_them() {
    for (server, client, members) in [
        ("192.0.2.10:80", "198.51.100.7", "10.1.0."),
        ("[2001:db8::10]:80", "[2001:db8:7::7]", "fd00:1::"),
    ] {
        let mut site = Site::new(mode::NAT, server, members, &[]);
        let clients: Vec<_> = (4_000..4_040).map(|port| format!("{client}:{port}")).collect();
        let answer_all = |site: &mut Site| -> Vec<Outcome> {
            let answer = |client: &String| {
                let member = site.member_of(6, client, server);
                let answer = Packet::tcp(&site.behind(member, 8080), client, SYN | ACK);
                site.send_to_kernel(&answer.by(member_link(member), NODE_LINK).frame()).0
            };
            clients.iter().map(answer).collect()
        };
        for client in &clients {
            site.send(&Packet::tcp(client, server, SYN).frame());
        }
        assert_eq!(answer_all(&mut site), [Outcome::Returned; 40]);

        let flows = site.flows(6);
        assert!(flows.iter().all(|(key, flow)| site.table.take(6, key).unwrap() == Some(*flow)));
        assert_eq!(answer_all(&mut site), [Outcome::Passed; 40]);

        // The other way round, so that others have the slots.
        assert!(flows.iter().rev().all(|(key, flow)| site.table.enter(6, key, flow, true)));
        assert_eq!(answer_all(&mut site), [Outcome::Returned; 40]);
        assert_eq!(site.flows(6).len(), 80);
    }
}

/// Both change the same two buckets all the time.
#[test]
fn the_node_finds_each_new_flow_once_and_whole_while_the_short_way_enters_others() {
    let server = "192.0.2.10:80";
    for parts in [&[][..], &[FOR_ANY_CPU]] {
        let mut site = Site::new(mode::NAT, server, "10.1.0.", parts);
        let (table, is_over) = (Arc::clone(&site.table), Arc::new(AtomicBool::new(false)));
        let has_ended = Arc::clone(&is_over);
        let node = thread::spawn(move || {
            let mut taken = Vec::new();
            loop {
                let is_last = has_ended.load(Ordering::SeqCst);
                let keys = flows(&table, 6).into_iter().map(|(key, _)| key);
                taken.extend(keys.map(|key| (key, table.take(6, &key).unwrap().unwrap())));
                if is_last {
                    return taken;
                }
            }
        });
        let mut sent = Vec::new();
        site.without_long_way(server, |site| {
            for port in (1_024..=u16::MAX).cycle() {
                let syn = Packet::tcp(&format!("198.51.100.7:{port}"), server, SYN).frame();
                if site.send_to_kernel(&syn).0 == Outcome::Returned {
                    sent.extend([(port, 0), (port, flow_flags::TO_CLIENT)]);
                }
                if sent.len() == 4_000 || node.is_finished() {
                    break;
                }
            }
            is_over.store(true, Ordering::SeqCst);
        });
        let mut found = Vec::new();
        for (key, flow) in node.join().unwrap() {
            let direction = flow.flags & flow_flags::TO_CLIENT;
            let (came, goes) = if direction == 0 {
                (key.source_port, flow.becomes.source_port)
            } else {
                (key.destination_port, flow.becomes.destination_port)
            };
            assert_eq!(came, goes, "{key:?} has {flow:?}");
            found.push((u16::from_be(came), direction));
        }
        sent.sort_unstable();
        found.sort_unstable();
        assert_eq!(found, sent, "{parts:?}");
    }
}
