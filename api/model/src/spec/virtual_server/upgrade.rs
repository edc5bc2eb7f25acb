//! Which protocols a client may change to (RFC 9110 §7.8).
//!
//! Invariant: HTTP itself is never among them: what looks like a request behind such a change would
//! reach a member unseen.

use std::collections::BTreeSet;

use crate::base::validate::FieldErrors;
use crate::message;

/// Most protocols of a virtual server.
pub(super) const UPGRADE_MAX_COUNT: usize = 8;

pub(super) fn default_upgrades() -> Vec<String> {
    vec!["websocket".to_owned()]
}

pub(super) fn validate(errors: &mut FieldErrors, upgrades: &[String]) {
    let mut seen = BTreeSet::new();
    errors.within("upgrades", |errors| {
        for (i, upgrade) in upgrades.iter().enumerate() {
            // RFC 9110 §7.8: a name, perhaps with a version.
            let is_name = (1..=64).contains(&upgrade.len())
                && upgrade.split('/').count() <= 2
                && upgrade.split('/').all(|part| !part.is_empty() && super::is_token(part));
            errors.require(is_name, i, "invalid_protocol", || {
                message!(
                    "virtual_server.invalid_upgrade",
                    "must be a protocol name, optionally followed by '/' and a version"
                )
            });
            let name = upgrade.to_ascii_lowercase();
            let is_http =
                ["http", "h2", "h2c", "tls"].contains(&name.split('/').next().unwrap_or(""));
            errors.require(!is_http, i, "not_allowed", || {
                message!(
                    "virtual_server.upgrade_not_allowed",
                    "is not allowed, because requests after this upgrade would bypass the \
                     virtual server's HTTP processing"
                )
            });
            errors.require(seen.insert(name), i, "duplicate", || {
                message!("field.duplicate", "is a duplicate of an earlier entry")
            });
        }
    });
}
