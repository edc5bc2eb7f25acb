use ballast_model::Transport;
use ballast_model::packets::{FiveTuple, PacketVerdict};

use super::*;

fn server(drops: &[(&str, u64)], packets_in: u64) -> KernelVirtualServer {
    KernelVirtualServer {
        drops: drops.iter().map(|(reason, count)| ((*reason).to_owned(), *count)).collect(),
        members: vec![KernelMember {
            pool: "web".to_owned(),
            member: "m1".to_owned(),
            packets_in,
            ..KernelMember::default()
        }],
        ..KernelVirtualServer::default()
    }
}

#[test]
fn counters_are_summed_across_nodes() {
    let seen = [
        ("lb1".to_owned(), server(&[("denied", 5), ("no_port", 1), ("fragment", 0)], 7)),
        ("lb2".to_owned(), server(&[("no_port", 9), ("of_tomorrow", 2)], 8)),
    ];
    let expected = [("no_port", 10), ("denied", 5), ("of_tomorrow", 2)];
    assert_eq!(dropped(&seen), expected.map(|(reason, count)| (reason.to_owned(), count)));
    assert_eq!(members(&seen).iter().map(|it| it.packets_in).collect::<Vec<_>>(), [15]);
    assert_eq!(failures(&seen[0].1), 1, "denied clients are no failure");
}

#[test]
fn every_drop_reason_has_an_explanation() {
    for reason in DropReason::ALL {
        assert!(meaning(reason.as_str()).len() > 20, "{}", reason.as_str());
    }
    assert_eq!(meaning("of_tomorrow"), "of_tomorrow");
}

#[test]
fn packet_addresses_accept_an_optional_port() {
    let ask = |source: &str, destination: &str| {
        let asked = PacketForm { source: source.to_owned(), destination: destination.to_owned() };
        asked.question("dns")
    };
    let question = ask("203.0.113.9", "").unwrap();
    assert_eq!((question.source_port, question.address, question.port), (SOURCE_PORT, None, None));
    let question = ask(" [2001:db8::9]:7 ", "2001:db8::1").unwrap();
    assert_eq!((question.source_port, question.port), (7, None));
    assert_eq!(question.address, "2001:db8::1".parse().ok());
    assert_eq!(ask("203.0.113.9", "192.0.2.1:53").unwrap().port, Some(53));
    let faults = ask("", "dns.example:53").unwrap_err();
    assert!(faults.source.is_some() && faults.destination.is_some());
    let faults = ask("nobody", "").unwrap_err();
    assert!(faults.source.is_some() && faults.destination.is_none());
}

#[test]
fn verdict_names_the_member_first() {
    let packet = FiveTuple {
        transport: Transport::Tcp,
        source: "203.0.113.9:7".parse().unwrap(),
        destination: "192.0.2.1:80".parse().unwrap(),
    };
    let verdict = PacketVerdict {
        fate: PacketFate::Forwarded,
        pool: Some("web".to_owned()),
        member: Some("m1".to_owned()),
        slot: Some(7),
        becomes: Some(packet),
        ..PacketVerdict::default()
    };
    let report = PacketReport {
        node: "lb1".to_owned(),
        index: 1,
        packet,
        verdict,
        why: String::new(),
        diagnostics: Vec::new(),
    };
    let told = super::verdict(&report);
    assert_eq!(told[0], "Would be sent to member m1 of pool web");
    assert!(told[1].contains("slot 7") && told[2].contains("203.0.113.9:7"), "{told:?}");
}
