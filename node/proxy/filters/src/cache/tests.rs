use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::Poll;

use ballast_http::{Body, BodyError, BodyEvent, BodySource, Method, Request};
use ballast_model::cache::{CacheStats, PurgeRequest};
use ballast_telemetry::FailureReason;
use futures_util::future::join_all;
use futures_util::poll;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{LocalSet, yield_now};

use super::*;
use crate::testing::{TestHost, chunks, compile, get, read};
use crate::{Destination, FetchError, FilterSet, Services};

mod admission;
mod concurrency;
mod disk;
mod memory;
mod overrides;
mod purging;
mod semantics;
mod slices;

type Fields<'a> = &'a [(&'a str, &'a str)];

const FRESH: (&str, &str) = ("Cache-Control", "max-age=60");

struct Site {
    host: TestHost,
    services: Services,
    filters: FilterSet,
}

struct Got {
    status: u16,
    headers: Headers,
    body: String,
    result: &'static str,
}

impl Got {
    fn header(&self, name: &str) -> &str {
        self.headers.get_str(name).unwrap_or_default()
    }
}

impl Site {
    fn new(cache: Value) -> Self {
        Self::with(Value::from_iter([("cache", cache)]), 1 << 20)
    }

    fn with(filters: Value, max_bytes: usize) -> Self {
        Self::with_store(filters, CacheStore::new(max_bytes))
    }

    fn with_store(filters: Value, store: CacheStore) -> Self {
        #[allow(clippy::needless_update, reason = "other filters have services too")]
        let services = Services { cache: Arc::new(store), ..Services::default() };
        services.cache.set_virtual_servers([("shop", "uid-1")].into_iter());
        let site =
            Self { host: TestHost::default(), filters: compile(filters, &services), services };
        site.serves(200, &[FRESH]);
        site
    }

    /// The member responds with these headers, and with the number of the request as the body.
    fn serves(&self, status: u16, fields: Fields<'_>) {
        let (headers, count) = (Headers::from_iter(fields.iter().copied()), self.sent_count());
        let count = Cell::new(count);
        self.host.respond(move |_, _| {
            count.set(count.get() + 1);
            let mut response = Response::new(status).with_body(count.get().to_string());
            response.head.headers = headers.clone();
            async { Ok(response) }
        });
    }

    /// The member responds once for each permit that is added to the returned gate.
    fn serves_gated(&self, status: u16, fields: Fields<'_>) -> Rc<Semaphore> {
        let (gate, headers) =
            (Rc::new(Semaphore::new(0)), Headers::from_iter(fields.iter().copied()));
        let waiting = Rc::clone(&gate);
        self.host.respond(move |_, _| {
            let (gate, mut response) =
                (Rc::clone(&waiting), Response::new(status).with_body("new"));
            response.head.headers = headers.clone();
            async move {
                gate.acquire().await.unwrap().forget();
                Ok(response)
            }
        });
        gate
    }

    /// The member's next response has the body that is sent into the returned channel.
    fn streams(&self, length: Option<u64>) -> mpsc::Sender<Result<BodyEvent, BodyError>> {
        struct Channel(mpsc::Receiver<Result<BodyEvent, BodyError>>);
        impl BodySource for Channel {
            fn poll_event(
                &mut self,
                cx: &mut std::task::Context<'_>,
            ) -> Poll<Result<BodyEvent, BodyError>> {
                self.0.poll_recv(cx).map(|event| event.unwrap_or(Ok(BodyEvent::End)))
            }
        }
        let (sender, receiver) = mpsc::channel(16);
        let body = RefCell::new(Some(Body::new(Channel(receiver), length)));
        self.host.respond(move |_, _| {
            let response = fresh(body.take().unwrap_or_else(|| "later".into()));
            async { Ok(response) }
        });
        sender
    }

    /// The member serves [`file`] at every URL, and supports single ranges.
    fn serves_file(&self, version: u32, length: usize) {
        self.host.respond(move |_, Request { head, .. }| async move {
            let (text, tag) = (
                file(str::from_utf8(&head.target).unwrap(), version, length),
                format!("\"{version}\""),
            );
            let mut response = fresh("")
                .with_header("ETag", &tag)
                .with_header("Accept-Ranges", "bytes")
                .with_header("Cache-Tag", "file");
            if head.headers.get_str("if-none-match") == Some(&tag) {
                response.head.status = 304;
            } else if let Some((first, last)) =
                head.headers.get_str("range").and_then(|it| it[6..].split_once('-'))
            {
                response = response
                    .with_header("Content-Range", format!("bytes {first}-{last}/{length}"))
                    .with_body(text[first.parse().unwrap()..=last.parse().unwrap()].to_owned());
                response.head.status = 206;
            } else {
                response.body = text.into();
            }
            yield_now().await;
            Ok(response)
        });
    }

    async fn send(&self, request: impl Into<Request>) -> Got {
        let (Response { head, body }, log) = self.host.run(&self.filters, request).await;
        let body = String::from_utf8(read(body).await.unwrap()).unwrap();
        Got { status: head.status, headers: head.headers, body, result: log.cache }
    }

    async fn get(&self, target: &str, fields: Fields<'_>) -> Got {
        self.send(get(target, fields)).await
    }

    async fn result(&self, target: &str, fields: Fields<'_>) -> &'static str {
        self.get(target, fields).await.result
    }

    fn advance_s(&self, seconds: u64) {
        self.host.now_ms.set(self.host.now_ms.get() + seconds * 1_000);
    }

    fn sent_count(&self) -> usize {
        self.host.sent.borrow().len()
    }

    fn last_sent(&self, name: &str) -> Option<String> {
        self.host.sent.borrow().last().unwrap().1.headers.get_str(name).map(str::to_owned)
    }

    fn stats(&self) -> CacheStats {
        self.services.cache.stats("shop")
    }

    fn purge(&self, request: Value) -> u64 {
        self.services.cache.purge(
            "shop",
            &serde_json::from_value::<PurgeRequest>(request).unwrap(),
            self.host.now_ms.get(),
        )
    }
}

fn fresh(body: impl Into<Body>) -> Response {
    Response::new(200).with_header(FRESH.0, FRESH.1).with_body(body)
}

/// Content that differs by URL, version and offset.
fn file(target: &str, version: u32, length: usize) -> String {
    let lines: Vec<_> =
        (0..=length / 100).map(|line| format!("{target} {version} {line:<100}")).collect();
    lines.concat()[..length].to_owned()
}

fn with_method(method: &str, target: &str) -> RequestHead {
    RequestHead { method: Method::from_bytes(method.as_bytes()).unwrap(), ..get(target, &[]) }
}

/// Lets spawned tasks run until they wait for the test.
async fn settle() {
    for _ in 0..20 {
        yield_now().await;
    }
}

async fn local(test: impl Future<Output = ()>) {
    LocalSet::new().run_until(test).await;
}
