//! Which path of a host gets a request.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::LazyLock;

use ballast_import::for_encoded_path;
use ballast_model::spec::policy::syntax::Regex;
use serde_json::{Value, json};

use super::annotations::Options;
use super::hosts::Host;
use super::{forwarding, snippets};
use crate::objects::IngressBackend;
use crate::rules::{Rule, literal_prefix, literal_start, respond};
use crate::{Context, Fault, Id};

/// The `pathType` of a default backend.
const FALLBACK: &str = "";
const ACME_PATH: &str = "/.well-known/acme-challenge";

#[derive(Clone, Copy)]
pub(super) struct Path<'o, 'a> {
    pub(super) options: &'o Options<'a>,
    /// Its position in the Ingress.
    pub(super) number: usize,
    pub(super) host: &'a str,
    pub(super) text: &'a str,
    kind: &'a str,
    pub(super) backend: &'a IngressBackend,
    pub(super) canary: Option<(&'o Options<'a>, &'a IngressBackend)>,
}

/// How a path is compared.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Test<'a> {
    Any,
    Exact(&'a str),
    /// Whole segments.
    Prefix(&'a str),
    /// Characters, as nginx compares them.
    Start(&'a str),
    /// From the start, ignoring case.
    Regex(&'a str),
}

/// A path, ready to become rules.
#[derive(Clone, Copy)]
pub(super) struct Location<'o, 'a> {
    pub(super) path: Path<'o, 'a>,
    pub(super) test: Test<'a>,
    /// Whether plain HTTP requests are redirected to HTTPS.
    pub(super) redirects: bool,
    /// The response to all its requests, if it cannot be served.
    pub(super) failure: Option<u16>,
}

impl<'o, 'a> Path<'o, 'a> {
    pub(super) fn all(options: &'o Options<'a>) -> impl Iterator<Item = Self> {
        let spec = &options.ingress.spec;
        let declared = spec.rules.iter().flat_map(|rule| {
            rule.http
                .paths
                .iter()
                .map(|it| (&rule.host[..], &it.path[..], &it.path_type[..], &it.backend))
        });
        let fallbacks = options.hosts().into_iter();
        let fallbacks =
            fallbacks.filter_map(|host| Some((host, "", FALLBACK, spec.default_backend.as_ref()?)));
        declared.chain(fallbacks).enumerate().map(move |(number, (host, text, kind, backend))| {
            Self { options, number, host, text, kind, backend, canary: None }
        })
    }

    /// As in ingress-nginx, the redirect of a host's oldest Ingress also applies to the paths that no rule serves.
    pub(super) fn redirecting(options: &'o Options<'a>, host: &'a str) -> Option<Self> {
        static UNUSED: LazyLock<IngressBackend> = LazyLock::new(IngressBackend::default);
        let redirects = !options.fields["action"].is_null()
            || options.statements.last().is_some_and(|it| it.word(0) == "return");
        options
            .get("permanent-redirect")
            .or(options.get("temporal-redirect"))
            .filter(|_| redirects)?;
        let number = Self::all(options).count();
        Some(Self {
            options,
            number,
            host,
            text: "",
            kind: FALLBACK,
            backend: &UNUSED,
            canary: None,
        })
    }

    pub(super) fn key(&self) -> [&'a str; 3] {
        [self.host, self.text, self.kind]
    }

    pub(super) fn is_fallback(&self) -> bool {
        self.kind == FALLBACK
    }

    /// Whether it is for ACME challenges, which need no password and no HTTPS.
    pub(super) fn is_acme(&self) -> bool {
        self.text.starts_with(ACME_PATH) && !self.text.contains('|')
    }

    /// cert-manager can add its solver to an Ingress with access controls, redirects or rewrites. None of them apply.
    pub(super) fn is_solver(&self) -> bool {
        self.is_acme() && self.backend.service.name.starts_with("cm-acme-http-solver-")
    }

    /// Whether plain HTTP requests are redirected to HTTPS.
    pub(super) fn redirects(&self, has_certificate: bool, has_client_auth: bool) -> bool {
        !self.is_acme()
            && (has_client_auth
                || self.options.flag("force-ssl-redirect") == Some(true)
                || (has_certificate && self.options.flag("ssl-redirect") != Some(false)))
    }

    fn test(&self, is_regex: bool) -> Test<'a> {
        match self.kind {
            FALLBACK => Test::Any,
            "Exact" if !is_regex => Test::Exact(self.text),
            _ if self.text.len() <= 1 => Test::Any,
            _ if is_regex => Test::Regex(self.text),
            "Prefix" => Test::Prefix(self.text),
            _ => Test::Start(self.text),
        }
    }
}

impl Test<'_> {
    fn condition(self) -> Option<Value> {
        let is_plain = |text: &str| {
            text.bytes().all(|it| it.is_ascii_alphanumeric() || b"/-._~".contains(&it))
        };
        // nginx compares the decoded path, and Ballast keeps some characters encoded.
        let literal = |text: &str, end: &str| {
            let escape =
                |it: char| "\\.+*?()|[]{}^$".contains(it).then_some('\\').into_iter().chain([it]);
            let escaped: String = text.chars().flat_map(escape).collect();
            json!({"regex": format!("^{}{end}", for_encoded_path(&escaped))})
        };
        let path = match self {
            Self::Any => return None,
            Self::Exact(text) if is_plain(text) => json!({ "exact": text }),
            Self::Exact(text) => literal(text, "$"),
            Self::Prefix(text) if is_plain(text) => json!({ "prefix": text }),
            Self::Prefix(text) => literal(text.trim_end_matches('/'), "(?:/|$)"),
            Self::Start(text) => literal(text, ""),
            Self::Regex(text) => json!({"regex": format!("(?i)^(?:{})", for_encoded_path(text))}),
        };
        Some(json!({ "path": path }))
    }
}

/// The rules for the paths of a host. Requests that match none go to `default`, the class's default backend, and not to
/// the paths of a wider host. The Ingresses in `refused` respond with 403.
pub(super) fn rules<'o, 'a>(
    cx: &mut Context<'a>,
    host: &Host<'o, 'a>,
    default: Option<&Path<'o, 'a>>,
    refused: &[&Id],
    redirects: &dyn Fn(&Path<'_, '_>) -> bool,
) -> Vec<Rule<'a>> {
    // As in ingress-nginx, one such Ingress makes all paths of its host ignore the case. Otherwise `/ADMIN` would bypass
    // the access controls of `/admin`. It would also widen the open paths of other namespaces, so they are left alone.
    let ingresses = host.ingresses.iter();
    let with_regex = ingresses
        .filter(|it| it.flag("use-regex") == Some(true) || it.get("rewrite-target").is_some());
    let namespaces: HashSet<_> = with_regex.map(|it| &it.id().namespace).collect();
    let mut locations = Vec::new();
    for path in host.paths.iter().chain(default.filter(|_| !host.name.is_empty())) {
        let is_regex = namespaces.contains(&path.options.id().namespace);
        if !is_regex && !namespaces.is_empty() && path.text.contains(['(', '*', '[', '|', '\\']) {
            let why = format!(
                "the path {} is not a regular expression, because its namespace does not set use-regex",
                path.text
            );
            cx.warn(path.options.id(), Fault("Conflict", why));
        }
        let is_closed = path.options.is_closed || refused.contains(&path.options.id());
        let failure = (is_closed && !path.is_solver()).then_some(403);
        locations.push(Location {
            path: *path,
            test: path.test(is_regex),
            redirects: redirects(path),
            failure,
        });
    }
    drop_unsupported(cx, host, &mut locations);
    // nginx redirects `/a` to `/a/`, unless it is a path of its own.
    let texts: HashSet<_> = locations.iter().map(|it| it.path.text).collect();
    for location in &mut locations {
        if let Test::Start(text) = location.test
            && text.strip_suffix('/').is_some_and(|it| !texts.contains(it))
        {
            location.test = Test::Prefix(text);
        }
    }
    locations.sort_by_key(|it| {
        // In nginx, a Prefix is the exact path and the path with a slash.
        let length = match it.test {
            Test::Prefix(text) => text.trim_end_matches('/').len() + 1,
            _ => it.path.text.len(),
        };
        (it.path.is_fallback(), !matches!(it.test, Test::Exact(_)), Reverse(length))
    });
    report_duplicates(cx, &locations);
    if let Some(last) = locations.iter().position(|it| it.test == Test::Any) {
        locations.truncate(last + 1);
    }
    if let Some(rules) = snippets::rules(cx, host, &mut locations) {
        return rules;
    }
    let mut rules = Vec::new();
    for location in &locations {
        let Path { options, number, text, .. } = location.path;
        let mut base = Rule::new(options.id(), [number, 0], rewrite(location));
        base.conditions.extend(location.test.condition());
        base.broader_condition = options.may_restrict().then(|| literal_prefix(text));
        match location.failure {
            Some(status) => rules.push(Rule { fields: respond(status), ..base }),
            None => rules.extend(forwarding::rules(cx, location, &base)),
        }
    }
    rules
}

/// Reports paths that lose requests to one of another Ingress that differs only in its type or in a final slash.
fn report_duplicates(cx: &mut Context<'_>, locations: &[Location<'_, '_>]) {
    let (mut first, mut prefixes) = (HashMap::new(), HashMap::new());
    for Location { path, test, .. } in locations.iter().filter(|it| !it.path.is_fallback()) {
        let (id, bare) = (path.options.id(), path.text.trim_end_matches('/'));
        let key = match *test {
            Test::Prefix(_) => Test::Prefix(bare),
            other => other,
        };
        let winner = *first.entry(key).or_insert(id);
        let partial = match test {
            Test::Prefix(_) => Some(*prefixes.entry(bare).or_insert(id)),
            Test::Start(text) if text.ends_with('/') => {
                let earlier = *prefixes.entry(bare).or_insert(id);
                first.contains_key(&Test::Prefix(bare)).then_some(earlier)
            }
            Test::Start(_) => first.get(&Test::Prefix(bare)).copied(),
            _ => None,
        };
        if let Some(other) = [Some(winner), partial].into_iter().flatten().find(|it| *it != id) {
            cx.refuse(id, Fault("Conflict", format!("{other} serves {}{}", path.host, path.text)));
        }
    }
}

/// Skips the paths whose regular expression Ballast does not support. If one may restrict access, its requests must not
/// reach a more open path. They get 500, as far as that affects no other namespace's host.
fn drop_unsupported(
    cx: &mut Context<'_>,
    host: &Host<'_, '_>,
    locations: &mut Vec<Location<'_, '_>>,
) {
    let error = |it: &Location<'_, '_>| match it.test {
        Test::Regex(text) => Regex::parse(&for_encoded_path(text)).err(),
        _ => None,
    };
    let unsupported: Vec<_> = locations.extract_if(.., |it| error(it).is_some()).collect();
    for (location, why) in unsupported.into_iter().filter_map(|it| Some((it, error(&it)?))) {
        let Path { options, text, .. } = location.path;
        let start = literal_start(text);
        let outcome = if !options.may_restrict() {
            "the path is skipped"
        } else if host.is_owned_by(options) {
            locations.push(Location { test: Test::Regex(start), failure: Some(500), ..location });
            "its whole path prefix responds with 500, because it may restrict access"
        } else {
            let own = locations
                .iter_mut()
                .filter(|it| it.path.options.id().namespace == options.id().namespace);
            for other in own {
                let mut pairs = literal_start(other.path.text).bytes().zip(start.bytes());
                if pairs.all(|(a, b)| a.eq_ignore_ascii_case(&b)) {
                    other.failure = Some(500);
                }
            }
            "the path is skipped, and the paths of this namespace that overlap it respond with 500"
        };
        cx.refuse(
            options.id(),
            Fault("UnsupportedValue", format!("the path {text} {why}; {outcome}")),
        );
    }
}

/// The fields for `rewrite-target`.
fn rewrite(Location { path, .. }: &Location<'_, '_>) -> Value {
    let Some(target) = target(path) else { return json!({}) };
    // In nginx, a group that the path does not have is empty.
    let count = Regex::parse(&for_encoded_path(path.text)).map_or(1, |it| it.group_count);
    let target =
        (count..=9).fold(target.to_owned(), |target, it| target.replace(&format!("${it}"), ""));
    let (to, query) = target.split_once('?').map_or((&target[..], None), |it| (it.0, Some(it.1)));
    // nginx appends the request's query, unless the target ends with `?`.
    let query = query.map(|query| match query.strip_suffix('?') {
        None if query.is_empty() => json!("drop"),
        None => json!({"set": format!("{query}&${{query}}")}),
        Some(query) => json!({ "set": query }),
    });
    let (pattern, to) = (
        format!("(?i)^(?:{}).*", for_encoded_path(path.text)),
        if to.is_empty() { "/" } else { to },
    );
    json!({"rewrite": {"query": query, "path": {"regex": {"pattern": pattern, "to": to}}}})
}

/// The `rewrite-target` that applies to a path.
pub(super) fn target<'a>(path: &Path<'_, 'a>) -> Option<&'a str> {
    let target = path.options.get("rewrite-target").filter(|it| !it.is_empty() && *it != path.text);
    target.filter(|_| !path.is_fallback() && !path.is_solver())
}
