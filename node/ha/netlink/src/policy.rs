//! Source-based routing: finds the default route that `ip rule add from ADDRESS lookup TABLE` selects.
//!
//! The kernel refuses to look up an IPv4 route from an address that the machine does not have, as on a standby. So the
//! rules are evaluated here.

use std::io;
use std::net::IpAddr;

use netlink_packet_route::route::{RouteAttribute, RouteMessage};
use netlink_packet_route::rule::RuleMessage;
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use crate::route::{Route, route};
use crate::{Netlink, decode};

// linux/fib_rules.h
const RULE_HEADER_BYTES: usize = 12;
const ACTION_TO_TABLE: u8 = 1;
const FLAG_INVERT: u32 = 2;
const SOURCE: u16 = 2;
const TABLE: u16 = 15;
/// The attributes that select no packets: priority, suppress_prefixlength (always sent), padding and protocol.
const NEUTRAL: [u16; 4] = [6, 14, 18, 21];

impl Netlink {
    /// The default route of the tables that rules select for packets from `sources`, which are of one address family.
    /// The outer option is `None` if no rule selects a table other than `main`.
    ///
    /// # Errors
    /// Fails if the kernel does not respond.
    pub fn default_route_from(&mut self, sources: &[IpAddr]) -> io::Result<Option<Option<Route>>> {
        let Some(first) = sources.first() else { return Ok(None) };
        let family = if first.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
        let mut request = RuleMessage::default();
        request.header.family = family;
        let rules = self.list(&RouteNetlinkMessage::GetRule(request))?;
        let mut found = None;
        for table in rules.iter().filter_map(|it| selected_table(&it.body, sources)) {
            let route = self.default_route_in(family, table)?;
            if route.is_some() {
                return Ok(Some(route));
            }
            found = Some(None);
        }
        Ok(found)
    }

    fn default_route_in(&mut self, family: AddressFamily, table: u32) -> io::Result<Option<Route>> {
        let mut request = RouteMessage::default();
        request.header.address_family = family;
        request.attributes.push(RouteAttribute::Table(table));
        // Otherwise the kernel ignores the filter, and lists all tables.
        self.requests.set_netlink_strict_chk(true)?;
        let routes = self.list(&RouteNetlinkMessage::GetRoute(request));
        self.requests.set_netlink_strict_chk(false)?;
        let routes = match routes {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other?,
        };
        let is_default = |body: &[u8]| matches!(body, [_, 0, _, _, _, _, _, libc::RTN_UNICAST, ..]);
        Ok(routes.iter().find(|it| is_default(&it.body)).and_then(|it| route(&it.body)))
    }
}

/// The table of a rule that matches one of `sources`, and has no other condition.
fn selected_table(rule: &[u8], sources: &[IpAddr]) -> Option<u32> {
    let &[family, 0, prefix_length, 0, _, _, _, ACTION_TO_TABLE, ..] = rule else { return None };
    let (mut network, mut table) = (None, None);
    for (kind, value) in decode::attributes(rule.get(RULE_HEADER_BYTES..)?) {
        match kind {
            SOURCE => network = decode::ip(family.into(), value),
            TABLE => table = decode::read_u32(value, 0),
            _ if NEUTRAL.contains(&kind) => {}
            _ => return None,
        }
    }
    let (network, is_inverted) = (bits(network?), decode::read_u32(rule, 8)? & FLAG_INVERT != 0);
    let matches = |it: &IpAddr| (bits(*it) ^ network).leading_zeros() >= u32::from(prefix_length);
    let is_selected = !is_inverted && sources.iter().any(matches);
    table.filter(|it| is_selected && *it != u32::from(libc::RT_TABLE_MAIN))
}

/// The address in the highest bits.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}
