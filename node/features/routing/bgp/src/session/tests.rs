use super::*;

const PARAMETERS: Parameters = Parameters {
    local_asn: 65_001,
    remote_asn: 65_000,
    router_id: Ipv4Addr::new(10, 0, 0, 2),
    hold_time_s: 30,
    local_address: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2)),
};
const OPEN: u8 = 1;
const UPDATE: u8 = 2;
const NOTIFICATION: u8 = 3;
const KEEPALIVE: u8 = 4;

fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[0xff; 16][..], &(19 + body.len() as u16).to_be_bytes(), &[kind], body].concat()
}

/// An OPEN body without capabilities.
fn open(version: u8, asn: u16, hold_time_s: u8, identifier: u8) -> Vec<u8> {
    let [high, low] = asn.to_be_bytes();
    message(OPEN, &[version, high, low, 0, hold_time_s, identifier, 0, 0, identifier, 0])
}

/// Takes the output, as types and bodies.
fn sent(session: &mut Session) -> Vec<(u8, Vec<u8>)> {
    let mut messages = Vec::new();
    while !session.output().is_empty() {
        let output = session.output();
        let length = usize::from(u16::from_be_bytes([output[16], output[17]]));
        messages.push((output[18], output[19..length].to_vec()));
        session.consume(length);
    }
    messages
}

fn established() -> Session {
    let mut session = Session::start(PARAMETERS, 0);
    for byte in [open(4, 65_000, 9, 1), message(KEEPALIVE, &[])].concat() {
        session.receive(&[byte], 0);
    }
    assert_eq!(session.state(), BgpState::Established, "{:?}", session.end());
    assert_eq!(sent(&mut session).iter().map(|it| it.0).collect::<Vec<_>>(), [OPEN, KEEPALIVE]);
    session
}

fn routes(addresses: &[&str]) -> Routes {
    addresses.iter().map(|it| (it.parse().unwrap(), Attributes::default())).collect()
}

fn notified(session: &mut Session) -> [u8; 2] {
    assert!(session.end().is_some());
    let (kind, body) = sent(session).pop().unwrap();
    assert_eq!(kind, NOTIFICATION);
    [body[0], body[1]]
}

#[test]
fn malformed_messages_get_the_notifications_of_rfc_4271() {
    let with = |at: usize, byte: u8| {
        let mut keepalive = message(KEEPALIVE, &[]);
        keepalive[at] = byte;
        keepalive
    };
    for (input, expected) in [
        (with(0, 0), [1, 1]),
        (with(17, 18), [1, 2]),
        (with(16, 17), [1, 2]),
        (message(KEEPALIVE, &[0]), [1, 2]),
        (with(18, 99), [1, 3]),
        (open(3, 65_000, 9, 1), [2, 1]),
        (open(4, 64_999, 9, 1), [2, 2]),
        (open(4, 65_000, 9, 0), [2, 3]),
        (open(4, 65_000, 2, 1), [2, 6]),
        (message(KEEPALIVE, &[]), [5, 0]),
    ] {
        let mut session = Session::start(PARAMETERS, 0);
        session.receive(&input, 0);
        assert_eq!(notified(&mut session), expected, "{input:?}");
    }
    for (body, expected) in
        [(&[0, 9, 0, 0][..], [3, 1]), (&[0, 0, 0, 0, 33, 1, 2, 3, 4, 5], [3, 10])]
    {
        let mut session = established();
        session.receive(&message(UPDATE, body), 0);
        assert_eq!(notified(&mut session), expected, "{body:?}");
    }
}

#[test]
fn a_wrong_as_number_is_named() {
    let mut session = Session::start(PARAMETERS, 0);
    session.receive(&open(4, 64_999, 9, 1), 0);
    assert_eq!(session.end(), Some("the router has AS number 64999, but asn is 65000"));
}

#[test]
fn keepalives_and_the_hold_timer_follow_the_shorter_hold_time() {
    let mut session = established();
    assert_eq!(session.next_tick_ms(), Some(3_000));
    session.tick(3_000);
    assert_eq!(sent(&mut session), [(KEEPALIVE, Vec::new())]);
    session.tick(9_000);
    assert_eq!(notified(&mut session), [4, 0]);
}

#[test]
fn only_differences_are_sent_until_the_router_asks_for_a_refresh() {
    let mut session = established();
    let wanted = routes(&["192.0.2.1", "2001:db8::1"]);
    session.announce(&wanted);
    let first = sent(&mut session);
    assert!(first.len() == 1 && first[0].1.ends_with(&[32, 192, 0, 2, 1]), "{first:?}");
    session.announce(&wanted);
    assert_eq!(sent(&mut session), []);
    session.receive(&message(5, &[0, 1, 0, 1]), 0);
    session.announce(&wanted);
    assert_eq!(sent(&mut session), first);
    session.announce(&Routes::new());
    assert_eq!(sent(&mut session), [(UPDATE, vec![0, 5, 32, 192, 0, 2, 1, 0, 0])]);
}

#[test]
fn a_restored_session_continues_in_the_middle_of_a_message() {
    let mut old = established();
    old.announce(&routes(&["192.0.2.1"]));
    sent(&mut old);
    let keepalive = message(KEEPALIVE, &[]);
    old.receive(&keepalive[..7], 0);
    let mut new = Session::restore(old.save().unwrap(), 0);
    new.receive(&keepalive[7..], 0);
    new.announce(&Routes::new());
    assert_eq!(new.state(), BgpState::Established);
    assert_eq!(
        sent(&mut new),
        [(KEEPALIVE, Vec::new()), (UPDATE, vec![0, 5, 32, 192, 0, 2, 1, 0, 0])]
    );
}

#[test]
fn a_router_that_does_not_read_cannot_grow_the_output() {
    let (mut session, wanted) = (established(), routes(&["192.0.2.1"]));
    for _ in 0..5_000 {
        session.receive(&message(5, &[0, 1, 0, 1]), 0);
        session.announce(&wanted);
    }
    assert!((OUTPUT_PAUSE_BYTES..OUTPUT_MAX_BYTES).contains(&session.output().len()));
}
