//! Additions since the first release that are not a field or a variant. Those declare their log format with `since`.

use serde_json::Value;

use super::rules;
use crate::base::kind::Kind;
use crate::base::log_format::{self, MESH_UPKEEP, OPERATIONS, PROTOCOL_SETTINGS};
use crate::spec::mesh_service::SITE_CALLER;

/// The kinds and the wider bounds that were added after the first release. See also
/// [`added_fields`](super::added_fields).
pub const ADDED: &[Added] = &{
    let mut all = [SETTINGS[0]; KINDS.len() + SETTINGS.len()];
    let (kinds, settings) = all.split_at_mut(KINDS.len());
    kinds.copy_from_slice(KINDS);
    settings.copy_from_slice(SETTINGS);
    all
};

macro_rules! added_kinds {
    ($( $(#[$doc:meta])* $Variant:ident $path:tt {
        names: $names:tt, $(since: $since:ident,)? $(declared: $declared:tt,)?
    } )*) => {
        &[$($( Added { since: log_format::$since, kind: Kind::$Variant, pointer: "/spec", is_used: |_| true }, )?)*]
    };
}
const KINDS: &[Added] = for_each_kind!(added_kinds);

/// Wider bounds, and the rule settings that [`rules`] translates for an old process.
const SETTINGS: &[Added] = &[
    Added {
        since: PROTOCOL_SETTINGS,
        kind: Kind::VirtualServer,
        pointer: "/spec/udp/responses",
        is_used: |responses| *responses == 0,
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Pool,
        pointer: "/spec/retry/statuses",
        is_used: |statuses| {
            statuses.as_array().into_iter().flatten().filter_map(Value::as_u64).any(|it| it < 500)
        },
    },
    Added {
        since: OPERATIONS,
        kind: Kind::Policy,
        pointer: "/spec/rules",
        is_used: |list| list.as_array().into_iter().flatten().any(rules::uses_rewriting),
    },
    Added {
        since: OPERATIONS,
        kind: Kind::VirtualServer,
        pointer: "/spec/pool",
        is_used: |pool| pool == "",
    },
    Added {
        since: MESH_UPKEEP,
        kind: Kind::MeshService,
        pointer: "/spec/allow",
        is_used: |rules| {
            let lists =
                rules.as_array().into_iter().flatten().filter_map(|it| it["from"].as_array());
            lists.flatten().filter_map(Value::as_str).any(|it| it.starts_with(SITE_CALLER))
        },
    },
];

/// Something that older nodes don't know.
#[derive(Clone, Copy, Debug)]
pub struct Added {
    /// The first format that has it.
    pub since: u32,
    /// The kind of resource that has it.
    pub kind: Kind,
    /// Where it stands in the resource's document, or the list that it stands in (RFC 6901).
    pub pointer: &'static str,
    /// Whether what stands there makes use of it.
    pub is_used: fn(&Value) -> bool,
}
