use serde_json::json;

use super::*;
use crate::base::kind::Kind;

fn server(name: &str, address: &str, ports: &[u16], ranges: &[&str]) -> Edit {
    let spec = json!({
        "mode": "nat", "protocol": "tcp", "addresses": [address], "ports": ports, "port_ranges": ranges,
        "pool": "p",
    });
    let draft = AnyDraft::from_value(Kind::VirtualServer, json!({ "name": name, "spec": spec }));
    Edit::put(draft.unwrap(), format!("uid-{name}"))
}

fn pool() -> Edit {
    let draft = AnyDraft::from_value(Kind::Pool, json!({ "name": "p", "spec": {} }));
    Edit::put(draft.unwrap(), "uid-p")
}

/// Returns the error messages if `edits` are rejected.
fn refusals(config: &Config, edits: &[Edit]) -> Vec<String> {
    match config.edited(edits, 2, 0) {
        Ok(next) => {
            next.check_invariants().unwrap();
            Vec::new()
        }
        Err(Rejection::Invalid { errors }) => errors.into_iter().map(|it| it.message).collect(),
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn overlapping_ranges_are_reported_with_the_first_conflicting_port() {
    let edits = [
        pool(),
        server("low", "192.0.2.1", &[80], &["1000-1999"]),
        server("high", "192.0.2.1", &[443], &["2000-65535"]),
    ];
    let config = Config::default().edited(&edits, 1, 0).unwrap();
    let cases: [(&[u16], &[&str], &[&str]); 5] = [
        (&[81], &["444-999"], &[]),
        (&[80], &[], &["conflicts with virtual server low, which already listens on 192.0.2.1:80"]),
        (
            &[],
            &["1-999"],
            &[
                "conflicts with virtual server high, which already listens on 192.0.2.1:443",
                "conflicts with virtual server low, which already listens on 192.0.2.1:80",
            ],
        ),
        (
            &[],
            &["1999-2001"],
            &[
                "conflicts with virtual server high, which already listens on 192.0.2.1:2000 and 1 more",
                "conflicts with virtual server low, which already listens on 192.0.2.1:1999",
            ],
        ),
        (
            &[80],
            &["1998-1999"],
            &[
                "conflicts with virtual server low, which already listens on 192.0.2.1:80 and 2 more",
            ],
        ),
    ];
    for (ports, ranges, expected) in cases {
        let edit = server("new", "192.0.2.1", ports, ranges);
        assert_eq!(refusals(&config, &[edit]), expected, "{ports:?} {ranges:?}");
        let elsewhere = server("new", "192.0.2.2", ports, ranges);
        assert_eq!(refusals(&config, &[elsewhere]), [""; 0]);
    }
    // A range that starts at a lower port must not mask the conflict.
    let all = server("all", "192.0.2.3", &[], &["1-65535"]);
    let config = config.edited(&[all], 3, 0).unwrap();
    let told = refusals(&config, &[server("new", "192.0.2.3", &[9], &[])]);
    assert_eq!(told, ["conflicts with virtual server all, which already listens on 192.0.2.3:9"]);
}

#[test]
fn full_port_range_counts_as_one_listener_per_address() {
    let many = (0..2_000_u32).map(|i| {
        let address = std::net::Ipv4Addr::from(0x0a00_0000 + i).to_string();
        server(&format!("v{i}"), &address, &[], &["1-65535"])
    });
    let edits: Vec<_> = std::iter::once(pool()).chain(many).collect();
    let config = Config::default().edited(&edits, 1, 0).unwrap();
    let costs = config.virtual_servers.iter().map(|server| server.spec.listener_cost());
    assert_eq!(costs.sum::<usize>(), 2_000);
}
