//! A connection that an address has moved away from under, in network namespaces. Needs root.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use ballast_ha::kernel::{ArpSuppressor, Device, Ends, Netlink, Relay};
use ballast_test_kit::namespace::ip;
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use socket2::{Domain, SockRef, Socket, Type};

#[path = "shared/world.rs"]
#[expect(dead_code, reason = "the tests of the whole engine need more of it")]
mod world;

use world::{PATIENCE, VIRTUAL_V4, VIRTUAL_V6, World};

const PORT: u16 = 80;

fn accepted(listener: &TcpListener) -> TcpStream {
    let (stream, _) = listener.accept().unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
}

fn sends(from: &mut TcpStream, to: &mut TcpStream) {
    let mut came = [0; 4];
    from.write_all(b"ping").unwrap();
    to.read_exact(&mut came).unwrap();
    assert_eq!(&came, b"ping");
}

/// As the service has them (`packaging/systemd/ballast.service`).
const RIGHTS: CapabilitySet =
    CapabilitySet::NET_ADMIN.union(CapabilitySet::NET_RAW).union(CapabilitySet::BPF);

/// Starts one with the rights of the service, by what the kernel knows best.
fn with_rights(device: u32, ends: Ends, addresses: &[IpAddr], time: Duration) -> io::Result<Relay> {
    // Rights are those of a thread, and this one needs its own again.
    std::thread::scope(|scope| {
        let start = || {
            let sets = CapabilitySets {
                effective: RIGHTS,
                permitted: RIGHTS,
                inheritable: CapabilitySet::empty(),
            };
            set_capabilities(None, sets)?;
            Relay::prepare(device, &mut Netlink::open()?)?;
            Relay::start(device, ends, addresses, time)
        };
        scope.spawn(start).join().expect("it does not panic")
    })
}

/// Starts one as kernels before 6.6 do.
fn by_filter(device: u32, ends: Ends, addresses: &[IpAddr], time: Duration) -> io::Result<Relay> {
    Netlink::open()?.prepare_filters(device)?;
    Relay::start_filter(device, ends, addresses, time)
}

/// A hardware address as `ip` writes it.
fn mac(device: &Device) -> String {
    device.mac.map(|byte| format!("{byte:02x}")).join(":")
}

type Start = fn(u32, Ends, &[IpAddr], Duration) -> io::Result<Relay>;

/// A client begins with the first node; then the address is the second one's.
fn moves(address: &str, prefix_length: u8, start: Start) {
    let world = World::new();
    let virtual_address: IpAddr = address.parse().unwrap();
    let socket = SocketAddr::new(virtual_address, PORT);
    let listeners = [0, 1].map(|number| {
        world.nodes[number].enter();
        let flags = if virtual_address.is_ipv6() { " nodad" } else { "" };
        ip(&format!("address add {address}/{prefix_length} dev eth0{flags}"));
        TcpListener::bind(socket).unwrap()
    });
    let devices = [0, 1].map(|number| world.device(number, "eth0").unwrap());
    let points_to = |number: usize| {
        world.client.enter();
        let mac = mac(&devices[number]);
        ip(&format!("neighbour replace {address} lladdr {mac} dev br0"));
    };
    // Any port, where that is 0.
    let connect = |port: u16| {
        world.client.enter();
        let stream = Socket::new(Domain::for_address(socket), Type::STREAM, None).unwrap();
        stream.set_reuse_address(true).unwrap();
        let any = if socket.is_ipv6() { IpAddr::V6([0; 16].into()) } else { [0; 4].into() };
        stream.bind(&SocketAddr::new(any, port).into()).unwrap();
        stream.connect_timeout(&socket.into(), PATIENCE).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        TcpStream::from(stream)
    };
    // The second node had a connection of the client by the same port a moment ago, and ended it.
    points_to(1);
    let mut former = connect(0);
    let port = former.local_addr().unwrap().port();
    drop(accepted(&listeners[1]));
    assert_eq!(former.read(&mut [0; 4]).unwrap(), 0);
    drop(former);
    points_to(0);
    let mut old = connect(port);
    let mut old_served = accepted(&listeners[0]);
    let mut other = connect(0);
    let _other_served = accepted(&listeners[0]);

    world.nodes[1].enter();
    let ends =
        Ends { here: devices[1].mac, before: devices[0].mac, quic_server_id: 2, is_gateway: false };
    let others = [VIRTUAL_V4, VIRTUAL_V6, "192.0.2.101", "2001:db8::101"];
    let addresses = others.map(|address| address.parse().unwrap());
    let relay = start(devices[1].index, ends, &addresses, PATIENCE).unwrap();
    // Another group's, whose time is over.
    let _over = start(devices[1].index, ends, &addresses, Duration::ZERO).unwrap();
    points_to(1);
    sends(&mut old, &mut old_served);
    sends(&mut old_served, &mut old);
    let mut new = connect(0);
    let mut new_served = accepted(&listeners[1]);
    for _ in 0..2 {
        sends(&mut new, &mut new_served);
        sends(&mut new_served, &mut new);
        sends(&mut old, &mut old_served);
    }

    drop(relay);
    other.write_all(b"ping").unwrap();
    let ended = other.read(&mut [0; 4]).unwrap_err();
    assert_eq!(ended.kind(), ErrorKind::ConnectionReset, "nobody passes it on any more");
    sends(&mut new, &mut new_served);
}

#[test]
fn connections_end_where_they_began_while_the_address_moves() {
    moves(VIRTUAL_V4, 24, with_rights);
}

#[test]
fn and_so_do_those_of_ipv6() {
    moves(VIRTUAL_V6, 64, with_rights);
}

#[test]
fn and_on_kernels_that_only_know_filters() {
    moves(VIRTUAL_V4, 24, by_filter);
    moves(VIRTUAL_V6, 64, by_filter);
}

/// Programs have no code that is never reached, whatever the addresses are.
#[test]
fn one_family_is_enough() {
    let world = World::new();
    let device = world.device(0, "eth0").unwrap();
    for address in [VIRTUAL_V4, VIRTUAL_V6] {
        let ends =
            Ends { here: device.mac, before: device.mac, quic_server_id: 2, is_gateway: false };
        Relay::prepare(device.index, &mut Netlink::open().unwrap()).unwrap();
        Relay::start(device.index, ends, &[address.parse().unwrap()], PATIENCE).unwrap();
    }
}

/// As in the midst of a move there and back.
#[test]
fn what_neither_of_two_nodes_knows_does_not_go_round_between_them() {
    let world = World::new();
    let virtual_address: IpAddr = VIRTUAL_V4.parse().unwrap();
    let socket = SocketAddr::new(virtual_address, PORT);
    let devices = [0, 1].map(|number| world.device(number, "eth0").unwrap());
    let [first, second] = [0, 1].map(|number| {
        world.nodes[number].enter();
        ip(&format!("address add {VIRTUAL_V4}/24 dev eth0"));
        let ends = Ends {
            here: devices[number].mac,
            before: devices[1 - number].mac,
            quic_server_id: 2,
            is_gateway: false,
        };
        let device = devices[number].index;
        let relay = Relay::start(device, ends, &[virtual_address], PATIENCE).unwrap();
        (TcpListener::bind(socket).unwrap(), relay)
    });
    world.client.enter();
    ip(&format!("neighbour replace {VIRTUAL_V4} lladdr {} dev br0", mac(&devices[0])));
    let mut client = TcpStream::connect_timeout(&socket, PATIENCE).unwrap();
    client.set_read_timeout(Some(PATIENCE)).unwrap();
    let served = accepted(&first.0);
    // The node forgets the connection, and the client does not hear of it.
    world.nodes[0].enter();
    ip("route add blackhole 192.0.2.9/32");
    SockRef::from(&served).set_linger(Some(Duration::ZERO)).unwrap();
    drop(served);
    ip("route delete blackhole 192.0.2.9/32");
    client.write_all(b"ping").unwrap();
    let ended = client.read(&mut [0; 4]).unwrap_err();
    assert_eq!(ended.kind(), ErrorKind::ConnectionReset);
    drop(second);
}

/// Two nodes have the addresses, and one of them only for clients that finish.
#[test]
fn neighbours_that_ask_are_told_of_the_new_owner_alone() {
    let world = World::new();
    let devices = [0, 1].map(|number| world.device(number, "eth0").unwrap());
    for number in [0, 1] {
        world.nodes[number].enter();
        ip(&format!("address add {VIRTUAL_V4}/24 dev eth0"));
        ip(&format!("address add {VIRTUAL_V6}/64 dev eth0 nodad"));
    }
    world.nodes[0].enter();
    let addresses = ["192.0.2.101", VIRTUAL_V4, "2001:db8::101", VIRTUAL_V6];
    let addresses = addresses.map(|address| address.parse().unwrap());
    let suppressor = ArpSuppressor::start(devices[0].index, &addresses, PATIENCE).unwrap();
    for address in [VIRTUAL_V4, VIRTUAL_V6] {
        for _ in 0..8 {
            assert_eq!(world.mac_of(address), mac(&devices[1]), "{address}");
        }
    }
    assert_eq!(world.mac_of("192.0.2.1"), mac(&devices[0]), "of its own it tells still");
    assert_eq!(world.mac_of("2001:db8::1"), mac(&devices[0]));
    drop(suppressor);
    world.nodes[1].enter();
    ip(&format!("address delete {VIRTUAL_V4}/24 dev eth0"));
    assert_eq!(world.mac_of(VIRTUAL_V4), mac(&devices[0]));
}
