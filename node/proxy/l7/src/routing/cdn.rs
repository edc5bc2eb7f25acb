//! Removes the forwarding headers that a visitor can forge, either through a CDN or by bypassing it.

use ballast_http::{RequestHead, is_same_to_applications};
use ballast_model::ForwardedFor;

use super::Routing;
use super::stages::Inbound;

/// Headers from which applications take the client's address or the original URL, besides those that Ballast sets.
const FORGEABLE: [&str; 16] = [
    "cf-connecting-ip",
    "client-ip",
    "cloudfront-viewer-address",
    "fastly-client-ip",
    "true-client-ip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-forwarded-prefix",
    "x-forwarded-protocol",
    "x-forwarded-scheme",
    "x-forwarded-server",
    "x-forwarded-ssl",
    "x-forwarded-uri",
    "x-original-url",
    "x-real-ip",
    "x-rewrite-url",
];

/// Headers that a rule sets are left alone.
pub(super) fn remove_unconfirmed(
    out: &mut RequestHead,
    inbound: &Inbound<'_, '_>,
    routing: Option<&Routing<'_>>,
) {
    let (http, proxy) = (&inbound.listener.http, inbound.client.proxy);
    let is_of_rule =
        |name: &[u8]| routing.is_some_and(|it| it.request.drops_for_applications(name));
    let chosen = http.custom_address_header().filter(|it| !is_of_rule(it.as_bytes()));
    // A proxy overwrites the header itself, but passes on look-alikes such as `X_Real_IP`.
    let confirmed =
        proxy.and(chosen).and_then(|it| out.headers.get_all(it).last().map(<[u8]>::to_vec));
    let others: &[&str] = if http.forwarded_for == ForwardedFor::Off { &[] } else { &FORGEABLE };
    out.headers.retain(|name, _| {
        !others.iter().chain(&chosen).any(|it| is_same_to_applications(name, it.as_bytes()))
            || is_of_rule(name)
    });
    if let Some((name, value)) = chosen.zip(confirmed) {
        out.headers.append(name, value);
    }
    if http.forwarded_for == ForwardedFor::Append && !is_of_rule(b"x-forwarded-for") {
        let client = inbound.source.to_canonical();
        let chain = match proxy.map(|it| it.to_canonical()) {
            Some(proxy) if proxy != client => format!("{client}, {proxy}"),
            _ => client.to_string(),
        };
        out.headers.set("X-Forwarded-For", chain);
    }
}
