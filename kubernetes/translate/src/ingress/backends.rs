//! The pools of Ingresses: Services, ExternalName Services and the hosts in URLs.
//!
//! Invariant: a name that a namespace chooses never leads to a loopback or link-local address of a node.

use std::net::IpAddr;

use ballast_model::spec::pool::dns::is_remote;
use serde_json::{Value, json};

use crate::backends::Backend;
use crate::objects::{IngressBackend, Port};
use crate::{Context, Fault, Id, Kind, List};

/// The pool for a backend of `ingress`. `settings` are null, or those of its annotations.
pub(super) fn of_ingress(
    cx: &mut Context<'_>,
    ingress: &Id,
    IngressBackend { service }: &IngressBackend,
    settings: &Value,
) -> Result<String, Fault> {
    let (wanted, id) = (&service.port, Id::new(Kind::Service, &ingress.namespace, &service.name));
    let is_wanted = |it: &Port| {
        it.protocol == "TCP" && (it.port == wanted.number || wanted.name.as_ref() == Some(&it.name))
    };
    let (variant, spec) = match settings {
        Value::Null => ("http1".to_owned(), json!({"protocol": "http1"})),
        spec => (format!("for-{}", ingress.name), spec.clone()),
    };
    let Some(external) = cx.cluster.services.get(&id).filter(|it| it.spec.r#type == "ExternalName")
    else {
        let backend = cx
            .backend(&id, is_wanted)
            .or_else(|fault| cx.backend(&id, |it| is_target(it, wanted.number)).map_err(|_| fault));
        return cx.pool(backend?, &variant, spec);
    };
    let missing = |why: &str| Fault("BackendNotFound", format!("{id} {why}"));
    if cx.settings.refuses_external_names {
        return Err(missing("is of type ExternalName, and the chart has externalNames=false"));
    }
    // Such a Service need not list its ports.
    let listed = external.spec.ports.iter().find(|it| is_wanted(it));
    let port = listed
        .map(|it| it.target_port.as_u64().and_then(|it| it.try_into().ok()).unwrap_or(it.port));
    let port = port.or((wanted.number > 0).then_some(wanted.number));
    let port = port.ok_or_else(|| missing("has no such port"))?;
    let host = external.spec.external_name.trim_end_matches('.');
    match in_cluster(cx, ingress, host, port) {
        Some(backend) => named_pool(cx, ingress, backend?, &variant, spec),
        None => {
            let pool = remote(cx, (&id, &format!("{port}-{variant}")), (host, port), spec)?;
            if host.split('.').nth(3) == Some("svc") {
                let why = format!(
                    "{id} names a pod, which works only if the Ballast nodes use the cluster's DNS"
                );
                cx.warn(ingress, Fault("UnsupportedValue", why));
            }
            cx.report_problems(&(List::Pools, pool.clone()), ingress);
            Ok(pool)
        }
    }
}

/// ingress-nginx also accepts the number of a `targetPort`.
fn is_target(port: &Port, number: u16) -> bool {
    port.protocol == "TCP" && port.target_port == number
}

/// The pool for the result of [`in_cluster`]. Another namespace gets its own, so that its timeouts eject no pods for the
/// Service's owner.
pub(super) fn named_pool(
    cx: &mut Context<'_>,
    ingress: &Id,
    backend: Backend<'_>,
    variant: &str,
    spec: Value,
) -> Result<String, Fault> {
    match backend.service.id.namespace == ingress.namespace {
        true => cx.pool(backend, variant, spec),
        false => cx.pool(backend, &format!("{variant}_{}", ingress.namespace), spec),
    }
}

/// The Service that `host` names, if it has the form `SERVICE.NAMESPACE.svc…`. The nodes need no cluster DNS for it.
pub(super) fn in_cluster<'a>(
    cx: &Context<'a>,
    ingress: &Id,
    host: &str,
    port: u16,
) -> Option<Result<Backend<'a>, Fault>> {
    let id = match host.split('.').collect::<Vec<_>>()[..] {
        [name, namespace, "svc", ..] => Id::new(Kind::Service, namespace, name),
        [name, namespace] => Some(Id::new(Kind::Service, namespace, name))
            .filter(|it| cx.cluster.services.contains_key(it))?,
        _ => return None,
    };
    if cx.cluster.services.get(&id).is_some_and(|it| it.spec.r#type == "ExternalName") {
        let why = format!("{host} is an ExternalName Service; use the host that it names");
        return Some(Err(Fault("BackendNotFound", why)));
    }
    let backend = cx.backend(&id, |it| it.port == port && it.protocol == "TCP");
    Some(
        backend
            .or_else(|fault| cx.backend(&id, |it| is_target(it, port)).map_err(|_| fault))
            .and_then(|backend| {
                // No ReferenceGrant covers this reference, and its requests would have the identity `ingress`.
                if backend.mesh.is_some() && id.namespace != ingress.namespace {
                    return Err(Fault(
                        "RefNotPermitted",
                        format!("{id} is a mesh service in another namespace"),
                    ));
                }
                Ok(backend)
            }),
    )
}

/// A pool for a host outside the cluster.
pub(super) fn remote(
    cx: &mut Context<'_>,
    (source, part): (&Id, &str),
    (host, port): (&str, u16),
    mut spec: Value,
) -> Result<String, Fault> {
    match host.parse::<IpAddr>() {
        Ok(address) if is_remote(address) => {
            spec["members"] = json!([{"address": address, "port": port}]);
        }
        Ok(_) => {
            return Err(Fault(
                "BackendNotFound",
                format!("{host} is a loopback or link-local address"),
            ));
        }
        Err(_) => spec["dns_members"] = json!([{"host": host, "port": port, "remote_only": true}]),
    }
    let name =
        cx.put(List::Pools, source, part, spec).map_err(|why| Fault("UnsupportedValue", why))?;
    let key = (List::Pools, name);
    cx.report_problems(&key, source);
    Ok(key.1)
}
