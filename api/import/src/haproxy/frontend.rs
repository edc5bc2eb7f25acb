//! Makes the virtual servers of a frontend: one for each kind of listener.

use serde_json::{Value, json};

use super::phases::{Flow, Pass};
use super::{Config, Proxy, bind, settings};
use crate::Outcome;
use crate::address::merge;
use crate::context::Context;
use crate::directive::is_in;
use crate::note::status_page;
use crate::policy::{Cond, Expr, Field, Request, Rules, Step};
use crate::stream::Admission;

pub(super) fn convert<'a>(cx: &mut Context<'_>, config: &Config<'a>, frontend: &Proxy<'a>) {
    if is_status_page(frontend) {
        let ports = frontend.all("bind").map(|it| it.arg(0)).chain([frontend.section.arg(1)]);
        let why = ports.fold(status_page(), |why, it| {
            why.affects(format!("port:{}", crate::address::split_port(it).1))
        });
        return cx.mark_all(frontend.section, Outcome::NotNeeded, Some(&why));
    }
    let listeners = bind::listeners(cx, config, frontend);
    if listeners.is_empty() {
        let why = note!("It has no listener that could be converted.");
        for line in frontend.section.descendants() {
            if !cx.is_settled(line.id) {
                cx.unconverted(line.id, why.clone());
            }
        }
        return;
    }
    let has_many = listeners.len() > 1;
    for listener in listeners {
        let suffix = match (&listener["ports"][0], has_many) {
            (Value::Number(port), true) => format!("-{port}"),
            _ => String::new(),
        };
        virtual_server(cx, config, frontend, listener, &format!("{}{suffix}", frontend.name()));
    }
}

/// Whether a section serves nothing but statistics.
fn is_status_page(proxy: &Proxy<'_>) -> bool {
    let own = proxy.section.children();
    let is_exporter = |it: &crate::directive::Directive| {
        it.arg(0) == "use-service" && it.arg(1) == "prometheus-exporter"
    };
    let serves = |it: &crate::directive::Directive| {
        is_in("server server-template use_backend default_backend monitor-uri", it.name())
            || it.name() == "http-request" && it.arg(0) == "return"
    };
    own.iter().any(|it| it.name() == "stats" || is_exporter(it)) && !own.iter().any(serves)
}

fn virtual_server<'a>(
    cx: &mut Context<'_>,
    config: &Config<'a>,
    frontend: &Proxy<'a>,
    listener: Value,
    name: &str,
) {
    let is_tls = !listener["certificates"].is_null();
    let mut pass = Pass::new(config, frontend, Request::new(is_tls, &listener));
    let mut flow = Flow {
        config,
        frontend,
        rules: Rules::default(),
        admission: Admission::default(),
        server: listener,
        routed_rejects: Vec::new(),
    };
    // HAProxy switches to HTTP when a TCP frontend selects an HTTP backend.
    let targets = frontend.all("use_backend").chain(frontend.last("default_backend"));
    let mut backends = targets.filter_map(|it| config.backend(it.arg(0))).peekable();
    let is_http = frontend.is_http()
        || frontend.all("tcp-request").any(|it| it.arg(1) == "switch-mode")
        || frontend.last("use_backend").is_none()
            && backends.peek().is_some()
            && backends.all(Proxy::is_http);
    flow.server["protocol"] = json!(match (is_http, is_tls) {
        (true, true) => "https",
        (true, false) => "http",
        (false, true) => "tls",
        (false, false) => "tcp",
    });
    for line in [frontend.section].into_iter().chain(frontend.last("mode")) {
        cx.converted(line.id);
    }
    if is_http {
        flow.server["tls"]["alpn_protocols"] = Value::Null;
        settings::http(cx, &mut flow);
        flow.connection_rules(cx, &mut pass, true);
        flow.response_rules(cx, &pass, "http-after-response");
        early_responses(cx, &mut flow, &pass);
        flow.request_rules(cx, &mut pass);
        flow.route_limits(cx, &pass);
        let routes = flow.routes(cx, &pass, true);
        flow.route_http(cx, &pass, &routes);
    } else {
        flow.server["http"] = Value::Null;
        let mut before_routing = pass.clone();
        flow.set_variables(cx, &mut before_routing);
        let routes = flow.routes(cx, &before_routing, false);
        flow.route_tcp(cx, &mut pass, &routes);
    }
    finish(cx, flow, name, is_http);
}

/// The rules for `strict-sni` and `monitor-uri`, which come before all `http-request` rules.
fn early_responses(cx: &mut Context<'_>, flow: &mut Flow<'_, '_>, pass: &Pass<'_, '_>) {
    let strict = flow.frontend.all("bind").find(|it| it.has("strict-sni"));
    if let Some(line) = strict.filter(|_| flow.server["tls"]["unknown_name"] == "refuse") {
        let step = Step::new(line.id, "strict-sni", &Expr::from(Field::Sni).is_set().not());
        flow.rules.restrict(cx, &step, json!({ "action": "close" }));
    }
    if let Some(line) = flow.frontend.last("monitor-uri") {
        let step = Step::new(line.id, "monitor", &pass.request.path.equals(line.arg(0)));
        let respond = |status: u16, title: &str, text: &str| {
            let body = format!("<html><body><h1>{status} {title}</h1>\n{text}\n</body></html>\n");
            let respond = json!({ "status": status, "content_type": "text/html", "body": body });
            let headers = json!({ "set": { "Cache-Control": "no-cache" } });
            json!({ "response_headers": headers, "action": { "respond": respond } })
        };
        for fail in flow.frontend.all("monitor") {
            let cond = pass.scope(false).condition(cx, fail.args_from(1));
            let text = "No server is available to handle this request.";
            let body = respond(503, "Service Unavailable", text);
            flow.rules.push(cx, &step.part(fail.id, "fail", &cond), body);
            cx.converted(fail.id);
        }
        flow.rules.push(cx, &step, respond(200, "OK", "Service ready."));
        cx.converted(line.id);
    }
}

fn finish(cx: &mut Context<'_>, flow: Flow<'_, '_>, name: &str, is_http: bool) {
    let Flow { frontend, mut rules, admission, mut server, .. } = flow;
    let id = frontend.section.id;
    if let Some(line) = frontend.last("maxconn").filter(|it| it.arg(0) != "0") {
        let limit = cx.settle(line.id, crate::units::number::<u32>(line.arg(0)));
        merge(&mut server, json!({ "connection_limit": limit }));
        cx.differs(
            line.id,
            note!("Connections over the limit are refused. They do not wait in the listen queue.")
                .visible(),
        );
    }
    for line in frontend.all("disabled").chain(frontend.all("enabled")) {
        cx.converted(line.id);
    }
    if frontend.last("disabled").map(|it| it.id) > frontend.last("enabled").map(|it| it.id) {
        server["enabled"] = json!(false);
    }
    admission.write(cx, id, name, &mut server);
    server["tls"] = crate::tls::tidy(server["tls"].take());
    if server["pool"].is_null() && is_http {
        rules.push(
            cx,
            &Step::new(id, "no-backend", &Cond::TRUE),
            json!({ "action": { "respond": { "status": 503 } } }),
        );
    } else if server["pool"].is_null() {
        return cx.unconverted(id, note!("It has no backend that could be converted."));
    }
    let description = settings::description(cx, frontend);
    crate::site::add_server(cx, (id, name, &description), rules, server);
}
