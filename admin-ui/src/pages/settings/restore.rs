//! Restoring a backup from a file and its passphrase, after a preview of the changes.

use std::sync::Arc;

use ballast_client::RestoreOptions;
use ballast_model::backup::BackupFile;
use ballast_model::pem::text_of;
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::card;
use super::files::{FileField, FileInput, content_of};
use crate::components::{Button, TextField, focus_first_fault};
use crate::i18n::tr;
use crate::writing::BulkChange;

/// The Restore card.
#[component]
pub(super) fn RestoreCard(wanted: RwSignal<Option<BulkChange>>) -> impl IntoView {
    let (input, fault) = (FileInput::new(), RwSignal::new(None::<String>));
    let passphrase = RwSignal::new(String::new());
    let (with_accounts, prune) = (RwSignal::new(false), RwSignal::new(false));
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let passphrase = Some(passphrase.get_untracked()).filter(|it| !it.is_empty());
        let mut options = RestoreOptions::default();
        options.with_accounts = with_accounts.get_untracked();
        options.prune = prune.get_untracked();
        spawn_local(async move {
            match content_of(input).await {
                Ok(content) => {
                    let file = text_of(&content).into_owned();
                    let file = Arc::new(BackupFile { file, passphrase });
                    wanted.try_set(Some(BulkChange::Backup { file, options }));
                }
                Err(why) => {
                    fault.try_set(Some(why));
                    focus_first_fault();
                }
            }
        });
    };
    let check = |text: &'static str, value: RwSignal<bool>| {
        view! {
            <label class="check">
                <input type="checkbox" bind:checked=value />
                {text}
            </label>
        }
    };
    let content = view! {
        <form class="stack" novalidate=true on:submit=submit>
            <FileField label=tr!("Backup file") hint=tr!("If the backup was encrypted to an age key, decrypt it with age first, so that the key never leaves your machine.") input error=fault />
            <TextField
                label=tr!("Backup passphrase")
                value=passphrase
                kind="password"
            />
            {check(tr!("Also restore users and tokens, except your own account"), with_accounts)}
            {check(tr!("Delete resources that are not in the backup"), prune)}
            <div class="button-row start">
                <Button submit=true text=tr!("Preview changes…") />
            </div>
        </form>
    };
    card("restore-head", tr!("Restore"), content.into_any())
}
