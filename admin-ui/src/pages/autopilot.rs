//! The Autopilot tab of a pool: learned weights, what-if questions, recommendations, and the twin's score.

mod charts;
mod learned;
mod recommendations;
mod score;
mod what_if;

use ballast_client::{ClientError, WriteOptions};
use ballast_model::simulation::{SimulationRequest, Verdict};
use ballast_model::{Kind, Message, Problem, Resource, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use crate::components::{Button, Failure, Icon, Look, Symbol, Toasts};
use crate::declared::PoolView;
use crate::format;
use crate::i18n::{tr, translated};
use crate::live::Live;
use crate::session::{Session, explain};
use crate::writing::Writer;

/// What the cards of the tab share.
#[derive(Clone, Copy)]
struct Page {
    name: StoredValue<String>,
    pool: Memo<Option<Resource<PoolView>>>,
    live: Live,
    session: Session,
    writer: Writer,
    toasts: Toasts,
    /// Rises when there may be a new prediction.
    prediction_count: RwSignal<u32>,
}

/// A call to the API that a button starts.
struct Asked<T: Send + Sync + 'static> {
    is_busy: RwSignal<bool>,
    result: RwSignal<Option<Result<T, Problem>>>,
}

pub(crate) fn tab(name: String) -> AnyView {
    let page = Page::of(name);
    let is_recording = Memo::new(move |_| page.has(|spec| spec.record_timings));
    let twin = move || match is_recording.get() {
        true => untrack(|| {
            view! { {what_if::card(page)} {recommendations::card(page)} {score::card(page)} }
                .into_any()
        }),
        false => recording_card(page),
    };
    view! { <div class="page-tab twin">{learned::card(page)} {twin}</div> }.into_any()
}

/// The twin's prediction for draining `members`, if the pool records timings.
pub(crate) fn drain_preview(pool: String, members: Vec<String>) -> Option<AnyView> {
    let page = Some(Page::of(pool))
        .filter(|page| page.has(|spec| spec.record_timings) && !members.is_empty())?;
    let (asked, request) =
        (Asked::new(), SimulationRequest { drain: members, ..SimulationRequest::default() });
    let (client, name) = (page.session.client(), page.name.get_value());
    asked.start(page, async move { client.simulate(&name, &request).await });
    let line = move || match asked.result.get() {
        None => view! { <p class="quiet">{tr!("Simulating the drain…")}</p> }.into_any(),
        Some(Ok(report)) => {
            let notes =
                report.notes.iter().map(|note| view! { <li>{said(note)}</li> }).collect_view();
            view! { {verdict(report.verdict, &report.summary)} <ul class="twin-notes quiet small">{notes}</ul> }.into_any()
        }
        Some(Err(problem)) => verdict(Verdict::CannotTell, &problem.to_message()),
    };
    Some(view! { <div role="status">{line}</div> }.into_any())
}

fn recording_card(page: Page) -> AnyView {
    let title = tr!("What if");
    let record = move || page.change(|spec| spec["record_timings"] = true.into());
    let text = tr!("Record timings");
    view! {
        <section class="card stack" aria-label=title>
            <h2>{title}</h2>
            <p>{tr!("Simulate drains, failures, more traffic and other settings before they happen. This needs a recording of the pool's HTTP request timings, which holds no URL, header, address or content.")}</p>
            {move || page.may(Role::Editor).then(|| view! { <div class="button-row"><Button look=Look::Primary text press=record /></div> })}
        </section>
    }
    .into_any()
}

/// A message as a sentence in the chosen language.
fn said(message: &Message) -> String {
    let text = translated(message.key.as_deref()).unwrap_or_else(|| message.text.clone());
    // "p99" and member names keep their case.
    if text.split(' ').next().is_some_and(|word| word.contains(|it: char| it.is_ascii_digit())) {
        text
    } else {
        format::sentence(&text)
    }
}

fn verdict(verdict: Verdict, summary: &Message) -> AnyView {
    let class = match verdict {
        Verdict::Predicted => {
            return view! { <p class="twin-summary">{said(summary)}</p> }.into_any();
        }
        Verdict::Overloaded => "notice bad",
        Verdict::CannotTell => "notice warning",
    };
    view! { <div class=class><Icon symbol=Symbol::Warning /><p>{said(summary)}</p></div> }
        .into_any()
}

impl Page {
    fn of(name: String) -> Self {
        let (live, name) = (Live::here(), StoredValue::new(name));
        let pool = Memo::new(move |_| {
            live.declared.with(|declared| {
                declared
                    .iter()
                    .flat_map(|it| &it.pools)
                    .find(|it| it.name == *name.read_value())
                    .cloned()
            })
        });
        let (session, writer, toasts) = (Session::here(), Writer::here(), Toasts::here());
        Self { name, pool, live, session, writer, toasts, prediction_count: RwSignal::new(0) }
    }

    fn has(self, test: impl FnOnce(&PoolView) -> bool) -> bool {
        self.pool.with(|pool| pool.as_ref().is_some_and(|pool| test(&pool.spec)))
    }

    fn may(self, role: Role) -> bool {
        let is_own = self.pool.with(|pool| {
            pool.as_ref().is_some_and(|pool| self.live.scope.with(|scope| scope.owns(&pool.labels)))
        });
        is_own && self.session.may(role)
    }

    fn set_frozen(self, frozen: bool) {
        let (client, name) = (self.session.client(), self.name.get_value());
        spawn_local(async move {
            if let Err(error) =
                client.set_frozen(&name, frozen, &WriteOptions::new().wait_applied()).await
            {
                self.toasts.bad(tr!("The pool was not changed"), &explain(&error));
            }
            self.live.refresh();
        });
    }

    /// Changes the pool's `spec`, with the usual undo.
    fn change(self, edit: fn(&mut Value)) {
        let (client, name) = (self.session.client(), self.name.get_value());
        spawn_local(async move {
            let written = async {
                let mut document =
                    client.get_value(Kind::Pool, &name).await.map_err(|error| explain(&error))?;
                edit(&mut document["spec"]);
                self.writer.put(Kind::Pool, &document, document["revision"].as_u64()).await
            };
            if let Err(problem) = written.await {
                self.toasts.bad(tr!("The pool was not changed"), &problem);
            }
        });
    }
}

impl<T: Send + Sync> Clone for Asked<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T: Send + Sync> Copy for Asked<T> {}

impl<T: Send + Sync> Asked<T> {
    fn new() -> Self {
        Self { is_busy: RwSignal::new(false), result: RwSignal::new(None) }
    }

    fn start(self, page: Page, call: impl Future<Output = Result<T, ClientError>> + 'static) {
        self.is_busy.set(true);
        spawn_local(async move {
            match call.await {
                Err(error) if error.status() == Some(401) => page.session.expired(),
                // The page may be gone.
                result => drop(self.result.try_set(Some(result.map_err(|error| explain(&error))))),
            }
            self.is_busy.try_set(false);
        });
    }

    /// The result, or why there is none under `title`.
    fn view(self, title: &'static str, show: impl Fn(&T) -> AnyView + Send + 'static) -> AnyView {
        let content = move || {
            self.result.with(|result| match result.as_ref()? {
                Ok(value) => Some(untrack(|| show(value))),
                Err(problem) => {
                    Some(view! { <Failure title problem=problem.clone() /> }.into_any())
                }
            })
        };
        view! { <div class="stack" aria-busy=move || self.is_busy.get().to_string()>{content}</div> }.into_any()
    }
}
