//! Serves files, and follows the requests that have none to the location where nginx sends them.
//!
//! Rules run before the file is looked up, so one set of rules has to serve both outcomes. The requests go through the
//! fallback's directives with a [`Lookup`], which the last rule gets.
//!
//! Invariant: a file is sent, and a script runs, only after the access rules of the location that nginx would use.

use std::rc::Rc;

use serde_json::{Value, json};

use super::location::{Pass, REDIRECT_MAX_COUNT};
use super::{access, content, files, headers, index, script, settings};
use crate::context::{Context, Id};
use crate::directive::Directive;
use crate::note::Note;
use crate::policy::{Cond, Expr, Field, Rules, Step, Url};

const ASSETS: &str = r"(?i)\.(?:css|m?js|map|wasm|png|jpe?g|gif|svg|ico|webp|avif|woff2?|[ot]tf|eot|mp[34]|webm|ogg|txt)$";

/// Parts of the names that `try_files` gets only so that it fails, without their hyphens and underscores.
const NO_FILE: [&str; 3] = ["/dev/null", "nonexist", "notexist"];

/// A search for a file.
#[derive(Clone)]
pub(super) struct Lookup<'p, 'a> {
    /// The location that searches.
    pub(super) origin: Pass<'p, 'a>,
    /// The directive that names the fallback.
    line: Id,
    /// The `static_files` filter.
    pub(super) filter: Value,
    /// The path below the root.
    pub(super) path: Expr,
    pub(super) index: index::Index<'p, 'a>,
}

/// What happens if there is no file.
#[derive(Clone)]
enum Fallback<'a> {
    NotFound,
    Target(Id, Expr),
    /// The block of `if (!-e $request_filename)`.
    Block(&'a Directive),
}

/// The requests for style sheets, scripts, images and the like.
fn is_asset(path: &Expr) -> Cond {
    path.matches_regex(ASSETS)
}

fn has_extension(path: &Expr) -> Cond {
    path.matches_regex(r"\.[A-Za-z0-9]+$")
}

/// The requests that get the headers of the file's location, and those that get at least its protective ones.
pub(super) fn file_requests(origin: &Pass<'_, '_>) -> (Cond, Cond) {
    let path = &origin.request.path;
    let is_known = |cond: Cond| origin.step.when.conjuncts().contains(&cond);
    if is_known(index::is_directory(path)) {
        (Cond::FALSE, Cond::FALSE)
    } else if is_known(index::is_bare(path)) {
        (Cond::TRUE, Cond::TRUE)
    } else {
        (is_asset(path), has_extension(path))
    }
}

pub(super) fn serve(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) {
    let mut pass = pass.clone();
    access::remember(&mut pass);
    let is_fallback =
        |it: &&Directive| it.has("404") && it.args().iter().any(|it| it.starts_with('='));
    let page = pass.scope.list(&["error_page"]).into_iter().find(is_fallback);
    let line = match (pass.scope.own("try_files").next(), pass.if_missing, page) {
        (None, Some(block), _) => return search(cx, rules, &pass, &Fallback::Block(block)),
        (Some(line), ..) | (.., Some(line)) => line,
        _ => return search(cx, rules, &pass, &Fallback::NotFound),
    };
    cx.converted(line.id);
    let target = pass.expand(cx, line.words.last().map_or("", String::as_str));
    for (cond, target) in target.cases(16).unwrap_or_else(|| vec![(Cond::TRUE, target.clone())]) {
        let is_path = target.start().starts_with(['/', '@']);
        if !is_path && target.constant() != Some("=404") {
            cx.differs(line.id, not_found());
        }
        let fallback = if is_path { Fallback::Target(line.id, target) } else { Fallback::NotFound };
        search(cx, rules, &pass.only(&cond), &fallback);
    }
}

fn not_found() -> Note {
    note!("The fallback must be a file or an upstream. Missing files get 404.")
        .visible()
        .affects("files")
}

fn search<'a>(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, 'a>,
    fallback: &Fallback<'a>,
) {
    let paths = files::try_paths(cx, pass);
    // `try_files /nonexistent @name` is the usual way to jump to a location.
    let is_jump =
        paths.iter().all(|it| NO_FILE.iter().any(|part| it.replace(['-', '_'], "").contains(part)));
    if let (true, Fallback::Target(id, _)) =
        (is_jump && paths.iter().any(|it| it != "/dev/null"), fallback)
    {
        cx.differs(
            *id,
            note!("The file is assumed not to exist, so every request goes to the fallback.")
                .rare(),
        );
    }
    let located = if is_jump && matches!(fallback, Fallback::Target(..)) || paths.is_empty() {
        None
    } else {
        files::locate(cx, pass)
    };
    let Some((root, path)) = located else { return follow(cx, rules, pass.clone(), fallback) };
    let mut filter = files::settings(cx, pass, &root);
    filter["try_paths"] = json!((paths != ["${path}"]).then_some(paths));
    let line = match fallback {
        Fallback::NotFound => pass.step.id,
        Fallback::Target(id, _) => *id,
        Fallback::Block(block) => block.id,
    };
    for (cond, index) in index::cases(cx, pass) {
        let mut origin = pass.only(&cond);
        if origin.step.when == Cond::FALSE || !cx.spend(500) {
            continue;
        }
        index.guard(cx, rules, &mut origin);
        filter["index"] = json!((index.names != ["index.html"]).then_some(&index.names));
        let (filter, path) = (filter.clone(), path.clone());
        let lookup = Rc::new(Lookup { origin: origin.clone(), line, filter, path, index });
        origin.lookup = Some(lookup.clone());
        match fallback {
            Fallback::NotFound => lookup.send(cx, rules, &origin.step, lookup.index.page.as_ref()),
            _ => follow(cx, rules, origin, fallback),
        }
    }
}

fn follow<'a>(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    mut pass: Pass<'_, 'a>,
    fallback: &Fallback<'a>,
) {
    match fallback {
        Fallback::NotFound => script::respond(cx, rules, &pass, json!({ "status": 404 }), false),
        Fallback::Target(id, target) => jump(cx, rules, pass, *id, target),
        Fallback::Block(block) => {
            (pass.scope, pass.if_missing) = (pass.scope.enter(cx, block), None);
            script::run(cx, rules, pass);
        }
    }
}

/// An internal redirect to a path or a named location.
pub(super) fn jump(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    mut pass: Pass<'_, '_>,
    id: Id,
    target: &Expr,
) {
    pass.body_max_bytes = Some(settings::body_limit(cx, &pass));
    if pass.redirect_count >= REDIRECT_MAX_COUNT {
        pass.lookup.iter().for_each(|it| drop(it.split(cx, rules, &pass)));
        return pass.end_loop(cx, rules, id);
    }
    if let Some(name) = target.constant().filter(|it| it.starts_with('@')) {
        let Some(mut next) = pass.redirected(cx, name) else {
            cx.unconverted(id, crate::note::undefined(name).affects("files"));
            return script::respond(cx, rules, &pass, json!({ "status": 404 }), false);
        };
        settings::apply(cx, rules, &mut next);
        return script::run(cx, rules, next);
    }
    let url = Url::split(target);
    pass.request.path = url.path;
    // An index script gets the client's query.
    if url.query.is_some() || pass.lookup.as_ref().is_none_or(|it| it.index.script.is_none()) {
        let query = url.query.unwrap_or_default();
        if cx.settle(id, query.unknown().cloned().map_or(Ok(()), Err)).is_some() {
            pass.request.query = query;
        }
    }
    (pass.redirect_count, pass.if_missing) = (pass.redirect_count + 1, None);
    pass.dispatch(cx, rules);
}

impl<'p, 'a> Lookup<'p, 'a> {
    /// The path that a fallback to `path` has in Ballast, whose front controller gets no `PATH_INFO`.
    pub(super) fn script_path(&self, cx: &mut Context<'_>, path: &Expr) -> Expr {
        let script = path.start().find(".php").map(|at| Expr::from(&path.start()[..at + 4]));
        if script.as_ref().is_some_and(|it| it != path) {
            let why = note!("The front controller gets no PATH_INFO. It must use REQUEST_URI.");
            cx.differs(self.line, why.visible().affects("files"));
        }
        script.unwrap_or_else(|| path.clone())
    }

    /// The requests that probably have a file.
    fn is_likely(&self) -> Cond {
        let (path, method) = (&self.origin.request.path, Expr::from(Field::Method));
        let has_index = Cond::Const(!self.index.names.is_empty());
        let is_directory = has_index.and(&index::is_directory(path));
        let has_other_paths = Cond::Const(!self.filter["try_paths"].is_null());
        let is_read = method.equals("GET").or(&method.equals("HEAD"));
        is_read.and(&Cond::any([has_extension(path), is_directory, has_other_paths]))
    }

    /// Sends the files of requests whose fallback cannot follow a search. Returns the pass of the other requests.
    pub(super) fn split(
        &self,
        cx: &mut Context<'_>,
        rules: &mut Rules,
        pass: &Pass<'p, 'a>,
    ) -> Pass<'p, 'a> {
        let why = note!(
            "Rules run before the file is looked up. So the fallback's redirects, responses and new paths apply only to requests that do not look like those for a file, and other missing files get 404."
        );
        cx.differs(self.line, why.visible().affects("files"));
        let when = pass.step.when.assuming(false).and(&self.is_likely());
        self.send(cx, rules, &Step { when, ..self.origin.step.clone() }, None);
        Pass { lookup: None, ..pass.clone() }
    }

    /// Adds the last rules, for requests that have reached the location of their fallback.
    pub(super) fn finish(&self, cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'p, 'a>) {
        if !self.index.others.iter().chain([&self.origin]).any(|it| access::is_covered(pass, it)) {
            let why = note!(
                "Rules run before the file is looked up, so the fallback's access rules and rate limits also apply to files that exist."
            );
            cx.differs(self.line, why.visible().affects("files"));
            if access::asks_for_password(pass) && self.index.script.is_none() {
                let credentials = Expr::from(Field::Header("authorization".to_owned()));
                let is_public =
                    is_asset(&self.origin.request.path).and(&credentials.is_set().not());
                self.send(cx, rules, &pass.step.and(&is_public), None);
            }
            if !access::apply(cx, rules, pass) {
                return;
            }
        }
        let is_moved = pass.request.path != self.origin.request.path;
        match content::handler(pass) {
            None => self.send_page(cx, rules, pass),
            Some(line)
                if line.name() == "fastcgi_pass" && pass.request.path.constant().is_some() =>
            {
                self.forward(cx, rules, pass);
            }
            Some(_) if is_moved && self.index.script.is_some() => {
                let why = note!(
                    "For a directory that does not exist, the member gets the original path."
                );
                cx.differs(self.line, why.visible().affects("files"));
                let mut pass = pass.clone();
                pass.request.path = self.path.clone();
                self.forward(cx, rules, &pass);
            }
            Some(line) if is_moved || self.path != pass.request.path => {
                let rest = self.split(cx, rules, pass);
                content::forward(cx, rules, &rest, line, &json!({}));
            }
            Some(_) => self.forward(cx, rules, pass),
        }
    }

    fn forward(&self, cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'p, 'a>) {
        let Some(line) = content::handler(pass) else { return };
        let mut filter = self.filter.clone();
        filter["fallback"] = json!("pool");
        filter["internal_locations"] = files::internal_locations(cx, pass);
        if let Some(script) = self.index.script.as_ref().and_then(content::handler)
            && script.words != line.words
        {
            let why = note!(
                "The index script and the fallback have different upstreams, so directories get the fallback."
            );
            cx.differs(self.line, why.visible().affects("files"));
            without_scripts(&mut filter);
        }
        if self.index.script.is_some() && pass.request.query != self.origin.request.query {
            let why = note!("A directory's index script also gets the query of the fallback.");
            cx.differs(self.line, why.visible());
        }
        let why = note!(
            "WebSocket and gRPC requests, and methods other than GET and HEAD, go to the fallback even if the file exists."
        );
        cx.differs(self.line, why.visible().affects("file-fallback"));
        content::forward(cx, rules, pass, line, &json!({ "filters": { "static_files": filter } }));
    }

    /// A fallback to another file.
    fn send_page(&self, cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'p, 'a>) {
        let (mut lookup, own_root) =
            (self.clone(), self.filter["root"].as_str().unwrap_or_default());
        let located = files::locate(cx, pass);
        let file =
            located.as_ref().and_then(|(root, path)| Some(format!("{root}{}", path.constant()?)));
        let page = file.as_ref().and_then(|it| it.strip_prefix(own_root));
        match (page.filter(|it| it.starts_with('/') && !it.ends_with(".php")), &located) {
            (Some(page), _) => {
                if self.filter["try_paths"].is_null() {
                    lookup.filter["try_paths"] = json!(["${path}"]);
                }
                crate::address::push(&mut lookup.filter["try_paths"], json!(page));
            }
            (None, Some((root, path))) if *path == self.path && root != own_root => {
                files::allow_directory(cx, root);
                lookup.filter["fallback_roots"] = json!([root]);
            }
            (None, Some((_, path)))
                if *path == self.path && pass.scope.own("try_files").next().is_none() => {}
            _ => cx.unconverted(self.line, not_found()),
        }
        lookup.send(cx, rules, &pass.step, Some(pass));
    }

    /// Sends the file, or 404. `other` is the location that some of the responses come from.
    fn send(
        &self,
        cx: &mut Context<'_>,
        rules: &mut Rules,
        step: &Step,
        other: Option<&Pass<'p, 'a>>,
    ) {
        let mut pass = Pass { step: step.clone(), ..self.origin.clone() };
        pass.step.name.clone_from(&self.origin.step.name);
        if let Some(script) = &self.index.script {
            (pass.scope, pass.location, pass.chain) =
                (script.scope.clone(), script.location, script.chain.clone());
            pass.lookup = Some(Rc::new(self.clone()));
            return self.forward(cx, rules, &pass);
        }
        let other = Pass { step: pass.step.clone(), ..other.unwrap_or(&pass).clone() };
        headers::response(cx, rules, &other, Some(&pass), "static");
        (pass.request.path, pass.request.query) = (self.path.clone(), Field::Query.into());
        let result = rules.rewrite(cx, &pass.step, &pass.request);
        cx.settle(self.origin.step.id, result);
        let mut filter = self.filter.clone();
        without_scripts(&mut filter);
        rules.push(
            cx,
            &pass.step,
            json!({ "filters": { "static_files": filter }, "action": "stop" }),
        );
    }
}

fn without_scripts(filter: &mut Value) {
    for key in ["index", "try_paths"] {
        if let Some(list) = filter[key].as_array_mut() {
            list.retain(|it| it.as_str().is_some_and(|it| !it.ends_with(".php")));
        }
    }
}
