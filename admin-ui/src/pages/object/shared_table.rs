//! A script's shared table: operators list, set and delete its entries.

use std::sync::Arc;

use ballast_model::script::{SharedEntries, SharedEntry, SharedWrite, TTL_MAX_S};
use ballast_model::{Problem, Role};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use crate::components::{
    Button, Failure, Loading, Look, Symbol, Table, TextField, Toasts, focus_first_fault,
};
use crate::i18n::{say, tr};
use crate::live::{Live, clock};
use crate::script::parse_scalar;
use crate::session::{Session, explain, explain_write};

/// The card's state; cheap to copy.
#[derive(Clone, Copy)]
struct Shared {
    session: Session,
    live: Live,
    toasts: Toasts,
    script: StoredValue<String>,
    prefix: RwSignal<String>,
    entries: RwSignal<Option<Result<SharedEntries, Problem>>>,
    /// The number of reads so far. Only the response to the last one is shown.
    read_count: StoredValue<u64>,
    busy: RwSignal<bool>,
}

impl Shared {
    fn read(self) {
        // The page may be gone.
        let Some(script) = self.script.try_get_value() else { return };
        self.read_count.update_value(|count| *count += 1);
        let (count, prefix) = (self.read_count.get_value(), self.prefix.get_untracked());
        let client = self.session.client();
        spawn_local(async move {
            match client.shared_entries(&script, &prefix).await {
                Err(error) if error.status() == Some(401) => self.session.expired(),
                _ if self.read_count.try_get_value() != Some(count) => {}
                entries => {
                    self.entries.try_set(Some(entries.map_err(|error| explain(&error))));
                }
            }
        });
    }

    /// Sends `write`, and offers `undo` once it has succeeded. The undo may run after the page is gone.
    fn write(self, script: String, write: SharedWrite, undo: Option<SharedWrite>) {
        self.busy.try_set(true);
        let client = self.session.client();
        spawn_local(async move {
            let written = client.write_shared(&script, &write).await;
            self.busy.try_set(false);
            let pending = match written {
                Ok(report) => report.pending_nodes,
                Err(error) if error.status() == Some(401) => return self.session.expired(),
                Err(error) => {
                    return self
                        .toasts
                        .bad(tr!("Could not write to the shared table"), &explain_write(&error));
                }
            };
            let key = write.key;
            let title = match write.value.is_null() {
                true => say!("Entry {key} deleted", key),
                false => say!("Entry {key} set", key),
            };
            match undo {
                Some(undo) => {
                    let undo = move || self.write(script.clone(), undo.clone(), None);
                    self.toasts.undoable(title, &pending, Arc::new(undo));
                }
                None => self.toasts.taken(title, &pending),
            }
            self.read();
        });
    }

    fn delete(self, entry: &SharedEntry) {
        let now_ms = self.live.now_ms.get_untracked();
        let ttl_s = entry.expires_at_ms.map(|at_ms| {
            let left_s = u32::try_from(at_ms.saturating_sub(now_ms) / 1_000).unwrap_or(TTL_MAX_S);
            left_s.clamp(1, TTL_MAX_S)
        });
        let undo = SharedWrite::new(entry.key.as_str(), entry.value.clone(), ttl_s);
        let write = SharedWrite::new(entry.key.as_str(), Value::Null, None);
        self.write(self.script.get_value(), write, Some(undo));
    }
}

/// The card, for operators whose scope includes the script.
pub(super) fn card(script: String, document: Memo<Value>) -> AnyView {
    let shared = Shared {
        session: Session::here(),
        live: Live::here(),
        toasts: Toasts::here(),
        script: StoredValue::new(script),
        prefix: RwSignal::new(String::new()),
        entries: RwSignal::new(None),
        read_count: StoredValue::new(0),
        busy: RwSignal::new(false),
    };
    let is_allowed = Memo::new(move |_| {
        let labels = serde_json::from_value(document.read()["labels"].clone()).unwrap_or_default();
        shared.live.scope.with(|scope| scope.owns(&labels)) && shared.session.may(Role::Operator)
    });
    (move || is_allowed.get().then(|| content(shared))).into_any()
}

fn content(shared: Shared) -> AnyView {
    Effect::new(move |_| {
        shared.prefix.track();
        shared.read();
    });
    let entries = move || match shared.entries.get() {
        None => view! { <Loading /> }.into_any(),
        Some(Err(problem)) => {
            view! { <Failure title=tr!("Could not load the shared table") problem /> }.into_any()
        }
        Some(Ok(entries)) => table(shared, entries),
    };
    view! {
        <section class="card stack" aria-label=tr!("Shared table")>
            <h2>{tr!("Shared table")}</h2>
            <div class="script-filter">
                <TextField label=tr!("Key prefix") value=shared.prefix />
                <Button text=tr!("Refresh") press=move || shared.read() />
            </div>
            {entries}
            {form(shared)}
        </section>
    }
    .into_any()
}

fn table(shared: Shared, page: SharedEntries) -> AnyView {
    if page.entries.is_empty() {
        return view! { <p class="quiet">{tr!("No entries")}</p> }.into_any();
    }
    let row = |entry: SharedEntry| {
        let (key, value) = (entry.key.clone(), entry.value.to_string());
        let expires = entry.expires_at_ms.map_or_else(|| tr!("never").to_owned(), clock);
        let (text, label) = (tr!("Delete"), say!("Delete {key}", key));
        let press = move || shared.delete(&entry);
        view! {
            <tr>
                <th scope="row" class="script-text">{key}</th>
                <td class="script-text">{value}</td>
                <td>{expires}</td>
                <td class="number">
                    <Button look=Look::Quiet symbol=Symbol::Remove icon_only=true text label press />
                </td>
            </tr>
        }
    };
    let heads = vec![(tr!("Key"), ""), (tr!("Value"), ""), (tr!("Expires"), ""), ("", "")];
    let more = page.has_more.then(|| view! { <p class="quiet small">{tr!("More entries match. Enter a longer key prefix to see them.")}</p> });
    let rows = page.entries.into_iter().map(row).collect_view();
    view! {
        <div class="script-entries"><Table caption=tr!("Shared table") heads>{rows}</Table></div>
        {more}
    }
    .into_any()
}

fn form(shared: Shared) -> AnyView {
    let [key, value, ttl] = [(); 3].map(|()| RwSignal::new(String::new()));
    let [key_fault, ttl_fault] = [(); 2].map(|()| RwSignal::new(None::<String>));
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let (key, ttl) = (key.get_untracked(), ttl.get_untracked());
        let ttl_s = ttl.trim().parse::<u32>().ok().filter(|it| (1..=TTL_MAX_S).contains(it));
        let is_ttl_invalid = ttl_s.is_none() && !ttl.trim().is_empty();
        key_fault.set(key.is_empty().then(|| tr!("Enter a key").to_owned()));
        ttl_fault.set(
            is_ttl_invalid
                .then(|| tr!("Enter a number of seconds, from 1 up to one year").to_owned()),
        );
        if key.is_empty() || is_ttl_invalid {
            return focus_first_fault();
        }
        let write = SharedWrite::new(key, parse_scalar(&value.get_untracked()), ttl_s);
        shared.write(shared.script.get_value(), write, None);
    };
    let [key_error, ttl_error] = [key_fault, ttl_fault].map(|it| Signal::derive(move || it.get()));
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <div class="script-sample">
                <TextField label=tr!("Key") value=key error=key_error />
                <TextField label=tr!("Value") value hint=tr!("A number, true, false or a string. Put a number in double quotes to store it as a string.") />
                <TextField label=tr!("Expires after (s)") value=ttl numeric=true placeholder=tr!("never") error=ttl_error />
            </div>
            <div class="button-row start">
                <Button text=tr!("Set entry") submit=true busy=shared.busy />
            </div>
        </form>
    }
    .into_any()
}
