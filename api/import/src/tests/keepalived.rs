//! Behavior of the original that a conversion must keep, or report.

use serde_json::json;

use super::{convert, lines, resource};
use crate::{Imported, Outcome, Product};

fn instance(name: &str, interface: &str, addresses: &str, rest: &str) -> String {
    format!(
        "vrrp_instance {name} {{\ninterface {interface}\nvirtual_router_id 51\nvirtual_ipaddress {{ {addresses} }}\n{rest}\n}}\n"
    )
}

fn report(imported: &Imported) -> String {
    serde_json::to_string(&imported.report).unwrap()
}

#[test]
fn instances_with_one_id_and_long_lists_keep_all_their_addresses() {
    let many: Vec<_> = (1..=70).map(|it| format!("10.0.0.{it}")).collect();
    let text = [
        instance("a", "eth0", "192.0.2.5", ""),
        instance("b", "eth1", &many.join(" "), ""),
        instance("c", "eth0", "2001:db8::5", ""),
    ];
    let imported = convert(Product::Keepalived, &text.concat());
    let groups = imported.configuration.as_ref().unwrap()["traffic_groups"].as_array().unwrap();
    let summary = |it: &serde_json::Value| {
        json!([it["spec"]["virtual_router_id"], it["spec"]["addresses"].as_array().unwrap().len()])
    };
    assert_eq!(
        json!(groups.iter().map(summary).collect::<Vec<_>>()),
        json!([[51, 2], [255, 64], [254, 6]])
    );
    assert!(lines(&imported, Outcome::Different).contains(&2), "the interface");
}

#[test]
fn only_a_check_that_the_proxy_runs_is_left_out() {
    for (definition, expected) in [
        ("script \"killall -0 haproxy\"", None),
        ("script /etc/keepalived/checknginx.sh", None),
        ("script \"pidof haproxy && pidof mysqld\"", Some("keeps them on one node")),
        ("script \"test ! -f /etc/haproxy/maintenance\"", Some("Adapt or remove it")),
        ("script \"test -f /down\"\nweight 10 reverse", Some("! (test -f /down)")),
    ] {
        let text = format!(
            "vrrp_script s {{\n{definition}\n}}\n{}",
            instance("a", "eth0", "192.0.2.5", "track_script { s }")
        );
        let imported = convert(Product::Keepalived, &text);
        assert_eq!(imported.yaml.contains("tracking"), expected.is_some(), "{definition}");
        assert!(report(&imported).contains(expected.unwrap_or("left out")), "{definition}");
    }
}

#[test]
fn real_servers_keep_their_failover_order_and_their_own_scripts() {
    let real = |n, weight| {
        format!(
            "real_server 10.0.0.{n} 53 {{\nweight {weight}\nMISC_CHECK {{ misc_path \"/bin/check --id {n}\" }}\n}}\n"
        )
    };
    let text = format!(
        "virtual_server_group g {{\n192.0.2.5 53\nfwmark 1\n}}\nvirtual_server group g {{\nlb_algo fo\nprotocol UDP\nops\n{}{}}}",
        real(1, 9),
        real(2, 1)
    );
    let imported = convert(Product::Keepalived, &text);
    assert_eq!(lines(&imported, Outcome::Unconverted), [3]);
    let members = &resource(&imported, "pools", "g-udp")["spec"]["members"];
    assert_eq!([&members[0]["priority"], &members[1]["priority"]], [2, 1]);
    assert!(report(&imported).contains("10.0.0.2/53) /bin/check --id 2"));
}

#[test]
fn a_service_for_any_port_leaves_out_the_ports_of_others() {
    let service = |port| {
        format!(
            "virtual_server 192.0.2.9 {port} {{\nprotocol TCP\nreal_server 192.0.2.1 {port} {{\n}}\n}}\n"
        )
    };
    let imported = convert(Product::Keepalived, &(service(0) + &service(80)));
    let any = resource(&imported, "virtual_servers", "192.0.2.9-0");
    assert_eq!(any["spec"]["port_ranges"], json!(["1-79", "81-65535"]));
    resource(&imported, "virtual_servers", "192.0.2.9-80");
}

#[test]
fn unicast_peers_make_a_unicast_group() {
    let text = "vrrp_instance a {\n virtual_router_id 5\n unicast_peer {\n 192.0.2.2\n }\n virtual_ipaddress {\n 192.0.2.9\n }\n}";
    let imported = convert(Product::Keepalived, text);
    assert_eq!(resource(&imported, "traffic_groups", "a")["spec"]["transport"], "unicast");
}
