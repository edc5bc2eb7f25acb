//! Program and node share the flow table: each finds what the other has entered, in a slot or in the overflow.

use ballast_l4_packet::layout::mode;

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
