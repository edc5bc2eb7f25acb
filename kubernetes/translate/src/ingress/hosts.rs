//! Groups the paths of Ingresses by host, and makes a site of each.
//!
//! Invariant: any namespace can add paths to a host, but only that of its oldest Ingress can restrict all of it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::annotations::Options;
use super::paths::{self, Path};
use super::tls;
use crate::rules::{Rule, literal, respond};
use crate::sites::Site;
use crate::{Context, Fault, hosts};

/// Leaves room within Ballast's limit for the domains of a site.
const ALIAS_MAX_COUNT: usize = 1_000;

/// A host name. The empty one gets the requests for all others.
pub(super) struct Host<'o, 'a> {
    pub(super) name: &'a str,
    pub(super) aliases: Vec<&'a str>,
    /// Oldest first, without canaries. There is at least one.
    pub(super) ingresses: Vec<&'o Options<'a>>,
    /// Oldest first.
    pub(super) paths: Vec<Path<'o, 'a>>,
}

pub(super) type Hosts<'o, 'a> = BTreeMap<&'a str, Host<'o, 'a>>;

impl<'o, 'a> Host<'o, 'a> {
    pub(super) fn is_owned_by(&self, options: &Options<'_>) -> bool {
        self.ingresses[0].id().namespace == options.id().namespace
    }

    /// Why the other namespaces cannot decide for the whole host.
    pub(super) fn not_owned(&self) -> String {
        format!("the host's oldest Ingress, {}, is in another namespace", self.ingresses[0].id())
    }

    /// The Ingresses that may decide for the whole host.
    pub(super) fn owners(&self) -> impl Iterator<Item = &'o Options<'a>> {
        self.ingresses.iter().copied().filter(|it| self.is_owned_by(it))
    }
}

pub(super) fn group<'o, 'a>(cx: &mut Context<'a>, all: &'o [Options<'a>]) -> Hosts<'o, 'a> {
    let (canaries, mains): (Vec<_>, Vec<_>) =
        all.iter().partition(|it| it.flag("canary") == Some(true));
    let canaries = canaries.into_iter().rev().flat_map(Path::all);
    let mut canaries: BTreeMap<_, _> =
        canaries.map(|it| ((&it.options.id().namespace, it.key()), it)).collect();
    let (mut hosts, mut taken) = (Hosts::new(), BTreeSet::new());
    for options in &mains {
        for name in options.hosts() {
            let new =
                || Host { name, aliases: Vec::new(), ingresses: Vec::new(), paths: Vec::new() };
            hosts.entry(name).or_insert_with(new).ingresses.push(options);
        }
        for mut path in Path::all(options) {
            if !taken.insert(path.key()) {
                let why = format!("an older Ingress rule serves {}{}", path.host, path.text);
                cx.warn(options.id(), Fault("Conflict", why));
            } else if let Some(host) = hosts.get_mut(path.host) {
                let canary = canaries.remove(&(&options.id().namespace, path.key()));
                path.canary = canary.map(|it| (it.options, it.backend));
                host.paths.push(path);
            }
        }
    }
    for host in hosts
        .values_mut()
        .filter(|it| !it.name.is_empty() && !it.paths.iter().any(Path::is_fallback))
    {
        host.paths.extend(Path::redirecting(host.ingresses[0], host.name));
    }
    for path in canaries.into_values() {
        let why = format!("no other Ingress in this namespace serves {}{}", path.host, path.text);
        cx.refuse(path.options.id(), Fault("NoMainIngress", why));
    }
    report_left_behind(cx, all, &hosts);
    // A name that has its own rules is never an alias.
    let mut names: BTreeSet<_> = hosts.keys().copied().collect();
    for options in mains {
        let first = options.ingress.spec.rules.first();
        let Some(host) = first.and_then(|it| hosts.get_mut(&it.host[..])) else { continue };
        if !host.is_owned_by(options) && options.aliases().next().is_some() {
            cx.refuse(
                options.id(),
                Fault("Conflict", format!("server-alias is ignored, because {}", host.not_owned())),
            );
            continue;
        }
        let room = ALIAS_MAX_COUNT - host.aliases.len();
        let lost = options
            .aliases()
            .filter(|it| names.contains(it) && *it != host.name && !host.aliases.contains(it));
        lost.for_each(|it| report_taken(cx, options, "server-alias", it));
        host.aliases.extend(options.aliases().filter(|it| names.insert(it)).take(room));
    }
    hosts
}

/// `has_https` says whether the class serves both ports.
pub(super) fn sites<'a>(
    cx: &mut Context<'a>,
    hosts: &Hosts<'_, 'a>,
    certificate: Option<&tls::Standard>,
    has_https: bool,
) -> Vec<Site<'a>> {
    let default = hosts.get("").and_then(|it| it.paths.iter().find(|it| it.is_fallback()));
    let mut sites: Vec<Site<'a>> = Vec::new();
    for host in hosts.values() {
        let mut spec = json!({});
        let secured = tls::site(cx, (host, certificate), &mut spec);
        let access = tls::client_auth(cx, host, &mut spec);
        let redirects = |path: &Path<'_, '_>| {
            path.redirects(secured.contains(&path.options.id().namespace[..]), access.is_asked)
        };
        let redirects_all = has_https && !host.paths.is_empty() && host.paths.iter().all(redirects);
        spec["redirect_to_https"] = redirects_all.into();
        spec["persistence_cookie"] = cookie(cx, host);
        report_unshared(cx, host);
        // The default site comes first, because its name is empty.
        let mut rules = deeper_hosts(host, sites.first().filter(|it| it.hosts[0].is_empty()));
        rules.extend(access.rules.iter().cloned().chain(app_root(host)));
        let redirects = |path: &Path<'_, '_>| !redirects_all && redirects(path);
        rules.extend(paths::rules(cx, host, default, &access.refused, &redirects));
        let hosts =
            [&host.name].into_iter().chain(&host.aliases).map(|it| (*it).to_owned()).collect();
        sites.push(Site { source: host.ingresses[0].id(), hosts, rules, spec });
    }
    let mut names: BTreeSet<_> = sites.iter().flat_map(|it| &it.hosts).cloned().collect();
    for host in hosts.values() {
        for options in &host.ingresses {
            let other = options.www_name(host.name);
            let taken =
                other.as_deref().and_then(|it| hosts.get(it)).filter(|it| !it.is_owned_by(options));
            taken
                .into_iter()
                .for_each(|it| report_taken(cx, options, "from-to-www-redirect", it.name));
            let other = other.filter(|it| names.insert(it.clone()));
            sites.extend(other.map(|name| {
                let fields = json!({"action": {"redirect": {"status": 308, "host": host.name}}});
                let spec = json!({"redirect_to_https": false, "certificates": options.certificates_for(&name)});
                let rules = vec![Rule::new(options.id(), [308, 0], fields)];
                Site { source: options.id(), hosts: vec![name], rules, spec }
            }));
        }
    }
    sites
}

/// Reports a host whose other paths are still in another class of the same namespace. A wider path may serve them
/// without their access controls.
fn report_left_behind(cx: &mut Context<'_>, all: &[Options<'_>], hosts: &Hosts<'_, '_>) {
    let own: BTreeSet<_> = all.iter().map(Options::id).collect();
    for other in cx.cluster.ingresses.values().filter(|it| !own.contains(&it.id)) {
        let other = Options::new(other);
        for path in Path::all(&other).filter(|it| !it.host.is_empty() && !it.is_acme()) {
            let paths = hosts.get(path.host).map(|it| &it.paths[..]).unwrap_or_default();
            let mut near =
                paths.iter().filter(|it| it.options.id().namespace == other.id().namespace);
            let wider = near
                .find(|it| path.text.starts_with(it.text))
                .filter(|_| paths.iter().all(|it| it.text != path.text));
            if let Some(wider) = wider {
                let why = format!(
                    "it also serves {}{} without the annotations of {}, which has another class; move them together",
                    path.host,
                    path.text,
                    other.id()
                );
                cx.warn(wider.options.id(), Fault("Conflict", why));
            }
        }
    }
}

fn report_taken(cx: &mut Context<'_>, options: &Options<'_>, annotation: &str, name: &str) {
    let why =
        format!("{annotation} does not apply to {name}, because another Ingress serves that name");
    cx.refuse(options.id(), Fault("Conflict", why));
}

/// Reports the annotations that ingress-nginx also applies to the other Ingresses of a Service or a host.
fn report_unshared(cx: &mut Context<'_>, host: &Host<'_, '_>) {
    for annotation in ["affinity", "upstream-hash-by", "proxy-ssl-secret"] {
        let is_tls = annotation == "proxy-ssl-secret";
        let key = |it: &Path<'_, '_>| {
            (!is_tls).then(|| (it.options.id().namespace.clone(), it.backend.service.name.clone()))
        };
        let (with, without): (Vec<&Path<'_, '_>>, Vec<_>) =
            host.paths.iter().partition(|it| it.options.get(annotation).is_some());
        let sources: BTreeMap<_, _> =
            with.into_iter().map(|it| (key(it), it.options.id())).collect();
        for path in without.into_iter().filter(|it| !is_tls || !it.options.pool["tls"].is_null()) {
            if let Some(source) = sources.get(&key(path)) {
                let why = format!(
                    "unlike in ingress-nginx, the {annotation} of {source} does not apply here; copy its annotations"
                );
                cx.warn(path.options.id(), Fault("UnsupportedAnnotation", why));
            }
        }
    }
}

/// The attributes of session cookies, which are the same for a whole host.
fn cookie(cx: &mut Context<'_>, host: &Host<'_, '_>) -> serde_json::Value {
    let users = || host.ingresses.iter().filter(|it| it.get("affinity") == Some("cookie"));
    let Some(chosen) = users().min_by_key(|it| (!host.is_owned_by(it), it.cookie.is_null())) else {
        return json!(null);
    };
    for other in users().filter(|it| it.cookie != chosen.cookie) {
        let why = format!(
            "its session cookie for {:?} gets the attributes of {}",
            host.name,
            chosen.id()
        );
        cx.warn(other.id(), Fault("Conflict", why));
    }
    chosen.cookie.clone()
}

/// A wildcard of an Ingress stands for one label, but a site's for any number. Names with more get the default site's rules.
fn deeper_hosts<'a>(host: &Host<'_, 'a>, default: Option<&Site<'a>>) -> Vec<Rule<'a>> {
    let Some(suffix) = host.name.strip_prefix('*').filter(|_| hosts::is_valid(host.name)) else {
        return Vec::new();
    };
    let (id, pattern) =
        (host.ingresses[0].id(), format!(r"^(.+)\.[^.]+{}$", suffix.replace('.', r"\.")));
    let variable =
        json!({"variables": [{"name": "extra-labels", "value": "${host}", "extract": pattern}]});
    let rules = default.into_iter().flat_map(|it| it.rules.iter().cloned());
    let rules = rules.chain([Rule::new(id, [404, 1], respond(404))]).map(|mut rule| {
        let is_deeper = json!({"variable": {"name": "extra-labels"}});
        rule.broader_condition = Some(is_deeper.clone());
        rule.conditions.push(is_deeper);
        rule
    });
    [Rule::new(id, [404, 0], variable)].into_iter().chain(rules).collect()
}

fn app_root<'a>(host: &Host<'_, 'a>) -> Option<Rule<'a>> {
    let at_root = host.paths.iter().filter(|it| it.text.len() <= 1).map(|it| it.options);
    let mut candidates = at_root.chain(host.owners()).filter(|it| !it.is_closed);
    candidates.find_map(|options| {
        let root = options.get("app-root").filter(|it| super::annotations::is_local_url(it))?;
        let mut rule = Rule::new(options.id(), [302, 0], redirect(root, 302));
        rule.conditions.push(json!({"path": {"exact": "/"}}));
        Some(rule)
    })
}

/// The fields of a rule that redirects to a fixed URL, which can have a query and a fragment.
pub(super) fn redirect(url: &str, status: u16) -> serde_json::Value {
    let mut fields = respond(status);
    fields["response_headers"]["set"]["Location"] = literal(url).into();
    fields
}
