//! Builds conditions, and finds out whether a status has to be written.

use serde_json::{Value, json};

use crate::cluster::{Object, items, remove_nulls};
use crate::{Context, Fault, StatusUpdate};

/// A condition that is true unless there is a fault.
pub(crate) fn condition(kind: &str, fault: Option<&Fault>) -> Value {
    match fault {
        None => json!({"type": kind, "status": "True", "reason": kind, "message": ""}),
        Some(Fault(reason, message)) => {
            json!({"type": kind, "status": "False", "reason": reason, "message": message})
        }
    }
}

/// A true condition that explains a fault.
pub(crate) fn remark(kind: &str, Fault(reason, message): &Fault) -> Value {
    json!({"type": kind, "status": "True", "reason": reason, "message": message})
}

impl Context<'_> {
    /// Sets these fields of an object's status.
    pub(crate) fn set_status<S>(&mut self, object: &Object<S>, mut status: Value) {
        remove_nulls(&mut status);
        self.stamp(&mut status, &object.status, object.metadata.generation);
        self.write_status(object, status);
    }

    /// Replaces this controller's entries in a list that controllers share.
    pub(crate) fn set_entries<S>(&mut self, object: &Object<S>, field: &str, mut own: Vec<Value>) {
        let (old, mut entries): (Vec<_>, Vec<_>) = items(&object.status[field])
            .partition(|it| it["controllerName"] == self.settings.class);
        for (index, entry) in own.iter_mut().enumerate() {
            entry["controllerName"] = self.settings.class.as_str().into();
            remove_nulls(entry);
            self.stamp(entry, old.get(index).unwrap_or(&&Value::Null), object.metadata.generation);
        }
        // Comparing the whole list would start a fight with other controllers over its order.
        if own.iter().ne(old) {
            entries.extend(&own);
            self.write_status(object, json!({ field: entries }));
        }
    }

    pub(crate) fn write_status<S>(&mut self, object: &Object<S>, status: Value) {
        if differs(&status, &object.status) {
            let (id, resource_version) =
                (object.id.clone(), object.metadata.resource_version.clone());
            self.out.statuses.push(StatusUpdate { id, resource_version, status });
        }
    }

    /// Adds the generation and the transition time to all conditions, and keeps those of other controllers.
    fn stamp(&self, new: &mut Value, old: &Value, generation: u64) {
        if let Some(conditions) = new.get_mut("conditions").and_then(Value::as_array_mut) {
            for condition in &mut *conditions {
                let same = items(&old["conditions"]).find(|it| {
                    ["type", "status"].iter().all(|field| it[field] == condition[field])
                });
                condition["lastTransitionTime"] =
                    same.map_or_else(|| self.now.into(), |it| it["lastTransitionTime"].clone());
                condition["observedGeneration"] = generation.into();
            }
            conditions.extend(
                items(&old["conditions"])
                    .filter(|it| it["type"].as_str().is_some_and(|it| it.contains('/')))
                    .cloned(),
            );
        }
        for listener in new.get_mut("listeners").and_then(Value::as_array_mut).into_iter().flatten()
        {
            let before = items(&old["listeners"]).find(|it| it["name"] == listener["name"]);
            self.stamp(listener, before.unwrap_or(&Value::Null), generation);
        }
    }
}

/// Whether a merge patch would change anything.
fn differs(patch: &Value, old: &Value) -> bool {
    match patch {
        Value::Object(fields) => fields.iter().any(|(name, value)| differs(value, &old[name])),
        Value::Array(list) => list.iter().ne(items(old)),
        _ => patch != old,
    }
}
