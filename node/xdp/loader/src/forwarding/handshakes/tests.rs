use ballast_l4_packet::layout::Address;

use super::*;

const SERVICE: u32 = 1;
const MEMBERS: [u32; 3] = [1, 2, 3];
const SYN_BYTES: u64 = 60;

/// A flow table and the detector, on a virtual clock.
#[derive(Default)]
struct Site {
    handshakes: Handshakes,
    flows: Vec<(FlowKey, Flow)>,
    counts: [MemberCounts; 4],
    packets_out: u64,
    down: Vec<u32>,
    disabled: Vec<u32>,
    now_s: u32,
    sent_count: u32,
}

impl Site {
    fn syn(&mut self, member: u32, (source, port): (u32, u16), state: u8, bytes: u64) {
        self.sent_count += 1;
        let key = FlowKey {
            source: Address::ipv4(source),
            source_port: self.sent_count as u16,
            destination_port: port,
            ..FlowKey::default()
        };
        let flow = Flow { service: SERVICE, member, state, seen_s: self.now_s, ..Flow::default() };
        self.flows.push((key, flow));
        self.counts[member as usize].packets_in += 1;
        self.counts[member as usize].bytes_in += bytes;
    }

    /// One client opens ten connections to each member that is in the table, and never retransmits.
    fn client(&mut self, broken: &[u32]) {
        for member in MEMBERS {
            let state =
                if broken.contains(&member) { flow_state::OPENING } else { flow_state::CLOSED };
            if !self.handshakes.is_ejected(member) && !self.down.contains(&member) {
                (0..10).for_each(|_| self.syn(member, (7, 80), state, SYN_BYTES));
            }
        }
    }

    /// Runs rounds of 2 s, each after `traffic`.
    fn run(&mut self, seconds: u32, mut traffic: impl FnMut(&mut Self)) {
        for _ in 0..seconds / 2 {
            traffic(self);
            self.now_s += 2;
            let (mut census, now_s) = (self.handshakes.census(), self.now_s);
            self.flows.retain(|(key, flow)| {
                let stays = now_s - flow.seen_s <= if is_half_open(flow) { 30 } else { 10 };
                match stays {
                    true => census.count(key, flow, now_s),
                    false => census.count_removed(flow),
                }
                stays
            });
            let up = MEMBERS.into_iter().filter(|index| !self.down.contains(index));
            let members = up.map(|index| {
                let counts = self.counts[index as usize];
                Member {
                    index,
                    generation: 1,
                    pool: "web",
                    takes_clients: !self.disabled.contains(&index),
                    counts,
                }
            });
            let (members, packets_out) = (members.collect(), self.packets_out);
            let service = Service { index: SERVICE, revision: 1, packets_out, members };
            self.handshakes.evaluate(census, &[service], now_s);
        }
    }

    /// The members that are reported, and those that are ejected.
    fn verdict(&self) -> (Vec<u32>, Vec<u32>) {
        let all = || MEMBERS.into_iter();
        let failing = all().filter(|member| self.handshakes.is_failing((SERVICE, *member)));
        (failing.collect(), all().filter(|member| self.handshakes.is_ejected(*member)).collect())
    }
}

#[test]
fn a_failing_member_is_ejected_retried_and_readmitted() {
    let mut site = Site::default();
    site.run(10, |site| site.client(&[]));
    site.run(6, |site| site.client(&[2]));
    assert_eq!(site.verdict(), (vec![2], vec![2]));
    let mut trial_count = 0;
    site.run(600, |site| {
        assert_eq!(site.verdict().0, [2], "it stays reported during trials");
        assert!(site.handshakes.is_ejected_or_on_trial(2));
        trial_count += u32::from(site.verdict().1.is_empty());
        site.client(&[2]);
    });
    assert!((5..15).contains(&trial_count), "{trial_count}");
    site.run(EJECTION_MAX_S + 6, |site| site.client(&[]));
    assert_eq!(site.verdict(), (vec![], vec![]));
}

#[test]
fn the_last_members_are_reported_and_never_ejected() {
    let mut site = Site::default();
    site.run(14, |site| site.client(&MEMBERS));
    assert_eq!(site.verdict(), (MEMBERS.to_vec(), vec![]));
    site.run(FORGET_S + 20, |_| ());
    assert_eq!(site.verdict(), (vec![], vec![]), "nothing is known without clients");

    site.run(8, |site| site.client(&[1, 2]));
    assert_eq!(site.verdict(), (vec![1, 2], vec![1, 2]));
    site.down = vec![3];
    site.run(2, |site| site.client(&[1, 2]));
    assert_eq!(site.verdict(), (vec![1, 2], vec![]));
}

#[test]
fn distinct_clients_count_when_they_retransmit() {
    let mut site = Site::default();
    site.run(16, |site| {
        let now_s = site.now_s;
        let young = site.flows.iter_mut().rev().take(2);
        young.for_each(|(_, flow)| flow.seen_s = now_s);
        (0..2).for_each(|_| site.syn(1, (site.sent_count, 80), flow_state::OPENING, SYN_BYTES));
    });
    assert_eq!(site.verdict().0, [1]);
}

#[test]
fn floods_and_scans_accuse_nobody() {
    type Attack = fn(&mut Site, u32);
    let attacks: [(&str, Attack); 4] = [
        ("random sources", |site, to| {
            site.syn(to, (site.sent_count, 80), flow_state::OPENING, SYN_BYTES);
        }),
        ("one forged source", |site, to| site.syn(to, (9, 80), flow_state::OPENING, 40)),
        ("port scan", |site, to| {
            site.syn(to, (9, site.sent_count as u16), flow_state::OPENING, SYN_BYTES);
        }),
        ("one forged source in mode nat, with options", |site, to| {
            site.packets_out += 1;
            site.syn(to, (9, 80), flow_state::OPENING, SYN_BYTES);
        }),
    ];
    for (name, attack) in attacks {
        // Without clients, and with one that persistence keeps on the first member.
        for client_count in [0, 5] {
            let mut site = Site::default();
            site.run(60, |site| {
                assert_eq!(site.verdict(), (vec![], vec![]), "{name}");
                (0..300).for_each(|number| attack(site, MEMBERS[number % 3]));
                (0..client_count).for_each(|_| site.syn(1, (7, 80), flow_state::CLOSED, SYN_BYTES));
            });
        }
    }
}

#[test]
fn old_connections_do_not_hide_new_failures() {
    let mut site = Site::default();
    site.syn(2, (8, 80), flow_state::OPEN, SYN_BYTES);
    site.run(10, |site| {
        site.flows[0].1.seen_s = site.now_s;
        site.client(&[2]);
    });
    assert_eq!(site.verdict().0, [2]);
}

#[test]
fn a_member_is_ejected_in_favour_of_untried_ones_unless_they_are_disabled() {
    let persistent_client = |site: &mut Site| {
        (0..10).for_each(|_| site.syn(3, (7, 80), flow_state::OPENING, SYN_BYTES));
    };
    let mut site = Site { disabled: vec![1, 2], ..Site::default() };
    site.run(14, persistent_client);
    assert_eq!(site.verdict(), (vec![3], vec![]));
    assert!(!site.handshakes.is_ejected_or_on_trial(3));
    site.disabled = vec![1];
    site.run(2, persistent_client);
    assert_eq!(site.verdict(), (vec![3], vec![3]));
}
