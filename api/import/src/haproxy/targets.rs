//! The rules that rewrite a request's path and query, or redirect it.

use serde_json::json;

use super::phases::{Flow, Pass};
use super::sample::with_groups;
use crate::context::{Context, Id};
use crate::directive::{after, is_in, word};
use crate::note::{Converted, bad_value};
use crate::policy::regex::Regex;
use crate::policy::{
    Cond, Edit, Expr, Field, Part, Pattern, Request, Side, Step, Url, edit_header, without_query,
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
        let is_in_query =
            value.parts().iter().any(|it| matches!(it, Part::Literal(text) if text.contains('?')));
        value = with_groups(&value, &|group| subject.capture(&pattern, group));
        // A last group that takes the rest of the path takes the query too.
        if pattern.trim_end_matches(['$', ')']).ends_with(".*") && !query.parts().is_empty() {
            value = Expr::concat([value, query]);
            if is_in_query {
                cx.differs(id, escaping("path:/"));
            }
        }
    }
    if let Some(why) = value.unknown().or(cond.unknown()) {
        return Err(why.clone());
    }
    if contains(&value, &takes_parameters) {
        return Err(note!("A rewrite can keep, extend or replace the query, but not edit it. Use a Lua script (docs/scripts.md).").affects("path:/"));
    }
    describe_escaping(cx, id, &value, "path:/");
    match verb {
        "set-query" => pass.request.set_query(&cond, value),
        "set-path" | "replace-path" => pass.request.set_path(&cond, value),
        _ => {
            let url = Url::split(&value);
            pass.request.set_path(&cond, url.path);
            pass.request.set_query(&cond, url.query.unwrap_or_default());
        }
    }
    Ok(())
}

/// Whether the value, or one that it is made from, has such a part.
fn contains(value: &Expr, test: &dyn Fn(&Part) -> bool) -> bool {
    value.parts().iter().any(|part| match part {
        _ if test(part) => true,
        Part::Capture { of, .. } => contains(of, test),
        Part::Choice { arms, otherwise, .. } => {
            arms.iter().any(|it| contains(&it.1, test)) || contains(otherwise, test)
        }
        _ => false,
    })
}

fn is_query(part: &Part) -> bool {
    matches!(part, Part::Field(Field::Query | Field::QuerySuffix))
}

/// Whether it is a group that can span several parameters, whose separators a template would encode.
fn takes_parameters(part: &Part) -> bool {
    matches!(part, Part::Capture { of, pattern, .. } if of.parts().iter().any(is_query) && [".*)", ".+)"].iter().any(|it| pattern.contains(it)))
}

fn escaping(effect: &str) -> crate::note::Note {
    note!("Values from headers, cookies or the query are percent-encoded in a URL, including `/`, `:` and `&`.").visible().affects(effect)
}

fn describe_escaping(cx: &mut Context<'_>, id: Id, value: &Expr, effect: &str) {
    let is_escaped = |part: &Part| match part {
        Part::Field(Field::Header(name)) => name != "host",
        Part::Capture { of, .. } => of.parts().iter().any(is_query),
        _ => matches!(part, Part::Field(Field::Cookie(_) | Field::Parameter(_))),
    };
    if contains(value, &is_escaped) {
        cx.differs(id, escaping(effect));
    }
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
        let cases = contains(&request.path, &is_value)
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
        describe_escaping(cx, step.id, &value, "response-header:location");
        let target = match kind.as_str() {
            "location" if has("keep-query") => Expr::concat([value, request.query_suffix()]),
            "location" => value,
            "prefix" if value.constant() == Some("/") => rest,
            "prefix" => Expr::concat([value, rest]),
            _ => Expr::concat([value, "://".into(), Field::Header("host".to_owned()).into(), rest]),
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
