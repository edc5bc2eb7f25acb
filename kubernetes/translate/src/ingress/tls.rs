//! The certificates of Ingresses, TLS passthrough, and mTLS with clients and backends.

use std::collections::{BTreeMap, BTreeSet};

use ballast_import::{certificate_covers, has_version_1_crl};
use ballast_model::limits::SITE_CERTIFICATE_MAX_COUNT;
use serde_json::{Value, json};

use super::annotations::Options;
use super::auth::object;
use super::hosts::{Host, redirect};
use super::paths::Path;
use crate::certificates::Usage;
use crate::cluster::Object;
use crate::objects::IngressClass;
use crate::rules::{Rule, respond};
use crate::{Context, Fault, Id, Kind, List, hosts};

/// `NAMESPACE/SECRET`, for hosts without a certificate.
pub(crate) const DEFAULT: &str = "ballast.lb/default-certificate";
const INVALID: &str = "InvalidCertificate";

/// The certificate in one Secret of an Ingress.
pub(super) struct Certificate {
    /// Of the resource. `None` if the Secret is missing or invalid.
    name: Option<String>,
    /// The names that it is for.
    hosts: BTreeSet<String>,
}

impl Options<'_> {
    fn covering(&self, host: &str) -> impl Iterator<Item = &Certificate> {
        self.certificates
            .iter()
            .filter(move |it| it.hosts.iter().any(|name| hosts::covers(name, host)))
    }

    /// The names of its certificates for `host`.
    pub(super) fn certificates_for(&self, host: &str) -> Vec<&String> {
        self.covering(host)
            .filter_map(|it| it.name.as_ref())
            .take(SITE_CERTIFICATE_MAX_COUNT)
            .collect()
    }

    /// Whether it asks for client certificates, and then whether it requires them.
    fn client_mode(&self) -> Option<bool> {
        let mode =
            self.get("auth-tls-verify-client").or(self.get("auth-tls-secret").and(Some("on")))?;
        (mode != "off").then_some(mode != "optional")
    }
}

/// Adds the certificates of the Ingresses. Returns those that are also for hosts without a site of their own.
pub(super) fn certificates(
    cx: &mut Context<'_>,
    class: &Object<IngressClass>,
    all: &mut [Options<'_>],
) -> Vec<String> {
    let (mut shared, mut owners) = (Vec::new(), BTreeMap::new());
    for options in all.iter().rev() {
        owners.extend(options.hosts().into_iter().map(|it| (it, &options.id().namespace)));
    }
    for options in all {
        let (entries, id, declared) = (&options.ingress.spec.tls, options.id(), options.hosts());
        let mut own: BTreeSet<_> =
            declared.iter().copied().chain(options.aliases()).map(str::to_owned).collect();
        own.extend(declared.iter().filter_map(|it| options.www_name(it)));
        own.remove("");
        let is_listed = |host: &&String| entries.iter().any(|it| it.hosts.contains(host));
        let unlisted: Vec<_> = own.iter().filter(|it| !is_listed(it)).collect();
        let mut secrets = BTreeMap::<_, BTreeSet<_>>::new();
        for entry in entries {
            // As in ingress-nginx, it has no effect on a host that only another namespace has rules for.
            let hosts = entry.hosts.iter().filter(|it| {
                own.contains(*it) || owners.get(&it[..]).is_none_or(|it| **it == id.namespace)
            });
            let hosts: Vec<_> = hosts.cloned().collect();
            if !hosts.is_empty() || entry.hosts.is_empty() || !unlisted.is_empty() {
                secrets.entry(&entry.secret_name).or_default().extend(hosts);
            }
        }
        for (secret, mut hosts) in secrets {
            let secret = Id::new(Kind::Secret, &id.namespace, secret);
            let pem = cx.secret_text(&secret, "tls.crt");
            // While a Secret is invalid, its previous certificate stays in use for the same hosts.
            let pem = pem
                .filter(|it| it.contains("-----BEGIN"))
                .or_else(|| cx.previous_chain(&secret, id).cloned());
            let is_covered =
                |host: &&&String| pem.as_ref().is_some_and(|it| certificate_covers(it, host));
            // In a check of files, this certificate stands in for the real one.
            let stand_in = cx.settings.fallback_certificate.as_ref().map(|it| &it[0]);
            let is_known = pem.is_some() && pem.as_ref() != stand_in;
            for host in hosts.iter().filter(|it| is_known && own.contains(*it) && !is_covered(&it))
            {
                let why = format!(
                    "{secret} is not valid for {host}; unless another certificate is, HTTPS clients get a certificate error"
                );
                cx.warn(id, Fault(INVALID, why));
            }
            let names: Vec<_> =
                hosts.iter().chain(unlisted.iter().copied()).map(String::as_str).collect();
            let is_shared = names.is_empty()
                || names.iter().any(|it| !own.contains(*it) || !hosts::is_exact(it));
            let name = match secret.name.is_empty() {
                true if class.metadata.annotations.contains_key(DEFAULT) => Ok(None),
                true => Err(Fault(
                    INVALID,
                    "tls has no secretName, and the class has no default certificate".into(),
                )),
                false => cx
                    .certificate(&secret, Usage { user: id, part: "", hosts: &names }, INVALID)
                    .map(Some),
            };
            let name = name.map_err(|fault| cx.warn(id, fault)).ok().flatten();
            hosts.extend(unlisted.iter().filter(is_covered).map(|it| (*it).clone()));
            shared.extend(name.clone().filter(|_| is_shared));
            options.certificates.push(Certificate { name, hosts });
        }
    }
    shared
}

/// The default certificate of a class.
pub(super) struct Standard {
    name: String,
    pem: String,
}

pub(super) fn standard(cx: &mut Context<'_>, class: &Object<IngressClass>) -> Option<Standard> {
    let path = class.metadata.annotations.get(DEFAULT)?;
    let (namespace, name) = path.split_once('/').unwrap_or(("default", path));
    let (secret, usage) =
        (Id::new(Kind::Secret, namespace, name), Usage { user: &class.id, part: "", hosts: &[] });
    let name =
        cx.certificate(&secret, usage, INVALID).map_err(|fault| cx.warn(&class.id, fault)).ok()?;
    Some(Standard { name, pem: cx.secret_text(&secret, "tls.crt").unwrap_or_default() })
}

/// The certificates of the HTTPS virtual server, if the class needs one. The first is for clients that match no other.
pub(super) fn with_default(
    cx: &mut Context<'_>,
    class: &Object<IngressClass>,
    (default, shared): (Option<&Standard>, Vec<String>),
    is_needed: bool,
) -> Option<Vec<String>> {
    let default = default.map(|it| it.name.clone());
    if default.is_none() && !is_needed {
        return None;
    }
    // Otherwise a host without a certificate would get that of another namespace.
    let default = default.or_else(|| {
        let [chain, key] = cx.settings.fallback_certificate.as_ref()?;
        let spec = match cx.memory.chains.get(&cx.name(&class.id, "self-signed")) {
            Some(kept) => json!({ "chain_pem": kept }),
            None => json!({"chain_pem": chain, "private_key_pem": key}),
        };
        let fresh = json!({"chain_pem": chain, "private_key_pem": key});
        [spec, fresh]
            .into_iter()
            .find_map(|it| cx.put(List::Certificates, &class.id, "self-signed", it).ok())
    });
    Some(default.into_iter().chain(shared).collect())
}

/// Gives a site the certificates of the oldest Ingress that has any for it. Another namespace comes after the
/// default certificate. Returns the namespaces whose paths are meant for HTTPS.
pub(super) fn site<'a>(
    cx: &mut Context<'_>,
    (host, default): (&Host<'_, 'a>, Option<&Standard>),
    spec: &mut Value,
) -> BTreeSet<&'a str> {
    let names = [&host.name].into_iter().chain(&host.aliases).filter(|it| !it.is_empty());
    let first = |name: &&str| {
        let own = host.owners().map(|it| it.certificates_for(name));
        let default = default
            .into_iter()
            .filter(|it| certificate_covers(&it.pem, name))
            .map(|it| vec![&it.name]);
        own.chain(default)
            .chain(host.ingresses.iter().map(|it| it.certificates_for(name)))
            .find(|it| !it.is_empty())
    };
    let all: BTreeSet<_> = names.filter_map(first).flatten().collect();
    spec["certificates"] =
        json!(all.into_iter().take(SITE_CERTIFICATE_MAX_COUNT).collect::<Vec<_>>());
    let has_tls =
        |it: &&Options<'_>| !host.name.is_empty() && it.covering(host.name).next().is_some();
    let is_for_all = host.owners().any(|it| has_tls(&it));
    let wanted = host.ingresses.iter().filter(|it| is_for_all || has_tls(it));
    let namespaces: BTreeSet<_> = wanted.map(|it| &it.id().namespace[..]).collect();
    if let Some(other) = namespaces.first() {
        let unaffected =
            host.paths.iter().filter(|it| !namespaces.contains(&it.options.id().namespace[..]));
        for path in unaffected.filter(|it| it.redirects(true, false) && !it.redirects(false, false))
        {
            let why = format!(
                "HTTP requests for {} are not redirected to HTTPS, because its tls section is in the namespace {other}; \
                 set force-ssl-redirect or ssl-redirect: \"false\"",
                host.name
            );
            cx.warn(path.options.id(), Fault("Conflict", why));
        }
    }
    namespaces
}

/// The passthrough route of a host, if the Ingress for its path `/` has `ssl-passthrough`.
pub(super) fn passthrough(cx: &mut Context<'_>, host: &Host<'_, '_>) -> Option<Value> {
    let mut all = host.owners().chain(host.ingresses.iter().copied());
    let options = all.find(|it| it.flag("ssl-passthrough") == Some(true))?;
    let root = host.paths.iter().find(|it| it.text.len() <= 1 && it.options.id() == options.id());
    // cert-manager gives its solvers an allowlist of all addresses.
    let is_solver = |it: &Options<'_>| {
        host.paths.iter().filter(|path| path.options.id() == it.id()).all(Path::is_acme)
    };
    let restricts =
        |it: &Options<'_>| it.controls_access() && !is_solver(it) || it.client_mode().is_some();
    let pool = match root {
        _ if !hosts::is_exact(host.name) || !hosts::is_valid(host.name) => {
            Err("it needs an exact host name".into())
        }
        _ if !host.is_owned_by(options) => Err(host.not_owned()),
        _ if host.owners().any(restricts) => {
            Err("it would bypass the host's access controls".into())
        }
        None => Err("it needs the path /".to_owned()),
        Some(path) => {
            let service = cx.cluster.services.get(&Id::new(
                Kind::Service,
                &options.id().namespace,
                &path.backend.service.name,
            ));
            // A pool of the mesh adds its own TLS.
            match service
                .is_some_and(|it| it.metadata.annotations.contains_key(crate::mesh::SERVICE))
            {
                true => Err("the backend is a mesh service".into()),
                false => super::backends::of_ingress(cx, options.id(), path.backend, &options.pool)
                    .map_err(|it| it.1),
            }
        }
    };
    let why = |why| {
        format!(
            "ssl-passthrough is ignored for {:?}, because {why}; Ballast terminates TLS",
            host.name
        )
    };
    let pool =
        pool.map_err(|it| cx.refuse(options.id(), Fault("UnsupportedAnnotation", why(it)))).ok()?;
    for other in host.ingresses.iter().filter(|it| !host.is_owned_by(it) && !is_solver(it)) {
        let why = format!(
            "it gets no HTTPS requests for {}, because {} has ssl-passthrough",
            host.name,
            options.id()
        );
        cx.refuse(other.id(), Fault("Conflict", why));
    }
    Some(json!({"server_names": [host.name], "pool": pool}))
}

/// What `auth-tls-secret` means for a host.
#[derive(Default)]
pub(super) struct ClientAuth<'a> {
    /// Whether clients are asked for a certificate.
    pub(super) is_asked: bool,
    /// They come before the rules of the paths.
    pub(super) rules: Vec<Rule<'a>>,
    /// The Ingresses whose own setting cannot apply.
    pub(super) refused: Vec<&'a Id>,
}

/// Sets a site's `client_auth`. As in ingress-nginx, `auth-tls-secret` protects all paths of its hosts.
pub(super) fn client_auth<'a>(
    cx: &mut Context<'_>,
    host: &Host<'_, 'a>,
    spec: &mut Value,
) -> ClientAuth<'a> {
    let mut result = ClientAuth::default();
    for (options, is_required) in
        host.ingresses.iter().filter_map(|it| Some((it, it.client_mode()?)))
    {
        let settings = ca(cx, options, "auth-tls-secret").and_then(|(secret, pem)| {
            let mut settings = json!({"mode": "optional", "ca_pem": pem, "crl_pem": cx.secret_text(&secret, "ca.crl")});
            crate::cluster::remove_nulls(&mut settings);
            match cx.memory.rejections.find("", &settings) {
                Some(why) => Err(format!("{secret}: {why}")),
                None if settings["crl_pem"].as_str().is_some_and(has_version_1_crl) => {
                    Err(format!("ca.crl in {secret} has version 1; create it again with crlnumber in openssl.cnf"))
                }
                None if spec["client_auth"] == settings => Ok(settings),
                None if result.is_asked => Err("an older Ingress has another CA".into()),
                None if !host.is_owned_by(options) => Err(host.not_owned()),
                None if !hosts::is_valid(host.name) => Err("auth-tls-secret needs a host name".into()),
                None => Ok(settings),
            }
        });
        match settings {
            Ok(settings) if host.is_owned_by(options) => {
                (spec["client_auth"], result.is_asked) = (settings, true);
                result.rules.extend(guards(options, is_required));
            }
            // It may rely on the owner's setting, but not tighten it.
            Ok(_)
                if host.owners().any(|it| it.client_mode() == Some(true))
                    && options.get("auth-tls-match-cn").is_none() => {}
            other => {
                let why = other.err().unwrap_or_else(|| host.not_owned());
                let why = format!("{why}; its requests for {:?} get 403", host.name);
                cx.refuse(options.id(), Fault("InvalidAuthentication", why));
                result.refused.push(options.id());
                if host.is_owned_by(options) && !result.is_asked {
                    result.is_asked = true;
                    result.rules.push(guard(options, 403, None, respond(403)));
                }
            }
        }
    }
    let is_broken = |it: &&Options<'_>| {
        it.client_mode().is_some() && (it.is_closed || result.refused.contains(&it.id()))
    };
    if let Some(cause) = host.owners().find(|it| it.client_mode().is_some()).filter(is_broken) {
        for other in host.ingresses.iter().filter(|it| it.id() != cause.id()) {
            let why = format!(
                "its requests for {:?} may get 403, because {} has client certificate settings and is refused",
                host.name,
                cause.id()
            );
            cx.refuse(other.id(), Fault("InvalidAuthentication", why));
        }
    }
    result
}

/// A rule for the requests over HTTPS. The others are redirected, except for ACME challenges.
fn guard<'a>(
    options: &Options<'a>,
    variant: usize,
    extra_condition: Option<Value>,
    fields: Value,
) -> Rule<'a> {
    let conditions = vec![json!({"scheme": "https"})];
    Rule { conditions, extra_condition, ..Rule::new(options.id(), [400, variant], fields) }
}

fn guards<'a>(options: &Options<'a>, is_required: bool) -> Vec<Rule<'a>> {
    let pass = |result: &str| {
        let set = json!({"ssl-client-verify": result, "ssl-client-subject-dn": "${client_certificate.subject}", "ssl-client-issuer-dn": "${client_certificate.issuer}"});
        json!({"request_headers": {"remove": ["ssl-client-cert"], "set": set}})
    };
    let page = options.get("auth-tls-error-page").filter(|it| super::annotations::is_fixed_url(it));
    let missing =
        if is_required { page.map_or(respond(403), |it| redirect(it, 302)) } else { pass("NONE") };
    let verified = json!({"client_certificate": {}});
    let mut rules = vec![guard(options, 0, Some(json!({ "not": verified })), missing)];
    rules.extend(options.get("auth-tls-match-cn").map(|pattern| {
        let matches = json!({"client_certificate": {"field": "subject", "regex": pattern}});
        guard(options, 1, Some(json!({ "not": matches })), respond(403))
    }));
    rules.push(guard(options, 2, Some(verified), pass("SUCCESS")));
    rules
}

/// Applies `proxy-ssl-*` to the settings of pools with TLS.
pub(super) fn backend(cx: &mut Context<'_>, options: &mut Options<'_>) -> Result<(), Fault> {
    let mut tls = options.pool["tls"].clone();
    if tls.is_null() {
        return Ok(());
    }
    tls["server_name"] = options.get("proxy-ssl-name").into();
    if options.get("proxy-ssl-verify") == Some("on") {
        let (_, pem) = ca(cx, options, "proxy-ssl-secret").map_err(|why| Fault(INVALID, why))?;
        (tls["verify"], tls["ca_pem"]) = (true.into(), pem.into());
    }
    let secret = object(options, Kind::Secret, "proxy-ssl-secret");
    let has = |key| cx.secret_text(&secret, key).is_some();
    if !secret.name.is_empty() && (has("tls.key") || !has("ca.crt")) {
        let usage = Usage { user: options.id(), part: "backend", hosts: &[] };
        tls["client_certificate"] = cx.certificate(&secret, usage, INVALID)?.into();
    }
    options.pool["tls"] = tls;
    Ok(())
}

fn ca(cx: &Context<'_>, options: &Options<'_>, annotation: &str) -> Result<(Id, String), String> {
    let secret = object(options, Kind::Secret, annotation);
    let pem = cx.secret_text(&secret, "ca.crt").ok_or_else(|| {
        format!("{annotation} must name a Secret in this namespace with the key ca.crt")
    })?;
    Ok((secret, pem))
}
