//! Attaches routes to listeners, and resolves their references.

use std::collections::HashMap;

use super::Site;
use super::listeners::Listener;
use crate::backends::Backend;
use crate::cluster::{Object, oldest_first};
use crate::objects::{Reference, Route};
use crate::{Context, Fault, Id, Kind, hosts};

/// A route, and for each of this controller's parents, why that does not accept it.
pub(super) type Attached<'a> = (&'a Object<Route>, Vec<(&'a Reference, Option<Fault>)>);

/// Returns all routes, so that stale statuses are removed too.
pub(super) fn attach<'a>(cx: &Context<'a>, sites: &mut [Site<'a>]) -> Vec<Attached<'a>> {
    let mut by_owner = HashMap::<&Id, Vec<&mut Listener<'a>>>::new();
    for listener in sites.iter_mut().flat_map(|site| &mut site.listeners) {
        by_owner.entry(listener.owner).or_default().push(listener);
    }
    let attach = |route: &'a Object<Route>| {
        let parents = route.spec.parent_refs.iter().filter_map(|parent| {
            let id = [Kind::Gateway, Kind::ListenerSet]
                .into_iter()
                .find_map(|kind| parent.target(&route.id, kind))?;
            Some((parent, attach_to(cx, route, parent, by_owner.get_mut(&id)?)))
        });
        (route, parents.collect())
    };
    oldest_first(&cx.cluster.routes).into_iter().map(attach).collect()
}

fn attach_to<'a>(
    cx: &Context<'_>,
    route: &'a Object<Route>,
    parent: &Reference,
    listeners: &mut [&mut Listener<'a>],
) -> Option<Fault> {
    const FAULTS: [[&str; 2]; 3] = [
        ["NoMatchingParent", "no listener has this sectionName and port"],
        [
            "NotAllowedByListeners",
            "no listener allows this kind of route from this namespace; see allowedRoutes",
        ],
        ["NoMatchingListenerHostname", "no listener matches the route's hostnames"],
    ];
    let mut best = 0;
    for listener in listeners {
        let (spec, hosts) =
            (listener.spec, hosts::intersection(&listener.spec.hostname, &route.spec.hostnames));
        let checks = [
            parent.section_name.as_ref().is_none_or(|it| *it == spec.name)
                && parent.port.is_none_or(|it| it == spec.port),
            listener.kinds.contains(&route.id.kind)
                && cx.cluster.admits(
                    &spec.allowed_routes.namespaces,
                    "Same",
                    listener.owner,
                    &route.id,
                ),
            !hosts.is_empty(),
        ];
        let passed = checks.iter().take_while(|it| **it).count();
        if passed == checks.len() && listener.routes.last().is_none_or(|last| last.0.id != route.id)
        {
            listener.routes.push((route, hosts));
        }
        best = best.max(passed);
    }
    FAULTS.get(best).map(|[reason, message]| Fault(reason, (*message).into()))
}

pub(super) fn backend<'a>(
    cx: &Context<'a>,
    route: &Id,
    reference: &Reference,
) -> Result<Backend<'a>, Fault> {
    let protocol = if route.kind == Kind::UDPRoute { "UDP" } else { "TCP" };
    let id = cx.cluster.resolve(route, reference, Kind::Service, "InvalidKind")?;
    cx.backend(&id, |it| Some(it.port) == reference.port && it.protocol == protocol)
}

/// The first of a route's references that leads nowhere.
pub(super) fn unresolved(cx: &Context<'_>, route: &Object<Route>) -> Option<Fault> {
    route.spec.rules.iter().find_map(|rule| {
        let mut filters =
            rule.filters.iter().chain(rule.backend_refs.iter().flat_map(|it| &it.filters));
        let of_filter = filters.find_map(|filter| match filter.r#type.as_str() {
            "RequestMirror" => backend(cx, &route.id, &filter.request_mirror.backend_ref).err(),
            "ExtensionRef" => super::filters::extend(
                cx,
                &route.id,
                &filter.extension_ref,
                &mut serde_json::json!({}),
            )
            .err(),
            _ => None,
        });
        rule.backend_refs.iter().find_map(|it| backend(cx, &route.id, it).err()).or(of_filter)
    })
}
