use super::*;

fn set(sysctls: &Sysctls, path: &str, value: &str) {
    let path = sysctls.root.join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, value).unwrap();
}

fn states(sysctls: &mut Sysctls, needs: &Needs) -> Vec<(String, SysctlState)> {
    sysctls.check(needs);
    sysctls.status().into_iter().map(|sysctl| (sysctl.name, sysctl.state)).collect()
}

#[test]
fn routing_is_a_fault_once_it_has_been_switched_off() {
    let root = tempfile::tempdir().unwrap();
    let mut sysctls = Sysctls { root: root.path().into(), ..Sysctls::default() };
    let needs =
        Needs { gateways: [(Family::Ipv4, "eth0.7".to_owned())].into(), ..Needs::default() };
    let (global, own) = (Family::Ipv4.global(), Family::Ipv4.on("eth0.7"));
    for (values, name, state) in [
        (["0", "0"], "net.ipv4.ip_forward", SysctlState::Off),
        (["0", "1"], "net.ipv4.ip_forward", SysctlState::On),
        (["1", "0"], "net.ipv4.conf.eth0/7.forwarding", SysctlState::SwitchedOff),
        (["0", "0"], "net.ipv4.ip_forward", SysctlState::SwitchedOff),
    ] {
        set(&sysctls, global, values[0]);
        set(&sysctls, &own, values[1]);
        assert_eq!(states(&mut sysctls, &needs), [(name.to_owned(), state)]);
        assert_eq!(sysctls.fault().is_some(), state == SysctlState::SwitchedOff);
        assert_eq!(sysctls.is_on(&own), Some(values[1] == "1"), "it is never written");
    }
    assert_eq!(states(&mut sysctls, &Needs::default()), []);
    assert_eq!(sysctls.fault(), None);
}

#[test]
fn only_families_in_use_are_enabled_on_lo() {
    let root = tempfile::tempdir().unwrap();
    let mut sysctls = Sysctls { root: root.path().into(), ..Sysctls::default() };
    let paths = [Family::Ipv4.on("lo"), Family::Ipv6.on("lo")];
    paths.iter().for_each(|path| set(&sysctls, path, "0\n"));
    sysctls.check(&Needs { lookups: [Family::Ipv4].into(), ..Needs::default() });
    assert_eq!(paths.map(|path| sysctls.is_on(&path)), [Some(true), Some(false)]);
    assert_eq!(sysctls.fault(), None);
}
