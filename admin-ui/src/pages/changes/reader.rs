//! Loads the change history or audit trail page by page, and refreshes it after every write.

use std::collections::BTreeMap;

use ballast_client::{Client, ClientError, HistoryQuery, MeasurementsQuery};
use ballast_model::Problem;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_query_map;

use super::times::{Days, Span};
use crate::components::recalled;
use crate::editor::forms;
use crate::i18n;
use crate::live::Live;
use crate::past::digest::Digest;
use crate::past::{Feed, Line, What, seen, together};
use crate::session::{Session, explain};
use crate::subscribe::subscribe;

/// Number of entries per request. This is the API's maximum page size.
const PAGE_COUNT: u32 = 500;
/// Number of entries reloaded after a write.
const REFRESH_COUNT: u32 = 50;
/// Number of entries shown initially, and added by each "Show older".
const SHOWN_COUNT: usize = 100;
/// How long nodes retain events, such as member failures and failovers, in ms.
const EVENT_RETENTION_MS: u64 = 30 * 24 * 60 * 60 * 1_000;
/// The step of the metrics query, in ms. It is coarse, because only the events in the response are used.
const EVENT_STEP_MS: u64 = 24 * 60 * 60 * 1_000;
/// Interval between polls for node events, in ms.
const EVENT_POLL_INTERVAL_MS: u64 = 30_000;

/// The log that the entries come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Changes,
    /// The audit trail, which also includes denied attempts.
    Trail,
}

/// The filter that is sent to the API.
#[derive(Clone, Debug, Default, PartialEq)]
struct HistoryFilter {
    /// Only the entries of this resource, such as `pools/web`. Empty for all resources.
    resource: String,
    span: Span,
}

/// Which page of entries to load.
enum PageRequest {
    First,
    Latest,
    /// The page that starts at this cursor.
    Older(String),
}

/// An entry to display. The first entry of each day carries that day's heading.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct DatedLine {
    pub(super) line: Line,
    pub(super) day: Option<String>,
}

/// The loaded entries and their filters. Cheap to copy.
#[derive(Clone, Copy)]
pub(crate) struct HistoryReader {
    session: Session,
    live: Live,
    pub(super) source: Source,
    /// The resource named in the URL.
    pub(super) resource: Memo<String>,
    pub(super) span: RwSignal<Span>,
    pub(super) search: RwSignal<String>,
    /// The filter checkbox. In the history, it adds node events. In the audit trail, it selects denied attempts.
    pub(super) is_special: RwSignal<bool>,
    pub(super) feed: RwSignal<Option<Feed>>,
    seen: RwSignal<Vec<Line>>,
    /// Summaries by index; empty for changes whose details could not be loaded.
    pub(super) digests: RwSignal<BTreeMap<u64, Digest>>,
    pub(super) problem: RwSignal<Option<Problem>>,
    pub(super) is_reading: RwSignal<bool>,
    shown_count: RwSignal<usize>,
    /// All loaded entries that match the search.
    found: Memo<Vec<Line>>,
}

impl HistoryReader {
    /// Starts loading entries, filtered by the URL's query parameters.
    pub(crate) fn new(source: Source) -> Self {
        let query = use_query_map();
        let resource = Memo::new(move |_| query.with(|it| it.get("resource").unwrap_or_default()));
        Self::of(source, resource, recalled())
    }

    /// Starts loading the entries of one resource, such as `pools/web`, or of all resources if `resource` is empty.
    pub(super) fn of(source: Source, resource: Memo<String>, search: RwSignal<String>) -> Self {
        let digests = RwSignal::new(BTreeMap::<u64, Digest>::new());
        let is_special = RwSignal::new(false);
        let (feed, seen) = (RwSignal::new(None::<Feed>), RwSignal::new(Vec::new()));
        let found = Memo::new(move |_| {
            let search = search.get().to_lowercase();
            let mut lines = feed.with(|feed| feed.as_ref().map(|feed| feed.lines.clone()));
            if let (Some(changes), Source::Changes, true) = (&mut lines, source, is_special.get()) {
                *changes = together(std::mem::take(changes), seen.get());
            }
            let mut lines = lines.unwrap_or_default();
            let only_refused = source == Source::Trail && is_special.get();
            lines.retain(|line| !only_refused || matches!(line.what, What::Refused { .. }));
            if !search.is_empty() {
                digests.with(|all| lines.retain(|it| it.holds_with(&search, all.get(&it.index))));
            }
            lines
        });
        let reader = Self {
            session: Session::here(),
            live: Live::here(),
            source,
            resource,
            digests,
            span: RwSignal::new(Span::default()),
            search,
            is_special,
            feed,
            seen,
            problem: RwSignal::new(None),
            is_reading: RwSignal::new(false),
            shown_count: RwSignal::new(SHOWN_COUNT),
            found,
        };
        reader.follow();
        if source == Source::Changes {
            reader.poll_node_events();
        }
        reader.load_digests();
        reader
    }

    /// The number of matching entries, and whether older entries remain to be loaded.
    pub(super) fn count(self) -> (usize, bool) {
        let has_older =
            |feed: &Option<Feed>| feed.as_ref().is_some_and(|feed| feed.next_cursor.is_some());
        (self.found.with(Vec::len), self.feed.with(has_older))
    }

    /// The entries to display.
    pub(super) fn shown(self) -> Vec<DatedLine> {
        let (days, mut last) = (Days::of(self.live.now_ms.get_untracked()), String::new());
        let dated = |line: &Line| {
            let name = days.name(line.at_ms);
            let day = (name != last).then(|| name.clone());
            last = name;
            DatedLine { line: line.clone(), day }
        };
        let count = self.shown_count.get();
        self.found.with(|found| found.iter().take(count).map(dated).collect())
    }

    /// Whether there are more entries to show.
    pub(super) fn has_more(self) -> bool {
        let (count, has_older) = self.count();
        has_older || count > self.shown_count.get()
    }

    /// Shows more entries, and loads another page if needed.
    pub(super) fn more(self) {
        self.shown_count.update(|count| *count += SHOWN_COUNT);
        if untrack(|| self.count().0 < self.shown_count.get()) {
            self.read_older();
        }
    }

    /// The download URL of the latest audit entries.
    pub(crate) fn file(self) -> String {
        let HistoryFilter { resource, span } = self.asked();
        let (since_ms, until_ms) = span.bounds(self.live.now_ms.get_untracked());
        let mut path = format!("/api/v1/audit?limit={PAGE_COUNT}");
        let times = [("since_ms", since_ms), ("until_ms", until_ms)];
        for (name, at_ms) in times.into_iter().filter_map(|(name, at_ms)| Some((name, at_ms?))) {
            path.push_str(&format!("&{name}={at_ms}"));
        }
        // Resource names contain no characters that need URL encoding.
        if !resource.is_empty() {
            path.push_str(&format!("&resource={resource}"));
        }
        path
    }

    fn asked(self) -> HistoryFilter {
        HistoryFilter { resource: self.resource.get(), span: self.span.get() }
    }

    fn follow(self) {
        let index = Memo::new(move |_| {
            self.live.status.with(|status| status.as_ref().map(|status| status.index))
        });
        Effect::new(move |before: Option<HistoryFilter>| {
            subscribe(index);
            let asked = self.asked();
            if before.as_ref() == Some(&asked) {
                self.read(&asked, PageRequest::Latest);
            } else {
                self.feed.set(None);
                self.shown_count.set(SHOWN_COUNT);
                self.read(&asked, PageRequest::First);
            }
            asked
        });
        // While a filter is active, keep loading older pages, because they may contain matches.
        Effect::new(move |_| {
            let is_filtered = self.search.with(|search| !search.trim().is_empty())
                || (self.source == Source::Trail && self.is_special.get());
            // After an error, wait for the next successful refresh before retrying.
            let can_read = !self.is_reading.get() && self.problem.with(Option::is_none);
            if is_filtered && can_read && self.count().1 {
                self.read_older();
            }
        });
    }

    fn read_older(self) {
        let cursor = self
            .feed
            .with_untracked(|feed| feed.as_ref().and_then(|feed| feed.next_cursor.clone()));
        if let Some(cursor) = cursor.filter(|_| !self.is_reading.get_untracked()) {
            self.read(&untrack(|| self.asked()), PageRequest::Older(cursor));
        }
    }

    fn read(self, asked: &HistoryFilter, part: PageRequest) {
        let mut query = HistoryQuery::default();
        let count = if matches!(part, PageRequest::Latest) { REFRESH_COUNT } else { PAGE_COUNT };
        query.limit = Some(count);
        query.resource = Some(asked.resource.clone()).filter(|it| !it.is_empty());
        (query.since_ms, query.until_ms) = asked.span.bounds(self.live.now_ms.get_untracked());
        if let PageRequest::Older(cursor) = &part {
            query.cursor = Some(cursor.clone());
            self.is_reading.set(true);
        }
        let (client, asked) = (self.session.client(), asked.clone());
        spawn_local(async move {
            let page = page(&client, self.source, &query).await;
            if matches!(part, PageRequest::Older(_)) {
                self.is_reading.try_set(false);
            }
            // The filter may have changed, or the page may have been closed, during the request.
            let Some(resource) = self.resource.try_get_untracked() else { return };
            if (HistoryFilter { resource, span: self.span.get_untracked() }) != asked {
                return;
            }
            match page {
                Ok(page) => {
                    self.problem.set(None);
                    self.feed.update(|feed| take(feed, part, page));
                }
                Err(error) if error.status() == Some(401) => self.session.expired(),
                Err(error) => self.problem.set(Some(explain(&error))),
            }
        });
    }

    /// Loads the details of the edits that are shown, and of those whose resource list is truncated, so that a search
    /// covers all of their resources. One request at a time: each makes the node unpack two configurations.
    fn load_digests(self) {
        let is_loading = RwSignal::new(false);
        Effect::new(move |_| {
            if is_loading.get() {
                return;
            }
            let Some(index) = self.next_without_digest() else { return };
            is_loading.set(true);
            let client = self.session.client();
            spawn_local(async move {
                // The API's field names are English words; other languages use the labels of the forms.
                let labels = if i18n::is_english() { None } else { forms(&client).await.ok() };
                let digest = match client.change(index).await {
                    Ok(detail) => Digest::new(&detail.items, labels),
                    // The line is shown without a summary; its own page reports the error.
                    Err(_) => Digest::default(),
                };
                self.digests.try_update(|all| all.insert(index, digest));
                is_loading.try_set(false);
            });
        });
    }

    fn next_without_digest(self) -> Option<u64> {
        let is_missing = |line: &&Line| {
            line.is_edit() && self.digests.with(|all| !all.contains_key(&line.index))
        };
        let count = self.shown_count.get();
        let shown = self.found.with(|it| it.iter().take(count).find(is_missing).map(|it| it.index));
        shown.or_else(|| {
            self.feed.with(|feed| {
                let lines = feed.iter().flat_map(|feed| &feed.lines);
                let mut truncated = lines.filter(|it| it.resources.len() < it.resource_count);
                truncated.find(is_missing).map(|it| it.index)
            })
        })
    }

    /// Polls the nodes for events while the user has chosen to include them.
    fn poll_node_events(self) {
        let turn = Memo::new(move |_| self.live.now_ms.get() / EVENT_POLL_INTERVAL_MS);
        // Omit events older than the oldest loaded change, since the changes around them would be missing.
        let oldest_ms = Memo::new(move |_| {
            self.feed.with(|feed| {
                let feed = feed.as_ref().filter(|feed| feed.next_cursor.is_some())?;
                feed.lines.last().map(|line| line.at_ms)
            })
        });
        Effect::new(move |_| {
            if !self.is_special.get() {
                return;
            }
            subscribe(turn);
            let (asked, oldest_ms) = (self.asked(), oldest_ms.get());
            let now_ms = self.live.now_ms.get_untracked();
            let (since_ms, until_ms) = asked.span.bounds(now_ms);
            let since_ms =
                since_ms.max(oldest_ms).unwrap_or(now_ms.saturating_sub(EVENT_RETENTION_MS));
            let client = self.session.client();
            spawn_local(async move {
                match node_events(&client, since_ms, until_ms).await {
                    Ok(mut lines) => {
                        lines.retain(|line| {
                            let mut resources = line.resources.iter().map(ToString::to_string);
                            asked.resource.is_empty() || resources.any(|it| it == asked.resource)
                        });
                        self.seen.try_set(lines);
                    }
                    Err(error) if error.status() == Some(401) => self.session.expired(),
                    Err(error) => {
                        self.problem.try_set(Some(explain(&error)));
                    }
                }
            });
        });
    }
}

async fn page(client: &Client, source: Source, query: &HistoryQuery) -> Result<Feed, ClientError> {
    Ok(match source {
        Source::Changes => {
            let page = client.history(query).await?;
            Feed::of_changes(&page.items, page.next_cursor)
        }
        Source::Trail => {
            let page = client.audit(query).await?;
            Feed::of_audit_log(page.items, page.next_cursor)
        }
    })
}

fn take(feed: &mut Option<Feed>, part: PageRequest, page: Feed) {
    match part {
        PageRequest::First => *feed = Some(page),
        PageRequest::Latest => feed.get_or_insert_default().renew(page),
        PageRequest::Older(cursor) => {
            // A refresh may have replaced the entries that this page follows.
            if let Some(feed) = feed.as_mut().filter(|it| it.next_cursor.as_ref() == Some(&cursor))
            {
                feed.extend(page);
            }
        }
    }
}

async fn node_events(
    client: &Client,
    since_ms: u64,
    until_ms: Option<u64>,
) -> Result<Vec<Line>, ClientError> {
    let mut query = MeasurementsQuery::default();
    (query.since_ms, query.until_ms) = (Some(since_ms), until_ms);
    query.step_ms = Some(EVENT_STEP_MS);
    Ok(seen(&client.measurements(&query).await?.marks))
}
