//! Runs the rules of a section in the order of HAProxy's phases.

use serde_json::{Value, json};

use super::acl::{Alternative, Special, split_condition};
use super::sample::{Scope, client};
use super::{Config, Proxy, legacy, limits};
use crate::context::{Context, Id};
use crate::directive::{Directive, after, is_in, word};
use crate::networks::Networks;
use crate::note::{Converted, no_equivalent};
use crate::policy::{Cond, Expr, Pattern, Request, Rules, Step};
use crate::stream::{Admission, addresses};

/// An IPv4 address, which may be mapped to IPv6 or have a port.
const IPV4: &str = r"^(?:::[fF]{4}:)?(\d+(?:\.\d+){3})(?::\d+)?$";

/// The conversion of one frontend for one kind of listener.
pub(super) struct Flow<'f, 'a> {
    pub(super) config: &'f Config<'a>,
    pub(super) frontend: &'f Proxy<'a>,
    pub(super) rules: Rules,
    pub(super) admission: Admission,
    /// The fields of the virtual server.
    pub(super) server: Value,
    /// The `tcp-request` rules that became routes.
    pub(super) routed_rejects: Vec<Id>,
}

/// The requests that pass through one section.
#[derive(Clone)]
pub(super) struct Pass<'f, 'a> {
    pub(super) config: &'f Config<'a>,
    pub(super) proxy: &'f Proxy<'a>,
    pub(super) request: Request,
    pub(super) guard: Cond,
    /// The requests that no `allow` has exempted from the remaining rules.
    pub(super) active: Cond,
    /// The authentication filters so far, and where each applies.
    pub(super) authentications: Vec<(Cond, Value)>,
    /// The conditions and users of the `allow` rules for authenticated users, for later `auth` and `deny` rules.
    pub(super) admitted: Vec<(Cond, Special)>,
    /// Whether its `tcp-request` rules must be policy rules, because other traffic shares the connection.
    pub(super) is_in_policy: bool,
}

impl<'f, 'a> Pass<'f, 'a> {
    pub(super) fn new(config: &'f Config<'a>, proxy: &'f Proxy<'a>, request: Request) -> Self {
        Self {
            config,
            proxy,
            request,
            guard: Cond::TRUE,
            active: Cond::TRUE,
            authentications: Vec::new(),
            admitted: Vec::new(),
            is_in_policy: false,
        }
    }

    pub(super) fn scope(&self, is_response: bool) -> Scope<'_, 'a> {
        Scope { config: self.config, proxy: self.proxy, request: &self.request, is_response }
    }

    /// The step of a rule with the condition `cond`.
    pub(super) fn step(&self, line: &Directive, name: &str, cond: &Cond) -> Step {
        let is_backend = self.proxy.section.name() == "backend";
        let name =
            if is_backend { format!("{}-{name}", self.proxy.name()) } else { name.to_owned() };
        Step::new(
            line.id,
            &name,
            &Cond::all([self.guard.clone(), self.active.clone(), cond.clone()]),
        )
    }
}

impl<'f, 'a> Flow<'f, 'a> {
    /// The `tcp-request` rules. In HTTP mode, content rules that test more than the address become policy rules.
    pub(super) fn connection_rules(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        is_http: bool,
    ) {
        // A `listen` section that serves as a backend sees only the content.
        let skipped = if std::ptr::eq(pass.proxy, self.frontend) { 0 } else { 2 };
        for phase in ["connection", "session", "content"].into_iter().skip(skipped) {
            self.admission.start_next_list();
            pass.active = Cond::TRUE;
            let lines: Vec<_> =
                pass.proxy.all("tcp-request").filter(|it| it.arg(0) == phase).collect();
            let mut is_in_policy = pass.is_in_policy || is_http && pass.guard != Cond::TRUE;
            let mut accepted = Cond::FALSE;
            for &line in &lines {
                let (action, condition) = split_condition(line.args_from(1));
                let mut alternatives = pass.scope(false).alternatives(cx, condition);
                if condition.is_empty() && is_in("reject silent-drop", word(action, 0)) {
                    alternatives.iter_mut().for_each(|it| it.cond = accepted.not());
                }
                let plain = Cond::any(
                    alternatives.iter().filter(|it| it.special.is_none()).map(|it| it.cond.clone()),
                );
                let verb = word(action, 0);
                is_in_policy |= is_http && phase == "content" && addresses(&plain).is_none();
                match verb {
                    "accept" if is_in_policy => {
                        pass.active = pass.active.and(&plain.assuming(false).not());
                    }
                    // Accepting a TLS handshake only ends the wait for more data.
                    "accept" if phase == "content" && addresses(&plain).is_none() => {
                        accepted = accepted.or(&plain);
                    }
                    "accept" => {
                        self.admission.add(cx, line.id, &plain, "allow");
                        if is_http && phase == "content" {
                            pass.active = pass.active.and(&plain.not());
                        }
                    }
                    _ if self.routed_rejects.contains(&line.id) => {}
                    "reject" | "silent-drop" => {
                        self.reject(cx, pass, line, &alternatives, is_in_policy);
                    }
                    _ => self.connection_action(cx, pass, line, action, &plain),
                }
                cx.converted(line.id);
            }
            if phase == "connection" && std::ptr::eq(pass.proxy, self.frontend) {
                self.restrict_proxies(cx, &lines);
            }
        }
        pass.active = Cond::TRUE;
        if let Some(line) = pass.proxy.setting("tcp-request", "inspect-delay") {
            cx.converted(line.id);
        }
    }

    /// `tcp-request connection` rules see the sender of a PROXY protocol header, but Ballast's see the address in it.
    fn restrict_proxies(&mut self, cx: &mut Context<'_>, lines: &[&Directive]) {
        let refused = self.admission.refused();
        let trusted = self.server["accept_proxy_protocol"]["trusted_sources"].as_array();
        let Some(trusted) = trusted.filter(|_| !refused.is_empty()) else { return };
        let trusted = Networks::parse(trusted.iter().filter_map(Value::as_str)).unwrap_or_default();
        let senders = trusted.without(&refused).cidrs();
        if senders.is_empty() {
            self.server["accept_proxy_protocol"] = Value::Null;
        } else if refused.complement().without(&trusted).is_empty() {
            self.server["accept_proxy_protocol"] = json!({ "trusted_sources": senders });
            self.admission = Admission::default();
        } else {
            self.server["accept_proxy_protocol"]["trusted_sources"] = json!(senders);
            for line in lines.iter().filter(|it| is_in("reject silent-drop", it.arg(1))) {
                cx.differs(
                    line.id,
                    note!("The rule also applies to the address in a PROXY protocol header.")
                        .visible(),
                );
            }
        }
    }

    /// Runs only the `tcp-request` rules that set variables, which the choice of a backend can read.
    pub(super) fn set_variables(&mut self, cx: &mut Context<'_>, pass: &mut Pass<'f, 'a>) {
        for line in pass.proxy.all("tcp-request").filter(|it| it.arg(1).starts_with("set-var")) {
            let (action, condition) = split_condition(line.args_from(1));
            let cond = pass.scope(false).condition(cx, condition);
            self.connection_action(cx, pass, line, action, &cond);
        }
    }

    fn reject(
        &mut self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        line: &Directive,
        list: &[Alternative],
        is_in_policy: bool,
    ) {
        for alternative in list {
            let step = pass.step(line, "reject", &alternative.cond);
            if let Some((counter @ Special::Counter { .. }, false)) = &alternative.special {
                limits::convert(cx, self, pass, (&step, counter), None);
            } else if is_in_policy {
                self.rules.restrict(
                    cx,
                    &step.and(&alternative.plain()),
                    json!({ "action": "close" }),
                );
            } else if self.server["protocol"] == "tls_passthrough"
                && super::routes::refuses_other_protocols(&alternative.cond)
            {
                self.server["tls_passthrough"]["non_tls_routes"] = json!([]);
            } else {
                let action = if line.arg(1) == "reject" { "deny" } else { "drop" };
                self.admission.add(cx, line.id, &alternative.plain(), action);
            }
        }
    }

    fn connection_action(
        &mut self,
        cx: &mut Context<'_>,
        pass: &mut Pass<'f, 'a>,
        line: &Directive,
        action: &[String],
        cond: &Cond,
    ) {
        let verb = word(action, 0);
        let mask = word(action, 1).strip_prefix("src,ipmask(").and_then(|it| it.strip_suffix(')'));
        if verb.starts_with("track-sc") || verb.starts_with("capture") {
        } else if verb.starts_with("set-var") {
            let value = pass.scope(false).sample(cx, word(action, 1));
            pass.request.set_variable(cond, super::sample::calls(verb)[0].arg(0), value);
        } else if let (Some(mask), "set-src") = (mask, verb) {
            pass.request.set_variable(cond, "src.mask", mask.into());
            cx.differs(line.id, note!("The mask is applied to the ACLs. Logs and members see the client's full address."));
        } else if verb == "switch-mode" {
            cx.differs(
                line.id,
                note!("The whole virtual server uses HTTP, so other protocols fail.").visible(),
            );
        } else if verb == "set-src" {
            let why = super::sample::unsupported(verb);
            let address = Expr::when("src", cond, why.clone().into(), client(&pass.request));
            pass.request.variables.insert("src".to_owned(), address);
            cx.unconverted(line.id, why);
        } else if let (Some(networks), "expect-proxy") = (addresses(cond), verb) {
            self.server["accept_proxy_protocol"] =
                json!({ "trusted_sources": networks.cidrs(), "other_sources": "direct" });
        } else if verb.starts_with("lua.") || verb == "send-spoe-group" {
            self.admission.add(cx, line.id, &cond.and(&crate::note::code().into()), "deny");
        } else {
            cx.unconverted(line.id, no_equivalent(verb));
        }
    }

    /// The rules that see an HTTP request, up to the choice of a backend or server.
    pub(super) fn request_rules(&mut self, cx: &mut Context<'_>, pass: &mut Pass<'f, 'a>) {
        let proxy = pass.proxy;
        cx.spend(proxy.lines.len() + pass.request.size());
        for line in proxy.all("filter") {
            if line.arg(0) == "spoe" {
                let why = note!(
                    "SPOE agents are not supported, and this one may restrict access. Use the waf or forward_auth filter, or a Lua script."
                );
                self.rules.deny(
                    cx,
                    &pass.step(line, after(line.args(), "engine").unwrap_or("spoe"), &Cond::TRUE),
                    why,
                );
            } else if line.arg(0) == "compression" || line.arg(0) == "cache" {
                cx.converted(line.id);
            }
        }
        for line in proxy.all("capture").filter(|it| it.arg(0) == "request") {
            let value = pass.request.header(line.arg(2));
            pass.capture(value);
        }
        for line in proxy.all("block") {
            let words: Vec<_> =
                ["deny".to_owned()].into_iter().chain(line.args().to_vec()).collect();
            self.request_action(cx, pass, line, &words);
        }
        for line in proxy.all("http-request") {
            self.request_action(cx, pass, line, line.args());
        }
        pass.active = Cond::TRUE;
        legacy::request_filters(cx, self, pass);
        pass.active = Cond::TRUE;
        let page = |it: &Proxy<'a>| it.setting("stats", "uri").or(it.all("stats").next());
        let is_inherited = |line: &&Directive| {
            !std::ptr::eq(proxy, self.frontend)
                && page(self.frontend).is_some_and(|it| it.id == line.id)
        };
        if let Some(line) = page(proxy).filter(|it| !is_inherited(it)) {
            let uri = if line.arg(0) == "uri" { line.arg(1) } else { "/haproxy?stats" };
            let subject =
                if uri.contains('?') { pass.request.target() } else { pass.request.path.clone() };
            let step = pass.step(line, "stats", &subject.matches(Pattern::Prefix(uri.to_owned())));
            self.hide_status_page(cx, &step, uri);
        }
        for line in proxy.all("redirect") {
            self.request_action(cx, pass, line, &line.words);
        }
    }

    /// Keeps the requests that HAProxy answers itself away from the members.
    pub(super) fn hide_status_page(&mut self, cx: &mut Context<'_>, step: &Step, path: &str) {
        self.rules.push(cx, step, json!({ "action": { "respond": { "status": 404 } } }));
        cx.differs(
            step.id,
            note!("Requests for the status page get 404.")
                .visible()
                .affects(format!("path:{path}")),
        );
    }

    /// The rules that see a member's response.
    pub(super) fn response_rules(
        &mut self,
        cx: &mut Context<'_>,
        pass: &Pass<'f, 'a>,
        keyword: &str,
    ) {
        let mut pass = pass.clone();
        pass.active = Cond::TRUE;
        for line in pass.proxy.all(keyword) {
            self.response_action(cx, &mut pass, line, line.args());
        }
        if keyword == "http-response" {
            legacy::response_filters(cx, self, &mut pass);
        }
    }
}

impl Pass<'_, '_> {
    /// Changes the client's address for later rules, if the sample is an address.
    pub(super) fn set_source(
        &mut self,
        cx: &mut Context<'_>,
        id: Id,
        cond: &Cond,
        sample: &str,
    ) -> Converted {
        let value = self.scope(false).sample(cx, sample);
        let is_ipv4 = value.matches_regex(IPV4);
        let is_ipv6 = value.matches_regex("^[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*$");
        let old = client(&self.request);
        let address = Expr::choice(
            "src",
            vec![(cond.and(&is_ipv4), value.capture(IPV4, 1)), (cond.and(&is_ipv6), value)],
            old,
        );
        let unknown = address.unknown().cloned();
        self.request.variables.insert("src".to_owned(), address);
        cx.differs(id, note!("Later rules use this address. Logs, hashing and the PROXY protocol use the connection's; see `http.trusted_proxies` (docs/http.md).").affects("member"));
        unknown.map_or(Ok(()), Err)
    }

    /// The requests or connections that the section's rules refuse, apart from limits.
    pub(super) fn refusals(&self, cx: &mut Context<'_>) -> Cond {
        let mut refused = Cond::Const(!self.proxy.has_servers());
        for (keyword, skipped) in [("tcp-request", 1), ("http-request", 0)] {
            let mut allowed = Cond::FALSE;
            for line in self.proxy.all(keyword).filter(|it| {
                is_in("accept allow auth deny reject silent-drop tarpit", it.arg(skipped))
            }) {
                let mut list = self.scope(false).alternatives(cx, split_condition(line.args()).1);
                list.retain(|it| !matches!(it.special, Some((Special::Counter { .. }, false))));
                let cond = Cond::any(list.iter().map(Alternative::plain));
                match is_in("accept allow", line.arg(skipped)) {
                    true => allowed = allowed.or(&cond),
                    false => refused = refused.or(&cond.and(&allowed.not())),
                }
            }
        }
        refused
    }

    /// Fills the next slot that `capture.req.hdr` reads.
    pub(super) fn capture(&mut self, value: Expr) {
        let count =
            self.request.variables.keys().filter(|it| it.starts_with("capture.")).take(64).count();
        self.request.set_variable(&Cond::TRUE, &format!("capture.{count}"), value);
    }
}
