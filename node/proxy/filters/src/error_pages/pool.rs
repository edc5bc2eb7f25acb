//! Error pages that a pool serves.
//!
//! Invariant: the pool gets none of the client's credentials or cookies.

use std::time::Duration;

use ballast_http::{BodyEvent, Method, RequestHead};
use ballast_model::spec::filters::error_pages::STATUS_PLACEHOLDER;
use bytes::Bytes;

use crate::{Context, Upstream};

const PAGE_MAX_BYTES: usize = 1024 * 1024;
const TIMEOUT_MS: u64 = 5_000;

#[derive(Debug)]
pub(super) struct PagePool {
    pool: String,
    path: String,
}

impl PagePool {
    pub(super) fn new(pool: &str, path: Option<&str>) -> Self {
        Self { pool: pool.to_owned(), path: path.unwrap_or("/").to_owned() }
    }

    pub(super) fn describe(&self) -> String {
        format!("{} from pool {}", self.path, self.pool)
    }

    /// The page for `status`, and its media type.
    pub(super) async fn content(
        &self,
        cx: &Context<'_>,
        status: u16,
    ) -> Result<(Bytes, Option<String>), String> {
        let limit = Duration::from_millis(TIMEOUT_MS);
        let result = tokio::time::timeout(limit, self.fetch(cx, status)).await;
        let result = result.unwrap_or_else(|_| Err(format!("no response within {TIMEOUT_MS} ms")));
        result.map_err(|why| format!("cannot get the error page from pool {}: {why}", self.pool))
    }

    async fn fetch(
        &self,
        cx: &Context<'_>,
        status: u16,
    ) -> Result<(Bytes, Option<String>), String> {
        let (request, code) = (&cx.client.request, status.to_string());
        let path = self.path.replace(STATUS_PLACEHOLDER, &code);
        let mut head = RequestHead::new(Method::GET, request.authority(), path.as_str());
        head.headers.append("X-Code", &code);
        head.headers.append("X-Original-URI", &request.target);
        for (from, to) in [("accept", "X-Format"), ("accept-language", "Accept-Language")] {
            request.headers.get(from).into_iter().for_each(|it| head.headers.append(to, it));
        }
        let fetched = cx.fetch(Upstream::Pool(&self.pool), head.into(), TIMEOUT_MS).await;
        let mut response = fetched.map_err(|error| error.reason.code().to_owned())?;
        // Some servers send the page with the status that it is for.
        if ![200, status].contains(&response.head.status) {
            return Err(format!("it responded with {}", response.head.status));
        }
        if response.head.headers.contains("content-encoding") {
            return Err("the page is compressed".to_owned());
        }
        let mut page = Vec::new();
        loop {
            match response.body.next_event().await.map_err(|error| error.to_string())? {
                BodyEvent::Data(data) if page.len() + data.len() > PAGE_MAX_BYTES => {
                    return Err(format!("the page is larger than {PAGE_MAX_BYTES} bytes"));
                }
                BodyEvent::Data(data) => page.extend_from_slice(&data),
                BodyEvent::Trailers(_) => {}
                BodyEvent::End => break,
            }
        }
        Ok((page.into(), response.head.headers.get_str("content-type").map(str::to_owned)))
    }
}
