//! Makes objects from files look like those from an API server.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::KINDS;
use crate::ingress::PREFIX;
use crate::{Cluster, Id, Kind};

pub(super) const IS_DEFAULT: &str = crate::ingress::IS_DEFAULT;
/// The hash of a password, for a Secret that is not in the files.
const HASH: &str = "{SHA}AAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// The objects of the kinds that matter, with the defaults that the API server would fill in.
pub(super) fn normalized(mut objects: Vec<Value>) -> Result<Vec<(Kind, Value)>, String> {
    let mut all = Vec::new();
    objects.reverse();
    while let Some(mut object) = objects.pop() {
        if let Some(Value::Array(list)) = object.get_mut("items") {
            objects.extend(list.drain(..).rev());
        }
        let Some(kind) = KINDS.into_iter().find(|it| object["kind"] == it.api()[2]) else {
            continue;
        };
        let (id, [group, version, ..]) = (Id::of(kind, &object), kind.api());
        let wanted = format!("{group}/{version}");
        if object["apiVersion"] != wanted.trim_start_matches('/') {
            match kind {
                Kind::Ingress => return Err(format!("{id} must have the apiVersion {wanted}")),
                // Such as the Service of Knative.
                _ => continue,
            }
        }
        if id.name.is_empty() {
            return Err(format!("{kind:?} has no metadata.name"));
        }
        let mut annotations = object["metadata"]["annotations"].as_object().into_iter().flatten();
        if let Some((key, _)) = annotations.find(|it| !it.1.is_string() && !it.1.is_null()) {
            return Err(format!("{id}: the value of {key} must be a string; put it in quotes"));
        }
        if id.namespace.is_empty() && kind != Kind::IngressClass {
            object["metadata"]["namespace"] = "default".into();
        }
        add_defaults(kind, &mut object);
        all.push((kind, object));
    }
    Ok(all)
}

fn add_defaults(kind: Kind, object: &mut Value) {
    fn each<'v>(
        value: &'v mut Value,
        pointer: &str,
    ) -> impl Iterator<Item = &'v mut Value> + use<'v> {
        value.pointer_mut(pointer).and_then(Value::as_array_mut).into_iter().flatten()
    }
    let default = |value: &mut Value, field: &str, text: &str| {
        value.as_object_mut().map(|it| it.entry(field).or_insert(text.into()));
    };
    each(object, "/spec/ports").for_each(|it| default(it, "protocol", "TCP"));
    let paths = each(object, "/spec/rules").flat_map(|it| each(it, "/http/paths"));
    paths.for_each(|it| default(it, "pathType", "ImplementationSpecific"));
    if let (Kind::Secret, Value::Object(plain)) = (kind, object["stringData"].take()) {
        let mut data = object["data"].as_object().cloned().unwrap_or_default();
        data.extend(
            plain
                .into_iter()
                .map(|(key, it)| (key, STANDARD.encode(it.as_str().unwrap_or_default()).into())),
        );
        object["data"] = data.into();
    }
}

/// Adds the objects that the Ingresses refer to and `cluster` lacks, and returns their names.
pub(super) fn assume(
    cluster: &mut Cluster,
    ingresses: &[Id],
    [chain, key]: &[String; 2],
) -> Vec<String> {
    // The ports of each Service, by name and number.
    let mut wanted = BTreeMap::<Id, Vec<(Option<String>, u16)>>::new();
    for ingress in ingresses.iter().map(|it| &cluster.ingresses[it]) {
        let (spec, namespace) = (&ingress.spec, &ingress.id.namespace);
        let paths = spec.rules.iter().flat_map(|it| &it.http.paths);
        for service in
            paths.map(|it| &it.backend).chain(&spec.default_backend).map(|it| &it.service)
        {
            let port = (service.port.name.clone(), service.port.number);
            wanted.entry(Id::new(Kind::Service, namespace, &service.name)).or_default().push(port);
        }
        let get = |name: &str| {
            ingress.metadata.annotations.get(&format!("{PREFIX}{name}")).map(|it| it.trim())
        };
        let named = [
            (Kind::Secret, "auth-secret"),
            (Kind::Secret, "auth-tls-secret"),
            (Kind::Secret, "proxy-ssl-secret"),
            (Kind::ConfigMap, "auth-proxy-set-headers"),
            (Kind::ConfigMap, "custom-headers"),
            (Kind::Service, "default-backend"),
        ];
        let named = named.into_iter().filter_map(|(kind, name)| Some((kind, get(name)?)));
        for (kind, name) in
            spec.tls.iter().map(|it| (Kind::Secret, &it.secret_name[..])).chain(named)
        {
            let (namespace, name) = name.split_once('/').unwrap_or((namespace, name));
            wanted.entry(Id::new(kind, namespace, name)).or_default().push((None, 80));
        }
        wanted.extend(get("auth-url").and_then(service_in).map(|(id, port)| {
            let mut ports = wanted.get(&id).cloned().unwrap_or_default();
            ports.push((None, port));
            (id, ports)
        }));
    }
    wanted.retain(|id, _| !id.name.is_empty() && cluster.metadata(id).is_none());
    let data = [
        ("tls.crt", chain),
        ("tls.key", key),
        ("ca.crt", chain),
        ("auth", &format!("user:{HASH}")),
    ];
    let data: Value = data.into_iter().map(|(key, it)| (key, STANDARD.encode(it))).collect();
    for (id, ports) in &wanted {
        let mut object = json!({"metadata": {"namespace": id.namespace, "name": id.name}});
        match id.kind {
            Kind::Service => {
                let ports = ports.iter().map(|(name, number)| json!({"name": name, "port": number.max(&1), "protocol": "TCP"}));
                object["spec"]["ports"] = ports.collect();
            }
            Kind::Secret if is_map(cluster, id) => {
                object["data"]["user"] = STANDARD.encode(HASH).into();
            }
            Kind::Secret => object["data"] = data.clone(),
            _ => {}
        }
        _ = cluster.put(id.kind, object);
    }
    wanted.keys().map(Id::to_string).collect()
}

/// Whether an Ingress uses the Secret as an `auth-map`.
fn is_map(cluster: &Cluster, secret: &Id) -> bool {
    cluster.ingresses.values().filter(|it| it.id.namespace == secret.namespace).any(|it| {
        let get = |name: &str| it.metadata.annotations.get(&format!("{PREFIX}{name}"));
        get("auth-secret-type").is_some_and(|it| it == "auth-map")
            && get("auth-secret").is_some_and(|it| it.rsplit('/').next() == Some(&secret.name))
    })
}

/// The Service and the port in a URL.
fn service_in(url: &str) -> Option<(Id, u16)> {
    let (scheme, rest) = url.split_once("://")?;
    let authority = rest.split('/').next()?;
    let (host, port) = authority
        .split_once(':')
        .unwrap_or((authority, if scheme == "http" { "80" } else { "443" }));
    let [name, namespace, "svc", ..] = host.split('.').collect::<Vec<_>>()[..] else { return None };
    Some((Id::new(Kind::Service, namespace, name), port.parse().ok()?))
}
