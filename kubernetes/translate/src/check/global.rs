//! The ConfigMaps of ingress-nginx, whose settings apply to every Ingress without showing in any.

use serde_json::Value;

use super::{Entry, Verdict};
use crate::{Id, Kind};

/// Settings that keep clients out, or without which clients cannot connect, and what replaces them.
const DECISIVE: [(&str, &str); 7] = [
    (
        "whitelist-source-range allowlist-source-range denylist-source-range",
        "set the annotation of the same name on each Ingress",
    ),
    ("block-cidrs", "set denylist-source-range on each Ingress"),
    (
        "block-user-agents block-referers server-snippet location-snippet",
        "put it into a snippet annotation of each Ingress",
    ),
    ("global-auth-url", "set auth-url on each Ingress"),
    ("enable-modsecurity", "give each Ingress a RouteFilter with waf"),
    ("use-proxy-protocol", "set accept_proxy_protocol in ballast.lb/settings"),
    ("http-snippet main-snippet stream-snippet", "check whether Ballast needs an equivalent"),
];
/// Settings that clients can notice, and what replaces them.
const NOTICEABLE: [(&str, &str); 12] = [
    (
        "use-forwarded-headers enable-real-ip proxy-real-ip-cidr",
        "set http.trusted_proxies in ballast.lb/settings",
    ),
    ("compute-full-forwarded-for", "set http.forwarded_for to append in ballast.lb/settings"),
    (
        "hsts hsts-max-age hsts-preload hsts-include-subdomains",
        "set http.hsts in ballast.lb/settings",
    ),
    ("ssl-protocols ssl-ciphers ssl-ecdh-curve", "set tls in ballast.lb/settings"),
    ("proxy-body-size", "set http.body_max_bytes in ballast.lb/settings"),
    ("proxy-read-timeout", "set http.response_timeout_ms in ballast.lb/settings"),
    (
        "proxy-send-timeout client-body-timeout",
        "set http.body_idle_timeout_ms in ballast.lb/settings",
    ),
    ("keep-alive", "set http.keep_alive_timeout_ms in ballast.lb/settings"),
    ("use-gzip enable-brotli", "give each Ingress a RouteFilter with compression"),
    ("add-headers", "set custom-headers on each Ingress"),
    ("proxy-set-headers hide-headers", "put it into the configuration-snippet of each Ingress"),
    (
        "custom-http-errors force-ssl-redirect limit-rate load-balance proxy-connect-timeout proxy-next-upstream ssl-redirect",
        "set the annotation of the same name on each Ingress",
    ),
];
/// Parts of the names of settings that only tune nginx or its logs.
const TUNING: &str = "allow-snippet annotation buffer worker log hash-bucket hash-max upstream-keepalive keep-alive-requests \
    strict-validate ssl-session server-tokens underscores reuse-port lua-shared";

/// The entry for an object, if it is one of ingress-nginx's ConfigMaps and has settings that matter.
pub(super) fn check(kind: Kind, object: &Value, class: &str) -> Option<Entry> {
    let (id, labels) = (Id::of(kind, object), &object["metadata"]["labels"]);
    let is_ports = ["tcp-services", "udp-services", "nginx-tcp", "nginx-udp"]
        .iter()
        .any(|it| id.name.ends_with(it));
    let is_main =
        labels["app.kubernetes.io/name"].as_str().is_some_and(|it| it.ends_with("ingress-nginx"))
            && labels["app.kubernetes.io/component"] == "controller"
            || ["ingress-nginx-controller", "nginx-configuration", &format!("{class}-controller")]
                .contains(&&id.name[..])
            || id.name.starts_with("nginx-load-balancer");
    let data =
        object["data"].as_object().filter(|_| kind == Kind::ConfigMap && (is_main || is_ports))?;
    let findings = data.iter().filter_map(|(key, value)| {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let advice = |list: &[(&str, &'static str)]| {
            list.iter().find(|it| it.0.split(' ').any(|it| it == key)).map(|it| it.1)
        };
        let is_off = value.trim().is_empty()
            || (value == "false") != (key == "ssl-redirect")
                && (value == "false" || value == "true");
        let (verdict, advice) = match (advice(&DECISIVE), advice(&NOTICEABLE)) {
            _ if is_ports => {
                return Some((
                    Verdict::Refused,
                    format!("port {key} is not served; create a LoadBalancer Service for {value}"),
                ));
            }
            _ if is_off => return None,
            (Some(advice), _) => (Verdict::Refused, advice),
            (_, Some(advice)) => (Verdict::Differs, advice),
            _ if TUNING.split_whitespace().any(|it| key.contains(it)) => return None,
            _ => (Verdict::Differs, "check whether you still need it"),
        };
        Some((verdict, format!("{key} is not read; {advice}")))
    });
    let (verdicts, findings): (Vec<_>, _) = findings.unzip();
    Some(Entry { object: id.to_string(), verdict: verdicts.into_iter().max()?, findings })
}
