//! Editing a single entry of a resource's list: a member, a route or a protection.

use leptos::prelude::*;
use serde_json::Value;

use crate::document::{edit_list, member_name};
use crate::forms::{Field, Forms};
use crate::site::edits;

/// The entry that a form shows.
#[derive(Clone)]
pub(crate) struct Entry {
    /// The JSON pointer to its list.
    list: &'static str,
    name: String,
    /// The initial value, if the entry is being added.
    new: Option<Value>,
}

impl Entry {
    /// An existing entry.
    pub(crate) fn named(list: &'static str, name: String) -> Self {
        Self { list, name, new: None }
    }

    /// An entry to add.
    pub(crate) fn new(list: &'static str, value: Value) -> Self {
        Self { list, name: String::new(), new: Some(value) }
    }

    /// Finds the entry in `document`, or adds it. Returns its fields and its pointer, or `None` if it no longer exists.
    pub(super) fn locate(
        self,
        forms: &'static Forms,
        document: &mut Value,
    ) -> Option<(&'static [Field], String)> {
        let mut position = None;
        edit_list(document, self.list, |entries| {
            position = match self.new {
                Some(value) => Some(edits::insert(entries, value)),
                None => entries.iter().position(|it| member_name(it).as_ref() == Some(&self.name)),
            };
        });
        let fields = forms.fields(match self.list {
            edits::ROUTES => "Route",
            edits::PROTECTIONS => "Protection",
            _ => "MemberSpec",
        });
        Some((fields, format!("{}/{}", self.list, position?)))
    }
}

/// If the entry at `pointer` is a route, renames it in the site's protections too.
pub(super) fn follow_name(document: RwSignal<Value>, pointer: &str) {
    let pointer = format!("{pointer}/name");
    let is_route = pointer.starts_with(edits::ROUTES);
    let name = Memo::new(move |_| document.read().pointer(&pointer).cloned().unwrap_or_default());
    let first = name.get_untracked();
    // They are found once, because a name that is being typed can equal that of another route.
    let places = edits::references(&document.read_untracked(), first.as_str().unwrap_or_default());
    if is_route && !places.is_empty() {
        Effect::new(move |last: Option<Value>| {
            let name = name.get();
            if let Some(last) = last.filter(|it| *it != name) {
                document.update(|site| {
                    for place in &places {
                        site.pointer_mut(place)
                            .filter(|it| **it == last)
                            .into_iter()
                            .for_each(|it| it.clone_from(&name));
                    }
                });
            }
            name
        });
    }
}
