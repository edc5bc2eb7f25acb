//! Ingresses, as ingress-nginx reads them. Each class gets an address with ports 80 and 443.

mod annotations;
mod auth;
mod paths;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::addresses::{self, Claim};
use crate::cluster::{Object, oldest_first};
use crate::objects::{Ingress, IngressClass};
use crate::{Context, Fault, Id, Kind, List};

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
        requested: addresses::requested(class.metadata.annotations.get(addresses::ANNOTATION))?,
        held,
        families: &[],
    })
}

pub(crate) fn translate<'a>(cx: &mut Context<'a>, class: &Class<'a>) {
    let addresses = cx.out.addresses.get(&class.0.id).cloned().unwrap_or_default();
    let fault = match addresses.is_empty() {
        true => Some(addresses::unassigned(
            class.0.metadata.annotations.contains_key(addresses::ANNOTATION),
        )),
        false => serve(cx, class, &json!(addresses)),
    };
    let status: Value = addresses.iter().map(|ip| json!({ "ip": ip })).collect();
    for ingress in &class.1 {
        fault.iter().for_each(|fault| cx.warn(&ingress.id, fault.clone()));
        cx.set_status(ingress, json!({"loadBalancer": {"ingress": status}}));
    }
}

fn serve<'a>(
    cx: &mut Context<'a>,
    (class, ingresses): &Class<'a>,
    addresses: &Value,
) -> Option<Fault> {
    let (mut certificates, mut seen, mut secured) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for ingress in ingresses {
        for tls in &ingress.spec.tls {
            secured.extend(tls.hosts.iter().map(|host| (&ingress.id.namespace[..], &host[..])));
            match cx.certificate(
                &Id::new(Kind::Secret, &ingress.id.namespace, &tls.secret_name),
                "InvalidCertificate",
            ) {
                Ok(name) if seen.insert(name.clone()) => certificates.push(name),
                Err(fault) if !tls.secret_name.is_empty() => cx.warn(&ingress.id, fault),
                _ => {}
            }
        }
    }
    let ([plain, secure], mut broken, mut fault) =
        (paths::rules(cx, ingresses, &secured), Vec::new(), None);
    let https = (!certificates.is_empty()).then_some(("https", 443, secure, certificates));
    for (protocol, port, rules, certificates) in
        [("http", 80, plain, Vec::new())].into_iter().chain(https)
    {
        let policies = cx.policies(&class.id, port, rules, &mut broken);
        let http = crate::rules::http_settings(&class.metadata.annotations);
        let server = json!({"protocol": protocol, "http": http, "addresses": addresses, "ports": [port], "policies": policies, "certificates": certificates});
        fault = fault.or(cx.put(List::VirtualServers, &class.id, protocol, server).err());
    }
    broken.into_iter().for_each(|(id, _, fault)| cx.warn(id, fault));
    fault.map(|why| Fault("Invalid", why))
}
