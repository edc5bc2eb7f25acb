//! The rules that rewrite a request's path and query, or redirect it.

use serde_json::json;

use super::phases::{Flow, Pass};
use super::sample::with_groups;
use crate::context::{Context, Id};
use crate::directive::{after, is_in, word};
use crate::note::{Converted, bad_value};
use crate::policy::regex::Regex;
use crate::policy::{
    Cond, Edit, Expr, Field, Part, Pattern, Request, Side, Step, Url, describe_escaping,
    edit_header, without_query,
};
use crate::units::number;

/// The most rules that a path with a header's value in it is spread over.
const CASE_MAX_COUNT: usize = 200;

pub(super) fn set_target(
    cx: &mut Context<'_>,
    pass: &mut Pass<'_, '_>,
    (id, cond): (Id, &Cond),
    action: &[String],
) -> Converted {
    let (verb, scope) = (word(action, 0), pass.scope(false));
    let mut value = scope.format(cx, action.last().map_or("", String::as_str));
    let mut cond = cond.clone();
    if verb.starts_with("replace-") {
        let pattern = Regex::from_pcre(word(action, 1), false)?.pattern;
        let whole =
            if verb == "replace-path" { pass.request.path.clone() } else { pass.request.target() };
        let (subject, query) = without_query(&whole, &pattern);
        cond = cond.and(&subject.matches_regex(&pattern));
        value = with_groups(&value, &|group| subject.capture(&pattern, group));
        // A last group that takes the rest of the path takes the query too.
        if pattern.trim_end_matches(['$', ')']).ends_with(".*") && !query.parts().is_empty() {
            value = Expr::concat([value, query]);
        }
    }
    if let Some(why) = value.unknown().or(cond.unknown()) {
        pass.request.forget_target(&cond, why);
        return Err(why.clone());
    }
    if value.contains(&takes_parameters) {
        return Err(note!("A rewrite can keep, extend or replace the query, but not edit it. Use a Lua script (docs/scripts.md).").affects("path:/"));
    }
    describe_escaping(cx, id, &value, "path:/");
    match verb {
        "set-query" => pass.request.set_query(&cond, value),
        "set-path" | "replace-path" => {
            let url = Url::split(&value);
            // HAProxy appends the old query with its `?`.
            let query = url.query.map(|it| Expr::concat([it, pass.request.query_suffix()]));
            pass.request.set_path(&cond, if query.is_some() { url.path } else { value });
            query.into_iter().for_each(|it| pass.request.set_query(&cond, it));
        }
        _ => {
            let url = Url::split(&value);
            pass.request.set_path(&cond, url.path);
            pass.request.set_query(&cond, url.query.unwrap_or_default());
        }
    }
    Ok(())
}

/// Whether it is a group that can span several parameters, whose separators a template would encode.
fn takes_parameters(part: &Part) -> bool {
    matches!(part, Part::Capture { of, pattern, .. } if of.parts().iter().any(Part::is_query) && [".*)", ".+)"].iter().any(|it| pattern.contains(it)))
}

/// The value of a redirect's format string. A part of the URL as sent is percent-encoded there, as `url_enc` asks.
fn location(cx: &mut Context<'_>, pass: &Pass<'_, '_>, text: &str) -> Expr {
    let (mut pass, mut text) = (pass.clone(), text.to_owned());
    let is_original = pass.request.path.is(&Field::Path) && pass.request.query.is(&Field::Query);
    for (fetch, rest) in
        [("path", "[^?]*"), ("pathq", ".*"), ("url", ".*"), ("capture.req.uri", ".*")]
    {
        if is_original || fetch.starts_with("capture") {
            let sent = Expr::from(Field::Url).capture(&format!("^[^/]*//[^/]*({rest})"), 1);
            pass.request.variables.insert(format!("sent.{fetch}"), sent);
            text = text.replace(&format!("%[{fetch},url_enc]"), &format!("%[var(sent.{fetch})]"));
        }
    }
    pass.scope(false).format(cx, &text)
}

/// What a redirect keeps of the request. With a query, HAProxy appends the slash to that.
fn kept_target(request: &Request, has_query: bool, ends_with_slash: bool) -> Expr {
    if !ends_with_slash {
        return if has_query { request.target() } else { request.path.clone() };
    }
    let complete = |value: &Expr| {
        let appended = Expr::concat([value.clone(), "/".into()]);
        Expr::when(
            "target",
            &value.matches(Pattern::Suffix("/".to_owned())),
            value.clone(),
            appended,
        )
    };
    let whole = Expr::concat([request.path.clone(), "?".into(), complete(&request.query)]);
    Expr::when(
        "target",
        &request.query.is_set().and(&Cond::Const(has_query)),
        whole,
        complete(&request.path),
    )
}

impl<'f, 'a> Flow<'f, 'a> {
    /// Adds the rules that give the member the changed path, query and host.
    pub(super) fn rewrite(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        request: &Request,
    ) -> Converted {
        // A variable that can hold a header's value is encoded as a whole, so it cannot hold the path.
        let is_value = |it: &Part| {
            matches!(it, Part::Field(Field::Header(_) | Field::Cookie(_) | Field::Parameter(_)))
        };
        let cases = request
            .path
            .contains(&is_value)
            .then(|| request.path.cases(CASE_MAX_COUNT).unwrap_or_default());
        let Some(cases) = cases else { return self.rules.rewrite(cx, step, request) };
        if cases.is_empty() {
            return Err(note!(
                "The value depends on too many earlier directives. Write this rule by hand."
            ));
        }
        let (mut earlier, mut request) = (Cond::FALSE, request.clone());
        for (cond, path) in cases {
            request.path = path;
            self.rules.rewrite(cx, &step.and(&cond.and(&earlier.not())), &request)?;
            earlier = earlier.or(&cond);
        }
        Ok(())
    }

    /// `errorloc 503`, for the requests of a backend that has no available server.
    pub(super) fn redirect_outage(
        &mut self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        step: &Step,
    ) {
        let lines = self.frontend.lines.iter().chain(&pass.proxy.lines);
        let mut pages =
            lines.filter(|it| is_in("errorloc* errorfile", it.name()) && it.arg(0) == "503");
        let Some(line) = pages.next_back().filter(|it| it.name() != "errorfile") else { return };
        let status = if line.name() == "errorloc303" { 303 } else { 302 };
        let step = step.part(line.id, "down", &Cond::TRUE);
        let body = json!({ "response_headers": { "set": { "Cache-Control": "no-cache" } } });
        let result =
            self.rules.redirect(cx, &step, (&pass.request, status), &line.arg(1).into(), &body);
        cx.settle(line.id, result);
        cx.differs(line.id, crate::note::only_while_down());
    }

    pub(super) fn redirect(
        &mut self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        step: &Step,
        words: &[String],
    ) -> Converted {
        let kind = words
            .iter()
            .find(|it| is_in("location prefix scheme", it))
            .ok_or_else(|| bad_value("redirect"))?;
        let mut lines = after(words, kind).unwrap_or_default().split("\r\n");
        let request = &pass.request;
        let value = location(cx, pass, lines.next().unwrap_or_default());
        let has = |flag: &str| words.iter().any(|it| it == flag);
        let rest = kept_target(request, !has("drop-query"), has("append-slash"));
        let target = match kind.as_str() {
            "location" if has("keep-query") => Expr::concat([value, request.query_suffix()]),
            "location" => value,
            "prefix" if value.constant() == Some("/") => rest,
            "prefix" => Expr::concat([value, rest]),
            _ => Expr::concat([value, "://".into(), request.header("host"), rest]),
        };
        let mut body = json!({});
        let cookies = after(words, "set-cookie").map(|it| format!("{it}; path=/;"));
        let cookies =
            cookies.or(after(words, "clear-cookie").map(|it| format!("{it}; path=/; Max-Age=0;")));
        let headers = lines
            .filter_map(|line| line.split_once(':'))
            .chain(cookies.as_deref().map(|it| ("Set-Cookie", it)));
        for (name, value) in headers {
            edit_header(
                cx,
                &mut self.rules,
                step,
                &mut body,
                (Side::Response, name, &Edit::Add(value.into())),
            )?;
        }
        let status = after(words, "code").map_or(Ok(302), number)?;
        let name = step.name.split("redirect-").next().unwrap_or_default().to_owned() + "redirect";
        self.rules.redirect(cx, &Step { name, ..step.clone() }, (request, status), &target, &body)
    }
}
