//! Refuses keys that `ballastctl` would take for references to variables or files if it applied an export.

use ballast_model::json::references;
use ballast_model::{AnyDraft, Config, FieldErrors, ResourceRef, message};

/// Reports such keys in `draft`, except those that an earlier version has stored.
pub(super) fn check(config: &Config, draft: &AnyDraft, errors: &mut FieldErrors) {
    let found = pointers(draft);
    if found.is_empty() {
        return;
    }
    let stored = config.resource(draft.kind(), draft.name()).map(|it| pointers(&it.to_draft()));
    let stored = stored.unwrap_or_default();
    errors.of(ResourceRef { kind: draft.kind(), name: draft.name().to_owned() }, |errors| {
        for pointer in found.difference(&stored) {
            errors.at(pointer, "invalid_name", || {
                message!(
                    "api.reserved_key",
                    "is reserved for references in configuration files; use another key, or in YAML the tag !env or \
                     !file"
                )
            });
        }
    });
}

fn pointers(draft: &AnyDraft) -> std::collections::BTreeSet<String> {
    let text = serde_json::to_string(draft).ok().filter(|text| references::may_occur(text));
    let document: Option<serde_json::Value> =
        text.and_then(|text| serde_json::from_str(&text).ok());
    document.iter().flat_map(|it| references::pointers(&it["draft"])).collect()
}
