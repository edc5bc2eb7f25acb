//! Runs the commands of iRules, and turns them into rules.

use serde_json::json;

use super::values::{Evaluator, compare, folded_key, unsupported};
use super::{Objects, pools, tcl};
use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, after, is_in};
use crate::note::{Converted, code, logging};
use crate::policy::{Cond, Edit, Expr, Request, Rules, Side, Step, Url, edit_header};
use crate::stream::Admission;
use crate::units::number;

/// The conversion of one virtual server's iRules and policies.
pub(super) struct Flow<'f, 'a> {
    pub(super) objects: &'f Objects<'a>,
    pub(super) usage: &'f pools::Usage,
    pub(super) rules: Rules,
    pub(super) admission: Admission,
    pub(super) request: Request,
    /// The pools that were selected. The last one whose condition holds applies.
    pub(super) selections: Vec<(Step, String)>,
}

/// One event of one iRule.
struct Event<'a> {
    rule: &'a Directive,
    name: &'a str,
    /// The requests for which the event has not returned.
    active: Cond,
}

/// Whether Tcl that is not converted may refuse a client.
fn may_refuse(command: &Directive) -> bool {
    let words = command
        .descendants()
        .into_iter()
        .flat_map(|it| &it.words)
        .flat_map(|it| it.split(|c: char| c.is_whitespace() || "{}[];".contains(c)));
    let words: Vec<_> = words.collect();
    words.iter().any(|it| is_in("reject drop discard TCP::close ACCESS::* AUTH::*", it))
        || words.windows(2).any(|it| it[0] == "HTTP::respond" && is_in("401 403 404", it[1]))
}

impl<'a> Flow<'_, 'a> {
    /// Runs the events of these iRules that `names` lists, by priority.
    pub(super) fn events(&mut self, cx: &mut Context<'_>, rules: &[&'a Directive], names: &str) {
        let events = rules.iter().flat_map(|rule| rule.all("when").map(move |when| (*rule, when)));
        let mut events: Vec<_> = events.filter(|it| is_in(names, it.1.arg(0))).collect();
        events.sort_by_key(|it| {
            after(it.1.args(), "priority").and_then(|it| it.parse().ok()).unwrap_or(500)
        });
        for (rule, when) in events {
            cx.converted(when.id);
            self.block(
                cx,
                &mut Event { rule, name: when.arg(0), active: Cond::TRUE },
                when.children(),
                &Cond::TRUE,
            );
        }
    }

    /// Reports the events that were not run.
    pub(super) fn other_events(&mut self, cx: &mut Context<'_>, rules: &[&'a Directive]) {
        for command in rules
            .iter()
            .inspect(|it| cx.converted(it.id))
            .flat_map(|it| it.children())
            .collect::<Vec<_>>()
        {
            let only_logs = command.children().iter().all(|it| is_in("log HSL::*", it.name()));
            if cx.is_settled(command.id)
                && command.name() == "when"
                && cx.records[command.id.0].outcome == Some(Outcome::Converted)
            {
            } else if command.name() == "when" && only_logs
                || is_in(
                    "description priority timing nodelete nowrite ignore-verification definition-*",
                    command.name(),
                )
            {
                cx.mark_all(command, Outcome::NotNeeded, Some(&logging()));
            } else {
                cx.mark_all(command, Outcome::Unconverted, Some(&code()));
                if may_refuse(command) {
                    self.admission.add(cx, command.id, &code().into(), "deny");
                }
            }
        }
    }

    fn evaluator<'e>(&'e self, event: &Event<'a>) -> Evaluator<'e, 'a> {
        Evaluator {
            objects: self.objects,
            rule: event.rule,
            request: &self.request,
            is_response: event.name.contains("RESPONSE"),
            depth: 0,
        }
    }

    fn block(
        &mut self,
        cx: &mut Context<'_>,
        event: &mut Event<'a>,
        commands: &'a [Directive],
        cond: &Cond,
    ) {
        for command in commands {
            let step = Step::new(command.id, super::label(event.rule), &event.active.and(cond));
            if !cx.spend(20 + step.when.measure().0) {
                return;
            }
            match command.name() {
                "if" | "switch" if command.block.is_some() => {
                    self.branches(cx, event, command, cond);
                }
                "log" => cx.not_needed(command.id, logging()),
                _ => {
                    let result = self.command(cx, event, command, &step);
                    match result {
                        Err(why) if may_refuse(command) => {
                            self.refuse(cx, event, &step.and(&why.into()));
                        }
                        result => drop(cx.settle(command.id, result)),
                    }
                }
            }
        }
    }

    fn branches(
        &mut self,
        cx: &mut Context<'_>,
        event: &mut Event<'a>,
        command: &'a Directive,
        cond: &Cond,
    ) {
        let evaluator = self.evaluator(event);
        let subject = evaluator.word(cx, command.words.last().map_or("", String::as_str));
        let operator = [("-glob", "matches_glob"), ("-regexp", "matches_regex")]
            .iter()
            .find(|it| command.has(it.0))
            .map_or("equals", |it| it.1);
        let test = |branch: &Directive| match branch.name() {
            "if" | "elseif" => evaluator.condition(cx, branch.arg(0)),
            _ if branch.name() == "else" || branch.has("default") => Cond::TRUE,
            _ => compare(
                &subject,
                operator,
                &branch.args().iter().map(|it| tcl::inner(it)).collect::<Vec<_>>(),
                None,
            )
            .unwrap_or_else(Cond::from),
        };
        let tests: Vec<_> = command.children().iter().map(test).collect();
        let mut rest = cond.clone();
        cx.converted(command.id);
        for (branch, test) in command.children().iter().zip(tests) {
            cx.settle(branch.id, test.unknown().cloned().map_or(Ok(()), Err));
            self.block(cx, event, branch.children(), &rest.and(&test));
            rest = rest.and(&test.not());
        }
    }

    fn refuse(&mut self, cx: &mut Context<'_>, event: &Event<'a>, step: &Step) {
        if event.name == "CLIENT_ACCEPTED" {
            self.admission.add(cx, step.id, &step.when, "deny");
        } else {
            self.rules.restrict(cx, step, json!({ "action": "close" }));
            cx.converted(step.id);
        }
    }

    fn command(
        &mut self,
        cx: &mut Context<'_>,
        event: &mut Event<'a>,
        command: &'a Directive,
        step: &Step,
    ) -> Converted {
        let evaluator = self.evaluator(event);
        let texts: Vec<_> =
            command.args().iter().take(64).map(|it| evaluator.word(cx, it)).collect();
        let values: Vec<_> = texts.iter().map(|it| it.clone().exact()).collect();
        let (is_request, side) = (
            event.name == "HTTP_REQUEST",
            if evaluator.is_response { Side::Response } else { Side::Request },
        );
        match (command.name(), &values[..]) {
            ("set", [name, _]) => {
                self.request.set_variable(&step.when, name.start(), texts[1].value.clone());
                if texts[1].is_folded {
                    self.request.set_variable(&Cond::TRUE, &folded_key(name.start()), "1".into());
                }
                return texts[1].value.unknown().cloned().map_or(Ok(()), Err);
            }
            // A restriction after it must still apply if its condition is unknown.
            ("return", _) | ("event", _) => {
                event.active = event.active.and(&step.when.assuming(false).not());
            }
            ("reject" | "drop" | "discard" | "TCP::close", _) if side == Side::Request => {
                self.refuse(cx, event, step);
            }
            ("HTTP::close", _) => self.rules.push(cx, step, json!({ "keep_alive": false })),
            ("pool", [name]) if side == Side::Request => self.select(cx, step, event.rule, name)?,
            ("HTTP::redirect", [target]) if is_request => {
                self.rules.redirect(cx, step, (&self.request, 302), target, &json!({}))?;
            }
            ("HTTP::respond", [status, rest @ ..]) if is_request => {
                self.respond(cx, step, number(status.start())?, rest)?;
            }
            ("HTTP::uri" | "HTTP::path", [value]) if is_request => {
                self.set_target(step, value, command.name() == "HTTP::uri")?;
            }
            ("HTTP::host", [value]) if is_request => {
                self.header(cx, step, (side, "host", &Edit::Set(value.clone())))?;
            }
            ("HTTP::header", [verb, rest @ ..]) if event.name.starts_with("HTTP_") => {
                let edit = |value: &Expr| match verb.start() {
                    "insert" => Ok(Edit::Add(value.clone())),
                    "replace" => Ok(Edit::Set(value.clone())),
                    _ => Err(unsupported(&command.words.join(" "))),
                };
                match rest {
                    [name] if verb.start() == "remove" => {
                        self.header(cx, step, (side, name.start(), &Edit::Remove))?;
                    }
                    [_, _, ..] => rest.as_chunks().0.iter().try_for_each(|[name, value]| {
                        self.header(cx, step, (side, name.start(), &edit(value)?))
                    })?,
                    _ => return Err(code()),
                }
            }
            _ => return Err(code()),
        }
        Ok(())
    }

    /// Selects the pool with this name.
    pub(super) fn select(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        from: &Directive,
        name: &Expr,
    ) -> Converted {
        for (cond, name) in name
            .cases(1_000)
            .ok_or_else(code)?
            .into_iter()
            .rev()
            .filter(|it| !it.1.parts().is_empty())
        {
            let pool = self.objects.find("pool", name.constant().ok_or_else(code)?, from)?;
            let pool = pools::add(cx, self.objects, pool, self.usage);
            self.selections.push((Step { name: pool.clone(), ..step.and(&cond) }, pool));
        }
        Ok(())
    }

    pub(super) fn set_target(&mut self, step: &Step, value: &Expr, has_query: bool) -> Converted {
        value.unknown().or(step.when.unknown()).cloned().map_or(Ok(()), Err)?;
        let url = Url::split(value);
        self.request.set_path(&step.when, url.path);
        if has_query {
            self.request.set_query(&step.when, url.query.unwrap_or_default());
        }
        Ok(())
    }

    pub(super) fn header(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        (side, name, edit): (Side, &str, &Edit),
    ) -> Converted {
        let value = if let Edit::Set(value) | Edit::Add(value) = edit {
            value.clone()
        } else {
            Expr::default()
        };
        let is_host = side == Side::Request && name.eq_ignore_ascii_case("host");
        if is_host {
            value.unknown().or(step.when.unknown()).cloned().map_or(Ok(()), Err)?;
        } else {
            self.rules.header(cx, step, (side, name, edit))?;
        }
        if side == Side::Request {
            self.request.set_header(&step.when, name, value);
        }
        Ok(())
    }

    fn respond(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        status: u16,
        arguments: &[Expr],
    ) -> Converted {
        let arguments: Vec<_> =
            arguments.iter().filter(|it| !is_in("noserver -reset", it.start())).collect();
        let (mut body, mut respond, mut location) = (json!({}), json!({ "status": status }), None);
        for [name, value] in arguments.as_chunks().0 {
            match name.start().to_ascii_lowercase().as_str() {
                "content" => {
                    respond["body"] = json!(value.constant().ok_or_else(|| note!(
                        "The body of a fixed response cannot contain variables."
                    ))?);
                }
                "content-type" => respond["content_type"] = json!(value.constant()),
                "location" => location = Some(*value),
                "-version" => {}
                _ => edit_header(
                    cx,
                    &mut self.rules,
                    step,
                    &mut body,
                    (Side::Response, name.start(), &Edit::Add(Expr::clone(value))),
                )?,
            }
        }
        if let Some(target) = location {
            return self.rules.redirect(cx, step, (&self.request, status), target, &body);
        }
        if respond["body"].is_string() && respond["content_type"].is_null() {
            respond["content_type"] = json!("text/html");
        }
        body["action"] = json!({ "respond": respond });
        if (400..500).contains(&status) {
            self.rules.restrict(cx, step, body);
        } else {
            self.rules.push(cx, step, body);
        }
        Ok(())
    }
}
