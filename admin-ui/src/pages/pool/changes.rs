//! The dialogs that edit a pool's member list: adding members, changing their weights, and removing them.

use std::sync::Arc;

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::Value;

use crate::components::{TextField, TextOrFiles};
use crate::document::{edit_list, member_name};
use crate::i18n::{say, tr};
use crate::pages::change::{ChangeDialog, Edit};
use crate::pages::pasted_servers::{PastedServers, appended};
use crate::pasted::Pasted;

pub(super) const MEMBERS: &str = "/spec/members";

/// Adds members from pasted text.
#[component]
pub(super) fn AddDialog(pool: String, open: RwSignal<bool>) -> impl IntoView {
    let (text, port) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let pasted = Memo::new(move |_| {
        let port = port.with(|port| port.trim().parse().ok());
        text.with(|text| Pasted::read(text, port))
    });
    let edit: Edit = Arc::new(move |document: &mut Value| {
        pasted.with(|pasted| {
            // Add all lines or none: one skipped line among ten would go unnoticed.
            let spec = document.get_mut("spec").filter(|_| pasted.faults.is_empty());
            spec.is_some_and(|spec| pasted.add_to(spec) > 0)
        })
    });
    // Clear the input only after a successful save.
    let saved = Callback::new(move |()| text.set(String::new()));
    view! {
        <ChangeDialog kind=Kind::Pool name=pool title=tr!("Add members") open edit saved>
            <TextOrFiles
                label=tr!("Servers")
                value=text
                joined=appended
                hint=tr!("Enter one server per line, such as 10.0.0.1:8080. You can also paste HAProxy or nginx server lines, or a table.")
                placeholder="10.0.0.1:8080"
                focus=true
            />
            <PastedServers pasted />
            <TextField label=tr!("Default port") value=port numeric=true placeholder="8080" />
        </ChangeDialog>
    }
}

/// Sets the weight of members. Shown while `members` is not empty.
#[component]
pub(super) fn WeightDialog(pool: String, members: RwSignal<Vec<String>>) -> impl IntoView {
    let weight = RwSignal::new(String::new());
    let open = opened_by(members);
    let edit: Edit = Arc::new(move |document: &mut Value| {
        let Ok(weight) = weight.with(|weight| weight.trim().parse::<u16>()) else { return false };
        members.with(|members| set_weight(document, members, weight.into()))
    });
    let title = Signal::derive(move || {
        let who = members_text(members);
        crate::format::spaced(&say!("Set weight for {who}", who))
    });
    let saved = Callback::new(move |()| weight.set(String::new()));
    view! {
        <ChangeDialog kind=Kind::Pool name=pool title open edit saved>
            <TextField
                label=tr!("Weight")
                value=weight
                numeric=true
                focus=true
                hint=tr!("Enter 0 to 256, relative to the other members. At 0, a member serves only persistent sessions.")
            />
        </ChangeDialog>
    }
}

/// Removes members from the pool after confirmation. Shown while `members` is not empty.
#[component]
pub(super) fn RemoveDialog(pool: String, members: RwSignal<Vec<String>>) -> impl IntoView {
    let open = opened_by(members);
    let edit: Edit = Arc::new(move |document: &mut Value| {
        let mut is_changed = false;
        edit_list(document, MEMBERS, |entries| {
            let before = entries.len();
            entries.retain(|entry| !is_one_of(members, entry));
            is_changed = entries.len() < before;
        });
        is_changed
    });
    let title = Signal::derive(move || {
        let who = members_text(members);
        say!("Remove {who}?", who)
    });
    view! {
        <ChangeDialog kind=Kind::Pool name=pool title open edit text=tr!("Remove")>
            <p>{tr!("They will receive no new requests. Requests in progress will finish.")}</p>
        </ChangeDialog>
    }
}

/// Sets the weight of the named members. Returns false if the pool has none of them.
pub(super) fn set_weight(document: &mut Value, members: &[String], weight: Value) -> bool {
    let mut is_changed = false;
    edit_list(document, MEMBERS, |entries| {
        for entry in entries {
            if member_name(entry).is_some_and(|name| members.contains(&name)) {
                entry["weight"] = weight.clone();
                is_changed = true;
            }
        }
    });
    is_changed
}

/// A signal that is true while `members` is not empty. Setting it to false clears `members`.
fn opened_by(members: RwSignal<Vec<String>>) -> RwSignal<bool> {
    let open = RwSignal::new(false);
    Effect::new(move |_| open.set(members.with(|members| !members.is_empty())));
    Effect::new(move |_| {
        if !open.get() {
            members.maybe_update(|members| !std::mem::take(members).is_empty());
        }
    });
    open
}

fn is_one_of(members: RwSignal<Vec<String>>, entry: &Value) -> bool {
    member_name(entry).is_some_and(|name| members.with(|members| members.contains(&name)))
}

fn members_text(members: RwSignal<Vec<String>>) -> String {
    members.with(|members| match members.as_slice() {
        [one] => one.clone(),
        several => {
            let count = several.len();
            say!("{count} members", count)
        }
    })
}
