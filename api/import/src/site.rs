//! Makes sites from the rules of hosts.
//!
//! ```text
//! rules of a host on one virtual server ─► protections and routes ─► equal ones are joined ─► shared settings move up
//! ```

mod hosts;
mod protections;
mod settings;

use std::collections::{HashMap, HashSet};

use ballast_model::limits::SITE_SERVER_MAX_COUNT;
use ballast_model::spec::site::ANY_DOMAIN;
use serde_json::{Value, json};

pub(crate) use self::hosts::add_server;
use crate::address::{merge, push};
use crate::context::{Context, Id};
use crate::output::{ORIGIN, RESTRICTS};

/// A site on one virtual server.
pub(crate) struct Draft {
    pub(crate) id: Id,
    pub(crate) name: String,
    pub(crate) domains: Vec<String>,
    /// Its routes, and the fields that go with them.
    pub(crate) spec: Value,
    /// Its TLS fields. `None` on a virtual server without TLS.
    pub(crate) tls: Option<Value>,
}

/// The sites so far.
#[derive(Default)]
pub(crate) struct Sites(Vec<Site>);

struct Site {
    id: Id,
    name: String,
    tls: Option<Value>,
    /// The port of its first virtual server.
    port: Value,
    spec: Value,
}

impl Sites {
    /// Adds a site on the virtual server with this name and port.
    pub(crate) fn add(&mut self, draft: Draft, (server, port): (&str, &Value)) {
        let Draft { id, name, domains, mut spec, tls } = draft;
        merge(&mut spec, json!({ "domains": domains, "virtual_servers": [server] }));
        self.0.push(Site { id, name, tls, port: port.clone(), spec });
    }

    /// Adds the sites to the result.
    pub(crate) fn finish(mut self, cx: &mut Context<'_>) {
        self.0.sort_by_key(|it| it.tls.is_none());
        let (mut joined, mut by_domains) = (Vec::<Site>::new(), HashMap::<_, Vec<usize>>::new());
        let mut secure = HashSet::new();
        for mut site in self.0 {
            let similar = by_domains.entry(site.spec["domains"].to_string()).or_default();
            cx.spend(similar.len() * site.spec.to_string().len() / 8);
            if !similar.iter().any(|at| joined[*at].join(cx, &site)) {
                if site.tls.is_some() {
                    secure.insert(site.name.clone());
                } else if secure.contains(&site.name) {
                    site.name.push_str("-http");
                }
                similar.push(joined.len());
                joined.push(site);
            }
        }
        joined.sort_by_key(|it| it.id);
        joined.iter_mut().for_each(|it| protections::extract(cx, &mut it.spec));
        protections::share_zones(cx, joined.iter_mut().map(|it| &mut it.spec));
        for Site { id, name, tls, mut spec, .. } in joined {
            settings::move_up(&mut spec);
            merge(&mut spec, tls.unwrap_or_default());
            cx.add("sites", &name, id, spec);
        }
    }
}

impl Site {
    /// Takes over the virtual server of `other`, which has the same domains, if one site can do the work of both.
    fn join(&mut self, cx: &mut Context<'_>, other: &Self) -> bool {
        let is_mixed = self.tls.is_some() && other.tls.is_none();
        let redirects = self.spec["redirect_to_https"].as_bool();
        if items(&self.spec["virtual_servers"]).len() >= SITE_SERVER_MAX_COUNT
            || ["secrets", "persistence"].iter().any(|it| self.spec[it] != other.spec[it])
            || !is_mixed && (self.tls != other.tls || redirects.is_some())
        {
            return false;
        }
        let checks_clients = self.tls.as_ref().is_some_and(|it| !it["client_auth"].is_null());
        if let Some(id) = other
            .https_redirect()
            .filter(|_| is_mixed && self.port == 443 && redirects != Some(false))
        {
            let why = note!(
                "The site redirects all plain HTTP requests to HTTPS with 308, which keeps the method."
            );
            cx.differs(id, why.visible().rare().affects("status:308"));
            self.spec["redirect_to_https"] = json!(true);
        } else if let Some(routes) =
            unified(&self.spec["routes"], &other.spec["routes"], (self, other))
            && (!is_mixed || !checks_clients && redirects != Some(true))
        {
            self.spec["routes"] = routes;
            merge(&mut self.spec, json!({ "redirect_to_https": is_mixed.then_some(false) }));
        } else {
            return false;
        }
        push(&mut self.spec["virtual_servers"], other.spec["virtual_servers"][0].clone());
        true
    }

    /// The directive that redirects to HTTPS, if that is all that happens to requests for the site's domains.
    fn https_redirect(&self) -> Option<Id> {
        let (mut left, mut first) = (items(&self.spec["domains"]).to_vec(), None);
        // Certbot redirects each name, and refuses other hosts.
        left.retain(|it| it != ANY_DOMAIN);
        for route in items(&self.spec["routes"]) {
            if !is_final(route)
                && has_only(route, &["body_max_bytes", "filters", "access_log", "timeouts"])
            {
                route["filters"]["waf"].is_null().then_some(())?;
                continue;
            }
            let to = &route["action"]["redirect"];
            let is_same_host = to["host"].is_null() || left == [to["host"].clone()];
            let is_plain = to["scheme"] == "https" && has_only(to, &["status", "scheme", "host"]);
            let is_permanent = to["status"] == 301 || to["status"] == 308;
            (is_plain && is_permanent && is_same_host && has_only(route, &["action"]))
                .then_some(())?;
            first = first.or(origin(route));
            match &route["when"] {
                Value::Null => return first,
                when => left.retain(|it| !items(&when["host"]).contains(it)),
            }
            route["when"].get("host")?;
            if left.is_empty() {
                return first;
            }
        }
        None
    }
}

/// One value for both sites. They can differ in their origins, and in header values that are the scheme or the port.
fn unified(own: &Value, other: &Value, sites: (&Site, &Site)) -> Option<Value> {
    match (own, other) {
        (Value::Array(own), Value::Array(other)) if own.len() == other.len() => {
            own.iter().zip(other).map(|(own, other)| unified(own, other, sites)).collect()
        }
        (Value::Object(own), Value::Object(other)) if own.keys().eq(other.keys()) => {
            let field = |((key, own), other): ((&String, &Value), &Value)| {
                let value = match key.as_str() {
                    ORIGIN => own.clone(),
                    "set" if own.is_object() => unified_headers(own, other, sites)?,
                    _ => unified(own, other, sites)?,
                };
                Some((key.clone(), value))
            };
            own.iter().zip(other.values()).map(field).collect()
        }
        _ => (own == other).then(|| own.clone()),
    }
}

fn unified_headers(own: &Value, other: &Value, sites: (&Site, &Site)) -> Option<Value> {
    let (own, other) =
        own.as_object().zip(other.as_object()).filter(|it| it.0.keys().eq(it.1.keys()))?;
    let general = |value: &Value, site: &Site| match value.as_str()? {
        text if text == if site.tls.is_some() { "https" } else { "http" } => Some("${scheme}"),
        text if site.port.as_u64().is_some_and(|it| text.parse() == Ok(it)) => Some("${port}"),
        text => ["${scheme}", "${port}"].into_iter().find(|it| *it == text),
    };
    let header = |((name, own), other): ((&String, &Value), &Value)| {
        let both = || general(own, sites.0).filter(|it| general(other, sites.1) == Some(it));
        Some((name.clone(), if own == other { own.clone() } else { both()?.into() }))
    };
    own.iter().zip(other.values()).map(header).collect()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn origin(route: &Value) -> Option<Id> {
    route[ORIGIN].as_u64().and_then(|it| it.try_into().ok()).map(Id)
}

fn is_final(route: &Value) -> bool {
    !route["action"].is_null() || route["rematch"] == true
}

/// Whether an object has no other fields than these, apart from those that name a route and select its requests.
fn has_only(object: &Value, fields: &[&str]) -> bool {
    let is_allowed =
        |key: &str| fields.contains(&key) || ["name", "when", ORIGIN, RESTRICTS].contains(&key);
    object
        .as_object()
        .is_some_and(|it| it.iter().all(|(key, value)| value.is_null() || is_allowed(key)))
}

/// Removes a field, and then the objects around it that are left empty.
fn take(object: &mut Value, path: &[&str]) -> Option<Value> {
    let (key, rest) = path.split_first()?;
    let fields = object.as_object_mut()?;
    if rest.is_empty() {
        return fields.remove(*key).filter(|it| !it.is_null());
    }
    let taken = take(fields.get_mut(*key)?, rest);
    fields.retain(|name, it| name != key || *it != json!({}));
    taken
}
