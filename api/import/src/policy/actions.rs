//! The actions of rules: header edits, rewrites and redirects.

use serde_json::{Value, json};

use super::cond::{Cond, Pattern};
use super::expr::{Expr, Field, Part};
use super::lower::{encode_path, is_plain_path};
use super::regex;
use super::request::Request;
use super::rules::{Rules, Step, is_gate};
use crate::address::{merge, push};
use crate::context::{Context, Id, is_secret};
use crate::directive::is_in;
use crate::note::{Converted, bad_value};

const HOP_BY_HOP: &str = "connection content-length expect http2-settings keep-alive \
    proxy-connection te trailer transfer-encoding upgrade";
/// Characters that a path or query in a policy must percent-encode.
const RESERVED: &str = "#\\\"<>^`{|}";
/// A value with up to this many cases gets a rule for each. Otherwise a variable holds it.
const CASE_MAX_COUNT: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Request,
    Response,
}

#[derive(Clone, Debug)]
pub(crate) enum Edit {
    Set(Expr),
    Add(Expr),
    Remove,
}

/// Adds a header edit to the fields of a rule.
pub(crate) fn edit_header(
    cx: &mut Context<'_>,
    rules: &mut Rules,
    step: &Step,
    body: &mut Value,
    (side, name, edit): (Side, &str, &Edit),
) -> Converted {
    if let (Side::Request, Edit::Remove, true) = (side, edit, name.eq_ignore_ascii_case("upgrade"))
    {
        let upgrade = Expr::from(Field::Header("upgrade".to_owned()));
        let step = step.and(&Cond::matches(
            &upgrade,
            vec![Pattern::Contains("websocket".to_owned())],
            true,
        ));
        rules.restrict(cx, &step, json!({ "action": { "respond": { "status": 400 } } }));
        cx.differs(step.id, note!("WebSocket requests get 400.").visible().affects("status:400"));
        return Ok(());
    }
    if is_in(HOP_BY_HOP, &name.to_ascii_lowercase()) {
        let why = note!(
            "Ballast sets `{}` itself, as the protocol requires, and needs no setting for WebSockets.",
            name
        );
        cx.mark(step.id, crate::Outcome::Converted, Some(why));
        return Ok(());
    }
    if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b)) {
        return Err(bad_value(name));
    }
    let key = if side == Side::Request { "request_headers" } else { "response_headers" };
    let (operation, value) = match edit {
        Edit::Set(value) => ("set", value),
        Edit::Add(value) => ("add", value),
        Edit::Remove => {
            push(&mut body[key]["remove"], json!(name));
            return Ok(());
        }
    };
    let mut template = rules.template(cx, step, value, None)?.trim().to_owned();
    if template.contains(|c: char| c.is_ascii_control() && c != '\t') {
        template = template.split_whitespace().collect::<Vec<_>>().join(" ");
    }
    let is_copy = matches!(value.parts(), [Part::Field(_) | Part::Capture { .. }]);
    let effect = format!("{}:{name}", key.replace("_headers", "-header"));
    match name.to_ascii_lowercase().as_str() {
        "location" | "content-location" | "destination" | "link" | "refresh" => {
            describe_escaping(cx, step.id, value, &effect);
        }
        "cookie" | "set-cookie" if value.is_escaped() && !is_copy => {
            let why = note!(
                "In a cookie, `;` and spaces in values from the request are percent-encoded. To edit the header, use `replace` (docs/rewriting.md)."
            );
            cx.differs(step.id, why.visible().affects(effect));
        }
        _ => {}
    }
    // Any viewer can read a header's value, but not a secret.
    if let Some(text) =
        value.constant().filter(|it| side == Side::Request && is_secret(name) && !it.is_empty())
    {
        let known = rules.secrets.iter().find(|(_, it)| *it == text).map(|(name, _)| name.clone());
        let secret =
            known.unwrap_or_else(|| rules.variable_names.unique(&name.to_ascii_lowercase()));
        template = format!("${{secret.{secret}}}");
        rules.secrets.insert(secret, text.to_owned());
    }
    let slot = &mut body[key][operation][name];
    *slot = match slot.as_str() {
        // Cookies cannot share a line.
        Some(first) if operation == "add" && name.eq_ignore_ascii_case("set-cookie") => {
            rules.push(cx, step, json!({ key: { "add": { name: first } } }));
            json!(template)
        }
        Some(first) if operation == "add" => json!(format!("{first}, {template}")),
        _ => json!(template),
    };
    Ok(())
}

/// Reports a value that a template encodes, and the original would insert as it is.
pub(crate) fn describe_escaping(cx: &mut Context<'_>, id: Id, value: &Expr, effect: &str) {
    if value.is_escaped() {
        let why = note!(
            "Values from headers, cookies or the query are percent-encoded in a URL, including `/`, `:` and `&`."
        );
        cx.differs(id, why.visible().affects(effect));
    }
}

/// The parts of a URL or a request target.
#[derive(Debug)]
pub(crate) struct Url {
    pub(crate) scheme: Option<&'static str>,
    pub(crate) authority: Expr,
    pub(crate) path: Expr,
    /// `None` if there is no `?`.
    pub(crate) query: Option<Expr>,
}

impl Url {
    pub(crate) fn split(url: &Expr) -> Self {
        let before_end = url.parts().split_last().map_or(&[][..], |it| it.1);
        if before_end.contains(&Part::Field(Field::QuerySuffix)) {
            // What follows the request's query belongs to the path if there is none.
            let [with, without] = [true, false].map(|it| Self::split(&url.given_query(it)));
            let has_query = Expr::from(Field::Query).is_set();
            let path = Expr::when("path", &has_query, with.path, without.path);
            let [query, other] = [with.query, without.query].map(Option::unwrap_or_default);
            return Self {
                path,
                query: Some(Expr::when("query", &has_query, query, other)),
                ..with
            };
        }
        let has_scheme = |it: &&str| url.start().starts_with(&format!("{it}://"));
        let scheme = ["http", "https"].into_iter().find(has_scheme);
        let rest = scheme.map_or(url.clone(), |it| url.after(&format!("{it}://")));
        // The authority, the path and the query.
        let mut lists: [Vec<Part>; 3] = Default::default();
        let mut at = usize::from(scheme.is_none());
        for part in rest.parts() {
            match part {
                Part::Literal(text) => {
                    for piece in text.split_inclusive(['/', '?']) {
                        let (body, end) =
                            piece.split_at(piece.len() - usize::from(piece.ends_with(['/', '?'])));
                        lists[at].push(Part::Literal(body.to_owned()));
                        match end {
                            "?" if at < 2 => at = 2,
                            "" => {}
                            _ => {
                                at = at.max(1);
                                lists[at].push(Part::Literal(end.to_owned()));
                            }
                        }
                    }
                }
                Part::Field(Field::QuerySuffix) if at < 2 => {
                    at = 2;
                    lists[2].push(Part::Field(Field::Query));
                }
                _ => {
                    at = at.max(usize::from(is_from_path(part) && !lists[0].is_empty()));
                    lists[at].push(part.clone());
                }
            }
        }
        let [authority, path, query] = lists.map(Expr::new);
        Self { scheme, authority, path, query: (at == 2).then_some(query) }
    }
}

fn is_from_path(part: &Part) -> bool {
    match part {
        Part::Field(field) => *field == Field::Path,
        Part::Capture { of, .. } | Part::Choice { otherwise: of, .. } => {
            of.start().starts_with('/') || of.parts().first().is_some_and(is_from_path)
        }
        _ => false,
    }
}

impl Rules {
    /// Adds a rule that changes one header.
    pub(crate) fn header(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        edit: (Side, &str, &Edit),
    ) -> Converted {
        let mut body = json!({});
        edit_header(cx, self, step, &mut body, edit)?;
        self.push(cx, step, body);
        Ok(())
    }

    /// Adds the rules that give the member the changed path, query and host.
    pub(crate) fn rewrite(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        request: &Request,
    ) -> Converted {
        let host = Field::Header("host".to_owned());
        let fields = [
            ("path", &request.path, Field::Path),
            ("query", &request.query.with_explicit_query(), Field::Query),
            ("host", &request.header("host"), host),
        ];
        for (key, value, original) in fields {
            let mut earlier = Cond::FALSE;
            for (cond, value) in
                value.cases(CASE_MAX_COUNT).unwrap_or_else(|| vec![(Cond::TRUE, value.clone())])
            {
                let step = step.and(&cond.and(&earlier.not()));
                earlier = earlier.or(&cond);
                if value.is(&original) || step.when == Cond::FALSE {
                    continue;
                }
                if key != "host" {
                    describe_escaping(cx, step.id, &value, "target");
                }
                if key == "path" {
                    self.reject_relative(cx, &step, &value);
                }
                let rewrite = match key {
                    "path" => self.path(cx, &step, &value)?,
                    "query" => self.query(cx, &step, Some(&value))?,
                    _ => json!(self.template(cx, &step, &value, None)?),
                };
                self.push(cx, &step, json!({ "rewrite": { key: rewrite } }));
            }
        }
        Ok(())
    }

    /// Adds the routes that start routing over with the changed path and query.
    pub(crate) fn rematch(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        request: &Request,
    ) -> Converted {
        let query = request.query.with_explicit_query();
        describe_escaping(cx, step.id, &request.path, "target");
        self.reject_relative(cx, step, &request.path);
        for (cond, query) in
            query.cases(CASE_MAX_COUNT).unwrap_or_else(|| vec![(Cond::TRUE, query.clone())])
        {
            let step = step.and(&cond);
            describe_escaping(cx, step.id, &query, "target");
            let mut body = json!({ "rematch": true, "rewrite": { "path": self.path(cx, &step, &request.path)? } });
            merge(&mut body["rewrite"], json!({ "query": self.query(cx, &step, Some(&query))? }));
            self.push(cx, &step, body);
        }
        Ok(())
    }

    /// Ballast would put a slash in front of a path without one, which can lead past a restriction.
    fn reject_relative(&mut self, cx: &mut Context<'_>, step: &Step, path: &Expr) {
        let Some(first @ Part::Capture { of, pattern, group }) = path.parts().first() else {
            return;
        };
        let only = regex::only_group(pattern, *group);
        let is_relative = match only.trim_end_matches('$').strip_suffix("(.*)") {
            Some(start) => of.matches_regex(&format!("{start}[^/]")),
            None if only.contains("(/") || only.starts_with("^(") && !only.starts_with("^(?") => {
                return;
            }
            None => Expr::new([first.clone()]).matches_regex("^[^/]"),
        };
        if !only.starts_with("^(.*)") && !only.starts_with("(.*)") {
            let step = step.part(step.id, "relative", &is_relative);
            self.push(cx, &step, json!({ "action": { "respond": { "status": 404 } } }));
        }
    }

    fn path(&mut self, cx: &mut Context<'_>, step: &Step, path: &Expr) -> Converted<Value> {
        let path = encode(path);
        let own = path.parts().iter().find_map(|part| match part {
            Part::Capture { of, pattern, group: 1.. } if of.is(&Field::Path) => Some(&**pattern),
            _ => None,
        });
        let to = self.template(cx, step, &path, own)?;
        if to.contains("${var.")
            && path.parts().iter().any(|it| is_from_path(it) && !matches!(it, Part::Field(_)))
        {
            let why = note!(
                "After several rewrites, the member gets the normalized path, in which `//` has become `/`."
            );
            cx.differs(step.id, why.visible());
        }
        let Some(pattern) = own.map(regex::whole) else {
            return Ok(json!({ "set": if to.is_empty() { "/" } else { &to } }));
        };
        let from =
            pattern.strip_prefix('^').and_then(|it| regex::unescape(it.strip_suffix("(.*)$")?));
        let is_directory = |it: &str| it.ends_with('/') && is_plain_path(it);
        Ok(match (from, to.strip_suffix("$1")) {
            (Some(from), Some(to)) if is_directory(&from) && is_directory(to) => {
                json!({ "prefix": { "from": from, "to": to } })
            }
            _ => json!({ "regex": { "pattern": pattern, "to": to } }),
        })
    }

    fn query(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        query: Option<&Expr>,
    ) -> Converted<Value> {
        Ok(match query.filter(|it| !it.parts().is_empty()) {
            None => json!("drop"),
            Some(query) if query.is(&Field::Query) => Value::Null,
            Some(query) => json!({ "set": self.template(cx, step, &encode(query), None)? }),
        })
    }

    /// Adds rules that redirect to `target`, with the other fields in `body`.
    pub(crate) fn redirect(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        (request, status): (&Request, u16),
        target: &Expr,
        body: &Value,
    ) -> Converted {
        let mut literals = target.parts().iter();
        let leads_to_gate = literals.any(|it| matches!(it, Part::Literal(text) if is_gate(text)));
        if let Some(why) = target.unknown().filter(|_| leads_to_gate) {
            self.deny(cx, step, why.clone());
            return Ok(());
        }
        let cases = target.cases(10_000).unwrap_or_else(|| vec![(Cond::TRUE, target.clone())]);
        let cases = cases.into_iter().flat_map(|(cond, target)| {
            let explicit =
                if keeps_query(&target, request) { target } else { target.with_explicit_query() };
            let own = explicit.cases(16).unwrap_or_else(|| vec![(Cond::TRUE, explicit.clone())]);
            own.into_iter().map(move |(own, target)| (cond.and(&own), target))
        });
        for (cond, target) in cases {
            let (step, mut body) = (step.and(&cond), body.clone());
            if !cx.spend(step.when.measure().0)
                || step.when == Cond::FALSE
                || target.parts().is_empty()
            {
                continue;
            }
            describe_escaping(cx, step.id, &target, "response-header:location");
            if let Some(mut redirect) = self.redirect_fields(cx, &step, request, &target)? {
                redirect["status"] = json!(status);
                body["action"] = json!({ "redirect": redirect });
            } else {
                let location = self.template(cx, &step, &target, None)?;
                merge(
                    &mut body,
                    json!({ "response_headers": { "set": { "Location": location } } }),
                );
                body["action"] = json!({ "respond": { "status": status } });
            }
            self.push(cx, &step, body);
        }
        Ok(())
    }

    /// `None` if the action `redirect` cannot express the target.
    fn redirect_fields(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        request: &Request,
        target: &Expr,
    ) -> Converted<Option<Value>> {
        let url = Url::split(target);
        let is_absolute =
            url.path.start().starts_with('/') || url.path.parts().first().is_some_and(is_from_path);
        let has_fragment =
            target.parts().iter().any(|it| matches!(it, Part::Literal(text) if text.contains('#')));
        if url.scheme.is_none() && (!is_absolute || url.path.start().starts_with("//"))
            || has_fragment
        {
            return Ok(None);
        }
        let mut fields = json!({});
        let is_same_authority = url.authority.is(&Field::Header("host".to_owned()));
        if url.scheme.is_some() && !(is_same_authority && url.scheme == Some(request.scheme)) {
            let mut host = url.authority.parts().to_vec();
            if let Some(Part::Literal(last)) = host.last_mut()
                && let Some((name, Ok(port))) =
                    last.rsplit_once(':').map(|it| (it.0.to_owned(), it.1.parse::<u16>()))
            {
                *last = name;
                fields["port"] = json!(port);
            }
            let host = Expr::new(host);
            if !is_same_authority && !host.is(&Field::Host) {
                // A variable may hold what a redirect refuses as a possible open redirect.
                let is_plain = host
                    .parts()
                    .iter()
                    .all(|it| matches!(it, Part::Literal(_) | Part::Field(Field::Host)));
                let template = self.template(cx, step, &host, None)?;
                let template = if is_plain {
                    template
                } else {
                    format!("${{var.{}}}", self.variable(cx, step, &host))
                };
                fields["host"] = json!(template);
            }
            fields["scheme"] = json!(url.scheme);
        }
        if !url.path.is(&Field::Path) {
            fields["path"] = self.path(cx, step, &url.path)?;
        }
        merge(&mut fields, json!({ "query": self.query(cx, step, url.query.as_ref())? }));
        Ok((fields != json!({})).then_some(fields))
    }
}

/// Whether the action `redirect` can keep the request's query for this target.
fn keeps_query(target: &Expr, request: &Request) -> bool {
    let url = Url::split(target);
    let is_same_authority =
        url.authority.is(&Field::Header("host".to_owned())) && url.scheme == Some(request.scheme);
    let has_fragment =
        url.path.parts().iter().any(|it| matches!(it, Part::Literal(text) if text.contains('#')));
    let is_elsewhere = match url.scheme {
        Some(_) => !is_same_authority || !url.path.is(&Field::Path),
        None => !url.path.is(&Field::Path) && !url.path.start().starts_with("//"),
    };
    url.query.is_some_and(|it| it.is(&Field::Query)) && is_elsewhere && !has_fragment
}

fn encode(value: &Expr) -> Expr {
    Expr::new(value.parts().iter().map(|part| match part {
        Part::Literal(text) => Part::Literal(encode_path(text, RESERVED)),
        _ => part.clone(),
    }))
}
