//! The client's address, as the realip module finds it.
//!
//! Ballast takes the last address in one header that is not one of the virtual server's trusted proxies. Where a
//! block has other settings, conditions test the address that nginx would use.

use super::Scope;
use crate::context::Context;
use crate::networks::Networks;
use crate::policy::{Cond, Expr, Field, Request};

/// The variable that lists the virtual server's trusted proxies.
pub(super) const TRUSTED: &str = "#trusted";
/// The variable with the virtual server's `client_address_header`, in lowercase.
pub(super) const HEADER: &str = "#header";
/// Headers that hold one address, so that `real_ip_recursive` makes no difference.
const SINGLE_ADDRESS: [&str; 4] =
    ["cf-connecting-ip", "fastly-client-ip", "true-client-ip", "x-real-ip"];
/// The variable with the address that conditions test, if that is not Ballast's.
const ADDRESS: &str = "#client";
const LAST_ADDRESS: &str =
    r"(?:^|[, ])((?:\d{1,3}\.){3}\d{1,3}|[0-9A-Fa-f]*:[0-9A-Fa-f:.]*:[0-9A-Fa-f.]*)(?::\d+)?[, ]*$";

/// Finds the address for the requests in a block.
pub(super) fn identify(cx: &mut Context<'_>, scope: &Scope<'_>, request: &mut Request) {
    let Some(trusted) = trusted(request) else { return };
    let lines = scope.list(&["set_real_ip_from"]);
    let own: Vec<_> =
        lines.iter().filter_map(|it| cx.settle(it.id, Networks::parse([it.arg(0)]))).collect();
    let (own, peer) = (Networks::union(&own), Expr::from(Field::Peer));
    let header = scope
        .take(cx, "real_ip_header")
        .map_or("x-real-ip".to_owned(), |it| it.arg(0).to_ascii_lowercase());
    let is_recursive = scope.enabled(cx, "real_ip_recursive").is_some();
    let of_port = request.variables.get(HEADER).and_then(|it| it.constant());
    let is_usual = of_port.is_some_and(|it| it == header) && own == trusted;
    let last = Expr::from(Field::Header(header.clone())).capture(LAST_ADDRESS, 1);
    let is_trusted = |value: &Expr, networks| Cond::address_in(value, networks);
    let address = if own.is_empty() || header == "proxy_protocol" {
        peer
    } else if is_usual && (is_recursive || SINGLE_ADDRESS.contains(&header.as_str())) {
        Field::Client.into()
    } else if is_usual {
        let is_chained = is_trusted(&peer, &own).and(&is_trusted(&last, &own));
        Expr::when("client", &is_chained.assuming(false), last, Field::Client.into())
    } else {
        let is_forwarded = is_trusted(&peer, &own).assuming(false).and(&last.is_set());
        Expr::when("client", &is_forwarded, last, peer)
    };
    let value = if address.is(&Field::Peer) { address.clone() } else { Field::Client.into() };
    if let Some(line) = lines.first().filter(|_| address.field().is_none()) {
        let why = note!(
            "Behind IPv4 proxies, access rules test the same address as in nginx. Logs, rate limits and headers use the last address in this port's client address header that is not one of its trusted proxies."
        );
        cx.differs(line.id, why.visible());
    }
    request.set_variable(&Cond::TRUE, "remote_addr", value.clone());
    request.set_variable(&Cond::TRUE, "binary_remote_addr", value);
    request.set_variable(&Cond::TRUE, ADDRESS, address);
}

fn trusted(request: &Request) -> Option<Networks> {
    Networks::parse(request.variables.get(TRUSTED)?.constant()?.split_whitespace()).ok()
}

pub(super) fn is_address(value: &Expr) -> bool {
    value.is(&Field::Client) || value.is(&Field::Peer)
}

/// Whether `address`, which is the client's or the connection's, is in the networks.
pub(super) fn is_in(request: &Request, address: &Expr, networks: Networks) -> Cond {
    match address.is(&Field::Peer) && request.variables.contains_key(ADDRESS) {
        true => Cond::address_in(address, &networks),
        false => test(request, &Cond::source(networks, None)),
    }
}

/// A value as a pattern must see it, if it is the client's address.
pub(super) fn as_tested(request: &Request, value: Expr) -> Expr {
    request.variables.get(ADDRESS).filter(|_| value.is(&Field::Client)).cloned().unwrap_or(value)
}

/// Makes a condition on Ballast's client address test that of nginx.
pub(super) fn test(request: &Request, cond: &Cond) -> Cond {
    let Some(address) = request.variables.get(ADDRESS) else { return cond.clone() };
    match cond {
        Cond::Not(inner) => test(request, inner).not(),
        Cond::Source { networks, .. } => match &address.cases(2).unwrap_or_default()[..] {
            // The last address matters only if it is a trusted proxy.
            [(is_chained, last), (_, usual)] if usual.is(&Field::Client) => {
                let listed = networks.without(&trusted(request).unwrap_or_default().complement());
                Cond::select(
                    [(is_chained.clone(), Cond::address_in(last, &listed).assuming(false))],
                    cond.clone(),
                )
            }
            [(_, usual)] if usual.is(&Field::Client) => cond.clone(),
            cases => Cond::select(
                cases.iter().map(|(when, value)| (when.clone(), Cond::address_in(value, networks))),
                Cond::FALSE,
            ),
        },
        _ => cond.clone(),
    }
}
