//! Ingresses, as ingress-nginx reads them. Each class gets an address with ports 80 and 443, and each host a site.

mod access;
mod annotations;
mod auth;
mod backends;
mod forwarding;
mod hosts;
mod paths;
mod snippets;
mod tls;

use std::collections::BTreeSet;

use serde_json::{Value, json};

pub(crate) use self::annotations::PREFIX;
pub use self::snippets::Conversions;
pub(crate) use self::tls::DEFAULT as DEFAULT_CERTIFICATE;
use crate::addresses::{self, Claim};
use crate::cluster::{Object, oldest_first};
use crate::objects::{Ingress, IngressClass};
use crate::{Cluster, Context, Fault, Kind};

pub(crate) const IS_DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";
/// nginx passes every upgrade on. These are the ones that applications are known to use.
const UPGRADES: [&str; 5] = ["websocket", "SPDY/3.1", "tcp", "tailscale-control-protocol", "DERP"];

/// A class with its Ingresses, oldest first.
pub(crate) type Class<'a> = (&'a Object<IngressClass>, Vec<&'a Object<Ingress>>);

pub(crate) fn select<'a>(cx: &Context<'a>) -> Vec<Class<'a>> {
    let own =
        cx.cluster.ingress_classes.values().filter(|it| it.spec.controller == cx.settings.class);
    own.map(|class| (class, of_class(cx.cluster, class))).collect()
}

/// The Ingresses of a class, oldest first.
pub(crate) fn of_class<'a>(
    cluster: &'a Cluster,
    class: &Object<IngressClass>,
) -> Vec<&'a Object<Ingress>> {
    let is_default = class.metadata.annotations.get(IS_DEFAULT).is_some_and(|it| it == "true");
    let mut all = oldest_first(&cluster.ingresses);
    all.retain(|it| {
        let name = it
            .spec
            .ingress_class_name
            .as_ref()
            .or(it.metadata.annotations.get("kubernetes.io/ingress.class"));
        name.map_or(is_default, |name| *name == class.id.name)
    });
    all
}

pub(crate) fn claim<'a>(cx: &Context<'_>, (class, ingresses): &Class<'a>) -> Option<Claim<'a>> {
    // An Ingress that has just switched classes still shows its old controller's address.
    let mut held = ingresses
        .iter()
        .map(|it| addresses::in_status(&it.status["loadBalancer"]["ingress"], "ip"));
    let held = held
        .find(|list| list.iter().any(|it| cx.settings.addresses.contains(it)))
        .unwrap_or_default();
    Some(Claim {
        id: &class.id,
        requested: addresses::requested(class.metadata.annotations.get(addresses::ANNOTATION))
            .or(cx.memory.addresses.get(&class.id).cloned())?,
        held,
        families: &[],
        sharing: addresses::sharing_key(&class.metadata.annotations)
            .map(|key| (key, vec![(80, "TCP"), (443, "TCP"), (443, "UDP")])),
    })
}

pub(crate) fn translate<'a>(cx: &mut Context<'a>, class: &Class<'a>) {
    let addresses = cx.out.addresses.get(&class.0.id).cloned().unwrap_or_default();
    let requested = addresses::requested(class.0.metadata.annotations.get(addresses::ANNOTATION));
    if !requested.as_ref().is_some_and(|all| all.iter().all(|it| addresses.contains(it))) {
        cx.warn(&class.0.id, addresses::unassigned(cx, &class.0.id, requested.as_deref()));
    }
    let fault = match addresses.is_empty() {
        true => Some(addresses::unassigned(cx, &class.0.id, requested.as_deref())),
        false => serve(cx, class, &json!(addresses)),
    };
    let status: Value = addresses.iter().map(|ip| json!({ "ip": ip })).collect();
    for ingress in &class.1 {
        fault.iter().for_each(|fault| cx.warn(&ingress.id, fault.clone()));
        cx.set_status(ingress, json!({"loadBalancer": {"ingress": status}}));
    }
}

/// Clears the status of Ingresses that have left this controller's classes, so that DNS stops pointing here.
pub(crate) fn release(cx: &mut Context<'_>, classes: &[Class<'_>]) {
    let assigned = cx.out.addresses.iter().chain(&cx.memory.addresses);
    let own: Vec<_> =
        assigned.filter(|it| it.0.kind == Kind::IngressClass).map(|it| it.1.clone()).collect();
    let served: BTreeSet<_> = classes.iter().flat_map(|it| &it.1).map(|it| &it.id).collect();
    for ingress in cx.cluster.ingresses.values().filter(|it| !served.contains(&it.id)) {
        if own.contains(&addresses::in_status(&ingress.status["loadBalancer"]["ingress"], "ip")) {
            cx.set_status(ingress, json!({"loadBalancer": {"ingress": []}}));
        }
    }
}

fn serve<'a>(
    cx: &mut Context<'a>,
    (class, ingresses): &Class<'a>,
    addresses: &Value,
) -> Option<Fault> {
    let mut read: Vec<_> = ingresses.iter().map(|it| annotations::read(cx, it)).collect();
    let shared = tls::certificates(cx, class, &mut read);
    let hosts = hosts::group(cx, &read);
    let policy = match cx.put_site_policy(&class.id, "headers", &[standard_headers()]) {
        Ok(name) => name,
        Err(fault) => return Some(fault),
    };
    let routes: Vec<_> = hosts.values().filter_map(|it| tls::passthrough(cx, it)).collect();
    let needs_https = !routes.is_empty() || ingresses.iter().any(|it| !it.spec.tls.is_empty());
    let default = tls::standard(cx, class);
    let https =
        tls::with_default(cx, class, (default.as_ref(), shared), needs_https).map(|certificates| {
            let passthrough = (!routes.is_empty()).then(|| json!({ "routes": routes }));
            ("https", 443, json!({"certificates": certificates, "tls_passthrough": passthrough}))
        });
    let (mut fault, mut servers, mut broken) = (None, Vec::new(), Vec::new());
    for (protocol, port, mut server) in [("http", 80, json!({}))].into_iter().chain(https) {
        // As in ingress-nginx, applications can trust the first address.
        server["http"] = json!({
            "forwarded_for": "replace", "via": false, "drop_invalid_headers": true, "upgrades": UPGRADES,
            "body_idle_timeout_ms": 60_000, "keep_alive_timeout_ms": 75_000,
        });
        (server["sites_only"], server["site_policies"]) = (true.into(), json!([policy]));
        (server["protocol"], server["addresses"], server["ports"]) =
            (protocol.into(), addresses.clone(), json!([port]));
        fault = fault.or(cx.put_server(&class.id, protocol, server, "PortUnavailable").err());
        servers.extend(cx.server(&class.id, protocol));
    }
    for site in hosts::sites(cx, &hosts, default.as_ref(), servers.len() == 2)
        .into_iter()
        .filter(|_| !servers.is_empty())
    {
        cx.put_site((&class.id, None), site, &servers, &mut broken);
    }
    broken.into_iter().for_each(|(id, _, fault)| cx.refuse(id, fault));
    fault
}

/// The request headers that the template of ingress-nginx sets or removes, apart from those that Ballast handles anyway.
fn standard_headers() -> Value {
    let set = json!({
        "X-Real-IP": "${client_address}",
        "X-Scheme": "${scheme}",
        "X-Forwarded-Scheme": "${scheme}",
        "X-Original-Forwarded-For": "${header.X-Forwarded-For}",
        "X-Original-Forwarded-Host": "${header.X-Forwarded-Host}",
    });
    json!({"name": "headers", "request_headers": {"remove": ["Proxy"], "set": set}})
}
