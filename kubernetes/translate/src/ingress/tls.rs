//! The certificates of an IngressClass, and mTLS with clients and backends.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::annotations::get;
use super::names;
use crate::certificates::Usage;
use crate::cluster::Object;
use crate::objects::{Ingress, IngressClass};
use crate::rules::{Rule, respond};
use crate::{Context, Fault, Id, Kind, hosts};

/// `NAMESPACE/SECRET`, for hosts without a certificate.
const DEFAULT: &str = "ballast.lb/default-certificate";
const INVALID: &str = "InvalidCertificate";
/// Ballast's limit for `tls.by_name`.
const CA_MAX_COUNT: usize = 64;

/// The default certificate comes first. If several Ingresses list a host, the oldest one's is used.
pub(super) fn certificates(
    cx: &mut Context<'_>,
    class: &Object<IngressClass>,
    ingresses: &[&Object<Ingress>],
) -> Vec<String> {
    let lacks_secret =
        |it: &&&Object<Ingress>| it.spec.tls.iter().any(|it| it.secret_name.is_empty());
    for ingress in ingresses
        .iter()
        .filter(lacks_secret)
        .filter(|_| !class.metadata.annotations.contains_key(DEFAULT))
    {
        cx.warn(
            &ingress.id,
            Fault(
                INVALID,
                "tls has no secretName, and the class has no default certificate".into(),
            ),
        );
    }
    let mut all = Vec::new();
    let mut add = |user: &Id, secret: Id, hosts: &[&str]| match cx.certificate(
        &secret,
        Usage { user, part: "", hosts },
        INVALID,
    ) {
        Ok(name) => all.push(name),
        Err(fault) => cx.warn(user, fault),
    };
    if let Some(path) = class.metadata.annotations.get(DEFAULT) {
        let (namespace, name) = path.split_once('/').unwrap_or(("default", path));
        add(&class.id, Id::new(Kind::Secret, namespace, name), &[]);
    }
    for ingress in ingresses {
        let (entries, redirects) = (&ingress.spec.tls, names::redirects(ingress));
        let mut unlisted = names::declared(ingress);
        unlisted.extend(names::aliases(ingress).chain(redirects.iter().map(|it| &it.0[..])));
        unlisted.retain(|host| {
            !host.is_empty() && !entries.iter().flat_map(|it| &it.hosts).any(|it| it == host)
        });
        let mut secrets = BTreeMap::<_, BTreeSet<_>>::new();
        for entry in entries.iter().filter(|it| !it.secret_name.is_empty()) {
            secrets
                .entry(&entry.secret_name)
                .or_insert_with(|| unlisted.clone())
                .extend(entry.hosts.iter().map(String::as_str));
        }
        for (name, hosts) in secrets {
            add(
                &ingress.id,
                Id::new(Kind::Secret, &ingress.id.namespace, name),
                &Vec::from_iter(hosts),
            );
        }
    }
    all
}

/// Whether an Ingress asks for client certificates, and then whether it requires them.
pub(super) fn client_mode(ingress: &Object<Ingress>) -> Option<bool> {
    let mode = get(ingress, "auth-tls-verify-client")
        .or(get(ingress, "auth-tls-secret").and(Some("on")))?;
    (mode != "off").then_some(mode != "optional")
}

/// Returns the virtual server's `tls`. As in ingress-nginx, `auth-tls-secret` protects all paths of its hosts.
pub(super) fn client_auth<'a>(
    cx: &mut Context<'_>,
    ingresses: &[&'a Object<Ingress>],
    rules: &mut Vec<Rule<'a>>,
) -> Option<Value> {
    let (mut groups, mut taken) = (Vec::<(Value, Vec<&str>)>::new(), BTreeMap::new());
    let owners = names::owners(ingresses);
    for (ingress, is_required) in ingresses.iter().filter_map(|it| Some((it, client_mode(it)?))) {
        let tls = ca(cx, ingress, "auth-tls-secret").and_then(|(secret, pem)| {
            let mut tls = json!({"client_auth": {"mode": "optional", "ca_pem": pem, "crl_pem": cx.secret_text(&secret, "ca.crl")}});
            crate::cluster::remove_nulls(&mut tls);
            cx.memory.rejections.find("", &tls["client_auth"]).map_or(Ok(tls), |why| Err(format!("{secret}: {why}")))
        });
        // This includes aliases, whichever Ingress has added them.
        let mut hosts: BTreeSet<_> =
            rules.iter().filter(|it| *it.source == ingress.id).filter_map(|it| it.host).collect();
        hosts.extend(names::declared(ingress));
        for host in hosts {
            let is_owner = owners.get(host).is_none_or(|it| **it == ingress.id.namespace);
            let joined = tls.clone().and_then(|tls| {
                let index = groups.iter().position(|it| it.0 == tls).unwrap_or(groups.len());
                match taken.get(host) {
                    Some(older) if *older == index => return Ok(()),
                    Some(_) => return Err("an older Ingress has another CA".into()),
                    None if !is_owner => {
                        return Err("another namespace has an older Ingress for the host".into());
                    }
                    None if !hosts::is_valid(host) => {
                        return Err("auth-tls-secret needs a host name".into());
                    }
                    None if index >= CA_MAX_COUNT => {
                        return Err(format!("a class can have {CA_MAX_COUNT} client CAs"));
                    }
                    None => taken.insert(host, index),
                };
                groups.resize(groups.len().max(index + 1), (tls, Vec::new()));
                groups[index].1.push(host);
                Ok(())
            });
            if let Err(why) = &joined {
                cx.warn(
                    &ingress.id,
                    Fault(
                        "InvalidAuthentication",
                        format!("{why}; its requests for {host:?} get 403"),
                    ),
                );
            }
            if joined.is_ok() || (is_owner && !taken.contains_key(host)) {
                rules.extend(guards(&ingress.id, host, joined.is_ok().then_some(is_required)));
            } else {
                let own =
                    rules.iter_mut().filter(|it| *it.source == ingress.id && it.host == Some(host));
                own.for_each(|it| it.fields = respond(403));
            }
        }
    }
    let by_name: Vec<_> =
        groups.into_iter().map(|(tls, names)| json!({"server_names": names, "tls": tls})).collect();
    (!by_name.is_empty()).then(|| json!({ "by_name": by_name }))
}

/// The rules that precede all others of a host. `is_required` is `None` if certificates cannot be verified.
fn guards<'a>(source: &'a Id, host: &'a str, is_required: Option<bool>) -> [Rule<'a>; 2] {
    let pass = |result: &str| {
        let set = json!({"ssl-client-verify": result, "ssl-client-subject-dn": "${client_certificate.subject}", "ssl-client-issuer-dn": "${client_certificate.issuer}"});
        json!({"request_headers": {"remove": ["ssl-client-cert"], "set": set}})
    };
    let verified = json!({"client_certificate": {}});
    let cases = [
        (401, json!({ "not": verified }), (is_required == Some(false)).then(|| pass("NONE"))),
        (403, verified, is_required.map(|_| pass("SUCCESS"))),
    ];
    cases.map(|(variant, condition, fields)| Rule {
        rank: [usize::MAX; 5],
        extra_condition: Some(condition),
        ..Rule::new(source, [0, variant], Some(host), fields.unwrap_or_else(|| respond(403)))
    })
}

/// Applies `proxy-ssl-*` to the settings of pools with TLS.
pub(super) fn backend(
    cx: &mut Context<'_>,
    ingress: &Object<Ingress>,
    pool: &mut Value,
) -> Result<(), Fault> {
    let Some(tls) = pool.get_mut("tls").filter(|it| !it.is_null()) else { return Ok(()) };
    tls["server_name"] = get(ingress, "proxy-ssl-name").into();
    if get(ingress, "proxy-ssl-verify") == Some("on") {
        let (_, pem) = ca(cx, ingress, "proxy-ssl-secret").map_err(|why| Fault(INVALID, why))?;
        (tls["verify"], tls["ca_pem"]) = (true.into(), pem.into());
    }
    let secret = super::auth::secret(ingress, "proxy-ssl-secret");
    if !secret.name.is_empty()
        && (cx.secret_text(&secret, "tls.key").is_some()
            || cx.secret_text(&secret, "ca.crt").is_none())
    {
        tls["client_certificate"] = cx
            .certificate(
                &secret,
                Usage { user: &ingress.id, part: "backend", hosts: &[] },
                INVALID,
            )?
            .into();
    }
    Ok(())
}

fn ca(
    cx: &Context<'_>,
    ingress: &Object<Ingress>,
    annotation: &str,
) -> Result<(Id, String), String> {
    let secret = super::auth::secret(ingress, annotation);
    let pem = cx.secret_text(&secret, "ca.crt").ok_or_else(|| {
        format!("{annotation} must name a Secret in this namespace with the key ca.crt")
    })?;
    Ok((secret, pem))
}
