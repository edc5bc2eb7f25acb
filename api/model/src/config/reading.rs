//! Reads a resource from user input, and reports each type error with its JSON pointer.

use serde_json::Value;
use serde_path_to_error::{Deserializer as Tracked, Track};

use crate::base::kind::Kind;
use crate::base::validate::FieldError;
use crate::config::AnyDraft;
use crate::encoding::json::{Given, type_error};
use crate::message;
use crate::spec::incident;
use crate::spec::pool::member_states::GivenStates;

/// Maximum number of type errors to report for one resource. The resource is parsed again for each one.
const ERROR_MAX_COUNT: usize = 20;

/// Reads a resource of `kind`. `pointer` is the location of `value` in the request body. Members without an
/// `admin_state` will keep their current state.
///
/// # Errors
/// Returns the first error, with its pointer.
pub fn read_draft(kind: Kind, value: Value, pointer: &str) -> Result<AnyDraft, FieldError> {
    let given_states = GivenStates::find(&value);
    let gives_action_field = incident::field(kind).is_some_and(|it| value.pointer(it).is_some());
    let mut track = Track::new();
    let mut draft = AnyDraft::deserialize_as(kind, Tracked::new(Given(value), &mut track))
        .map_err(|error| type_error(pointer, &track.path(), &error.to_string()))?;
    if let AnyDraft::Pool(pool) = &mut draft {
        if pool.spec.given_states.is_some() {
            let pointer = format!("{pointer}/spec/given_states");
            return Err(FieldError::new(
                pointer,
                "unknown_field",
                message!("json.unknown_field", "is not a known field"),
            ));
        }
        pool.spec.given_states = given_states;
    }
    if gives_action_field {
        draft.give_action_field();
    }
    Ok(draft)
}

/// As [`read_draft`], but continues after an error: the invalid value is removed and the rest is read again.
///
/// # Errors
/// Every type error, up to 20.
pub fn read_draft_fully(
    kind: Kind,
    mut value: Value,
    pointer: &str,
) -> Result<AnyDraft, Vec<FieldError>> {
    let mut errors = Vec::new();
    // The original pointer of each removed value and, for list elements, the list and the position at removal.
    let (mut removed, mut shifts) = (Vec::<String>::new(), Vec::<(String, usize)>::new());
    for _ in 0..ERROR_MAX_COUNT {
        let error = match read_draft(kind, value.clone(), "") {
            Ok(draft) if errors.is_empty() => return Ok(draft),
            Ok(_) => break,
            Err(error) => error,
        };
        let original = shifts.iter().rev().fold(error.pointer.clone(), shifted);
        let is_removed = remove(&mut value, &error.pointer, &mut shifts);
        // Do not report an object as incomplete because of a field that was removed here.
        let inside = format!("{original}/");
        if !removed.iter().any(|it| it.starts_with(&inside)) {
            errors.push(FieldError { pointer: format!("{pointer}{original}"), ..error });
        }
        removed.push(original);
        if !is_removed {
            break;
        }
    }
    Err(errors)
}

/// Removes the value at `pointer`. Returns false if it cannot, such as when `pointer` is the whole document.
fn remove(document: &mut Value, pointer: &str, shifts: &mut Vec<(String, usize)>) -> bool {
    let Some((parent, last)) = pointer.rsplit_once('/') else { return false };
    match (document.pointer_mut(parent), last.parse::<usize>()) {
        (Some(Value::Array(list)), Ok(position)) if position < list.len() => {
            list.remove(position);
            shifts.push((format!("{parent}/"), position));
            true
        }
        (Some(Value::Object(fields)), _) => {
            fields.remove(&last.replace("~1", "/").replace("~0", "~")).is_some()
        }
        _ => false,
    }
}

/// Returns what `pointer` was before the element at `position` of `list` was removed.
fn shifted(pointer: String, (list, position): &(String, usize)) -> String {
    let Some(rest) = pointer.strip_prefix(list) else { return pointer };
    let (index, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    match index.parse::<usize>() {
        Ok(index) if index >= *position => format!("{list}{}{rest}", index + 1),
        _ => pointer,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_type_error_is_reported_with_its_original_pointer() {
        let pool = json!({ "name": "web", "spec": { "algoritm": "x", "members": [
            { "address": "10.0.0.1", "port": "a" },
            { "address": "10.0.0.1", "port": 1 },
            { "address": "10.0.0.1" },
            { "address": "10.0.0.1", "port": 2, "weight": true },
        ] } });
        let errors = read_draft_fully(Kind::Pool, pool, "/pools/0").unwrap_err();
        assert_eq!(
            errors.iter().map(|it| format!("{} {}", it.pointer, it.code)).collect::<Vec<_>>(),
            [
                "/pools/0/spec/algoritm unknown_field",
                "/pools/0/spec/members/0/port invalid_type",
                "/pools/0/spec/members/2 required",
                "/pools/0/spec/members/3/weight invalid_type",
            ]
        );
    }
}
