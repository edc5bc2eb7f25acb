//! Refuses a write of a released client that would lose settings which its view hides.
//!
//! Such a client may still send those settings as JSON, from a file. That loses nothing, and is allowed.

use axum::http::Method;
use ballast_model::diff::{FieldDiff, diff};
use ballast_model::{AnyResource, Config, Edit, Message, message};
use serde_json::Value;

use super::{Release, too_old};
use crate::base::failure::Answer;
use crate::base::schema::schema_of;
use crate::context::call::Call;

const SPEC: &str = "/spec";
/// Most settings that an error names.
const NAMED_MAX_COUNT: usize = 10;

/// Checks `edits`, which lead from `before` to `after`, if `call` comes from a released client.
pub(crate) fn check_write(
    call: &Call,
    edits: &[Edit],
    before: &Config,
    after: &Config,
) -> Answer<()> {
    let Some(release) = Release::of(&call.headers) else { return Ok(()) };
    // Deletions, rollbacks and restores name what they do; they send back nothing that was read.
    let route = &call.route;
    if !(matches!(route.method, Method::PUT | Method::PATCH) || route.id == "apply") {
        return Ok(());
    }
    for edit in edits {
        let Some(stored) = before.resource(edit.kind, &edit.name) else { continue };
        let lost = match after.resource(edit.kind, &edit.name) {
            Some(written) => lost(release, &stored, &written),
            // Pruned: a mistake if the client's export could not have had it.
            None => whole(release, &stored),
        };
        if !lost.is_empty() {
            let (resource, version, lost) = (edit.resource(), release.version, lost.join(", "));
            return Err(too_old(message!(
                "api.client_drops_settings",
                "{resource} would lose settings that client version {version} does not support \
                 ({lost}); upgrade the client",
                resource = Message::from(&resource),
                version,
                lost
            )));
        }
    }
    Ok(())
}

/// The pointers of the hidden settings that `stored` has and `written` lacks.
fn lost(release: &Release, stored: &AnyResource, written: &AnyResource) -> Vec<String> {
    // List elements may have moved.
    let identity = |field: &FieldDiff| {
        let path = field.pointer.split('/').filter(|segment| segment.parse::<usize>().is_err());
        (path.collect::<Vec<_>>().join("/"), field.elements.clone())
    };
    let mut kept: Vec<_> = hidden(release, written).iter().map(identity).collect();
    let mut is_kept = |field: &FieldDiff| {
        let wanted = identity(field);
        kept.iter().position(|it| *it == wanted).map(|at| kept.swap_remove(at)).is_some()
    };
    let lost = hidden(release, stored).into_iter().filter(|field| !is_kept(field));
    lost.map(|field| field.pointer).take(NAMED_MAX_COUNT).collect()
}

/// The pointer of the whole spec, where the release can't see the resource at all.
fn whole(release: &Release, stored: &AnyResource) -> Vec<String> {
    let hidden = hidden(release, stored).into_iter().map(|field| field.pointer);
    hidden.filter(|pointer| pointer == SPEC).collect()
}

/// What the release's view of `resource` lacks.
fn hidden(release: &Release, resource: &AnyResource) -> Vec<FieldDiff> {
    let mut whole = serde_json::to_value(resource.redacted()).unwrap_or_default();
    let reference = schema_of("Resource", resource.kind());
    let name = reference["$ref"].as_str().and_then(|path| path.rsplit('/').next());
    let view = name.and_then(|name| release.schemas.view(name, &whole));
    let view = view.map_or(Value::Null, |mut view| view["spec"].take());
    let mut fields = diff(&view, &whole["spec"].take());
    fields.retain(|field| field.after.is_some());
    fields.iter_mut().for_each(|field| field.pointer.insert_str(0, SPEC));
    fields
}
