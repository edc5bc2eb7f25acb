use proptest::prelude::*;

use super::*;

fn owners() -> impl Strategy<Value = Owners> {
    let address = (any::<bool>(), 0u8..4, 1u16..5).prop_map(|(is_udp, host, port)| {
        let transport = if is_udp { Transport::Udp } else { Transport::Tcp };
        (transport, SocketAddr::from(([10, 0, 0, host], port)))
    });
    proptest::collection::btree_map(address, 1u64..4, 0..12)
}

proptest! {
    #[test]
    fn a_diff_leads_to_what_was_desired(actual in owners(), desired in owners()) {
        prop_assert_eq!(apply(&actual, &diff(&actual, &desired)), desired);
    }

    #[test]
    fn nothing_is_to_be_done_where_nothing_differs(actual in owners()) {
        prop_assert_eq!(diff(&actual, &actual), Diff::default());
    }

    #[test]
    fn a_listener_that_stays_is_neither_opened_nor_closed(actual in owners(), desired in owners()) {
        let diff = diff(&actual, &desired);
        for address in actual.keys().filter(|address| desired.contains_key(address)) {
            prop_assert!(!diff.close.contains(address));
            prop_assert!(diff.open.iter().all(|(opened, _)| opened != address));
        }
    }
}

#[test]
fn clients_are_displaced_where_others_would_be_served_by_somebody_else() {
    let at = |last: u8| (Transport::Tcp, SocketAddr::from(([10, 0, 0, last], 80)));
    let any = (Transport::Tcp, SocketAddr::from(([0, 0, 0, 0], 80)));
    let displaced = |before: &[(Listener, GroupId)], now: &[(Listener, GroupId)]| {
        let [before, now] = [before, now].map(|owners| owners.iter().copied().collect());
        let changed = diff(&before, &now).listeners();
        displaced(&changed, &before, &now).into_iter().collect::<Vec<_>>()
    };
    let swapped = [(1, vec![at(1).1]), (2, vec![at(2).1])];
    assert_eq!(displaced(&[(at(1), 1), (at(2), 2)], &[(at(1), 2), (at(2), 1)]), swapped);
    assert_eq!(displaced(&[(at(1), 1), (at(2), 1)], &[(at(1), 1)]), [(1, vec![at(2).1])]);
    assert_eq!(displaced(&[(any, 1)], &[(any, 1), (at(2), 2)]), [(1, vec![at(2).1])]);
    assert_eq!(displaced(&[(any, 1), (at(2), 2)], &[(any, 1)]), [(2, vec![at(2).1])]);
    assert_eq!(displaced(&[(at(1), 1)], &[(any, 1)]), [], "they are the same one's still");
    let udp = (Transport::Udp, at(1).1);
    assert_eq!(displaced(&[(udp, 1)], &[(udp, 2)]), [], "sessions go on");
}

#[test]
fn what_the_kernel_alone_can_serve_is_not_listened_for() {
    use ballast_model::{AnyDraft, Draft, Edit, Mode, PoolSpec, Protocol};
    let listen = SocketAddr::from(([10, 0, 0, 1], 80));
    let owners = |mode| {
        let server = VirtualServerSpec::new(Protocol::Tcp, listen, "web");
        let server = VirtualServerSpec { mode, ..server };
        let edits = [
            Edit::put(AnyDraft::Pool(Draft::new("web", PoolSpec::default())), "u-web"),
            Edit::put(AnyDraft::VirtualServer(Draft::new("shop", server)), "u-shop"),
        ];
        let config = Config::default().edited(&edits, 1, 1).unwrap();
        desired(&config, AnyAddress::default(), |_| Some(1))
    };
    let open = Owners::from([((Transport::Tcp, listen), 1)]);
    assert_eq!([Mode::Proxy, Mode::Nat].map(owners), [open.clone(), open]);
    assert_eq!([Mode::Dr, Mode::Tunnel].map(owners), [Owners::new(), Owners::new()]);
}
