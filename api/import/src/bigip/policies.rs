//! Local traffic policies.

use serde_json::json;

use super::irule::{Exits, Flow};
use super::values::{Evaluator, Text, compare, unsupported};
use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, after, is_in};
use crate::note::{Converted, logging, no_equivalent};
use crate::policy::{Cond, Edit, Expr, Field, Side, Step};

/// The words of a condition or action.
fn words(item: &Directive) -> Vec<String> {
    item.children().iter().map(|it| it.name().to_owned()).collect()
}

fn refuses(words: &[String]) -> bool {
    let has = |word: &str| words.iter().any(|it| it == word);
    (has("forward") || has("shutdown")) && (has("reset") || has("connection") || words.len() == 1)
}

fn items<'a>(rule: &'a Directive, key: &str) -> &'a [Directive] {
    rule.child(key).map_or(&[], Directive::children)
}

/// How well a rule matches: by its number of conditions, and then by the length of its values. Where values differ in
/// length, a rule that refuses has the benefit.
fn rank(rule: &Directive) -> (usize, Option<usize>) {
    let conditions = items(rule, "conditions");
    let lengths = conditions.iter().flat_map(|it| items(it, "values")).map(|it| it.name().len());
    let is_refusal = items(rule, "actions").iter().any(|it| refuses(&words(it)));
    (conditions.len(), if is_refusal { lengths.max() } else { lengths.min() })
}

impl<'a> Flow<'_, 'a> {
    pub(super) fn policy(&mut self, cx: &mut Context<'_>, policy: &'a Directive) {
        cx.mark_all(policy, Outcome::Converted, None);
        let strategy = policy.child("strategy");
        let mut rules: Vec<_> = items(policy, "rules").iter().collect();
        rules
            .sort_by_key(|rule| rule.child("ordinal").and_then(|it| it.arg(0).parse::<u32>().ok()));
        if let Some(line) = strategy.filter(|it| it.arg(0).ends_with("best-match")) {
            cx.differs(line.id, note!("Rules with more conditions or longer values go first, which is close to the best match. Check their order.").visible());
            rules.sort_by_cached_key(|rule| std::cmp::Reverse(rank(rule)));
        }
        let (original, mut exits) = (self.request.clone(), Exits::default());
        for rule in rules {
            let evaluator = Evaluator {
                objects: self.objects,
                usage: self.usage,
                rule: policy,
                request: &original,
                when: &Cond::TRUE,
                is_response: false,
                depth: 0,
            };
            let conditions = rule.child("conditions").map_or(&[][..], Directive::children).iter();
            let conditions = conditions.map(|it| {
                let cond = condition(cx, evaluator, it);
                cx.settle(it.id, cond.clone()).unwrap_or_else(|| cond.unwrap_or_else(Cond::from))
            });
            let cond = Cond::all(conditions.collect::<Vec<_>>());
            let (when, mut is_final) = (exits.remaining(cx, &cond), false);
            for action in items(rule, "actions") {
                let (words, mut step) = (words(action), Step::new(action.id, rule.name(), &when));
                if refuses(&words) {
                    step = exits.restriction(cx, &step);
                }
                let result = self.action(cx, evaluator, &step, &words);
                let is_redirect = words.first().is_some_and(|it| it == "http-reply");
                if let Some(why) = result.as_ref().err().filter(|_| {
                    is_redirect
                        && when.unknown().is_none()
                        && !words.iter().any(|it| it == "response")
                }) {
                    self.rules.deny(cx, &step, why.clone());
                }
                is_final |=
                    cx.settle(action.id, result).is_some() && (is_redirect || refuses(&words));
            }
            // The requests of a rule with a final action never reach the later ones.
            let is_handled = is_final && when.unknown().is_none();
            if strategy.is_none_or(|it| !it.arg(0).ends_with("all-match")) && !is_handled {
                exits.add(&cond);
            }
        }
    }

    fn action(
        &mut self,
        cx: &mut Context<'_>,
        evaluator: Evaluator<'_, 'a>,
        step: &Step,
        words: &[String],
    ) -> Converted {
        let has = |word: &str| words.iter().any(|it| it == word);
        let mut value = |key| {
            let text = after(words, key).ok_or_else(|| crate::note::undefined(key))?;
            Ok(text
                .strip_prefix("tcl:")
                .map_or(text.into(), |tcl| evaluator.word(cx, &format!("\"{tcl}\"")).exact()))
        };
        let side = if has("response") { Side::Response } else { Side::Request };
        match crate::directive::word(words, 0) {
            "forward" if has("pool") => {
                let name: Expr = value("pool")?;
                self.select(cx, step, evaluator.rule, &name)
            }
            "forward" if has("virtual") => {
                let name: Expr = value("virtual")?;
                self.hand_over(cx, step, evaluator.rule, &name).or_else(|why| {
                    self.rules.deny(cx, step, why);
                    Ok(())
                })
            }
            _ if refuses(words) => {
                self.rules.restrict(cx, step, json!({ "action": "close" }));
                Ok(())
            }
            "http-reply" if side == Side::Request => {
                let (target, status) = (
                    value("location")?,
                    after(words, "code").and_then(|it| it.parse().ok()).unwrap_or(302),
                );
                self.rules.redirect(cx, step, (&self.request, status), &target, &json!({}))
            }
            "http-uri" if !has("query-string") => {
                let target = value(if has("path") { "path" } else { "value" })?;
                self.set_target(cx, step, &target, !has("path"))
            }
            kind @ ("cache" | "compress") if has("disable") => {
                self.disable(cx, step, if kind == "cache" { kind } else { "compression" });
                Ok(())
            }
            "persist" if has("disable") => {
                self.rules.push(cx, step, json!({ "persistence": { "type": "none" } }));
                Ok(())
            }
            "http-host" => {
                let edit = Edit::Set(value("value")?);
                self.header(cx, step, (Side::Request, "host", &edit))
            }
            "http-header" => {
                let edit = if has("remove") {
                    Edit::Remove
                } else if has("insert") {
                    Edit::Add(value("value")?)
                } else {
                    Edit::Set(value("value")?)
                };
                self.header(cx, step, (side, after(words, "name").unwrap_or_default(), &edit))
            }
            "asm" | "l7dos" | "bot-defense" if has("disable") => Ok(()),
            "asm" => {
                self.rules.deny(cx, step, super::virtuals::security_module());
                Ok(())
            }
            "log" => {
                cx.not_needed(step.id, logging());
                Ok(())
            }
            _ => Err(no_equivalent(&words[..words.len().min(3)].join(" "))),
        }
    }
}

fn condition(
    cx: &mut Context<'_>,
    evaluator: Evaluator<'_, '_>,
    item: &Directive,
) -> Converted<Cond> {
    let (words, request) = (words(item), evaluator.request);
    let has = |word: &str| words.iter().any(|it| it == word);
    let name = after(&words, "name").unwrap_or_default().to_owned();
    let value = match crate::directive::word(&words, 0) {
        _ if has("response") => return Err(unsupported("response")),
        "http-uri" if has("path") => request.path.clone(),
        "http-uri" if has("scheme") => request.scheme.into(),
        "http-uri" if has("extension") => request.path.capture(r"\.([^./]*)$", 1),
        "http-uri" if has("query-string") => request.query.clone(),
        "http-uri" if has("query-parameter") => Field::Parameter(name).into(),
        "http-uri" if has("path-segment") => {
            let skipped = crate::units::number::<u8>(after(&words, "index").unwrap_or("1"))?
                .saturating_sub(1);
            request.path.capture(&format!("^(?:/[^/]*){{{skipped}}}/([^/]*)"), 1)
        }
        "http-uri" | "http-host" if has("host") => Field::Host.into(),
        "http-uri" if !has("port") => request.target(),
        "http-host" if !has("port") => request.header("host"),
        "http-method" => Field::Method.into(),
        "http-header" => request.header(&name),
        "http-referer" if has("host") => request.header("referer").capture("^[^/]*//([^/:?]*)", 1),
        "http-referer" if has("path") => {
            request.header("referer").capture("^[^/]*//[^/]*([^?]*)", 1)
        }
        "http-referer" if !has("scheme") && !has("port") => request.header("referer"),
        "http-cookie" => Field::Cookie(name).into(),
        "tcp" if has("port") && has("local") => request.port.clone(),
        "ssl-extension" if has("server-name") => Field::Sni.into(),
        "tcp" if has("address") && !has("local") => Field::Client.into(),
        _ => return Err(unsupported(&words[..words.len().min(2)].join(" "))),
    };
    let operator = words
        .iter()
        .find(|it| is_in("starts-with ends-with contains equals matches", it))
        .map_or("equals", String::as_str);
    let mut texts: Vec<_> =
        items(item, "values").iter().map(|it| it.name().replace("\\*", "*")).collect();
    if after(&words, "datagroup").is_some_and(|it| super::short(it) == "private_net") {
        texts = super::values::PRIVATE_NETWORKS.map(str::to_owned).to_vec();
    } else if let Some(name) = after(&words, "datagroup") {
        let group = evaluator.objects.find("data-group", name, evaluator.rule)?;
        texts = super::records(cx, evaluator.objects, group)?.into_iter().map(|it| it.0).collect();
        cx.mark_all(group, Outcome::Converted, None);
    }
    texts.iter_mut().filter(|_| !has("case-sensitive")).for_each(|it| it.make_ascii_lowercase());
    let texts: Vec<_> = texts.iter().map(String::as_str).collect();
    let cond = match has("exists") {
        true => value.matches(crate::policy::Pattern::Present),
        false => {
            compare(&Text { value, is_folded: !has("case-sensitive") }, operator, &texts, None)?
        }
    };
    Ok(cond.negated_if(has("not")))
}
