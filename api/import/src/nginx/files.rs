//! Static files: `root`, `alias`, `index`, `try_files` and `error_page`.

use serde_json::{Value, json};

use super::location::{Pass, Selector, selector};
use super::{access, content, links};
use crate::address::{merge, push};
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::files::{file_name, join, parent};
use crate::note::Converted;
use crate::policy::{Expr, Field, Part};

/// Where relative roots start.
const PREFIX: &str = "/usr/share/nginx";

/// The root directory, and the path below it. `None` if neither `root` nor `alias` is set.
pub(super) fn locate(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Option<(String, Expr)> {
    let line = pass.scope.list(&["root", "alias"]).pop()?;
    let (mut value, mut path) = (pass.expand(cx, line.arg(0)), pass.request.path.clone());
    if line.name() == "alias" {
        if let Some(own) = alias_prefix(pass) {
            let prefix = own.trim_end_matches('/');
            path = if own == prefix && !line.arg(0).ends_with('/') {
                path.after(prefix)
            } else {
                Expr::concat(["/".into(), path.after(own)])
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

pub(super) fn allow_directory(cx: &mut Context<'_>, root: &str) {
    let fixed = root.split_once("${").map_or(root, |(start, _)| parent(start));
    cx.node.directories.insert(fixed.to_owned());
}

/// The prefix that the `alias` in effect replaces. Nested locations inherit both.
pub(super) fn alias_prefix<'a>(pass: &Pass<'_, 'a>) -> Option<&'a str> {
    let line = pass.scope.list(&["root", "alias"]).pop().filter(|it| it.name() == "alias")?;
    let mut outer = pass.chain.iter().rev();
    match selector(outer.find(|it| it.child("alias").is_some_and(|it| it.id == line.id))?) {
        Selector::Prefix { path, .. } if !is_one_file(path, line.arg(0)) => Some(path),
        _ => None,
    }
}

/// Whether a prefix location and its `alias` name a file, as for `/robots.txt`.
fn is_one_file(prefix: &str, alias: &str) -> bool {
    let extension = |it: &'_ str| {
        file_name(it).rsplit_once('.').filter(|it| !it.0.is_empty()).map(|it| it.1.to_owned())
    };
    extension(prefix)
        .is_some_and(|it| it.starts_with(char::is_alphabetic) && Some(it) == extension(alias))
        || prefix.ends_with("/apple-app-site-association")
}

/// The paths that `try_files` tries.
pub(super) fn try_paths(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Vec<String> {
    let Some(line) = pass.scope.own("try_files").next() else { return vec!["${path}".to_owned()] };
    let (mut paths, mut marked) = (Vec::new(), pass.clone());
    marked.request.path = "${path}".into();
    for text in line.args().split_last().map_or(&[][..], |it| it.1) {
        let piece = |part: &Part| match part {
            Part::Literal(text) => Some(text.clone()),
            _ => (pass.request.path.parts() == [part.clone()]).then(|| "${path}".to_owned()),
        };
        let path: Option<String> = marked.expand(cx, text).parts().iter().map(piece).collect();
        let why = || {
            note!("`{}` is not tried, because the only variable that `try_paths` can contain is the path.", text).affects("files")
        };
        paths.extend(cx.settle(line.id, path.ok_or_else(why)).map(|it| {
            it.replace("/${path}", "${path}")
                .replace("${path}/", if it.ends_with('/') { "${path}" } else { "${path}/" })
        }));
    }
    paths.dedup();
    paths
}

/// The `static_files` filter, without the paths and index files to try.
pub(super) fn settings(cx: &mut Context<'_>, pass: &Pass<'_, '_>, root: &str) -> Value {
    let scope = &pass.scope;
    allow_directory(cx, root);
    let precompressed = scope.enabled(cx, "gzip_static").or(scope.enabled(cx, "brotli_static"));
    if precompressed.is_some() {
        crate::defaults::describe_compression(cx);
    }
    let targets = links::targets(cx, pass, root);
    let mut filter = json!({
        "root": root,
        "symlink_targets": (!targets.is_empty()).then_some(targets),
        "directory_listing": scope.enabled(cx, "autoindex").map(|_| true),
        "precompressed": precompressed.map(|_| true),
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
    for location in pass.server.block.all("location").filter(|it| it.child("internal").is_some()) {
        let Selector::Prefix { path: prefix, .. } = selector(location) else { continue };
        let directory = location.child("alias").map(|it| (it, it.arg(0).to_owned()));
        let directory = directory.or(location
            .child("root")
            .map(|it| (it, format!("{}{prefix}", it.arg(0).trim_end_matches('/')))));
        if let Some((line, root)) = directory
            .filter(|it| prefix.starts_with('/') && it.1.starts_with('/') && !it.1.contains('$'))
        {
            let why = note!(
                "X-Accel-Redirect sends a file without the access rules and headers of its location."
            );
            if let Some(guard) = location
                .children()
                .iter()
                .find(|it| is_in("deny auth_basic auth_request", it.name()) && it.arg(0) != "off")
            {
                cx.denied(guard.id, why);
                continue;
            }
            location.all("add_header").for_each(|it| cx.unconverted(it.id, why.clone().visible()));
            for limit in location.all("limit_rate") {
                cx.unconverted(limit.id, note!("A file that is sent with X-Accel-Redirect has the bandwidth limit of the request's own location."));
            }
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
        let is_jump = changes_status && statuses == [418];
        if changes_status && statuses == [404] && !intercepts || is_sign_in || is_jump {
            continue;
        }
        let effects = |why: crate::note::Note| {
            statuses.iter().fold(why, |why, it| why.affects(format!("status:{it}")))
        };
        let page = page(cx, pass, line, &statuses);
        let page = page.ok_or_else(|| effects(note!("An error page must be a file, a fixed text or a proxied path, and cannot change the status (docs/http.md#error-pages).")));
        let Some(mut page) = cx.settle(line.id, page) else { continue };
        statuses.retain(|it| (400..600).contains(it) && !seen.contains(it));
        seen.extend(statuses.iter().copied());
        if !statuses.is_empty() {
            page["file"].as_str().inspect(|it| allow_directory(cx, parent(it)));
            merge(
                &mut page,
                json!({ "statuses": statuses, "intercept": intercepts.then_some(true) }),
            );
            push(&mut pages, page);
        }
    }
    if pages.is_null() { pages } else { json!({ "pages": pages }) }
}

/// The file, the body or the pool of an `error_page` for these statuses.
fn page(
    cx: &mut Context<'_>,
    pass: &Pass<'_, '_>,
    line: &Directive,
    statuses: &[u16],
) -> Option<Value> {
    let target = line.words.last()?.as_str();
    let new_status = line.args().iter().find_map(|it| it.strip_prefix('='));
    let start = Pass { redirect_count: 0, ..pass.clone() };
    let mut next = start.redirected(cx, Some(target).filter(|it| it.starts_with(['/', '@']))?)?;
    next.scope.take(cx, "internal");
    // nginx applies the access rules of the page's location. Ballast would show the page to everyone.
    let is_guarded = next
        .chain
        .iter()
        .flat_map(|it| it.children())
        .any(|it| is_in("deny auth_basic auth_request", it.name()) && it.arg(0) != "off");
    if is_guarded && !access::is_covered(&next, pass) && pass.location.is_some() {
        cx.unconverted(line.id, note!("The page's location restricts access, and Ballast cannot apply that to an error page."));
        return None;
    }
    let keeps_status = |text: &str| statuses.iter().all(|it| it.to_string() == text);
    if let Some(response) = next.scope.own("return").next() {
        let body = next.expand(cx, response.arg(1));
        let body =
            body.constant().filter(|it| !it.is_empty() && !response.arg(0).starts_with('3'))?;
        let status = new_status.map(|it| if it.is_empty() { response.arg(0) } else { it });
        status.is_none_or(keeps_status).then(|| cx.converted(response.id))?;
        let header =
            next.scope.own("add_header").find(|it| it.arg(0).eq_ignore_ascii_case("content-type"));
        let content_type = header.inspect(|it| cx.converted(it.id)).map(|it| it.arg(1));
        let content_type = content_type.or(next.scope.take(cx, "default_type").map(|it| it.arg(0)));
        return Some(json!({ "body": body, "content_type": content_type.unwrap_or("text/plain") }));
    }
    new_status.is_none_or(keeps_status).then_some(())?;
    if content::handler(&next).is_some() {
        // A named location gets the request's own method, path and body, so it is more than a page.
        target.starts_with('/').then_some(())?;
        let (pool, path) = content::subrequest(cx, &next).ok()?;
        let why = note!("The request for the page has the client's host, and none of its cookies.");
        cx.differs(line.id, why.visible());
        for header in next.location.into_iter().flat_map(|it| it.all("proxy_set_header")) {
            cx.unconverted(
                header.id,
                note!("Headers cannot be set on the request for an error page."),
            );
        }
        return Some(json!({ "pool": pool, "path": path }));
    }
    if target.starts_with('@') {
        let line = next.scope.own("try_files").next().or(next.scope.own("rewrite").next())?;
        next.request.path = line.arg(usize::from(line.name() == "rewrite")).into();
        cx.converted(line.id);
    }
    let (root, path) =
        locate(cx, &next).unwrap_or((join(PREFIX, "html"), next.request.path.clone()));
    Some(json!({ "file": format!("{root}{}", path.constant().filter(|it| !it.contains('$'))?) }))
}
