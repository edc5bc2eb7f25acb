//! Chart annotations: related configuration changes, member health changes and failovers.

use std::collections::BTreeSet;

use ballast_model::measurements::{MARK_MAX_COUNT, Mark, MarkBody};
use ballast_model::{Config, Kind, ResourceRef, Scope};
use ballast_raft_store::{History, Record};
use ballast_timeline::{Grid, Subject};

use crate::configuration::history::view::View;
use crate::scope;

/// Maximum number of resources listed for one change.
const NAMED_MAX_COUNT: usize = 20;

/// The resources that a chart depends on.
pub(super) struct Related {
    /// `None` means all resources.
    resources: Option<BTreeSet<ResourceRef>>,
    /// The member, if the chart is for a single one.
    member: Option<String>,
}

impl Related {
    /// Collects `resource` and everything that it references, directly or indirectly, in the current configuration.
    pub(super) fn to(config: &Config, resource: Option<&ResourceRef>, of: &Subject) -> Self {
        let member = match of {
            Subject::Member { member, .. } => Some(member.clone()),
            _ => None,
        };
        let Some(resource) = resource else { return Self { resources: None, member } };
        let mut found = BTreeSet::from([resource.clone()]);
        let mut open = vec![resource.clone()];
        while let Some(ResourceRef { kind, name }) = open.pop() {
            let references = config.resource(kind, &name).map(|it| it.references());
            for reference in references.unwrap_or_default() {
                // The pools and policies of a site's virtual server play no part in the site.
                let is_host = kind == Kind::Site && reference.target.kind == Kind::VirtualServer;
                if is_host {
                    found.extend(groups_of(config, &reference.target.name));
                }
                if found.insert(reference.target.clone()) && !is_host {
                    open.push(reference.target);
                }
            }
        }
        if resource.kind == Kind::VirtualServer {
            found.extend(groups_of(config, &resource.name));
        }
        Self { resources: Some(found), member }
    }

    /// Returns the names of the related pools.
    pub(super) fn pools(&self) -> Vec<String> {
        let resources = self.resources.iter().flatten();
        resources.filter(|it| it.kind == Kind::Pool).map(|it| it.name.clone()).collect()
    }

    /// Returns the marks within `grid`, oldest first. `seen` holds the marks that the nodes reported.
    pub(super) fn marks(
        &self,
        scope: &Scope,
        config: &Config,
        (view, history): (&View, &History),
        grid: &Grid,
        mut seen: Vec<Mark>,
    ) -> Vec<Mark> {
        let is_shown =
            |kind: Kind, name: &str| self.has(kind, name) && scope::sees(scope, config, kind, name);
        seen.retain(|mark| match &mark.body {
            MarkBody::Config { .. } => false,
            MarkBody::Ha { group, .. } => is_shown(Kind::TrafficGroup, group),
            MarkBody::Health { pool, member, .. } => {
                let resource = ResourceRef { kind: Kind::Pool, name: pool.clone() };
                is_shown(Kind::Pool, pool)
                    && mark.at_ms >= view.sees_since_ms(&resource, history)
                    && self.member.as_ref().is_none_or(|it| it == member)
            }
        });
        let changes = view.records().filter(|it| grid.place(it.at_ms / 1_000).is_some());
        let mut changes: Vec<_> = changes.filter_map(|it| of_change(it, is_shown)).collect();
        if !scope.is_unlimited() {
            // A note may mention other teams' resources.
            changes.iter_mut().for_each(Mark::forget_note);
        }
        seen.extend(changes);
        seen.sort_by_key(|mark| mark.at_ms);
        // A node can report a mark twice if it wrote the mark to disk during the query.
        seen.dedup();
        seen.split_off(seen.len().saturating_sub(MARK_MAX_COUNT))
    }

    fn has(&self, kind: Kind, name: &str) -> bool {
        let Some(resources) = &self.resources else { return kind.is_declarable() };
        resources.contains(&ResourceRef { kind, name: name.to_owned() })
    }
}

/// Returns the traffic groups that contain an address of the virtual server.
fn groups_of(config: &Config, name: &str) -> Vec<ResourceRef> {
    let Some(server) = config.virtual_servers.get(name) else { return Vec::new() };
    let addresses = &server.spec.addresses;
    let groups = config.traffic_groups.iter().filter(|group| {
        addresses.iter().any(|ip| ip.is_unspecified() || group.spec.has_address(*ip))
    });
    let reference = |name: &String| ResourceRef { kind: Kind::TrafficGroup, name: name.clone() };
    groups.map(|group| reference(&group.name)).collect()
}

/// Returns the mark for a change, or `None` if it affects no resource that is shown.
fn of_change(record: &Record, is_shown: impl Fn(Kind, &str) -> bool) -> Option<Mark> {
    let changed = record.changed.iter().map(|changed| &changed.resource);
    let changed = changed.filter(|it| is_shown(it.kind, &it.name)).take(NAMED_MAX_COUNT);
    let changed: Vec<_> = changed.cloned().collect();
    if changed.is_empty() {
        return None;
    }
    let (index, actor, note) = (record.index, record.origin.actor.clone(), record.note.clone());
    let body = MarkBody::Config { index, actor, note, changed };
    Some(Mark { at_ms: record.at_ms, body, diagnostic: None })
}
