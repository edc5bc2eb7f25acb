//! Rules cannot test a response, so only common idioms that do so are converted.

use serde_json::{Value, json};

use super::irule::Flow;
use super::tcl;
use super::values::Evaluator;
use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{Converted, code};
use crate::policy::regex::escape;
use crate::policy::{Edit, Expr, Side, Step};

/// Stands for each name in `HTTP::cookie names`.
pub(super) const EVERY_COOKIE: &str = "*";

/// The words of simple Tcl, without its punctuation.
fn plain(text: &str) -> Vec<&str> {
    text.split(|c: char| c.is_whitespace() || "{}[]()\"".contains(c))
        .filter(|it| !it.is_empty())
        .collect()
}

/// The replacement for `HTTP::header replace NAME [string map {FROM TO} [HTTP::header NAME]]`.
pub(super) fn replacement(command: &Directive) -> Option<Value> {
    let (name, value) = (tcl::inner(command.arg(1)), command.arg(2));
    let (["string", "map", from, to, "HTTP::header", own]
    | ["string", "map", from, to, "HTTP::header", "value", own]) = plain(value)[..]
    else {
        return None;
    };
    let is_plain = command.arg(0) == "replace"
        && own.eq_ignore_ascii_case(name)
        && !value.contains(['$', '\\']);
    is_plain.then(|| json!({ "name": name, "pattern": escape(from), "to": to }))
}

/// The persistence of an iRule that only follows the application's session cookie.
pub(super) fn session_cookie(cx: &mut Context<'_>, rule: &Directive) -> Option<Value> {
    let (mut names, mut timeout_s) = (Vec::new(), None);
    for command in rule.children().iter().flat_map(Directive::descendants) {
        match plain(&command.words.join(" "))[..] {
            ["when", "HTTP_REQUEST" | "HTTP_RESPONSE"]
            | ["if"]
            | ["log", ..]
            | ["if", "HTTP::cookie", "exists", _] => {}
            ["persist", "uie", "HTTP::cookie", name, ref rest @ ..]
            | ["persist", "add", "uie", "HTTP::cookie", name, ref rest @ ..]
                if rest.len() < 2 && name != "value" =>
            {
                names.push(name.to_owned());
                timeout_s = rest.first().and_then(|it| it.parse::<u32>().ok()).or(timeout_s);
            }
            _ => return None,
        }
    }
    let name = names
        .first()
        .filter(|first| !first.contains('$') && names.iter().all(|it| it == *first))?;
    cx.mark_all(rule, Outcome::Converted, None);
    Some(json!({ "type": "application_cookie", "name": name, "idle_timeout_s": timeout_s }))
}

impl Flow<'_, '_> {
    /// Converts an `if` that changes the response header that it tests. `None` if it does anything else.
    pub(super) fn guarded_edit(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        rule: &Directive,
        command: &Directive,
    ) -> Option<()> {
        let [branch] = command.children() else { return None };
        let edits: Vec<_> = branch.children().iter().filter(|it| it.name() != "log").collect();
        let [edit] = edits[..] else { return None };
        let (test, name) = (branch.arg(0).replace('!', " not "), tcl::inner(edit.arg(1)));
        let is_header = |it: &str| edit.name() == "HTTP::header" && it.eq_ignore_ascii_case(name);
        let step = &Step { id: edit.id, ..step.clone() };
        let mut changes = json!({});
        match (&plain(&test)[..], edit.arg(0)) {
            (["HTTP::header", "exists", own], "remove") if is_header(own) => {
                changes["remove"] = json!([name]);
            }
            (["HTTP::header", "exists", own], _) if is_header(own) => {
                changes["replace"] = json!([replacement(edit)?]);
            }
            (["HTTP::is_redirect"], _) if is_header("location") => {
                changes = json!({ "replace": [replacement(edit)?], "statuses": [301, 302, 303, 305, 307] });
            }
            (["not", "HTTP::header", "exists", own], verb)
                if is_header(own) && is_in("insert replace", verb) && edit.args().len() == 3 =>
            {
                let evaluator = Evaluator {
                    objects: self.objects,
                    usage: self.usage,
                    rule,
                    request: &self.request,
                    when: &step.when,
                    is_response: true,
                    depth: 0,
                };
                let value = evaluator.word(cx, edit.arg(2)).exact();
                self.header(cx, step, (Side::Response, name, &Edit::Set(value))).ok()?;
                let why = note!("The header is set even if the member sends it.").visible();
                cx.differs(
                    branch.id,
                    why.affects(format!("response-header:{}", name.to_ascii_lowercase())),
                );
            }
            _ => return None,
        }
        if changes != json!({}) {
            self.rules.push(cx, step, json!({ "response_headers": changes }));
        }
        cx.mark_all(command, Outcome::Converted, None);
        Some(())
    }

    /// Adds `Secure` or `HttpOnly` to a cookie of the response.
    pub(super) fn flag_cookie(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        flag: &str,
        name: &Expr,
    ) -> Converted {
        let attribute = match flag {
            "secure" => "Secure",
            "httponly" => "HttpOnly",
            _ => return Err(code()),
        };
        let start = match name.constant().ok_or_else(code)? {
            EVERY_COOKIE => String::new(),
            name => format!("{}=", escape(name)),
        };
        let edit = json!({ "name": "Set-Cookie", "pattern": format!("^({start}.*)$"), "to": format!("$1; {attribute}") });
        self.rules.push(cx, step, json!({ "response_headers": { "replace": [edit] } }));
        Ok(())
    }
}
