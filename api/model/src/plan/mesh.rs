//! Warnings about mesh services. They name each other without references, so that two can call each other.

use super::Warning;
use super::routing::merged;
use crate::config::{AnyDraft, Config, Kind};
use crate::message;
use crate::spec::mesh_service::{ANY_SERVICE, INGRESS};

pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let services = merged(&config.mesh_services, drafts, |it| match it {
        AnyDraft::MeshService(draft) => Some(draft),
        _ => None,
    });
    let mut warnings = Vec::new();
    for draft in drafts {
        let AnyDraft::MeshService(draft) = draft else { continue };
        let mut warn = |code, other: &str, message| {
            let warning = Warning::about(code, Kind::MeshService, &draft.name, message);
            warnings.push(match services.contains_key(other) {
                true => warning.naming(Kind::MeshService, other),
                false => warning,
            });
        };
        let callers = draft.spec.allow.iter().flat_map(|rule| &rule.from);
        let callers = callers.filter(|it| ![ANY_SERVICE, INGRESS].contains(&it.as_str()));
        let callees = draft.spec.calls.iter().map(|call| &call.service);
        for name in callers.chain(callees.clone()).filter(|it| !services.contains_key(it.as_str()))
        {
            let message = message!(
                "plan.mesh_service_unknown",
                "there is no mesh service named {name}",
                name
            );
            warn("mesh_service_unknown", name, message);
        }
        for name in
            callees.filter(|it| services.get(it.as_str()).is_some_and(|it| !it.admits(&draft.name)))
        {
            let message = message!(
                "plan.mesh_call_denied",
                "its calls to {name} will be denied, because no rule there allows them",
                name
            );
            warn("mesh_call_denied", name, message);
        }
        let was = config.mesh_services.get(&draft.name);
        for (name, caller) in services.iter().filter(|(name, _)| !draft.spec.admits(name)) {
            if was.is_some_and(|it| it.spec.admits(name))
                && caller.calls.iter().any(|it| it.service == draft.name)
            {
                let message = message!(
                    "plan.mesh_caller_denied",
                    "{name} calls it, and will be denied after this change",
                    name
                );
                warn("mesh_call_denied", name, message);
            }
        }
    }
    warnings
}
