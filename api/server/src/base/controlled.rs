//! Resources that a controller owns. They change with every pod, so a file or a backup has an outdated copy.
//!
//! Invariant: operations on the whole configuration leave them alone, unless the caller selects them.

use ballast_model::plan::{Plan, PlanAction, Warning};
use ballast_model::{AnyDraft, Config, Kind, message};

/// The label that names a resource's controller.
pub const LABEL: &str = "ballast.lb/controller";

fn owner(config: &Config, kind: Kind, name: &str) -> Option<String> {
    config.resource(kind, name)?.labels().get(LABEL).cloned()
}

/// The warning for an edit of such a resource.
pub(crate) fn overwritten(config: &Config, kind: Kind, name: &str) -> Option<Warning> {
    let message = message!(
        "warning.managed_by_controller",
        "the controller {controller} manages it, and will overwrite this change; make the change in Kubernetes",
        controller = owner(config, kind, name)?
    );
    Some(Warning::about("managed_by_controller", kind, name, message))
}

/// Removes their deletions from a plan.
pub(crate) fn spare(config: &Config, plan: &mut Plan) {
    plan.items.retain(|it| {
        it.action != PlanAction::Delete
            || owner(config, it.resource.kind, &it.resource.name).is_none()
    });
}

/// Whether a restore should skip `draft`. A new cluster gets everything, and so keeps the assigned addresses. Missing pools
/// and certificates are always restored, because other resources in the backup can refer to them.
pub(crate) fn is_outdated(config: &Config, draft: &AnyDraft) -> bool {
    let Some(controller) = draft.labels().get(LABEL) else { return false };
    match draft.kind() {
        Kind::VirtualServer => {
            config.virtual_servers.iter().any(|it| it.labels.get(LABEL) == Some(controller))
        }
        kind => owner(config, kind, draft.name()).is_some(),
    }
}
