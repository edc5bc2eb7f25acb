//! Hosts with snippets. Their paths become the locations of an nginx `server` block, which the importer converts.
//!
//! Invariant: every route that forwards a request gets the access controls of the path's Ingress, however the snippets
//! have rewritten the request.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;

use ballast_import::snippet::{self, Conversion, Finding, Statement};
use ballast_model::limits::POLICY_REGEX_TOTAL_MAX_COST;
use serde_json::{Value, json};

use super::annotations::Options;
use super::forwarding;
use super::hosts::Host;
use super::paths::{self, Location, Test};
use crate::rules::Rule;
use crate::shares::{self, regex_cost};
use crate::{Context, Fault};

/// The size of a conversion's regular expressions, and the conversion.
type Converted = Rc<Result<(usize, Conversion), Finding>>;

/// Conversions by their `server` block, so that an unrelated change does not repeat them. The flag marks those in use.
#[derive(Debug, Default)]
pub struct Conversions(RefCell<HashMap<Vec<Statement>, (Converted, bool)>>);

impl Conversions {
    /// Forgets those that no translation has used since the last call.
    pub fn remove_unused(&mut self) {
        self.0.get_mut().retain(|_, it| std::mem::take(&mut it.1));
    }

    fn get(&self, server: Vec<Statement>) -> Converted {
        let mut known = self.0.borrow_mut();
        let (converted, is_used) = known.entry(server).or_insert_with_key(|server| {
            let cost = |it: &Conversion| it.routes.iter().map(|it| regex_cost(&it.fields)).sum();
            (Rc::new(for_both_schemes(server).map(|it| (cost(&it), it))), true)
        });
        *is_used = true;
        Rc::clone(converted)
    }
}

fn for_both_schemes(server: &[Statement]) -> Result<Conversion, Finding> {
    let (plain, mut both) = (snippet::convert(server, false)?, snippet::convert(server, true)?);
    if plain.routes != both.routes {
        let lists = [("https", std::mem::take(&mut both.routes)), ("http", plain.routes)];
        for (scheme, mut route) in
            lists.into_iter().flat_map(|(it, list)| list.into_iter().map(move |route| (it, route)))
        {
            let all =
                conditions(&mut route.fields).into_iter().chain([json!({ "scheme": scheme })]);
            route.fields["when"] = json!({"all": all.collect::<Value>()});
            both.routes.push(route);
        }
    }
    both.differences.extend(plain.differences);
    Ok(both)
}

/// Removes the conditions of a route.
fn conditions(fields: &mut Value) -> Vec<Value> {
    let mut when = fields["when"].take();
    match when.get_mut("all") {
        Some(Value::Array(all)) => std::mem::take(all),
        _ => (!when.is_null()).then_some(when).into_iter().collect(),
    }
}

/// The rules of a host, if it has snippets that can be converted. The locations of the other snippets get a `failure`.
pub(super) fn rules<'a>(
    cx: &mut Context<'a>,
    host: &Host<'_, 'a>,
    locations: &mut [Location<'_, 'a>],
) -> Option<Vec<Rule<'a>>> {
    let mut owner = server_snippet(cx, host, locations);
    if host.ingresses.len() > 1 && (owner.is_some() || locations.iter().any(has_statements)) {
        close_unfit(cx, host, owner, locations);
    }
    loop {
        if owner.is_none() && !locations.iter().any(has_statements) {
            return None;
        }
        let converted = cx.memory.conversions.get(server(host, owner, locations));
        let Finding { author, text } = match &*converted {
            Ok((_, conversion)) => {
                report_address_lists(cx, owner, locations);
                return Some(to_rules(cx, host, locations, conversion));
            }
            Err(finding) => finding,
        };
        let why = format!("a snippet is not supported: {text}");
        let is_culprit =
            |it: &&mut Location<'_, '_>| has_statements(it) && it.path.options.author == *author;
        if locations.iter_mut().any(|it| is_culprit(&it)) {
            close(cx, locations.iter_mut().filter(|it| it.path.options.author == *author), &why);
        } else if owner.take().is_some() {
            close(cx, locations.iter_mut(), &why);
        } else {
            close(cx, locations.iter_mut().filter(|it| has_statements(it)), &why);
        }
    }
}

fn has_statements(location: &Location<'_, '_>) -> bool {
    location.failure.is_none() && location.path.options.needs_nginx()
}

/// Converts each location separately, and closes those of the Ingresses that fail or exceed the host's limit. In the
/// conversion of the whole host, their rules could not be taken out without affecting the other Ingresses.
fn close_unfit(
    cx: &mut Context<'_>,
    host: &Host<'_, '_>,
    owner: Option<&Options<'_>>,
    locations: &mut [Location<'_, '_>],
) {
    let conversions = &cx.memory.conversions;
    let Ok((shared, _)) = *conversions.get(server(host, owner, &[])) else { return };
    let (mut unfit, mut costs) = (HashMap::new(), Vec::new());
    for location in
        locations.iter().filter(|it| has_statements(it) || matches!(it.test, Test::Regex(_)))
    {
        let (id, own) = (location.path.options.id(), &location.path.options.author);
        match &*conversions.get(server(host, owner, &[*location])) {
            Ok((cost, _)) => {
                costs.push(([&id.namespace[..], &id.name], cost.saturating_sub(shared), id));
            }
            Err(Finding { author, text })
                if has_statements(location) && (author == own || author.is_empty()) =>
            {
                unfit.insert(id, format!("a snippet is not supported: {text}"));
            }
            Err(_) => {}
        }
    }
    if let Some(room) = POLICY_REGEX_TOTAL_MAX_COST.checked_sub(shared) {
        let why = "a regular expression is too large, alone or together with the host's others";
        unfit.extend(
            shares::excess(costs.into_iter(), room, 0).into_iter().map(|id| (id, why.to_owned())),
        );
    }
    for location in locations {
        if let Some(why) = unfit.get(location.path.options.id()) {
            close(cx, std::iter::once(location), why);
        }
    }
}

/// nginx combines `allow` and `deny` with the annotations in one list. Here they are separate, and can only refuse more.
fn report_address_lists(
    cx: &mut Context<'_>,
    owner: Option<&Options<'_>>,
    locations: &[Location<'_, '_>],
) {
    let inherited = owner.and_then(|it| it.server_snippet.as_deref()).unwrap_or_default();
    for options in
        locations.iter().map(|it| it.path.options).filter(|it| it.overrides_address_lists())
    {
        if inherited.iter().chain(&options.statements).any(|it| it.word(0) == "deny") {
            let why = "clients must pass both the snippet's deny rules and the annotations, unlike in nginx; \
                move the addresses to allowlist-source-range";
            cx.refuse(options.id(), Fault("UnsupportedAnnotation", why.into()));
        }
    }
}

fn close<'l, 'o: 'l, 'a: 'o>(
    cx: &mut Context<'_>,
    locations: impl Iterator<Item = &'l mut Location<'o, 'a>>,
    why: &str,
) {
    for location in locations.filter(|it| it.failure.is_none() && !it.path.is_solver()) {
        location.failure = Some(403);
        let why = format!(
            "{why}; it may restrict access, so the requests for {:?} get 403",
            location.path.host
        );
        cx.refuse(location.path.options.id(), Fault("UnsupportedAnnotation", why));
    }
}

/// The Ingress whose `server-snippet` applies. As in ingress-nginx, that is the oldest one.
fn server_snippet<'o, 'a>(
    cx: &mut Context<'_>,
    host: &Host<'o, 'a>,
    locations: &mut [Location<'_, '_>],
) -> Option<&'o Options<'a>> {
    let text = |it: &Options<'a>| it.get("server-snippet").filter(|it| !it.is_empty());
    let owner = host.owners().find(|it| text(it).is_some());
    for other in
        host.ingresses.iter().filter(|it| text(it).is_some() && text(it) != owner.and_then(text))
    {
        if host.is_owned_by(other) {
            let why = format!(
                "server-snippet is ignored, because an older Ingress has one for {:?}",
                host.name
            );
            cx.warn(other.id(), Fault("Conflict", why));
        } else {
            let why = &format!("server-snippet is not applied, because {}", host.not_owned());
            close(cx, locations.iter_mut().filter(|it| it.path.options.id() == other.id()), why);
        }
    }
    if let Some(owner) = owner.filter(|it| it.server_snippet.is_none()) {
        close(
            cx,
            locations.iter_mut(),
            &format!("the server-snippet of {} is not supported", owner.id()),
        );
        return None;
    }
    owner
}

fn server(
    host: &Host<'_, '_>,
    owner: Option<&Options<'_>>,
    locations: &[Location<'_, '_>],
) -> Vec<Statement> {
    let author = &host.ingresses[0].author;
    let mut server = vec![Statement::new(author, &["server_name", host.name])];
    for words in [
        ["set", "$req_id", "$request_id"],
        ["set", "$best_http_host", "$http_host"],
        ["set", "$pass_access_scheme", "$scheme"],
        ["set", "$pass_port", "$server_port"],
        ["set", "$literal_dollar", "$"],
    ] {
        server.push(Statement::new(author, &words));
    }
    server.extend(owner.into_iter().flat_map(|it| it.server_snippet.iter().flatten().cloned()));
    let mut seen = BTreeSet::new();
    for (index, location) in locations.iter().enumerate() {
        let selectors = match location.test {
            Test::Any => vec![vec!["/".to_owned()]],
            Test::Exact(text) => vec![vec!["=".to_owned(), text.to_owned()]],
            Test::Prefix(text) => {
                let bare = text.trim_end_matches('/');
                vec![vec!["=".to_owned(), bare.to_owned()], vec![format!("{bare}/")]]
            }
            Test::Start(text) => vec![vec![text.to_owned()]],
            Test::Regex(text) => vec![vec!["~*".to_owned(), format!("^{text}")]],
        };
        for (at, selector) in
            selectors.into_iter().enumerate().filter(|it| seen.insert(it.1.clone()))
        {
            let (author, words) = (
                Rc::clone(&location.path.options.author),
                [vec!["location".to_owned()], selector].concat(),
            );
            server.push(Statement { author, words, block: Some(block(location, 2 * index + at)) });
        }
    }
    server
}

/// The statements in a location, in the order of ingress-nginx's template.
fn block(Location { path, failure, .. }: &Location<'_, '_>, backend: usize) -> Vec<Statement> {
    let (options, service) = (path.options, &path.backend.service);
    let statement = |words: &[&str]| Statement::new(&options.author, words);
    if let Some(status) = failure {
        return vec![statement(&["return", &status.to_string()])];
    }
    let own = if path.is_solver() { &[][..] } else { &options.statements };
    let mut block = Vec::new();
    let port = service.port.name.clone().unwrap_or_else(|| service.port.number.to_string());
    let variables = [
        ("$namespace", &options.id().namespace),
        ("$ingress_name", &options.id().name),
        ("$service_name", &service.name),
        ("$service_port", &port),
    ];
    block.extend(variables.map(|(name, value)| statement(&["set", name, value])));
    let sets_host = |it: &Statement| {
        it.word(0).ends_with("_set_header") && it.word(1).eq_ignore_ascii_case("host")
    };
    if !own.iter().any(sets_host) {
        block.push(statement(&["proxy_set_header", "Host", "$http_host"]));
    }
    block.extend_from_slice(own);
    if let Some(target) = paths::target(path) {
        block.push(statement(&["rewrite", &format!("(?i)^{}", path.text), target, "break"]));
    }
    block.push(Statement::forward(&options.author, backend));
    block
}

fn to_rules<'a>(
    cx: &mut Context<'a>,
    host: &Host<'_, 'a>,
    locations: &[Location<'_, 'a>],
    conversion: &Conversion,
) -> Vec<Rule<'a>> {
    let source = |author: &Rc<str>| {
        let mut all =
            host.ingresses.iter().copied().chain(locations.iter().map(|it| it.path.options));
        all.find(|it| it.author == *author).unwrap_or(host.ingresses[0]).id()
    };
    for Finding { author, text } in &conversion.differences {
        cx.warn(
            source(author),
            Fault("UnsupportedAnnotation", format!("an annotation differs from nginx: {text}")),
        );
    }
    let mut rules = Vec::new();
    for route in &conversion.routes {
        let (mut fields, location) =
            (route.fields.clone(), route.backend.and_then(|it| locations.get(it / 2)));
        let (conditions, id) = (conditions(&mut fields), source(&route.author));
        let (id, number) = location.map_or((id, 0), |it| (it.path.options.id(), it.path.number));
        // Later rules rely on the requests that earlier ones take.
        let broader_condition = Some(json!({"path": {"prefix": "/"}}));
        let base = Rule { conditions, broader_condition, ..Rule::new(id, [number, 0], fields) };
        match location {
            Some(location) => rules.extend(forwarding::rules(cx, location, &base)),
            None => rules.push(base),
        }
    }
    rules
}
