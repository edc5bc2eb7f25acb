//! Replaces the bodies of error responses with custom pages.
//!
//! Invariant: the status and the headers that do not describe the body are kept, and a page that cannot be read leaves
//! the response unchanged.

use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_http::{Headers, RequestHead, Response};
use ballast_model::spec::filters::error_pages::{CustomErrorPage, ErrorPages};
use bytes::Bytes;

use self::file::PageFile;
use self::pool::PagePool;
use crate::files::Directories;
use crate::{
    BLOCK_ID_HEADER, Context, Dependencies, Destination, Environment, Filter, Flow, LogFields,
    Rejection, RunsFor, Services,
};

mod file;
mod pool;
#[cfg(test)]
mod tests;

/// Fields that describe the replaced body, besides those that `remove_byte_fields` knows.
const BODY_FIELDS: [&str; 7] = [
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-location",
    "etag",
    "last-modified",
    "trailer",
];

/// The compiled pages of an `error_pages` filter.
#[derive(Debug)]
pub struct ErrorPageSet {
    pages: Vec<Page>,
}

#[derive(Debug)]
struct Page {
    statuses: BTreeSet<u16>,
    content_type: String,
    intercept: bool,
    source: Source,
}

#[derive(Debug)]
enum Source {
    Inline(Bytes),
    File(PageFile),
    Pool(PagePool),
}

impl Page {
    fn new(settings: &CustomErrorPage, directories: &Arc<Directories>) -> Self {
        let source = match (&settings.file, &settings.pool) {
            (None, Some(pool)) => Source::Pool(PagePool::new(pool, settings.path.as_deref())),
            (Some(path), _) => {
                Source::File(PageFile::new(path, settings.default_host.as_deref(), directories))
            }
            (None, None) => Source::Inline(settings.body.clone().unwrap_or_default().into()),
        };
        let CustomErrorPage { statuses, content_type, intercept, .. } = settings.clone();
        Self { statuses, content_type, intercept, source }
    }
}

impl ErrorPageSet {
    /// Compiles `settings`. Files are read when they are first needed.
    pub fn compile(settings: &ErrorPages, services: &Services) -> Self {
        Self {
            pages: settings
                .pages
                .iter()
                .map(|page| Page::new(page, &services.directories))
                .collect(),
        }
    }

    /// Puts the page for its status into an error that no filter sees, and returns whether there is one. Pools are not
    /// asked, because banned clients and malformed requests must not cause requests to members.
    pub async fn apply(&self, response: &mut Response, request_id: &str, now_ms: u64) -> bool {
        let Some(page @ Page { source: Source::File(file), .. }) = self.page(response.head.status)
        else {
            return self.apply_inline(response, request_id);
        };
        let Ok(content) = file.content_for(String::new(), now_ms).await else { return false };
        replace_body(response, content, &page.content_type, request_id);
        true
    }

    /// Like [`apply`](Self::apply), where the caller cannot wait for a file.
    pub fn apply_inline(&self, response: &mut Response, request_id: &str) -> bool {
        let Some(page @ Page { source: Source::Inline(content), .. }) =
            self.page(response.head.status)
        else {
            return false;
        };
        replace_body(response, content.clone(), &page.content_type, request_id);
        true
    }

    fn page(&self, status: u16) -> Option<&Page> {
        let own = self.pages.iter().find(|page| page.statuses.contains(&status));
        own.or_else(|| self.pages.iter().find(|page| page.statuses.is_empty()))
    }
}

impl Filter for ErrorPageSet {
    type Settings = ErrorPages;
    /// Why the page could not be read.
    type State = Option<String>;
    const RUNS_FOR: RunsFor = RunsFor::All;
    const SEES_LATE_ERRORS: bool = true;

    fn new(settings: &ErrorPages, environment: &Environment<'_>) -> Result<Self, String> {
        Ok(Self::compile(settings, environment.services))
    }

    fn depends_on(&self, _state: &Option<String>, _head: &RequestHead, _record: &mut Dependencies) {
    }

    async fn request_head(
        &self,
        _state: &mut Option<String>,
        cx: &Context<'_>,
        _head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        if !cx.is_dry_run() || cx.client.is_grpc {
            return Ok(Flow::Continue);
        }
        for page in &self.pages {
            let statuses: Vec<_> = page.statuses.iter().map(u16::to_string).collect();
            let errors = match statuses.is_empty() {
                true => "errors without a page of their own".to_owned(),
                false => format!("status {}", statuses.join(", ")),
            };
            let source = match &page.source {
                Source::Inline(_) => Ok("an inline page".to_owned()),
                Source::File(file) => file.describe(cx),
                Source::Pool(pool) => Ok(pool.describe()),
            };
            let members = if page.intercept { ", also from members" } else { "" };
            cx.explain(|| match source {
                Ok(source) => format!("sends {source} for {errors}{members}"),
                Err(error) => error,
            });
        }
        Ok(Flow::Continue)
    }

    async fn response_body(
        &self,
        state: &mut Option<String>,
        cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        let status = response.head.status;
        if status < 400 || cx.client.is_grpc {
            return Ok(Flow::Continue);
        }
        // A rule that responds with a body has chosen its page.
        let is_rule = matches!(cx.destination, Destination::Rule | Destination::Denied(_));
        let is_own = cx.failure().is_some() || is_rule && response.body.length() == Some(0);
        let Some(page) = self.page(status).filter(|page| is_own || page.intercept && !is_rule)
        else {
            return Ok(Flow::Continue);
        };
        let content = match &page.source {
            Source::Inline(content) => Ok((content.clone(), None)),
            Source::File(file) => file.content(cx).await.map(|content| (content, None)),
            Source::Pool(pool) => Box::pin(pool.content(cx, status)).await,
        };
        // The member's own page may show what the custom one is meant to hide.
        let content = content.or_else(|error| match page.source {
            Source::Pool(_) if !is_own => {
                *state = Some(error);
                Ok((format!("Error {status}\n").into(), Some("text/plain".to_owned())))
            }
            _ => Err(error),
        });
        match content {
            Ok((content, content_type)) => {
                let content_type = content_type.as_ref().unwrap_or(&page.content_type);
                replace_body(response, content, content_type, &cx.request_id());
            }
            Err(error) => *state = Some(error),
        }
        Ok(Flow::Continue)
    }

    fn log(&self, state: &mut Option<String>, fields: &mut LogFields) {
        if let Some(error) = state.take() {
            let separator = if fields.detail.is_empty() { "" } else { "; " };
            fields.detail = format!("{}{separator}{error}", fields.detail);
        }
    }
}

/// Replaces `${request_id}` and `${block_id}` in a page. Neither ID can contain markup or quotes.
pub fn expand_ids(page: Bytes, headers: &Headers, request_id: &str) -> Bytes {
    let block_id = headers
        .get_str(BLOCK_ID_HEADER)
        .filter(|id| id.len() <= 16 && id.bytes().all(|it| it.is_ascii_hexdigit()));
    match str::from_utf8(&page) {
        Ok(text) if text.contains("_id}") => text
            .replace("${block_id}", block_id.unwrap_or_default())
            .replace("${request_id}", request_id)
            .into(),
        _ => page,
    }
}

fn replace_body(response: &mut Response, content: Bytes, content_type: &str, request_id: &str) {
    let headers = &mut response.head.headers;
    crate::transform::remove_byte_fields(headers);
    BODY_FIELDS.iter().for_each(|name| headers.remove(name));
    headers.set("Content-Type", content_type);
    response.body = expand_ids(content, headers, request_id).into();
}
