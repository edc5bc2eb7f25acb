//! The statuses of Gateway API objects.

use std::collections::{BTreeMap, HashMap};

use serde_json::{Value, json};

use super::listeners::{INSECURE_FALLBACK, Listener};
use super::routes::{self, Attached};
use super::{Findings, Site};
use crate::cluster::{GATEWAY_GROUP, Object, items};
use crate::objects::Route;
use crate::rules::Broken;
use crate::status::{condition, remark};
use crate::{Context, Fault, Id, addresses};

const ANCESTOR_MAX_COUNT: usize = 16;

pub(super) fn site(cx: &mut Context<'_>, site: &Site<'_>) {
    let gateway = site.gateway;
    let (claim, assigned) =
        (super::claim(gateway), cx.out.addresses.get(&gateway.id).cloned().unwrap_or_default());
    let mut attached_count = 0;
    for set in &site.sets {
        let (listeners, mut conditions) = summarize(site, &set.id, "ListenersNotValid");
        if claim.is_err() {
            conditions[0] = condition(
                "Accepted",
                Some(&Fault("ParentNotAccepted", format!("{} is not accepted", gateway.id))),
            );
        }
        attached_count += usize::from(conditions[0]["status"] == "True");
        cx.set_status(set, json!({"conditions": conditions, "listeners": listeners}));
    }
    let (listeners, mut conditions) = summarize(site, &gateway.id, "Invalid");
    match claim {
        Err(fault) => conditions[0] = condition("Accepted", Some(&fault)),
        Ok(claim) if assigned.is_empty() => {
            conditions[1] = condition(
                "Programmed",
                Some(&addresses::unassigned(cx, &gateway.id, Some(&claim.requested))),
            );
        }
        Ok(_) => {}
    }
    let unresolved =
        site.listeners.iter().find(|it| *it.owner == gateway.id && it.unresolved.is_some());
    let unresolved = unresolved
        .map(|it| Fault("ListenersNotResolved", format!("see listener {}", it.spec.name)));
    conditions.push(condition(
        "ResolvedRefs",
        site.client_certificate.as_ref().err().or(unresolved.as_ref()),
    ));
    let frontend = &gateway.spec.tls.frontend;
    if frontend
        .per_port
        .iter()
        .map(|it| &it.tls)
        .chain([&frontend.default])
        .flat_map(|it| &it.validation)
        .any(|it| it.mode == INSECURE_FALLBACK)
    {
        let fault = Fault(
            "ConfigurationChanged",
            "clients without a valid certificate are accepted".into(),
        );
        conditions.push(remark("InsecureFrontendValidationMode", &fault));
    }
    let addresses: Value =
        assigned.iter().map(|it| json!({"type": "IPAddress", "value": it})).collect();
    let status = json!({"addresses": addresses, "conditions": conditions, "listeners": listeners, "attachedListenerSets": attached_count});
    cx.set_status(gateway, status);
}

/// The statuses of an object's listeners, and its own `Accepted` and `Programmed`.
fn summarize(site: &Site<'_>, owner: &Id, idle_reason: &'static str) -> (Value, Vec<Value>) {
    let own: Vec<_> = site.listeners.iter().filter(|it| it.owner == owner).collect();
    let invalid: Vec<_> = own
        .iter()
        .filter(|it| it.fault().is_some_and(|it| it.0 != "Pending"))
        .map(|it| &it.spec.name[..])
        .collect();
    let fault = Fault("ListenersNotValid", format!("invalid listeners: {}", invalid.join(", ")));
    let accepted = match invalid.len() {
        0 => condition("Accepted", None),
        count if count < own.len() => remark("Accepted", &fault),
        _ => condition("Accepted", Some(&fault)),
    };
    let idle = own.iter().all(|it| it.fault().is_some()).then(|| {
        let why = own.iter().find_map(|it| it.fault()).map_or("there is none", |it| &it.1);
        Fault(idle_reason, format!("no listener is programmed: {why}"))
    });
    (
        own.into_iter().map(listener).collect(),
        vec![accepted, condition("Programmed", idle.as_ref())],
    )
}

fn listener(listener: &Listener<'_>) -> Value {
    let mut conditions = vec![
        condition("Accepted", listener.not_accepted.as_ref()),
        condition("Programmed", listener.fault()),
        condition("ResolvedRefs", listener.unresolved.as_ref()),
    ];
    conditions.extend(
        listener
            .not_accepted
            .iter()
            .filter(|it| it.0.ends_with("Conflict"))
            .map(|it| remark("Conflicted", it)),
    );
    let kinds: Value = listener
        .kinds
        .iter()
        .map(|it| json!({"group": GATEWAY_GROUP, "kind": it.api()[2]}))
        .collect();
    json!({"name": listener.spec.name, "supportedKinds": kinds, "attachedRoutes": listener.routes.len(), "conditions": conditions})
}

pub(super) fn routes(cx: &mut Context<'_>, attached: Vec<Attached<'_>>, broken: &[Broken<'_>]) {
    let mut by_route = HashMap::<&Id, BTreeMap<usize, Fault>>::new();
    for (id, number, Fault(_, why)) in broken {
        by_route
            .entry(id)
            .or_default()
            .insert(*number, Fault("UnsupportedValue", format!("Dropped Rule {number}: {why}")));
    }
    for (route, parents) in attached {
        let (unresolved, broken) =
            (routes::unresolved(cx, route), by_route.remove(&route.id).unwrap_or_default());
        let is_valid =
            unresolved.is_none() && broken.is_empty() && parents.iter().all(|it| it.1.is_none());
        if is_valid && parents.len() == route.spec.parent_refs.len() && is_marked_valid(cx, route) {
            continue;
        }
        for (number, Fault(reason, why)) in &broken {
            let filters = route.spec.rules.get(*number).into_iter().flat_map(|it| &it.filters);
            let filters = filters.filter(|it| it.r#type == "ExtensionRef");
            let hints: String = filters
                .map(|it| format!("; also check RouteFilter {}", it.extension_ref.name))
                .collect();
            cx.warn(&route.id, Fault(reason, format!("{why}{hints}")));
        }
        let (first, is_partial) = (broken.values().next(), broken.len() < route.spec.rules.len());
        let entries = parents.iter().map(|(parent, refusal)| {
            let refusal = refusal.as_ref().or(first.filter(|_| !is_partial));
            let mut conditions = vec![condition("Accepted", refusal), condition("ResolvedRefs", unresolved.as_ref())];
            conditions.extend(first.filter(|_| refusal.is_none()).map(|it| remark("PartiallyInvalid", it)));
            let parent = json!({
                "group": parent.group, "kind": parent.kind, "namespace": parent.namespace, "name": parent.name,
                "sectionName": parent.section_name, "port": parent.port,
            });
            Value::from_iter([("conditions", conditions.into()), ("parentRef", parent)])
        });
        cx.set_entries(route, "parents", entries.collect());
    }
}

/// Whether the status already says that all parents accept this generation. Building it for every route would be slow.
fn is_marked_valid(cx: &Context<'_>, route: &Object<Route>) -> bool {
    let is_current = |entry: &Value| {
        let conditions = items(&entry["conditions"]).map(|it| {
            it["type"].as_str().filter(|_| {
                it["status"] == "True" && it["observedGeneration"] == route.metadata.generation
            })
        });
        entry["controllerName"] == cx.settings.class
            && conditions.eq([Some("Accepted"), Some("ResolvedRefs")])
    };
    items(&route.status["parents"]).map(is_current).eq(route.spec.parent_refs.iter().map(|_| true))
}

/// Replaces each `Programmed=True` in `status` with `Unknown`. Returns whether there was one.
pub(crate) fn unconfirm(status: &mut Value, why: &str, now: &str) -> bool {
    let mut has_changed = false;
    for it in status.get_mut("conditions").and_then(Value::as_array_mut).into_iter().flatten() {
        if it["type"] == "Programmed" && it["status"] == "True" {
            (it["status"], it["reason"]) = ("Unknown".into(), "Pending".into());
            (it["message"], it["lastTransitionTime"]) = (why.into(), now.into());
            has_changed = true;
        }
    }
    for it in status.get_mut("listeners").and_then(Value::as_array_mut).into_iter().flatten() {
        has_changed |= unconfirm(it, why, now);
    }
    has_changed
}

pub(super) fn tls_policies(cx: &mut Context<'_>, findings: &Findings<'_>) {
    for policy in cx.cluster.tls_policies.values() {
        let entries = findings.tls_policies.get(&policy.id).into_iter().flatten().map(|(id, conditions)| {
            let gateway = json!({"group": GATEWAY_GROUP, "kind": "Gateway", "namespace": id.namespace, "name": id.name});
            json!({"ancestorRef": gateway, "conditions": conditions})
        });
        cx.set_entries(policy, "ancestors", entries.take(ANCESTOR_MAX_COUNT).collect());
    }
}
