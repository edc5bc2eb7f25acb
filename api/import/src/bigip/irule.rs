//! Runs the commands of iRules, and turns them into rules.

use serde_json::json;

use super::cases::excluding;
use super::effects::{calls, cleared_headers, may_limit_cache, may_refuse, written};
use super::responses::{EVERY_COOKIE, replacement};
use super::values::{Evaluator, Text, compare, folded_key, unsupported};
use super::{Objects, pools, tcl};
use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, after, is_in};
use crate::note::{Converted, Note, code, logging};
use crate::policy::{Cond, Edit, Expr, Request, Rules, Side, Step};
use crate::stream::Admission;
use crate::units::number;

/// The events that are run.
const EVENTS: &str =
    "RULE_INIT CLIENT_ACCEPTED HTTP_REQUEST LB_FAILED HTTP_RESPONSE HTTP_RESPONSE_RELEASE";

/// The conversion of one virtual server's iRules and policies.
pub(super) struct Flow<'f, 'a> {
    pub(super) objects: &'f Objects<'a>,
    pub(super) usage: &'f pools::Usage,
    pub(super) rules: Rules,
    pub(super) admission: Admission,
    pub(super) request: Request,
    /// The pools that were selected. The last one whose condition holds applies.
    pub(super) selections: Vec<(Step, String)>,
    /// The requests for which `SSL::disable serverside` has turned off TLS to the members.
    pub(super) unencrypted: Cond,
    /// The events that `event disable` has turned off, and for which requests.
    pub(super) disabled: Vec<(&'a str, Cond)>,
}

/// The requests that no longer reach a command or policy rule.
#[derive(Default)]
pub(super) struct Exits {
    known: Vec<Cond>,
    doubtful: Vec<Cond>,
}

impl Exits {
    pub(super) fn add(&mut self, cond: &Cond) {
        self.known.push(cond.assuming(false));
        self.doubtful.extend(cond.unknown().map(|_| cond.clone()));
    }

    /// The requests among `cond` that may still be there.
    pub(super) fn remaining(&self, cx: &mut Context<'_>, cond: &Cond) -> Cond {
        excluding(cx, cond, &self.known)
    }

    /// The step of a restriction, which also denies the requests that may have left, and reports that.
    pub(super) fn restriction(&self, cx: &mut Context<'_>, step: &Step) -> Step {
        Step { when: excluding(cx, &step.when, &self.doubtful), ..step.clone() }
    }
}

/// One event of one iRule.
struct Event<'a> {
    rule: &'a Directive,
    name: &'a str,
    exits: Exits,
}

fn report_first_match(cx: &mut Context<'_>, command: &Directive) {
    if command.args().iter().any(|it| it.contains("[string map ")) {
        let why =
            note!("`string map` replaces only the first match, and leaves the query as it is.");
        cx.differs(command.id, why.visible().affects("path"));
    }
}

impl<'a> Flow<'_, 'a> {
    /// Runs the events of these iRules that `names` lists, by priority.
    pub(super) fn events(
        &mut self,
        cx: &mut Context<'_>,
        rules: &[&'a Directive],
        names: &str,
        cond: &Cond,
    ) {
        let mut events = Vec::new();
        for rule in rules {
            let mut default = 500;
            for command in rule.children() {
                let priority = after(&command.words, "priority").and_then(|it| it.parse().ok());
                match command.name() {
                    "priority" => default = priority.unwrap_or(default),
                    "when" if is_in(names, command.arg(0)) => {
                        events.push((priority.unwrap_or(default), *rule, command));
                    }
                    _ => {}
                }
            }
        }
        events.sort_by_key(|it| it.0);
        for (_, rule, when) in events {
            let mut event = Event { rule, name: when.arg(0), exits: Exits::default() };
            let disabled = self.disabled.iter().filter(|it| it.0 == "all" || it.0 == event.name);
            disabled.for_each(|it| event.exits.add(&it.1));
            cx.converted(when.id);
            self.block(cx, &mut event, when.children(), cond);
        }
    }

    /// An evaluator for all requests, in which names are relative to `owner`.
    pub(super) fn evaluator_of(&self, owner: &'a Directive) -> Evaluator<'_, 'a> {
        self.evaluator(
            &Event { rule: owner, name: "HTTP_REQUEST", exits: Exits::default() },
            &Cond::TRUE,
        )
    }

    /// The value of a profile's text, which can contain Tcl commands.
    pub(super) fn expand(&self, cx: &mut Context<'_>, owner: &'a Directive, text: &str) -> Expr {
        self.evaluator_of(owner).word(cx, &format!("\"{text}\"")).exact()
    }

    /// Makes the global variables unknown that other connections may write.
    pub(super) fn assume_other_clients(&mut self, cx: &mut Context<'_>, rules: &[&'a Directive]) {
        let events =
            rules.iter().flat_map(|it| it.all("when")).filter(|it| it.arg(0) != "RULE_INIT");
        for command in events.flat_map(Directive::descendants) {
            self.forget(cx, command, &Cond::TRUE, |name| name.contains("::"));
        }
    }

    /// Makes the variables of a connection unknown that its earlier requests may have changed.
    pub(super) fn assume_earlier_requests(
        &mut self,
        cx: &mut Context<'_>,
        rules: &[&'a Directive],
    ) {
        let known: Vec<_> = self.request.variables.keys().cloned().collect();
        let events =
            rules.iter().flat_map(|it| it.all("when")).filter(|it| is_in("HTTP_*", it.arg(0)));
        for command in events.flat_map(Directive::descendants) {
            cx.spend(known.len() / 8);
            self.forget(cx, command, &Cond::TRUE, |name| known.iter().any(|it| it == name));
        }
    }

    /// Allows for the effects of the events that are not run.
    pub(super) fn assume_other_events(&mut self, cx: &mut Context<'_>, rules: &[&'a Directive]) {
        for event in
            rules.iter().flat_map(|it| it.children()).filter(|it| !is_in(EVENTS, it.arg(0)))
        {
            for command in event.descendants().into_iter().filter(|_| event.name() == "when") {
                self.forget(cx, command, &Cond::TRUE, |_| true);
            }
            if may_limit_cache(event) {
                self.disable(cx, &Step::new(event.id, "cache", &Cond::TRUE), "cache");
            }
        }
    }

    /// Makes the variables unknown that the words of a command may write.
    fn forget(
        &mut self,
        cx: &mut Context<'_>,
        command: &Directive,
        cond: &Cond,
        applies: impl Fn(&str) -> bool,
    ) {
        cx.spend(command.words.iter().map(String::len).sum::<usize>() / 8);
        let names = written(&command.words, |it| self.request.variables.contains_key(it));
        for name in names.into_iter().filter(|it| applies(it)) {
            self.request.set_variable(cond, name, unsupported(&format!("${name}")).into());
        }
    }

    /// Turns a filter off, also for the requests for which the condition is unknown.
    pub(super) fn disable(&mut self, cx: &mut Context<'_>, step: &Step, filter: &str) {
        let step = Step { when: step.when.assuming(true), ..step.clone() };
        self.rules.push(cx, &step, json!({ "filters": { "disable": [filter] } }));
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
                && matches!(
                    cx.records[command.id.0].outcome,
                    Some(Outcome::Converted | Outcome::Different)
                )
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
                if command.arg(0) != "LB_FAILED" && self.may_refuse(command) {
                    self.admission.add(cx, command.id, &code().into(), "deny");
                }
            }
        }
    }

    fn evaluator<'e>(&'e self, event: &Event<'a>, when: &'e Cond) -> Evaluator<'e, 'a> {
        Evaluator {
            objects: self.objects,
            usage: self.usage,
            rule: event.rule,
            request: &self.request,
            when,
            is_response: event.name.contains("RESPONSE"),
            depth: 0,
        }
    }

    /// Runs commands, and returns whether that has given the requests a final action.
    fn block(
        &mut self,
        cx: &mut Context<'_>,
        event: &mut Event<'a>,
        commands: &'a [Directive],
        cond: &Cond,
    ) -> bool {
        let mut is_final = false;
        for command in commands {
            if !cx.spend(20 + cond.measure().0) {
                break;
            }
            match command.name() {
                "if" | "switch" if command.block.is_some() => {
                    self.branches(cx, event, command, cond);
                }
                "log" => cx.not_needed(command.id, logging()),
                "return" => {
                    cx.converted(command.id);
                    event.exits.add(if is_final { &Cond::FALSE } else { cond });
                }
                name => {
                    let step = Step::new(
                        command.id,
                        super::label(event.rule),
                        &event.exits.remaining(cx, cond),
                    );
                    let result = match name {
                        "foreach" => self.repeat(cx, event, command, cond),
                        _ => self.command(cx, event, command, &step),
                    };
                    match result {
                        Ok(is_answered) => {
                            cx.converted(command.id);
                            is_final |= is_answered && step.when.unknown().is_none();
                        }
                        Err(why) => self.give_up(cx, event, command, &step, why),
                    }
                }
            }
        }
        is_final
    }

    /// Reports a command that is not converted. What it keeps from the members or the cache stays away from them.
    fn give_up(
        &mut self,
        cx: &mut Context<'_>,
        event: &Event<'a>,
        command: &Directive,
        step: &Step,
        why: Note,
    ) {
        cx.mark_all(command, Outcome::Unconverted, Some(&why));
        for it in
            command.descendants().into_iter().filter(|it| it.name() != "set" || it.id != command.id)
        {
            self.forget(cx, it, &step.when, |_| true);
        }
        if may_limit_cache(command) {
            self.disable(cx, step, "cache");
        }
        // Members may trust these headers, so a client must not be able to supply them.
        for name in cleared_headers(command).into_iter().filter(|_| event.name == "HTTP_REQUEST") {
            let step = Step { when: step.when.assuming(true), ..step.clone() };
            self.rules.header(cx, &step, (Side::Request, name, &Edit::Remove)).ok();
            self.request.set_header(&step.when, name, why.clone().into());
        }
        let answers =
            event.name == "HTTP_REQUEST" && is_in("HTTP::respond HTTP::redirect", command.name());
        if self.may_refuse(command) || answers && step.when.unknown().is_none() {
            self.refuse(cx, event, &step.and(&why.into()));
        }
    }

    /// Whether a command, or a procedure that it may call, may refuse a client.
    fn may_refuse(&self, command: &Directive) -> bool {
        let mut procedures = self.objects.of_kind("rule").flat_map(|it| it.all("proc"));
        may_refuse(command) || calls(command) && procedures.any(may_refuse)
    }

    /// Runs a `foreach` over a fixed list, or over the cookies of a response.
    fn repeat(
        &mut self,
        cx: &mut Context<'_>,
        event: &mut Event<'a>,
        command: &'a Directive,
        cond: &Cond,
    ) -> Converted<bool> {
        let [name, list] = command.args() else { return Err(code()) };
        let list = match list.as_str() {
            "[HTTP::cookie names]" if event.name.contains("RESPONSE") => EVERY_COOKIE.to_owned(),
            _ => self.evaluator(event, cond).fixed(cx, list)?,
        };
        if command.descendants().iter().skip(1).any(|it| is_in("break continue foreach", it.name()))
        {
            return Err(code());
        }
        for (_, item) in tcl::commands(&list).concat() {
            self.request.set_variable(&Cond::TRUE, name, tcl::element(item).as_str().into());
            self.block(cx, event, command.children(), cond);
        }
        Ok(false)
    }

    fn branches(
        &mut self,
        cx: &mut Context<'_>,
        event: &mut Event<'a>,
        command: &'a Directive,
        cond: &Cond,
    ) {
        if event.name.contains("RESPONSE") && command.name() == "if" {
            let step =
                Step::new(command.id, super::label(event.rule), &event.exits.remaining(cx, cond));
            if self.guarded_edit(cx, &step, event.rule, command).is_some() {
                return;
            }
        }
        for head in command.children().iter().chain([command]) {
            self.forget(cx, head, cond, |_| true);
        }
        let evaluator = self.evaluator(event, cond);
        let subject = evaluator.word(cx, command.words.last().map_or("", String::as_str));
        let operator = [("-glob", "matches_glob"), ("-regexp", "matches_regex")]
            .iter()
            .find(|it| command.has(it.0))
            .map_or("equals", |it| it.1);
        let test = |branch: &Directive| match branch.name() {
            "if" | "elseif" => evaluator.condition(cx, branch.arg(0)),
            _ if branch.name() == "else" || branch.has("default") => Cond::TRUE,
            _ => {
                cx.spend(subject.value.size());
                let texts: Vec<_> = branch.args().iter().map(|it| tcl::element(it)).collect();
                let texts: Vec<_> = texts.iter().map(String::as_str).collect();
                compare(&subject, operator, &texts, None).unwrap_or_else(Cond::from)
            }
        };
        let tests: Vec<_> = command.children().iter().map(test).collect();
        // The requests of a branch with a final action never reach the later ones.
        let mut earlier = Vec::new();
        cx.converted(command.id);
        for (branch, test) in command.children().iter().zip(tests) {
            cx.settle(branch.id, test.unknown().cloned().map_or(Ok(()), Err));
            let own = cond.and(&excluding(cx, &test, &earlier));
            if !self.block(cx, event, branch.children(), &own) || test == Cond::TRUE {
                earlier.push(test);
            }
        }
    }

    fn refuse(&mut self, cx: &mut Context<'_>, event: &Event<'a>, step: &Step) {
        let step = &event.exits.restriction(cx, step);
        if event.name == "CLIENT_ACCEPTED" {
            self.admission.add(cx, step.id, &step.when, "deny");
        } else {
            self.rules.restrict(cx, step, json!({ "action": "close" }));
            cx.converted(step.id);
        }
    }

    /// Runs a command, and returns whether it is a final action.
    fn command(
        &mut self,
        cx: &mut Context<'_>,
        event: &Event<'a>,
        command: &'a Directive,
        step: &Step,
    ) -> Converted<bool> {
        let evaluator = self.evaluator(event, &step.when);
        let texts: Vec<_> =
            command.args().iter().take(64).map(|it| evaluator.word(cx, it)).collect();
        let mut values: Vec<_> = texts.iter().map(|it| it.clone().exact()).collect();
        if let ("HTTP::redirect", [text]) = (command.name(), &texts[..])
            && text.value != values[0]
        {
            values[0] = text.value.clone();
            cx.differs(command.id, note!("The URL is not converted to lowercase.").visible());
        }
        let is_request = is_in("HTTP_REQUEST LB_FAILED", event.name);
        let side = if evaluator.is_response { Side::Response } else { Side::Request };
        match (command.name(), &values[..]) {
            ("set", [name, _]) => self.set(cx, command, step, name.start(), &texts[1])?,
            ("event", _) if command.has("disable") => {
                let name = command.args().iter().find(|it| *it != "disable");
                self.disabled.push((name.map_or(event.name, String::as_str), step.when.clone()));
            }
            ("reject" | "drop" | "discard" | "TCP::close" | "UDP::drop", _)
                if side == Side::Request =>
            {
                self.refuse(cx, event, step);
                return Ok(true);
            }
            ("HTTP::close", _) => self.rules.push(cx, step, json!({ "keep_alive": false })),
            ("persist", [_]) if command.arg(0) == "none" && is_request => {
                self.rules.push(cx, step, json!({ "persistence": { "type": "none" } }));
            }
            ("SSL::disable", [_])
                if command.arg(0) == "serverside" && event.name == "HTTP_REQUEST" =>
            {
                self.unencrypted = self.unencrypted.or(&step.when.assuming(false));
                step.when.unknown().cloned().map_or(Ok(()), Err)?;
            }
            ("snat", [_]) if command.arg(0) == "automap" => {}
            ("virtual", [name]) if side == Side::Request => {
                self.hand_over(cx, step, event.rule, name)?;
            }
            ("CACHE::disable", []) => self.disable(cx, step, "cache"),
            ("COMPRESS::disable", []) => self.disable(cx, step, "compression"),
            ("pool", [name]) if side == Side::Request => self.select(cx, step, event.rule, name)?,
            ("LB::reselect", [_, name]) if command.arg(0) == "pool" => {
                self.select(cx, step, event.rule, name)?;
            }
            ("HTTP::redirect" | "HTTP::fallback", [target])
                if is_request
                    && (command.name() == "HTTP::redirect" || event.name == "LB_FAILED") =>
            {
                self.rules.redirect(cx, step, (&self.request, 302), target, &json!({}))?;
            }
            ("HTTP::respond", [status, rest @ ..]) if is_request => {
                let status = number(status.start())?;
                let step = if (400..500).contains(&status) {
                    &event.exits.restriction(cx, step)
                } else {
                    step
                };
                self.respond(cx, step, status, rest)?;
            }
            ("HTTP::uri" | "HTTP::path", [_])
                if is_request
                    && step.when == Cond::TRUE
                    && command.arg(0) == format!("[string tolower [{}]]", command.name()) =>
            {
                self.request.variables.insert(folded_key("HTTP::path"), "1".into());
                cx.unconverted(
                    command.id,
                    note!("The URL is not converted to lowercase.").visible(),
                );
            }
            ("HTTP::uri" | "HTTP::path", [value]) if is_request => {
                self.set_target(cx, step, value, command.name() == "HTTP::uri")?;
            }
            ("HTTP::host", [value]) if is_request => {
                self.header(cx, step, (side, "host", &Edit::Set(value.clone())))?;
            }
            ("HTTP::header", _) if side == Side::Response && replacement(command).is_some() => {
                self.rules.push(
                    cx,
                    step,
                    json!({ "response_headers": { "replace": [replacement(command)] } }),
                );
            }
            ("HTTP::header", [verb, rest @ ..]) if event.name.starts_with("HTTP_") => {
                self.edit(cx, step, (side, verb.start()), rest)?;
            }
            ("HTTP::cookie", [flag, name, state])
                if side == Side::Response && state.start() == "enable" =>
            {
                self.flag_cookie(cx, step, flag.start(), name)?;
            }
            _ => return Err(code()),
        }
        report_first_match(cx, command);
        // A redirect is left out where its target is empty.
        let has_target = |it: &Expr| !it.start().is_empty();
        Ok(is_in("HTTP::redirect HTTP::respond", command.name()) && values.iter().all(has_target))
    }

    fn set(
        &mut self,
        cx: &mut Context<'_>,
        command: &Directive,
        step: &Step,
        name: &str,
        text: &Text,
    ) -> Converted {
        self.forget(cx, command, &step.when, |it| it != name);
        self.request.set_variable(&step.when, name, text.value.clone());
        if text.is_folded {
            self.request.set_variable(&Cond::TRUE, &folded_key(name), "1".into());
        } else if step.when == Cond::TRUE {
            self.request.variables.remove(&folded_key(name));
        }
        text.value.unknown().cloned().map_or(Ok(()), Err)
    }
}
