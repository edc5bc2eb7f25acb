//! Fetches parts of a stored response with range requests, and stores those that are slices.
//!
//! Invariant: a member's bytes are used only if its validators and the total length equal those of the stored response.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use ballast_http::{Body, BodyError, BodyEvent, BodySource, Response, ResponseHead};
use tokio::time::{Instant, timeout};

use super::content::Slices;
use super::entry::Entry;
use super::fetch::{self, Fetch};
use super::fill::Fill;
use super::flight::{Joined, Landing};
use super::key::Key;
use super::respond::content_range;
use super::store::{Download, Lookup};
use crate::{Fetcher, MemberId};

mod bulk;
mod stall;

pub(super) use bulk::{Bulk, Progress};

/// How many requests it may take to find a member that has the stored version.
const REQUEST_MAX_COUNT: usize = 4;
/// How much longer than twice its usual time a member may take to respond, before the pool selects again, in ms.
const PATIENCE_MS: u64 = 5_000;

/// Why a part of the content cannot be had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unavailable {
    #[error("the file has changed on the members")]
    Changed,
    #[error("a member responded to a range request with status {0}")]
    Refused(u16),
    #[error("no member sent the missing part")]
    Failed,
}

/// One client's access to the parts of `entry`.
pub(super) struct Ranges {
    pub(super) parent: Box<Fetch>,
    pub(super) entry: Arc<Entry>,
    fetcher: Rc<dyn Fetcher>,
    /// Whether the last slice could be stored. If not, reading ahead would fetch everything twice.
    is_storing: Cell<bool>,
    /// The member that this download depends on.
    member: Cell<Option<MemberId>>,
    is_member_failing: Cell<bool>,
    _download: Option<Download>,
}

impl Ranges {
    pub(super) fn new(fetch: &Fetch, fetcher: Rc<dyn Fetcher>, entry: &Arc<Entry>) -> Self {
        Self {
            parent: fetch.with_key(fetch.key.clone()),
            entry: Arc::clone(entry),
            fetcher,
            _download: entry
                .content
                .slices()
                .map(|it| Download::begin(&fetch.store, &fetch.key, it.id)),
            member: Cell::default(),
            is_member_failing: Cell::default(),
            is_storing: Cell::new(true),
        }
    }

    /// The bytes that are stored together with the one at `offset`.
    pub(super) fn bounds(&self, offset: u64) -> Range<u64> {
        let Some(slices) = self.slices() else { return 0..self.length() };
        let start = offset - offset % slices.slice_bytes;
        start..slices.length.min(start + slices.slice_bytes)
    }

    /// The key of the entry that holds the byte at `offset`.
    pub(super) fn key(&self, offset: u64) -> Key {
        let key = &self.parent.key;
        self.slices().map_or_else(|| key.clone(), |it| key.of_slice(it.id, offset / it.slice_bytes))
    }

    /// The entry that holds the byte at `offset`.
    pub(super) fn stored(&self, offset: u64) -> Option<Arc<Entry>> {
        if self.slices().is_none() {
            return Some(Arc::clone(&self.entry));
        }
        match self.parent.store.look_up(&self.key(offset), &self.parent.request.headers, true) {
            Lookup::Match(entry) => Some(entry),
            Lookup::OtherVariant(_) | Lookup::Nothing => None,
        }
    }

    /// Fetches the slice at `offset` in a task.
    pub(super) fn prefetch(self: &Rc<Self>, offset: u64) {
        if self.is_storing.get() && self.stored(offset).is_none() {
            let ranges = Rc::clone(self);
            // If this fails, the client's own request for the slice tries again.
            self.fetcher.spawn(Box::pin(async move {
                drop(ranges.fetch(offset..offset + 1, false).await);
            }));
        }
    }

    /// A body with the start of `wanted`. It is empty if another request has stored those bytes in the meantime.
    /// `is_urgent` means that the client's response has begun, so that it is worth skipping through a whole response.
    pub(super) async fn fetch(
        &self,
        wanted: Range<u64>,
        is_urgent: bool,
    ) -> Result<Body, Unavailable> {
        let bounds =
            if self.slices().is_some() { self.bounds(wanted.start) } else { wanted.clone() };
        let within = wanted.start - bounds.start..wanted.end.min(bounds.end) - bounds.start;
        self.select_member(is_urgent);
        let mut fetch = None;
        // A slice that is stored but cannot be read in time is not stored again.
        if self.stored(wanted.start).is_none() {
            let fetch = fetch.insert(self.parent.with_key(self.key(wanted.start)));
            if let Some(body) = follow(fetch, &within).await {
                return Ok(body);
            }
            fetch.store.pace_writes().await;
        }
        let Response { head, mut body } = self.request(&bounds).await?;
        if !is_urgent {
            self.check_before_start(&head)?;
        } else if head.status == 200 {
            self.forget();
            return Ok(trim(body, wanted));
        }
        let fill = fetch.filter(|it| it.admits_part(&head, &self.entry)).and_then(|fetch| {
            Fill::new(fetch, self.entry.new_slice(), &mut body, Some(bounds.end - bounds.start))
        });
        self.is_storing.set(fill.is_some());
        Ok(match fill {
            Some(fill) => fill.share(within, |task| self.fetcher.spawn(task)),
            None => trim(body, within),
        })
    }

    /// Fails if it is better to forward the client's request: the member ignores ranges, or has a personal version.
    fn check_before_start(&self, head: &ResponseHead) -> Result<(), Unavailable> {
        if head.status == 200 {
            self.forget();
        } else if self.parent.admits_part(head, &self.entry) {
            return Ok(());
        }
        self.is_storing.set(false);
        Err(Unavailable::Refused(head.status))
    }

    /// A download may stay with a draining member, but must not start there.
    fn select_member(&self, has_begun: bool) {
        if self.member.get().is_none() {
            let known = self.slices().and_then(|it| *it.member());
            self.depend_on(known.filter(|it| has_begun || self.fetcher.takes_new(*it)));
        }
    }

    /// A response with `range` of the stored version, or with all of it.
    async fn request(&self, range: &Range<u64>) -> Result<Response, Unavailable> {
        let mut head = self.parent.unconditional_request();
        head.headers.append("Range", format!("bytes={}-{}", range.start, range.end - 1));
        // After an error, every second attempt goes wherever the pool sends it.
        let mut preferred = self.member.get().filter(|_| !self.is_member_failing.take());
        let usual_ms = self.slices().map_or(0, |it| it.response_ms.load(Relaxed));
        let (patience, mut why) =
            (Duration::from_millis(PATIENCE_MS + 2 * usual_ms), Unavailable::Changed);
        for number in 1..=REQUEST_MAX_COUNT {
            let (asked, sent) = (preferred.take(), Instant::now());
            // The last request has only the configured timeout, in case all members have become slow.
            let limit = if number < REQUEST_MAX_COUNT { patience } else { Duration::MAX };
            let Ok(fetched) = timeout(limit, self.fetcher.fetch(head.clone(), asked)).await else {
                why = Unavailable::Failed;
                // Another client may have found a working member.
                preferred = self
                    .slices()
                    .and_then(|it| *it.member())
                    .filter(|it| ![asked, self.member.get()].contains(&Some(*it)));
                continue;
            };
            let Ok((mut response, member)) = fetched else {
                self.is_member_failing.set(asked.is_some());
                return Err(Unavailable::Failed);
            };
            let headers = &response.head.headers;
            let is_expected = match response.head.status {
                200 => response.body.length().is_none_or(|length| length == self.length()),
                206 => {
                    // Some members limit the size of a range. The first slice is enough.
                    let least = self.bounds(range.start).end.min(range.end);
                    let end =
                        range.start.saturating_add(response.body.length().unwrap_or(u64::MAX));
                    let sent = range.start..end.clamp(least, range.end);
                    headers.get_str("content-range") == Some(&content_range(&sent, self.length()))
                }
                404 | 410 | 416 => false,
                status if fetch::is_error(status) || status == 429 => {
                    self.is_member_failing.set(asked.is_some() && asked == member);
                    return Err(Unavailable::Failed);
                }
                status => return Err(Unavailable::Refused(status)),
            };
            if is_expected && self.entry.is_same_version(headers) {
                if let Some(slices) = self.slices() {
                    *slices.member() = member;
                    slices.response_ms.store(sent.elapsed().as_millis() as u64, Relaxed);
                }
                response.body = stall::limit(response.body, 2 * patience);
                self.depend_on(member);
                return Ok(response);
            }
        }
        if why == Unavailable::Changed {
            self.forget();
        }
        Err(why)
    }

    fn depend_on(&self, member: Option<MemberId>) {
        if let Some(id) = member.filter(|_| self.member.replace(member) != member) {
            self.fetcher.hold(id);
        }
    }

    /// Removes the stored response, because it cannot be completed.
    fn forget(&self) {
        self.is_storing.set(false);
        self.parent.store.remove(&self.parent.key, &self.entry);
    }

    fn slices(&self) -> Option<&Slices> {
        self.entry.content.slices()
    }

    fn length(&self) -> u64 {
        self.entry.content.length().unwrap_or(0)
    }
}

/// Reads from another request that is fetching the same slice. Returns `None` if `fetch` must get it itself.
async fn follow(fetch: &mut Fetch, range: &Range<u64>) -> Option<Body> {
    fetch.look_up();
    let limit = Duration::from_millis(fetch.settings.cache.collapse_timeout_ms.into());
    if let Joined::Follower(waiter) = fetch.join()
        && let Ok(Landing::Streaming(stream, _)) = timeout(limit, waiter.wait()).await
    {
        return stream.read(range.clone());
    }
    fetch.look_up();
    fetch.stored.is_some().then(Body::empty)
}

fn trim(body: Body, range: Range<u64>) -> Body {
    Body::new(Trimmed { body, range }, None)
}

struct Trimmed {
    body: Body,
    /// The wanted bytes, counted from the next one of `body`.
    range: Range<u64>,
}

impl BodySource for Trimmed {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        if self.range.is_empty() {
            return Poll::Ready(Ok(BodyEvent::End));
        }
        let BodyEvent::Data(data) = ready!(self.body.poll_event(cx))? else {
            return Poll::Ready(Err(BodyError::Incomplete));
        };
        let [start, end] = [self.range.start, self.range.end].map(|it| it.min(data.len() as u64));
        self.range = self.range.start - start..self.range.end - end;
        if start == end {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(Ok(BodyEvent::Data(data.slice(start as usize..end as usize))))
    }
}
