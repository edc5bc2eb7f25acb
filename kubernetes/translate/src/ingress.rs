//! Ingresses, as ingress-nginx reads them. Each class gets an address with ports 80 and 443.

mod annotations;
mod auth;
mod names;
mod paths;
mod tls;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::addresses::{self, Claim};
use crate::cluster::{Object, oldest_first};
use crate::objects::{Ingress, IngressClass};
use crate::{Context, Fault, Kind};

/// A class with its Ingresses, oldest first.
pub(crate) type Class<'a> = (&'a Object<IngressClass>, Vec<&'a Object<Ingress>>);

pub(crate) fn select<'a>(cx: &Context<'a>) -> Vec<Class<'a>> {
    let with_ingresses = |class: &'a Object<IngressClass>| {
        let is_default = class
            .metadata
            .annotations
            .get("ingressclass.kubernetes.io/is-default-class")
            .is_some_and(|it| it == "true");
        let mut all = oldest_first(&cx.cluster.ingresses);
        all.retain(|it| {
            let name = it
                .spec
                .ingress_class_name
                .as_ref()
                .or(it.metadata.annotations.get("kubernetes.io/ingress.class"));
            name.map_or(is_default, |name| *name == class.id.name)
        });
        (class, all)
    };
    cx.cluster
        .ingress_classes
        .values()
        .filter(|it| it.spec.controller == cx.settings.class)
        .map(with_ingresses)
        .collect()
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
    let certificates = tls::certificates(cx, class, ingresses);
    let ([plain, mut secure], mut broken, mut fault) =
        (paths::rules(cx, ingresses), Vec::new(), None);
    let settings = tls::client_auth(cx, ingresses, &mut secure);
    let https = (!certificates.is_empty())
        .then(|| ("https", 443, secure, json!({"certificates": certificates, "tls": settings})));
    for (protocol, port, rules, mut server) in
        [("http", 80, plain, json!({}))].into_iter().chain(https)
    {
        // As in ingress-nginx, applications can trust the first address.
        server["http"] = json!({"forwarded_for": "replace"});
        server["policies"] = cx.policies(&class.id, port, rules, &mut broken).into();
        (server["protocol"], server["addresses"], server["ports"]) =
            (protocol.into(), addresses.clone(), json!([port]));
        fault = fault.or(cx.put_server(&class.id, protocol, server, "PortUnavailable").err());
    }
    broken.into_iter().for_each(|(id, _, fault)| cx.warn(id, fault));
    fault
}
