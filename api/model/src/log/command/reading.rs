//! A streaming deserializer for command bodies.
//!
//! The derived deserializer for [`CommandBody`] buffers every field until it knows the variant. That is several times
//! slower for edits, which are by far the largest commands. Ballast writes the type first, so buffering can be skipped.
//!
//! Invariant: this deserializer gives the same result as the derived one.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::CommandBody;
use crate::config::edits::Edit;

const TYPE: &str = "type";

/// Deserializes the `body` field of a command.
pub(super) fn body<'de, D: Deserializer<'de>>(deserializer: D) -> Result<CommandBody, D::Error> {
    deserializer.deserialize_map(Body)
}

struct Body;

#[derive(Deserialize)]
struct Edits {
    edits: Vec<Edit>,
}

#[derive(Deserialize)]
struct ProvisionalEdits {
    edits: Vec<Edit>,
    confirm_within_ms: u64,
    #[serde(default)]
    auto_confirm: bool,
}

impl<'de> Visitor<'de> for Body {
    type Value = CommandBody;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a command body")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<CommandBody, A::Error> {
        let key: Option<String> = fields.next_key()?;
        if key.as_deref() != Some(TYPE) {
            return deserialize_derived(Replay { key, value: None, fields });
        }
        let value: String = fields.next_value()?;
        let rest = MapAccessDeserializer::new(&mut fields);
        match value.as_str() {
            "edit" => Edits::deserialize(rest).map(|Edits { edits }| CommandBody::Edit { edits }),
            "provisional_edit" => {
                let ProvisionalEdits { edits, confirm_within_ms, auto_confirm } =
                    ProvisionalEdits::deserialize(rest)?;
                Ok(CommandBody::ProvisionalEdit { edits, confirm_within_ms, auto_confirm })
            }
            _ => deserialize_derived(Replay { key, value: Some(value), fields }),
        }
    }
}

fn deserialize_derived<'de, A: MapAccess<'de>>(fields: Replay<A>) -> Result<CommandBody, A::Error> {
    CommandBody::deserialize(MapAccessDeserializer::new(fields))
}

/// Replays the key and value that were already consumed, followed by the remaining fields.
struct Replay<A> {
    key: Option<String>,
    value: Option<String>,
    fields: A,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Replay<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        match self.key.take() {
            Some(key) => seed.deserialize(key.into_deserializer()).map(Some),
            None => self.fields.next_key_seed(seed),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        match self.value.take() {
            Some(value) => seed.deserialize(value.into_deserializer()),
            None => self.fields.next_value_seed(seed),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::{Command, Origin};
    use super::*;
    use crate::base::kind::Kind;

    #[test]
    fn commands_round_trip_regardless_of_the_position_of_the_type_field() {
        let edits = vec![Edit::delete(Kind::Pool, "web")];
        let bodies = [
            CommandBody::Edit { edits: edits.clone() },
            CommandBody::ProvisionalEdit { edits, confirm_within_ms: 7, auto_confirm: true },
            CommandBody::BeginKeyChange,
            CommandBody::AnnounceFormat { node_id: 3, format: 2 },
        ];
        for body in bodies {
            let command = Command::new(Origin::default(), 1, body);
            let text = serde_json::to_string(&command).unwrap();
            let read: Command = serde_json::from_str(&text).unwrap();
            assert_eq!(serde_json::to_string(&read).unwrap(), text);
            // `Value` sorts the keys, so `type` no longer comes first.
            let sorted: Value = serde_json::from_str(&text).unwrap();
            let read: Command = serde_json::from_value(sorted).unwrap();
            assert_eq!(serde_json::to_string(&read).unwrap(), text);
        }
        let unknown = json!({ "origin": Origin::default(), "at_ms": 1, "body": { "type": "x" } });
        assert!(serde_json::from_value::<Command>(unknown).is_err());
    }
}
