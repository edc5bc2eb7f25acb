use super::*;

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).unwrap();
    let mut bytes = [length.to_ne_bytes(), kind.to_ne_bytes()].concat();
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn told(attributes: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    bytes.extend(7_u32.to_ne_bytes());
    bytes.extend(libc::IFF_UP.to_ne_bytes());
    bytes.extend([0; 4]);
    bytes.extend(attributes.concat());
    bytes
}

#[test]
fn link_kind_vlan_tag_and_xdp_program_are_parsed() {
    let xdp = [attribute(2, &[1]), attribute(4, &99_u32.to_ne_bytes())].concat();
    let vlan =
        [attribute(VLAN_ID, &258_u16.to_ne_bytes()), attribute(VLAN_PROTOCOL, &[0x88, 0xa8])];
    let info = [
        attribute(libc::IFLA_INFO_KIND, b"vlan\0"),
        attribute(libc::IFLA_INFO_DATA, &vlan.concat()),
    ];
    let info = info.concat();
    let body = told(&[
        attribute(libc::IFLA_IFNAME, b"v0\0"),
        attribute(libc::IFLA_MTU, &1_500_u32.to_ne_bytes()),
        attribute(libc::IFLA_LINK, &3_u32.to_ne_bytes()),
        attribute(libc::IFLA_LINKINFO, &info),
        attribute(libc::IFLA_XDP, &xdp),
    ]);
    let link = link(&body).unwrap();
    assert_eq!((link.index, link.kind.as_str(), link.parent), (7, "vlan", Some(3)));
    assert_eq!(link.vlan_tag, Some([0x88, 0xa8, 1, 2]));
    assert_eq!((link.mtu, link.xdp_program, link.is_up), (1_500, Some(99), true));
}

#[test]
fn veth_peer_is_not_a_parent() {
    let body = told(&[
        attribute(libc::IFLA_IFNAME, b"v0\0"),
        attribute(libc::IFLA_LINK, &3_u32.to_ne_bytes()),
        attribute(libc::IFLA_LINKINFO, &attribute(libc::IFLA_INFO_KIND, b"veth\0")),
    ]);
    assert_eq!(link(&body).unwrap().parent, None);
}
