//! Fast path for parsing large configuration files. It skips the intermediate JSON tree, which takes several times the
//! time and memory of the final result.
//!
//! Invariant: the result is the same as that of [`read_draft`]. Ambiguous or invalid input falls back to that function,
//! or to the parser for the whole document, which reports the location of each error.

use ballast_model::limits::EDIT_MAX_COUNT;
use ballast_model::{AnyDraft, Draft, GivenStates, Kind, PoolSpec, json};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::export::without_default_freeze;
use crate::context::call::read_draft;

const ADMIN_STATE: &str = "\"admin_state\"";

/// One resource list of a configuration file. `None` if the list is missing or `null`.
type List<'a> = Option<Vec<&'a RawValue>>;

macro_rules! lists {
    ($( $(#[$doc:meta])* $Variant:ident $spec:tt {
        names: [$field:ident, $($names:tt)*], $(since: $since:ident,)?
        $(declared: [$rank:literal, $description:literal],)?
    } )*) => {
        /// A struct, unlike a map, refuses a list that appears twice.
        #[derive(Default, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        struct Lists<'a> {
            $($( #[doc = $description] #[serde(borrow)] $field: List<'a>, )?)*
        }

        impl<'a> Lists<'a> {
            /// The lists that are present, in the order of [`Kind::DECLARED`].
            fn in_order(self) -> Vec<(Kind, Vec<&'a RawValue>)> {
                let mut lists = [$($( ($rank, Kind::$Variant, self.$field), )?)*];
                lists.sort_by_key(|(rank, ..)| *rank);
                lists.into_iter().filter_map(|(_, kind, list)| Some((kind, list?))).collect()
            }
        }
    };
}
ballast_model::for_each_kind!(lists);

/// Returns the resources of each kind in the file, or `None` if the file needs the slow path.
pub(super) fn read(text: &str) -> Option<Vec<(Kind, Vec<AnyDraft>)>> {
    // serde would also accept an array, and treat its elements as the struct's fields in order.
    if !text.trim_start().starts_with('{') {
        return None;
    }
    let named = serde_json::from_str::<Lists<'_>>(text).ok()?.in_order();
    if named.iter().map(|(_, list)| list.len()).sum::<usize>() > EDIT_MAX_COUNT {
        return None;
    }
    named
        .into_iter()
        .map(|(kind, list)| {
            // Drafts are large, so preallocate to avoid copying them as the vector grows.
            let mut drafts = Vec::with_capacity(list.len());
            for document in list {
                drafts.push(read_one(kind, document.get())?);
            }
            Some((kind, drafts))
        })
        .collect()
}

fn read_one(kind: Kind, document: &str) -> Option<AnyDraft> {
    let quickly = match kind {
        _ if !is_plain(document) => None,
        Kind::Pool => pool(document).map(AnyDraft::Pool),
        Kind::VirtualServer => typed(document).map(AnyDraft::VirtualServer),
        _ => None,
    };
    quickly
        .or_else(|| read_draft(kind, without_default_freeze(json::parse(document).ok()?), "").ok())
}

/// Whether deserializing directly gives the same result as the slow path. It may not if there is a `null`, which can
/// mean a default, or a duplicate label, where serde keeps the last value.
fn is_plain(document: &str) -> bool {
    !document.contains("null") && !document.contains("\"labels\"")
}

fn typed<T: DeserializeOwned>(document: &str) -> Option<T> {
    serde_json::from_str(document).ok()
}

/// Parses a pool in which either all members or none set `admin_state`, which is detected by counting that field.
fn pool(document: &str) -> Option<Draft<PoolSpec>> {
    let mut draft: Draft<PoolSpec> = typed(document)?;
    let may_give_more = document.contains('\\') || document.contains("\"frozen\"");
    if draft.spec.given_states.is_some() || may_give_more {
        return None;
    }
    let member_count = draft.spec.members.len() + draft.spec.dns_members.len();
    let given = document.match_indices(ADMIN_STATE);
    let is_field = |at: usize| document[at + ADMIN_STATE.len()..].trim_start().starts_with(':');
    let given_count = given.filter(|(at, _)| is_field(*at)).count();
    draft.spec.given_states = match given_count {
        _ if given_count == member_count => None,
        0 if !document.contains("\"drain_until_ms\"") => Some(GivenStates::default()),
        _ => return None,
    };
    Some(draft)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Parses the resources of one kind on the slow path.
    fn slowly(kind: Kind, document: &Value) -> Vec<String> {
        let list = document[kind.field()].as_array().unwrap();
        let drafts = list.iter().map(|value| read_draft(kind, value.clone(), "").unwrap());
        drafts.map(|draft| serde_json::to_string(&draft).unwrap()).collect()
    }

    fn quickly(kind: Kind, document: &Value) -> Vec<String> {
        let read = read(&document.to_string()).unwrap();
        let [(read_kind, drafts)] = read.as_slice() else { panic!("{read:?}") };
        assert_eq!(*read_kind, kind);
        drafts.iter().map(|draft| serde_json::to_string(draft).unwrap()).collect()
    }

    #[test]
    fn fast_path_matches_slow_path() {
        let member = |port: u16| json!({ "address": "10.0.0.1", "port": port });
        let with = |port: u16, state: &str| json!({ "address": "10.0.0.1", "port": port, "admin_state": state });
        let pools = json!({ "pools": [
            { "name": "a", "spec": { "members": [member(1), member(2)] } },
            { "name": "b", "spec": { "members": [with(1, "enabled"), with(2, "disabled")] } },
            { "name": "c", "spec": { "members": [member(1), with(2, "disabled")] } },
            { "name": "d", "spec": {} },
            { "name": "e", "spec": { "members": [member(1)], "queue": null, "slow_start_s": 7.0 } },
            { "name": "admin_state", "spec": { "members": [member(1)] } },
            { "name": "g", "description": "\"admin_state\": ", "spec": { "members": [member(1)] } },
            { "name": "f", "labels": { "a": "b" }, "spec": { "members": [
                { "address": "10.0.0.1", "port": 1, "admin_state": "draining", "drain_until_ms": 5 },
            ] } },
        ]});
        assert_eq!(quickly(Kind::Pool, &pools), slowly(Kind::Pool, &pools));
        let servers = json!({ "virtual_servers": [
            { "name": "a", "spec": { "protocol": "http", "addresses": ["::"], "ports": [80], "pool": "a" } },
            { "name": "b", "uid": null, "spec": {
                "protocol": "http", "addresses": ["::"], "ports": [81], "pool": "a",
                "persistence": { "type": "cookie" }, "http": { "via": null },
            } },
        ]});
        assert_eq!(quickly(Kind::VirtualServer, &servers), slowly(Kind::VirtualServer, &servers));
    }

    #[test]
    fn invalid_input_falls_back_to_slow_path() {
        for document in [
            r#"{"pools": [], "pools": []}"#,
            r#"{"pools": [{"name": "a", "spec": {"fail_open": true, "fail_open": true}}]}"#,
            r#"{"pools": [{"name": "a", "labels": {"a": "b", "a": "c"}, "spec": {}}]}"#,
            r#"{"pools": [{"name": "a", "spec": {"unknown": 1}}]}"#,
            r#"{"pools": [{"name": "a", "spec": {"given_states": {}}}]}"#,
            r#"{"users": []}"#,
            r#"{"pools": ["a"]}"#,
            r"[]",
        ] {
            assert!(read(document).is_none(), "{document}");
        }
        assert_eq!(read(r#"{"pools": null}"#).unwrap().len(), 0);
    }
}
