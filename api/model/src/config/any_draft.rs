//! Decodes an [`AnyDraft`], which is stored as `{"kind": …, "draft": …}`.
//!
//! A derived decoder would contain a second copy of every spec's decoder, for input in which the draft precedes the kind.

use std::fmt;

use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::AnyDraft;
use crate::base::kind::Kind;

impl<'de> Deserialize<'de> for AnyDraft {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(KindAndDraft)
    }
}

#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "lowercase")]
enum Field {
    Kind,
    Draft,
    #[serde(other)]
    Other,
}

struct KindAndDraft;

impl<'de> Visitor<'de> for KindAndDraft {
    type Value = AnyDraft;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a kind and a draft")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<AnyDraft, A::Error> {
        let (mut kind, mut draft, mut buffered) = (None, None, None);
        while let Some(field) = fields.next_key()? {
            match (field, kind) {
                (Field::Kind, None) => kind = Some(fields.next_value()?),
                (Field::Kind, Some(_)) => return Err(A::Error::duplicate_field("kind")),
                (Field::Draft, _) if draft.is_some() || buffered.is_some() => {
                    return Err(A::Error::duplicate_field("draft"));
                }
                (Field::Draft, Some(kind)) => draft = Some(fields.next_value_seed(DraftOf(kind))?),
                (Field::Draft, None) => buffered = Some(fields.next_value()?),
                (Field::Other, _) => {
                    let IgnoredAny = fields.next_value()?;
                }
            }
        }
        let kind = kind.ok_or_else(|| A::Error::missing_field("kind"))?;
        match buffered {
            Some(value) => AnyDraft::from_value(kind, value).map_err(A::Error::custom),
            None => draft.ok_or_else(|| A::Error::missing_field("draft")),
        }
    }
}

struct DraftOf(Kind);

impl<'de> DeserializeSeed<'de> for DraftOf {
    type Value = AnyDraft;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<AnyDraft, D::Error> {
        AnyDraft::deserialize_as(self.0, deserializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_may_precede_or_follow_the_draft() {
        let (kind, draft) = (r#""kind":"pool""#, r#""draft":{"name":"web","spec":{}}"#);
        let read = |fields: &[&str]| {
            serde_json::from_str::<AnyDraft>(&format!("{{{}}}", fields.join(",")))
        };
        for fields in [[kind, draft, r#""new":[1]"#], [r#""new":null"#, draft, kind]] {
            let read = read(&fields).unwrap();
            assert_eq!((read.kind(), read.name()), (Kind::Pool, "web"));
        }
        for fields in [&[kind][..], &[draft], &[kind, draft, kind], &[draft, kind, draft]] {
            assert!(read(fields).is_err(), "{fields:?}");
        }
    }
}
