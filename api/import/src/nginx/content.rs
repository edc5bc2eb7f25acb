//! What a location does with a request that is allowed: it passes it to an upstream, or serves a file.

use serde_json::{Value, json};

use super::location::{Pass, Selector, selector};
use super::upstream::{self, Target};
use super::{access, cache, fallback, files, headers, keywords, script};
use crate::Outcome;
use crate::address::{merge, push};
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{Converted, bad_value, no_equivalent, status_page};
use crate::policy::{Cond, Expr, Pattern, Rules, Url};

/// The variable that is set once `rewrite … break` has changed the path. `proxy_pass` then ignores its own path.
pub(super) const IS_REWRITTEN: &str = "#rewritten";
/// The variable that is set once `rewrite ^ $request_uri` has made the query a part of `$uri`.
pub(super) const HAS_QUERY: &str = "#query";
const HANDLERS: [&str; 4] = ["proxy_pass", "fastcgi_pass", "uwsgi_pass", "grpc_pass"];

/// The directive that passes requests on. Nested locations do not inherit it, but `if` blocks do.
pub(super) fn handler<'a>(pass: &Pass<'_, 'a>) -> Option<&'a Directive> {
    let own = pass
        .scope
        .lines()
        .iter()
        .copied()
        .chain(pass.location.into_iter().flat_map(Directive::children));
    own.into_iter().find(|it| HANDLERS.contains(&it.name()))
}

pub(super) fn serve(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) {
    if pass.step.when == Cond::FALSE || !cx.spend(500) {
        return;
    }
    if let Some(lookup) = &pass.lookup {
        return lookup.finish(cx, rules, pass);
    }
    let has_handler = |it: &&Directive| it.child("proxy_pass").is_some();
    if let Some(block) = pass.scope.own("limit_except").find(has_handler) {
        let mut limited = pass.only(&access::limited_methods(block));
        limited.scope = limited.scope.enter(cx, block);
        serve(cx, rules, &limited);
    }
    if !access::apply(cx, rules, pass) {
        return;
    }
    let lines = pass.location.map_or(&[][..], Directive::children);
    let path =
        pass.location.and_then(|it| it.words.last()).map_or("", |it| it.trim_start_matches('='));
    if let Some(line) = lines.iter().find(|it| keywords::is_status_page(it)) {
        cx.not_needed(line.id, status_page().affects(format!("path:{path}")));
        script::respond(cx, rules, pass, json!({ "status": 404 }), false);
    } else if let Some(line) = lines.iter().find(|it| {
        is_in("content_by_lua* js_content perl scgi_pass memcached_pass echo* empty_gif", it.name())
    }) {
        cx.unconverted(
            line.id,
            note!("Requests for this location get 503.").affects(format!("path:{path}")),
        );
        script::respond(cx, rules, pass, json!({ "status": 503 }), false);
    } else if let Some(line) = handler(pass) {
        without_lookup(cx, rules, pass, line);
        forward(cx, rules, pass, line, &json!({}));
    } else if let Some(line) = lines.iter().find(|it| it.name().ends_with("_cache_purge")) {
        cx.unconverted(
            line.id,
            note!(
                "Use the cache_purge filter or `ballastctl cache purge` (docs/cache.md#purging)."
            )
            .affects("status:404"),
        );
        script::respond(cx, rules, pass, json!({ "status": 404 }), false);
    } else {
        fallback::serve(cx, rules, pass);
    }
}

/// Handles the tests for a file that come before `handler`, which Ballast does not make.
fn without_lookup(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    handler: &Directive,
) {
    let why = note!("Ballast does not look for the file before it passes the request on. The member must respond with 404 itself.").affects("files");
    let block = pass.if_missing.filter(|block| pass.scope.own("if").any(|it| it.id == block.id));
    let is_script_location =
        pass.location.is_some_and(|it| it.words.last().is_some_and(|it| it.ends_with("php$")));
    let mut needs_file = false;
    if let Some(block) = block.filter(|it| script::forbids(it)) {
        cx.mark_all(block, Outcome::Converted, None);
        rules.deny(cx, &pass.step.part(block.id, "file", &Cond::TRUE), script::file_test());
    } else if let Some(block) = block.filter(|it| it.all("return").any(|it| it.arg(0) == "404")) {
        cx.mark_all(block, Outcome::Converted, None);
        cx.differs(block.id, why.clone());
        needs_file = is_script_location;
    } else if let Some(block) = block {
        cx.mark_all(block, Outcome::Unconverted, Some(&script::file_test().affects("files")));
    }
    if let Some(line) = pass.scope.own("try_files").next() {
        cx.differs(line.id, why);
        let has_status = line.words.last().is_some_and(|it| it.starts_with('='));
        needs_file |= line.arg(0) == "$uri" && (has_status || is_script_location);
    }
    if needs_file && handler.name() == "fastcgi_pass" {
        // No such file exists, but Ballast would run the script at the start of the path.
        let mut nested =
            pass.only(&pass.request.path.matches(Pattern::Contains(".php/".to_owned())));
        nested.step.name.push_str("-missing");
        script::respond(cx, rules, &nested, json!({ "status": 404 }), false);
    }
}

/// Adds the rules that pass requests to an upstream. They get the fields in `body`.
pub(super) fn forward(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    line: &Directive,
    body: &Value,
) {
    let target = pass.expand(cx, line.arg(0));
    for (cond, target) in target.cases(1_000).unwrap_or_else(|| vec![(Cond::TRUE, target.clone())])
    {
        let mut pass = pass.only(&cond.assuming(false));
        let result = to_upstream(cx, rules, &mut pass, (line, &target), body.clone());
        if cx.settle(line.id, result.map_err(|why| why.affects("status:502"))).is_none() {
            script::respond(cx, rules, &pass, json!({ "status": 502 }), false);
            for other in pass
                .scope
                .lines()
                .iter()
                .filter(|it| !cx.is_settled(it.id) && it.block.is_none())
                .collect::<Vec<_>>()
            {
                cx.unconverted(
                    other.id,
                    note!("It depends on `{}`, which is not converted.", line.name()),
                );
            }
        }
        if let Some(why) = cond.unknown() {
            cx.unconverted(line.id, why.clone());
        }
    }
}

fn to_upstream(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &mut Pass<'_, '_>,
    (line, target): (&Directive, &Expr),
    mut body: Value,
) -> Converted {
    let module = line.name().trim_end_matches("_pass");
    let (target, uri) = Target::read(module, target)?;
    let mut protocol = json!({});
    if module == "fastcgi" || module == "uwsgi" {
        protocol[module] = parameters(cx, pass, module);
        if let Some(lookup) = &pass.lookup {
            pass.request.path = lookup.path.clone();
        }
    } else {
        pass.request.set_variable(&Cond::TRUE, "proxy_host", target.authority.as_str().into());
        pass.request.set_header(&Cond::TRUE, "host", target.authority.as_str().into());
    }
    // Routes whose scripts differ from the pool's have FastCGI settings of their own.
    let fastcgi = protocol["fastcgi"].clone();
    let (pool, persistence) =
        upstream::pool(cx, pass.config, &pass.scope, (line, &target), protocol)?;
    if cx.resources.spec("pools", &pool).is_some_and(|it| it["fastcgi"] != fastcgi) {
        body["fastcgi"] = fastcgi;
    }
    let mapping = url_mapping(cx, rules, pass, &target, &uri);
    replace_path(pass, line, &uri);
    headers::request(cx, rules, pass, module, &mut body);
    headers::response(cx, rules, pass, pass.lookup.as_ref().map(|it| &it.origin), module);
    cache::apply(cx, rules, pass, module);
    rules.rewrite(cx, &pass.step, &pass.request)?;
    let mut timeout = |name| pass.scope.timeout_ms(cx, &format!("{module}_{name}_timeout"));
    let (read_ms, _) = (timeout("read"), timeout("send"));
    let timeouts = read_ms.filter(|it| *it != 60_000).map(|ms| json!({ "response_timeout_ms": ms, "response_idle_timeout_ms": ms, "tunnel_idle_timeout_ms": ms }));
    if let Some(line) = pass.scope.enabled(cx, "mirror") {
        let pool = pass
            .redirected(cx, line.arg(0))
            .ok_or_else(|| bad_value(line.arg(0)))
            .and_then(|it| subrequest(cx, &it));
        body["mirror"] = json!(cx.settle(line.id, pool).map(|(pool, _)| json!({ "pool": pool })));
    }
    for name in [
        "proxy_http_version",
        "proxy_pass_request_headers",
        &format!("{module}_buffering"),
        &format!("{module}_request_buffering"),
    ] {
        if let Some(line) =
            pass.scope.take(cx, name).filter(|it| it.words == ["proxy_pass_request_headers", "off"])
        {
            cx.unconverted(line.id, no_equivalent("proxy_pass_request_headers off"));
        }
    }
    merge(
        &mut body,
        json!({ "timeouts": timeouts, "persistence": persistence, "filters": mapping.map(|it| json!({ "url_mapping": it })), "action": { "pool": pool } }),
    );
    rules.push(cx, &pass.step, body);
    Ok(())
}

/// The pool and the target of a subrequest to this location.
pub(super) fn subrequest(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Converted<(String, String)> {
    let mut pass = pass.clone();
    for line in
        pass.location.into_iter().flat_map(Directive::children).filter(|it| it.name() != "if")
    {
        cx.converted(line.id);
        if line.name() == "set" {
            script::assign(cx, &mut pass, line, &Cond::TRUE).ok();
        }
    }
    let line = handler(&pass)
        .filter(|it| it.name() == "proxy_pass")
        .ok_or_else(|| note!("The location of the subrequest must have `proxy_pass`."))?;
    let (target, uri) = Target::read("proxy", &pass.expand(cx, line.arg(0)))?;
    let (pool, _) = upstream::pool(cx, pass.config, &pass.scope, (line, &target), json!({}))?;
    replace_path(&mut pass, line, &uri);
    let query =
        pass.request.query.constant().filter(|it| !it.is_empty()).map(|it| format!("?{it}"));
    Ok((
        pool,
        format!("{}{}", pass.request.path.constant().unwrap_or("/"), query.unwrap_or_default()),
    ))
}

/// The path that a prefix or exact location matches.
pub(super) fn own_path<'a>(pass: &Pass<'_, 'a>) -> Option<&'a str> {
    match selector(pass.location?) {
        Selector::Exact(path) | Selector::Prefix { path, .. } => Some(path),
        _ => None,
    }
}

pub(super) fn is_exact(pass: &Pass<'_, '_>) -> bool {
    pass.location.is_some_and(|it| it.arg(0).starts_with('='))
}

/// The path in `proxy_pass` replaces the location's own, or the whole target if the directive has variables.
fn replace_path(pass: &mut Pass<'_, '_>, line: &Directive, uri: &Expr) {
    let (url, request) = (Url::split(uri), &pass.request);
    if uri.parts().is_empty() {
    } else if line.arg(0).contains('$') {
        let is_in_path = request.variables.contains_key(HAS_QUERY) && line.arg(0).ends_with("$uri");
        let query = url.query.or(is_in_path.then(|| request.query.clone()));
        (pass.request.path, pass.request.query) = (url.path, query.unwrap_or_default());
    } else if let Some(own) = own_path(pass).filter(|it| {
        !request.variables.contains_key(IS_REWRITTEN) && url.path.constant() != Some(it)
    }) {
        pass.request.path = if is_exact(pass) {
            url.path
        } else {
            Expr::concat([url.path, request.path.after(own)])
        };
        if let Some(query) = url.query {
            pass.request.query = query;
        }
    }
}

/// `proxy_redirect`, `proxy_cookie_path` and `proxy_cookie_domain`.
fn url_mapping(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    target: &Target,
    uri: &Expr,
) -> Option<Value> {
    let mut mapping = default_mapping(pass, target, uri);
    for (keyword, key) in [
        ("proxy_redirect", "urls"),
        ("proxy_cookie_path", "cookie_paths"),
        ("proxy_cookie_domain", "cookie_domains"),
    ] {
        for line in pass.scope.list(&[keyword]).into_iter().filter(|_| target.module == "proxy") {
            let [member, public] = [0, 1].map(|at| pass.expand(cx, line.arg(at)));
            let public = without_own_host(public, key);
            match (member.constant(), public.constant()) {
                (Some("off" | "default"), _) => {}
                (Some("http://"), Some("https://")) => {
                    replace(cx, rules, pass, line, ("Location", "^http://", "https://"));
                }
                (Some(member), Some(public))
                    if key == "cookie_paths"
                        && public.strip_prefix(member).is_some_and(|it| it.starts_with(';')) =>
                {
                    let pattern =
                        format!("^(.*; *(?i:path)={}.*)$", crate::policy::regex::escape(member));
                    replace(
                        cx,
                        rules,
                        pass,
                        line,
                        ("Set-Cookie", &pattern, &format!("$1{}", &public[member.len()..])),
                    );
                }
                (Some(member), Some(public))
                    if !member.starts_with('~') && !public.contains(';') =>
                {
                    push(&mut mapping[key], json!({ "member": member, "public": public }));
                }
                (_, Some(public)) if public.to_ascii_lowercase().contains("secure") => {
                    mapping["secure_cookies"] = json!(true);
                    cx.differs(
                        line.id,
                        note!("Only the Secure attribute is added to cookies.")
                            .visible()
                            .affects("response-header:set-cookie"),
                    );
                }
                _ => cx.unconverted(
                    line.id,
                    note!(
                        "URLs and cookies can be mapped only by fixed prefixes (docs/rewriting.md)."
                    )
                    .affects("response-header:location"),
                ),
            }
            cx.converted(line.id);
        }
    }
    cookie_flags(cx, rules, pass);
    (mapping != json!({})).then(|| {
        mapping["automatic"] = json!(false);
        mapping
    })
}

/// A mapping keeps the request's host if its public side has none.
fn without_own_host(public: Expr, key: &str) -> Expr {
    let url = Url::split(&public);
    if url.scheme.is_some() && url.authority.constant().is_none() {
        url.path
    } else if public.field().is_some() && key == "cookie_domains" {
        Expr::default()
    } else {
        public
    }
}

/// `proxy_redirect default`.
fn default_mapping(pass: &Pass<'_, '_>, target: &Target, uri: &Expr) -> Value {
    let mut mapping = json!({});
    let lines = pass.scope.list(&["proxy_redirect"]);
    if target.module == "proxy"
        && (lines.is_empty() || lines.iter().any(|it| it.arg(0) == "default"))
    {
        let (member, public) = uri
            .constant()
            .and_then(|it| it.split('?').next())
            .filter(|it| !it.is_empty())
            .zip(own_path(pass))
            .unwrap_or(("/", "/"));
        let scheme = if target.is_tls { "https" } else { "http" };
        if !target.is_socket() && !target.authority.contains('_') {
            push(
                &mut mapping["urls"],
                json!({ "member": format!("{scheme}://{}{member}", target.authority), "public": public }),
            );
        }
    }
    mapping
}

/// Adds a rule that replaces a pattern in a response header.
fn replace(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    line: &Directive,
    (name, pattern, to): (&str, &str, &str),
) {
    let edit = json!({ "name": name, "pattern": pattern, "to": to });
    let step = pass.step.part(line.id, name, &Cond::TRUE);
    rules.push(cx, &step, json!({ "response_headers": { "replace": [edit] } }));
}

/// The `fastcgi` or `uwsgi` settings of a pool.
fn parameters(cx: &mut Context<'_>, pass: &mut Pass<'_, '_>, module: &str) -> Value {
    const STANDARD: &str = "QUERY_STRING REQUEST_* CONTENT_* SCRIPT_NAME DOCUMENT_* SERVER_* GATEWAY_INTERFACE REMOTE_* HTTPS REDIRECT_STATUS PATH_INFO PATH_TRANSLATED HTTP_PROXY HTTP_HOST";
    let mut settings = json!({});
    let mut by_alias = None;
    let mut script =
        if module == "fastcgi" { pass.expand(cx, "$document_root$uri") } else { Expr::default() };
    for line in pass.scope.list(&[&format!("{module}_param")]) {
        let value = pass.expand(cx, line.arg(1));
        let is_literal = !line.arg(1).contains('$');
        let result = match (line.arg(0), value.constant()) {
            ("SCRIPT_FILENAME", _) => {
                script = value;
                by_alias = files::alias_prefix(pass).filter(|_| line.arg(1) == "$request_filename");
                Ok(())
            }
            (name, _)
                if is_in(STANDARD, name)
                    && (!is_literal
                        || is_in("GATEWAY_INTERFACE REDIRECT_STATUS HTTP_PROXY", name)) =>
            {
                Ok(())
            }
            (name, _)
                if line.arg(1).eq_ignore_ascii_case(&format!("${name}"))
                    && name.starts_with("HTTP_") =>
            {
                Ok(())
            }
            (name, Some(value)) => {
                settings["parameters"][name] = json!(value);
                Ok(())
            }
            _ => Err(note!(
                "Parameters are fixed text. For a value from the request, set a header in a rule."
            )),
        };
        cx.settle(line.id, result);
    }
    if let Some((prefix, (root, path))) =
        by_alias.and_then(|it| Some((it, files::locate(cx, pass)?)))
    {
        settings["script_prefix"] =
            json!(Some(prefix.trim_end_matches('/')).filter(|it| !it.is_empty()));
        script = Expr::concat([root.as_str().into(), path.clone()]);
        pass.request.path = path;
    }
    if module == "fastcgi" {
        scripts(cx, pass, &script, &mut settings);
    }
    settings
}

/// Which scripts a FastCGI pool runs. `script` is the value of `SCRIPT_FILENAME`.
fn scripts(cx: &mut Context<'_>, pass: &Pass<'_, '_>, script: &Expr, settings: &mut Value) {
    pass.scope.take(cx, "fastcgi_split_path_info");
    let index = pass.scope.take(cx, "fastcgi_index").map(|it| it.arg(0));
    settings["index"] = json!(index.filter(|it| *it != "index.php"));
    let is_script_location =
        pass.location.is_some_and(|it| it.words.last().is_some_and(|it| it.contains("php")));
    let path = pass.request.path.constant().filter(|it| script.start().ends_with(it));
    let (root, only) = match (script.constant(), path) {
        (Some(file), Some(path)) => (&file[..file.len() - path.len()], None),
        (Some(file), None) => {
            (crate::files::parent(file), Some(format!("/{}", crate::files::file_name(file))))
        }
        _ => {
            (script.start().strip_suffix(pass.request.path.start()).unwrap_or(script.start()), None)
        }
    };
    let front_controller =
        only.as_deref().or(pass.lookup.as_ref().and(pass.request.path.constant()));
    // A fallback runs its own script, and not one that the client names.
    let runs_index = pass.lookup.as_ref().is_some_and(|it| it.index.script.is_some());
    if only.is_some() || !runs_index && (front_controller.is_some() || !is_script_location) {
        settings["script_extensions"] = json!([]);
    }
    let has_root = is_script_location || front_controller.is_some() || runs_index;
    settings["root"] =
        json!(Some(root.trim_end_matches('/')).filter(|it| it.starts_with('/') && has_root));
    settings["front_controller"] = json!(front_controller);
}

/// `proxy_cookie_flags` for all cookies.
fn cookie_flags(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) {
    for line in pass.scope.list(&["proxy_cookie_flags"]).into_iter().filter(|it| it.arg(0) != "off")
    {
        let flags = line.args_from(1);
        let is_simple = is_in("~ ~.* ~.", line.arg(0))
            && flags.iter().all(|it| {
                is_in("secure httponly samesite=*", &it.to_ascii_lowercase()) && !it.contains('$')
            });
        let result = is_simple
            .then_some(())
            .ok_or_else(|| no_equivalent(line.name()).affects("response-header:set-cookie"));
        if cx.settle(line.id, result).is_some() {
            let why = note!("The attributes are appended, even if the cookie has them already.");
            cx.differs(line.id, why.affects("response-header:set-cookie"));
            replace(
                cx,
                rules,
                pass,
                line,
                ("Set-Cookie", "^(.*)$", &format!("$1; {}", flags.join("; "))),
            );
        }
    }
}
