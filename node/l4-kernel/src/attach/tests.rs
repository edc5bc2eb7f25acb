use super::*;

#[test]
fn a_foreign_program_is_named_with_what_to_do() {
    let taken = Link { xdp_program: Some(42), name: "eth0".to_owned(), ..Link::default() };
    let text = why(&taken, &io::Error::from_raw_os_error(libc::EBUSY)).text;
    assert!(text.contains("ID 42") && text.contains("ip link set dev eth0 xdp off"), "{text}");
}

#[test]
fn a_refusal_of_the_settings_names_the_channels_too() {
    let link = Link { name: "ens5".to_owned(), mtu: 9_001, ..Link::default() };
    let text = why(&link, &io::Error::from_raw_os_error(libc::EINVAL)).text;
    assert!(["9001", "lro off", "ethtool -L ens5"].iter().all(|it| text.contains(it)), "{text}");
}
