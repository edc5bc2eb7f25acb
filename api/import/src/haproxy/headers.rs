//! The rules that change headers, and all `http-response` rules.

use serde_json::{Value, json};

use super::acl::{Alternative, Special, split_condition};
use super::phases::{Flow, Pass};
use super::sample::with_groups;
use crate::context::Context;
use crate::directive::{Directive, after, is_in, word};
use crate::note::{Converted, logging, no_equivalent};
use crate::policy::regex::{Regex, whole};
use crate::policy::{Cond, Edit, Expr, Side, Step, edit_header};

/// Whether a condition holds only for responses without this header. A lifetime must not replace the member's.
fn is_default_value(condition: &[String], name: &str) -> bool {
    let (text, name) = (condition.join(" ").to_ascii_lowercase(), name.to_ascii_lowercase());
    let test = ["unless {", "if !{", "if ! {"].iter().find_map(|it| text.strip_prefix(it));
    test.is_some_and(|it| it == format!(" res.hdr({name}) -m found }}"))
        && !is_in("cache-control expires content-* set-cookie", &name)
}

impl<'f, 'a> Flow<'f, 'a> {
    pub(super) fn request_header(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        step: &Step,
        cond: &Cond,
        action: &[String],
    ) -> Converted {
        let (verb, name) = (word(action, 0), word(action, 1));
        let value = pass.scope(false).format(cx, action.last().map_or("", String::as_str));
        let (old, is_host) = (pass.request.header(name), name.eq_ignore_ascii_case("host"));
        let (edit, new, cond) = match verb {
            "set-header" => (Some(Edit::Set(value.clone())), value.clone(), cond.clone()),
            "add-header" => {
                let joined = Expr::concat([old.clone(), ", ".into(), value.clone()]);
                let new = if is_host {
                    value.clone()
                } else {
                    Expr::when(name, &old.is_set(), joined, value.clone())
                };
                (Some(Edit::Add(value.clone())), new, cond.clone())
            }
            "del-header" if after(action, "-m").is_none_or(|it| it == "str") => {
                (Some(Edit::Remove), Expr::default(), cond.clone())
            }
            "del-header" => {
                let why = note!(
                    "Headers can be removed only by their full names, so clients can send these to the members. List each one that the members trust."
                );
                return Err(why.visible().affects(format!("request-header:*{name}*")));
            }
            "replace-header" | "replace-value" => {
                let pattern = Regex::from_pcre(word(action, 2), false)?.pattern;
                let new = with_groups(&value, &|group| old.capture(&pattern, group));
                (None, new, cond.and(&old.matches_regex(&pattern)))
            }
            _ => return Err(no_equivalent(&action.join(" "))),
        };
        let unknown =
            if edit.is_some() { &value } else { &new }.unknown().or(cond.unknown()).cloned();
        if !is_host || unknown.is_none() {
            pass.request.set_header(&cond, name, new);
        }
        match (unknown, edit) {
            (None, _) if is_host => {}
            (None, Some(edit)) => {
                self.rules.header(cx, &step.and(&cond), (Side::Request, name, &edit))?;
            }
            (None, None) => {
                let body = self.replacement(cx, step, "request_headers", action, &value)?;
                self.rules.push(cx, step, body);
            }
            (Some(why), _) => {
                // Members may trust this header, so a client must not be able to supply it.
                if !is_host && verb != "add-header" {
                    let step = Step { when: step.when.assuming(true), ..step.clone() };
                    self.rules.header(cx, &step, (Side::Request, name, &Edit::Remove))?;
                }
                return Err(why.affects(format!("request-header:{name}")));
            }
        }
        Ok(())
    }

    /// The fields of a rule for `replace-header` or `replace-value`, under `key`.
    fn replacement(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        key: &str,
        action: &[String],
        value: &Expr,
    ) -> Converted<Value> {
        let (name, pattern) =
            (word(action, 1), whole(&Regex::from_pcre(word(action, 2), false)?.pattern));
        let to = self.rules.template(cx, step, value, None)?;
        let to =
            (0..10).fold(to, |to, group| to.replace(&format!("\\{group}"), &format!("${group}")));
        if word(action, 0) == "replace-value" {
            let why = note!(
                "The pattern is applied to each line of the header, not to each comma-separated value."
            );
            cx.differs(
                step.id,
                why.visible().affects(format!("{}:{name}", key.replace("_headers", "-header"))),
            );
        }
        Ok(json!({ key: { "replace": [{ "name": name, "pattern": pattern, "to": to }] } }))
    }

    pub(super) fn response_action(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        line: &Directive,
        words: &[String],
    ) {
        let (action, condition) = split_condition(words);
        let (verb, name) = (word(action, 0), word(action, 1));
        if is_in("capture set-log-level", verb) {
            return cx.not_needed(line.id, logging());
        }
        if verb == "cache-store" {
            return cx.converted(line.id);
        }
        if is_in("add-header set-header", verb) && is_default_value(condition, name) {
            let why = note!("The header is set even if the member sends it.").visible();
            cx.differs(line.id, why.affects(format!("response-header:{name}")));
            let words: Vec<_> =
                ["set-header".to_owned()].into_iter().chain(action[1..].to_vec()).collect();
            return self.response_action(cx, pass, line, &words);
        }
        let alternatives = pass.scope(true).alternatives(cx, condition);
        if is_in("deny silent-drop", verb) {
            let step =
                pass.step(line, verb, &Cond::any(alternatives.iter().map(Alternative::plain)));
            let why = note!(
                "Rules cannot refuse a response, so the requests that might lead to it are denied. Use a Lua script (docs/scripts.md)."
            );
            return self.rules.deny(cx, &step, why);
        }
        let plain = Cond::any(
            alternatives.iter().filter(|it| it.special.is_none()).map(|it| it.cond.clone()),
        );
        let specials = alternatives.into_iter().filter(|it| it.special.is_some());
        for Alternative { cond, special } in
            [Alternative { cond: plain, special: None }].into_iter().chain(specials)
        {
            let step = pass.step(line, "response-headers", &cond);
            let result = self.response_header(cx, pass, &step, action).and_then(|mut body| {
                match special {
                    None => {}
                    Some((Special::Status(list), is_negated)) => {
                        let runs = crate::probe::status_runs(|it| list.contains(&it) != is_negated);
                        let ranges: Vec<_> =
                            runs.iter().map(|(first, last)| format!("{first}-{last}")).collect();
                        body["response_headers"]["status_ranges"] = json!(ranges);
                    }
                    Some((Special::ContentType(list), is_negated)) => {
                        body["response_headers"]
                            [if is_negated { "except_content_types" } else { "content_types" }] =
                            json!(list);
                    }
                    Some((other, _)) => return Err(other.misplaced()),
                }
                self.rules.push(cx, &step, body);
                cond.unknown().cloned().map_or(Ok(()), Err)
            });
            cx.settle(
                line.id,
                result.map_err(|why| why.affects(format!("response-header:{name}"))),
            );
        }
    }

    fn response_header(
        &mut self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        step: &Step,
        action: &[String],
    ) -> Converted<Value> {
        let (verb, name) = (word(action, 0), word(action, 1));
        let value = pass.scope(true).format(cx, action.last().map_or("", String::as_str));
        let mut body = json!({});
        let edit = match verb {
            "set-header" => Edit::Set(value),
            "add-header" => Edit::Add(value),
            "del-header" if after(action, "-m").is_none_or(|it| it == "str") => Edit::Remove,
            "replace-header" | "replace-value" => {
                return self.replacement(cx, step, "response_headers", action, &value);
            }
            _ => return Err(note!("Only header changes can depend on the response.")),
        };
        edit_header(cx, &mut self.rules, step, &mut body, (Side::Response, name, &edit))?;
        Ok(body)
    }
}
