//! Replaces strings in response bodies, and adds a default charset.

use std::sync::Arc;

use ballast_http::{Body, Headers, Method, RequestHead, Response};
use ballast_model::spec::filters::compression::{ContentCoding, DECOMPRESS_DEFAULT_MAX_BYTES};
use ballast_model::spec::filters::substitution::{BodyReplacement, Substitution};

use crate::transform::etag::{self, CachedTags};
use crate::transform::media_types::MediaTypes;
use crate::transform::negotiation::{AcceptEncoding, ContentEncoding};
use crate::transform::{self, decoder};
use crate::{
    Context, Dependencies, Environment, Filter, Flow, LogFields, Need, Rejection, RunsFor,
};

mod replacer;
#[cfg(test)]
mod tests;

use replacer::{Patterns, Replacer};

/// The media types that get the default charset.
const TEXT_TYPES: [&str; 5] = [
    "text/*",
    "application/javascript",
    "application/x-javascript",
    "application/xml",
    "application/*+xml",
];

#[derive(Debug)]
pub(crate) struct SubstitutionFilter {
    /// `None` if only a charset is added.
    patterns: Option<Arc<Patterns>>,
    types: MediaTypes,
    charset: Option<String>,
    text_types: MediaTypes,
    /// The entity tag suffix. It changes with the replacements, so that clients do not keep an outdated result.
    suffix: String,
}

#[derive(Default)]
pub(crate) struct State {
    cached: CachedTags,
    /// Why a response of a listed type was left unchanged.
    skipped: Option<&'static str>,
}

impl SubstitutionFilter {
    fn add_charset(&self, headers: &mut Headers) {
        let Some(charset) = &self.charset else { return };
        let Some(value) = headers.get_str("content-type") else { return };
        let is_charset = |parameter: &str| {
            parameter.split_once('=').is_some_and(|it| it.0.trim().eq_ignore_ascii_case("charset"))
        };
        if self.text_types.matches(headers) && !value.split(';').any(is_charset) {
            let value = format!("{}; charset={charset}", value.trim_end_matches([';', ' ']));
            headers.set("Content-Type", value);
        }
    }

    /// Removes the request headers that would make a member confirm the original body, or send a part of it.
    fn withhold_original(&self, headers: &mut Headers) {
        headers.remove("if-modified-since");
        if !etag::has_suffix(headers, etag::IF_NONE_MATCH, &self.suffix) {
            headers.remove(etag::IF_NONE_MATCH);
        }
        // A client that resumes a download of the original bytes needs the rest of them.
        if !headers.contains("if-range") && !headers.contains(etag::IF_MATCH) {
            headers.remove("range");
        }
    }

    fn mark_transformed(&self, headers: &mut Headers) {
        transform::remove_byte_fields(headers);
        // Unlike the tag, the date cannot reflect a change of the replacements.
        headers.remove("last-modified");
        etag::add_suffix(headers, &self.suffix);
    }
}

impl Filter for SubstitutionFilter {
    type Settings = Substitution;
    type State = State;
    const RUNS_FOR: RunsFor = RunsFor::Denied;

    fn new(settings: &Substitution, _environment: &Environment<'_>) -> Result<Self, String> {
        let replacements = &settings.replacements;
        Ok(Self {
            patterns: (!replacements.is_empty()).then(|| Arc::new(Patterns::new(replacements))),
            types: MediaTypes::new(&settings.content_types),
            charset: settings.default_charset.clone(),
            text_types: MediaTypes::new(&TEXT_TYPES),
            suffix: format!("~{:08x}", checksum(replacements)),
        })
    }

    /// The cache keeps a variant for each `Accept-Encoding`.
    fn depends_on(&self, _state: &State, _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        if let Some(charset) = &self.charset {
            cx.explain(|| format!("adds charset={charset} to text responses that have none"));
        }
        if self.patterns.is_none() || cx.client.is_grpc {
            return Ok(Flow::Continue);
        }
        cx.explain(|| "replaces strings if the response has a listed content type".to_owned());
        if matches!(head.method, Method::GET | Method::HEAD) && self.types.is_expected_by(head) {
            self.withhold_original(&mut head.headers);
        }
        let headers = &mut head.headers;
        // The type of the response is not known yet. Decoding gzip takes little memory, unlike Brotli and Zstandard.
        if headers.contains("accept-encoding") {
            let has_gzip = AcceptEncoding::parse(headers).accepts(ContentCoding::Gzip);
            headers.set("Accept-Encoding", if has_gzip { "gzip" } else { "identity" });
        }
        if etag::is_conditional(headers) {
            state.cached = CachedTags::of(headers);
            etag::cancel_range(headers, &self.suffix);
            etag::strip_suffix(headers, etag::IF_MATCH, &self.suffix);
            etag::strip_suffix(headers, etag::IF_NONE_MATCH, &self.suffix);
        }
        Ok(Flow::Continue)
    }

    async fn response_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        let (status, headers) = (response.head.status, &mut response.head.headers);
        self.add_charset(headers);
        let Some(patterns) = &self.patterns else { return Ok(Flow::Continue) };
        if status == 304 && state.cached.contains(headers, &self.suffix) {
            headers.remove("content-encoding");
            self.mark_transformed(headers);
            response.body = Body::omitted(None);
        }
        if cx.client.is_grpc
            || cx.failure().is_some()
            || matches!(status, 204 | 205 | 304)
            || response.body.length() == Some(0)
            || !self.types.matches(headers)
        {
            return Ok(Flow::Continue);
        }
        let encoding = ContentEncoding::parse(headers);
        state.skipped = match encoding {
            _ if !transform::is_whole_content(status, headers) => Some("is partial content"),
            _ if transform::has_no_transform(headers) => Some("has Cache-Control: no-transform"),
            ContentEncoding::Unsupported => Some("has an unsupported Content-Encoding"),
            ContentEncoding::Identity | ContentEncoding::Known(_) => None,
        };
        if state.skipped.is_some() {
            return Ok(Flow::Continue);
        }
        self.mark_transformed(headers);
        if let ContentEncoding::Known(coding) = encoding {
            decoder::decompress(
                cx,
                response,
                coding,
                DECOMPRESS_DEFAULT_MAX_BYTES,
                Need::Required,
            )?;
        }
        if cx.client.request.method == Method::HEAD {
            response.body = Body::omitted(None);
        } else {
            transform::apply(&mut response.body, Replacer::new(Arc::clone(patterns)));
        }
        Ok(Flow::Continue)
    }

    fn log(&self, state: &mut State, fields: &mut LogFields) {
        if let Some(cause) = state.skipped.filter(|_| fields.detail.is_empty()) {
            fields.detail = format!("substitution skipped: the response {cause}");
        }
    }
}

/// The same on every node and in every version.
fn checksum(replacements: &[BodyReplacement]) -> u32 {
    replacements.iter().fold(0, |sum, BodyReplacement { find, replace, once, ignore_case, .. }| {
        let text = format!("{find}\0{replace}\0{once}\0{ignore_case}\0");
        zlib_rs::crc32::crc32(sum, text.as_bytes())
    })
}
