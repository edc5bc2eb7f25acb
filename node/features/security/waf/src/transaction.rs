//! The inspection of one request and its response.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::body::{self, Processor, split};
use crate::rule::{Exclusion, RuleBits};
use crate::rule_set::Tuning;
use crate::transform;
use crate::values::Values;
use crate::variable::Source;
use evaluate::Evaluator;
use store::Store;

mod effects;
mod evaluate;
mod evidence;
mod store;

pub use evidence::Match;
pub(crate) use store::Stored;

/// A request head, without its headers.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// Such as `GET`.
    pub method: &'a str,
    /// The path and query, as received.
    pub target: &'a [u8],
    /// Such as `HTTP/1.1` or `HTTP/2.0`.
    pub protocol: &'a str,
    /// The client's address.
    pub client: SocketAddr,
    /// The address that the client connected to.
    pub server: SocketAddr,
    /// A random number, for `UNIQUE_ID`.
    pub id: u64,
    /// The time in seconds since the Unix epoch.
    pub now_s: u64,
}

/// The decision of a rule to stop the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The rule's ID.
    pub rule: u32,
    /// The response status, or `None` to close the connection.
    pub status: Option<u16>,
    /// The target of a redirect.
    pub location: Option<Vec<u8>>,
    /// False in detection mode.
    pub is_enforced: bool,
}

/// The CRS anomaly scores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scores {
    /// The request's score at the blocking paranoia level.
    pub inbound: u32,
    /// The request's score including the shadow levels.
    pub shadow: u32,
    /// The response's score at the blocking paranoia level.
    pub outbound: u32,
    /// The inbound score at which requests are blocked, or 0 without CRS.
    pub threshold: u32,
}

/// Call its phases in order, and stop at an enforced [`Verdict`].
#[derive(Debug)]
pub struct Transaction {
    tuning: Arc<Tuning>,
    state: State,
}

#[derive(Debug)]
struct State {
    values: Values,
    store: Store,
    removed: RuleBits,
    /// The exclusions that have a target, and the union of their rules.
    exclusions: Vec<Arc<Exclusion>>,
    narrowed: RuleBits,
    processor: Option<Processor>,
    reads_request_body: bool,
    reads_response_body: bool,
    is_detection_only: bool,
    /// Phases up to this one are skipped.
    allowed_through: u8,
    matches: Vec<Match>,
    verdict: Option<Verdict>,
}

impl Transaction {
    /// Collects the values of a request head. No rule runs yet.
    pub fn new<'a>(
        tuning: Arc<Tuning>,
        request: &Request<'_>,
        headers: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Self {
        let mut state = State {
            values: Values::new(),
            store: Store::new(&tuning),
            removed: RuleBits::default(),
            exclusions: Vec::new(),
            narrowed: RuleBits::default(),
            processor: None,
            reads_request_body: true,
            reads_response_body: true,
            is_detection_only: tuning.is_detection_only,
            allowed_through: 0,
            matches: Vec::new(),
            verdict: None,
        };
        // CRS 3 predates HTTP/3, and would block every such request.
        let protocol = if request.protocol == "HTTP/3.0" && tuning.set.is_crs_3() {
            "HTTP/2.0"
        } else {
            request.protocol
        };
        add_request_line(&mut state.values, &Request { protocol, ..*request });
        headers.for_each(|(name, value)| add_header(&mut state.values, name, value));
        state.set_processor(
            state.values.find(Source::Headers, "content-type").and_then(Processor::of),
        );
        Self { tuning, state }
    }

    /// Applies an exclusion. Unknown rule IDs are ignored.
    pub fn exclude(&mut self, exclusion: &Arc<Exclusion>) {
        let (set, state, ids) =
            (&self.tuning.set, &mut self.state, exclusion.ids.as_deref().unwrap_or_default());
        if ids.is_empty() {
            state.narrowed = RuleBits::all(set.rules.len());
        }
        let rules =
            if exclusion.target.is_some() { &mut state.narrowed } else { &mut state.removed };
        ids.iter().filter_map(|id| set.positions.get(id)).for_each(|index| rules.insert(*index));
        state.exclude(exclusion);
    }

    /// Runs phase 1.
    pub fn inspect_request_head(&mut self) {
        self.run(1);
    }

    /// Whether the rules want to see the request body.
    pub fn reads_request_body(&self) -> bool {
        self.state.reads_request_body && self.state.runs(2)
    }

    /// Whether the request body may contain uploaded files.
    pub fn is_multipart(&self) -> bool {
        self.state.processor == Some(Processor::Multipart)
    }

    /// Parses at most `max_bytes` of the request body, not counting uploaded files, and returns whether that was all.
    /// `is_whole` is false if `body` is only a prefix.
    pub fn add_request_body(&mut self, body: &[u8], is_whole: bool, max_bytes: usize) -> bool {
        let State { values, processor, .. } = &mut self.state;
        let fits =
            body.is_empty() || body::add_body(values, *processor, (body, is_whole), max_bytes);
        values.set_number(Source::BodyTruncated, u8::from(!fits));
        fits
    }

    /// Reports a request body that cannot be decoded, as `REQBODY_ERROR`.
    pub fn fail_request_body(&mut self, reason: &str) {
        body::set_error(&mut self.state.values, reason);
    }

    /// Runs phase 2. It also applies to requests without a body.
    pub fn inspect_request(&mut self) {
        let has_no_parts = self.is_multipart() && self.state.values.list(Source::Body).is_empty();
        if has_no_parts && self.reads_request_body() && body::boundary(&self.state.values).is_none()
        {
            self.fail_request_body(body::NO_BOUNDARY);
        }
        self.run(2);
    }

    /// Runs phase 3.
    pub fn inspect_response_head<'a>(
        &mut self,
        status: u16,
        headers: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    ) {
        let values = &mut self.state.values;
        values.set_number(Source::Status, status);
        for (name, value) in headers {
            values.add(Source::ResponseHeaders, name, value);
            if name.eq_ignore_ascii_case(b"content-type") {
                values.set(Source::ResponseType, split(value, b';').0);
            }
        }
        self.run(3);
    }

    /// Whether the rules want to see the response body.
    pub fn reads_response_body(&self) -> bool {
        self.state.reads_response_body && self.state.runs(4)
    }

    /// Runs phase 4, with the beginning of the response body if it was read.
    pub fn inspect_response(&mut self, body: Option<&[u8]>) {
        if let Some(body) = body {
            self.state.values.set(Source::ResponseBody, body);
        }
        self.run(4);
    }

    /// Runs phase 5, whose rules can only log.
    pub fn finish(&mut self) {
        self.run(5);
    }

    /// Frees intermediate results before a long wait. Returns the size of the remaining values in bytes.
    pub fn shrink(&mut self) -> usize {
        self.state.values.shrink()
    }

    /// Whether verdicts are only reported, because of the settings or a `ctl` action.
    pub fn is_detection_only(&self) -> bool {
        self.state.is_detection_only
    }

    /// The first decision to stop the request.
    pub fn verdict(&self) -> Option<&Verdict> {
        self.state.verdict.as_ref()
    }

    /// The matches of rules that log.
    pub fn matches(&self) -> &[Match] {
        &self.state.matches
    }

    /// The anomaly scores so far.
    pub fn scores(&self) -> Scores {
        self.state.store.scores(&self.tuning.set)
    }

    fn run(&mut self, phase: u8) {
        let (set, values) = (&*self.tuning.set, &mut self.state.values);
        if phase <= 2 {
            let arguments = values.list(Source::Query).iter().chain(values.list(Source::Form));
            let sizes =
                arguments.map(|it| values.bytes(it.name).len() + values.bytes(it.value).len());
            values.set_number(Source::ArgumentsSize, sizes.sum::<usize>());
        }
        Evaluator::new(&self.tuning, &mut self.state, &mut set.caches.get()).run(phase);
    }
}

impl State {
    fn runs(&self, phase: u8) -> bool {
        phase > self.allowed_through
            && (phase == 5 || !self.verdict.as_ref().is_some_and(|it| it.is_enforced))
    }

    fn set_processor(&mut self, processor: Option<Processor>) {
        self.processor = processor;
        self.values.set(Source::Processor, processor.map_or("", Processor::name).as_bytes());
    }

    fn exclude(&mut self, exclusion: &Arc<Exclusion>) {
        if exclusion.target.is_some() {
            self.narrowed.extend(&exclusion.rules);
            self.exclusions.push(Arc::clone(exclusion));
        } else {
            self.removed.extend(&exclusion.rules);
        }
    }
}

fn add_request_line(values: &mut Values, request: &Request<'_>) {
    let (method, protocol) = (request.method.as_bytes(), request.protocol.as_bytes());
    let (raw_path, query) = split(request.target, b'?');
    let mut path = Vec::with_capacity(raw_path.len());
    transform::percent(raw_path, &mut path);
    for source in [Source::Zero, Source::BodyError, Source::BodyTruncated] {
        values.set(source, b"0");
    }
    values.set(Source::Method, method);
    values.set(Source::Protocol, protocol);
    values.set(Source::Line, &[method, request.target, protocol].join(&b' '));
    values.set(Source::RawUri, request.target);
    values.set_with(Source::Uri, |out| transform::percent(request.target, out));
    values.set(Source::Path, &path);
    values.set(
        Source::Basename,
        path.rsplit(|it| matches!(it, b'/' | b'\\')).next().unwrap_or_default(),
    );
    values.set(Source::QueryString, query);
    values.set(Source::ClientAddress, request.client.ip().to_canonical().to_string().as_bytes());
    values.set(Source::ServerAddress, request.server.ip().to_canonical().to_string().as_bytes());
    values.set_number(Source::ClientPort, request.client.port());
    values.set_number(Source::ServerPort, request.server.port());
    values.set_number(Source::UniqueId, request.id);
    values.set_number(Source::Epoch, request.now_s);
    body::add_query(values, query);
}

fn add_header(values: &mut Values, name: &[u8], value: &[u8]) {
    values.add(Source::Headers, name, value);
    if name.eq_ignore_ascii_case(b"host") {
        let port = memchr::memrchr(b':', value).filter(|_| !value.ends_with(b"]"));
        values.set(Source::ServerName, &value[..port.unwrap_or(value.len())]);
    } else if name.eq_ignore_ascii_case(b"cookie") {
        let pairs = value.trim_ascii_end().split(|it| *it == b';').map(<[u8]>::trim_ascii_start);
        for (name, value) in pairs.filter(|it| !it.is_empty()).map(|pair| split(pair, b'=')) {
            values.add(Source::Cookies, name, value);
        }
    }
}
