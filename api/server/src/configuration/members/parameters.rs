//! The query parameters of the routes that change one member, and their text in the OpenAPI document.

use ballast_model::limits::POOL_MEMBER_MAX_COUNT;
use serde_json::json;

use crate::context::route::ParameterText;

/// For `PUT`, `PATCH` and `DELETE`.
pub(crate) const CHANGE: &[&str] =
    &["confirm_within_ms", "dry_run", "force", "min_healthy", "note", "wait", "wait_timeout_ms"];
/// For `disable`, `drain` and `force-offline`.
pub(crate) const TAKE_OUT: &[&str] =
    &["dry_run", "force", "min_healthy", "note", "wait", "wait_timeout_ms"];

pub(crate) fn of_change(name: &str) -> Option<ParameterText> {
    match name {
        "force" => Some((
            json!({ "type": "boolean", "default": false }),
            "Take the member out of service even if too few healthy members would remain",
        )),
        "min_healthy" => Some((
            json!({ "type": "integer", "minimum": 0, "maximum": POOL_MEMBER_MAX_COUNT }),
            "Fail with 409 too_few_healthy_members if the change takes a member out of service \
             and leaves fewer healthy members than this. Default: 1 for a drain in a pool that a \
             virtual server uses, otherwise 0",
        )),
        _ => None,
    }
}

pub(crate) fn of_take_out(name: &str) -> Option<ParameterText> {
    match name {
        "wait" => Some((
            json!({ "type": "string", "enum": ["applied", "idle"] }),
            "applied: respond once every live node has applied the change; nodes that have not \
             are listed in X-Ballast-Not-Applied. idle: also wait until nothing is in flight to \
             the member, or fail with 424 member_not_idle. Fails with 409 member_changed if the \
             member's state changes during the wait",
        )),
        _ => of_change(name),
    }
}

pub(crate) fn of_enable(name: &str) -> Option<ParameterText> {
    (name == "wait").then(|| {
        (
            json!({ "type": "string", "enum": ["applied", "healthy"] }),
            "applied: respond once every live node has applied the change and checked the member, \
             whatever the result. healthy: wait until new health checks pass on every live node, \
             or fail with 424 member_not_healthy and their result. Fails with 409 member_changed \
             if the member's state changes during the wait",
        )
    })
}
