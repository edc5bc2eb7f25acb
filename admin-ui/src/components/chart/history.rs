//! Loads the metrics history for a page, and reloads it when the view changes or new data may be available.

use ballast_client::MeasurementsQuery;
use ballast_model::Problem;
use ballast_model::measurements::{Measurements, POINT_DEFAULT_COUNT, plain_step_ms};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::live::Live;
use crate::measured::view::{Period, View};
use crate::rates::Subject;
use crate::session::{Session, explain};
use crate::subscribe::subscribe;

/// Delay between the end of a step and the availability of its data point, in ms.
const LATE_MS: u64 = 1_000;
/// Maximum interval between reloads, in ms.
const REFRESH_MAX_MS: u64 = 5 * 60 * 1_000;

/// The metrics history for the current view.
#[derive(Clone, Copy)]
pub(crate) struct MetricsHistory {
    pub(crate) view: Signal<View>,
    /// The last response, and the view that it was requested for.
    read: RwSignal<Option<(View, Measurements)>>,
    /// The error of the last request, if it failed.
    pub(crate) problem: RwSignal<Option<Problem>>,
    pub(super) live: Live,
    session: Session,
}

impl MetricsHistory {
    /// Loads the metrics for `view` and keeps them up to date.
    pub(crate) fn follow(view: Signal<View>) -> Self {
        let past = Self {
            view,
            read: RwSignal::new(None),
            problem: RwSignal::new(None),
            live: Live::here(),
            session: Session::here(),
        };
        let round = Memo::new(move |before: Option<&u64>| {
            let now_ms = past.live.now_ms.get();
            match view.get().period {
                Period::Between(..) => 0,
                // Do not poll while the tab is hidden. It catches up once it is visible again.
                Period::Last(_) if document().hidden() && before.is_some() => {
                    before.copied().unwrap_or_default()
                }
                Period::Last(length_ms) => {
                    let step_ms = plain_step_ms(length_ms, POINT_DEFAULT_COUNT, false);
                    now_ms.saturating_sub(LATE_MS) / step_ms.min(REFRESH_MAX_MS)
                }
            }
        });
        Effect::new(move |_| {
            subscribe(round);
            past.load(view.get());
        });
        past
    }

    fn load(self, wanted: View) {
        let query = query(&wanted, self.live.now_ms.get_untracked());
        let client = self.session.client();
        spawn_local(async move {
            let answer = client.measurements(&query).await;
            // The view changed during the request, or the page was closed.
            if self.view.try_get_untracked().as_ref() != Some(&wanted) {
                return;
            }
            match answer {
                Ok(measured) => {
                    self.problem.set(None);
                    self.read.set(Some((wanted, measured)));
                }
                Err(error) if error.status() == Some(401) => self.session.expired(),
                Err(error) => self.problem.set(Some(explain(&error))),
            }
        });
    }

    /// Computes a value from the metrics. `None` until those of the current subject and node have loaded.
    pub(crate) fn with<T>(self, work_out: impl FnOnce(&Measurements) -> T) -> Option<T> {
        self.read.with(|read| {
            let (view, measured) = read.as_ref()?;
            // Keep showing the previous time range until the new one has loaded.
            let is_of_it =
                self.view.with(|wanted| wanted.of == view.of && wanted.node == view.node);
            is_of_it.then(|| work_out(measured))
        })
    }

    /// Whether the loaded metrics still belong to a previous view.
    pub(crate) fn is_late(self) -> bool {
        self.read.with(|read| {
            read.as_ref().is_some_and(|(view, _)| self.view.with(|wanted| wanted != view))
        })
    }
}

fn query(view: &View, now_ms: u64) -> MeasurementsQuery {
    let mut query = MeasurementsQuery::default();
    match view.of.clone() {
        Subject::All => {}
        Subject::Member { pool, member } => {
            (query.pool, query.member) = (Some(pool), Some(member));
        }
        Subject::Pool(name) => query.pool = Some(name),
        Subject::VirtualServer(name) => query.virtual_server = Some(name),
    }
    query.node.clone_from(&view.node);
    let (since_ms, until_ms) = view.period.ends(now_ms);
    query.since_ms = Some(since_ms);
    if matches!(view.period, Period::Between(..)) {
        query.until_ms = Some(until_ms);
    }
    query
}
