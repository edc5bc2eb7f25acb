//! Programs a virtual server for the listeners that share a port.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::listeners::Listener;
use super::{Findings, Site, backend_tls, http, routes};
use crate::cluster::Object;
use crate::objects::Route;
use crate::{Context, Fault, hosts};

/// The listeners of one port. Those without a certificate still own their hosts.
pub(super) struct Port<'s, 'a> {
    pub(super) site: &'s Site<'a>,
    pub(super) number: u16,
    pub(super) protocol: &'static str,
    /// The most specific first.
    pub(super) listeners: Vec<&'s Listener<'a>>,
}

impl<'a> Port<'_, 'a> {
    /// The routes with their hosts. A host belongs only to the most specific listener that matches it.
    pub(super) fn routes(&self) -> impl Iterator<Item = (&'a Object<Route>, Vec<&'a str>)> {
        let serving = self.listeners.iter().enumerate().filter(|it| it.1.fault().is_none());
        serving.flat_map(move |(index, listener)| {
            let is_own = move |host: &&str| {
                !self.listeners[..index].iter().any(|it| hosts::covers(&it.spec.hostname, host))
            };
            listener
                .routes
                .iter()
                .map(move |(route, hosts)| (*route, hosts.iter().copied().filter(is_own).collect()))
        })
    }
}

pub(super) fn program<'a>(cx: &mut Context<'a>, site: &mut Site<'a>, findings: &mut Findings<'a>) {
    let sockets: BTreeSet<_> =
        site.listeners.iter().filter(|it| it.fault().is_none()).map(Listener::socket).collect();
    for socket in sockets {
        let mut listeners: Vec<_> = site
            .listeners
            .iter()
            .filter(|it| it.socket() == socket && it.not_accepted.is_none())
            .collect();
        // The first certificate is the default.
        listeners.sort_by_key(|it| !it.spec.hostname.is_empty());
        let (mut seen, all) = (BTreeSet::new(), listeners.iter().flat_map(|it| &it.certificates));
        let certificates: Vec<_> = all.filter(|it| seen.insert(*it)).cloned().collect();
        listeners.sort_by_key(|it| hosts::precedence(&it.spec.hostname));
        let port = Port { site, number: socket.1, protocol: listeners[0].protocol, listeners };
        if let Err(fault) = serve(cx, &port, &certificates, findings) {
            for listener in site.listeners.iter_mut().filter(|it| it.socket() == socket) {
                listener.not_programmed.get_or_insert_with(|| fault.clone());
            }
        }
    }
}

fn serve<'a>(
    cx: &mut Context<'a>,
    port: &Port<'_, 'a>,
    certificates: &[String],
    findings: &mut Findings<'a>,
) -> Result<(), Fault> {
    let id = &port.site.gateway.id;
    let addresses = cx
        .out
        .addresses
        .get(id)
        .ok_or_else(|| Fault("Pending", "the Gateway has no address".into()))?;
    let tls = port.listeners[0].client_auth.as_ref().map(|it| json!({ "client_auth": it }));
    let mut server = json!({"protocol": port.protocol, "addresses": addresses, "ports": [port.number], "certificates": certificates, "tls": tls});
    let mut sites = Vec::new();
    match port.protocol {
        "http" | "https" => {
            sites = http::sites(cx, port, findings);
            let policy =
                cx.put_site_policy(id, &port.number.to_string(), &http::shared_rules(port))?;
            (server["sites_only"], server["site_policies"]) = (true.into(), json!([policy]));
        }
        "tls_passthrough" => passthrough(cx, port, &mut server, findings),
        _ => {
            // The oldest route gets all traffic.
            let mut routes: Vec<_> = port.routes().map(|it| it.0).collect();
            routes.sort_by_key(|it| (&it.metadata.creation_timestamp, &it.id));
            server["pool"] =
                routes.first().and_then(|route| stream_pool(cx, port, route, findings)).into();
            for route in routes.iter().filter(|it| port.protocol == "tls" && it.id != routes[0].id)
            {
                findings.broken.push((
                    &route.id,
                    0,
                    Fault(
                        "UnsupportedValue",
                        "a port in mode Terminate serves only its oldest TLSRoute".into(),
                    ),
                ));
            }
        }
    }
    if server["pool"].is_null() && server["sites_only"].is_null() {
        return Ok(());
    }
    let part = format!("{}-{}", port.number, if port.protocol == "udp" { "udp" } else { "tcp" });
    let result = cx.put_server(id, &part, server, "Pending");
    if let Some(name) = cx.server(id, &part) {
        for site in sites {
            cx.put_site(
                (id, Some(port.number)),
                site,
                std::slice::from_ref(&name),
                &mut findings.broken,
            );
        }
    }
    result
}

fn passthrough<'a>(
    cx: &mut Context<'a>,
    port: &Port<'_, 'a>,
    server: &mut Value,
    findings: &mut Findings<'a>,
) {
    let mut pools = BTreeMap::new();
    for (route, hosts) in port.routes() {
        let Some(pool) = stream_pool(cx, port, route, findings) else { continue };
        hosts.into_iter().for_each(|host| _ = pools.entry(host).or_insert_with(|| pool.clone()));
    }
    // The empty name sorts first. Otherwise the pool is required, but unused.
    server["pool"] = pools.values().next().cloned().into();
    let unmatched = if pools.remove("").is_some() { "pool" } else { "refuse" };
    let mut names = BTreeMap::<_, Vec<_>>::new();
    pools.into_iter().for_each(|(host, pool)| names.entry(pool).or_default().push(host));
    let routes: Value = names
        .into_iter()
        .map(|(pool, names)| json!({"server_names": names, "pool": pool}))
        .collect();
    server["tls_passthrough"] = json!({"routes": routes, "unmatched": unmatched});
}

/// Without a valid backend the pool is empty, and connections are reset.
fn stream_pool<'a>(
    cx: &mut Context<'a>,
    port: &Port<'_, 'a>,
    route: &'a Object<Route>,
    findings: &mut Findings<'a>,
) -> Option<String> {
    let references = route.spec.rules.iter().flat_map(|rule| &rule.backend_refs);
    let backends: Vec<_> = references
        .filter_map(|it| Some((routes::backend(cx, &route.id, it).ok()?, it.weight.unwrap_or(1))))
        .collect();
    let needs_tls = port.protocol == "tls"
        && backends.iter().any(|it| !backend_tls::policies(cx, it.0).is_empty());
    let mut used = backends.iter().filter(|it| it.1 > 0);
    let checked = used.try_for_each(|it| it.0.check_stream(port.protocol != "tls_passthrough"));
    let pool = checked.and_then(|()| match backends[..] {
        [(backend, 1..)] if needs_tls => {
            backend_tls::pool(cx, port.site, backend, "http1", findings)
        }
        _ if needs_tls => Err(Fault(
            "UnsupportedValue",
            "with a BackendTLSPolicy, a TLSRoute must have one backend".into(),
        )),
        _ => cx.merged_pool(&route.id, &backends),
    });
    pool.map_err(|fault| findings.broken.push((&route.id, 0, fault))).ok()
}
