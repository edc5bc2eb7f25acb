//! The cluster as it is now: status by polling, events as they happen, and the configuration that
//! both are about.
//!
//! Invariant: what is shown is what the server said last; when it has stopped saying anything, that
//! is shown too. Of all tabs of a browser one is connected, and tells the others (`election.rs`).

mod clock;
mod election;
mod resources;
mod stream;

pub(crate) use resources::{Read, read_all};

use std::pin::pin;

use ballast_client::{Client, ClientError, HaEventsQuery, ListQuery, Method, Request};
use ballast_model::event::{Event, EventBody};
use ballast_model::status::ClusterStatus;
use ballast_model::{Kind, Problem, Scope};
use futures_util::future::{Either, join5, select};
use gloo_timers::callback::Interval;
use gloo_timers::future::TimeoutFuture;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde::de::DeserializeOwned;

use crate::declared::{Declared, states_without_quorum};
use crate::ha::Timeline;
use crate::index::Index;
use crate::rates::Meter;
use crate::session::{Session, explain, unreachable, unusable};
use crate::summary;
use crate::tab_message::TabMessage;
use election::TabElection;

pub(crate) use clock::{clock, now_ms};

/// How often the status is read, in ms. Counters have no events; everything else comes earlier.
const POLL_MS: u32 = 2_000;
/// How long a tab waits for news of the one that is connected before it asks for itself, in ms.
const SILENCE_MAX_MS: u64 = 5_000;
/// Longest wait for the status, in ms. A node waits 1.5 s for each other node.
const STATUS_MAX_MS: u32 = 6_000;
/// Longest wait for all resources of a kind, in ms: there may be thousands, and the way may be slow.
const LIST_MAX_MS: u32 = 30_000;
/// How long after a key news waits for the next one, in ms: with thousands of resources it holds the page up for longer
/// than a key may take.
const TYPING_MS: u64 = 400;
/// Longest time that news waits for somebody who types on and on, in ms.
const TYPING_MAX_MS: u64 = 10_000;
/// How often it looks whether somebody still types, in ms.
const TYPING_LOOK_MS: u32 = 100;
/// How many transitions of traffic groups are read.
const TIMELINE_COUNT: u32 = 100;

/// How the console hears of news.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Link {
    /// Not yet.
    Connecting,
    /// Events come as they happen.
    Live,
    /// The stream is broken; the status is polled.
    Polling,
    /// Neither answers.
    Lost,
}

/// Everything that pages show.
#[derive(Clone, Copy)]
pub(crate) struct Live {
    session: Session,
    pub(crate) status: RwSignal<Option<ClusterStatus>>,
    pub(crate) declared: RwSignal<Option<Declared>>,
    /// Every resource, with those that it names; empty until it is read.
    pub(crate) index: RwSignal<Index>,
    /// The account's scope; read before the index.
    pub(crate) scope: RwSignal<Scope>,
    pub(crate) meter: RwSignal<Meter>,
    /// Transitions of traffic groups: those heard of, and once a page has asked for it, all.
    pub(crate) timeline: RwSignal<Timeline>,
    /// Why that could not be read.
    pub(crate) timeline_problem: RwSignal<Option<Problem>>,
    pub(crate) problem: RwSignal<Option<Problem>>,
    /// When the server answered last, in ms since the Unix epoch; 0 before it ever did.
    pub(crate) heard_ms: RwSignal<u64>,
    /// Now, as often as polled, for ages.
    pub(crate) now_ms: RwSignal<u64>,
    stream_open: RwSignal<bool>,
    status_works: RwSignal<bool>,
    /// Whether a read is under way, and whether another one is to follow it.
    is_reading: StoredValue<bool>,
    again: StoredValue<bool>,
    election: StoredValue<Option<TabElection>, LocalStorage>,
    /// When somebody typed last, in ms since the Unix epoch.
    typed_ms: StoredValue<u64>,
}

impl Live {
    /// The page's news.
    pub(crate) fn here() -> Self {
        expect_context()
    }

    /// Starts to listen; stops with the present owner.
    pub(crate) fn start(session: Session) -> Self {
        clock::follow(session.client().clock_ahead_ms());
        let live = Self {
            session,
            status: RwSignal::new(None),
            declared: RwSignal::new(None),
            index: RwSignal::new(Index::default()),
            scope: RwSignal::new(Scope::UNLIMITED),
            meter: RwSignal::new(Meter::default()),
            timeline: RwSignal::new(Timeline::default()),
            timeline_problem: RwSignal::new(None),
            problem: RwSignal::new(None),
            heard_ms: RwSignal::new(0),
            now_ms: RwSignal::new(now_ms()),
            stream_open: RwSignal::new(false),
            status_works: RwSignal::new(true),
            is_reading: StoredValue::new(false),
            again: StoredValue::new(false),
            election: StoredValue::new_local(None),
            typed_ms: StoredValue::new(0),
        };
        live.refresh();
        live.election.set_value(Some(TabElection::new(live)));
        let poll = StoredValue::new_local(Some(Interval::new(POLL_MS, move || live.tick())));
        let seen = window_event_listener_untyped("visibilitychange", move |_| live.look());
        let typed = window_event_listener_untyped("input", move |_| {
            live.typed_ms.try_update_value(|typed_ms| *typed_ms = now_ms());
        });
        on_cleanup(move || {
            seen.remove();
            typed.remove();
            poll.try_update_value(Option::take);
            live.election.try_update_value(Option::take);
        });
        live
    }

    /// Every two seconds.
    fn tick(self) {
        self.now_ms.try_set(now_ms());
        let is_watched = self.is_watched();
        self.with_election(|election| election.want(is_watched));
        if !is_watched {
            return;
        }
        let heard_ms = self.heard_ms.try_get_untracked().unwrap_or(0);
        if self.is_connected() || heard_ms + SILENCE_MAX_MS < now_ms() {
            self.refresh();
        }
    }

    /// The tab came into sight, or went out of it.
    fn look(self) {
        let is_watched = self.is_watched();
        self.with_election(|election| election.want(is_watched));
        if is_watched {
            self.now_ms.try_set(now_ms());
            self.read_timeline_again();
            self.refresh();
        }
    }

    /// Whether somebody may see the page who is signed in.
    fn is_watched(self) -> bool {
        !document().hidden() && !untrack(|| self.session.has_expired())
    }

    /// None where the page is gone.
    fn with_election<T>(self, read: impl FnOnce(&TabElection) -> T) -> Option<T> {
        self.election.try_with_value(|election| election.as_ref().map(read)).flatten()
    }

    /// Whether this is the tab that the others hear.
    fn is_connected(self) -> bool {
        self.with_election(TabElection::is_leader) == Some(true)
    }

    /// Takes what another tab says.
    fn hear(self, text: &str) {
        let (note, is_connected) = (TabMessage::read(text), self.is_connected());
        match note {
            Some(TabMessage::Hello) if is_connected => self.refresh(),
            _ if is_connected || !self.is_watched() => {}
            Some(TabMessage::Status { ahead_ms, is_streaming, json }) => {
                clock::follow(ahead_ms);
                self.stream_open.try_set(is_streaming);
                self.read_now(Some(json.to_owned()));
            }
            Some(TabMessage::Event(json)) => self.take(json),
            Some(TabMessage::Hello) | None => {}
        }
    }

    /// How the console hears of news.
    pub(crate) fn link(self) -> Link {
        match (self.stream_open.get(), self.status_works.get()) {
            (_, false) => Link::Lost,
            (_, true) if self.heard_ms.get() == 0 => Link::Connecting,
            (true, true) => Link::Live,
            (false, true) => Link::Polling,
        }
    }

    /// Reads status and configuration now, or once more if that is under way.
    pub(crate) fn refresh(self) {
        self.read_now(None);
    }

    /// `told`: the status, where another tab has read it.
    fn read_now(self, told: Option<String>) {
        match self.is_reading.try_get_value() {
            None => return,
            Some(true) => {
                if told.is_none() {
                    self.again.set_value(true);
                }
                return;
            }
            Some(false) => self.is_reading.set_value(true),
        }
        spawn_local(async move {
            let read = self.read(told).await;
            // The page may be gone.
            if self.is_reading.try_get_value().is_none() {
                return;
            }
            self.is_reading.set_value(false);
            match read {
                Ok(()) => {
                    self.status_works.set(true);
                    self.problem.set(None);
                }
                Err(problem) if problem.status == 401 => self.session.expired(),
                Err(problem) => {
                    self.status_works.set(false);
                    self.problem.set(Some(problem));
                }
            }
            if self.again.get_value() {
                self.again.set_value(false);
                self.refresh();
            }
        });
    }

    /// Reads what all nodes remember of their traffic groups.
    pub(crate) fn read_timeline(self) {
        let client = self.session.client();
        spawn_local(async move {
            let query = HaEventsQuery { limit: Some(TIMELINE_COUNT), ..HaEventsQuery::default() };
            match client.ha_events(&query).await {
                Ok(read) => {
                    self.timeline_problem.try_set(None);
                    self.timeline.try_update(|timeline| timeline.read(read));
                }
                Err(error) => {
                    self.timeline_problem.try_set(Some(explain(&error)));
                }
            }
        });
    }

    /// Reads it once more, where a page has asked for it: events may have been missed.
    fn read_timeline_again(self) {
        if self.timeline.try_with_untracked(|timeline| timeline.is_read) == Some(true) {
            self.read_timeline();
        }
    }

    async fn read(self, told: Option<String>) -> Result<(), Problem> {
        let client = self.session.client();
        let json = match told {
            Some(json) => json,
            None => self.ask(&client).await?,
        };
        self.pause_in_typing().await;
        let status: ClusterStatus =
            ballast_client::tolerant::from_slice(json.as_bytes()).map_err(|why| unusable(&why))?;
        let index = status.index;
        let known = self.declared.try_with_untracked(|d| d.as_ref().map(|d| d.index)).flatten();
        let states = self.status.try_with_untracked(|it| it.as_ref().map(states_without_quorum));
        let is_current =
            known == Some(index) && states.flatten() == Some(states_without_quorum(&status));
        let declared = if is_current { None } else { Some(self.all(&client, index).await?) };
        let now = now_ms();
        // Each is skipped where the page is gone.
        self.now_ms.try_set(now);
        self.heard_ms.try_set(now);
        self.meter.try_update(|meter| meter.observe(crate::format::f64_of(now), &status));
        if let Some(declared) = declared {
            let same = self.declared.try_with_untracked(|old| {
                old.as_ref()
                    .is_some_and(|old| Declared { index: old.index, ..declared.clone() } == *old)
            });
            if same == Some(true) {
                // Only the index moved on: nothing to draw anew.
                self.declared.try_update_untracked(|old| {
                    if let Some(old) = old {
                        old.index = declared.index;
                    }
                });
            } else {
                self.declared.try_set(Some(declared));
            }
        }
        self.status.try_set(Some(status));
        Ok(())
    }

    /// Waits while somebody types.
    async fn pause_in_typing(self) {
        let begun_ms = now_ms();
        while now_ms() < begun_ms + TYPING_MAX_MS
            && self.typed_ms.try_get_value().is_some_and(|typed_ms| now_ms() < typed_ms + TYPING_MS)
        {
            TimeoutFuture::new(TYPING_LOOK_MS).await;
        }
    }

    /// Asks for the status, and tells the other tabs.
    async fn ask(self, client: &Client) -> Result<String, Problem> {
        let request = Request::api(Method::GET, ["status"]);
        let answer = within(STATUS_MAX_MS, client.send(&request)).await?;
        let ahead_ms = client.clock_ahead_ms();
        clock::follow(ahead_ms);
        let json = String::from_utf8_lossy(&answer.body).into_owned();
        let is_streaming = self.stream_open.try_get_untracked().unwrap_or(false);
        self.with_election(|election| {
            election.tell(TabMessage::Status { ahead_ms, is_streaming, json: &json })
        });
        Ok(json)
    }

    /// What is declared as of `index`.
    async fn all(self, client: &Client, index: u64) -> Result<Declared, Problem> {
        let (all, pools, virtual_servers, nodes, traffic_groups) = join5(
            within(LIST_MAX_MS, client.resource_index()),
            list(client, Kind::Pool),
            list(client, Kind::VirtualServer),
            scope_and_nodes(client),
            list(client, Kind::TrafficGroup),
        )
        .await;
        let (all, (scope, nodes)) = (Index::new(all?), nodes?);
        if self.scope.try_with_untracked(|old| *old != scope) == Some(true) {
            self.scope.set(scope);
        }
        self.index.try_maybe_update(|old| {
            let is_new = *old != all;
            *old = all;
            (is_new, ())
        });
        Ok(Declared {
            index,
            pools: pools?,
            virtual_servers: virtual_servers?,
            nodes,
            traffic_groups: traffic_groups?,
        })
    }

    /// Takes an event, and has the rest read that it may have changed.
    fn take(self, json: &str) {
        self.with_election(|election| election.tell(TabMessage::Event(json)));
        // A kind that this console does not know yet: everything is read anyway.
        if let Ok(event) = ballast_client::sse::event(json) {
            self.apply(&event);
        }
        if self.is_connected() {
            self.refresh();
        }
    }

    fn apply(self, event: &Event) {
        self.status.try_update(|status| {
            if let Some(status) = status {
                summary::apply_event(status, event);
            }
        });
        if let EventBody::Ha { transition } = &event.body {
            self.timeline.try_update(|timeline| timeline.insert(transition.clone()));
        }
        if matches!(event.body, EventBody::Lagged) {
            self.read_timeline_again();
            self.declared.try_update_untracked(|declared| {
                if let Some(declared) = declared {
                    declared.index = 0;
                }
            });
        }
    }
}

/// A scoped account sees no nodes. It does not ask for them, because each refusal is a line in the audit trail.
async fn scope_and_nodes<T: DeserializeOwned>(client: &Client) -> Result<(Scope, Vec<T>), Problem> {
    let account = within(LIST_MAX_MS, client.account()).await?;
    let scope: Scope = account.scope.iter().filter_map(|label| label.parse().ok()).collect();
    let nodes = if account.scope.is_empty() { list(client, Kind::Node).await? } else { Vec::new() };
    Ok((scope, nodes))
}

/// All of a kind; none where the account is limited to labels and the kind has none.
async fn list<T: DeserializeOwned>(client: &Client, kind: Kind) -> Result<Vec<T>, Problem> {
    match within(LIST_MAX_MS, client.list_all_as(kind, ListQuery::default())).await {
        Err(problem) if problem.status == 403 => Ok(Vec::new()),
        listed => listed,
    }
}

/// A connection that was cut without a word never answers: its call is given up after a while.
pub(crate) async fn within<T>(
    ms: u32,
    call: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, Problem> {
    match select(pin!(call), pin!(TimeoutFuture::new(ms))).await {
        Either::Left((answer, _)) => answer.map_err(|error| explain(&error)),
        Either::Right(_) => Err(unreachable()),
    }
}
