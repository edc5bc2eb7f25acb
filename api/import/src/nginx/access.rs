//! Rate limits, address lists and authentication.

use serde_json::{Value, json};

use super::keywords::RESTRICTIONS;
use super::location::Pass;
use super::{Scope, client, content, script};
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::files::{file_name, stem};
use crate::networks::Networks;
use crate::note::{Converted, Note, bad_value, undefined};
use crate::policy::{Cond, Expr, Field, Rules, Step, Url};
use crate::units::number;

const METHODS: [&str; 2] = ["auth_basic", "auth_request"];
/// Words in the names of included files that have other purposes than access control.
const HARMLESS_FILES: &str = "acme brotli cache* certbot cors *cgi* compression default error* expires gzip head header* hsts \
    http letsencrypt log logging logs mime params php proxy quic resolver ssl tls uwsgi websocket*";
/// The headers of a subrequest that Ballast sets itself, or that the service does not decide by.
const SUBREQUEST_HEADERS: &str = "host content-length content-type connection upgrade x-original-* x-forwarded-* \
    x-real-ip x-scheme x-auth-request-* x-request-id proxy early-data accept-encoding";

/// Whether a block may refuse requests.
pub(super) fn restricts(block: &Directive) -> bool {
    block.descendants().iter().any(|it| {
        is_in("deny auth_basic auth_request internal limit_except", it.name()) && it.arg(0) != "off"
            || it.name() == "return" && it.arg(0).starts_with('4')
            || is_in(RESTRICTIONS, it.name())
    })
}

/// Whether a location turns off or replaces a restriction of the blocks around it.
pub(super) fn lifts(location: &Directive) -> bool {
    location.children().iter().any(|it| {
        METHODS.contains(&it.name()) && it.arg(0) == "off" || is_in("allow satisfy", it.name())
    })
}

/// The restrictions in a scope that cannot be converted.
pub(super) fn unconvertible<'a>(
    cx: &mut Context<'_>,
    scope: &Scope<'a>,
) -> Vec<(&'a Directive, Note)> {
    let mut found = Vec::new();
    for (depth, level) in scope.0.iter().enumerate() {
        for line in level.by_name.get("include").into_iter().flatten() {
            let why = crate::note::suggests_restriction(line.arg(0));
            let why = why.or_else(|| {
                (depth > 0 && !is_harmless(line.arg(0))).then(|| {
                    note!("`{}` is missing, and it may contain access rules.", line.arg(0))
                })
            });
            found.extend(why.map(|why| (*line, why)));
        }
    }
    let names =
        scope.0.iter().flat_map(|level| level.by_name.keys()).filter(|it| is_in(RESTRICTIONS, it));
    for name in names.collect::<std::collections::BTreeSet<_>>() {
        let why = note!(
            "`{}` may restrict access, and Ballast has no equivalent. Use forward authentication, a JWT check or a Lua script.",
            name
        );
        found.extend(scope.enabled(cx, name).map(|line| (line, why)));
    }
    found
}

fn is_harmless(path: &str) -> bool {
    let is_pattern = crate::files::is_pattern(path);
    let name =
        file_name(if is_pattern { crate::files::parent(path) } else { path }).to_ascii_lowercase();
    name.split(|c: char| !c.is_ascii_alphabetic()).any(|it| is_in(HARMLESS_FILES, it))
}

/// Whether the access phase of `earlier` has every check that `pass` has.
pub(super) fn is_covered(pass: &Pass<'_, '_>, earlier: &Pass<'_, '_>) -> bool {
    let groups: [&[&str]; 7] = [
        &["allow", "deny"],
        &["auth_basic"],
        &["auth_basic_user_file"],
        &["auth_request"],
        &["limit_req"],
        &["limit_except"],
        &["satisfy"],
    ];
    let ids = |it: &Pass<'_, '_>, names: &[&str]| {
        it.scope.list(names).iter().map(|it| it.id).collect::<Vec<_>>()
    };
    let is_limited =
        earlier.scope.peek("limit_except").is_some() || earlier.scope.peek("satisfy").is_some();
    let is_same = |names: &&[&str]| {
        ids(pass, names) == ids(earlier, names)
            || !is_limited && pass.scope.list(names).iter().all(|it| it.arg(0) == "off")
    };
    let is_unknown = |it: &&Directive| {
        is_in(RESTRICTIONS, it.name()) || it.name() == "include" && !is_harmless(it.arg(0))
    };
    let is_known = |it: &&Directive| {
        !is_unknown(it) || earlier.scope.everywhere(it.name()).any(|own| own.id == it.id)
    };
    pass.location.map(|it| it.id) == earlier.location.map(|it| it.id)
        || groups.iter().all(is_same)
            && pass.scope.0.iter().skip(2).flat_map(|it| &it.lines).all(is_known)
}

pub(super) fn asks_for_password(pass: &Pass<'_, '_>) -> bool {
    credentials(pass, "auth_basic").is_some()
}

/// The `proxy_set_header` that passes on the name that `auth_basic` has verified in this location.
pub(super) fn user_header<'a>(pass: &Pass<'_, 'a>) -> Option<&'a Directive> {
    let mut lines = pass.scope.list(&["proxy_set_header"]).into_iter();
    lines
        .find(|it| it.arg(1) == "$remote_user")
        .filter(|_| asks_for_password(pass) && passed(pass, "auth_basic").is_none())
}

/// What an authentication method checks against.
fn credentials<'a>(pass: &Pass<'_, 'a>, method: &str) -> Option<&'a str> {
    let line = pass.scope.peek(method).filter(|it| it.arg(0) != "off")?;
    let users = pass.scope.peek("auth_basic_user_file").filter(|_| method == "auth_basic");
    Some(users.unwrap_or(line).arg(0))
}

/// Records the checks that requests have passed, before they go on to another location.
pub(super) fn remember(pass: &mut Pass<'_, '_>) {
    for name in METHODS.into_iter().chain(["limit_req"]) {
        if let Some(value) = credentials(pass, name) {
            pass.request.set_variable(&Cond::TRUE, &format!("#passed-{name}"), value.into());
        }
    }
}

pub(super) fn copy_memory(from: &Pass<'_, '_>, to: &mut Pass<'_, '_>) {
    let passed = from.request.variables.iter().filter(|it| it.0.starts_with("#passed-"));
    to.request.variables.extend(passed.map(|(name, value)| (name.clone(), value.clone())));
}

fn passed<'r>(pass: &'r Pass<'_, '_>, name: &str) -> Option<&'r str> {
    pass.request.variables.get(&format!("#passed-{name}"))?.constant()
}

/// The clients that `allow` and `deny` refuse, and those that they explicitly admit.
pub(super) fn address_lists(cx: &mut Context<'_>, lines: &[&Directive]) -> (Cond, Networks) {
    let (mut denied, mut allowed) = (Networks::default(), Networks::default());
    for run in lines.chunk_by(|a, b| a.name() == b.name()) {
        let mut sets = Vec::new();
        for line in run {
            let set = match line.arg(0) {
                "all" => Ok(Networks::everything()),
                "unix:" => Ok(Networks::default()),
                text => Networks::parse([text]),
            };
            match set {
                Err(why) if line.name() == "deny" => {
                    cx.denied(line.id, why);
                    sets.push(Networks::everything());
                }
                set => sets.extend(cx.settle(line.id, set)),
            }
        }
        let (own, other) =
            if run[0].name() == "deny" { (&mut denied, &allowed) } else { (&mut allowed, &denied) };
        if cx.spend(own.range_count() + other.range_count() + 5 * run.len()) {
            *own = Networks::union([&*own, &Networks::union(&sets).without(other)]);
        }
    }
    // The shorter list is easier to read.
    let admitted = denied.complement();
    let cond = if admitted.cidrs().len() < denied.cidrs().len() {
        Cond::source(admitted, None).not()
    } else {
        Cond::source(denied, None)
    };
    (cond, allowed)
}

/// Adds the rules of the preaccess and access phases. Returns whether any request can pass them.
pub(super) fn apply(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) -> bool {
    rate_limits(cx, rules, pass);
    let Some(block) = pass.location.and_then(|it| it.child("limit_except")) else {
        return check(cx, rules, pass);
    };
    cx.converted(block.id);
    let mut limited = pass.only(&limited_methods(block));
    limited.scope = limited.scope.enter(cx, block);
    let passes = [limited, pass.only(&limited_methods(block).not())];
    passes.map(|it| it.step.when != Cond::FALSE && check(cx, rules, &it)).contains(&true)
}

/// The requests that a `limit_except` block applies to.
pub(super) fn limited_methods(block: &Directive) -> Cond {
    let method = Expr::from(Field::Method);
    let names = block.args().iter().map(String::as_str).chain(block.has("GET").then_some("HEAD"));
    Cond::any(names.map(|it| method.equals(it))).not()
}

fn check(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) -> bool {
    let lines = pass.scope.list(&["allow", "deny"]);
    let (denied, allowed) = address_lists(cx, &lines);
    let denied = client::test(&pass.request, &denied);
    let methods: Vec<_> = METHODS.into_iter().filter_map(|it| pass.scope.enabled(cx, it)).collect();
    let is_any =
        pass.scope.take(cx, "satisfy").is_some_and(|it| it.arg(0) == "any") && !methods.is_empty();
    if let Some(last) = lines.last().filter(|_| !is_any) {
        let refused = Pass { step: pass.step.part(last.id, "deny", &denied), ..pass.clone() };
        script::respond(cx, rules, &refused, json!({ "status": 403 }), true);
        if denied == Cond::TRUE {
            return false;
        }
    }
    let needs_credentials = if is_any {
        client::test(&pass.request, &Cond::source(allowed, None)).not()
    } else {
        Cond::TRUE
    };
    for line in &methods {
        let is_on = pass.expand(cx, line.arg(0)).equals("off").not();
        let is_on = if line.name() == "auth_basic" { is_on } else { Cond::TRUE };
        let step = pass.step.part(line.id, "auth", &needs_credentials.and(&is_on));
        let filters = if passed(pass, line.name())
            .is_some_and(|it| Some(it) != credentials(pass, line.name()))
        {
            Err(note!(
                "These requests pass two locations with different `{}`. Ballast can check only one.",
                line.name()
            ))
        } else if line.name() == "auth_basic" {
            basic_auth(cx, pass, line)
        } else {
            forward_auth(
                cx,
                rules,
                &Pass { step: step.clone(), lookup: None, ..pass.clone() },
                line,
            )
        };
        match filters {
            Ok(Value::Null) => {}
            Ok(filters) => rules.restrict(cx, &step, json!({ "filters": filters })),
            Err(why) => rules.deny(cx, &step, why),
        }
        if is_any && methods.len() > 1 {
            cx.denied(
                line.id,
                note!("A request must pass both authentication methods, not just one."),
            );
        }
    }
    // The rules that follow are kept, for when these are resolved.
    for (line, why) in unconvertible(cx, &pass.scope) {
        rules.deny(cx, &Step { id: line.id, ..pass.step.clone() }, why);
    }
    true
}

fn basic_auth(cx: &mut Context<'_>, pass: &Pass<'_, '_>, line: &Directive) -> Converted<Value> {
    let users = pass
        .scope
        .take(cx, "auth_basic_user_file")
        .ok_or_else(|| undefined("auth_basic_user_file"))?;
    let (path, realm) = (pass.expand(cx, users.arg(0)), pass.expand(cx, line.arg(0)));
    let realms = realm.cases(64).into_iter().flatten().map(|it| it.1);
    let realm = realms
        .rev()
        .find(|it| it.constant().is_some_and(|it| it != "off" && !it.is_empty()))
        .unwrap_or("Restricted".into());
    let (path, realm) = (
        path.constant().ok_or_else(|| bad_value(users.arg(0)))?,
        realm.constant().ok_or_else(|| bad_value(line.arg(0)))?,
    );
    let is_weak = |line: &str| {
        line.split_once(':').is_some_and(|it| {
            !it.0.starts_with('#')
                && !it.1.starts_with(['$', '!', '*'])
                && !it.1.starts_with("{SHA}")
        })
    };
    if let Some(at) = cx.files.find(path).and_then(|it| it.text.lines().position(is_weak)) {
        cx.unconverted(users.id, note!("Line {} of the file has a password format that Ballast rejects. Set it again with `htpasswd -B` before you apply the result.", at + 1));
    }
    let spec = json!({ "htpasswd": cx.file_reference(path) });
    let set = cx.add_described(
        "credential_sets",
        Some(stem(path)).filter(|it| !it.is_empty()).unwrap_or(file_name(path)),
        users.id,
        "",
        spec,
    );
    Ok(
        json!({ "basic_auth": { "credential_set": set, "realm": realm, "forward_credentials": true, "user_header": user_header(pass).map(|it| it.arg(0)) } }),
    )
}

/// Null if the subrequest's location decides without a service.
fn forward_auth(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    line: &Directive,
) -> Converted<Value> {
    let mut service = Pass { redirect_count: 0, ..pass.clone() }
        .redirected(cx, line.arg(0))
        .ok_or_else(|| undefined(line.arg(0)))?;
    for (cond, status) in script::refusals(cx, &mut service) {
        script::respond(cx, rules, &pass.only(&cond), json!({ "status": status }), true);
    }
    if service.scope.own("return").next().is_some() {
        service.scope.take(cx, "internal");
        return Ok(Value::Null);
    }
    let is_needed = |it: &&Directive| {
        let name = it.arg(0).to_ascii_lowercase();
        !is_in(SUBREQUEST_HEADERS, &name)
            && !it.arg(1).eq_ignore_ascii_case(&format!("$http_{}", name.replace('-', "_")))
    };
    if let Some(header) = service.scope.list(&["proxy_set_header"]).into_iter().find(is_needed) {
        return Err(note!(
            "The service would get the client's `{}` header, because forward authentication cannot set one. Put its value in the query of the filter's `path`.",
            header.arg(0)
        ));
    }
    if service.scope.peek("proxy_pass_request_headers").is_some_and(|it| it.arg(0) == "off") {
        return Err(crate::note::no_equivalent("proxy_pass_request_headers off"));
    }
    let (pool, target) = content::subrequest(cx, &service)?;
    let mut filter = json!({ "pool": pool, "path": target });
    let host = service
        .scope
        .list(&["proxy_set_header"])
        .into_iter()
        .find(|it| it.arg(0).eq_ignore_ascii_case("host"));
    filter["host"] = json!(host.map(|it| it.arg(1)).filter(|it| !it.contains('$')));
    let mut copies = Vec::new();
    for assignment in pass.scope.list(&["auth_request_set"]) {
        let source =
            assignment.arg(1).strip_prefix("$upstream_http_").map(|it| it.replace('_', "-"));
        let user = pass
            .scope
            .list(&["proxy_set_header"])
            .into_iter()
            .find(|it| it.arg(1) == assignment.arg(0));
        if let (Some(source), Some(user)) = (&source, user) {
            copies.push((user.id, source.clone(), user.arg(0)));
        }
        let is_used = user.is_some() && source.is_some() || source.as_deref() == Some("set-cookie");
        cx.settle(
            assignment.id,
            if is_used { Ok(()) } else { Err(note!("Only a header of the service's response can be copied, and only to a request header.")) },
        );
    }
    // The first header that uses a value gets it.
    copies.sort();
    for (_, source, name) in copies.into_iter().rev() {
        filter["copy_headers_as"][source] = json!(name);
    }
    if let Some(page) = pass.scope.list(&["error_page"]).into_iter().find(|it| it.has("401")) {
        let url = sign_in_url(cx, pass, page);
        let why = note!(
            "Browsers get a 302 redirect, in which the original URL is absolute and percent-encoded. Other clients get 401."
        );
        if url.is_ok() {
            cx.differs(page.id, why.visible().affects("status:401"));
        }
        filter["sign_in_url"] =
            json!(cx.settle(page.id, url.map_err(|why| why.affects("status:401"))));
    }
    let why = note!(
        "The service gets Ballast's X-Forwarded-* and X-Original-* headers, not those of the location. Clients get its responses other than 2xx as they are."
    );
    cx.differs(line.id, why.visible().affects("error-body"));
    Ok(json!({ "forward_auth": filter }))
}

/// Where `error_page 401` sends clients.
fn sign_in_url(cx: &mut Context<'_>, pass: &Pass<'_, '_>, page: &Directive) -> Converted<String> {
    let mut target = page.words.last().map_or("", String::as_str);
    if target.starts_with('@') {
        let named = pass
            .redirected(cx, target)
            .and_then(|it| it.location?.child("return"))
            .ok_or_else(|| bad_value(target))?;
        cx.converted(named.id);
        target = named.words.last().map_or("", String::as_str);
    }
    let urls = [
        "$scheme://$http_host$request_uri",
        "$scheme://$host$request_uri",
        "https://$http_host$request_uri",
        "https://$host$request_uri",
        "$request_uri",
    ];
    let marked = urls.iter().fold(target.to_owned(), |text, it| text.replace(it, "\0"));
    let value = pass.expand(cx, &marked);
    let url = Url::split(&value);
    let is_own_host =
        url.authority.is(&Field::Host) || url.authority.is(&Field::Header("host".to_owned()));
    let value = if is_own_host {
        Expr::concat([
            url.path,
            url.query.map_or(Expr::default(), |it| Expr::concat(["?".into(), it])),
        ])
    } else {
        value
    };
    let why = || {
        note!(
            "The sign-in URL must be fixed. Set the filter's `sign_in_url`, or use an endpoint that sends the redirect (docs/authentication.md)."
        )
    };
    Ok(value.constant().ok_or_else(why)?.replace('\0', "${url}"))
}

fn rate_limits(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) {
    if pass.scope.enabled(cx, "limit_req_dry_run").is_some() {
        return;
    }
    if passed(pass, "limit_req").is_some() {
        // nginx limits a request only once.
        return;
    }
    // nginx counts a refused request in no zone. Here, one client must not use up a limit that all clients share.
    let mut lines = pass.scope.list(&["limit_req"]);
    lines.sort_by_cached_key(|line| {
        let zone = zone(cx, pass, "limit_req_zone", line.parameter("zone").unwrap_or_default());
        zone.is_ok_and(|it| {
            !it.arg(0).contains('$') || is_in("$server_name $host $server_port", it.arg(0))
        })
    });
    for line in lines {
        let result = rate_limit(cx, rules, pass, line);
        cx.settle(line.id, result);
    }
}

/// The directive that defines a zone.
fn zone<'a>(
    cx: &mut Context<'_>,
    pass: &Pass<'_, 'a>,
    keyword: &str,
    name: &str,
) -> Converted<&'a Directive> {
    let is_it =
        |it: &&Directive| it.parameter("zone").and_then(|it| it.split(':').next()) == Some(name);
    pass.config
        .top
        .own(keyword)
        .find(is_it)
        .inspect(|it| cx.converted(it.id))
        .ok_or_else(|| undefined(name))
}

fn rate_limit(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    line: &Directive,
) -> Converted {
    let name = line.parameter("zone").unwrap_or_default();
    let zone = zone(cx, pass, "limit_req_zone", name)?;
    let (count, unit) = zone
        .parameter("rate")
        .and_then(|it| it.split_once("r/"))
        .ok_or_else(|| bad_value("rate"))?;
    let burst = line.parameter("burst").map_or(Ok(0), number::<u32>)?;
    let status =
        pass.scope.take(cx, "limit_req_status").map_or(Ok(503), |it| number::<u16>(it.arg(0)))?;
    let key = pass.expand(cx, zone.arg(0));
    if status == 444 {
        let why = note!(
            "Requests over the limit get a response with status 444, and the connection stays open."
        );
        cx.differs(line.id, why.visible());
    }
    if burst > 0 && !line.has("nodelay") {
        cx.differs(
            line.id,
            note!("Requests within the burst are forwarded at once, as with `nodelay`.").visible(),
        );
    }
    let all: Vec<_> = pass.config.top.own("server").flat_map(Directive::descendants).collect();
    cx.spend(all.len() / 8);
    let uses = all.into_iter().filter(|it| it.name() == "limit_req");
    if uses
        .chain(pass.config.top.own("limit_req"))
        .filter(|it| it.parameter("zone") == Some(name))
        .any(|it| it.parameter("burst") != line.parameter("burst"))
    {
        cx.differs(
            line.id,
            note!("Limits with different bursts count separately, even in one zone.").visible(),
        );
    }
    // Requests whose key is empty are not limited.
    let value = single_value(&key);
    let step = pass.step.part(line.id, "limit", &key.is_set());
    let limit = json!({
        "key": [rules.key_part(cx, &step, &value)?], "requests": number::<u32>(count)?, "interval_s": if unit == "m" { 60 } else { 1 },
        "burst": u64::from(burst) + 1, "status": (status != 429).then_some(status),
        "zone": crate::output::resource_name(&format!("{name}-{burst}")),
    });
    rules.push(cx, &step, json!({ "rate_limits": [limit] }));
    Ok(())
}

/// The one value that a choice has when it is not empty, or else the choice itself.
fn single_value(key: &Expr) -> Expr {
    let mut values: Vec<_> = key
        .cases(64)
        .into_iter()
        .flatten()
        .map(|it| it.1)
        .filter(|it| !it.parts().is_empty())
        .collect();
    values.dedup();
    if values.len() == 1 { values.remove(0) } else { key.clone() }
}

/// `limit_conn`, which becomes a limit of the whole virtual server, unless that would affect other requests. The highest
/// one applies.
pub(super) fn connection_limits(cx: &mut Context<'_>, pass: &Pass<'_, '_>, spec: &mut Value) {
    let own = pass.server.block.descendants().into_iter().filter(|it| it.name() == "limit_conn");
    let is_limited = |block: &Directive| block.all("limit_conn").next().is_some();
    let is_whole = |server: &Directive| {
        is_limited(server)
            || server.all("location").next().is_some() && server.all("location").all(is_limited)
    };
    let mut servers = pass.config.top.own("server");
    let own: Vec<_> = own.collect();
    let is_partial = pass.config.is_http
        && !own.is_empty()
        && !servers.all(|it| cx.spend(it.children().len()) && is_whole(it));
    for line in own.iter().filter(|_| is_partial) {
        cx.unconverted(line.id, note!("Ballast limits connections only for a whole port, which would also affect other locations and sites. To do that, set the virtual server's `source_limits`."));
    }
    for line in pass.config.top.own("limit_conn").chain(own.into_iter().filter(|_| !is_partial)) {
        let key = zone(cx, pass, "limit_conn_zone", line.arg(0))
            .map(|it| single_value(&pass.expand(cx, it.arg(0))));
        let limit = key.and_then(|key| Ok((key, number::<u64>(line.arg(1))?)));
        let Some((key, limit)) = cx.settle(line.id, limit) else { continue };
        let slot = match client::is_address(&key) {
            true => &mut spec["source_limits"]["connection_max_count"],
            false if key.constant().is_some() => &mut spec["connection_limit"],
            false => {
                cx.unconverted(
                    line.id,
                    note!(
                        "Connections can be limited only per client address or per virtual server."
                    ),
                );
                continue;
            }
        };
        *slot = json!(limit.max(slot.as_u64().unwrap_or(0)));
        if pass.config.is_http {
            pass.scope.take(cx, "limit_conn_status");
            cx.differs(line.id, note!("The limit counts all connections to the virtual server, including idle ones, and closes those above it.").visible());
        }
    }
}
