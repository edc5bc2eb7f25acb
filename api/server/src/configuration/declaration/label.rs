//! Keeps an apply with `label` within that label.
//!
//! Invariant: such an apply never takes a resource from another value of the label, and creates nothing that a later
//! run could not prune without a warning.

use ballast_model::plan::Warning;
use ballast_model::{AnyDraft, Config, FieldErrors, Message, ResourceRef, message};

/// Gives the label to the drafts that lack it, and returns warnings about those that stay outside it. `config` is
/// what the caller may see.
pub(super) fn confine(
    (key, value): &(String, String),
    config: &Config,
    drafts: &mut [AnyDraft],
    errors: &mut FieldErrors,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for draft in drafts {
        let resource = ResourceRef { kind: draft.kind(), name: draft.name().to_owned() };
        let existing = config.resource(resource.kind, &resource.name);
        let stored = existing.as_ref().and_then(|existing| existing.labels().get(key));
        let declared = draft.labels().get(key).cloned();
        match (stored, declared) {
            (Some(other), declared) if other != value && declared.as_ref() != Some(other) => {
                errors.of(resource, |errors| {
                    errors.at("/labels", "label_conflict", || {
                        message!(
                            "api.label_conflict",
                            "would replace a resource labeled {key}={other}; to take it over, \
                             apply without the label option",
                            key,
                            other
                        )
                    });
                });
            }
            (_, Some(declared)) if declared == *value => {}
            // One that exists without the label may be shared, and is not adopted unasked.
            (stored, None) if stored.is_some() || existing.is_none() => {
                draft.labels_mut().insert(key.clone(), value.clone());
            }
            _ => {
                let message = message!(
                    "warning.outside_label",
                    "{resource} does not have the label {key}={value}, so pruning by that label \
                     never deletes it",
                    resource = Message::from(&resource),
                    key,
                    value
                );
                warnings.push(Warning::new(
                    "outside_label",
                    resource.kind,
                    &resource.name,
                    message,
                ));
            }
        }
    }
    warnings
}
