//! A backup schedule's cells in the list, and its page: its files, and the button that creates one.

use ballast_model::backup_schedule::{ScheduledBackup, ScheduledBackups};
use ballast_model::status::ClusterStatus;
use ballast_model::{Kind, Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use crate::components::{Button, Failure, Look, Symbol};
use crate::format;
use crate::i18n::{self, say, tr};
use crate::list::{Cell, State};
use crate::live::Live;
use crate::pages::settings::Download;
use crate::session::{Session, explain};

/// The destination, and the age of the latest backup or the reason for a failure.
pub(in crate::pages) fn cells(
    document: &Value,
    status: Option<&ClusterStatus>,
    now_ms: u64,
) -> [Cell; 2] {
    let (name, spec) = (&document["name"], &document["spec"]);
    let destination = match spec["s3"]["bucket"].as_str() {
        Some(bucket) => {
            format!("s3://{bucket}/{}", spec["s3"]["prefix"].as_str().unwrap_or_default())
        }
        None => spec["directory"].as_str().unwrap_or(tr!("State directory")).to_owned(),
    };
    let problem = status.iter().flat_map(|it| &it.diagnostics).find(|it| {
        it.resource
            .as_ref()
            .is_some_and(|it| it.kind == Kind::BackupSchedule.singular() && *name == it.name)
    });
    let nodes = status.iter().flat_map(|it| &it.nodes).flat_map(|it| &it.status);
    let reports = nodes.flat_map(|it| &it.backup_schedules).filter(|it| *name == it.name);
    let (rank, state, text) = match (problem, reports.filter_map(|it| it.newest_at_ms).max()) {
        (Some(_), _) => (0, State::Bad, tr!("Failing").to_owned()),
        (None, Some(at_ms)) => {
            (2, State::Good, say!("{age} ago", age = format::span(now_ms.saturating_sub(at_ms))))
        }
        (None, None) if spec["enabled"] == false => (1, State::Off, tr!("Disabled").to_owned()),
        (None, None) => (1, State::Waiting, tr!("None yet").to_owned()),
    };
    let reason = problem.map(i18n::sentence).unwrap_or_default();
    [Cell::Text(destination), Cell::State { rank, state, text, reason }]
}

pub(super) fn card(name: &str) -> AnyView {
    let (session, live, download) = (Session::here(), Live::here(), Download::new());
    if !session.may(Role::Admin) {
        return ().into_any();
    }
    let (title, name) = (tr!("Stored backups"), StoredValue::new(name.to_owned()));
    let (busy, found) = (RwSignal::new(false), RwSignal::new(None::<ScheduledBackups>));
    let problem = RwSignal::new(None::<Problem>);
    let load = move |creates: bool| {
        busy.update(|busy| *busy |= creates);
        let (client, name) = (session.client(), name.get_value());
        spawn_local(async move {
            let result = match creates {
                true => client.run_backup_schedule(&name).await,
                false => client.scheduled_backups(&name).await,
            };
            busy.try_update(|busy| *busy &= !creates);
            problem.try_set(result.as_ref().err().map(explain));
            if let Ok(backups) = result {
                found.try_set(Some(backups));
            }
        });
    };
    // The destination is listed again only when a node reports a new backup or a changed schedule.
    let versions = Memo::new(move |_| {
        live.status.with(|status| {
            let nodes = status.iter().flat_map(|it| &it.nodes).flat_map(|it| &it.status);
            let own = nodes
                .flat_map(|it| &it.backup_schedules)
                .filter(|it| it.name == *name.read_value());
            own.map(|it| (it.revision, it.newest_at_ms)).collect::<Vec<_>>()
        })
    });
    Effect::new(move |_| {
        versions.with(|_| ());
        untrack(|| load(false));
    });
    let line = move |ScheduledBackup { file, created_at_ms }| {
        let age = move || format::span(live.now_ms.get().saturating_sub(created_at_ms));
        let (text, shown) = (say!("Download {file}", file), file.clone());
        let press = move || {
            let (client, name, file) = (session.client(), name.get_value(), file.clone());
            download.run(file.clone(), async move { client.scheduled_backup(&name, &file).await });
        };
        view! {
            <li class="line-head">
                <code>{shown}</code>
                <span class="quiet small">{move || say!("created {age} ago", age = age())}</span>
                <span class="spacer"></span>
                <Button look=Look::Quiet symbol=Symbol::ArrowDown icon_only=true text press />
            </li>
        }
    };
    let list = move || {
        let ScheduledBackups { node, items } = found.get()?;
        Some(view! {
            <p class="quiet">{say!("Backups that node {node} finds: {count}", node, count = items.len())}</p>
            <ul class="lines">{items.into_iter().map(line).collect_view()}</ul>
        })
    };
    let failure = move || {
        let (title, problem) = (tr!("Could not use the destination"), problem.get()?);
        Some(view! { <Failure title problem /> })
    };
    view! {
        <section class="card stack" aria-label=title>
            <div class="card-head">
                <h2>{title}</h2>
                <Button text=tr!("Back up now") busy press=move || load(true) />
            </div>
            {failure}
            {download.failure()}
            {list}
        </section>
    }
    .into_any()
}
