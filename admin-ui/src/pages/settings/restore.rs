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
use crate::i18n::words;
use crate::writing::BulkChange;

words! {
    /// UI strings of the card.
    Words {
        accounts: "Also restore users and tokens, except your own account", "同时恢复用户和令牌（您自己的账户除外）";
        file: "Backup file", "备份文件";
        file_hint: "If the backup was encrypted to an age key, decrypt it with age first, so that the key never leaves your machine.", "如果备份使用 age 密钥加密，请先用 age 解密，这样密钥无需离开您的机器。";
        look: "Preview changes…", "预览更改…";
        passphrase: "Backup passphrase", "备份口令";
        prune: "Delete resources that are not in the backup", "删除备份中没有的资源";
        title: "Restore", "恢复";
    }
}

/// The Restore card.
#[component]
pub(super) fn RestoreCard(wanted: RwSignal<Option<BulkChange>>) -> impl IntoView {
    let words = Words::chosen();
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
            <FileField label=words.file hint=words.file_hint input error=fault />
            <TextField
                label=words.passphrase
                value=passphrase
                kind="password"
            />
            {check(words.accounts, with_accounts)}
            {check(words.prune, prune)}
            <div class="button-row start">
                <Button submit=true text=words.look />
            </div>
        </form>
    };
    card("restore-head", words.title, content.into_any())
}
