use std::net::SocketAddr;

use ballast_model::{Protocol, SourceLimits, UdpSettings};

use super::*;

fn spec(mode: Mode, protocol: Protocol) -> VirtualServerSpec {
    let listen: SocketAddr = "192.0.2.10:443".parse().unwrap();
    VirtualServerSpec { mode, ..VirtualServerSpec::new(protocol, listen, "pool") }
}

fn made(spec: &VirtualServerSpec) -> Service {
    let indexes = Indexes { pool: 7, region_list: 9, ..Indexes::default() };
    element(spec, Algorithm::RoundRobin, indexes)
}

#[test]
fn source_hash_and_source_persistence_hash_by_source_address() {
    let is_sticky = |service: Service| service.flags & service_flags::BY_SOURCE != 0;
    let plain = spec(Mode::Nat, Protocol::Tcp);
    assert!(!is_sticky(made(&plain)));
    let by_hash = element(&plain, Algorithm::SourceHash, Indexes::default());
    assert!(is_sticky(by_hash) && by_hash.ipv4_sticky_bits == 32);
    let persistence =
        Persistence::Source { ipv4_prefix_bits: 24, ipv6_prefix_bits: 56, idle_timeout_s: 60 };
    let service = made(&VirtualServerSpec { persistence, ..plain });
    assert!(is_sticky(service) && (service.ipv4_sticky_bits, service.ipv6_sticky_bits) == (24, 56));
}

#[test]
fn rate_limits_and_timeouts_match_the_configuration() {
    let source_limits = SourceLimits { connection_rate_per_s: Some(50), ..SourceLimits::default() };
    let tcp = made(&VirtualServerSpec { source_limits, ..spec(Mode::Nat, Protocol::Tcp) });
    assert_eq!((tcp.flow_rate, tcp.flow_burst, tcp.packet_rate), (50, 50, 0));
    assert!(tcp.flags & service_flags::RATES != 0);
    assert_eq!((tcp.idle_s, tcp.unanswered_s), (3_600, UNANSWERED_S));
    let udp = UdpSettings { responses: Some(0), ..UdpSettings::default() };
    let udp = made(&VirtualServerSpec { udp, ..spec(Mode::Nat, Protocol::Udp) });
    assert_eq!((udp.idle_s, udp.unanswered_s), (30, 5));
    assert!(udp.flags & service_flags::ONE_WAY != 0 && udp.flags & service_flags::RATES == 0);
}

#[test]
fn virtual_server_at_its_connection_limit_accepts_no_new_clients() {
    let runtime_state = RuntimeState { is_full: true, asks_cookies: true };
    let indexes = Indexes { pool: 7, region_list: 9, ..Indexes::default() };
    let service =
        runtime_state.apply(element(&spec(Mode::Dr, Protocol::Tcp), Algorithm::Random, indexes));
    assert_eq!((service.pool, service.region_list, service.mode), (0, 0, mode::DR));
    assert!(service.flags & service_flags::COOKIES != 0);
}
