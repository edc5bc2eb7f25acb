use super::*;

#[test]
fn error_for_a_third_party_program_has_its_id_and_the_fix() {
    let taken = Link { xdp_program: Some(42), name: "eth0".to_owned(), ..Link::default() };
    let text = why(&taken, &io::Error::from_raw_os_error(libc::EBUSY)).text;
    assert!(text.contains("ID 42") && text.contains("ip link set dev eth0 xdp off"), "{text}");
}

#[test]
fn driver_rejection_mentions_mtu_lro_and_channels() {
    let link = Link { name: "ens5".to_owned(), mtu: 9_001, ..Link::default() };
    let text = why(&link, &io::Error::from_raw_os_error(libc::EINVAL)).text;
    assert!(["9001", "lro off", "ethtool -L ens5"].iter().all(|it| text.contains(it)), "{text}");
}
