//! Requests that have to wait: for the disk, for another request, or for a member.

use std::sync::Arc;
use std::time::Duration;

use ballast_http::{Headers, RequestHead, Response};
use tokio::time::{Instant, timeout, timeout_at};

use super::entry::Entry;
use super::fetch::{self, Fetch};
use super::flight::{Joined, Landing};
use super::partition::CacheResult;
use super::respond::{Forwarded, Reply, Status};
use super::stream::Stream;
use super::{Pending, State, reader};
use crate::{Context, Flow, Rejection};

/// How many times a request waits for other requests before it is forwarded itself.
const WAIT_MAX_COUNT: usize = 3;
/// How much longer than the first request a second one may take. A member that serves one request at a time never responds.
const SECOND_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Serves a stored response, waits for another request, or prepares `head` to be forwarded.
pub(super) async fn resolve(
    state: &mut State,
    cx: &Context<'_>,
    head: &mut RequestHead,
    mut fetch: Box<Fetch>,
) -> Flow {
    fetch.store.lease().wait(cx.now_ms()).await;
    fetch.facts.trusted_since_ms = fetch.store.lease().trusted_since_ms(cx.now_ms());
    let limit = Duration::from_millis(fetch.settings.cache.collapse_timeout_ms.into());
    let deadline = Instant::now() + limit;
    let (mut wait_count, mut landing, mut unreadable) = (0, Landing::Retry, None);
    let mut forwarded = None;
    // A new leader also looks again: the previous one may have finished since the last lookup.
    loop {
        fetch.look_up();
        fetch.stored.take_if(|it| unreadable.as_ref().is_some_and(|other| Arc::ptr_eq(it, other)));
        let now_ms = cx.now_ms();
        if let Some(entry) = fetch.stored.clone() {
            let is_accepted = fetch.facts.accepts(&entry, now_ms);
            let refreshes = !is_accepted && fetch.may_refresh(&entry, now_ms);
            let is_fallback = matches!(landing, Landing::Failed | Landing::TimedOut)
                && fetch.facts.accepts_on_error(&entry, now_ms);
            if is_accepted || refreshes || is_fallback {
                let status = Status {
                    forwarded,
                    is_collapsed: wait_count > 0,
                    ..Status::new(entry.result_at(now_ms))
                };
                if let Some(response) = serve(state, cx, &fetch, &entry, status).await {
                    if refreshes {
                        fetch.run_in_background(cx);
                    }
                    return Flow::Respond(response);
                }
                unreadable = fetch.stored.take();
            }
        }
        if fetch.facts.control.only_if_cached {
            // RFC 9111 §5.2.1.7
            let mut response = Response::new(504);
            state.record(&fetch.partition, CacheResult::Miss);
            Status::new(CacheResult::Miss).write(&fetch.settings, &mut response.head.headers);
            return Flow::Respond(response);
        }
        fetch.count_use(now_ms);
        let may_wait = matches!(landing, Landing::Retry) && wait_count < WAIT_MAX_COUNT;
        if !may_wait || limit.is_zero() || !fetch.may_collapse(now_ms) {
            break;
        }
        if wait_count == 0
            && fetch.stored.as_ref().is_some_and(|it| fetch.facts.suspects(it, now_ms))
        {
            // As a follower, this request still gets its fresh response if the member hangs.
            let mut check = fetch.with_key(fetch.key.clone());
            check.look_up();
            check.run_in_background(cx);
            forwarded = Some(Forwarded::Stale);
        }
        let waiter = match fetch.join() {
            Joined::Leader => continue,
            Joined::Alone => break,
            Joined::Follower(_) if fetch.skips_wait(now_ms) => {
                landing = Landing::TimedOut;
                continue;
            }
            Joined::Follower(waiter) => waiter,
        };
        wait_count += 1;
        landing = match timeout_at(deadline, waiter.wait()).await {
            Ok(Landing::Streaming(stream, version))
                if !fetch.store.is_current(
                    version,
                    &fetch.partition,
                    &fetch.key,
                    &stream.entry,
                ) =>
            {
                fetch.purged_flight = Some(version);
                Landing::Retry
            }
            Ok(Landing::Streaming(stream, _)) => {
                if let Some(response) = follow(state, &fetch, &stream, cx.now_ms()) {
                    return Flow::Respond(response);
                }
                fetch.expected_vary = Some(stream.entry.vary.clone());
                Landing::Retry
            }
            Ok(landing) => landing,
            Err(_) => {
                fetch.note_timeout(cx.now_ms());
                Landing::TimedOut
            }
        };
    }
    fetch.prepare(head, cx.now_ms());
    state.result = Some(fetch.status().result);
    state.pending = Some(Pending::Fetch(fetch));
    Flow::Continue
}

/// Handles the response to a request that was looked up and forwarded.
pub(super) async fn receive(
    state: &mut State,
    cx: &Context<'_>,
    response: &mut Response,
    mut fetch: Box<Fetch>,
) -> Result<Flow, Rejection> {
    let (code, now_ms) = (response.head.status, cx.now_ms());
    let member_status = cx.failure().is_none().then_some(code);
    let mut status = Status { member_status, ..fetch.status() };
    // The request may have been forwarded only to avoid the disk.
    let retries_disk = fetch::is_error(code) && fetch.store.disk().is_some_and(|it| it.is_slow());
    if retries_disk {
        fetch.look_up();
    }
    let is_fallback = |entry: &Arc<Entry>| match code {
        _ if retries_disk && fetch.facts.accepts(entry, now_ms) => true,
        429 => fetch.facts.suspects(entry, now_ms),
        _ => fetch::is_error(code) && fetch.facts.accepts_on_error(entry, now_ms),
    };
    if let Some(entry) = fetch.stored.clone().filter(is_fallback) {
        fetch.fail(now_ms);
        let status = Status { result: CacheResult::Stale, ..status };
        if let Some(stale) = serve(state, cx, &fetch, &entry, status).await {
            return Ok(Flow::Respond(stale));
        }
    }
    let limit = SECOND_REQUEST_TIMEOUT + Duration::from_millis(fetch.waited_ms(now_ms));
    let of_source = timeout(limit, fetch.ask_source(cx, response)).await.ok().flatten();
    let update = of_source.as_ref().unwrap_or(&response.head);
    if update.status == 304
        && let Some(entry) = fetch.refresh(update, now_ms)
    {
        let revalidated =
            Status { result: CacheResult::Revalidated, member_status: Some(304), ..status };
        return match serve(state, cx, &fetch, &entry, revalidated).await {
            Some(served) => Ok(with_cookies(served, &response.head.headers)),
            None => fetch_again(state, cx, &fetch).await,
        };
    }
    if let Some(entry) = fetch.sliced_entry(response, now_ms).filter(|it| fetch.facts.can_use(it))
        && let Some(charge) = fetch.store.charge_for(&fetch.partition, &fetch.key, &entry)
    {
        // The member's response is kept until a range request has succeeded.
        let served = serve(state, cx, &fetch, &entry, Status { is_stored: true, ..status });
        if let Ok(Some(served)) = timeout(limit, served).await {
            fetch.insert(entry, charge, None);
            return Ok(with_cookies(served, &response.head.headers));
        }
        fetch.stop_slicing(now_ms);
    }
    state.record(&fetch.partition, status.result);
    let settings = Arc::clone(&fetch.settings);
    if member_status.is_none() {
        fetch.fail(now_ms);
    } else if code == 206 || code == 304 {
        status.detail = fetch.complete_in_background(cx, &response.head);
    } else {
        let range = 0..response.body.length().unwrap_or(u64::MAX);
        let store = Arc::clone(&fetch.store);
        match fetch.start_fill(response, now_ms) {
            Ok(fill) => {
                store.pace_writes().await;
                status.is_stored = true;
                cx.keep_response_body();
                response.body = fill.share(range, |task| cx.spawn(task));
            }
            Err(detail) => status.detail = Some(detail),
        }
    }
    status.write(&settings, &mut response.head.headers);
    Ok(Flow::Continue)
}

/// Returns `None` if the content is unavailable.
async fn serve(
    state: &mut State,
    cx: &Context<'_>,
    fetch: &Fetch,
    entry: &Arc<Entry>,
    mut status: Status,
) -> Option<Response> {
    let mut reply = Reply::new(entry, entry.content.length(), &fetch.request, &fetch.facts);
    if let Some(range) = reply.range.clone() {
        let (body, is_partial) = reader::open(fetch, cx, entry, range).await.ok()?;
        reply.response.body = body;
        if is_partial && status.forwarded.is_none() {
            status =
                Status { forwarded: Some(Forwarded::Partial), ..Status::new(CacheResult::Miss) };
        }
    }
    state.record(&fetch.partition, status.result);
    Some(reply.finish(&fetch.settings, status, cx.now_ms()))
}

/// Serves the response that another request is receiving, if it applies to this one.
fn follow(state: &mut State, fetch: &Fetch, stream: &Arc<Stream>, now_ms: u64) -> Option<Response> {
    let (entry, facts) = (&stream.entry, &fetch.facts);
    if !(entry.vary.matches(&fetch.request.headers)
        && facts.can_use(entry)
        && facts.accepts(entry, now_ms))
    {
        return None;
    }
    let mut reply = Reply::new(entry, stream.length, &fetch.request, facts);
    if let Some(range) = reply.range.clone() {
        reply.response.body = stream.read(range)?;
    }
    let status = Status { is_collapsed: true, ..Status::new(entry.result_at(now_ms)) };
    state.record(&fetch.partition, status.result);
    Some(reply.finish(&fetch.settings, status, now_ms))
}

/// Repeats the client's own request, because the content that a member has confirmed cannot be read.
async fn fetch_again(
    state: &mut State,
    cx: &Context<'_>,
    fetch: &Fetch,
) -> Result<Flow, Rejection> {
    let status = fetch.status();
    state.record(&fetch.partition, status.result);
    let fetcher = cx
        .fetcher()
        .ok_or_else(|| Rejection::new(500, ballast_telemetry::FailureReason::Internal))?;
    let fetched = fetcher.fetch(fetch.request.clone(), None).await;
    let (mut response, _) = fetched.map_err(|error| Rejection::new(error.status, error.reason))?;
    let status = Status { member_status: Some(response.head.status), ..status };
    status.write(&fetch.settings, &mut response.head.headers);
    Ok(Flow::Respond(response))
}

/// Gives the client the cookies that the member has set for it. Entries never contain any.
fn with_cookies(mut response: Response, of_member: &Headers) -> Flow {
    of_member.get_all("set-cookie").for_each(|it| response.head.headers.append("Set-Cookie", it));
    Flow::Respond(response)
}
