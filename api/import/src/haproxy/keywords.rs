//! Sorts out the keywords that no converter handles.

use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{Note, code, logging, no_equivalent, status_page, tuning};

/// Keywords of proxies that are converted where they have an effect. The second word is joined with `:`.
const HANDLED: &str = "acl appsession balance bind block compression cookie default-server default_backend \
    description disabled enabled errorfile errorfiles external-check hash-type hash-balance-factor http-after-response http-check \
    http-error http-request http-response http-reuse maxconn mode monitor monitor-uri errorloc*:503 redirect reqadd req*allow req*del req*deny \
    req*pass req*rep req*tarpit retries retry-on rspadd rsp*del rsp*deny rsp*rep server server-template source stick stick-table \
    tcp-check tcp-request unique-id-header use_backend use-server filter:compression filter:cache filter:spoe \
    timeout:check timeout:client timeout:connect timeout:http-keep-alive timeout:http-request timeout:queue \
    timeout:server timeout:tunnel option:abortonclose option:accept-*-request option:accept-*-response \
    option:allbackups option:clitcpka option:external-check option:forceclose option:forwardfor \
    option:http-buffer-request option:http-keep-alive option:http-server-close option:httpchk option:httpclose \
    option:ldap-check option:mysql-check option:pgsql-check option:redis-check option:redispatch option:smtpchk \
    option:srvtcpka option:ssl-hello-chk option:tcp-check option:tcpka option:forwarded option:originalto";
const LOGGING: &str = "log log-* capture declare error-log-format email-alert unique-id-format option:httplog \
    option:httpslog option:tcplog option:dontlog* option:log* option:contstats option:socket-stats no:log \
    debug quiet node description filter:trace";
const TUNING: &str = "backlog bind-process fullconn grace guid id load-server-state-from-file \
    server-state-file-name max-keep-alive-queue dynamic-cookie-key clitcpka-* srvtcpka-* timeout:client-* \
    timeout:server-fin timeout:tarpit option:splice-* option:tcp-smart-* option:nolinger option:http-no-delay \
    option:http-pretend-keepalive option:http-use-htx option:independ* option:prefer-last-server \
    option:http-ignore-probes option:idle-close-on-response option:http-use-proxy-header";
const GLOBAL_HANDLED: &str =
    "ca-base crt-base key-base ssl-default-bind-* ssl-default-server-* ssl-server-verify";

pub(super) fn classify(cx: &mut Context<'_>, section: &Directive) {
    match section.name() {
        "global" => {
            cx.not_needed(section.id, tuning());
            section.children().iter().for_each(|line| global(cx, line));
        }
        "defaults" | "frontend" | "backend" | "listen" => {
            if section.name() == "defaults" {
                cx.converted(section.id);
            }
            section.children().iter().for_each(|line| proxy(cx, line));
        }
        "peers" => {
            let why = note!(
                "The nodes of a cluster share persistence tables and rate limits without further settings."
            );
            cx.mark_all(section, Outcome::NotNeeded, Some(&why));
        }
        "mailers" | "ring" | "log-profile" | "traces" => {
            cx.mark_all(section, Outcome::NotNeeded, Some(&logging()));
        }
        "program" => cx.mark_all(section, Outcome::NotNeeded, Some(&tuning())),
        "userlist" | "resolvers" | "cache" | "http-errors" | "crt-store" => {}
        other => cx.mark_all(section, Outcome::Unconverted, Some(&no_equivalent(other))),
    }
}

fn global(cx: &mut Context<'_>, line: &Directive) {
    match line.name() {
        name if is_in(GLOBAL_HANDLED, name) => {}
        "setenv" | "presetenv" => cx.converted(line.id),
        "stats" => {
            cx.not_needed(
                line.id,
                note!("The REST API and ballastctl replace the runtime socket."),
            );
        }
        "maxconn" | "maxconnrate" | "maxsessrate" | "maxsslconn" | "maxsslrate" => {
            cx.differs(line.id, note!("Ballast has no connection limit for a whole node. It sheds load when memory or file descriptors run out."));
        }
        name if name.starts_with("lua-load") => cx.unconverted(line.id, code()),
        name if is_in("set-var* h1-case-adjust*", name) => {
            cx.unconverted(line.id, no_equivalent(name));
        }
        name if is_in(LOGGING, name) => cx.not_needed(line.id, logging()),
        _ => cx.not_needed(line.id, tuning()),
    }
}

fn proxy(cx: &mut Context<'_>, line: &Directive) {
    let is_negation = matches!(line.name(), "no" | "default") && line.arg(0) == "option";
    let pair = match is_negation {
        true => format!("option:{}", line.arg(1)),
        false => format!("{}:{}", line.name(), line.arg(0)),
    };
    let is_listed = |list| is_in(list, line.name()) || is_in(list, &pair);
    if is_listed(HANDLED) {
    } else if line.name() == "stats" {
        let path = if line.arg(0) == "uri" { line.arg(1) } else { "/haproxy?stats" };
        cx.not_needed(line.id, status_page().affects(format!("path:{path}")));
    } else if is_listed(LOGGING) {
        cx.not_needed(line.id, logging());
    } else if is_listed(TUNING) || is_negation {
        cx.not_needed(line.id, tuning());
    } else {
        cx.unconverted(line.id, advice(line, &pair));
    }
}

fn advice(line: &Directive, pair: &str) -> Note {
    match line.name() {
        "option" | "timeout" | "filter" => no_equivalent(&pair.replace(':', " ")),
        "errorloc" | "errorloc302" | "errorloc303" => {
            note!("Errors cannot redirect. Use an error page (docs/http.md#error-pages).")
                .affects(format!("status:{}", line.arg(0)))
        }
        "use-fcgi-app" => {
            note!("Set the pool's protocol to fastcgi (docs/application-servers.md).")
        }
        name => no_equivalent(name),
    }
}
