//! Which path of a host gets a request.

use std::cmp::Reverse;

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
#[derive(Clone, Copy, PartialEq)]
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
        let path = match self {
            Self::Any => return None,
            Self::Exact(text) => json!({ "exact": text }),
            Self::Prefix(text) => json!({ "prefix": text }),
            Self::Start(text) if text.ends_with('/') => json!({ "prefix": text }),
            Self::Start(text) => {
                let escape = |it: char| {
                    "\\.+*?()|[]{}^$".contains(it).then_some('\\').into_iter().chain([it])
                };
                json!({"regex": format!("^{}", text.chars().flat_map(escape).collect::<String>())})
            }
            Self::Regex(text) => json!({"regex": format!("(?i)^(?:{text})")}),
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
    // the access controls of `/admin`.
    let mut ingresses = host.ingresses.iter();
    let is_regex = ingresses
        .any(|it| it.flag("use-regex") == Some(true) || it.get("rewrite-target").is_some());
    let mut locations = Vec::new();
    for path in host.paths.iter().chain(default.filter(|_| !host.name.is_empty())) {
        let is_closed = path.options.is_closed || refused.contains(&path.options.id());
        let failure = (is_closed && !path.is_solver()).then_some(403);
        let location = Location {
            path: *path,
            test: path.test(is_regex),
            redirects: redirects(path),
            failure,
        };
        locations.extend(with_supported_regex(cx, location));
    }
    locations.sort_by_key(|it| {
        (it.path.is_fallback(), !matches!(it.test, Test::Exact(_)), Reverse(it.path.text.len()))
    });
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

/// Skips a path whose regular expression Ballast does not support. If it restricts access, its literal start gets 500.
fn with_supported_regex<'o, 'a>(
    cx: &mut Context<'_>,
    location: Location<'o, 'a>,
) -> Option<Location<'o, 'a>> {
    let Test::Regex(text) = location.test else { return Some(location) };
    let Err(why) = Regex::parse(text) else { return Some(location) };
    let restricts = location.path.options.may_restrict();
    let outcome = match restricts {
        true => "its whole path prefix responds with 500, because it may restrict access",
        false => "the path is skipped",
    };
    cx.refuse(
        location.path.options.id(),
        Fault("UnsupportedValue", format!("the path {text} {why}; {outcome}")),
    );
    restricts.then(|| Location {
        test: Test::Regex(literal_start(text)),
        failure: Some(500),
        ..location
    })
}

/// The fields for `rewrite-target`.
fn rewrite(Location { path, .. }: &Location<'_, '_>) -> Value {
    let Some(target) = target(path) else { return json!({}) };
    // In nginx, a group that the path does not have is empty.
    let count = Regex::parse(path.text).map_or(1, |it| it.group_count);
    let target =
        (count..=9).fold(target.to_owned(), |target, it| target.replace(&format!("${it}"), ""));
    let (to, query) = target.split_once('?').map_or((&target[..], None), |it| (it.0, Some(it.1)));
    // nginx appends the request's query, unless the target ends with `?`.
    let query = query.map(|query| match query.strip_suffix('?') {
        None if query.is_empty() => json!("drop"),
        None => json!({"set": format!("{query}&${{query}}")}),
        Some(query) => json!({ "set": query }),
    });
    let (pattern, to) = (format!("(?i)^(?:{}).*", path.text), if to.is_empty() { "/" } else { to });
    json!({"rewrite": {"query": query, "path": {"regex": {"pattern": pattern, "to": to}}}})
}

/// The `rewrite-target` that applies to a path.
pub(super) fn target<'a>(path: &Path<'_, 'a>) -> Option<&'a str> {
    let target = path.options.get("rewrite-target").filter(|it| !it.is_empty() && *it != path.text);
    target.filter(|_| !path.is_fallback() && !path.is_solver())
}
