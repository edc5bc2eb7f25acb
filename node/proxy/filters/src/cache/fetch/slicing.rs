//! Decides whether a response is stored in slices, and whether the stored slices still apply.

use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ballast_http::{Response, ResponseHead};

use super::{Fetch, as_whole, total_length};
use crate::cache::content::{Content, Slices};
use crate::cache::entry::Entry;
use crate::cache::store::Lookup;
use crate::{Context, Fetcher, MemberId};

/// The size of a slice, unless `max_object_bytes` is smaller.
const SLICE_BYTES: usize = 1024 * 1024;

impl Fetch {
    /// The entry for a response that is too large to be stored whole, if it can be stored in slices.
    pub(in crate::cache) fn sliced_entry(
        &self,
        response: &Response,
        now_ms: u64,
    ) -> Option<Arc<Entry>> {
        let head = &response.head;
        let length = match head.status {
            200 if head
                .headers
                .list("accept-ranges")
                .any(|it| it.eq_ignore_ascii_case(b"bytes")) =>
            {
                response.body.length()?
            }
            206 => total_length(head)?,
            _ => return None,
        };
        let max_bytes = self.settings.cache.max_sliced_bytes.unwrap_or(self.store.disk_max_bytes());
        let slice_bytes = self.max_object_bytes().min(SLICE_BYTES) as u64;
        if !(self.max_object_bytes() as u64 + 1..=max_bytes).contains(&length)
            || slice_bytes == 0
            || !self.may_store()
            || self.store.hints.is_uncacheable(self.slicing_hint_id(), now_ms)
        {
            return None;
        }
        let entry = self.judge(&as_whole(head), now_ms).ok().filter(Entry::has_strong_validator)?;
        // `self.stored` is empty if a missing slice could not be fetched, but the other slices are still good.
        let content = match self.store.look_up(&self.key, &self.request.headers, false) {
            Lookup::Match(old)
                if old.content.slices().is_some_and(|it| it.length == length)
                    && old.is_same_version(&head.headers)
                    && old.vary.covers(&entry.vary) =>
            {
                old.content.clone()
            }
            _ => Content::Sliced(Arc::new(Slices::new(
                RandomState::new().hash_one(length),
                length,
                slice_bytes,
            ))),
        };
        content.slices()?.response_ms.store(self.waited_ms(now_ms), Relaxed);
        Some(Arc::new(Entry { content, ..entry }))
    }

    /// The time since the request was forwarded.
    pub(in crate::cache) fn waited_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.sent_ms)
    }

    /// Whether the client is likely to read to the end of the file. A browser's player asks for that too, but then seeks.
    pub(in crate::cache) fn is_download(&self) -> bool {
        let headers = &self.request.headers;
        let is_player = matches!(headers.get_str("sec-fetch-dest"), Some("audio" | "video"));
        headers.get("range").is_none_or(|it| it.ends_with(b"-") && !is_player)
    }

    /// How much this cache can hold, in memory or on disk.
    pub(in crate::cache) fn capacity_bytes(&self) -> u64 {
        let memory = self.store.max_bytes().max(1);
        let quota =
            self.partition.quota.load().as_ref().map_or(memory, |it| it.max_bytes.min(memory));
        (u128::from(self.store.disk_max_bytes()).max(memory as u128) * quota as u128
            / memory as u128) as u64
    }

    /// The member that sent the stored slices, unless it is draining.
    pub(super) fn source(&self, cx: &Context<'_>) -> Option<(Rc<dyn Fetcher>, MemberId)> {
        let member = (*self.stored.as_ref()?.content.slices()?.member())?;
        Some((cx.fetcher().filter(|it| it.takes_new(member))?, member))
    }

    /// Revalidates a sliced response with the member that sent it, if `response` has the same length but other validators.
    /// Members often have different modification times for the same file. Returns that member's 304 response.
    pub(in crate::cache) async fn ask_source(
        &self,
        cx: &Context<'_>,
        response: &Response,
    ) -> Option<ResponseHead> {
        let stored = self.stored.as_ref().filter(|_| self.is_revalidating)?;
        let (slices, head) = (stored.content.slices()?, &response.head);
        if total_length(head).or(response.body.length()) != Some(slices.length)
            || stored.is_same_version(&head.headers)
        {
            return None;
        }
        let (fetcher, member) = self.source(cx)?;
        let mut request = self.unconditional_request();
        request.headers.append("Range", "bytes=0-0");
        stored.set_validators(&mut request.headers);
        let (response, _) = fetcher.fetch(request, Some(member)).await.ok()?;
        Some(response.head).filter(|it| it.status == 304)
    }

    /// Forwards this URL's large responses for a while, because a range request has failed.
    pub(in crate::cache) fn stop_slicing(&self, now_ms: u64) {
        self.store.hints.mark_uncacheable(self.slicing_hint_id(), now_ms);
    }

    fn slicing_hint_id(&self) -> u64 {
        self.store.hash(&self.key.bytes)
    }

    /// Whether a 206 response to this request may be served to all clients that get `whole`.
    pub(in crate::cache) fn admits_part(&self, head: &ResponseHead, whole: &Entry) -> bool {
        self.judge(&as_whole(head), whole.created_ms)
            .is_ok_and(|part| whole.vary.covers(&part.vary))
    }
}
