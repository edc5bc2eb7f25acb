//! The filters of HTTPRoutes and GRPCRoutes, as fields of a rule.

use serde_json::{Value, json};

use super::ports::Port;
use crate::cluster::items;
use crate::objects::{Cors, Filter, HeaderModifier, Match, NewPath, Reference};
use crate::rules::literal;
use crate::{Context, Fault, Id, Kind};

/// An unknown filter is an error, because it might restrict access.
pub(super) fn apply(
    cx: &Context<'_>,
    port: &Port<'_, '_>,
    route: &Id,
    (filter, wanted): (&Filter, &Match),
    fields: &mut Value,
) -> Result<(), Fault> {
    match filter.r#type.as_str() {
        "RequestHeaderModifier" => {
            headers(&filter.request_header_modifier, "request_headers", fields);
        }
        "ResponseHeaderModifier" => {
            headers(&filter.response_header_modifier, "response_headers", fields);
        }
        "CORS" => cors(&filter.cors, fields),
        "ExtensionRef" => extend(cx, route, &filter.extension_ref, fields)?,
        "URLRewrite" => {
            let url = &filter.url_rewrite;
            url.hostname.iter().for_each(|host| fields["rewrite"]["host"] = host.as_str().into());
            path(&url.path, wanted).into_iter().for_each(|path| fields["rewrite"]["path"] = path);
        }
        "RequestRedirect" => {
            let url = &filter.request_redirect;
            let scheme = url.scheme.as_deref().unwrap_or(port.protocol);
            let number = url.port.or(url.scheme.is_none().then_some(port.number));
            let number = number.filter(|it| !matches!((scheme, it), ("http", 80) | ("https", 443)));
            let (status, path) = (url.status_code, path(&url.path, wanted));
            fields["action"]["redirect"] = json!({"status": status, "scheme": scheme, "host": url.hostname, "port": number, "path": path});
        }
        other => {
            return Err(Fault("UnsupportedValue", format!("the filter {other} is not supported")));
        }
    }
    Ok(())
}

pub(super) fn extend(
    cx: &Context<'_>,
    route: &Id,
    reference: &Reference,
    fields: &mut Value,
) -> Result<(), Fault> {
    cx.extend(
        route,
        &cx.cluster.resolve(route, reference, Kind::RouteFilter, "InvalidKind")?.name,
        fields,
    )
}

fn headers(modifier: &HeaderModifier, side: &str, fields: &mut Value) {
    for (operation, list) in [("set", &modifier.set), ("add", &modifier.add)] {
        for header in list {
            let is_host = side == "request_headers" && header.name.eq_ignore_ascii_case("host");
            let place = if is_host {
                &mut fields["rewrite"]["host"]
            } else {
                &mut fields[side][operation][&header.name]
            };
            *place = literal(&header.value).into();
        }
    }
    if !modifier.remove.is_empty() {
        fields[side]["remove"] = items(&fields[side]["remove"])
            .cloned()
            .chain(modifier.remove.iter().map(|it| json!(it)))
            .collect();
    }
}

fn path(new: &NewPath, wanted: &Match) -> Option<Value> {
    let text = |path: &str| if path.is_empty() { "/".to_owned() } else { literal(path) };
    let from = wanted.path.as_ref().map_or("/", |it| &it.value);
    let prefix = new
        .replace_prefix_match
        .as_ref()
        .map(|to| json!({"prefix": {"from": from, "to": text(to)}}));
    new.replace_full_path.as_ref().map(|it| json!({"set": text(it)})).or(prefix)
}

fn cors(cors: &Cors, fields: &mut Value) {
    let is_any = |list: &[String]| list.iter().any(|it| it == "*");
    // Ballast allows everything by default, and the Gateway API only what browsers allow anyway.
    let listed = |list: &[String], safe: &str| {
        (!is_any(list)).then(|| if list.is_empty() { vec![safe.to_owned()] } else { list.to_vec() })
    };
    // Ballast's filter refuses this combination, which the specification requires.
    let echoes_origin = is_any(&cors.allow_origins) && cors.allow_credentials;
    fields["filters"]["cors"] = json!({
        "allow_origins": cors.allow_origins,
        "allow_methods": listed(&cors.allow_methods, "GET"),
        "allow_headers": listed(&cors.allow_headers, "Accept"),
        "allow_credentials": cors.allow_credentials && !echoes_origin,
        "max_age_s": cors.max_age.map(|it| it.min(86_400)),
    });
    // The filter would leave this header out of preflight responses, where the specification wants it too.
    if !cors.expose_headers.is_empty() {
        fields["response_headers"]["set"]["Access-Control-Expose-Headers"] =
            literal(&cors.expose_headers.join(", ")).into();
    }
    if echoes_origin {
        let headers = &mut fields["response_headers"];
        headers["set"]["Access-Control-Allow-Origin"] = "${header.Origin}".into();
        headers["set"]["Access-Control-Allow-Credentials"] = "true".into();
        headers["add"]["Vary"] = "Origin".into();
    }
}
