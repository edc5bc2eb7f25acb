//! Static files: `root`, `alias`, `index`, `try_files` and `error_page`.

use serde_json::{Value, json};

use super::location::Pass;
use super::{access, content, headers, script};
use crate::address::push;
use crate::context::Context;
use crate::directive::Directive;
use crate::files::{file_name, join, parent};
use crate::note::{Converted, bad_value};
use crate::policy::{Cond, Expr, Field, Part, Rules, Url};

/// Where relative roots start.
const PREFIX: &str = "/usr/share/nginx";

/// The root directory, and the path below it. `None` if neither `root` nor `alias` is set.
fn locate(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Option<(String, Expr)> {
    let line = pass.scope.list(&["root", "alias"]).pop()?;
    let (mut value, mut path) = (pass.expand(cx, line.arg(0)), pass.request.path.clone());
    if line.name() == "alias" {
        let prefix = content::own_path(pass)
            .filter(|_| pass.location.is_some_and(|it| !it.arg(0).starts_with('=')));
        if let Some(prefix) = prefix {
            let prefix = prefix.trim_end_matches('/');
            let rest = path.after(&format!("{prefix}/"));
            path = if content::own_path(pass) == Some(prefix) {
                path.after(prefix)
            } else {
                Expr::concat(["/".into(), rest])
            };
        } else {
            let directory = parent(value.start()).to_owned();
            (path, value) = (value.after(&directory), directory.as_str().into());
        }
    }
    let piece = |part: &Part| {
        match part {
        Part::Literal(text) => Ok(text.clone()),
        Part::Field(Field::Host) => Ok("${host}".to_owned()),
        _ => Err(note!("The only variable that a root can contain is the host name. Write a rule for each directory.").affects("files")),
    }
    };
    let root =
        cx.settle(line.id, value.parts().iter().map(piece).collect::<Converted<String>>())?;
    let root = if root.starts_with('/') { root } else { join(PREFIX, &root) };
    Some((root.replace("//", "/").trim_end_matches('/').to_owned(), path))
}

fn allow_directory(cx: &mut Context<'_>, root: &str) {
    let fixed = root.split_once("${").map_or(root, |(start, _)| parent(start));
    cx.node.directories.insert(fixed.to_owned());
}

/// The paths to try, and what to do if none exists.
fn attempts<'a>(
    cx: &mut Context<'_>,
    pass: &Pass<'_, 'a>,
) -> (Vec<String>, Option<(&'a Directive, &'a str)>) {
    let last = |line: &'a Directive| (line, line.words.last().map_or("", String::as_str));
    let Some(line) = pass.scope.own("try_files").next() else {
        let rewrite = pass.if_missing.and_then(|it| it.child("rewrite")).map(|it| (it, it.arg(1)));
        let page = pass
            .scope
            .list(&["error_page"])
            .into_iter()
            .find(|it| it.has("404") && it.args().iter().any(|it| it.starts_with('=')));
        return (Vec::new(), rewrite.or(page.map(last)));
    };
    let mut paths = Vec::new();
    for text in line.args().split_last().map_or(&[][..], |it| it.1) {
        let value = pass.expand(cx, text);
        let piece = |part: &Part| match part {
            Part::Literal(text) => Some(text.clone()),
            _ => (pass.request.path.parts() == [part.clone()]).then(|| "${path}".to_owned()),
        };
        let path = value
            .parts()
            .iter()
            .map(piece)
            .collect::<Option<String>>()
            .ok_or_else(|| bad_value(text).affects("files"));
        paths.extend(cx.settle(line.id, path).map(|it| {
            it.replace("/${path}", "${path}")
                .replace("${path}/", if it.ends_with('/') { "${path}" } else { "${path}/" })
        }));
    }
    paths.dedup();
    cx.converted(line.id);
    (paths, Some(last(line)))
}

pub(super) fn serve(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) {
    let (paths, fallback) = attempts(cx, pass);
    let target = fallback.map_or("=404".into(), |(_, text)| pass.expand(cx, text));
    for (cond, target) in target.cases(16).unwrap_or_else(|| vec![(Cond::TRUE, target.clone())]) {
        with_fallback(
            cx,
            rules,
            &pass.only(&cond),
            paths.clone(),
            (fallback.map(|it| it.0), &target),
        );
    }
}

fn with_fallback(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    mut paths: Vec<String>,
    (line, target): (Option<&Directive>, &Expr),
) {
    let url = Url::split(target);
    let fixed = Some(url.path.start()).filter(|it| it.starts_with(['/', '@']));
    let mut next = fixed
        .and_then(|path| pass.redirected(cx, path.split_inclusive(".php").next().unwrap_or(path)));
    // `try_files /nonexistent @name` is the usual way to jump to a location.
    let is_jump =
        !paths.is_empty() && paths.iter().all(|it| !it.contains("${path}") && !it.contains(".htm"));
    if let Some(mut next) = next.take_if(|_| is_jump) {
        super::settings::apply(cx, rules, &mut next);
        return script::run(cx, rules, next);
    }
    let Some((root, path)) = locate(cx, pass) else {
        return match next {
            Some(next) if content::handler(&next).is_some() => script::run(cx, rules, next),
            _ => script::respond(cx, rules, pass, json!({ "status": 404 }), false),
        };
    };
    allow_directory(cx, &root);
    let mut filter = settings(cx, pass, &root);
    let mut pass = pass.clone();
    pass.request.path = path;
    let index_script = filter["index"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .find(|it| it.ends_with(".php"));
    let by_index = index_script.and_then(|it| pass.redirected(cx, &format!("/{it}")));
    let passing =
        next.iter().chain(&by_index).find_map(|it| Some((it.clone(), content::handler(it)?)));
    let passing =
        passing.or(pass.if_missing.and_then(|it| Some((pass.clone(), it.child("proxy_pass")?))));
    let is_passed_on = next.as_ref().is_some_and(|it| content::handler(it).is_some());
    match (line, &next, url.path.constant()) {
        (Some(line), Some(_), _) if is_passed_on => cx.converted(line.id),
        (Some(line), Some(next), Some(name)) if name.starts_with('@') => {
            let other = locate(cx, next).filter(|_| {
                next.scope.lines().iter().all(|it| it.name() != "rewrite" && it.name() != "return")
            });
            let other = other.ok_or_else(|| {
                note!("The fallback must be a file or an upstream. Missing files get 404.")
                    .affects("files")
            });
            if let Some((other, _)) = cx.settle(line.id, other) {
                allow_directory(cx, &other);
                filter["fallback_roots"] = json!([other]);
            }
        }
        (Some(line), Some(_), Some(page)) => {
            cx.converted(line.id);
            paths.extend(paths.is_empty().then(|| "${path}".to_owned()));
            paths.push(
                page.strip_prefix(
                    content::own_path(&pass)
                        .filter(|_| pass.scope.peek("alias").is_some())
                        .unwrap_or("")
                        .trim_end_matches('/'),
                )
                .unwrap_or(page)
                .to_owned(),
            );
        }
        (Some(line), ..) if target.constant() != Some("=404") => {
            cx.differs(
                line.id,
                note!("The fallback must be a file or an upstream. Missing files get 404.")
                    .visible()
                    .affects("files"),
            );
        }
        _ => {}
    }
    filter["try_paths"] = json!((!paths.is_empty() && paths != ["${path}"]).then_some(paths));
    if let Some((mut next, handler)) = passing {
        filter["fallback"] = json!("pool");
        let has_own_access = next.location.is_some_and(|it| {
            access::restricts(it) && !pass.location.is_some_and(|own| std::ptr::eq(own, it))
        });
        if has_own_access {
            access::apply(cx, rules, &next);
        }
        for line in
            next.scope.lines().iter().filter(|it| {
                is_passed_on && crate::directive::is_in("rewrite return if", it.name())
            })
        {
            cx.unconverted(
                line.id,
                note!("Requests that get here because a file is missing skip this directive.")
                    .affects("files"),
            );
        }
        let front_controller =
            next.request.path.constant().filter(|_| is_passed_on).map(str::to_owned);
        (next.request, next.step) = (pass.request.clone(), pass.step.clone());
        if let Some(query) = url.query.filter(|it| is_passed_on && it.unknown().is_none()) {
            next.request.query = query;
        }
        return content::forward(
            cx,
            rules,
            &next,
            handler,
            &json!({ "filters": { "static_files": filter } }),
            front_controller.as_deref(),
        );
    }
    if let Some(index) = filter["index"].as_array_mut() {
        index.retain(|it| it.as_str().is_some_and(|it| !it.ends_with(".php")));
    }
    headers::response(cx, rules, &pass, "static");
    let result = rules.rewrite(cx, &pass.step, &pass.request);
    cx.settle(pass.step.id, result);
    rules.push(cx, &pass.step, json!({ "filters": { "static_files": filter }, "action": "stop" }));
}

fn settings(cx: &mut Context<'_>, pass: &Pass<'_, '_>, root: &str) -> Value {
    let scope = &pass.scope;
    let lines = scope.list(&["index"]);
    let index: Vec<_> = lines
        .iter()
        .inspect(|it| cx.converted(it.id))
        .flat_map(|it| it.args())
        .map(|it| file_name(it))
        .collect();
    let mut filter = json!({
        "root": root, "index": (!index.is_empty() && index != ["index.html"]).then_some(index),
        "directory_listing": scope.enabled(cx, "autoindex").map(|_| true),
        "precompressed": scope.enabled(cx, "gzip_static").or(scope.enabled(cx, "brotli_static")).map(|_| true),
        "default_content_type": scope.take(cx, "default_type").map(|it| it.arg(0)).filter(|it| *it != "application/octet-stream"),
    });
    for line in scope.list(&["types"]).into_iter().flat_map(Directive::children).take(64) {
        for extension in line.args() {
            filter["content_types"][format!(".{extension}")] = json!(line.name());
        }
    }
    if let Some(line) = scope.peek("autoindex").filter(|it| it.arg(0) == "on") {
        cx.differs(
            line.id,
            note!("Directory listings look different.").visible().affects("listing"),
        );
    }
    filter
}

/// The directories of `internal` locations, from which members can have files sent with X-Accel-Redirect.
pub(super) fn internal_locations(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Value {
    let mut list = Value::Null;
    for location in pass
        .server
        .block
        .all("location")
        .filter(|it| it.child("internal").is_some() && it.args().len() == 1)
    {
        let prefix = location.arg(0);
        let directory = location.child("alias").map(|it| (it, it.arg(0).to_owned()));
        let directory = directory.or(location
            .child("root")
            .map(|it| (it, format!("{}{prefix}", it.arg(0).trim_end_matches('/')))));
        if let Some((line, root)) = directory
            .filter(|it| prefix.starts_with('/') && it.1.starts_with('/') && !it.1.contains('$'))
        {
            cx.converted(line.id);
            allow_directory(cx, root.trim_end_matches('/'));
            push(&mut list, json!({ "prefix": prefix, "root": root.trim_end_matches('/') }));
        }
    }
    list
}

/// The `error_pages` filter.
pub(super) fn error_pages(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Value {
    let (mut pages, mut seen) = (Value::Null, Vec::new());
    let intercepts = ["proxy", "fastcgi", "uwsgi"]
        .map(|it| pass.scope.enabled(cx, &format!("{it}_intercept_errors")).is_some())
        .contains(&true);
    for line in pass.scope.list(&["error_page"]) {
        let mut statuses: Vec<u16> = line.args().iter().filter_map(|it| it.parse().ok()).collect();
        let changes_status = line.args().iter().any(|it| it.starts_with('='));
        // Static files and forward authentication handle these.
        let is_sign_in = statuses == [401]
            && pass.server.block.descendants().iter().any(|it| it.name() == "auth_request");
        if changes_status && statuses == [404] && !intercepts || is_sign_in {
            continue;
        }
        let effects = |why: crate::note::Note| {
            statuses.iter().fold(why, |why, it| why.affects(format!("status:{it}")))
        };
        let file = if changes_status {
            None
        } else {
            page_file(cx, pass, line.words.last().map_or("", String::as_str))
        };
        let file = file.ok_or_else(|| effects(note!("An error page must be a file, and cannot change the status (docs/http.md#error-pages).")));
        let Some(file) = cx.settle(line.id, file) else { continue };
        statuses.retain(|it| (400..600).contains(it) && !seen.contains(it));
        seen.extend(statuses.iter().copied());
        if !statuses.is_empty() {
            allow_directory(cx, parent(&file));
            push(
                &mut pages,
                json!({ "statuses": statuses, "file": file, "intercept": intercepts.then_some(true) }),
            );
        }
    }
    if pages.is_null() { pages } else { json!({ "pages": pages }) }
}

fn page_file(cx: &mut Context<'_>, pass: &Pass<'_, '_>, target: &str) -> Option<String> {
    let start = Pass { redirect_count: 0, ..pass.clone() };
    let mut next = start
        .redirected(cx, Some(target).filter(|it| it.starts_with(['/', '@']))?)
        .filter(|it| content::handler(it).is_none())?;
    next.scope.take(cx, "internal");
    if target.starts_with('@') {
        let line = next.scope.own("try_files").next().or(next.scope.own("rewrite").next())?;
        next.request.path = line.arg(usize::from(line.name() == "rewrite")).into();
        cx.converted(line.id);
    }
    let (root, path) =
        locate(cx, &next).unwrap_or((join(PREFIX, "html"), next.request.path.clone()));
    Some(format!("{root}{}", path.constant().filter(|it| !it.contains('$'))?))
}
