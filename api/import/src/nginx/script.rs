//! The rewrite module: `set`, `if`, `rewrite`, `return` and `break`.

use serde_json::{Value, json};

use super::location::Pass;
use super::pcre::Pcre;
use super::variables::{as_compared, is_true, set_captures};
use super::{access, client, content, fallback, headers, settings};
use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, is_in, word};
use crate::networks::Networks;
use crate::note::{Converted, Note, bad_value};

use crate::policy::{Cond, Expr, Part, Rules, Step, Url};

const SCRIPT: &str = "set if rewrite return break";
/// The statuses with which `return` refuses a request.
const REFUSALS: [u16; 6] = [401, 403, 404, 405, 444, 451];

/// The spellings of the file that a request names.
const OWN_FILE: &str = "$request_filename $document_root$uri $document_root$fastcgi_script_name $realpath_root$fastcgi_script_name";

/// Whether an `if` block refuses requests, rather than reporting a missing file.
pub(super) fn forbids(block: &Directive) -> bool {
    block.all("return").any(|it| is_in("401 403 444", it.arg(0)))
}

pub(super) fn file_test() -> Note {
    note!("Rules cannot test for files. Use a Lua script (docs/scripts.md).")
}

struct Script<'r, 'p, 'a> {
    rules: &'r mut Rules,
    pass: Pass<'p, 'a>,
    /// The `if` blocks with settings of their own. The last one that holds applies.
    branches: Vec<(Cond, &'a Directive)>,
    /// The requests whose path a `rewrite` without a flag has changed.
    rewritten: Cond,
    /// Whether all requests of the pass have a final action.
    is_done: bool,
}

/// Runs the directives of a server or location, and continues to the next phase.
pub(super) fn run(cx: &mut Context<'_>, rules: &mut Rules, mut pass: Pass<'_, '_>) {
    let lines = pass.scope.lines().to_vec();
    let limit = pass.scope.own("limit_except").next();
    if let Some(block) = limit.filter(|_| lines.iter().any(|it| is_in(SCRIPT, it.name()))) {
        // The block does not inherit these directives.
        let limited = access::limited_methods(block);
        content::serve(cx, rules, &pass.only(&limited));
        pass = pass.only(&limited.not());
    }
    let mut script =
        Script { rules, pass, branches: Vec::new(), rewritten: Cond::FALSE, is_done: false };
    script.block(cx, &lines, &Cond::TRUE, None);
    if script.is_done {
        return;
    }
    let mut pass = script.pass.clone();
    if script.rewritten != Cond::FALSE && pass.location.is_some() {
        let mut moved = pass.only(&script.rewritten);
        for (new, old) in [
            (&mut moved.request.path, &mut pass.request.path),
            (&mut moved.request.query, &mut pass.request.query),
        ] {
            if let [Part::Choice { arms, otherwise, .. }] = old.clone().parts()
                && let [(when, then)] = &arms[..]
                && *when == script.rewritten
            {
                (*new, *old) = (then.clone(), otherwise.clone());
            }
        }
        search_again(cx, script.rules, moved);
    }
    if pass.location.is_none() {
        pass.rewritten = script.rewritten.clone();
    }
    if !script.covers(&script.rewritten) || pass.location.is_none() {
        script.go_on(cx, &pass);
    }
}

/// Selects a location for a rewritten path.
fn search_again(cx: &mut Context<'_>, rules: &mut Rules, mut pass: Pass<'_, '_>) {
    pass.redirect_count += 1;
    pass.dispatch(cx, rules);
}

/// Whether a block is the exact location of an error page.
fn is_error_page(pass: &Pass<'_, '_>, block: &Directive) -> bool {
    let mut pages = pass.server.scope.list(&["error_page"]).into_iter();
    block.arg(0) == "=" && pages.any(|it| it.words.last() == block.words.last())
}

/// Whether routing can start over for a rewritten request, which spares a copy of every location that it can reach.
///
/// The routes then treat it as if the client had sent the new path, so nothing may depend on what happened before.
fn can_rematch(pass: &Pass<'_, '_>) -> bool {
    let (server, path) = (pass.server.block, &pass.request.path);
    let is_first = pass.redirect_count == 0 && pass.lookup.is_none() && pass.if_missing.is_none();
    let is_assigned =
        pass.location.is_some_and(|it| it.descendants().iter().any(|it| it.name() == "set"));
    let mentions = |line: &Directive, names: &[&str]| {
        line.words.iter().any(|word| names.iter().any(|it| word.contains(it)))
    };
    let sees_origin = |line: &&Directive| {
        line.child("internal").is_some() && !is_error_page(pass, line)
            || mentions(line, &["request_uri"]) && line.arg(0) != "REQUEST_URI"
    };
    // nginx runs the server's own directives only once.
    let would_run_again = |line: &&Directive| match line.name() {
        "rewrite" => Pcre::new(line.arg(0), false).map_or(true, |it| it.test(path) != Cond::FALSE),
        _ => {
            mentions(line, &["uri", "arg", "query_string", "request_filename"])
                && is_in("if set", line.name())
        }
    };
    let own = server
        .children()
        .iter()
        .filter(|it| is_in(SCRIPT, it.name()))
        .flat_map(Directive::descendants);
    let maps = pass.config.maps.values().flat_map(|it| it.descendants());
    is_first
        && !is_assigned
        && path.constant().is_none()
        && path.cases(1).is_some()
        && !own.collect::<Vec<_>>().iter().any(would_run_again)
        && !server.descendants().iter().chain(&pass.scope.0[0].lines).any(sees_origin)
        && !maps.into_iter().any(|it| mentions(it, &["uri", "arg", "query_string"]))
}

impl<'p, 'a> Script<'_, 'p, 'a> {
    fn covers(&self, cond: &Cond) -> bool {
        self.pass.step.and(&cond.assuming(false).not()).when == Cond::FALSE
    }

    /// The next phase: the search for a location, or the location's own work.
    fn go_on(&mut self, cx: &mut Context<'_>, pass: &Pass<'p, 'a>) {
        if pass.location.is_none() {
            return pass.dispatch(cx, self.rules);
        }
        for (cond, block) in
            self.branches.iter().rev().filter(|it| pass.step.and(&it.0).when != Cond::FALSE)
        {
            let mut branch = pass.only(cond);
            branch.scope = branch.scope.enter(cx, block);
            branch.step = branch.step.part(block.id, "if", &Cond::TRUE);
            settings::apply(cx, self.rules, &mut branch);
            content::serve(cx, self.rules, &branch);
        }
        content::serve(cx, self.rules, pass);
    }

    /// Runs `lines` for the requests that match `cond`. They are those of `within`, if that is an `if`.
    fn block(
        &mut self,
        cx: &mut Context<'_>,
        lines: &[&'a Directive],
        cond: &Cond,
        within: Option<&'a Directive>,
    ) {
        for line in lines.iter().filter(|it| is_in(SCRIPT, it.name())) {
            if self.is_done || !cx.spend(20 + self.pass.request.size()) {
                return;
            }
            let mut pass = self.pass.only(cond);
            pass.step.id = line.id;
            if let Some(block) = within {
                pass.scope = pass.scope.enter(cx, block);
            }
            let result = match line.name() {
                "set" if line.arg(0) == "$limit_rate" => {
                    Err(crate::note::no_equivalent("set $limit_rate"))
                }
                "set" => assign(cx, &mut self.pass, line, cond),
                "if" if within.is_none() => self.branch(cx, line),
                "rewrite" => self.rewrite(cx, line, cond, pass),
                "return" => {
                    self.is_done = self.covers(cond);
                    give(cx, self.rules, &pass, line)
                }
                "break" => {
                    self.go_on(cx, &self.pass.only(&cond.assuming(false)));
                    self.is_done = self.covers(cond);
                    Ok(())
                }
                _ => Err(bad_value(line.name())),
            };
            cx.settle(line.id, result);
            if is_in("return break", line.name()) {
                return;
            }
        }
    }

    fn branch(&mut self, cx: &mut Context<'_>, line: &'a Directive) -> Converted {
        let words = &condition_words(line);
        let is_refusal =
            line.all("return").any(|it| it.arg(0).parse().is_ok_and(|it| REFUSALS.contains(&it)));
        let cond = if is_in("-f -d -e -x !-f !-d !-e !-x", word(words, 0)) {
            if is_in("!-f !-e", word(words, 0)) && is_in(OWN_FILE, word(words, 1)) {
                self.pass.if_missing = Some(line);
                return Ok(());
            }
            let why = note!(
                "Rules cannot test for files, so this condition never holds. Use `try_paths` or an error page (docs/static-files.md)."
            );
            if !forbids(line) {
                cx.mark_all(line, Outcome::Unconverted, Some(&why.affects("files")));
                return Ok(());
            }
            file_test().into()
        } else {
            condition(cx, &mut self.pass, words)
        };
        if let Some(why) = cond.unknown().filter(|_| !is_refusal) {
            cx.mark_all(line, Outcome::Unconverted, Some(why));
        }
        if line.children().iter().any(|it| !is_in(SCRIPT, it.name()) && it.name() != "access_log")
            && line.child("return").is_none()
        {
            self.branches.push((cond.assuming(false), line));
        }
        if cond != Cond::FALSE {
            self.block(cx, &line.children().iter().collect::<Vec<_>>(), &cond, Some(line));
        }
        cond.unknown().filter(|_| !is_refusal).cloned().map_or(Ok(()), Err)
    }

    /// `pass` has the requests that match `cond`.
    fn rewrite(
        &mut self,
        cx: &mut Context<'_>,
        line: &Directive,
        cond: &Cond,
        mut pass: Pass<'p, 'a>,
    ) -> Converted {
        let pcre = Pcre::new(line.arg(0), false).inspect_err(|why| {
            // It may keep scripts from running.
            if content::handler(&pass).is_some_and(|it| it.name() == "fastcgi_pass") {
                self.rules.deny(cx, &pass.step, why.clone());
            }
        })?;
        let path = pass.request.path.clone();
        // A redirect under an unknown condition may be a restriction.
        let is_redirect = is_in("redirect permanent", line.arg(2)) || line.arg(1).contains("://");
        let cond = if is_redirect { cond.clone() } else { cond.assuming(false) };
        let (cond, regex) = (cond.and(&pcre.test(&path)), pcre.regex);
        pass.step = self.pass.step.part(line.id, "rewrite", &cond);
        if pass.step.when == Cond::FALSE {
            return Ok(());
        }
        set_captures(&mut pass.request, &Cond::TRUE, &path, &regex);
        let (text, keeps_query) =
            line.arg(1).strip_suffix('?').map_or((line.arg(1), true), |it| (it, false));
        let target = pass.expand(cx, text);
        if let Some(why) = target.unknown().or(cond.unknown().filter(|_| !is_redirect)) {
            return Err(why.clone());
        }
        let url = Url::split(&target);
        let old_query = if keeps_query { pass.request.query.clone() } else { Expr::default() };
        if url.scheme.is_some() || is_in("redirect permanent", line.arg(2)) {
            let target = if keeps_query { with_query(target, &pass) } else { target };
            let status = if line.arg(2) == "permanent" { 301 } else { 302 };
            redirect(cx, self.rules, &pass, status, &target);
            self.is_done = self.covers(&cond);
            return Ok(());
        }
        let query = match url.query {
            Some(query) if text.contains('?') => Expr::when(
                "query",
                &old_query.is_set(),
                Expr::concat([query.clone(), "&".into(), old_query]),
                query,
            ),
            Some(query) => query,
            None => old_query,
        };
        if line.arg(2).is_empty() {
            if text == "$request_uri" {
                self.pass.request.set_variable(&cond, content::HAS_QUERY, "1".into());
            }
            self.pass.request.set_path(&cond, url.path);
            self.pass.request.set_query(&cond, query);
            self.rewritten = self.rewritten.or(&cond);
            return Ok(());
        }
        (pass.request.path, pass.request.query, pass.scope) =
            (url.path, query, self.pass.scope.clone());
        if line.arg(2) == "break" && pass.location.is_some() {
            pass.request.set_variable(&Cond::TRUE, content::IS_REWRITTEN, "1".into());
            pass.step.name.clone_from(&self.pass.step.name);
            self.go_on(cx, &pass);
        } else if cx.spend(10 * pass.server.block.children().len()) && can_rematch(&pass) {
            if pass.server.block.all("location").any(|it| it.child("internal").is_some()) {
                let why = note!(
                    "A request that is rewritten to the path of an internal error page gets 404."
                );
                cx.differs(line.id, why.rare());
            }
            self.rules.rematch(cx, &pass.step, &pass.request)?;
        } else {
            search_again(cx, self.rules, pass);
        }
        self.is_done = self.covers(&cond);
        Ok(())
    }
}

/// The target of a redirect, followed by the request's query.
fn with_query(target: Expr, pass: &Pass<'_, '_>) -> Expr {
    if Url::split(&target).query.is_none() {
        return Expr::concat([target, pass.request.query_suffix()]);
    }
    let joined = Expr::concat([target.clone(), "&".into(), pass.request.query.clone()]);
    Expr::when("target", &pass.request.query.is_set(), joined, target)
}

/// The words between the parentheses of an `if`.
fn condition_words(line: &Directive) -> Vec<String> {
    let mut words = line.args().to_vec();
    if let Some(last) = words.last_mut().filter(|it| it.ends_with(')')) {
        last.pop();
        words.pop_if(|it| it.is_empty());
    }
    if let Some(first) = words.first_mut().filter(|it| it.starts_with('(')) {
        first.remove(0);
        let is_empty = first.is_empty();
        words.drain(..usize::from(is_empty));
    }
    words
}

/// `return`.
fn give(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    line: &Directive,
) -> Converted {
    let (status, text) =
        line.arg(0).parse::<u16>().map_or((302, line.arg(0)), |status| (status, line.arg(1)));
    let value = pass.expand(cx, text);
    let is_jump =
        |it: &&Directive| it.has(line.arg(0)) && it.has("=") && it.arg(2).starts_with('@');
    let page = pass.scope.list(&["error_page"]).into_iter().find(is_jump);
    if let Some(page) = page.filter(|_| text.is_empty() && pass.step.when.unknown().is_none()) {
        cx.converted(page.id);
        fallback::jump(cx, rules, pass.clone(), page.id, &page.arg(2).into());
    } else if [301, 302, 303, 307, 308].contains(&status) {
        redirect(cx, rules, pass, status, &value);
    } else if status == 444 {
        pass.lookup.iter().for_each(|it| drop(it.split(cx, rules, pass)));
        rules.restrict(cx, &pass.step, json!({ "action": "close" }));
    } else {
        let body = value.constant().filter(|it| !it.is_empty() && status != 204);
        let content_type =
            body.map(|_| pass.scope.take(cx, "default_type").map_or("text/plain", |it| it.arg(0)));
        respond(
            cx,
            rules,
            pass,
            json!({ "status": status, "body": body, "content_type": content_type }),
            REFUSALS.contains(&status),
        );
        if value.constant().is_none() {
            return Err(note!("The body of a fixed response cannot contain variables.")
                .affects(format!("status:{status}")));
        }
    }
    Ok(())
}

pub(super) fn respond(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    mut respond: Value,
    restricts: bool,
) {
    pass.lookup.iter().for_each(|it| drop(it.split(cx, rules, pass)));
    let status = respond["status"].as_u64().unwrap_or(0) as u16;
    let mut body = headers::for_status(cx, rules, pass, status);
    // nginx would send this header next to its own.
    let added = body.pointer_mut("/response_headers/add").and_then(Value::as_object_mut);
    if let Some(content_type) = added.and_then(|it| {
        it.remove(&it.keys().find(|it| it.eq_ignore_ascii_case("content-type"))?.clone())
    }) {
        respond["content_type"] = content_type;
    }
    if body["response_headers"] == json!({ "add": {} }) {
        body = json!({});
    }
    body["action"] = json!({ "respond": respond });
    if restricts { rules.restrict(cx, &pass.step, body) } else { rules.push(cx, &pass.step, body) }
}

pub(super) fn redirect(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    status: u16,
    target: &Expr,
) {
    pass.lookup.iter().for_each(|it| drop(it.split(cx, rules, pass)));
    let body = headers::for_status(cx, rules, pass, status);
    if let Err(why) = rules.redirect(cx, &pass.step, (&pass.request, status), target, &body) {
        cx.unconverted(pass.step.id, why.affects(format!("status:{status}")));
        // Later rules are not meant for these requests.
        let step = Step { when: pass.step.when.assuming(false), ..pass.step.clone() };
        rules.push(cx, &step, json!({ "action": { "respond": { "status": 503 } } }));
    }
}

/// `set`.
pub(super) fn assign(
    cx: &mut Context<'_>,
    pass: &mut Pass<'_, '_>,
    line: &Directive,
    cond: &Cond,
) -> Converted {
    let (name, value) =
        (line.arg(0).trim_start_matches('$').to_ascii_lowercase(), pass.expand(cx, line.arg(1)));
    let unknown = value.unknown().or(cond.unknown()).cloned();
    match name.as_str() {
        "args" if unknown.is_none() => pass.request.set_query(cond, value),
        _ => pass.request.set_variable(cond, &name, value),
    }
    // Ballast sets PATH_INFO itself.
    unknown.filter(|_| line.arg(1) != "$fastcgi_path_info").map_or(Ok(()), Err)
}

fn condition(cx: &mut Context<'_>, pass: &mut Pass<'_, '_>, words: &[String]) -> Cond {
    let (subject, operator) = (pass.expand(cx, word(words, 0)), word(words, 1));
    let compared = as_compared(client::as_tested(&pass.request, subject.clone()));
    let cond = match operator.trim_start_matches('!') {
        "" => is_true(&compared),
        "=" => match pass.expand(cx, word(words, 2)).constant() {
            Some(text) if client::is_address(&subject) => Networks::parse([text])
                .map_or_else(Cond::from, |it| client::is_in(&pass.request, &subject, it)),
            Some(text) => compared.equals(text),
            None => {
                note!("Rules cannot compare two variables. Use a Lua script (docs/scripts.md).")
                    .into()
            }
        },
        "~" | "~*" => match Pcre::new(word(words, 2), operator.ends_with('*')) {
            Ok(pcre) => {
                let (cond, regex) = (pcre.test(&compared), pcre.regex);
                if !regex.groups.is_empty() {
                    set_captures(&mut pass.request, &Cond::TRUE, &subject, &regex);
                }
                cond
            }
            Err(why) => why.into(),
        },
        other => bad_value(other).into(),
    };
    cond.negated_if(operator.starts_with('!'))
}

/// The requests that a location's `return` directives refuse, by status, for a subrequest or an index file.
pub(super) fn refusals(cx: &mut Context<'_>, pass: &mut Pass<'_, '_>) -> Vec<(Cond, u16)> {
    let (mut list, mut open) = (Vec::new(), Cond::TRUE);
    for line in pass.scope.lines().to_vec() {
        let words = condition_words(line);
        let (cond, lines) = match line.name() {
            "if" if is_in("-* !-*", word(&words, 0)) => continue,
            "if" => (condition(cx, pass, &words), line.children()),
            _ => (Cond::TRUE, std::slice::from_ref(line)),
        };
        for own in lines.iter().filter(|it| is_in("set return", it.name())) {
            cx.converted(line.id);
            if own.name() == "set" {
                let result = assign(cx, pass, own, &cond);
                cx.settle(own.id, result);
                continue;
            }
            cx.converted(own.id);
            match own.arg(0).parse::<u16>().unwrap_or(302) {
                200..300 => open = open.and(&cond.not()),
                status => list.push((
                    open.and(&cond),
                    if REFUSALS[..3].contains(&status) { status } else { 403 },
                )),
            }
        }
    }
    list
}

/// The requests that match a `rewrite` of the location.
pub(super) fn rewritten(pass: &Pass<'_, '_>) -> Cond {
    let test = |it: &Directive| {
        Pcre::new(it.arg(0), false).map_or_else(Cond::from, |it| it.test(&pass.request.path))
    };
    Cond::any(pass.scope.own("rewrite").map(test))
}
