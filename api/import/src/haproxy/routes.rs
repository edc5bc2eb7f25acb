//! The choice of a backend, and what happens to the traffic after it.

use serde_json::{Value, json};

use super::acl::{Alternative, split_condition};
use super::phases::{Flow, Pass};
use super::sample::{address_in, client};
use super::{Proxy, backend, limits, settings};
use crate::address::merge;
use crate::context::Context;
use crate::directive::{Directive, after, is_in};
use crate::note::undefined;
use crate::policy::{Cond, Edit, Field, Side, Step, StreamTest, server_name};
use crate::stream::{Passthrough, with_whole_labels, without_pool_state};

/// A backend, and the traffic that it gets unless an earlier route takes it.
pub(super) struct Route<'f, 'a> {
    pub(super) line: &'a Directive,
    pub(super) cond: Cond,
    pub(super) backend: &'f Proxy<'a>,
    /// Further traffic that it may get in the original, under a condition that cannot be evaluated.
    doubtful: Cond,
}

/// What a route's backend would refuse, if the traffic can reach one of its servers by a later route.
fn bypassed<'f, 'a>(
    cx: &mut Context<'_>,
    front: &Pass<'f, 'a>,
    backend: &'f Proxy<'a>,
    later: &[Route<'f, 'a>],
) -> Cond {
    let own: std::collections::HashSet<_> = backend.all("server").map(|it| it.arg(1)).collect();
    let mut others = later.iter().flat_map(|it| it.backend.all("server"));
    if backend.has_servers() && !others.any(|it| !cx.spend(1) || own.contains(it.arg(1))) {
        return Cond::FALSE;
    }
    Pass { proxy: backend, ..front.clone() }.refusals(cx)
}

fn unroutable() -> crate::note::Note {
    note!(
        "TCP connections can be routed only by whole TLS server names or domains, ALPN or their first bytes, and only without TLS termination. Use separate ports."
    )
}

fn bypass() -> crate::note::Note {
    note!("Without this route, traffic would reach the backend's servers without its restrictions.")
}

/// The traffic that a route takes, and the further traffic that it may take in the original.
fn resolve(cx: &mut Context<'_>, line: &Directive, cond: &Cond, backend: &Proxy<'_>) -> [Cond; 2] {
    let Some(why) = cond.unknown() else { return [cond.clone(), Cond::FALSE] };
    // A backend that refuses everything is a restriction.
    let serves = |it: &Directive| match it.arg(0) {
        "return" => after(it.args(), "status").is_none_or(|it| !it.starts_with('4')),
        verb => verb == "redirect",
    };
    if !backend.has_servers() && !backend.all("http-request").any(serves) {
        cx.denied(line.id, why.clone());
        return [cond.assuming(true), Cond::FALSE];
    }
    cx.unconverted(line.id, why.clone());
    let known = cond.assuming(false);
    let doubtful = cond.assuming(true).and(&known.not()).and(&Cond::Const(backend.has_servers()));
    [known, doubtful]
}

/// Whether a condition holds for exactly the connections that do not start with a TLS handshake.
pub(super) fn refuses_other_protocols(cond: &Cond) -> bool {
    *cond == Cond::Stream(StreamTest::Tls).not()
}

impl<'f, 'a> Flow<'f, 'a> {
    /// The routes in order. The default one, if there is one, is last and has no condition.
    pub(super) fn routes(
        &self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        is_http: bool,
    ) -> Vec<Route<'f, 'a>> {
        let (frontend, scope) = (self.frontend, pass.scope(false));
        let mut routes: Vec<Route<'f, 'a>> = Vec::new();
        let mut add = |line, [cond, doubtful]: [Cond; 2], backend: &'f Proxy<'a>| match routes
            .last_mut()
        {
            Some(last) if last.cond == Cond::TRUE => {}
            Some(last)
                if is_http && std::ptr::eq(last.backend, backend) && doubtful == Cond::FALSE =>
            {
                last.cond = last.cond.or(&cond);
            }
            _ => routes.push(Route { line, cond, backend, doubtful }),
        };
        let default =
            frontend.last("default_backend").map(|line| (line, self.config.backend(line.arg(0))));
        let own = (frontend.section.name() == "listen").then_some((frontend.section, frontend));
        let fallback = default.and_then(|(line, backend)| Some((line, backend?))).or(own);
        for line in frontend.all("use_backend") {
            let mut alternatives = scope.alternatives(cx, split_condition(line.args()).1);
            alternatives.retain(|it| self.limiting_backend(line, it).is_none());
            let cond = Cond::any(alternatives.iter().map(Alternative::plain));
            let cond = if is_http {
                cond
            } else {
                let cond = with_whole_labels(cx, line.id, &cond);
                without_pool_state(cx, line.id, &cond)
            };
            let name = scope.format(cx, line.arg(0));
            cx.converted(line.id);
            for (case, name) in
                name.cases(10_000).unwrap_or_else(|| vec![(Cond::TRUE, name.clone())])
            {
                let cond = cond.and(&case);
                if !cx.spend(cond.measure().0) {
                    break;
                }
                let named = self.named(cx, line, &name);
                for (matches, backend) in &named {
                    add(line, resolve(cx, line, &cond.and(matches), backend), backend);
                }
                // HAProxy uses the default backend if a computed name matches none.
                if let Some((_, backend)) =
                    fallback.filter(|_| line.arg(0).contains('%') && name.unknown().is_none())
                {
                    let is_open = Cond::Const(named.iter().all(|it| it.0 != Cond::TRUE));
                    add(line, [cond.assuming(false).and(&is_open), Cond::FALSE], backend);
                }
            }
        }
        if let Some((line, backend)) = default {
            cx.settle(line.id, backend.ok_or_else(|| undefined(line.arg(0))));
        }
        if let Some((line, backend)) = fallback {
            add(line, [Cond::TRUE, Cond::FALSE], backend);
        }
        routes.retain(|it| it.cond != Cond::FALSE || it.doubtful != Cond::FALSE);
        routes
    }

    /// The backends that a name can refer to.
    fn named(
        &self,
        cx: &mut Context<'_>,
        line: &Directive,
        name: &crate::policy::Expr,
    ) -> Vec<(Cond, &'f Proxy<'a>)> {
        if let Some(why) = name.unknown() {
            cx.unconverted(line.id, why.clone());
            return Vec::new();
        }
        let Some(name) = name.constant() else {
            let backends = self.config.proxies.iter().filter(|it| it.section.name() == "backend");
            cx.spend(self.config.proxies.len() * name.size());
            return backends.map(|it| (name.equals(it.name()), it)).collect();
        };
        let backend = self.config.backend(name);
        if backend.is_none() && !line.arg(0).contains('%') {
            cx.unconverted(line.id, undefined(name));
        }
        backend.map(|it| (Cond::TRUE, it)).into_iter().collect()
    }

    /// The port of members that have none: the one that clients connect to.
    fn default_port(&self) -> String {
        self.server["ports"][0].as_u64().map(|it| it.to_string()).unwrap_or_default()
    }

    pub(super) fn route_http(
        &mut self,
        cx: &mut Context<'_>,
        front: &Pass<'f, 'a>,
        routes: &[Route<'f, 'a>],
    ) {
        let is_separate = |it: &&Route<'_, '_>| !std::ptr::eq(it.backend, self.frontend);
        let must_follow_backend =
            routes.iter().filter(is_separate).flat_map(|it| &it.backend.lines).any(|line| {
                is_in("http-response redirect rsp* block", line.name())
                    || line.name() == "http-request"
                        && is_in("deny redirect return auth tarpit", line.arg(0))
            });
        if !must_follow_backend {
            self.response_rules(cx, front, "http-response");
        }
        let common = routes
            .last()
            .map(|it| settings::timeouts(cx, self.frontend, it.backend))
            .unwrap_or_default();
        merge(&mut self.server["http"], common.clone());
        for (i, route) in routes.iter().enumerate() {
            if route.doubtful != Cond::FALSE {
                let cond =
                    route.doubtful.and(&bypassed(cx, front, route.backend, &routes[i + 1..]));
                if cond != Cond::FALSE {
                    self.rules.deny(
                        cx,
                        &Step::new(route.line.id, route.backend.name(), &cond),
                        bypass(),
                    );
                }
            }
            if route.cond == Cond::FALSE {
                continue;
            }
            let mut pass = Pass {
                proxy: route.backend,
                guard: route.cond.clone(),
                admitted: Vec::new(),
                ..front.clone()
            };
            let has_own_rules = !std::ptr::eq(route.backend, self.frontend);
            let timeouts = settings::timeouts(cx, self.frontend, route.backend);
            let mut timeouts = (timeouts != common).then(|| json!({ "timeouts": timeouts }));
            if route.backend.setting("http-request", "set-timeout").is_some() {
                let step = pass.step(route.line, "timeouts", &Cond::TRUE);
                self.rules.push(cx, &step, timeouts.take().unwrap_or_default());
            }
            if has_own_rules {
                // Earlier routes have taken their requests, so even a default backend's rules belong in the policy.
                pass.is_in_policy = routes.len() > 1;
                self.connection_rules(cx, &mut pass, true);
                self.request_rules(cx, &mut pass);
                self.response_rules(cx, &pass, "http-response");
                self.response_rules(cx, &pass, "http-after-response");
            }
            if must_follow_backend {
                self.response_rules(
                    cx,
                    &Pass { proxy: self.frontend, ..pass.clone() },
                    "http-response",
                );
            }
            let mut body = settings::of_backend(cx, self, route.backend, has_own_rules);
            merge(&mut body, timeouts.unwrap_or_default());
            self.forward(cx, &pass, route, body);
        }
    }

    fn forward(
        &mut self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        route: &Route<'f, 'a>,
        mut body: Value,
    ) {
        let (backend, step) =
            (route.backend, Step::new(route.line.id, route.backend.name(), &route.cond));
        cx.converted(backend.section.id);
        if !backend.has_servers() {
            self.redirect_outage(cx, pass, &step);
            body["action"] = json!({ "respond": settings::unavailable(cx, backend) });
            return self.rules.push(cx, &step, body);
        }
        self.forwarding_headers(cx, pass, &step);
        let result = self.rewrite(cx, &step, &pass.request);
        cx.settle(step.id, result);
        if let Some((cond, persistence)) = limits::stickiness(cx, self, pass, true) {
            self.rules.push(
                cx,
                &step.part(step.id, "stick", &cond),
                json!({ "persistence": persistence }),
            );
        }
        for line in backend.all("use-server") {
            let cond = pass.scope(false).condition(cx, split_condition(line.args()).1);
            let pool = backend::single_server(
                cx,
                self.config,
                backend,
                line,
                (true, &self.default_port()),
            );
            if let Some(pool) = pool {
                let mut body = body.clone();
                body["action"] = json!({ "pool": pool });
                self.rules.push(cx, &step.part(line.id, line.arg(0), &cond), body);
            }
        }
        let pool = backend::pool(cx, self.config, backend, true, &self.default_port());
        self.redirect_outage(cx, pass, &step.and(&Cond::PoolDown(pool.as_str().into(), 1)));
        if route.cond == Cond::TRUE {
            self.server["pool"] = json!(pool);
        } else {
            body["action"] = json!({ "pool": pool });
        }
        self.rules.push(cx, &step, body);
    }

    /// The headers that HAProxy adds after all rules.
    fn forwarding_headers(&mut self, cx: &mut Context<'_>, pass: &Pass<'f, 'a>, step: &Step) {
        let mut add = |cx: &mut Context<'_>, line: &Directive, cond: &Cond, name: &str, value| {
            let step = Step { id: line.id, ..step.and(cond) };
            let result = self.rules.header(cx, &step, (Side::Request, name, &Edit::Add(value)));
            cx.settle(line.id, result);
        };
        let options = [self.frontend, pass.proxy].map(|it| it.option(cx, "forwardfor"));
        if let Some(line) = options.into_iter().flatten().next_back() {
            let value = |key| options.iter().flatten().rev().find_map(|it| after(it.args(), key));
            let name = value("header").unwrap_or("X-Forwarded-For");
            let excepted =
                value("except").and_then(|it| crate::networks::Networks::parse([it]).ok());
            let mut cond = excepted
                .map_or(Cond::TRUE, |it| address_in(&client(&pass.request), &it, None).not());
            if options.iter().flatten().all(|it| it.has("if-none")) {
                cond = cond
                    .and(&pass.request.header(name).matches(crate::policy::Pattern::Present).not());
            }
            add(cx, line, &cond, name, client(&pass.request));
        }
        if let Some(line) = pass.proxy.option(cx, "forwarded") {
            let start = format!("proto={};for=", pass.request.scheme);
            add(
                cx,
                line,
                &Cond::TRUE,
                "Forwarded",
                crate::policy::Expr::concat([start.as_str().into(), client(&pass.request)]),
            );
            cx.differs(
                line.id,
                note!("The header has only `proto` and `for`, and an IPv6 address is not quoted.")
                    .affects("request-header:forwarded"),
            );
        }
        if let Some(line) = self.frontend.last("unique-id-header") {
            add(cx, line, &Cond::TRUE, line.arg(0), Field::RequestId.into());
            cx.differs(
                line.id,
                note!("Request IDs are UUIDs.").affects(format!("request-header:{}", line.arg(0))),
            );
        }
        for line in [self.frontend, pass.proxy]
            .into_iter()
            .filter_map(|it| it.setting("option", "originalto"))
        {
            cx.unconverted(
                line.id,
                crate::note::no_equivalent("option originalto")
                    .affects("request-header:x-original-to"),
            );
        }
    }

    pub(super) fn route_tcp(
        &mut self,
        cx: &mut Context<'_>,
        front: &mut Pass<'f, 'a>,
        routes: &[Route<'f, 'a>],
    ) {
        let mut passthrough = Passthrough::default();
        let (is_plain, port) = (self.server["protocol"] == "tcp", self.default_port());
        if is_plain {
            self.refuse_names(cx, front, &mut passthrough);
        }
        let (mut used, mut lost) = (Vec::new(), Vec::new());
        for (i, route) in routes.iter().enumerate() {
            let backend = route.backend;
            lost.push((i, route.doubtful.and(&bypass().into())));
            if route.cond == Cond::FALSE {
                continue;
            }
            let mut choices = Vec::new();
            for line in backend.all("use-server") {
                let cond = Pass { proxy: backend, ..front.clone() }
                    .scope(false)
                    .condition(cx, split_condition(line.args()).1);
                let pool = backend::single_server(cx, self.config, backend, line, (false, &port));
                choices.extend(pool.map(|pool| (line, route.cond.and(&cond), pool)));
            }
            choices.push((
                route.line,
                route.cond.clone(),
                backend::pool(cx, self.config, backend, false, &port),
            ));
            for (line, cond, pool) in choices {
                if cond == Cond::TRUE
                    || cond == Cond::Stream(StreamTest::Tls) && self.server["pool"].is_null()
                {
                    if cond == Cond::TRUE
                        && (passthrough.any_pool().is_some() || !self.server["pool"].is_null())
                    {
                        passthrough.catch_other_protocols(&pool);
                    }
                    if self.server["pool"].is_null() {
                        self.server["pool"] = json!(pool);
                    }
                } else if !is_plain || !passthrough.add(&cond, &pool) {
                    lost.push((i, cond));
                    if backend.has_servers() {
                        cx.unconverted(line.id, unroutable());
                    }
                    continue;
                }
                used.push(backend);
            }
        }
        self.finish_passthrough(cx, passthrough);
        self.connection_rules(cx, front, false);
        self.refuse_lost(cx, front, routes, &lost);
        used.dedup_by_key(|it| it.section.id);
        for backend in &used {
            self.tcp_backend(cx, front, backend, used.len() > 1);
        }
        settings::tcp(cx, self, &used);
        // A rule that refuses other protocols has left an empty list.
        if let Some(fields) = self.server.get_mut("tls_passthrough").and_then(Value::as_object_mut)
            && fields.get("non_tls_routes") == Some(&json!([]))
        {
            fields.retain(|key, _| key != "non_tls_routes" && key != "silent_pool");
        }
    }

    /// Converts `reject` rules for TLS server names to routes to a pool without members.
    fn refuse_names(
        &mut self,
        cx: &mut Context<'_>,
        front: &Pass<'f, 'a>,
        passthrough: &mut Passthrough,
    ) {
        let mut has_exceptions = false;
        for line in self.frontend.all("tcp-request") {
            has_exceptions |= line.arg(0) == "content" && line.arg(1) == "accept";
            if line.arg(0) != "content" || !is_in("reject silent-drop", line.arg(1)) {
                continue;
            }
            let cond = front.scope(false).condition(cx, split_condition(line.args()).1);
            let names = cond.conjuncts().iter().find(|it| {
                matches!(it, Cond::Match { subject, patterns, .. }
                if subject.is(&Field::Sni) && patterns.iter().all(|it| server_name(it).is_some()))
            });
            let Some(names) = names else { continue };
            let pool = cx.add_described("pools", "refused", line.id, "", json!({}));
            passthrough.add(names, &pool);
            self.routed_rejects.push(line.id);
            cx.converted(line.id);
            if has_exceptions || *names != cond {
                cx.denied(line.id, note!("A route cannot have exceptions, so these server names are refused for all clients."));
            }
        }
    }

    /// Refuses the connections that a route's backend would refuse. `lost` has the index of each route that could
    /// not be converted, with its connections.
    fn refuse_lost(
        &mut self,
        cx: &mut Context<'_>,
        front: &Pass<'f, 'a>,
        routes: &[Route<'f, 'a>],
        lost: &[(usize, Cond)],
    ) {
        self.admission.start_next_list();
        for (i, cond) in lost.iter().filter(|it| it.1 != Cond::FALSE) {
            let route = &routes[*i];
            cx.spend(10 * i);
            let earlier = Cond::any(routes[..*i].iter().map(|it| it.cond.clone()));
            let refused =
                cond.and(&earlier.not()).and(&bypassed(cx, front, route.backend, &routes[i + 1..]));
            self.admission.add(cx, route.line.id, &refused, "deny");
            if crate::stream::addresses(&refused).is_none() {
                cx.denied(route.line.id, unroutable());
            } else if !route.backend.has_servers() {
                route.backend.all("tcp-request").for_each(|it| cx.converted(it.id));
            }
        }
    }

    fn finish_passthrough(&mut self, cx: &mut Context<'_>, mut passthrough: Passthrough) {
        let Some(any) = passthrough.any_pool().map(str::to_owned) else { return };
        if self.server["pool"].is_null() {
            self.server["pool"] = json!(any);
            passthrough.settings["unmatched"] = json!("refuse");
        }
        if let Some(line) = self.frontend.setting("tcp-request", "inspect-delay") {
            passthrough.settings["hello_timeout_ms"] =
                json!(cx.timeout_ms(line.id, line.arg(1), 1));
        }
        self.server["protocol"] = json!("tls_passthrough");
        self.server["tls_passthrough"] = passthrough.settings;
    }

    fn tcp_backend(
        &mut self,
        cx: &mut Context<'_>,
        front: &Pass<'f, 'a>,
        backend: &'f Proxy<'a>,
        is_one_of_many: bool,
    ) {
        let mut pass = Pass { proxy: backend, ..front.clone() };
        if !backend.has_servers() {
            // Its empty pool refuses every connection.
            return backend.all("tcp-request").for_each(|it| cx.converted(it.id));
        }
        if !std::ptr::eq(backend, self.frontend) {
            self.connection_rules(cx, &mut pass, false);
            for line in backend
                .all("tcp-request")
                .filter(|it| is_one_of_many && is_in("reject silent-drop", it.arg(1)))
            {
                cx.denied(line.id, note!("Connection rules apply to a whole virtual server, so this one also refuses the clients of its other backends."));
            }
        }
        for line in backend.all("http-request").filter(|_| backend.is_http()) {
            let why = note!(
                "A TCP virtual server cannot apply HTTP rules. Give this backend an HTTP frontend of its own."
            );
            match is_in("auth deny reject silent-drop tarpit", line.arg(0)) {
                true => self.admission.add(cx, line.id, &why.into(), "deny"),
                false => cx.unconverted(line.id, why),
            }
        }
        if let Some((_, persistence)) = limits::stickiness(cx, self, &pass, false) {
            self.server["persistence"] = persistence;
        }
        let mut servers = backend.all("server");
        if servers.any(|it| backend::has_no_port(it.arg(1)))
            && self.server["ports"].as_array().is_none_or(|it| it.len() > 1)
        {
            self.server["translate_port"] = json!(false);
        }
    }
}
