use super::*;

fn parse(text: &str) -> Result<NodeConfig, ConfigError> {
    NodeConfig::parse(text, Path::new("node.toml"))
}

const LEAST: &str = "name = \"n1\"\n[cluster]\nlisten = \"10.0.0.1:7400\"\n";

#[test]
fn the_example_is_valid_and_shows_every_key_with_its_default() {
    parse(EXAMPLE).unwrap();
    let uncommented: String = EXAMPLE
        .lines()
        .map(|line| line.strip_prefix('#').filter(|rest| !rest.starts_with(' ')).unwrap_or(line))
        .filter(|line| !line.starts_with("any_ip") && !line.contains("_file = "))
        .map(|line| format!("{line}\n"))
        .collect();
    let shown = parse(&uncommented).unwrap();
    assert_eq!(shown, parse(EXAMPLE).unwrap(), "a commented key is not at its default");
}

#[test]
fn a_no_break_space_is_named_as_the_cause() {
    let error = parse(&LEAST.replace("name =", "name\u{a0}=")).unwrap_err().to_string();
    assert!(error.contains("line 1 column 5: a no-break space"), "{error}");
}

#[test]
fn defaults_serve_a_node_that_says_only_who_and_where_it_is() {
    let config = parse(LEAST).unwrap();
    assert_eq!(config.role, NodeRole::Traffic);
    assert_eq!(config.cluster_advertise, "10.0.0.1:7400");
    assert_eq!(config.api_addresses(), ["10.0.0.1:7443"]);
    assert!(config.workers >= 1);
}

#[test]
fn every_fault_is_told_at_once() {
    let text = "name = \"no good\"\n[cluster]\nlisten = \"0.0.0.0:7400\"\n[api]\n\
                certificate_file = \"a\"\n[data_plane]\nworkers = 257\ndrain_timeout_s = 3601\n\
                buffering_max_bytes = 1048575\n\
                rate_limit_key_max_count = 1023\n[log]\nlevel = \"a=b=c\"\n";
    let Err(ConfigError::Invalid { faults, .. }) = parse(text) else { panic!("accepted") };
    let keys: Vec<_> = faults.iter().map(|f| f.split(':').next().unwrap()).collect();
    assert_eq!(
        keys,
        [
            "name",
            "cluster.advertise",
            "api.certificate_file and api.private_key_file",
            "data_plane.workers",
            "data_plane.drain_timeout_s",
            "data_plane.buffering_max_bytes",
            "data_plane.rate_limit_key_max_count",
            "log.level"
        ]
    );
    assert!(parse(&text.replace("257", "256").replace("3601", "3600")).is_err());
}

#[test]
fn an_unknown_key_is_named() {
    let error = parse(&format!("colour = 1\n{LEAST}")).unwrap_err();
    assert!(error.to_string().contains("colour: is not a known key"), "{error}");
}

#[test]
fn errors_of_type_and_of_value_are_reported_together() {
    let text = "name = \"no good\"\nrole = \"king\"\n[cluster]\nlisten = \"10.0.0.1:7400\"\n[api]\n\
                listen = \"0.0.0.0:7443\"\nport = 1\n[data_plane]\nworkers = -1\n[logs]\nlevel = 1\n";
    let Err(ConfigError::Invalid { mut faults, .. }) = parse(text) else { panic!("accepted") };
    faults.sort();
    let keys: Vec<_> = faults.iter().map(|it| it.split(':').next().unwrap()).collect();
    assert_eq!(keys, ["api.listen", "api.port", "data_plane.workers", "logs", "name", "role"]);
    assert_eq!(faults[0], "api.listen: must be a list, such as [\"…\"] (line 6)");
}

#[test]
fn a_required_key_is_reported_once() {
    for (text, expected) in [
        (LEAST.replace("name = \"n1\"\n", ""), "name: is required"),
        (LEAST.replace("listen", "#"), "listen: is required in the table on line 2"),
        (LEAST.replace("\"n1\"", "1"), "name: must be a string (line 1)"),
    ] {
        let Err(ConfigError::Invalid { faults, .. }) = parse(&text) else { panic!("{text}") };
        assert_eq!(faults, [expected]);
    }
}

#[test]
fn no_error_quotes_a_password() {
    for line in [
        "proxy = \"http://u:s3cret@10.0.0.2:3128",
        "proxy = http://u:s3cret@10.0.0.2:3128",
        "proxy = s3cret",
        "proxi = \"http://u:s3cret@10.0.0.2:3128\"",
        "no_proxy = \"http://u:s3cret@10.0.0.2:3128\"",
        "proxy\u{a0}= \"http://u:s3cret@10.0.0.2:3128\"",
    ] {
        let error = parse(&format!("{LEAST}[outbound]\n{line}\n")).unwrap_err();
        let text = format!("{:#}", anyhow::Error::from(error));
        assert!(text.contains("line 5") && !text.contains("s3cret"), "{text}");
    }
}

fn with_log(keys: &str) -> Result<NodeConfig, ConfigError> {
    parse(&format!("{LEAST}[log]\n{keys}"))
}

fn log_faults(keys: &str) -> Vec<String> {
    match with_log(keys) {
        Err(ConfigError::Invalid { faults, .. }) => faults,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_access_log_goes_where_the_file_says() {
    use ballast_telemetry::AccessLogSink::*;
    use ballast_telemetry::access_log::{SyslogAddress, SyslogTarget};
    let syslog =
        |address| Syslog(SyslogTarget { address, facility: 16, hostname: "n1".to_owned() });
    for (setting, expected) in [
        ("", Off),
        ("-", Stderr),
        ("stderr", Stderr),
        ("stdout", Stdout),
        ("/var/log/a.log", File("/var/log/a.log".into())),
        ("syslog", syslog(SyslogAddress::Local("/dev/log".into()))),
        ("syslog:/run/log", syslog(SyslogAddress::Local("/run/log".into()))),
        ("syslog:192.0.2.1:514", syslog(SyslogAddress::Udp("192.0.2.1:514".parse().unwrap()))),
        ("syslog:[::1]:514", syslog(SyslogAddress::Udp("[::1]:514".parse().unwrap()))),
    ] {
        let config = with_log(&format!("access_log = {setting:?}\n")).unwrap();
        assert_eq!(config.access_log.sink, expected, "{setting}");
        assert_eq!(config.access_log.rotation, None);
    }
    let rotated = with_log("access_log_max_mib = 2\naccess_log_kept_count = 7\n").unwrap();
    let rotation = rotated.access_log.rotation.unwrap();
    assert_eq!((rotation.max_bytes, rotation.kept_count), (2 * 1024 * 1024, 7));
}

#[test]
fn faults_of_the_access_log_stand_at_their_keys() {
    for (keys, key) in [
        ("access_log = \"syslog:nowhere\"", "log.access_log:"),
        ("access_log_format = \"$colour\"", "log.access_log_format:"),
        ("access_log_facility = \"local8\"", "log.access_log_facility:"),
        ("access_log_max_mib = 1048577", "log.access_log_max_mib:"),
        ("access_log_kept_count = 1001", "log.access_log_kept_count:"),
    ] {
        let faults = log_faults(keys);
        assert!(faults.len() == 1 && faults[0].starts_with(key), "{keys}: {faults:?}");
    }
    assert!(with_log("access_log_max_mib = 1048576\naccess_log_kept_count = 1000\n").is_ok());
}

#[test]
fn the_kernel_forwards_where_the_file_says() {
    use ballast_l4_kernel::{Driver, Interfaces};
    let with = |keys: &str| parse(&format!("{LEAST}[kernel]\n{keys}"));
    let config = with("").unwrap().kernel;
    assert_eq!((config.interfaces, config.driver), (Interfaces::Auto, Driver::Auto));
    assert!(config.pin_dir.is_some());
    let text = "interfaces = [\"eth0\", \"eth1\"]\ndriver = \"native\"\npin_dir = \"\"\n\
                flow_max_count = 65536";
    let config = with(text).unwrap().kernel;
    let names = ["eth0", "eth1"].map(str::to_owned).to_vec();
    assert_eq!((config.interfaces, config.driver), (Interfaces::Named(names), Driver::Native));
    assert_eq!((config.pin_dir, config.flow_max_count), (None, 65_536));
    assert_eq!(with("interfaces = []").unwrap().kernel.interfaces, Interfaces::Off);
    for (keys, key) in [
        ("interfaces = [\"auto\", \"eth0\"]", "kernel.interfaces:"),
        ("interfaces = [\"eth0/1\"]", "kernel.interfaces:"),
        ("interfaces = [\"\"]", "kernel.interfaces:"),
        ("pin_dir = \"bpf\"", "kernel.pin_dir:"),
        ("flow_max_count = 65535", "kernel.flow_max_count:"),
    ] {
        let Err(ConfigError::Invalid { faults, .. }) = with(keys) else { panic!("{keys}") };
        assert!(faults.len() == 1 && faults[0].starts_with(key), "{keys}: {faults:?}");
    }
}

#[test]
fn machines_with_more_memory_remember_more_flows() {
    assert_eq!(kernel::by_memory(0), 65_536);
    assert_eq!(kernel::by_memory(8 << 30), 524_288);
    assert_eq!(kernel::by_memory(u64::MAX), 16_777_216);
}

#[test]
fn dns_hooks_are_programs_with_names_and_whole_paths() {
    let with = |keys: &str| parse(&format!("{LEAST}[acme]\n{keys}"));
    let config = with("dns_hooks = { cf = \"/etc/ballast/dns-cf\" }").unwrap();
    assert_eq!(config.acme.dns_hooks["cf"], Path::new("/etc/ballast/dns-cf"));
    for wrong in ["dns_hooks = { cf = \"dns-cf\" }", "dns_hooks = { \"c f\" = \"/a\" }"] {
        let Err(ConfigError::Invalid { faults, .. }) = with(wrong) else { panic!("{wrong}") };
        assert!(faults.len() == 1 && faults[0].starts_with("acme.dns_hooks.c"), "{faults:?}");
    }
    assert!(with("dns_hook_timeout_s = 0").is_err());
}

#[test]
fn allowed_directories_must_be_absolute_and_exclude_the_secrets_of_the_node() {
    let with = |path: &str| parse(&format!("{LEAST}[filters]\nallowed_directories = [{path:?}]\n"));
    with("/var/www").unwrap();
    for path in ["www", "/srv/../etc", "/", "/etc", "/var/lib", "/var/lib/ballast/", "/proc"] {
        let error = with(path).unwrap_err().to_string();
        assert!(error.contains("filters.allowed_directories"), "{error}");
    }
}
