//! The rules for the paths of Ingresses, with their canaries.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::annotations::{self, Options, flag, get};
use super::{names, tls};
use crate::backends::Backend;
use crate::cluster::Object;
use crate::objects::{Ingress, IngressBackend};
use crate::rules::{Rule, forward, literal, literal_prefix, respond};
use crate::{Context, Fault, Id, Kind, hosts};

/// The `pathType` of a default backend.
const FALLBACK: &str = "";
const ACME_PATH: &str = "/.well-known/acme-challenge";

#[derive(Clone, Copy)]
struct Path<'a> {
    ingress: &'a Object<Ingress>,
    host: &'a str,
    text: &'a str,
    kind: &'a str,
    backend: &'a IngressBackend,
}

impl<'a> Path<'a> {
    fn all(ingress: &'a Object<Ingress>) -> impl Iterator<Item = Self> {
        let rules = &ingress.spec.rules;
        let declared = rules.iter().flat_map(move |rule| {
            rule.http.paths.iter().map(move |it| Self {
                ingress,
                host: &rule.host,
                text: &it.path,
                kind: &it.path_type,
                backend: &it.backend,
            })
        });
        let hosts: BTreeSet<_> =
            rules.iter().map(|it| &it.host[..]).chain(rules.is_empty().then_some("")).collect();
        let fallback = move |host| {
            Some(Self {
                ingress,
                host,
                text: "",
                kind: FALLBACK,
                backend: ingress.spec.default_backend.as_ref()?,
            })
        };
        declared.chain(hosts.into_iter().filter_map(fallback))
    }

    fn key(&self) -> [&'a str; 3] {
        [self.host, self.text, self.kind]
    }
}

/// The rules for ports 80 and 443.
pub(super) fn rules<'a>(
    cx: &mut Context<'a>,
    ingresses: &[&'a Object<Ingress>],
) -> [Vec<Rule<'a>>; 2] {
    let (canaries, mains): (Vec<_>, Vec<_>) =
        ingresses.iter().copied().partition(|it| flag(it, "canary") == Some(true));
    canaries.iter().for_each(|it| drop(annotations::read(cx, it)));
    let mut canaries: BTreeMap<_, _> = canaries
        .into_iter()
        .rev()
        .flat_map(Path::all)
        .map(|it| ((&it.ingress.id.namespace, it.key()), it))
        .collect();
    // As in ingress-nginx, one such Ingress makes all paths of its host ignore the case. Otherwise `/ADMIN` would bypass
    // the access controls of `/admin`.
    let with_regex = mains
        .iter()
        .filter(|it| flag(it, "use-regex") == Some(true) || get(it, "rewrite-target").is_some());
    let regex_hosts: BTreeSet<_> =
        with_regex.flat_map(|it| Path::all(it)).map(|it| it.host).collect();
    let secured = Secured::new(ingresses);
    let closed_hosts = names::restricted(ingresses, |it| {
        get(it, "server-snippet").is_some_and(|it| !it.is_empty())
    });
    let closed = Options { is_closed: true, ..Options::default() };
    let (mut plain, mut secure, mut taken) = (Vec::new(), Vec::new(), BTreeSet::new());
    for ingress in mains {
        let (options, namespace) = (annotations::read(cx, ingress), &ingress.id.namespace);
        for (number, path) in Path::all(ingress).enumerate() {
            if !taken.insert(path.key()) {
                cx.warn(
                    &ingress.id,
                    Fault(
                        "Conflict",
                        format!("an older Ingress rule serves {}{}", path.host, path.text),
                    ),
                );
                continue;
            }
            let mut options = &options;
            if !options.is_closed && closed_hosts.contains(path.host) {
                let why = format!(
                    "the server-snippet of another Ingress may restrict {}, so its requests get 403",
                    path.host
                );
                cx.warn(&ingress.id, Fault("UnsupportedAnnotation", why));
                options = &closed;
            }
            let (conditions, rank) = condition(path, regex_hosts.contains(path.host));
            let base = Rule {
                conditions,
                rank,
                broader_condition: options.may_restrict().then(|| literal_prefix(path.text)),
                ..Rule::new(&ingress.id, [number, 0], Some(path.host), Value::Null)
            };
            let variants = variants(cx, path, options, canaries.remove(&(namespace, path.key())))
                .into_iter()
                .enumerate();
            let rules: Vec<_> = variants
                .map(|(at, (extra_condition, fields))| Rule {
                    number: [number, at],
                    extra_condition,
                    fields,
                    ..base.clone()
                })
                .collect();
            if secured.redirects(path) {
                plain.push(Rule {
                    fields: json!({"action": {"redirect": {"status": 308, "scheme": "https"}}}),
                    ..base
                });
            } else {
                plain.extend(rules.clone());
            }
            secure.extend(rules);
        }
    }
    for path in canaries.into_values() {
        cx.warn(
            &path.ingress.id,
            Fault(
                "NoMainIngress",
                format!("no other Ingress in this namespace serves {}{}", path.host, path.text),
            ),
        );
    }
    names::complete(ingresses, &mut plain);
    names::complete(ingresses, &mut secure);
    [plain, secure]
}

/// The hosts that should be used with HTTPS.
struct Secured<'a> {
    /// With their namespace.
    with_tls: BTreeSet<(&'a str, &'a str)>,
    with_client_auth: BTreeSet<&'a str>,
}

impl<'a> Secured<'a> {
    fn new(ingresses: &[&'a Object<Ingress>]) -> Self {
        let with_tls = ingresses.iter().flat_map(|it| {
            it.spec
                .tls
                .iter()
                .flat_map(|tls| &tls.hosts)
                .map(|host| (&it.id.namespace[..], &host[..]))
        });
        let with_client_auth = names::restricted(ingresses, |it| tls::client_mode(it).is_some());
        Self { with_tls: with_tls.collect(), with_client_auth }
    }

    fn redirects(&self, Path { ingress, host, text, .. }: Path<'_>) -> bool {
        let namespace = &ingress.id.namespace[..];
        let mut wildcards = self.with_tls.range((namespace, "")..(namespace, "+"));
        let has_tls = self.with_tls.contains(&(namespace, host))
            || wildcards.any(|it| hosts::covers(it.1, host));
        !text.starts_with(ACME_PATH)
            && (self.with_client_auth.contains(host)
                || tls::client_mode(ingress).is_some()
                || flag(ingress, "force-ssl-redirect") == Some(true)
                || (has_tls && flag(ingress, "ssl-redirect") != Some(false)))
    }
}

fn condition(Path { text, kind, .. }: Path<'_>, is_regex: bool) -> (Vec<Value>, [usize; 5]) {
    let path = match kind {
        FALLBACK => return (Vec::new(), [0; 5]),
        "Exact" if !is_regex => Some(json!({ "exact": text })),
        _ if text.len() <= 1 => None,
        _ if is_regex => Some(json!({"regex": format!("(?i)^(?:{text})")})),
        _ if kind == "Prefix" || text.ends_with('/') => Some(json!({ "prefix": text })),
        // nginx compares characters, not segments.
        _ => {
            let escape =
                |it: char| "\\.+*?()|[]{}^$".contains(it).then_some('\\').into_iter().chain([it]);
            Some(
                json!({"regex": format!("^{}", text.chars().flat_map(escape).collect::<String>())}),
            )
        }
    };
    (
        path.into_iter().map(|it| json!({ "path": it })).collect(),
        [1 + usize::from(kind == "Exact" && !is_regex), text.len(), 0, 0, 0],
    )
}

/// The rules of one path in order, each with its additional condition.
fn variants(
    cx: &mut Context<'_>,
    path: Path<'_>,
    options: &Options<'_>,
    canary: Option<Path<'_>>,
) -> Vec<(Option<Value>, Value)> {
    // cert-manager can add its solver to an Ingress with access controls, redirects or rewrites.
    let is_solver = path.text.starts_with(ACME_PATH)
        && path.backend.service.name.starts_with("cm-acme-http-solver-");
    let options = if is_solver { &Options::default() } else { options };
    if options.is_closed {
        return vec![(None, respond(403))];
    }
    let mut all: Vec<_> =
        options.denied.iter().map(|it| (Some(it.clone()), respond(403))).collect();
    if let Some(root) =
        get(path.ingress, "app-root").filter(|it| it.starts_with('/') && path.text.len() <= 1)
    {
        all.push((
            Some(json!({"path": {"exact": "/"}})),
            json!({"action": {"redirect": {"path": {"set": literal(root)}}}}),
        ));
    }
    let mut fields = options.fields.clone();
    if let Some(action) = fields.get("action") {
        return [all, vec![(None, json!({ "action": action }))]].concat();
    }
    let Some(main) = pool(cx, path, &path.ingress.id, options) else {
        return [all, vec![(None, respond(503))]].concat();
    };
    if let Some(target) = options.rewrite.filter(|it| *it != path.text && path.kind != FALLBACK) {
        let (target, query) =
            target.split_once('?').map_or((target, None), |it| (it.0, Some(it.1)));
        // nginx appends the request's query, unless the target ends with `?`.
        fields["rewrite"]["query"] = query
            .map(|query| match query.strip_suffix('?') {
                None if query.is_empty() => json!("drop"),
                None => json!({"set": format!("{query}&${{query}}")}),
                Some(query) => json!({ "set": query }),
            })
            .into();
        fields["rewrite"]["path"] =
            json!({"regex": {"pattern": format!("(?i)^(?:{}).*", path.text), "to": target}});
    }
    let mut add = |condition, pools: &[(&String, u32)]| {
        fields["action"] =
            forward(pools.iter().map(|(pool, weight)| ((*pool).clone(), *weight))).into();
        all.push((condition, fields.clone()));
    };
    if let Some((ingress, canary)) = canary
        .and_then(|it| Some((it.ingress, pool(cx, it, &path.ingress.id, options)?)))
        .filter(|it| cx.has_members(&it.1))
    {
        for (condition, is_canary) in canary_conditions(ingress) {
            add(Some(condition), &[(if is_canary { &canary } else { &main }, 1)]);
        }
        let [weight, total] =
            [("canary-weight", 0_u32), ("canary-weight-total", 100)].map(|(name, default)| {
                get(ingress, name).and_then(|it| it.parse().ok()).unwrap_or(default)
            });
        add(None, &[(&main, total.max(1).saturating_sub(weight)), (&canary, weight)]);
    } else {
        add(None, &[(&main, 1)]);
    }
    all
}

/// In order, with whether each selects the canary.
fn canary_conditions(ingress: &Object<Ingress>) -> Vec<(Value, bool)> {
    let custom = [("equals", "canary-by-header-value"), ("regex", "canary-by-header-pattern")];
    let (custom, mut all) = (
        custom.into_iter().find_map(|(test, name)| Some((test, get(ingress, name)?, true))),
        Vec::new(),
    );
    for (kind, custom) in [("header", custom), ("cookie", None)] {
        let Some(name) = get(ingress, &format!("canary-by-{kind}")) else { continue };
        let tests = custom.map_or_else(
            || vec![("equals", "always", true), ("equals", "never", false)],
            |it| vec![it],
        );
        all.extend(tests.into_iter().map(|(test, value, is_canary)| {
            (json!({kind: {"name": name, test: value}}), is_canary)
        }));
    }
    all
}

/// `owner` is the Ingress that `options` come from.
fn pool(cx: &mut Context<'_>, path: Path<'_>, owner: &Id, options: &Options<'_>) -> Option<String> {
    let (variant, spec) = match &options.pool {
        Value::Null => ("http1".to_owned(), json!({"protocol": "http1"})),
        spec => (format!("for-{}", owner.name), spec.clone()),
    };
    backend(cx, owner, path.backend)
        .and_then(|it| cx.pool(it, &variant, spec))
        .map_err(|fault| cx.warn(&path.ingress.id, fault))
        .ok()
}

pub(super) fn backend<'a>(
    cx: &Context<'a>,
    ingress: &Id,
    IngressBackend { service }: &IngressBackend,
) -> Result<Backend<'a>, Fault> {
    let (port, id) = (&service.port, Id::new(Kind::Service, &ingress.namespace, &service.name));
    cx.backend(&id, |it| {
        it.protocol == "TCP" && (it.port == port.number || port.name.as_ref() == Some(&it.name))
    })
}
