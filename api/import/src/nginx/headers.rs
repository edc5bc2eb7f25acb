//! The headers that a location sets on requests and responses.

use serde_json::{Value, json};

use super::expires;
use super::fallback::file_requests;
use super::location::Pass;
use crate::context::Context;
use crate::directive::{Directive, after, is_in};
use crate::note::Converted;
use crate::policy::{Cond, Edit, Expr, Field, Rules, Side, Step, edit_header};

/// The statuses that `add_header` applies to without `always`.
const USUAL_STATUSES: [u16; 10] = [200, 201, 204, 206, 301, 302, 303, 304, 307, 308];

/// The variable that is set once rules for the whole server have changed the response headers.
const ARE_SHARED: &str = "#shared-headers";
const DIRECTIVES: &str = "add_header more_set_headers more_clear_headers";

/// A change of a response header, for the listed statuses or for all.
struct Change<'a> {
    line: &'a Directive,
    statuses: Vec<u16>,
    name: &'a str,
    edit: Edit,
}

fn changes<'a>(cx: &mut Context<'_>, pass: &Pass<'_, 'a>) -> Vec<Change<'a>> {
    let mut list = Vec::new();
    if pass.request.variables.contains_key(ARE_SHARED) {
        return list;
    }
    for line in pass.scope.list(&["add_header"]) {
        cx.converted(line.id);
        // The cache and the authentication filter send these themselves.
        let is_auth_cookie =
            pass.scope.list(&["auth_request_set"]).iter().any(|it| it.arg(0) == line.arg(1));
        if line.arg(1) == "$upstream_cache_status"
            || is_auth_cookie && line.arg(0).eq_ignore_ascii_case("set-cookie")
            || line.arg(1).is_empty()
        {
            continue;
        }
        let statuses = if line.arg(2) == "always" { Vec::new() } else { USUAL_STATUSES.to_vec() };
        let value = pass.expand(cx, line.arg(1));
        let edit = if line.arg(0).eq_ignore_ascii_case("last-modified") {
            Edit::Set(value)
        } else if line.arg(0).eq_ignore_ascii_case("content-type") {
            let why =
                note!("nginx sends a second Content-Type header. Ballast replaces the first.");
            cx.differs(line.id, why.visible().affects("response-header:content-type"));
            Edit::Set(value)
        } else {
            Edit::Add(value)
        };
        list.push(Change { line, statuses, name: line.arg(0), edit });
    }
    for line in
        pass.scope.everywhere("more_set_headers").chain(pass.scope.everywhere("more_clear_headers"))
    {
        let statuses: Vec<u16> = after(line.args(), "-s")
            .iter()
            .flat_map(|it| it.split_whitespace())
            .filter_map(|it| it.parse().ok())
            .collect();
        for (name, edit) in more_headers(cx, pass, line) {
            list.push(Change { line, statuses: statuses.clone(), name, edit });
        }
    }
    list
}

/// Adds the rules for a server's response headers, if all of its locations inherit them with the same values.
pub(super) fn share(cx: &mut Context<'_>, rules: &mut Rules, pass: &mut Pass<'_, '_>) {
    let blocks = pass.server.block.children().iter().filter(|it| it.block.is_some());
    let inner: Vec<_> = blocks.flat_map(Directive::descendants).collect();
    let lines: Vec<_> = DIRECTIVES.split(' ').flat_map(|it| pass.scope.everywhere(it)).collect();
    let outer = pass.scope.0.iter().flat_map(|it| &it.lines);
    let hidden: Vec<_> =
        outer.chain(&inner).filter(|it| it.name().ends_with("_hide_header")).collect();
    let is_fixed = |line: &&Directive| {
        let text = line.args().join(" ").to_ascii_lowercase();
        // Later rules set these headers too.
        let is_contested = ["cache-control", "content-type", "expires", "location", "set-cookie"]
            .iter()
            .any(|it| text.starts_with(it))
            || hidden.iter().any(|it| text.contains(&it.arg(0).to_ascii_lowercase()));
        !text.contains('$') && !is_contested
    };
    if cx.spend(inner.len())
        && lines.iter().all(is_fixed)
        && !inner.iter().any(|it| is_in(DIRECTIVES, it.name()))
    {
        let list = changes(cx, pass);
        edit(cx, rules, pass, "static", list, None);
        pass.request.set_variable(&Cond::TRUE, ARE_SHARED, "1".into());
    }
}

/// The arguments of a directive of the headers-more module.
fn more_headers<'a>(
    cx: &mut Context<'_>,
    pass: &Pass<'_, 'a>,
    line: &'a Directive,
) -> Vec<(&'a str, Edit)> {
    let (mut list, mut words) = (Vec::new(), line.args().iter());
    cx.converted(line.id);
    while let Some(word) = words.next() {
        let (name, value) = word.split_once(':').unwrap_or((word, ""));
        match word.as_str() {
            "-s" => drop(words.next()),
            "-t" | "-r" | "-a" => {
                words.next().filter(|_| word == "-t");
                cx.differs(line.id, note!("The parameter `{}` is left out.", word));
            }
            _ if value.trim().is_empty() => list.push((name, Edit::Remove)),
            _ => list.push((name, Edit::Set(pass.expand(cx, value.trim())))),
        }
    }
    list
}

fn add(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    change: &Change<'_>,
    body: &mut Value,
) {
    let step = Step { id: change.line.id, ..pass.step.clone() };
    let result = edit_header(cx, rules, &step, body, (Side::Response, change.name, &change.edit));
    cx.settle(
        step.id,
        result.map_err(|why| why.affects(format!("response-header:{}", change.name))),
    );
}

/// The fields of a rule that responds with this status itself.
pub(super) fn for_status(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, '_>,
    status: u16,
) -> Value {
    let mut body = json!({});
    for change in changes(cx, pass)
        .iter()
        .filter(|it| it.statuses.is_empty() || it.statuses.contains(&status))
    {
        if repeats_cookie(change, &body) {
            rules.push(
                cx,
                &pass.step.part(change.line.id, "headers", &Cond::TRUE),
                std::mem::replace(&mut body, json!({})),
            );
        }
        add(cx, rules, pass, change, &mut body);
    }
    if let Some(seconds) = expires::fixed(cx, pass).filter(|_| USUAL_STATUSES.contains(&status)) {
        body["response_headers"]["expires_s"] = json!(seconds);
    }
    body
}

/// Cookies cannot share a line, so each needs a rule.
fn repeats_cookie(change: &Change<'_>, body: &Value) -> bool {
    change.name.eq_ignore_ascii_case("set-cookie")
        && !body["response_headers"]["add"][change.name].is_null()
}

/// Adds the rules that change responses of members and files. `module` is the prefix of `proxy_hide_header`. If `pass`
/// is a fallback, `origin` is the location that sends the files that exist.
pub(super) fn response<'a>(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, 'a>,
    origin: Option<&Pass<'_, 'a>>,
    module: &str,
) {
    let lines = |it: &Pass<'_, 'a>| {
        let more = it.scope.everywhere("more_set_headers");
        it.scope
            .list(&["add_header"])
            .into_iter()
            .chain(it.scope.peek("expires"))
            .chain(more)
            .collect::<Vec<_>>()
    };

    let (theirs, own) = (changes(cx, pass), lines(pass));
    let is_other = |it: &&Pass<'_, 'a>| {
        !lines(it).iter().map(|it| &it.words).eq(own.iter().map(|it| &it.words))
    };
    let Some(origin) = origin.filter(is_other) else {
        origin.iter().flat_map(|it| lines(it)).for_each(|it| cx.converted(it.id));
        expires::by_content_type(cx, rules, pass);
        let expires_s = expires::fixed(cx, pass);
        return edit(cx, rules, pass, module, theirs, expires_s);
    };
    let (for_files, (is_asset, has_extension)) = (lines(origin), file_requests(origin));
    let is_in_list =
        |list: &[&Directive], line: &Directive| list.iter().any(|it| it.words == line.words);
    for line in
        for_files.iter().chain(&own).filter(|it| is_in_list(&own, it) != is_in_list(&for_files, it))
    {
        let why = note!("Rules run before the file is looked up. So the path's extension decides whether a response gets the headers of the file's location or those of the fallback.").visible();
        let names = if line.name() == "expires" {
            vec!["expires", "cache-control"]
        } else {
            vec![line.arg(0)]
        };
        cx.differs(
            line.id,
            names.iter().fold(why, |why, it| why.affects(format!("response-header:{it}"))),
        );
    }
    // Other paths may get a private response, which must not become cacheable.
    let mut protective = changes(cx, origin);
    protective.retain(|it| {
        !is_in("*cache-control expires pragma", &it.name.to_ascii_lowercase())
            && theirs.iter().all(|other| !other.name.eq_ignore_ascii_case(it.name))
    });
    let (assets, rest) = (pass.only(&is_asset), pass.only(&is_asset.not()));
    expires::by_content_type(cx, rules, &Pass { scope: origin.scope.clone(), ..assets.clone() });
    expires::by_content_type(cx, rules, &rest);
    let (list, expires_s) = (changes(cx, origin), expires::fixed(cx, origin));
    edit(cx, rules, &assets, module, list, expires_s);
    let expires_s = expires::fixed(cx, pass);
    edit(cx, rules, &rest, module, theirs, expires_s);
    edit(cx, rules, &rest.only(&has_extension), "static", protective, None);
}

fn edit<'a>(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &Pass<'_, 'a>,
    module: &str,
    changes: Vec<Change<'a>>,
    expires_s: Option<u64>,
) {
    let step = pass.step.part(pass.step.id, "headers", &Cond::TRUE);
    let mut groups: Vec<(Vec<u16>, Value)> =
        vec![(Vec::new(), json!({})), (USUAL_STATUSES.to_vec(), json!({}))];
    let hidden = pass.scope.list(&[&format!("{module}_hide_header")]);
    let hidden = hidden.into_iter().map(|line| Change {
        line,
        statuses: Vec::new(),
        name: line.arg(0),
        edit: Edit::Remove,
    });
    for change in hidden.chain(changes) {
        let at = groups
            .iter()
            .position(|it| it.0 == change.statuses && !repeats_cookie(&change, &it.1))
            .unwrap_or(groups.len());
        groups.extend((at == groups.len()).then(|| (change.statuses.clone(), json!({}))));
        add(cx, rules, pass, &change, &mut groups[at].1);
    }
    for line in pass.scope.list(&[&format!("{module}_pass_header")]) {
        cx.converted(line.id);
    }
    if let Some(seconds) = expires_s {
        groups[1].1["response_headers"]["expires_s"] = json!(seconds);
    }
    for (statuses, mut body) in groups.into_iter().filter(|it| !it.1["response_headers"].is_null())
    {
        if !statuses.is_empty() {
            body["response_headers"]["statuses"] = json!(statuses);
        }
        rules.push(cx, &step, body);
    }
}

/// Applies `proxy_set_header` or `grpc_set_header` to a rule and to the request's host.
pub(super) fn request(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &mut Pass<'_, '_>,
    module: &str,
    body: &mut Value,
) {
    let mut edits = Vec::new();
    for line in pass
        .scope
        .everywhere("more_set_input_headers")
        .chain(pass.scope.everywhere("more_clear_input_headers"))
    {
        edits.extend(
            more_headers(cx, pass, line).into_iter().map(|(name, edit)| (line, name, edit)),
        );
    }
    let mut from_service = pass.scope.list(&["auth_request_set"]);
    if pass.scope.peek("auth_request").is_none_or(|it| it.arg(0) == "off") {
        for line in from_service.drain(..) {
            let name = line.arg(0).trim_start_matches('$').to_ascii_lowercase();
            pass.request.variables.entry(name).or_default();
        }
    }
    // The filter copies each header of the service to one request header.
    from_service.retain(|it| it.arg(1).starts_with("$upstream_http_"));
    for line in pass.scope.list(&[&format!("{module}_set_header")]) {
        cx.converted(line.id);
        let is_automatic = is_in("connection upgrade", &line.arg(0).to_ascii_lowercase())
            || super::cache::is_slice_header(line.arg(0), line.arg(1));
        let copied = from_service.iter().find(|it| it.arg(0) == line.arg(1)).map(|it| it.arg(1));
        from_service.retain(|it| Some(it.arg(1)) != copied);
        let is_user = super::access::user_header(pass).is_some_and(|it| it.id == line.id);
        if !is_automatic && !is_user && copied.is_none() {
            // nginx builds the request before it has chosen a server.
            let is_unset = is_in("$upstream_addr $upstream_*_time $upstream_status", line.arg(1));
            let value = if is_unset { Expr::default() } else { pass.expand(cx, line.arg(1)) };
            edits.push((
                line,
                line.arg(0),
                if value.parts().is_empty() { Edit::Remove } else { Edit::Set(value) },
            ));
        }
    }
    let mut seen = std::collections::HashSet::new();
    for (line, name, edit) in edits {
        if !seen.insert(name.to_ascii_lowercase()) && line.name().ends_with("_set_header") {
            cx.differs(
                line.id,
                note!("The header is set twice, so nginx sends it twice. Ballast sends only the last value.")
                    .affects(format!("request-header:{name}")),
            );
        }
        let result = request_header(cx, rules, pass, line, (name, &edit), body);
        cx.settle(line.id, result.map_err(|why| why.affects(format!("request-header:{name}"))));
    }
}

fn request_header(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    pass: &mut Pass<'_, '_>,
    line: &Directive,
    (name, edit): (&str, &Edit),
    body: &mut Value,
) -> Converted {
    let step = Step { id: line.id, ..pass.step.clone() };
    match edit {
        Edit::Set(value) if name.eq_ignore_ascii_case("host") => {
            value.unknown().cloned().map_or(Ok(()), Err)?;
            pass.request.set_header(&Cond::TRUE, "host", value.clone());
            Ok(())
        }
        Edit::Set(value) if *value == Expr::from(Field::Header(name.to_ascii_lowercase())) => {
            Ok(())
        }
        _ => edit_header(cx, rules, &step, body, (Side::Request, name, edit)).inspect_err(|_| {
            // Members may trust this header, so a client must not be able to supply it.
            let _invalid_name =
                edit_header(cx, rules, &step, body, (Side::Request, name, &Edit::Remove));
        }),
    }
}
