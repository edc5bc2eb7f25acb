//! Fetches the missing slices of a download with one request, as fast as the disk or a client takes them.
//!
//! The member then keeps the file open, so the download completes even if the file is replaced or its URL expires.
//! If the request fails, clients fetch the remaining slices one by one.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use ballast_http::{Body, BodyError, BodyEvent, BodySource};
use bytes::Bytes;
use tokio::sync::watch;
use tokio::task::coop::consume_budget;

use super::{Ranges, Unavailable};
use crate::cache::entry::Entry;
use crate::cache::fill::Fill;

/// How many slices may be in memory only, ahead of the clients.
const AHEAD_MAX_COUNT: u64 = 4;
const PAUSE_MAX_MS: u64 = 256;

/// A client's view of a bulk fetch, which stops when it has no clients.
pub(in crate::cache) struct Bulk(watch::Receiver<Progress>);

pub(in crate::cache) struct Progress {
    /// The end of the slice that is arriving.
    end: u64,
    /// Protects the newest slices from eviction, which would prefer them because no client has used them yet.
    newest: VecDeque<Arc<Entry>>,
}

impl Bulk {
    /// Whether it is running, and the slice that starts at `offset` is at most one ahead of it.
    pub(in crate::cache) fn is_near(&self, offset: u64) -> bool {
        self.is_running() && self.0.borrow().end >= offset
    }

    pub(in crate::cache) fn is_running(&self) -> bool {
        self.0.has_changed().is_ok()
    }

    /// Waits until it has begun the slice with the byte at `offset`, or has ended.
    pub(in crate::cache) async fn reach(&mut self, offset: u64) {
        let _has_ended = self.0.wait_for(|it| it.end > offset).await;
    }
}

impl Ranges {
    /// Starts to fetch `range`, which consists of whole slices, or joins the fetch that is running.
    pub(in crate::cache) async fn fetch_bulk(
        self: &Rc<Self>,
        range: Range<u64>,
    ) -> Result<Option<Bulk>, Unavailable> {
        // Slices must not evict each other before a slow client has read them.
        let is_useful = self.bounds(range.start).end < range.end
            && range.end - range.start <= self.parent.capacity_bytes() / 2;
        let Some(slices) = self.slices().filter(|_| is_useful) else { return Ok(None) };
        let progress =
            Arc::new(watch::Sender::new(Progress { end: range.start, newest: VecDeque::new() }));
        {
            let mut running = slices.bulk();
            if let Some(other) = running.upgrade() {
                return Ok(Some(Bulk(other.subscribe())));
            }
            *running = Arc::downgrade(&progress);
            slices.read_offset.store(range.start, Relaxed);
        }
        self.select_member(false);
        let response = self.request(&range).await?;
        self.check_before_start(&response.head)?;
        let bulk = Bulk(progress.subscribe());
        let task = Rc::clone(self).store_slices(response.body, range, progress);
        Ok(self.fetcher.spawn(Box::pin(task)).then_some(bulk))
    }

    /// Whether the slice at `offset` must wait for the disk or a client.
    fn is_too_far(&self, offset: u64) -> bool {
        self.slices().is_some_and(|slices| {
            let earlier = offset.saturating_sub(AHEAD_MAX_COUNT * slices.slice_bytes);
            let is_on_disk =
                |it: Arc<Entry>| it.content.blob().is_some_and(|it| it.copies().disk.is_some());
            earlier > slices.read_offset.load(Relaxed)
                && !self.stored(earlier).is_some_and(is_on_disk)
        })
    }

    async fn store_slices(
        self: Rc<Self>,
        body: Body,
        mut range: Range<u64>,
        progress: Arc<watch::Sender<Progress>>,
    ) {
        let source = Rc::new(RefCell::new(Source { body, unread: Bytes::new(), part_bytes: 0 }));
        // If a part has not been read to its end, the response has failed.
        while !range.is_empty() && !progress.is_closed() && source.borrow().part_bytes == 0 {
            let mut pause_ms = 1;
            while self.is_too_far(range.start) && !progress.is_closed() {
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                pause_ms = PAUSE_MAX_MS.min(2 * pause_ms);
            }
            self.parent.store.pace_writes().await;
            let Range { start, end } = self.bounds(range.start);
            (range.start, source.borrow_mut().part_bytes) = (end, end - start);
            let mut part = Body::new(Part(Rc::clone(&source)), Some(end - start));
            let mut fetch = self.parent.with_key(self.key(start));
            fetch.look_up();
            // Another request for this slice may find that the file has changed, so it is stored here in any case.
            let _role = fetch.join();
            progress.send_modify(|it| it.end = end);
            if fetch.stored.is_some() {
                drop(fetch);
                while let Ok(BodyEvent::Data(_)) = part.next_event().await {
                    consume_budget().await;
                }
            } else if let Some(fill) =
                Fill::new(fetch, self.entry.new_slice(), &mut part, Some(end - start))
            {
                fill.run().await;
            }
            if let Some(slice) = self.stored(start) {
                progress.send_modify(|it| {
                    it.newest.truncate(AHEAD_MAX_COUNT as usize);
                    it.newest.push_front(slice);
                });
            }
        }
    }
}

struct Source {
    body: Body,
    unread: Bytes,
    /// What remains of the current slice.
    part_bytes: u64,
}

/// One slice of the member's body.
struct Part(Rc<RefCell<Source>>);

impl BodySource for Part {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        let Source { body, unread, part_bytes } = &mut *self.0.borrow_mut();
        if *part_bytes == 0 {
            return Poll::Ready(Ok(BodyEvent::End));
        }
        if unread.is_empty() {
            let BodyEvent::Data(data) = ready!(body.poll_event(cx))? else {
                return Poll::Ready(Err(BodyError::Incomplete));
            };
            *unread = data;
        }
        let data = unread.split_to(unread.len().min(*part_bytes as usize));
        *part_bytes -= data.len() as u64;
        Poll::Ready(Ok(BodyEvent::Data(data)))
    }
}
