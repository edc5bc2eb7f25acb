use ballast_model::Kind;
use ballast_model::gslb::TargetState;
use hickory_proto::op::{Edns, Query as Question};
use hickory_proto::rr::Name;
use serde_json::{Value, json};

use super::*;
use crate::records::Records;
use crate::testing::{catalog, compile, config, patched, plain_config, set_health};

const WWW: &str = "www.shop.g.test.";

fn plain(fields: &Value) -> Catalog {
    catalog(fields, [Value::Null, Value::Null, Value::Null])
}

fn request(name: &str, kind: RecordType) -> Message {
    let mut message = Message::query();
    message.add_query(Question::query(Name::from_ascii(name).unwrap(), kind));
    message
}

fn with_subnet(mut message: Message, address: [u8; 4], prefix: u8) -> Message {
    let mut edns = Edns::new();
    edns.options_mut().insert(EdnsOption::Subnet(ClientSubnet::new(address.into(), prefix, 0)));
    message.set_edns(edns);
    message
}

fn query(bytes: &[u8]) -> Query<'_> {
    let (source, listener) = ([198, 51, 100, 1].into(), ([192, 0, 2, 53], 53).into());
    Query { bytes, source, listener, is_udp: true, is_limited: false, random: 0 }
}

fn respond(catalog: &Catalog, query: &Query<'_>) -> Option<Message> {
    let mut output = Vec::new();
    catalog.respond(query, &mut output);
    (!output.is_empty()).then(|| Message::from_vec(&output).unwrap())
}

fn ask(catalog: &Catalog, request: &Message) -> Message {
    respond(catalog, &query(&request.to_vec().unwrap())).unwrap()
}

fn answers(response: &Message) -> Vec<String> {
    response.answers.iter().map(|it| it.data.to_string()).collect()
}

#[test]
fn names_exist_or_not_as_rfc_2308_and_rfc_4592_say() {
    use ResponseCode::{NXDomain, NoError, Refused};
    let (exact, wildcard) = (plain(&json!({})), plain(&json!({ "domain": "*.shop.g.test" })));
    for (catalog, name, kind, code, expected) in [
        (&exact, "WwW.sHop.g.test.", RecordType::A, NoError, &["192.0.2.1"][..]),
        (&exact, WWW, RecordType::ANY, NoError, &["192.0.2.1"]),
        (&exact, WWW, RecordType::AAAA, NoError, &[]),
        (&exact, WWW, RecordType::HTTPS, NoError, &[]),
        (&exact, WWW, RecordType::SOA, NoError, &[]),
        (&exact, "shop.g.test.", RecordType::A, NoError, &[]),
        (&exact, "x.www.shop.g.test.", RecordType::A, NXDomain, &[]),
        (&exact, "x.g.test.", RecordType::NS, NXDomain, &[]),
        (&exact, "ns.g.test.", RecordType::A, NoError, &["192.0.2.53"]),
        (&exact, "g.test.", RecordType::NS, NoError, &["ns.g.test.", "ns.other.test."]),
        (
            &exact,
            "g.test.",
            RecordType::SOA,
            NoError,
            &["ns.g.test. hostmaster.g.test. 1 7200 900 1209600 60"],
        ),
        (&exact, "g.test.", RecordType::AXFR, Refused, &[]),
        (&exact, "test.", RecordType::NS, Refused, &[]),
        (&exact, ".", RecordType::NS, Refused, &[]),
        (&wildcard, "x.y.shop.g.test.", RecordType::A, NoError, &["192.0.2.1"]),
        (&wildcard, "x.shop.g.test.", RecordType::TXT, NoError, &[]),
        (&wildcard, "shop.g.test.", RecordType::A, NoError, &[]),
    ] {
        let response = ask(catalog, &request(name, kind));
        assert_eq!(response.metadata.response_code, code, "{name} {kind}");
        assert_eq!(answers(&response), expected, "{name} {kind}");
        assert_eq!(response.queries[0].name.to_ascii(), name);
        assert_eq!(response.metadata.authoritative, code != Refused);
        let has_soa = response
            .authorities
            .iter()
            .any(|it| it.record_type() == RecordType::SOA && it.ttl == 60);
        assert_eq!(has_soa, expected.is_empty() && code != Refused, "{name} {kind}");
    }
}

#[test]
fn a_name_whose_sites_are_all_down_still_resolves() {
    let all = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
    for (fields, expected) in
        [(json!({}), &all[..]), (json!({ "fallback_addresses": ["192.0.2.9"] }), &["192.0.2.9"])]
    {
        let catalog = plain(&fields);
        set_health(&catalog, |health| {
            health.iter_mut().for_each(|it| it.state = TargetState::PoolDown);
        });
        assert_eq!(answers(&ask(&catalog, &request(WWW, RecordType::A))), expected);
        assert_eq!(
            ask(&catalog, &request(WWW, RecordType::AAAA)).metadata.response_code,
            ResponseCode::NoError
        );
    }
    let catalog = plain(&json!({}));
    set_health(&catalog, |health| {
        health
            .iter_mut()
            .for_each(|it| (it.state, it.all_addresses) = (TargetState::PoolDown, Vec::new()));
    });
    assert_eq!(
        ask(&catalog, &request(WWW, RecordType::A)).metadata.response_code,
        ResponseCode::ServFail
    );
}

#[test]
fn the_client_subnet_is_used_and_echoed_with_its_scope() {
    let regional = catalog(&json!({}), [Value::Null, json!({ "regions": ["ten"] }), Value::Null]);
    for (catalog, address, prefix, expected, scope) in [
        (&regional, [10, 1, 2, 0], 24, "192.0.2.2", 24),
        (&regional, [11, 1, 2, 0], 24, "192.0.2.1", 24),
        (&regional, [8, 0, 0, 0], 6, "192.0.2.1", 24),
        (&regional, [0, 0, 0, 0], 0, "192.0.2.1", 0),
        (&plain(&json!({})), [10, 1, 2, 0], 24, "192.0.2.1", 0),
    ] {
        let response = ask(catalog, &with_subnet(request(WWW, RecordType::A), address, prefix));
        assert_eq!(answers(&response), [expected]);
        assert_eq!(
            client_subnet(&response),
            Some(&ClientSubnet::new(address.into(), prefix, scope))
        );
    }
}

#[test]
fn malformed_queries_get_the_errors_that_the_rfcs_name() {
    let catalog = plain(&json!({}));
    let valid = with_subnet(request(WWW, RecordType::A), [10, 1, 3, 0], 24).to_vec().unwrap();
    let end = valid.len();
    for (at, byte, expected) in [
        (2, 0x80, None),
        (2, 0x28, Some(4)),
        (2, 0x18, Some(4)),
        (5, 2, Some(1)),
        (6, 0xff, Some(1)),
        (12, 0xc0, Some(1)),
        (end - 16, 1, Some(16)),
        (end - 6, 3, Some(1)),
        (end - 5, 23, Some(1)),
        (end - 5, 33, Some(1)),
    ] {
        let mut bytes = valid.clone();
        bytes[at] = byte;
        let code = respond(&catalog, &query(&bytes)).map(|it| u16::from(it.metadata.response_code));
        assert_eq!(code, expected, "byte {at} is {byte}");
    }
    for (at, byte) in [(end - 6, 3), (end - 5, 33), (end - 8, 0xff)] {
        let mut bytes = valid.clone();
        bytes[at] = byte;
        let response = respond(&catalog, &query(&bytes)).unwrap();
        assert_eq!(
            (response.metadata.response_code, response.edns.is_some()),
            (ResponseCode::FormErr, true)
        );
    }
    assert!(respond(&catalog, &query(&valid[..11])).is_none());
    assert_eq!(ask(&catalog, &Message::query()).metadata.response_code, ResponseCode::FormErr);
}

#[test]
fn long_and_rate_limited_responses_are_truncated_and_other_listeners_refuse() {
    let catalog = plain(&json!({ "domain": "*.g.test" }));
    set_health(&catalog, |health| {
        health[0].addresses =
            (1..=16).map(|it| [0x2001, 0xdb8, 0, 0, 0, 0, 0, it].into()).collect();
    });
    let bytes = request(&format!("{}.g.test.", "x".repeat(63)), RecordType::AAAA).to_vec().unwrap();
    let outcome = |query: Query<'_>| {
        respond(&catalog, &query).map(|it| (it.metadata.truncation, it.answers.len()))
    };
    assert_eq!(outcome(query(&bytes)), Some((true, 0)));
    assert_eq!(outcome(Query { is_udp: false, ..query(&bytes) }), Some((false, 16)));
    let bytes = request(WWW, RecordType::A).to_vec().unwrap();
    assert_eq!(outcome(Query { is_limited: true, ..query(&bytes) }), Some((true, 0)));
    assert_eq!(
        outcome(Query { listener: ([192, 0, 2, 54], 53).into(), ..query(&bytes) }),
        Some((false, 0))
    );
}

#[test]
fn whether_a_record_type_exists_does_not_depend_on_the_client() {
    let catalog = catalog(&json!({}), [json!({ "regions": ["ten"] }), Value::Null, Value::Null]);
    for (state, expected) in [(TargetState::Up, &["2001:db8::2"][..]), (TargetState::Drained, &[])]
    {
        set_health(&catalog, |health| {
            health[1].state = state;
            health[1].addresses.push("2001:db8::2".parse().unwrap());
        });
        for subnet in [[10, 1, 1, 0], [23, 1, 1, 0]] {
            let response = ask(&catalog, &with_subnet(request(WWW, RecordType::AAAA), subnet, 24));
            assert_eq!(answers(&response), expected);
            assert_eq!(client_subnet(&response).unwrap().scope_prefix() == 0, expected.is_empty());
        }
    }
}

#[test]
fn an_unroutable_subnet_stands_for_the_resolver_unless_a_region_lists_it() {
    let config = patched(
        &plain_config(),
        Kind::Region,
        "resolver",
        &json!({ "cidrs": ["198.51.100.0/24"] }),
    );
    let config = patched(&config, Kind::Region, "all", &json!({ "cidrs": ["0.0.0.0/0", "::/0"] }));
    let targets = [("a", "ten"), ("b", "resolver"), ("c", "all")]
        .map(|(site, region)| json!({ "site": site, "pool": "p", "regions": [region] }));
    let catalog =
        compile(&patched(&config, Kind::GlobalName, "www", &json!({ "targets": targets })));
    for (subnets, expected) in [
        ("10.1.1.0", "192.0.2.1"),
        (
            "192.168.1.0 172.16.0.0 100.64.0.0 127.0.0.0 169.254.0.0 0.0.0.0 240.0.0.0 fd00:: fe80:: ::",
            "192.0.2.2",
        ),
        ("23.1.1.0 172.32.0.0 2a00::", "192.0.2.3"),
    ] {
        for subnet in subnets.split(' ') {
            let (mut message, mut edns) = (request(WWW, RecordType::A), Edns::new());
            edns.options_mut().insert(EdnsOption::Subnet(ClientSubnet::new(
                subnet.parse().unwrap(),
                24,
                0,
            )));
            message.set_edns(edns);
            let response = ask(&catalog, &message);
            assert_eq!(answers(&response), [expected], "{subnet}");
            assert_ne!(client_subnet(&response).unwrap().scope_prefix(), 0);
        }
    }
}

#[test]
fn records_are_served_and_aliases_are_followed_within_the_zone() {
    use RecordType::{A, AAAA, CAA, CNAME, TXT};
    use ResponseCode::{NXDomain, NoError};
    let long = "x".repeat(300);
    let record = |(domain, kind, value): (&str, &str, &str)| json!({ "domain": format!("{domain}.g.test"), "type": kind, "value": value });
    let records = [
        ("a.b", "txt", &*long),
        ("www.shop", "caa", "128 issue \"ca.test; policy=ev\""),
        ("in", "cname", "www.shop.g.test"),
        ("*.out", "cname", "other.test"),
        ("dangling", "cname", "none.g.test"),
        ("*.loop", "cname", "x.loop.g.test"),
    ];
    let config = config(&json!({ "domain": "*.shop.g.test", "sticky": true }), Default::default());
    let catalog =
        compile(&patched(&config, Kind::DnsZone, "g", &json!({ "records": records.map(record) })));
    let mut challenges = Records::default();
    for domain in ["_acme-challenge.x.out", "_acme-challenge.x.shop", "_acme-challenge.new"] {
        challenges
            .insert(&serde_json::from_str(&record((domain, "txt", "proof")).to_string()).unwrap());
    }
    catalog.challenges.store(challenges.into());
    for (name, kind, code, expected, has_soa) in [
        ("A.b", TXT, NoError, &[&*long][..], false),
        ("a.b", A, NoError, &[], true),
        ("b", TXT, NoError, &[], true),
        ("c.b", TXT, NXDomain, &[], true),
        ("www.shop", CAA, NoError, &["128 issue \"ca.test; policy=ev\""], false),
        ("www.shop", A, NoError, &["192.0.2.1"], false),
        ("in", A, NoError, &[WWW, "192.0.2.1"], false),
        ("in", AAAA, NoError, &[WWW], true),
        ("in", CNAME, NoError, &[WWW], false),
        ("x.out", A, NoError, &["other.test."], false),
        ("dangling", A, NXDomain, &["none.g.test."], true),
        ("x.loop", A, NoError, &["x.loop.g.test."], false),
        ("_acme-challenge.x.out", TXT, NoError, &["proof"], false),
        ("x.shop", A, NoError, &["192.0.2.1"], false),
        ("new", A, NoError, &[], true),
    ] {
        let response = ask(
            &catalog,
            &with_subnet(request(&format!("{name}.g.test."), kind), [23, 0, 0, 0], 24),
        );
        assert_eq!(answers(&response), expected, "{name} {kind}");
        assert_eq!(
            (response.metadata.response_code, !response.authorities.is_empty()),
            (code, has_soa),
            "{name} {kind}"
        );
        assert_eq!(
            client_subnet(&response).unwrap().scope_prefix() > 0,
            expected.contains(&"192.0.2.1")
        );
    }
}
