//! The dialog that adds a health check to a pool. It tries the check against the members while the user types.
//!
//! Invariant: a check that members fail is saved only after the user has seen that result.

use ballast_model::monitor_test::{MemberCheck, MonitorTestReport};
use ballast_model::{Kind, Problem};
use gloo_timers::callback::Timeout;
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::{Value, json};

use crate::components::{
    Button, Dialog, Failure, Foreign, Loading, Look, Said, SelectField, TextField, state_badge,
};
use crate::document::edit_list;
use crate::editor::Editor;
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::list::State;
use crate::live::Live;
use crate::session::{Session, explain};
use crate::writing::Writer;

/// How long typing must pause before the check is tried, in ms.
const PAUSE_MS: u32 = 400;
/// How many results are listed. Failures come first.
const LISTED_MAX_COUNT: usize = 5;

/// What the members are checked with.
#[derive(Clone, PartialEq)]
enum Method {
    Http,
    Tcp,
    Existing(String),
}

/// A method, and the path for [`Method::Http`].
type Check = (Method, String);

#[derive(Clone, Copy)]
struct Form {
    pool: StoredValue<String>,
    check: Memo<Check>,
    /// The last check that was tried, and its result.
    tried: RwSignal<Option<(Check, Result<MonitorTestReport, Problem>)>>,
    session: Session,
    editor: Editor,
    writer: Writer,
}

impl Form {
    /// The result of the check as it is entered now.
    fn result(self) -> Option<Result<MonitorTestReport, Problem>> {
        self.tried.get().filter(|(check, _)| *check == self.check.get()).map(|(_, result)| result)
    }

    fn is_passing(self) -> Option<bool> {
        let passes = |it: MonitorTestReport| it.nodes.values().flatten().all(|check| check.passed);
        Some(self.result()?.is_ok_and(passes))
    }

    fn monitor(self, (method, path): &Check) -> Value {
        let spec = match method {
            Method::Http => json!({ "type": "http", "http": { "path": path } }),
            _ => json!({ "type": "tcp" }),
        };
        self.editor.supporting(
            &reference(Kind::Pool, &self.pool.get_value()),
            Kind::Monitor,
            "check",
            spec,
        )
    }

    async fn test(self) {
        let Some(check) = self.check.try_get_untracked() else { return };
        let (client, pool) = (self.session.client(), self.pool.get_value());
        let new = self.monitor(&check);
        let result = async {
            let monitor = match &check.0 {
                Method::Existing(name) => client.get_value(Kind::Monitor, name).await?,
                _ => new,
            };
            client
                .test_monitor(&pool, &json!({ "name": monitor["name"], "spec": monitor["spec"] }))
                .await
        };
        let result = result.await.map_err(|error| explain(&error));
        if self.check.try_get_untracked().as_ref() == Some(&check) {
            self.tried.set(Some((check, result)));
        }
    }

    /// Returns false if the user has yet to see that the check fails.
    async fn save(self) -> Result<bool, Problem> {
        if untrack(|| self.is_passing()).is_none() {
            self.test().await;
            if self.tried.is_disposed() || untrack(|| self.is_passing()) != Some(true) {
                return Ok(false);
            }
        }
        let check = self.check.get_untracked();
        let (name, created) = match &check.0 {
            Method::Existing(name) => (json!(name), json!({})),
            _ => {
                let monitor = self.monitor(&check);
                (monitor["name"].clone(), json!({ Kind::Monitor.field(): [monitor] }))
            }
        };
        let edit =
            |pool: &mut Value| edit_list(pool, "/spec/monitors", |list| list.push(name.clone()));
        let pool = reference(Kind::Pool, &self.pool.get_value());
        self.writer.edit_with_new(pool, edit, &created).await.map(|()| true)
    }
}

/// The dialog, shown while `open` is true.
#[component]
pub(super) fn HealthCheckDialog(pool: String, open: RwSignal<bool>) -> impl IntoView {
    let (pool, dismiss) = (StoredValue::new(pool), Callback::new(move |()| open.set(false)));
    view! {
        <Dialog title=tr!("Add a health check") open dismiss>
            {untrack(|| content(pool, open))}
        </Dialog>
    }
}

fn content(pool: StoredValue<String>, open: RwSignal<bool>) -> AnyView {
    let live = Live::here();
    let method = RwSignal::new(if serves_streams(live, &pool.read_value()) {
        Method::Tcp
    } else {
        Method::Http
    });
    let path = RwSignal::new("/".to_owned());
    let check = Memo::new(move |_| (method.get(), path.read().trim().to_owned()));
    let (session, editor, writer) = (Session::here(), Editor::here(), Writer::here());
    let form = Form { pool, check, tried: RwSignal::new(None), session, editor, writer };
    let pause = StoredValue::new_local(None::<Timeout>);
    Effect::new(move |_| {
        crate::subscribe::subscribe(check);
        pause.set_value(Some(Timeout::new(PAUSE_MS, move || spawn_local(form.test()))));
    });
    let (busy, problem) = (RwSignal::new(false), RwSignal::new(None));
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        if busy.get_untracked() {
            return;
        }
        busy.set(true);
        spawn_local(async move {
            let saved = form.save().await;
            busy.try_set(false);
            let is_saved = saved == Ok(true);
            problem.try_set(saved.err());
            if is_saved {
                open.try_set(false);
            }
        });
    };
    let mut choices = vec![
        (Method::Http, tr!("Request a path over HTTP or HTTPS").to_owned()),
        (Method::Tcp, tr!("Open a TCP connection").to_owned()),
    ];
    let existing = live.index.read_untracked().names(Kind::Monitor).into_iter();
    choices.extend(
        existing.map(|name| (Method::Existing(name.clone()), say!("Use monitor {name}", name))),
    );
    let is_failing = Memo::new(move |_| form.is_passing() == Some(false));
    let button = move || match is_failing.get() {
        true => view! { <Button look=Look::Danger text=tr!("Add anyway") submit=true busy /> },
        false => {
            view! { <Button look=Look::Primary text=tr!("Add health check") submit=true busy /> }
        }
    };
    let result = move || match form.result() {
        None => view! { <Loading /> }.into_any(),
        Some(Err(problem)) => {
            view! { <Failure title=tr!("Could not try the check") problem /> }.into_any()
        }
        Some(Ok(report)) => results(&report),
    };
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <SelectField label=tr!("Check") value=method choices />
            <Show when=move || method.get() == Method::Http>
                <TextField label=tr!("Path") value=path placeholder="/health"
                    hint=tr!("A member is healthy if it responds with a status from 200 to 399.") />
            </Show>
            <div class="check-results" role="status">{result}</div>
            {move || problem.get().map(|problem| view! { <Failure title=tr!("Could not save") problem /> })}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=move || open.set(false) />
                {button}
            </div>
        </form>
    }
    .into_any()
}

/// Whether the pool is in use, and only by virtual servers that do not speak HTTP.
fn serves_streams(live: Live, pool: &str) -> bool {
    let (users, declared) =
        (live.index.read_untracked().serves(Kind::Pool, pool), live.declared.read_untracked());
    let servers = declared.iter().flat_map(|it| &it.virtual_servers);
    let mut servers =
        servers.filter(|server| users.iter().any(|it| it.virtual_server == server.name));
    !users.is_empty() && servers.all(|server| !server.spec.protocol.is_http())
}

fn results(report: &MonitorTestReport) -> AnyView {
    let mut checks: Vec<(&String, &MemberCheck)> = report
        .nodes
        .iter()
        .flat_map(|(node, checks)| checks.iter().map(move |it| (node, it)))
        .collect();
    checks.sort_by_key(|(_, check)| check.passed);
    let (count, passed) = (checks.len(), checks.iter().filter(|(_, it)| it.passed).count());
    let summary = match count - passed {
        0 => say!("Checks passed: {passed} of {count}.", passed, count),
        _ => say!(
            "Checks passed: {passed} of {count}. Members that fail would get no traffic.",
            passed,
            count
        ),
    };
    let line = |(node, check): (&String, &MemberCheck)| {
        let badge = match check.passed {
            true => state_badge(State::Good, tr!("Up")),
            false => state_badge(State::Bad, tr!("Down")),
        };
        let detail = match check.diagnostic.as_deref().cloned() {
            Some(diagnostic) => view! { <Said diagnostic /> }.into_any(),
            None => view! { <Foreign text=check.detail.clone() /> }.into_any(),
        };
        view! {
            <li>
                <div class="line-head">{badge} <strong>{check.member.clone()}</strong> <span class="quiet small">{node.clone()}</span></div>
                <p class="hint">{detail}</p>
            </li>
        }
    };
    let missing = report
        .unreachable
        .keys()
        .map(|node| view! { <p class="reason">{say!("No data from node {node}.", node)}</p> });
    view! {
        <p><strong>{summary}</strong></p>
        <ul class="seen">{checks.into_iter().take(LISTED_MAX_COUNT).map(line).collect_view()}</ul>
        {missing.collect_view()}
    }
    .into_any()
}
