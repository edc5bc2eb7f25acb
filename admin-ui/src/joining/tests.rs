use super::*;

#[test]
fn commands_write_node_toml_and_join_the_cluster() {
    let machine = Machine::new("lb3", " 192.0.2.13 ").unwrap();
    let text = machine.commands(NodeRole::Witness, "t0k3n", "lb1:7400");
    let expected = r#"cat > /etc/ballast/node.toml <<'EOF'
name = "lb3"
role = "witness"

[cluster]
listen = "0.0.0.0:7400"
advertise = "192.0.2.13:7400"

[api]
on_floating_addresses = false
EOF
ballastd join --token t0k3n --peer lb1:7400 &&
systemctl enable --now ballast
"#;
    assert_eq!(text, expected);
}

#[test]
fn common_address_formats_are_accepted_and_other_input_is_rejected() {
    let at = |address: &str| {
        Machine::new("a", address).map(|machine| (machine.advertise, machine.listen))
    };
    let pair = |advertise: &str, listen: &str| Some((advertise.to_owned(), listen.to_owned()));
    assert_eq!(at("2001:db8::3"), pair("[2001:db8::3]:7400", "[::]:7400"));
    assert_eq!(at("[2001:db8::3]"), pair("[2001:db8::3]:7400", "[::]:7400"));
    assert_eq!(at("192.0.2.3:7500"), pair("192.0.2.3:7500", "0.0.0.0:7500"));
    assert_eq!(at("lb3.example"), pair("lb3.example:7400", "0.0.0.0:7400"));
    for odd in ["", "lb3 example", "a\"\nEOF\nreboot", "lb3:0", "lb3:x", "$(reboot)"] {
        assert_eq!(at(odd), None, "{odd:?}");
    }
    assert_eq!(Machine::new("-a", "192.0.2.3"), None);
    assert_eq!(Machine::new("", "192.0.2.3"), None);
}

#[test]
fn suggested_name_continues_the_numbering() {
    let next =
        |names: &[&str]| next_name(&names.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>());
    assert_eq!(next(&["lb1", "lb2", "witness"]), "lb3");
    assert_eq!(next(&["node-9", "node-10"]), "node-11");
    assert_eq!(next(&["east", "west"]), "");
    assert_eq!(next(&["a4294967295"]), "");
}
