//! Decrypts the secrets of a resource for a backup, and encrypts them again for the cluster that restores it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::base::resource::Sealed;

/// The only key of an object that holds a decrypted secret.
const OPENED: &str = "opened_base64";

/// Replaces every encrypted secret with its plaintext. Returns false if one cannot be decrypted.
pub(super) fn open_secrets(
    value: &mut Value,
    open: &mut impl FnMut(&Sealed) -> Option<Vec<u8>>,
) -> bool {
    if let Some(sealed) = sealed_in(value) {
        let opened = open(&sealed);
        let is_open = opened.is_some();
        *value = opened.map_or(Value::Null, |secret| json!({ OPENED: STANDARD.encode(secret) }));
        return is_open;
    }
    let mut is_whole = true;
    match value {
        Value::Array(list) => {
            for inner in list {
                is_whole &= open_secrets(inner, open);
            }
        }
        Value::Object(fields) => {
            for inner in fields.values_mut() {
                is_whole &= open_secrets(inner, open);
            }
        }
        _ => {}
    }
    is_whole
}

/// Encrypts the secrets that [`open_secrets`] decrypted. Returns whether there were any.
pub(super) fn seal_secrets(
    value: &mut Value,
    present: Option<&Value>,
    seal: &mut impl FnMut(&[u8], Option<Sealed>) -> Sealed,
) -> bool {
    if let Some(secret) = value.as_object().and_then(opened_in) {
        let sealed = seal(&secret, present.and_then(sealed_in));
        *value = serde_json::to_value(sealed).unwrap_or_default();
        return true;
    }
    let mut is_any = false;
    match value {
        Value::Array(list) => {
            for (place, inner) in list.iter_mut().enumerate() {
                is_any |= seal_secrets(inner, present.and_then(|it| it.get(place)), seal);
            }
        }
        Value::Object(fields) => {
            // Labels are free-form, and could be mistaken for a decrypted secret.
            for (name, inner) in fields.iter_mut().filter(|(name, _)| *name != "labels") {
                is_any |= seal_secrets(inner, present.and_then(|it| it.get(name)), seal);
            }
        }
        _ => {}
    }
    is_any
}

fn sealed_in(value: &Value) -> Option<Sealed> {
    let is_sealed = value.as_object()?.contains_key("ciphertext");
    is_sealed.then(|| Sealed::deserialize(value).ok()).flatten()
}

fn opened_in(fields: &Map<String, Value>) -> Option<Vec<u8>> {
    let text = fields.get(OPENED).filter(|_| fields.len() == 1)?;
    STANDARD.decode(text.as_str()?).ok()
}
