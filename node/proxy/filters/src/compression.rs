//! Compresses responses, and decompresses them for clients that lack their coding.
//!
//! Invariant: a response whose coding can depend on `Accept-Encoding` says so in `Vary`, also when it is left unchanged.

use std::sync::Arc;

use ballast_http::{Body, Headers, Method, RequestHead, Response};
use ballast_model::spec::filters::compression::{Compression, ContentCoding};

use crate::transform::etag::{self, CachedTags};
use crate::transform::media_types::MediaTypes;
use crate::transform::negotiation::{AcceptEncoding, ContentEncoding};
use crate::transform::{self, decoder};
use crate::{
    Context, Dependencies, Environment, Filter, Flow, LogFields, Need, Rejection, RunsFor,
};

mod counters;
mod encoder;
mod proxied;
#[cfg(test)]
pub(crate) mod tests;

pub use counters::CompressionCounters;
use encoder::{Encoder, Profile};

/// The entity tag suffix of a decompressed response.
const IDENTITY_SUFFIX: &str = "~identity";

#[derive(Debug)]
pub(crate) struct CompressionFilter {
    settings: Compression,
    types: MediaTypes,
    counters: Arc<CompressionCounters>,
}

#[derive(Default)]
pub(crate) struct State {
    accepted: AcceptEncoding,
    cached: CachedTags,
    applied: Option<ContentCoding>,
    lacked_memory: bool,
}

impl CompressionFilter {
    /// The tag suffixes of the representations that this client may get, best first.
    fn suffixes(&self, accepted: &AcceptEncoding) -> impl Iterator<Item = &'static str> + use<> {
        let compressed = accepted.rank(&self.settings.algorithms).map(suffix);
        compressed.chain(self.settings.decompress.then_some(IDENTITY_SUFFIX))
    }

    fn restore_conditions(&self, state: &mut State, head: &mut RequestHead) {
        let is_read = matches!(head.method, Method::GET | Method::HEAD);
        let headers = &mut head.headers;
        state.cached = CachedTags::of(headers);
        for suffix in ContentCoding::ALL.map(suffix).into_iter().chain([IDENTITY_SUFFIX]) {
            etag::cancel_range(headers, suffix);
            etag::strip_suffix(headers, etag::IF_MATCH, suffix);
            // A shared cache lists all its variants. Only one that this client can read may be confirmed.
            if !is_read || self.suffixes(&state.accepted).any(|usable| usable == suffix) {
                etag::strip_suffix(headers, etag::IF_NONE_MATCH, suffix);
            }
        }
    }

    /// Gives a 304 the `Vary` and `ETag` that the full response had (RFC 9110 §15.4.5).
    fn confirm(&self, state: &State, response: &mut Response) {
        let headers = &mut response.head.headers;
        let suffix = self.suffixes(&state.accepted).find(|it| state.cached.contains(headers, it));
        // A 304 rarely has a content type, and one `Vary` too many is harmless.
        if suffix.is_none() && headers.contains("content-type") && !self.varies(headers) {
            return;
        }
        headers.add_to_list("Vary", "Accept-Encoding");
        response.body = Body::omitted(None);
        if let Some(suffix) = suffix {
            headers.remove("content-encoding");
            mark_transformed(headers, suffix);
        } else if state.cached.is_empty() && self.suffixes(&state.accepted).next().is_some() {
            // A date does not say which representation the client has, so the original's tag may be the wrong one.
            headers.remove("etag");
        }
    }

    fn varies(&self, headers: &Headers) -> bool {
        !transform::has_no_transform(headers)
            && match ContentEncoding::parse(headers) {
                ContentEncoding::Identity => self.types.matches(headers),
                ContentEncoding::Known(_) => self.settings.decompress,
                ContentEncoding::Unsupported => false,
            }
    }

    /// Wraps `body` in the best compressor that the client accepts and that the worker has memory for.
    fn compress(&self, state: &mut State, cx: &Context<'_>, body: &mut Body) {
        if body.length().is_some_and(|length| length < self.settings.min_bytes.max(1)) {
            return;
        }
        let mut codings = state.accepted.rank(&self.settings.algorithms).peekable();
        let Some(&best) = codings.peek() else { return };
        if cx.client.request.method == Method::HEAD {
            (*body, state.applied) = (Body::omitted(None), Some(best));
            return;
        }
        let mut profiles = codings.map(|coding| self.profile(coding));
        let Some((profile, reservation)) = profiles.find_map(|profile| {
            Some((profile, cx.reserve(profile.memory_bytes(), Need::Optional)?))
        }) else {
            state.lacked_memory = true;
            self.counters.add_skipped();
            return;
        };
        let counters = Arc::clone(&self.counters);
        let encoder = Encoder::new(profile, body.length(), counters, reservation);
        transform::apply(body, encoder);
        state.applied = Some(profile.coding);
    }

    fn profile(&self, coding: ContentCoding) -> Profile {
        let level = match coding {
            ContentCoding::Gzip | ContentCoding::Deflate => self.settings.gzip_level,
            ContentCoding::Brotli => self.settings.brotli_level,
            ContentCoding::Zstd => self.settings.zstd_level,
        };
        Profile { coding, level }
    }
}

impl Filter for CompressionFilter {
    type Settings = Compression;
    type State = State;
    const RUNS_FOR: RunsFor = RunsFor::Denied;

    fn new(settings: &Compression, environment: &Environment<'_>) -> Result<Self, String> {
        Ok(Self {
            settings: settings.clone(),
            types: MediaTypes::new(&settings.content_types),
            counters: Arc::clone(&environment.services.compression),
        })
    }

    /// Responses are compressed after they leave the cache.
    fn depends_on(&self, _state: &State, _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        // The client's own header, because a rule may remove it to stop members from compressing.
        let original = &cx.client.request.headers;
        state.accepted = AcceptEncoding::parse(original);
        if etag::is_conditional(&head.headers) {
            self.restore_conditions(state, head);
        }
        cx.explain(|| match state.accepted.rank(&self.settings.algorithms).next() {
            _ if cx.client.is_grpc => "gRPC responses are not compressed".to_owned(),
            _ if transform::has_no_transform(original) => {
                "no compression: the request has Cache-Control: no-transform".to_owned()
            }
            Some(coding) if proxied::restricts(&self.settings.proxied, original) => format!(
                "the request has Via: compresses with {} only if a condition in proxied matches",
                coding.token()
            ),
            Some(coding) => format!(
                "compresses with {} if the response has a listed content type and at least {} bytes",
                coding.token(),
                self.settings.min_bytes
            ),
            None if !original.contains("accept-encoding") => {
                "no compression: the request has no Accept-Encoding; add one, as browsers do".to_owned()
            }
            None => "no compression: Accept-Encoding allows none of the algorithms".to_owned(),
        });
        Ok(Flow::Continue)
    }

    async fn response_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        if cx.client.is_grpc {
            return Ok(Flow::Continue);
        }
        if response.head.status == 304 {
            self.confirm(state, response);
            return Ok(Flow::Continue);
        }
        let headers = &mut response.head.headers;
        if !self.varies(headers) {
            return Ok(Flow::Continue);
        }
        headers.add_to_list("Vary", "Accept-Encoding");
        if !transform::is_whole_content(response.head.status, headers)
            || transform::has_no_transform(&cx.client.request.headers)
        {
            return Ok(Flow::Continue);
        }
        let is_decompressed = match ContentEncoding::parse(headers) {
            ContentEncoding::Identity => false,
            ContentEncoding::Known(coding) if !state.accepted.accepts(coding) => {
                let max_bytes = self.settings.decompress_max_bytes;
                decoder::decompress(cx, response, coding, max_bytes, Need::Required)?;
                true
            }
            ContentEncoding::Known(_) | ContentEncoding::Unsupported => return Ok(Flow::Continue),
        };
        let headers = &mut response.head.headers;
        if (!is_decompressed || self.types.matches(headers))
            && proxied::allows(&self.settings.proxied, cx, headers)
        {
            self.compress(state, cx, &mut response.body);
        }
        if let Some(coding) = state.applied {
            headers.set("Content-Encoding", coding.token());
            mark_transformed(headers, suffix(coding));
        } else if is_decompressed {
            mark_transformed(headers, IDENTITY_SUFFIX);
        }
        Ok(Flow::Continue)
    }

    fn log(&self, state: &mut State, fields: &mut LogFields) {
        fields.compression = state.applied.map_or("", ContentCoding::token);
        if state.lacked_memory && fields.detail.is_empty() {
            "compression skipped: buffering memory is exhausted".clone_into(&mut fields.detail);
        }
    }
}

fn mark_transformed(headers: &mut Headers, suffix: &str) {
    transform::remove_byte_fields(headers);
    etag::add_suffix(headers, suffix);
}

fn suffix(coding: ContentCoding) -> &'static str {
    match coding {
        ContentCoding::Zstd => "~zstd",
        ContentCoding::Brotli => "~br",
        ContentCoding::Gzip => "~gzip",
        ContentCoding::Deflate => "~deflate",
    }
}
