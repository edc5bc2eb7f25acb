//! Resources that a controller owns. They change with every pod, so a file or a backup has an outdated copy.
//!
//! Invariant: operations on the whole configuration leave them alone, unless the caller selects them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ballast_model::plan::{Plan, PlanAction, Warning};
use ballast_model::spec::discovery_source;
use ballast_model::spec::site::certificate_name;
use ballast_model::{
    AnyDraft, Config, Edit, EditAction, Kind, Message, ResourceRef, Spec, message,
};

use crate::base::failure::{Answer, Failure};

/// The label that names a resource's controller.
pub const LABEL: &str = "ballast.lb/controller";
/// Marks a site from labels that was disabled because its domains are not allowed. It is enabled again when they are.
pub const SUSPENDED: &str = "ballast.lb/suspended";

fn owner(config: &Config, kind: Kind, name: &str) -> Option<String> {
    config.resource(kind, name)?.labels().get(LABEL).cloned()
}

/// The warning for an edit of such a resource.
pub(crate) fn overwritten(config: &Config, kind: Kind, name: &str) -> Option<Warning> {
    let controller = owner(config, kind, name)?;
    let message = match controller == discovery_source::CONTROLLER {
        true => message!(
            "warning.managed_by_labels",
            "container labels created it, so its domains, virtual servers, acme and services are managed for you; other \
             changes are kept"
        ),
        false => message!(
            "warning.managed_by_controller",
            "the controller {controller} manages it, and will overwrite this change; make the change in Kubernetes",
            controller
        ),
    };
    Some(Warning::about("managed_by_controller", kind, name, message))
}

/// Refuses to replace a resource with a document that omits its controller's label, because the controller could then no
/// longer update it.
pub(crate) fn check_label_kept(before: &Config, edits: &[Edit]) -> Answer<()> {
    for edit in edits {
        if let EditAction::Put { draft, .. } = &edit.action
            && !draft.labels().contains_key(LABEL)
            && let Some(controller) = owner(before, edit.kind, &edit.name)
        {
            let detail = message!(
                "api.controller_label_removed",
                "{resource} would lose the label {label}={controller}, and its controller could no longer update it; \
                 keep the label, or remove it with a PATCH to take the resource over",
                resource = Message::from(&edit.resource()),
                label = LABEL,
                controller
            );
            return Err(Failure::new(409, "not_able", "Managed by a controller", detail));
        }
    }
    Ok(())
}

/// The configuration for an export. It keeps the sites from labels that someone has edited, with their pools, because the
/// labels would create them again without their protections.
pub(crate) fn exported(config: &Config) -> Config {
    let mut exported = config.filtered(|_, labels| !labels.contains_key(LABEL));
    let from_labels = config
        .sites
        .iter()
        .filter(|it| it.labels.get(LABEL).is_some_and(|it| it == discovery_source::CONTROLLER));
    for site in from_labels.filter(|it| discovery_source::is_edited(&it.name, &it.spec)) {
        exported.sites = exported.sites.with(Arc::clone(site));
        if let Some(pool) = config.pools.get(&site.name) {
            exported.pools = exported.pools.with(Arc::clone(pool));
        }
    }
    // A rollout can move a site to a pool from labels.
    let sites = exported.sites.iter().take_while(|_| !config.discovery_sources.is_empty());
    let used: Vec<_> = sites
        .flat_map(|it| it.spec.references())
        .filter(|it| it.target.kind == Kind::Pool)
        .collect();
    for pool in used.iter().filter_map(|it| config.pools.get(&it.target.name)) {
        if pool.labels.get(LABEL).is_some_and(|it| it == discovery_source::CONTROLLER) {
            exported.pools = exported.pools.with(Arc::clone(pool));
        }
    }
    exported
}

/// Removes their deletions from a plan.
pub(crate) fn spare(config: &Config, plan: &mut Plan) {
    plan.items.retain(|it| {
        it.action != PlanAction::Delete
            || owner(config, it.resource.kind, &it.resource.name).is_none()
    });
    remove_warnings_of_spared(plan);
}

/// Removes the warnings about deletions that were taken out of the plan.
pub(crate) fn remove_warnings_of_spared(plan: &mut Plan) {
    let mut warnings = plan.take_warnings();
    warnings.retain(|warning| {
        let subject = warning.resource.as_ref().filter(|_| warning.code == "incident_action_ended");
        subject.is_none_or(|subject| {
            let mut named = plan.items.iter().filter(|it| it.resource.name == subject.name);
            named.any(|it| Some(it.resource.kind) == Kind::from_noun(&subject.kind))
        })
    });
    plan.warn(warnings);
}

/// Removes from a rollback the deletions of what labels have created, unless it also deletes what that may depend on.
pub(crate) fn spare_label_sites(config: &Config, edits: &mut Vec<Edit>) {
    let is_deletion = |it: &Edit| matches!(it.action, EditAction::Delete);
    let settings = || config.discovery_sources.iter().flat_map(|it| &it.spec.sites);
    let is_needed = |edit: &Edit| match edit.kind {
        Kind::VirtualServer => settings().any(|it| it.virtual_servers.contains(&edit.name)),
        kind => matches!(kind, Kind::DiscoverySource | Kind::AcmeAccount),
    };
    if edits.iter().any(|it| is_deletion(it) && is_needed(it)) {
        return;
    }
    let is_created = |kind, name: &str| {
        owner(config, kind, name).is_some_and(|it| it == discovery_source::CONTROLLER)
    };
    let sites = config.sites.iter().filter(|it| is_created(Kind::Site, &it.name));
    let sites: Vec<_> = sites.collect();
    let certificates: BTreeSet<_> = sites.iter().map(|it| certificate_name(&it.name)).collect();
    // A site that the rollback leaves as it is keeps what it uses, such as the pool that it was rolled out to.
    let put: BTreeSet<_> = edits.iter().filter(|it| !is_deletion(it)).map(Edit::resource).collect();
    let mut open: Vec<_> =
        sites.iter().map(|it| ResourceRef { kind: Kind::Site, name: it.name.clone() }).collect();
    let (mut references, mut used) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
    config.visit_references(|kind, name, it| {
        references.entry(ResourceRef { kind, name: name.to_owned() }).or_default().push(it.target);
    });
    while let Some(resource) = open.pop() {
        if !put.contains(&resource) {
            open.extend(references.remove(&resource).unwrap_or_default());
        }
        used.insert(resource);
    }
    // A site from labels does not come back if another one has its domain now, as after a service was renamed.
    let is_revived = |edit: &Edit| {
        let EditAction::Put { draft, .. } = &edit.action else { return false };
        let AnyDraft::Site(site) = &**draft else { return false };
        let is_taken = |domain| sites.iter().any(|it| it.spec.domains.contains(domain));
        site.labels.get(LABEL).is_some_and(|it| it == discovery_source::CONTROLLER)
            && config.sites.get(&site.name).is_none()
            && !discovery_source::is_edited(&site.name, &site.spec)
            && site.spec.domains.iter().any(is_taken)
    };
    edits.retain(|it| !is_revived(it));
    edits.retain(|it| {
        !is_deletion(it)
            || !(is_created(it.kind, &it.name)
                || used.contains(&it.resource())
                || it.kind == Kind::Certificate && certificates.contains(&it.name))
    });
}

/// Whether a restore should skip `draft`. A new cluster gets everything, and so keeps the assigned addresses. Missing pools
/// and certificates are always restored, because other resources in the backup can refer to them.
pub(crate) fn is_outdated(config: &Config, draft: &AnyDraft) -> bool {
    let Some(controller) = draft.labels().get(LABEL) else { return false };
    match draft.kind() {
        // Users add protections to these, and the labels correct the rest.
        _ if controller == discovery_source::CONTROLLER => false,
        Kind::VirtualServer => {
            config.virtual_servers.iter().any(|it| it.labels.get(LABEL) == Some(controller))
        }
        kind => owner(config, kind, draft.name()).is_some(),
    }
}
