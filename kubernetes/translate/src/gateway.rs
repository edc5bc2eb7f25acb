//! The Gateway API: collects each Gateway's listeners, attaches routes to them, and programs a virtual server per port.

mod backend_tls;
mod filters;
mod http;
mod listeners;
mod matches;
mod ports;
mod report;
mod routes;

use std::collections::BTreeMap;

use serde_json::json;

use self::listeners::Listener;
use crate::addresses::{self, Claim};
use crate::certificates::Usage;
use crate::cluster::{Object, oldest_first};
use crate::objects::{Gateway, ListenerSet};
use crate::rules::Broken;
use crate::status::condition;
use crate::{Cluster, Context, Fault, Id, Kind, Settings, StatusUpdate};

/// A Gateway with its ListenerSets.
struct Site<'a> {
    gateway: &'a Object<Gateway>,
    sets: Vec<&'a Object<ListenerSet>>,
    /// In order of precedence.
    listeners: Vec<Listener<'a>>,
    /// The certificate to present to backends.
    client_certificate: Result<Option<String>, Fault>,
}

/// What programming the ports finds out for the statuses of other objects.
#[derive(Default)]
struct Findings<'a> {
    broken: Vec<Broken<'a>>,
    /// The conditions of each BackendTLSPolicy, by Gateway.
    tls_policies: BTreeMap<&'a Id, BTreeMap<&'a Id, serde_json::Value>>,
}

/// Accepts this controller's classes, and returns their Gateways.
pub(crate) fn select<'a>(cx: &mut Context<'a>) -> Vec<&'a Object<Gateway>> {
    let mut accepted = Vec::new();
    for class in cx
        .cluster
        .gateway_classes
        .values()
        .filter(|it| it.spec.controller_name == cx.settings.class)
    {
        let fault = class.spec.parameters_ref.as_ref().map(|_| no_parameters());
        cx.set_status(class, json!({"conditions": [condition("Accepted", fault.as_ref())]}));
        accepted.extend(fault.is_none().then_some(&class.id.name));
    }
    let mut all = oldest_first(&cx.cluster.gateways);
    all.retain(|it| accepted.contains(&&it.spec.gateway_class_name));
    all
}

/// The statuses that stop claiming that Ballast serves the Gateways, while the controller cannot tell.
pub fn unconfirmed(
    cluster: &Cluster,
    settings: &Settings,
    why: &str,
    now: &str,
) -> Vec<StatusUpdate> {
    let is_own = |gateway: &&Object<Gateway>| {
        let class = Id::new(Kind::GatewayClass, "", &gateway.spec.gateway_class_name);
        cluster
            .gateway_classes
            .get(&class)
            .is_some_and(|it| it.spec.controller_name == settings.class)
    };
    let has_own_parent = |set: &&Object<ListenerSet>| {
        let parent = set.spec.parent_ref.target(&set.id, Kind::Gateway);
        parent.and_then(|it| cluster.gateways.get(&it)).filter(is_own).is_some()
    };
    let gateways =
        cluster.gateways.values().filter(is_own).map(|it| (&it.id, &it.metadata, &it.status));
    let sets = cluster.listener_sets.values().filter(has_own_parent);
    let all = gateways.chain(sets.map(|it| (&it.id, &it.metadata, &it.status)));
    all.filter_map(|(id, metadata, status)| {
        let (mut status, resource_version) = (status.clone(), metadata.resource_version.clone());
        report::unconfirm(&mut status, why, now).then(|| StatusUpdate {
            id: id.clone(),
            resource_version,
            status,
        })
    })
    .collect()
}

fn no_parameters() -> Fault {
    Fault("InvalidParameters", "this controller takes no parametersRef; remove it".into())
}

/// The addresses that a Gateway needs, or why it is not accepted.
pub(crate) fn claim(gateway: &Object<Gateway>) -> Result<Claim<'_>, Fault> {
    let Gateway { addresses, infrastructure, .. } = &gateway.spec;
    if infrastructure.parameters_ref.is_some() {
        return Err(no_parameters());
    }
    let requested: Option<_> = addresses
        .iter()
        .filter(|it| !it.value.is_empty())
        .map(|it| it.value.parse().ok())
        .collect();
    let requested = requested.filter(|_| addresses.iter().all(|it| it.r#type == "IPAddress"));
    let requested = requested
        .ok_or_else(|| Fault("UnsupportedAddress", "addresses must be of type IPAddress".into()))?;
    Ok(Claim {
        id: &gateway.id,
        requested,
        held: addresses::in_status(&gateway.status["addresses"], "value"),
        families: &[],
        sharing: None,
    })
}

pub(crate) fn translate<'a>(cx: &mut Context<'a>, gateways: &[&'a Object<Gateway>]) {
    let (sets, mut findings) = (oldest_first(&cx.cluster.listener_sets), Findings::default());
    let mut sites: Vec<_> = gateways.iter().map(|gateway| site(cx, gateway, &sets)).collect();
    let attached = routes::attach(cx, &mut sites);
    for site in &mut sites {
        ports::program(cx, site, &mut findings);
        report::site(cx, site);
    }
    report::routes(cx, attached, &findings.broken);
    report::tls_policies(cx, &findings);
}

fn site<'a>(
    cx: &mut Context<'a>,
    gateway: &'a Object<Gateway>,
    all_sets: &[&'a Object<ListenerSet>],
) -> Site<'a> {
    let (id, spec) = (&gateway.id, &gateway.spec);
    let own = all_sets
        .iter()
        .copied()
        .filter(|it| it.spec.parent_ref.target(&it.id, Kind::Gateway).as_ref() == Some(id));
    let (sets, refused): (Vec<_>, Vec<_>) = own
        .partition(|it| cx.cluster.admits(&spec.allowed_listeners.namespaces, "None", id, &it.id));
    for set in refused {
        let fault = Fault(
            "NotAllowed",
            format!("allowedListeners of {id} does not include this namespace"),
        );
        let conditions = ["Accepted", "Programmed"].map(|it| condition(it, Some(&fault)));
        cx.set_status(set, json!({"conditions": conditions, "listeners": []}));
    }
    let mut listeners = Vec::new();
    for (owner, declared) in [(id, &spec.listeners)]
        .into_iter()
        .chain(sets.iter().map(|it| (&it.id, &it.spec.listeners)))
    {
        let mut own: Vec<_> =
            declared.iter().map(|it| Listener::new(cx, gateway, owner, it)).collect();
        listeners::find_conflicts(&listeners, &mut own);
        listeners.extend(own);
    }
    let client_certificate = spec.tls.backend.client_certificate_ref.as_ref().map(|reference| {
        let reason = "InvalidClientCertificateRef";
        cx.certificate(
            &cx.cluster.resolve(id, reference, Kind::Secret, reason)?,
            Usage { user: id, part: "", hosts: &[] },
            reason,
        )
    });
    Site { gateway, sets, listeners, client_certificate: client_certificate.transpose() }
}
