//! Problems that only the Ballast nodes know about, as conditions and events of the objects that they affect.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::{Cluster, Context, Event, Fault, Id, List, Settings};

/// What is wrong with an accepted configuration.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Problems {
    /// By resource, and by Ballast's problem code.
    pub resources: BTreeMap<(List, String), BTreeMap<String, Problem>>,
    /// Addresses that are in no traffic group.
    pub unrouted: BTreeSet<IpAddr>,
}

/// One entry of Ballast's status.
#[derive(Clone, Debug, PartialEq)]
pub struct Problem {
    /// Whether clients cannot connect.
    pub is_outage: bool,
    /// What is wrong.
    pub message: String,
}

impl Context<'_> {
    /// Why clients cannot reach a virtual server of `source`. Lesser problems become events.
    pub(crate) fn outage(&mut self, source: &Id, server: String) -> Option<String> {
        let (problems, key) = (&self.memory.problems, (List::VirtualServers, server));
        self.report_problems(&key, source);
        if let Some(address) =
            self.out.addresses.get(source)?.iter().find(|it| problems.unrouted.contains(it))
        {
            return Some(format!(
                "no Ballast node has the address {address}; add it to a traffic group"
            ));
        }
        Some(problems.resources.get(&key)?.values().find(|it| it.is_outage)?.message.clone())
    }

    /// Adds an event to `user` for each lesser problem of a resource.
    pub(crate) fn report_problems(&mut self, resource: &(List, String), user: &Id) {
        let all = self.memory.problems.resources.get(resource).into_iter().flatten();
        for (_, problem) in all.filter(|it| !it.1.is_outage) {
            self.warn(user, Fault("Degraded", problem.message.clone()));
        }
    }
}

/// Events on the controller's classes, for a problem that is not about one object.
pub fn class_events(
    cluster: &Cluster,
    settings: &Settings,
    reason: &'static str,
    message: &str,
) -> BTreeSet<Event> {
    let gateway =
        cluster.gateway_classes.values().map(|it| (&it.id, &it.metadata, &it.spec.controller_name));
    let ingress =
        cluster.ingress_classes.values().map(|it| (&it.id, &it.metadata, &it.spec.controller));
    gateway
        .chain(ingress)
        .filter(|it| *it.2 == settings.class)
        .map(|(id, metadata, _)| Event {
            id: id.clone(),
            uid: metadata.uid.clone(),
            reason,
            message: message.into(),
        })
        .collect()
}
