//! The actions of `http-request` and `http-response` rules.

use serde_json::{Value, json};

use super::acl::{Alternative, Special, split_condition};
use super::phases::{Flow, Pass};
use super::sample::{calls, unsupported, with_groups};
use super::{limits, settings};
use crate::address::{merge, push};
use crate::context::Context;
use crate::directive::{Directive, after, is_in, word};
use crate::note::{Converted, bad_value, code, logging, no_equivalent, status_page, undefined};
use crate::policy::regex::{Regex, whole};
use crate::policy::{Cond, Edit, Expr, Field, Side, Step, Url, edit_header, without_query};
use crate::units::number;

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
        if verb == "use-service" && word(action, 1) == "prometheus-exporter" {
            return cx.not_needed(line.id, status_page().affects("path:/metrics"));
        }
        let alternatives = pass.scope(false).alternatives(cx, condition);
        if is_in("deny tarpit reject silent-drop auth return", verb) {
            return self.refuse(cx, pass, line, action, &alternatives);
        }
        let cond = Cond::any(alternatives.iter().map(Alternative::plain));
        let step = pass.step(line, &format!("{verb}-{}", word(action, 1)), &cond);
        let result = match verb {
            "allow" => {
                let user = alternatives.iter().find_map(|it| it.special.clone().filter(|it| !it.1));
                pass.admitted =
                    user.map(|it| it.0).filter(|it| matches!(it, Special::Authenticated { .. }));
                pass.active = pass.active.and(&cond.assuming(false).not());
                cond.unknown().filter(|_| pass.admitted.is_none()).cloned().map_or(Ok(()), Err)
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
            let unknown = value.unknown().or(cond.unknown()).cloned();
            pass.request.set_variable(cond, call.arg(0), value);
            return unknown.map_or(Ok(()), Err);
        }
        if call.name.ends_with("-header") || call.name == "replace-value" {
            return self.request_header(cx, pass, step, cond, action);
        }
        let body = match call.name.as_str() {
            "set-path" | "set-query" | "set-uri" | "set-pathq" | "replace-path"
            | "replace-pathq" | "replace-uri" => {
                return Self::set_target(cx, pass, cond, action);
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
            "set-src" => return self.trust_proxies(cx, pass, step, first),
            "wait-for-body" | "wait-for-handshake" | "strict-mode" => return Ok(()),
            name if name.starts_with("track-sc") => return Ok(()),
            name if name.starts_with("sc-") => return Err(unsupported(name)),
            "use-service" => json!({ "action": { "respond": { "status": 503 } } }),
            name => return Err(no_equivalent(name)),
        };
        self.rules.push(cx, step, body);
        if call.name == "use-service" { Err(code()) } else { Ok(()) }
    }

    fn trust_proxies(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        step: &Step,
        source: &str,
    ) -> Converted {
        let networks = crate::stream::addresses(&step.when).filter(|it| it.range_count() <= 200);
        let is_header = is_in("hdr hdr_ip req.hdr req.hdr_ip", &calls(source)[0].name);
        let Some(networks) = networks.filter(|_| is_header) else {
            pass.request.set_variable(&Cond::TRUE, "src.unknown", "1".into());
            return Err(unsupported("set-src"));
        };
        self.server["http"]["trusted_proxies"] = json!(networks.cidrs());
        cx.differs(step.id, note!("The client's address is taken from X-Forwarded-For, which the proxy in front must set."));
        Ok(())
    }

    fn set_target(
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        cond: &Cond,
        action: &[String],
    ) -> Converted {
        let (verb, scope) = (word(action, 0), pass.scope(false));
        let mut value = scope.format(cx, action.last().map_or("", String::as_str));
        let mut cond = cond.clone();
        if verb.starts_with("replace-") {
            let pattern = Regex::from_pcre(word(action, 1), false)?.pattern;
            let whole = if verb == "replace-path" {
                pass.request.path.clone()
            } else {
                pass.request.target()
            };
            let (subject, query) = without_query(&whole, &pattern);
            cond = cond.and(&subject.matches_regex(&pattern));
            value = with_groups(&value, &|group| subject.capture(&pattern, group));
            // A last group that takes the rest of the path takes the query too.
            if pattern.trim_end_matches(['$', ')']).ends_with(".*") {
                value = Expr::concat([value, query]);
            }
        }
        if let Some(why) = value.unknown().or(cond.unknown()) {
            return Err(why.clone());
        }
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

    fn request_header(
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
            "set-header" => (Edit::Set(value.clone()), value, cond.clone()),
            "add-header" => (Edit::Add(value.clone()), value, cond.clone()),
            "del-header" if after(action, "-m").is_none_or(|it| it == "str") => {
                (Edit::Remove, Expr::default(), cond.clone())
            }
            "replace-header" | "replace-value" => {
                let pattern = Regex::from_pcre(word(action, 2), false)?.pattern;
                let new = with_groups(&value, &|group| old.capture(&pattern, group));
                (Edit::Set(new.clone()), new, cond.and(&old.matches_regex(&pattern)))
            }
            _ => return Err(no_equivalent(&action.join(" "))),
        };
        let unknown = new.unknown().or(cond.unknown()).cloned();
        if !is_host || unknown.is_none() {
            pass.request.set_header(&cond, name, new);
        }
        let Some(why) = unknown else {
            return if is_host {
                Ok(())
            } else {
                self.rules.header(cx, &step.and(&cond), (Side::Request, name, &edit))
            };
        };
        // Members may trust this header, so a client must not be able to supply it.
        if !is_host && verb != "add-header" {
            let step = Step { when: step.when.assuming(true), ..step.clone() };
            self.rules.header(cx, &step, (Side::Request, name, &Edit::Remove))?;
        }
        Err(why.affects(format!("request-header:{name}")))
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
        if let Some(user) = pass.admitted.clone().filter(|_| verb == "auth" || verb == "deny") {
            return self.authenticate(cx, pass, &step, action, &user);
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
        let mut filter = settings::basic_auth(cx, section, groups);
        filter["realm"] = json!(after(action, "realm").unwrap_or(pass.proxy.name()));
        if word(action, 0) != "auth" {
            cx.differs(
                step.id,
                note!("Clients without valid credentials get 401.").visible().affects("status:401"),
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
        pass.authentications.push((step.when.clone(), filter.clone()));
        // Asking for a password more often than the original is safe.
        if let Some(why) = step.when.unknown() {
            cx.denied(step.id, why.clone());
        }
        let step = Step { when: step.when.assuming(true), ..step.clone() };
        self.rules.restrict(cx, &step, json!({ "filters": { "basic_auth": filter } }));
    }

    fn redirect(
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
        let value = pass.scope(false).format(cx, lines.next().unwrap_or_default());
        let has = |flag: &str| words.iter().any(|it| it == flag);
        let query = if has("drop-query") { Expr::default() } else { request.query_suffix() };
        let mut rest = Expr::concat([request.path.clone(), query]);
        if has("append-slash") {
            let is_complete = rest.matches(crate::policy::Pattern::Suffix("/".to_owned()));
            rest =
                Expr::when("target", &is_complete, rest.clone(), Expr::concat([rest, "/".into()]));
        }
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
        let alternatives = pass.scope(true).alternatives(cx, condition);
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
                let pattern = whole(&Regex::from_pcre(word(action, 2), false)?.pattern);
                let to = self.rules.template(cx, step, &value, None)?;
                let to = (0..10)
                    .fold(to, |to, group| to.replace(&format!("\\{group}"), &format!("${group}")));
                push(
                    &mut body["response_headers"]["replace"],
                    json!({ "name": name, "pattern": pattern, "to": to }),
                );
                return Ok(body);
            }
            _ => return Err(note!("Only header changes can depend on the response.")),
        };
        edit_header(cx, &mut self.rules, step, &mut body, (Side::Response, name, &edit))?;
        Ok(body)
    }
}
