//! The servers of the `stream` block: TCP, UDP and routing by server name.

use serde_json::{Value, json};

use super::listen::{Server, address};
use super::location::Pass;
use super::upstream::{self, Target};
use super::{Config, access, settings, ssl};
use crate::address::listeners;
use crate::context::Context;
use crate::directive::Directive;
use crate::note::{Converted, undefined};
use crate::policy::{Cond, Expr, Request, Step};
use crate::stream::{Admission, Passthrough};

pub(super) fn convert(cx: &mut Context<'_>, config: &Config<'_>) {
    for block in config.top.own("server") {
        let server = Server::new(cx, config, block);
        let mut groups: std::collections::BTreeMap<[bool; 3], Vec<_>> =
            std::collections::BTreeMap::new();
        for line in block.all("listen") {
            let flags = ["udp", "ssl", "proxy_protocol"].map(|it| line.has(it));
            groups.entry(flags).or_default().extend(cx.settle(line.id, address(line.arg(0))));
        }
        for (flags, pairs) in groups {
            for listener in listeners(&pairs) {
                let request = Request::new(flags[1], &listener);
                let pass =
                    Pass::new(config, &server, request, Step::new(block.id, "", &Cond::TRUE));
                let result = virtual_server(cx, &pass, flags, listener);
                cx.settle(block.id, result);
            }
        }
    }
}

fn virtual_server(
    cx: &mut Context<'_>,
    pass: &Pass<'_, '_>,
    [is_udp, is_tls, has_proxy_protocol]: [bool; 3],
    mut spec: Value,
) -> Converted {
    let (scope, id) = (&pass.scope, pass.step.id);
    let line = scope.own("proxy_pass").next().ok_or_else(|| undefined("proxy_pass"))?;
    let protocol = if is_udp {
        "udp"
    } else if is_tls {
        "tls"
    } else {
        "tcp"
    };
    spec["protocol"] = json!(protocol);
    let port = spec["ports"][0].as_u64().map_or(String::new(), |it| it.to_string());
    let name = format!("{protocol}-{port}");
    let routed = route(cx, pass, line, &mut spec);
    cx.settle(line.id, routed.clone());
    routed?;
    let idle_ms = scope.timeout_ms(cx, "proxy_timeout").unwrap_or(600_000);
    if is_udp {
        let responses =
            scope.take(cx, "proxy_responses").and_then(|it| it.arg(0).parse::<u64>().ok());
        spec["udp"] = json!({ "idle_timeout_ms": idle_ms, "responses": responses });
    } else {
        let tries = scope
            .peek("proxy_next_upstream_tries")
            .and_then(|it| it.arg(0).parse::<u64>().ok())
            .filter(|it| *it > 0);
        let tries =
            scope.peek("proxy_next_upstream").filter(|it| it.arg(0) == "off").map(|_| 1).or(tries);
        spec["tcp"] = json!({ "idle_timeout_ms": idle_ms, "connect_attempt_max_count": tries.map(|it| it.min(16)) });
    }
    if is_tls {
        let names = ssl::certificates(cx, scope);
        spec["certificates"] =
            json!(if names.is_empty() { vec![ssl::missing_certificate(cx, id)] } else { names });
        spec["tls"] = ssl::of_server(cx, scope);
        if let Some(fields) = spec.pointer_mut("/tls/client_auth").and_then(Value::as_object_mut) {
            fields.remove("identity_headers");
        }
    }
    settings::real_ip(cx, scope, has_proxy_protocol, &mut spec);
    access::connection_limits(cx, pass, &mut spec);
    let mut admission = Admission::default();
    let (denied, _) = access::address_lists(cx, &scope.list(&["allow", "deny"]));
    admission.add(cx, id, &denied, "deny");
    for (line, why) in access::unconvertible(cx, scope) {
        admission.add(cx, line.id, &why.into(), "deny");
    }
    admission.write(cx, id, &name, &mut spec);
    cx.add("virtual_servers", &name, id, spec);
    Ok(())
}

fn route(
    cx: &mut Context<'_>,
    pass: &Pass<'_, '_>,
    line: &Directive,
    spec: &mut Value,
) -> Converted {
    let scope = &pass.scope;
    scope.take(cx, "ssl_preread");
    let target = pass.expand(cx, line.arg(0));
    let mut passthrough = Passthrough::default();
    for (cond, value) in target.cases(1_000).unwrap_or_else(|| vec![(Cond::TRUE, target.clone())]) {
        if value.parts().is_empty() {
            continue;
        }
        let scheme = if scope.enabled(cx, "proxy_ssl").is_some() { "https://" } else { "http://" };
        let (target, _) = Target::read("proxy", &Expr::concat([scheme.into(), value]))?;
        let mut protocol = json!({});
        if scope.enabled(cx, "proxy_protocol").is_some() {
            protocol = json!({ "send_proxy_protocol": "v1" });
        }
        let (pool, _) = upstream::pool(cx, pass.config, scope, (line, &target), protocol)?;
        if cond == Cond::TRUE {
            spec["pool"] = json!(pool);
        } else if spec["protocol"] != "tcp" || !passthrough.add(&cond, &pool) {
            cx.unconverted(line.id, note!("TCP connections can be routed only by TLS server name, ALPN or their first bytes, and only without TLS termination. Use separate ports."));
        }
    }
    if let Some(any) = passthrough.any_pool().map(str::to_owned) {
        match spec["pool"].as_str() {
            Some(pool) => passthrough.catch_other_protocols(pool),
            None => {
                (spec["pool"], passthrough.settings["unmatched"]) = (json!(any), json!("refuse"));
            }
        }
        passthrough.settings["hello_timeout_ms"] = json!(scope.timeout_ms(cx, "preread_timeout"));
        (spec["protocol"], spec["tls_passthrough"]) =
            (json!("tls_passthrough"), passthrough.settings);
    }
    if spec["pool"].is_null() {
        Err(note!("It has no backend that could be converted."))
    } else {
        Ok(())
    }
}
