//! The incident actions that are in effect, and how they set the fields of their resources.
//!
//! Invariant: every record's resource exists and has the field as the record says. An edit that sets the field to
//! something else drops the record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::table::Stamp;
use super::{AnyDraft, AnyResource, Config};
use crate::base::kind::Kind;
use crate::base::limits::{INCIDENT_ACTION_MAX_COUNT, REGION_CIDR_MAX_COUNT};
use crate::base::resource::ResourceRef;
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::incident::{ActionChange, ActionType, IncidentAction};
use crate::spec::node::Availability;
use crate::spec::policy::{Cidr, TemporaryNetwork};
use crate::spec::pool::adaptive::AdaptiveSettings;
use crate::spec::pool::persistence_table::PersistenceTableSettings;
use crate::spec::pool::{Algorithm, PoolSpec};
use crate::spec::virtual_server::ConnectionAction;

/// A resource has one action at most, and a region has one for each network.
type Slot = (ResourceRef, Option<Cidr>);

/// The records of the actions that operators started. Cloning is cheap.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<Arc<IncidentAction>>", into = "Vec<Arc<IncidentAction>>")]
pub struct IncidentActions(Arc<BTreeMap<Slot, Arc<IncidentAction>>>);

impl IncidentActions {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All of them, by resource.
    pub fn iter(&self) -> impl Iterator<Item = &IncidentAction> {
        self.0.values().map(AsRef::as_ref)
    }

    /// Those of one resource.
    pub fn on(&self, kind: Kind, name: &str) -> impl Iterator<Item = &IncidentAction> {
        let first = (ResourceRef { kind, name: name.to_owned() }, None);
        let rest = self.0.range(first..).map(|(_, action)| &**action);
        rest.take_while(move |it| it.resource.kind == kind && it.resource.name == name)
    }

    /// The action on a resource, or the block of `network` in a region.
    pub fn get(&self, resource: &ResourceRef, network: Option<Cidr>) -> Option<&IncidentAction> {
        self.0.get(&(resource.clone(), network)).map(AsRef::as_ref)
    }

    /// The actions that need an edit to end at their deadline. A block's network expires automatically.
    pub fn timed(&self) -> impl Iterator<Item = &IncidentAction> {
        self.iter().filter(|it| it.until_ms.is_some() && it.action != ActionType::Block)
    }
}

impl From<Vec<Arc<IncidentAction>>> for IncidentActions {
    fn from(actions: Vec<Arc<IncidentAction>>) -> Self {
        let slots = actions.into_iter().map(|it| ((it.resource.clone(), it.network), it));
        Self(Arc::new(slots.collect()))
    }
}

impl From<IncidentActions> for Vec<Arc<IncidentAction>> {
    fn from(actions: IncidentActions) -> Self {
        actions.0.values().cloned().collect()
    }
}

impl AnyDraft {
    /// Sets the field as `change` says.
    pub fn apply_action(&mut self, change: &ActionChange) {
        match change {
            ActionChange::Start(action) => self.set_field(action.network, Some(action)),
            ActionChange::End { network } => self.set_field(*network, None),
        }
    }

    /// Carries over the incident actions in `config`, unless the document that this was read from gave their field. The
    /// result is right only for the resource's revision in `config`.
    pub fn keep_actions(&mut self, config: &Config) {
        if !self.gives_action_field() {
            self.impose_actions(config);
        }
        // `forget-clients` has no end, so it needs no record.
        if let Self::Pool(draft) = self
            && let Some(at_ms) = config.pools.get(&draft.name).and_then(|it| forgotten_ms(&it.spec))
        {
            let table = draft.spec.persistence_table.get_or_insert_default();
            table.forgotten_until_ms.get_or_insert(at_ms);
        }
    }

    pub(crate) fn impose_actions(&mut self, config: &Config) {
        if config.actions.is_empty() {
            return;
        }
        let Self::Region(draft) = self else {
            let name = self.name().to_owned();
            if let Some(action) = config.actions.on(self.kind(), &name).next() {
                self.set_field(None, Some(action));
            }
            return;
        };
        // In the order of the stored list, so that an unchanged file is no change.
        let Some(stored) = config.regions.get(&draft.name) else { return };
        let blocks = config.actions.on(Kind::Region, &stored.name).filter_map(|it| it.network);
        let blocks: BTreeSet<_> = blocks.collect();
        let is_block = |it: &TemporaryNetwork| blocks.contains(&it.cidr);
        draft.spec.temporary.retain(|it| !is_block(it));
        draft.spec.temporary.extend(stored.spec.temporary.iter().copied().filter(is_block));
    }

    /// Leaves what is declared: resets what the actions in `config` have set.
    fn remove_actions(&mut self, config: &Config) {
        let name = self.name().to_owned();
        let networks: BTreeSet<_> =
            config.actions.on(self.kind(), &name).map(|it| it.network).collect();
        match self {
            _ if networks.is_empty() => {}
            Self::Region(draft) => {
                draft.spec.temporary.retain(|it| !networks.contains(&Some(it.cidr)));
            }
            _ => self.set_field(None, None),
        }
    }

    fn set_field(&mut self, network: Option<Cidr>, action: Option<&IncidentAction>) {
        match self {
            Self::GlobalSite(draft) => draft.spec.drained = action.is_some(),
            Self::Node(draft) => {
                draft.spec.availability = match action.map(|it| it.action) {
                    None => Availability::Available,
                    Some(ActionType::Offline) => Availability::Offline,
                    Some(_) => Availability::Maintenance,
                };
            }
            Self::Notifier(draft) => draft.spec.silenced = action.is_some(),
            Self::Pool(draft) => {
                let frozen = action.is_some() && draft.spec.algorithm == Algorithm::Adaptive;
                let present = draft.spec.adaptive.unwrap_or_default();
                if present.frozen != frozen {
                    let settings = AdaptiveSettings { frozen, ..present };
                    draft.spec.adaptive =
                        Some(settings).filter(|it| *it != AdaptiveSettings::default());
                }
            }
            Self::Region(draft) => match (network, action.and_then(|it| it.until_ms)) {
                (Some(cidr), Some(until_ms)) => draft.spec.add(cidr, Some(until_ms)),
                _ => draft.spec.temporary.retain(|it| Some(it.cidr) != network),
            },
            Self::Site(draft) => {
                draft.spec.maintenance =
                    action.map(|it| it.maintenance.clone().unwrap_or_default());
            }
            _ => {}
        }
    }
}

impl AnyResource {
    /// The actions that its field shows, whether an operator or its configuration set it. They have no author.
    fn shown_actions(&self) -> Vec<IncidentAction> {
        let of_type = |action| {
            let resource = ResourceRef { kind: self.kind(), name: self.name().to_owned() };
            IncidentAction::new(action, resource)
        };
        let action = match self {
            Self::GlobalSite(it) => it.spec.drained.then(|| of_type(ActionType::Drain)),
            Self::Node(it) => match it.spec.availability {
                Availability::Available => None,
                Availability::Maintenance => Some(of_type(ActionType::Maintenance)),
                Availability::Offline => Some(of_type(ActionType::Offline)),
            },
            Self::Notifier(it) => it.spec.silenced.then(|| of_type(ActionType::Silence)),
            Self::Pool(it) => {
                it.spec.adaptive.filter(|it| it.frozen).map(|_| of_type(ActionType::Freeze))
            }
            Self::Region(it) => {
                let blocks = it.spec.temporary.iter().map(|it| IncidentAction {
                    network: Some(it.cidr),
                    until_ms: Some(it.until_ms),
                    ..of_type(ActionType::Block)
                });
                return blocks.collect();
            }
            Self::Site(it) => it.spec.maintenance.as_ref().map(|maintenance| IncidentAction {
                maintenance: Some(maintenance.clone()),
                ..of_type(ActionType::Maintenance)
            }),
            _ => None,
        };
        action.into_iter().collect()
    }
}

impl Config {
    /// The actions in effect at `now_ms`, including those that a resource's configuration sets. Blocks come last.
    pub fn actions_in_effect(&self, now_ms: u64) -> Vec<IncidentAction> {
        use Kind::{GlobalSite, Node, Notifier, Pool, Region, Site};
        let kinds = [Node, GlobalSite, Site, Pool, Notifier, Region].into_iter();
        let shown = kinds.flat_map(|kind| self.resources(kind)).flat_map(|it| it.shown_actions());
        let with_author =
            shown.map(|it| self.actions.get(&it.resource, it.network).cloned().unwrap_or(it));
        with_author.filter(|it| !it.is_over(now_ms)).collect()
    }

    /// A resource as it is declared, without what incident actions have set.
    pub fn declared(&self, resource: &AnyResource) -> AnyDraft {
        let mut draft = resource.to_draft();
        draft.remove_actions(self);
        draft
    }

    /// The same for the whole configuration, and without the time of `forget-clients`. For showing, not for applying.
    #[must_use]
    pub fn without_actions(&self) -> Self {
        let mut declared = self.clone();
        let resources: BTreeSet<_> = self.actions.iter().map(|it| &it.resource).collect();
        for resource in resources.into_iter().filter_map(|it| self.resource(it.kind, &it.name)) {
            declared.put(self.declared(&resource), same_stamp(&resource));
        }
        for pool in self.pools.iter().filter(|it| forgotten_ms(&it.spec).is_some()) {
            declared.pools.rewrite(&pool.name, |pool| {
                let table = pool.persistence_table.take().unwrap_or_default();
                let table = PersistenceTableSettings { forgotten_until_ms: None, ..table };
                pool.persistence_table =
                    Some(table).filter(|it| *it != PersistenceTableSettings::default());
            });
        }
        declared
    }

    /// The recorded actions that would not survive writing `draft`.
    pub(crate) fn actions_ended_by(&self, draft: &AnyDraft) -> Vec<IncidentAction> {
        let present: Vec<_> = self.actions.on(draft.kind(), draft.name()).collect();
        if present.is_empty() {
            return Vec::new();
        }
        let mut next = self.clone();
        next.put(draft.clone(), Stamp { index: 0, at_ms: 0, uid: "" });
        let is_ended = |it: &&IncidentAction| next.actions.get(&it.resource, it.network).is_none();
        present.into_iter().filter(is_ended).cloned().collect()
    }

    /// Whether a network in this region can only lose access, because nothing but deny lists uses the region.
    pub fn only_denies(&self, region: &str) -> bool {
        let mut only_denies = true;
        self.visit_references(|kind, name, reference| {
            if reference.target.kind != Kind::Region || reference.target.name != region {
                return;
            }
            let rest = reference.pointer.strip_prefix("/spec/connection_rules/");
            let index = rest.and_then(|rest| rest.split('/').next()?.parse::<usize>().ok());
            let server = self.virtual_servers.get(name).filter(|_| kind == Kind::VirtualServer);
            let rule = server.zip(index).and_then(|(it, at)| it.spec.connection_rules.get(at));
            only_denies &= reference.pointer.contains("/deny_regions/")
                || rule.is_some_and(|it| it.action != ConnectionAction::Allow);
        });
        only_denies
    }

    /// Starts or ends an action. The resource gets the revision in `stamp` unless nothing changes.
    pub(super) fn set_action(
        &mut self,
        target: &ResourceRef,
        change: &ActionChange,
        stamp: Stamp<'_>,
    ) -> Result<(), Rejection> {
        let Some(resource) = self.resource(target.kind, &target.name) else {
            return Err(Rejection::NotFound { resource: target.clone() });
        };
        if let ActionChange::Start(action) = change {
            match self.actions.get(target, action.network) {
                Some(present) if present.is_repeated_by(action) => return Ok(()),
                Some(_) => {}
                None => self.check_room_for_action(&resource)?,
            }
        }
        let mut draft = resource.to_draft();
        draft.apply_action(change);
        self.put(draft, stamp);
        if let ActionChange::Start(action) = change {
            // A network that is listed permanently needs no block, and a pool with another algorithm learns nothing.
            let shown = self.resource(target.kind, &target.name).map(|it| it.shown_actions());
            if shown.into_iter().flatten().any(|it| it.network == action.network) {
                let slot = (target.clone(), action.network);
                Arc::make_mut(&mut self.actions.0).insert(slot, Arc::new((**action).clone()));
                self.touch(target.kind, &target.name, stamp);
            }
        }
        Ok(())
    }

    /// Shows a change that is not in the log. The resource keeps its revision.
    pub(crate) fn overlay_action(&mut self, target: &ResourceRef, change: &ActionChange) {
        if let Some(resource) = self.resource(target.kind, &target.name) {
            // A change that is over a limit has no effect, and its merge is rejected too.
            let _over_limit = self.set_action(target, change, same_stamp(&resource));
        }
    }

    /// Shows the actions whose deadline has passed as ended, before the log says so.
    pub fn overlay_deadlines(&mut self, now_ms: u64) {
        let actions = self.actions.clone();
        for action in actions.timed().filter(|it| it.is_over(now_ms)) {
            self.overlay_action(&action.resource, &ActionChange::End { network: None });
        }
    }

    /// Drops the records that a resource no longer matches, or all of them if it is gone.
    pub(super) fn prune_actions(&mut self, kind: Kind, name: &str) {
        if self.actions.is_empty() || self.actions.on(kind, name).next().is_none() {
            return;
        }
        let shown = self.resource(kind, name).map(|it| it.shown_actions()).unwrap_or_default();
        let shown: BTreeMap<_, _> = shown.into_iter().map(|it| (it.network, it)).collect();
        let holds = |record: &IncidentAction| {
            shown.get(&record.network).is_some_and(|it| {
                (it.action, &it.maintenance) == (record.action, &record.maintenance)
                    && (it.action != ActionType::Block || it.until_ms == record.until_ms)
            })
        };
        let stale = self.actions.on(kind, name).filter(|it| !holds(it));
        let stale: Vec<Slot> = stale.map(|it| (it.resource.clone(), it.network)).collect();
        for slot in stale {
            Arc::make_mut(&mut self.actions.0).remove(&slot);
        }
    }

    fn check_room_for_action(&self, resource: &AnyResource) -> Result<(), Rejection> {
        if self.actions.0.len() >= INCIDENT_ACTION_MAX_COUNT {
            let what = message!("rejection.limit_actions", "incident actions");
            return Err(Rejection::too_many(what, INCIDENT_ACTION_MAX_COUNT));
        }
        match resource {
            AnyResource::Region(it) if it.spec.temporary.len() >= REGION_CIDR_MAX_COUNT => {
                let what = message!("rejection.limit_temporary", "temporary networks in a region");
                Err(Rejection::too_many(what, REGION_CIDR_MAX_COUNT))
            }
            _ => Ok(()),
        }
    }
}

fn forgotten_ms(pool: &PoolSpec) -> Option<u64> {
    pool.persistence_table.as_ref()?.forgotten_until_ms
}

fn same_stamp(resource: &AnyResource) -> Stamp<'_> {
    Stamp { index: resource.revision(), at_ms: resource.updated_at_ms(), uid: resource.uid() }
}

#[cfg(test)]
mod tests;
