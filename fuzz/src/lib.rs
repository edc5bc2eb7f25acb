//! Every hand-written parser of untrusted input, as a function of its bytes. Each
//! checks more than that nothing panics: that cutting the input changes nothing, that what is accepted
//! is what a plain reading of the standard accepts, that two ways to the same answer agree.
//!
//! `cargo xtask fuzz TARGET` looks for inputs that break them (`fuzz_targets/`); what was found, and
//! what leads into every corner, lies in `corpus/` and is replayed by `tests/replay.rs`.
//!
//! Invariant: a target returns for every input; it panics only where the product is at fault.

#![forbid(unsafe_code)]

pub mod certificates;
pub mod cookies;
pub mod http1;
pub mod http2;
pub mod http3;
pub mod import;
pub mod jwt;
pub mod layer4;
pub mod ldap;
pub mod packet;
pub mod policy;
pub mod routing;
pub mod vrrp;
pub mod waf;

/// A function of any bytes.
pub type Target = fn(&[u8]);

/// Every target by the name of its corpus.
pub const TARGETS: [(&str, Target); 28] = [
    ("bfd", routing::bfd),
    ("bgp", routing::bgp),
    ("client_hello", layer4::client_hello),
    ("cookies", cookies::cookies),
    ("dns", routing::dns),
    ("http1_chunks", http1::chunks),
    ("http1_head", http1::head),
    ("http1_response", http1::response),
    ("http2_adapter", http2::adapter),
    ("http2_frames", http2::frames),
    ("http3_streams", http3::streams),
    ("import_bigip", import::bigip),
    ("import_haproxy", import::haproxy),
    ("import_keepalived", import::keepalived),
    ("import_nginx", import::nginx),
    ("jwks", jwt::jwks),
    ("jwt", jwt::token),
    ("ldap_filter", ldap::filter),
    ("ldap_message", ldap::message),
    ("ocsp", certificates::ocsp),
    ("packet", packet::frames),
    ("pem", certificates::pem),
    ("policy_request", policy::request),
    ("policy_spec", policy::spec),
    ("proxy_protocol", layer4::proxy_protocol),
    ("vrrp", vrrp::advertisement),
    ("waf_body", waf::body),
    ("waf_rules", waf::rules),
];

/// The first byte, which says where the rest is cut, and the rest.
fn cut_at(data: &[u8]) -> Option<(usize, &[u8])> {
    let (first, rest) = data.split_first()?;
    Some((usize::from(*first).min(rest.len()), rest))
}
