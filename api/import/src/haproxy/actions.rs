//! The actions of `http-request` rules.

use serde_json::{Value, json};

use super::acl::{Alternative, Special, authenticated, split_condition};
use super::phases::{Flow, Pass};
use super::sample::{calls, unsupported};
use super::{limits, settings};
use crate::address::merge;
use crate::context::Context;
use crate::directive::{Directive, after, is_in, word};
use crate::note::{Converted, code, logging, no_equivalent, undefined};
use crate::policy::{Cond, Edit, Expr, Field, Side, Step, edit_header};
use crate::units::number;

/// More `allow` rules for authenticated users are left out. Each doubles the cases.
const ALLOW_MAX_COUNT: usize = 4;

/// Divides requests by the `allow` rules that they match, each part with the users that any of these admits.
fn exemptions(admitted: &[(Cond, Special)]) -> Vec<(Cond, Special)> {
    let mut parts: Vec<(Cond, Option<Special>)> = vec![(Cond::TRUE, None)];
    for (cond, user) in admitted {
        let split = parts.into_iter().flat_map(|(own, earlier)| {
            let mut both = earlier.clone().unwrap_or_else(|| user.clone());
            if let (
                Special::Authenticated { userlist, groups },
                Special::Authenticated { userlist: other, groups: more },
            ) = (&mut both, user)
                && userlist == other
                && groups != more
            {
                // No group stands for all users.
                *groups = if groups.is_empty() || more.is_empty() {
                    Vec::new()
                } else {
                    [&groups[..], more].concat()
                };
            }
            [(own.and(cond), Some(both)), (own.and(&cond.not()), earlier)]
        });
        parts = split.filter(|it| it.0 != Cond::FALSE).collect();
    }
    parts.into_iter().filter_map(|(cond, user)| Some((cond, user?))).collect()
}

impl<'f, 'a> Flow<'f, 'a> {
    pub(super) fn request_action(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        line: &Directive,
        words: &[String],
    ) {
        let (action, condition) = split_condition(words);
        let verb = word(action, 0);
        if verb == "capture" {
            let value = pass.scope(false).sample(cx, word(action, 1));
            pass.capture(value);
        }
        if is_in("capture set-log-level", verb) {
            return cx.not_needed(line.id, logging());
        }
        let alternatives = pass.scope(false).alternatives(cx, condition);
        if is_in("deny tarpit reject silent-drop auth return", verb) {
            return self.refuse(cx, pass, line, action, &alternatives);
        }
        let cond = Cond::any(alternatives.iter().map(Alternative::plain));
        let step = pass.step(line, &format!("{verb}-{}", word(action, 1)), &cond);
        let result = match verb {
            "allow" => {
                let mut others = Vec::new();
                for it in &alternatives {
                    match &it.special {
                        Some((user @ Special::Authenticated { .. }, false))
                            if it.cond.unknown().is_none()
                                && pass.admitted.len() < ALLOW_MAX_COUNT =>
                        {
                            pass.admitted.push((it.cond.clone(), user.clone()));
                        }
                        _ => others.push(it.plain()),
                    }
                }
                let is_skipped =
                    |it: &Directive| it.id > line.id && !is_in("allow auth deny", it.arg(0));
                if others.len() < alternatives.len()
                    && pass.proxy.all("http-request").any(is_skipped)
                {
                    cx.differs(
                        line.id,
                        note!("Authenticated users skip only the later `deny` and `auth` rules.")
                            .visible(),
                    );
                }
                let cond = Cond::any(others);
                pass.active = pass.active.and(&cond.assuming(false).not());
                cond.unknown().cloned().map_or(Ok(()), Err)
            }
            "use-service" if word(action, 1) == "prometheus-exporter" => {
                self.hide_status_page(cx, &step, "/metrics");
                Ok(())
            }
            "redirect" => self.redirect(cx, pass, &step, &action[1..]),
            _ if verb.starts_with("lua.") || verb == "send-spoe-group" => {
                // Such a script usually authenticates.
                self.rules.deny(cx, &step, code());
                Ok(())
            }
            _ => self.change_request(cx, pass, &step, &pass.active.and(&cond), action),
        };
        cx.settle(line.id, result);
    }

    /// The actions that change the request or its handling, for the requests that match `cond` within the pass.
    fn change_request(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        step: &Step,
        cond: &Cond,
        action: &[String],
    ) -> Converted {
        let (call, first) = (calls(word(action, 0)).remove(0), word(action, 1));
        let scope = pass.scope(false);
        if is_in("set-var set-var-fmt unset-var", &call.name) {
            let value = match call.name.as_str() {
                "set-var" => scope.sample(cx, first),
                "set-var-fmt" => scope.format(cx, first),
                _ => Expr::default(),
            };
            let old = pass.request.variables.get(call.arg(0)).cloned().unwrap_or_default();
            let mut cond = Cond::all(call.args.iter().skip(1).map(|it| match it.as_str() {
                "ifexists" | "ifset" => old.is_set(),
                "ifnotexists" | "ifnotset" => old.is_set().not(),
                "ifempty" => value.is_set().not(),
                "ifnotempty" => value.is_set(),
                other => no_equivalent(other).into(),
            }))
            .and(cond);
            // A sample that is absent leaves the variable as it is.
            if call.name == "set-var" && !old.parts().is_empty() && value.constant().is_none() {
                cond = cond.and(&value.is_set());
            }
            let unknown = value.unknown().or(cond.unknown()).cloned();
            pass.request.set_variable(&cond, call.arg(0), value);
            return unknown.map_or(Ok(()), Err);
        }
        if call.name.ends_with("-header") || call.name == "replace-value" {
            return self.request_header(cx, pass, step, cond, action);
        }
        let body = match call.name.as_str() {
            "set-path" | "set-query" | "set-uri" | "set-pathq" | "replace-path"
            | "replace-pathq" | "replace-uri" => {
                return super::targets::set_target(cx, pass, (step.id, cond), action);
            }
            "cache-use" => {
                json!({ "filters": { "cache": settings::cache(cx, self.config, first)? } })
            }
            "set-timeout" => {
                let key = if first == "tunnel" {
                    "tunnel_idle_timeout_ms"
                } else {
                    "response_timeout_ms"
                };
                json!({ "timeouts": { key: cx.timeout_ms(step.id, word(action, 2), 1) } })
            }
            "set-priority-class" => {
                json!({ "queue_priority": -number::<i64>(calls(first)[0].arg(0))?.clamp(-100, 100) })
            }
            "set-src" => return pass.set_source(cx, step.id, cond, first),
            "wait-for-body" | "wait-for-handshake" | "strict-mode" => return Ok(()),
            name if name.starts_with("track-sc") => {
                let client = super::sample::client(&pass.request);
                pass.request.variables.insert(limits::tracked_source(step.id), client);
                return Ok(());
            }
            name if name.starts_with("sc-") => return Err(unsupported(name)),
            "add-acl" | "del-acl" | "set-map" | "del-map" => {
                return Err(note!(
                    "Rules cannot change lists, so later rules see only the file's entries. To block clients, use automatic bans (docs/security.md)."
                ));
            }
            "use-service" => json!({ "action": { "respond": { "status": 503 } } }),
            name => return Err(no_equivalent(name)),
        };
        self.rules.push(cx, step, body);
        if call.name == "use-service" { Err(code()) } else { Ok(()) }
    }

    /// The actions that answer the request in place of a server.
    fn refuse(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        line: &Directive,
        action: &[String],
        list: &[Alternative],
    ) {
        let verb = word(action, 0);
        let plain =
            Cond::any(list.iter().filter(|it| it.special.is_none()).map(|it| it.cond.clone()));
        let step = pass.step(line, verb, &plain);
        let default_status = match verb {
            "return" => 200,
            "tarpit" => 500,
            "auth" => 401,
            _ => 403,
        };
        let status =
            after(action, "deny_status").or(after(action, "status")).and_then(|it| it.parse().ok());
        let status: u16 = status.unwrap_or(default_status);
        cx.converted(line.id);
        for Alternative { cond, special } in list {
            let step = pass.step(line, verb, cond);
            match special {
                None => {}
                Some((counter @ Special::Counter { .. }, false)) => {
                    limits::convert(cx, self, pass, (&step, counter), Some(status));
                }
                Some((user @ Special::Authenticated { .. }, true)) => {
                    self.authenticate(cx, pass, &step, action, user);
                }
                Some((other, _)) => self.rules.deny(cx, &step, other.misplaced()),
            }
        }
        let mut step = step;
        if verb == "auth" || verb == "deny" {
            // The parts exclude each other, so each is compared only with earlier rules.
            let earlier = pass.clone();
            for (cond, user) in exemptions(&earlier.admitted) {
                let mut own = earlier.clone();
                self.authenticate(cx, &mut own, &step.and(&cond), action, &user);
                pass.authentications
                    .extend(own.authentications.drain(earlier.authentications.len()..));
            }
            step = step.and(&Cond::any(pass.admitted.iter().map(|it| it.0.clone())).not());
        }
        let body = match verb {
            "reject" | "silent-drop" => Ok(json!({ "action": "close" })),
            _ => self.response(cx, pass, &step, action, status),
        };
        if verb == "tarpit" {
            cx.differs(line.id, note!("The response is sent at once, without a delay.").visible());
        }
        match body {
            Ok(body) if status < 400 => self.rules.push(cx, &step, body),
            Ok(body) => self.rules.restrict(cx, &step, body),
            Err(why) => {
                cx.unconverted(line.id, why.affects(format!("status:{status}")));
                // An empty body must not pass for the real one.
                let status = if status < 300 { 503 } else { status };
                cx.unconverted(
                    line.id,
                    note!("These requests get {} without a body.", status).visible(),
                );
                self.rules.restrict(
                    cx,
                    &step,
                    json!({ "action": { "respond": { "status": status } } }),
                );
            }
        }
    }

    fn response(
        &mut self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        step: &Step,
        action: &[String],
        status: u16,
    ) -> Converted<Value> {
        let scope = pass.scope(false);
        let mut respond = json!({ "status": status });
        if let Some(page) = settings::page(cx, action)? {
            merge(&mut respond, page);
        }
        let mut body = json!({ "action": { "respond": respond } });
        if word(action, 0) == "auth" {
            let realm = after(action, "realm").unwrap_or(pass.proxy.name());
            let edit = Edit::Set(format!("Basic realm=\"{realm}\"").as_str().into());
            edit_header(
                cx,
                &mut self.rules,
                step,
                &mut body,
                (Side::Response, "WWW-Authenticate", &edit),
            )?;
        }
        for header in action.windows(3).filter(|it| it[0] == "hdr") {
            let edit = Edit::Add(scope.format(cx, &header[2]));
            edit_header(cx, &mut self.rules, step, &mut body, (Side::Response, &header[1], &edit))?;
        }
        Ok(body)
    }

    fn authenticate(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        step: &Step,
        action: &[String],
        user: &Special,
    ) {
        let Special::Authenticated { userlist, groups } = user else { return };
        let Some(section) = self.config.section("userlist", userlist) else {
            return self.rules.deny(cx, step, undefined(userlist));
        };
        if pass.request.has_changed("authorization") {
            let sent = Expr::from(Field::Header("authorization".to_owned())).is_set();
            let removed = step.and(&sent.and(&pass.request.header("authorization").is_set().not()));
            self.rules.restrict(
                cx,
                &removed,
                json!({ "action": { "respond": { "status": 401 } } }),
            );
        }
        let mut filter = settings::basic_auth(cx, section, groups);
        filter["realm"] = json!(after(action, "realm").unwrap_or(pass.proxy.name()));
        if word(action, 0) != "auth" {
            cx.differs(
                step.id,
                note!("Clients without valid credentials get 401.").visible().affects("status:401"),
            );
        }
        if word(action, 0) == "auth" && !groups.is_empty() {
            cx.differs(
                step.id,
                note!(
                    "Users of other groups get 403, so browsers do not ask for another password."
                )
                .visible()
                .affects("status:403"),
            );
        }
        let is_other = |it: &&(Cond, Value)| {
            ["credential_set", "allowed_users"].iter().any(|key| it.1[key] != filter[key])
        };
        let overlap = step
            .and(&Cond::any(pass.authentications.iter().filter(is_other).map(|it| it.0.clone())));
        if overlap.when != Cond::FALSE {
            self.rules.deny(cx, &overlap, note!("A request can be checked against only one list of users, so those that need two are denied."));
        }
        if step.when == pass.guard {
            pass.request.variables.insert(authenticated(userlist), "1".into());
        }
        pass.authentications.push((step.when.clone(), filter.clone()));
        // Asking for a password more often than the original is safe.
        if let Some(why) = step.when.unknown() {
            cx.denied(step.id, why.clone());
        }
        let step = Step { when: step.when.assuming(true), ..step.clone() };
        self.rules.restrict(cx, &step, json!({ "filters": { "basic_auth": filter } }));
    }
}
