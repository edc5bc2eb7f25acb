//! Runs filters without sockets, for their unit tests. Tests with real connections are in `node/proxy/l7/tests`.

#![allow(dead_code, reason = "each filter's tests use a different part")]

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use ballast_http::{
    Body, BodyError, BodyEvent, BodySource, Method, Request, RequestHead, Response,
};
use ballast_model::{Config, Filters};
use ballast_policy::KeyHasher;
use ballast_policy::limiter::{Admission, Limiter, Rate};
use ballast_telemetry::FailureReason;
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;

use crate::{
    Client, Context, Destination, Environment, FetchError, FilterSet, Host, LogFields, Need,
    Outcome, Reservation, Services, Upstream,
};

/// Responds to requests. The first argument is the pool, which is `default` for the client's request.
type Member = Rc<dyn Fn(&str, Request) -> LocalBoxFuture<'static, Result<Response, FetchError>>>;

/// A worker with a manual clock. `spawn` needs a `tokio::task::LocalSet`.
pub(crate) struct TestHost {
    pub(crate) virtual_server: Arc<str>,
    pub(crate) now_ms: Cell<u64>,
    pub(crate) has_memory: Cell<bool>,
    pub(crate) is_dry_run: Cell<bool>,
    pub(crate) destination: RefCell<Destination>,
    /// The pool and head of every forwarded request and subrequest.
    pub(crate) sent: Rc<RefCell<Vec<(String, RequestHead)>>>,
    pub(crate) is_trusted_proxy: Cell<bool>,
    limiter: RefCell<Limiter>,
    member: Rc<RefCell<Member>>,
}

impl Default for TestHost {
    fn default() -> Self {
        Self {
            virtual_server: "shop".into(),
            now_ms: Cell::new(1_700_000_000_000),
            has_memory: Cell::new(true),
            is_dry_run: Cell::new(false),
            destination: RefCell::new(Destination::Pool("default".into())),
            sent: Rc::default(),
            is_trusted_proxy: Cell::new(false),
            limiter: RefCell::new(Limiter::new(64)),
            member: Rc::new(RefCell::new(Rc::new(|_, _| {
                Box::pin(async { Ok(Response::new(200)) })
            }))),
        }
    }
}

impl crate::Fetcher for TestHost {
    fn fetch(
        &self,
        head: RequestHead,
        _: Option<crate::MemberId>,
    ) -> LocalBoxFuture<'static, crate::Fetched> {
        let fetched = Host::fetch(self, Upstream::Same, head.into(), 0);
        Box::pin(async { Ok((fetched.await?, None)) })
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) -> bool {
        Host::spawn(self, task)
    }
}

impl Host for TestHost {
    fn fetcher(&self) -> Option<Rc<dyn crate::Fetcher>> {
        Some(Rc::new(Self {
            sent: Rc::clone(&self.sent),
            member: Rc::clone(&self.member),
            ..Self::default()
        }))
    }

    fn fetch(
        &self,
        upstream: Upstream<'_>,
        request: Request,
        _timeout_ms: u64,
    ) -> LocalBoxFuture<'static, Result<Response, FetchError>> {
        let pool = if let Upstream::Pool(name) = upstream { name } else { "default" };
        self.sent.borrow_mut().push((pool.to_owned(), request.head.clone()));
        let member = Rc::clone(&self.member.borrow());
        member(pool, request)
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) -> bool {
        drop(tokio::task::spawn_local(task));
        true
    }

    fn check_rate(&self, key: &[u8], rate: Rate) -> Admission {
        let key = KeyHasher::new(&[0; 16]).hash(key);
        self.limiter.borrow_mut().check(key, rate, self.now_ms.get() * 1_000_000)
    }

    fn reserve(&self, _bytes: usize, _need: Need) -> Option<Reservation> {
        self.has_memory.get().then(|| Box::new(()) as Reservation)
    }

    fn now_ms(&self) -> u64 {
        self.now_ms.get()
    }

    fn is_dry_run(&self) -> bool {
        self.is_dry_run.get()
    }
}

impl TestHost {
    /// Sets how members respond.
    pub(crate) fn respond<F: Future<Output = Result<Response, FetchError>> + 'static>(
        &self,
        member: impl Fn(&str, Request) -> F + 'static,
    ) {
        self.member.replace(Rc::new(move |pool, request| Box::pin(member(pool, request))));
    }

    /// The context for a request from 192.0.2.1 over HTTPS.
    pub(crate) fn context(&self, request: RequestHead) -> Context<'_> {
        let (address, local) = (([192, 0, 2, 1], 40_000).into(), ([127, 0, 0, 1], 443).into());
        let client = Client {
            request,
            address,
            local,
            scheme: "https",
            is_trusted_proxy: self.is_trusted_proxy.get(),
            is_upgrade: false,
            is_grpc: false,
        };
        Context::new(self, &self.virtual_server, client, self.destination.borrow().clone())
    }

    /// Runs all phases as the exchange does. The response body has not been read.
    pub(crate) async fn run(
        &self,
        set: &FilterSet,
        request: impl Into<Request>,
    ) -> (Response, LogFields) {
        let mut request = request.into();
        let cx = self.context(request.head.clone());
        let mut chain = FilterSet::chain([set].into_iter(), &cx.destination).unwrap();
        let mut outcome = chain.request(&cx, &mut request).await;
        if matches!(outcome, Outcome::Continue) {
            let pool = chain.select_upstream(&cx).pool;
            let upstream = pool.as_deref().map_or(Upstream::Same, Upstream::Pool);
            let fetched = match cx.destination {
                Destination::Rejected(reason) => Err(FetchError { reason, status: 401 }),
                _ => self.fetch(upstream, request, 0).await,
            };
            outcome = match fetched {
                Ok(response) => Outcome::Respond(response),
                Err(error) => Outcome::Reject(crate::Rejection::new(error.status, error.reason)),
            };
        }
        loop {
            let (mut response, reason): (_, Option<FailureReason>) = match outcome {
                Outcome::Respond(response) => (response, None),
                Outcome::Reject(rejection) => {
                    let mut response = Response::new(rejection.status);
                    response.head.headers = rejection.headers;
                    (response, Some(rejection.reason))
                }
                Outcome::Continue | Outcome::Close => return (Response::new(0), chain.log(&cx)),
            };
            outcome = chain.response(&cx, &mut response, reason).await;
            if matches!(outcome, Outcome::Continue) {
                let mut fields = chain.log(&cx);
                fields.reason = fields.reason.or(cx.failure());
                return (response, fields);
            }
        }
    }
}

/// Compiles the JSON of a `filters` object.
pub(crate) fn compile(settings: serde_json::Value, services: &Services) -> FilterSet {
    let settings: Filters = serde_json::from_value(settings).unwrap();
    let environment = Environment {
        config: &Config::default(),
        services,
        unseal: &|_| None,
        layer: crate::Layer::Server,
    };
    FilterSet::compile(&settings, &environment).unwrap()
}

/// A `GET` request for `shop.example.test`.
pub(crate) fn get(target: &str, headers: &[(&str, &str)]) -> RequestHead {
    let mut head = RequestHead::new(Method::GET, "shop.example.test", target);
    for (name, value) in headers {
        head.headers.append(name, value);
    }
    head
}

/// A body of unknown length.
pub(crate) fn chunks<T: Into<Bytes>>(parts: impl IntoIterator<Item = T>) -> Body {
    struct Chunks(VecDeque<Bytes>);
    impl BodySource for Chunks {
        fn poll_event(
            &mut self,
            _cx: &mut std::task::Context<'_>,
        ) -> Poll<Result<BodyEvent, BodyError>> {
            Poll::Ready(Ok(self.0.pop_front().map_or(BodyEvent::End, BodyEvent::Data)))
        }
    }
    Body::new(Chunks(parts.into_iter().map(Into::into).collect()), None)
}

/// Reads the content of a body.
pub(crate) async fn read(mut body: Body) -> Result<Vec<u8>, BodyError> {
    let mut content = Vec::new();
    loop {
        match body.next_event().await? {
            BodyEvent::Data(data) => content.extend_from_slice(&data),
            BodyEvent::Trailers(_) => {}
            BodyEvent::End => return Ok(content),
        }
    }
}
