//! Backups: the status of each node's scheduled backups, and an on-demand download.

use ballast_model::Kind;
use ballast_model::backup::{BackupLock, BackupReport, NodeBackups};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;

use super::{Download, card};
use crate::components::{
    Badge, Button, Foreign, Icon, Look, Symbol, TextField, Tone, focus_first_fault,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::session::Session;

/// Minimum passphrase length that the API accepts, in characters.
const PASSPHRASE_MIN_CHARS: usize = 12;
/// The age above which a backup is stale, in ms. Nodes create one backup per day.
const OLD_MS: u64 = 2 * 24 * 60 * 60 * 1_000;

/// The Backup card.
#[component]
pub(super) fn BackupCard() -> impl IntoView {
    let download = Download::new();
    let [passphrase, repeated] = [(); 2].map(|()| RwSignal::new(String::new()));
    let is_tried = RwSignal::new(false);
    let is_short = move || passphrase.with(|it| it.chars().count() < PASSPHRASE_MIN_CHARS);
    let short = Signal::derive(move || {
        (is_tried.get() && is_short()).then(|| tr!("must be at least 12 characters").to_owned())
    });
    let differs = Signal::derive(move || {
        let is_same = passphrase.with(|one| repeated.with(|other| one == other));
        (is_tried.get() && !is_same).then(|| tr!("Passphrases do not match").to_owned())
    });
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        is_tried.set(true);
        if short.with_untracked(Option::is_some) || differs.with_untracked(Option::is_some) {
            return focus_first_fault();
        }
        let lock =
            BackupLock { passphrase: Some(passphrase.get_untracked()), recipients: Vec::new() };
        let client = download.session.client();
        download.run("ballast-backup.age".to_owned(), async move { client.back_up(&lock).await });
    };
    let content = view! {
        <Schedule />
        <p><A href=crate::kind::list_path(Kind::BackupSchedule)>{tr!("Manage backup schedules")}</A></p>
        <form class="stack" novalidate=true on:submit=submit>
            <p class="quiet">{tr!("A backup contains everything, including private keys and passwords, and is encrypted with a passphrase. Store the passphrase separately: you cannot restore the backup without it.")}</p>
            <div class="grid narrow">
                <TextField
                    label=tr!("Passphrase")
                    value=passphrase
                    kind="password"
                    autocomplete="new-password"
                    error=short
                />
                <TextField
                    label=tr!("Confirm passphrase")
                    value=repeated
                    kind="password"
                    autocomplete="new-password"
                    error=differs
                />
            </div>
            {download.failure()}
            <div class="button-row start">
                <Button
                    look=Look::Primary
                    symbol=Symbol::ArrowDown
                    submit=true
                    busy=download.busy
                    text=tr!("Download backup")
                />
            </div>
        </form>
    };
    card("backup-head", tr!("Backup" @ "file"), content.into_any())
}

/// The time of each node's last backup, or a warning if no node has scheduled backups.
#[component]
fn Schedule() -> impl IntoView {
    let (live, client) = (Live::here(), Session::here().client());
    let report = RwSignal::new(None::<BackupReport>);
    spawn_local(async move {
        // Older nodes don't report their backups. In that case, show nothing.
        if let Ok(told) = client.node_backups().await {
            report.try_set(Some(told));
        }
    });
    let is_scheduled = Memo::new(move |_| {
        live.status.with(|status| {
            let mut nodes = status.iter().flat_map(|it| &it.nodes).flat_map(|it| &it.status);
            nodes.any(|it| !it.backup_schedules.is_empty())
        })
    });
    move || {
        let BackupReport { nodes } = report.get()?;
        if nodes.iter().all(|node| node.kept.is_none() && node.error.is_none()) {
            if is_scheduled.get() {
                return None;
            }
            return Some(
                view! {
                    <div class="notice warning">
                        <Icon symbol=Symbol::Warning />
                        <div>
                            <strong>{tr!("No node has scheduled backups")}</strong>
                            <p>{tr!("A backup schedule stores encrypted backups in a directory or an S3 bucket.")}</p>
                        </div>
                    </div>
                }
                .into_any(),
            );
        }
        let now_ms = live.now_ms.get_untracked();
        let lines = nodes.into_iter().map(|node| line(node, now_ms)).collect_view();
        Some(view! { <ul class="lines">{lines}</ul> }.into_any())
    }
}

fn line(node: NodeBackups, now_ms: u64) -> AnyView {
    let NodeBackups { node, kept, error } = node;
    let (tone, symbol, text) = match &kept {
        None if error.is_some() => (Tone::Neutral, Symbol::Checking, tr!("Unknown").to_owned()),
        None => (Tone::Neutral, Symbol::Disabled, tr!("not scheduled").to_owned()),
        Some(kept) => match kept.newest_at_ms {
            None => (Tone::Warning, Symbol::Partial, tr!("no backup yet").to_owned()),
            Some(at_ms) => {
                let age_ms = now_ms.saturating_sub(at_ms);
                let age = format::span(age_ms);
                let text = say!("last backup {age} ago", age);
                match age_ms > OLD_MS || kept.fault.is_some() {
                    true => (Tone::Warning, Symbol::Partial, text),
                    false => (Tone::Good, Symbol::Up, text),
                }
            }
        },
    };
    let count = kept.as_ref().map(|kept| {
        let count = kept.count;
        say!("{count} kept", count)
    });
    let fault = kept.and_then(|kept| kept.fault).or(error);
    let fault = fault.map(|text| {
        view! {
            <p class="reason">
                <Foreign text />
            </p>
        }
    });
    view! {
        <li>
            <div class="line-head">
                <strong>{node}</strong>
                <Badge tone symbol text />
                <span class="quiet small">{count}</span>
            </div>
            {fault}
        </li>
    }
    .into_any()
}
