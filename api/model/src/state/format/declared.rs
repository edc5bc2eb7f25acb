//! The fields and variants that declare, with `since`, the log format that introduced them.

use serde_json::Value;

use crate::base::kind::Kind;
use crate::base::settings::{Shape, Type};
use crate::spec::shape_of;

/// A field or variant that older nodes do not know.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedField {
    /// The first format that has it.
    pub since: u32,
    /// The kind of resource that has it.
    pub kind: Kind,
    /// Its JSON pointer, with `*` for list items and map entries. That of a variant ends in `="name"`.
    pub pointer: String,
    /// The names of the type that declares it, and of the field or variant. A type can appear at several pointers.
    pub declared_as: (&'static str, &'static str),
}

/// Every field and variant that declares its log format. The other additions are in [`ADDED`](super::ADDED).
pub fn added_fields() -> Vec<AddedField> {
    fn list(kind: Kind, shape: Shape, at: &str, open: &[&str], found: &mut Vec<AddedField>) {
        match shape {
            Shape::List(inner) | Shape::Map(inner) => {
                list(kind, inner(), &format!("{at}/*"), open, found);
            }
            Shape::Type(it) if !open.contains(&it.name) => {
                let added = |name, since, pointer| AddedField {
                    since,
                    kind,
                    pointer,
                    declared_as: (it.name, name),
                };
                let tag = it.tag.map(|tag| format!("/{tag}")).unwrap_or_default();
                for &(name, since) in it.added_variants {
                    let has_value =
                        it.tag.is_none() && it.fields.iter().any(|field| field.name == name);
                    let pointer = if has_value {
                        format!("{at}/{name}")
                    } else {
                        format!("{at}{tag}=\"{name}\"")
                    };
                    found.push(added(name, since, pointer));
                }
                for field in it.fields {
                    let at = format!("{at}/{}", field.name);
                    found.extend(
                        (field.since > 0).then(|| added(field.name, field.since, at.clone())),
                    );
                    list(kind, (field.shape)(), &at, &[open, &[it.name]].concat(), found);
                }
            }
            Shape::Plain | Shape::Type(_) => {}
        }
    }
    let mut found = Vec::new();
    Kind::ALL.iter().for_each(|kind| list(*kind, shape_of(*kind), "/spec", &[], &mut found));
    found
}

/// Removes the fields that were added after `format` from the serialized `resource`, and the fields and list items
/// whose value is a variant that was. Returns the pointer and the format of the first use of each.
pub(super) fn remove_newer(kind: Kind, resource: &mut Value, format: u32) -> Vec<(String, u32)> {
    let mut removal =
        Removal { format, pointer: "/spec".to_owned(), seen: Vec::new(), found: Vec::new() };
    if let Some(spec) = resource.get_mut("spec") {
        removal.keeps(shape_of(kind), spec);
    }
    removal.found
}

struct Removal {
    format: u32,
    /// Where the visited value is.
    pointer: String,
    /// The type and name of each declaration in `found`.
    seen: Vec<(&'static str, &'static str)>,
    found: Vec<(String, u32)>,
}

impl Removal {
    /// Removes what is newer from `value`. Returns false if the value itself must be removed.
    fn keeps(&mut self, shape: Shape, value: &mut Value) -> bool {
        match (shape, value) {
            (Shape::List(item), Value::Array(items)) if !matches!(item(), Shape::Plain) => {
                let mut indexes = 0..;
                items.retain_mut(|value| {
                    let index = indexes.next().unwrap_or(usize::MAX).to_string();
                    self.within(&index, |removal| removal.keeps(item(), value))
                });
            }
            (Shape::Map(entry), Value::Object(entries)) => {
                entries
                    .retain(|key, value| self.within(key, |removal| removal.keeps(entry(), value)));
            }
            (Shape::Type(declared), value) => return self.keeps_type(declared, value),
            _ => {}
        }
        true
    }

    fn keeps_type(&mut self, declared: &'static Type, value: &mut Value) -> bool {
        let is_variant = |name: &str| match declared.tag {
            Some(tag) => value[tag] == name,
            None => *value == name || value.get(name).is_some(),
        };
        if let Some(&(name, since)) = declared.added_variants.iter().find(|it| is_variant(it.0))
            && !self.knows(declared, name, since)
        {
            return false;
        }
        if let Value::Object(fields) = value {
            fields.retain(|name, value| {
                let Some(field) = declared.fields.iter().find(|it| it.name == name) else {
                    return true;
                };
                self.within(name, |removal| {
                    removal.knows(declared, field.name, field.since)
                        && removal.keeps((field.shape)(), value)
                })
            });
        }
        true
    }

    /// Whether the format has the field or variant `name`. If not, its first use is recorded.
    fn knows(&mut self, declared: &'static Type, name: &'static str, since: u32) -> bool {
        if since > self.format && !self.seen.contains(&(declared.name, name)) {
            self.seen.push((declared.name, name));
            self.found.push((self.pointer.clone(), since));
        }
        since <= self.format
    }

    fn within(&mut self, segment: &str, visit: impl FnOnce(&mut Self) -> bool) -> bool {
        let length = self.pointer.len();
        self.pointer.push('/');
        self.pointer.push_str(&segment.replace('~', "~0").replace('/', "~1"));
        let keeps = visit(self);
        self.pointer.truncate(length);
        keeps
    }
}
