//! Keeps the node's own listeners, the API and the cluster port, off floating addresses.
//!
//! They usually listen on every address. A socket filter drops what arrives for a floating one, so not even the TCP
//! handshake completes.
//!
//! Invariant: the filter is in place before the address is added.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, TcpListener};
use std::sync::{Mutex, PoisonError};

use ballast_model::diagnostic::{HaFault, HaProblem};
use ballast_model::{Config, Diagnostic};
use socket2::{SockFilter, SockRef};

use crate::Ha;
use crate::engine::Published;
use crate::kernel::Netlink;
use crate::wanted::floating;

// linux/filter.h and linux/bpf_common.h.
const LOAD_BYTE: u16 = 0x30;
const LOAD_WORD: u16 = 0x20;
const LOAD_SCRATCH: u16 = 0x60;
const STORE_SCRATCH: u16 = 0x02;
const SHIFT_RIGHT: u16 = 0x74;
const JUMP: u16 = 0x05;
const JUMP_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
/// `SKF_NET_OFF`: offsets from here are in the IP header.
const IP_HEADER: u32 = (-0x10_0000_i32).cast_unsigned();
const V4_DESTINATION: u32 = IP_HEADER + 16;
const V6_DESTINATION: u32 = IP_HEADER + 24;
const DROP: u32 = 0;
const ACCEPT: u32 = u32::MAX;

#[derive(Debug, Default)]
pub(crate) struct Management(Mutex<Listeners>);

#[derive(Debug, Default)]
struct Listeners {
    closed: Vec<TcpListener>,
    /// Whether the API is on floating addresses only because nobody has decided.
    is_open_by_default: bool,
    /// The addresses that the filters were made for.
    filtered: BTreeSet<IpAddr>,
    error: Option<String>,
}

impl Ha {
    /// Applies `api.on_floating_addresses` to the node's listeners. If it is set, the cluster port is closed on floating
    /// addresses, and so is the API unless it is true. A listener on a single address is left as it is.
    ///
    /// # Errors
    /// A socket can't be inspected or duplicated.
    pub fn guard_listeners(
        &self,
        cluster: &TcpListener,
        api: &[TcpListener],
        api_on_floating_addresses: Option<bool>,
    ) -> io::Result<()> {
        let mut listeners = Listeners::default();
        for (listener, is_api) in api.iter().map(|it| (it, true)).chain([(cluster, false)]) {
            if !listener.local_addr()?.ip().is_unspecified() {
                continue;
            }
            if api_on_floating_addresses.is_some_and(|is_open| !(is_open && is_api)) {
                listeners.closed.push(listener.try_clone()?);
            } else {
                // The process before may have left a filter; without one, this fails harmlessly.
                let _none = SockRef::from(listener).detach_filter();
                listeners.is_open_by_default |= is_api && api_on_floating_addresses.is_none();
            }
        }
        *self.0.management.0.lock().unwrap_or_else(PoisonError::into_inner) = listeners;
        Ok(())
    }
}

impl Management {
    /// Updates the filters if the floating addresses have changed.
    pub(crate) fn follow(&self, config: &Config) {
        let mut listeners = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if listeners.closed.is_empty() {
            return;
        }
        let floating = floating(config);
        if floating == listeners.filtered && listeners.error.is_none() {
            return;
        }
        let closed = listeners.closed.iter().map(|listener| close(listener, &floating));
        let error = closed.collect::<Vec<_>>().into_iter().find_map(Result::err);
        listeners.error = error.map(|error| error.to_string());
        listeners.filtered = floating;
    }

    pub(crate) fn problem(&self, node: &str, published: &Published) -> Option<Diagnostic> {
        let listeners = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(error) = &listeners.error {
            let error = format!("cannot block the management ports on floating addresses: {error}");
            return Some(HaFault::KernelRefused { error }.into());
        }
        let is_exposed = listeners.is_open_by_default && !published.groups.is_empty();
        is_exposed.then(|| HaProblem::ApiOnFloatingAddresses { node: node.to_owned() }.into())
    }
}

fn close(listener: &TcpListener, floating: &BTreeSet<IpAddr>) -> io::Result<()> {
    let socket = SockRef::from(listener);
    socket.attach_filter(&filter(floating, DROP, ACCEPT)).or_else(|_| {
        // Hundreds of addresses exceed the size of a filter: allow the node's own addresses instead.
        let devices = Netlink::open()?.devices()?;
        let all = devices.iter().flat_map(|device| &device.addresses).map(|it| it.address);
        let own = all.filter(|address| !floating.contains(address)).collect();
        socket.attach_filter(&filter(&own, ACCEPT, DROP))
    })
}

/// A classic BPF program that returns `listed` for packets to one of `addresses`, and `other` for the rest.
fn filter(addresses: &BTreeSet<IpAddr>, listed: u32, other: u32) -> Vec<SockFilter> {
    let step = |code, value| SockFilter::new(code, 0, 0, value);
    let mut v4 = vec![step(LOAD_WORD, V4_DESTINATION)];
    let load = |word| [step(LOAD_WORD, V6_DESTINATION + 4 * word), step(STORE_SCRATCH, word)];
    let mut v6: Vec<_> = (0..4).flat_map(load).collect();
    for address in addresses {
        match address {
            IpAddr::V4(address) => {
                v4.push(SockFilter::new(JUMP_EQUAL, 0, 1, address.to_bits()));
                v4.push(step(RETURN, listed));
            }
            IpAddr::V6(address) => {
                for (word, bytes) in (0..4_u8).zip(address.octets().as_chunks().0) {
                    // On a mismatch, skip the remaining comparisons and the return.
                    let skipped = 2 * (3 - word) + 1;
                    v6.push(step(LOAD_SCRATCH, word.into()));
                    v6.push(SockFilter::new(JUMP_EQUAL, 0, skipped, u32::from_be_bytes(*bytes)));
                }
                v6.push(step(RETURN, listed));
            }
        }
    }
    v4.push(step(RETURN, other));
    v6.push(step(RETURN, other));
    let by_version = [
        step(LOAD_BYTE, IP_HEADER),
        step(SHIFT_RIGHT, 4),
        SockFilter::new(JUMP_EQUAL, 1, 0, 4),
        step(JUMP, u32::try_from(v4.len()).unwrap_or(u32::MAX)),
    ];
    by_version.into_iter().chain(v4).chain(v6).collect()
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpStream};
    use std::time::Duration;

    use ballast_test_kit::namespace::{Namespace, ip};

    use super::*;

    #[test]
    fn a_closed_listener_is_silent_on_floating_addresses_however_many_there_are() {
        let _namespace = Namespace::new();
        ip("link set lo up");
        let own = ["192.0.2.1", "2001:db8::1", "2001:db9::100"];
        let floating = ["192.0.2.100", "2001:db8::100"];
        for address in own.iter().chain(&floating) {
            ip(&format!("address add {address} dev lo"));
        }
        let listener = TcpListener::bind("[::]:0").unwrap();
        let connects = |address: &str, limit| {
            let to = (address.parse::<IpAddr>().unwrap(), listener.local_addr().unwrap().port());
            TcpStream::connect_timeout(&to.into(), limit).is_ok()
        };
        let patient = |address| connects(address, Duration::from_secs(20));
        assert!(floating.into_iter().all(patient));
        for further_count in [0, 5_000] {
            let further = (0..further_count).map(|n| Ipv4Addr::from_bits(0x0a00_0000 + n).into());
            let all = floating.iter().map(|it| it.parse().unwrap()).chain(further).collect();
            close(&listener, &all).unwrap();
            assert!(own.into_iter().all(patient), "{further_count}");
            assert!(!floating.iter().any(|it| connects(it, Duration::from_millis(200))));
        }
    }
}
