//! Finds the location of a request, in nginx's order of precedence.
//!
//! The order is: exact locations; the longest prefix if it has `^~`; regular expressions, nested ones first; the
//! longest prefix. Every location ends in a rule with a final action, so a later one gets only what earlier ones leave.

use std::cmp::Reverse;
use std::rc::Rc;

use serde_json::{Value, json};

use super::fallback::Lookup;
use super::listen::Server;
use super::pcre::Pcre;
use super::variables::set_captures;
use super::{Config, Scope, access, client, headers, script, settings};
use crate::context::{Context, Id};
use crate::directive::Directive;
use crate::note::Converted;

use crate::policy::{Cond, Expr, Pattern, Request, Rules, Step, has_parameters, on_sent_path};

/// Internal redirects that are followed. Each multiplies the rules.
pub(super) const REDIRECT_MAX_COUNT: usize = 3;

/// The requests that are in one block.
#[derive(Clone)]
pub(super) struct Pass<'p, 'a> {
    pub(super) config: &'p Config<'a>,
    pub(super) server: &'p Server<'a>,
    pub(super) scope: Scope<'a>,
    pub(super) request: Request,
    pub(super) step: Step,
    pub(super) location: Option<&'a Directive>,
    /// The settings that earlier rules have given these requests.
    pub(super) settings: Value,
    /// The block of `if (!-e $request_filename)`, which works like the last argument of `try_files`.
    pub(super) if_missing: Option<&'a Directive>,
    pub(super) redirect_count: usize,
    /// The requests that the server's own directives have rewritten, so that they can enter `internal` locations.
    pub(super) rewritten: Cond,
    /// The location with those around it, outermost first.
    pub(super) chain: Vec<&'a Directive>,
    /// The search for a file, if these requests are on the way to its fallback.
    pub(super) lookup: Option<Rc<Lookup<'p, 'a>>>,
    /// The limit of the locations before an internal redirect.
    pub(super) body_max_bytes: Option<u64>,
}

/// How a location matches.
pub(super) enum Selector<'a> {
    Exact(&'a str),
    Prefix { path: &'a str, skips_regexes: bool },
    Regex(Converted<Pcre>),
    Named,
}

pub(super) fn selector(location: &Directive) -> Selector<'_> {
    let (first, last) = (location.arg(0), location.words.last().map_or("", String::as_str));
    let modifier =
        ["=", "^~", "~*", "~"].into_iter().find(|it| first.starts_with(it)).unwrap_or_default();
    let path = if location.args().len() > 1 { last } else { &first[modifier.len()..] };
    match modifier {
        "=" => Selector::Exact(path),
        "~" | "~*" => Selector::Regex(Pcre::new(path, modifier == "~*")),
        _ if path.starts_with('@') => Selector::Named,
        _ => Selector::Prefix { path, skips_regexes: modifier == "^~" },
    }
}

/// A location with those around it, and its condition.
#[derive(Clone)]
struct Candidate<'a> {
    chain: Vec<&'a Directive>,
    cond: Cond,
    /// Whether this is the redirect that adds a slash for a proxied location.
    adds_slash: bool,
    /// Whether no outer block has regular expressions left to try.
    is_final: bool,
}

/// Adds the rules of a server.
pub(super) fn server(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    mut pass: Pass<'_, '_>,
    spec: &mut Value,
) {
    access::connection_limits(cx, &pass, spec);
    settings::apply(cx, rules, &mut pass);
    headers::share(cx, rules, &mut pass);
    script::run(cx, rules, pass);
}

impl<'p, 'a> Pass<'p, 'a> {
    pub(super) fn new(
        config: &'p Config<'a>,
        server: &'p Server<'a>,
        request: Request,
        step: Step,
    ) -> Self {
        let scope = server.scope.clone();
        Self {
            config,
            server,
            scope,
            request,
            step,
            location: None,
            settings: json!({}),
            if_missing: None,
            redirect_count: 0,
            rewritten: Cond::FALSE,
            chain: Vec::new(),
            lookup: None,
            body_max_bytes: None,
        }
    }

    /// Whether a fallback has led back to the location that looked for the file.
    fn is_at_origin(&self) -> bool {
        let id = |it: &Self| it.location.map(|it| it.id);
        self.lookup.as_ref().is_some_and(|it| id(&it.origin) == id(self))
    }

    /// The same pass for fewer requests.
    pub(super) fn only(&self, cond: &Cond) -> Self {
        Self { step: self.step.and(cond), ..self.clone() }
    }

    /// The pass in a location of the same server.
    fn enter(&self, cx: &mut Context<'_>, chain: &[&'a Directive]) -> Self {
        let mut pass = Self { scope: self.server.scope.clone(), ..self.clone() };
        cx.spend(self.request.size() + self.step.when.measure().0);
        (pass.location, pass.chain) = (None, chain.to_vec());
        for location in chain {
            cx.converted(location.id);
            pass.scope = pass.scope.enter(cx, location);
            if location.children().iter().any(|it| it.name().contains("real_ip")) {
                client::identify(cx, &pass.scope, &mut pass.request);
            }
            if let Selector::Regex(Ok(regex)) = selector(location) {
                set_captures(&mut pass.request, &Cond::TRUE, &self.request.path, &regex.regex);
            }
            pass.location = Some(location);
            pass.step.id = location.id;
        }
        let path = chain
            .last()
            .and_then(|it| it.words.last())
            .map_or("other", |it| if it == "/" { "root" } else { it });
        let words = path.replace("\\.", "/");
        pass.step.name =
            format!("{}-{}", self.step.name, words.chars().take(40).collect::<String>());
        pass
    }

    /// The pass after an internal redirect to a fixed path or a named location.
    pub(super) fn redirected(&self, cx: &mut Context<'_>, target: &str) -> Option<Self> {
        let mut pass =
            Self { redirect_count: self.redirect_count + 1, if_missing: None, ..self.clone() };
        if pass.redirect_count > REDIRECT_MAX_COUNT {
            return None;
        }
        if target.starts_with('@') {
            let location = self.server.block.all("location").find(|it| it.arg(0) == target)?;
            return Some(pass.enter(cx, &[location]));
        }
        pass.request.path = target.into();
        let found = candidates(cx, self.server.block, &pass.request.path)
            .into_iter()
            .find(|it| it.cond == Cond::TRUE && !it.adds_slash);
        Some(pass.enter(cx, &found.map(|it| it.chain).unwrap_or_default()))
    }

    /// The relevant locations of these requests in order, each with its condition as `simplify` gives it.
    pub(super) fn locations(
        &self,
        cx: &mut Context<'_>,
        is_relevant: &dyn Fn(&Directive) -> bool,
        simplify: &dyn Fn(&Cond) -> Cond,
    ) -> Vec<(Cond, Self)> {
        let mut list = Vec::new();
        for it in candidates(cx, self.server.block, &self.request.path)
            .into_iter()
            .filter(|it| !it.adds_slash && it.chain.last().is_some_and(|it| is_relevant(it)))
        {
            let cond = simplify(&it.cond);
            if self.step.and(&cond).when != Cond::FALSE && cx.spend(500) {
                list.push((cond.clone(), self.enter(cx, &it.chain)));
            }
            if cond == Cond::TRUE {
                return list;
            }
        }
        list.push((Cond::TRUE, self.enter(cx, &[])));
        list
    }

    /// Ends the requests that are redirected internally once too often.
    pub(super) fn end_loop(&self, cx: &mut Context<'_>, rules: &mut Rules, id: Id) {
        let why = note!(
            "A request that is rewritten more than three times in a row gets 500. nginx allows ten."
        );
        cx.differs(id, why.visible());
        rules.push(cx, &self.step, json!({ "action": { "respond": { "status": 500 } } }));
    }

    fn run_location(mut self, cx: &mut Context<'_>, rules: &mut Rules) {
        if self.redirect_count == 0 && self.scope.take(cx, "internal").is_some() {
            let direct = self.only(&self.rewritten.not());
            script::respond(cx, rules, &direct, json!({ "status": 404 }), true);
            if self.step.and(&self.rewritten).when == Cond::FALSE {
                return;
            }
        }
        settings::apply(cx, rules, &mut self);
        script::run(cx, rules, self);
    }

    /// Rejects the paths that are in an exception from a restriction only without their `;` parameters.
    fn reject_parameters(&self, cx: &mut Context<'_>, rules: &mut Rules, list: &[Candidate<'a>]) {
        let is_inherited = !self.scope.list(&["deny"]).is_empty()
            || self.scope.list(&["auth_basic", "auth_request"]).iter().any(|it| it.arg(0) != "off");
        let lifts =
            |it: &Candidate<'a>| is_inherited && it.chain.iter().any(|it| access::lifts(it));
        let is_guarded = |it: &Candidate<'a>| {
            it.chain.last().is_some_and(|it| access::restricts(it)) || is_inherited && !lifts(it)
        };
        let is_prefix = |it: &Candidate<'a>| {
            it.chain.last().is_none_or(|it| matches!(selector(it), Selector::Prefix { .. }))
        };
        let (mut open, mut exceptions, mut area) = (Vec::<Cond>::new(), Vec::new(), Vec::new());
        for it in list.iter().filter(|it| !it.adds_slash && it.cond.unknown().is_none()) {
            if is_guarded(it) && is_prefix(it) && cx.spend(20 * open.len()) {
                let count = exceptions.len();
                exceptions
                    .extend(open.iter().filter(|own| own.and(&it.cond) != Cond::FALSE).cloned());
                area.extend((exceptions.len() > count).then(|| it.cond.clone()));
            }
            if !is_guarded(it) || lifts(it) {
                open.push(it.cond.clone());
            }
        }
        let exception = Cond::any(exceptions);
        let is_other = on_sent_path(&exception, true).not();
        let cond = Cond::all([has_parameters(), Cond::any(area), exception, is_other]);
        let step = self.step.part(self.step.id, "ambiguous-path", &cond.assuming(false));
        rules.push(cx, &step, json!({ "action": { "respond": { "status": 400 } } }));
    }

    /// Adds the rules of all locations that these requests can end up in.
    pub(super) fn dispatch(&self, cx: &mut Context<'_>, rules: &mut Rules) {
        if let Some(path) = self.lookup.as_ref().map(|it| it.script_path(cx, &self.request.path))
            && path != self.request.path
        {
            let mut pass = self.clone();
            pass.request.path = path;
            return pass.dispatch(cx, rules);
        }
        if self.redirect_count > REDIRECT_MAX_COUNT {
            return self.end_loop(cx, rules, self.step.id);
        }
        let mut list = candidates(cx, self.server.block, &self.request.path);
        list.push(Candidate::top());
        if self.redirect_count == 0 {
            self.reject_parameters(cx, rules, &list);
        }
        for Candidate { chain, cond, adds_slash, .. } in list {
            if self.step.and(&cond).when == Cond::FALSE || !cx.spend(100) {
                continue;
            }
            let mut pass = self.only(&cond).enter(cx, &chain);
            if let Some(why) = cond.unknown() {
                // The other locations must not serve what this one may protect.
                if chain.last().is_some_and(|it| access::restricts(it)) {
                    rules.deny(cx, &pass.step, why.clone());
                } else if let Some(location) = chain.last() {
                    cx.mark_all(location, crate::Outcome::Unconverted, Some(why));
                }
            } else if adds_slash {
                pass.step.name.push_str("-slash");
                let target = Expr::concat([
                    pass.request.path.clone(),
                    "/".into(),
                    pass.request.query_suffix(),
                ]);
                script::redirect(cx, rules, &pass, 301, &target);
            } else if chain.is_empty() || pass.is_at_origin() {
                super::content::serve(cx, rules, &pass);
            } else {
                pass.run_location(cx, rules);
            }
            if self.step.and(&cond.not()).when == Cond::FALSE {
                break;
            }
        }
    }
}

fn candidates<'a>(cx: &mut Context<'_>, server: &'a Directive, path: &Expr) -> Vec<Candidate<'a>> {
    let top = Candidate::top();
    let mut list = Vec::new();
    decisive(cx, server, path, &top, &mut list);
    by_prefix(cx, server, path, &top, &mut list);
    list
}

impl<'a> Candidate<'a> {
    fn top() -> Self {
        Self { chain: Vec::new(), cond: Cond::TRUE, adds_slash: false, is_final: true }
    }

    fn nested(&self, location: &'a Directive, cond: &Cond) -> Self {
        Self {
            chain: [&self.chain[..], &[location]].concat(),
            cond: self.cond.and(cond),
            adds_slash: false,
            is_final: self.is_final
                && !matches!(selector(location), Selector::Prefix { skips_regexes: false, .. }),
        }
    }
}

/// The prefix locations in a block, longest first, each with its path and whether it has `^~`.
fn prefixes(block: &Directive) -> Vec<(&Directive, &str, bool)> {
    let prefix = |location: &'_ Directive| !location.arg(0).starts_with('~');
    let list = block.all("location").filter(|it| prefix(it)).filter_map(|it| match selector(it) {
        Selector::Prefix { path, skips_regexes } => Some((it, path, skips_regexes)),
        _ => None,
    });
    let mut list: Vec<_> = list.collect();
    list.sort_by_key(|it| Reverse(it.1.len()));
    list
}

/// Whether nginx redirects `/dir` to this location `/dir/`.
fn adds_slash(block: &Directive, location: &Directive, prefix: &str) -> bool {
    let is_proxied = location.children().iter().any(|it| it.name().ends_with("_pass"));
    let bare = prefix.strip_suffix('/').filter(|it| !it.is_empty() && is_proxied);
    bare.is_some_and(|bare| {
        block
            .all("location")
            .all(|it| it.words.last().is_none_or(|it| it.trim_start_matches('=') != bare))
    })
}

fn prefix_cond(block: &Directive, location: &Directive, prefix: &str, path: &Expr) -> Cond {
    // The redirect has taken the path without the slash, so Ballast's `prefix` is exact.
    let is_segments = path.field().is_some() && adds_slash(block, location, prefix);
    path.matches(if is_segments {
        Pattern::Segments(prefix.to_owned())
    } else {
        Pattern::Prefix(prefix.to_owned())
    })
}

/// Adds the locations in `block` that end the search.
fn decisive<'a>(
    cx: &mut Context<'_>,
    block: &'a Directive,
    path: &Expr,
    outer: &Candidate<'a>,
    list: &mut Vec<Candidate<'a>>,
) {
    let count = block.all("location").count();
    if outer.cond == Cond::FALSE
        || !cx.spend(block.children().len() + count * (50 + count / 4 + path.size()))
    {
        return;
    }
    let selectors: Vec<_> = block.all("location").map(|it| (it, selector(it))).collect();
    for (location, selector) in &selectors {
        if let Selector::Exact(exact) = selector {
            list.push(outer.nested(location, &path.equals(exact)));
            if adds_slash(block, location, exact) {
                let own = outer.nested(location, &path.equals(&exact[..exact.len() - 1]));
                list.push(Candidate { adds_slash: true, ..own });
            }
        }
    }
    let prefixes = prefixes(block);
    for (location, prefix, _) in prefixes.iter().filter(|it| adds_slash(block, it.0, it.1)) {
        list.push(Candidate {
            adds_slash: true,
            ..outer.nested(location, &path.equals(&prefix[..prefix.len() - 1]))
        });
    }
    let mut tries_regexes = Cond::TRUE;
    for (at, (location, prefix, skips_regexes)) in prefixes.iter().enumerate() {
        if *skips_regexes || location.child("location").is_some() {
            let longer = prefixes[..at].iter().filter(|it| it.1.starts_with(prefix) && !it.2);
            let longer = Cond::any(longer.map(|it| path.matches(Pattern::Prefix(it.1.to_owned()))));
            let own = outer
                .nested(location, &prefix_cond(block, location, prefix, path).and(&longer.not()));
            decisive(cx, location, path, &own, list);
            if *skips_regexes && outer.is_final {
                by_prefix(cx, location, path, &own, list);
                list.push(own);
            } else if *skips_regexes {
                tries_regexes = tries_regexes.and(&own.cond.not());
            }
        }
    }
    for (location, selector) in selectors {
        if let Selector::Regex(regex) = selector {
            let cond =
                regex.map_or_else(|why| unknown_regex(location, path, why), |it| it.test(path));
            let own =
                Candidate { is_final: true, ..outer.nested(location, &cond.and(&tries_regexes)) };
            decisive(cx, location, path, &own, list);
            by_prefix(cx, location, path, &own, list);
            list.push(own);
        }
    }
}

/// The condition of a pattern that cannot be converted. Its literal start is still known.
fn unknown_regex(location: &Directive, path: &Expr, why: crate::note::Note) -> Cond {
    let start =
        crate::policy::regex::literal_prefix(location.words.last().map_or("", String::as_str));
    Cond::matches(path, vec![Pattern::Prefix(start.to_owned())], location.arg(0).starts_with("~*"))
        .and(&why.into())
}

/// Adds the locations in `block` that apply if no regular expression matches.
fn by_prefix<'a>(
    cx: &mut Context<'_>,
    block: &'a Directive,
    path: &Expr,
    outer: &Candidate<'a>,
    list: &mut Vec<Candidate<'a>>,
) {
    for (location, prefix, _) in prefixes(block).into_iter().filter(|it| !it.2 || !outer.is_final) {
        let own = outer.nested(location, &prefix_cond(block, location, prefix, path));
        if own.cond != Cond::FALSE && cx.spend(50) {
            by_prefix(cx, location, path, &own, list);
            list.push(own);
        }
    }
}
