//! The browser transport. It calls the page's own server with the built-in `fetch`, so no HTTP client is bundled.

use std::sync::{Mutex, PoisonError};

use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::js_sys::{Date, Error, Uint8Array, encode_uri_component};
use web_sys::{AbortController, Headers, RequestInit, Response};

use super::clock::Clock;
use super::{Client, Credentials, Header, Request};
use crate::error::ClientError;

/// The page's own server, at `origin`.
#[derive(Debug)]
pub(super) struct Http {
    origin: String,
    clock: Mutex<Clock>,
}

/// A `fetch` failure, with the browser's error message.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct FetchError(String);

impl Client {
    /// Creates a client for the server that served the page. `origin` is `window.location.origin`.
    /// The browser sends the session cookie automatically.
    ///
    /// # Errors
    /// Fails if `origin` is not an HTTP or HTTPS URL.
    pub fn browser(origin: &str) -> Result<Self, ClientError> {
        if !origin.starts_with("http") {
            return Err(ClientError::Settings(format!("{origin:?} is not an HTTP or HTTPS URL")));
        }
        let http = Http { origin: origin.to_owned(), clock: Mutex::default() };
        Ok(Self::assemble(http, Credentials::default()))
    }

    /// The server's address, without a path.
    pub fn base_url(&self) -> &str {
        &self.inner.http.origin
    }

    /// How far the server's clock is ahead of the browser's, in ms. It is 0 until the first response.
    pub fn clock_ahead_ms(&self) -> i64 {
        self.inner.http.clock.lock().unwrap_or_else(PoisonError::into_inner).ahead_ms()
    }

    pub(crate) fn url(&self, request: &Request) -> String {
        let encoded = |text: &str| String::from(encode_uri_component(text));
        let mut url = self.inner.http.origin.clone();
        for segment in &request.segments {
            url.push('/');
            url.push_str(&encoded(segment));
        }
        let mut sign = '?';
        for (key, value) in &request.query {
            url.push(std::mem::replace(&mut sign, '&'));
            url.push_str(&encoded(key));
            url.push('=');
            url.push_str(&encoded(value));
        }
        url
    }

    pub(super) async fn exchange(
        &self,
        request: &Request,
    ) -> Result<(u16, Headers, Vec<u8>), ClientError> {
        let asked_ms = browser_ms();
        let answered = self.fetch(request).await;
        let (response, body) = answered.map_err(|error| ClientError::Transport {
            context: self.context(request),
            source: FetchError(error_message(&error)),
        })?;
        let header = response.headers();
        // Only API responses are sure to have a current `Date`. Files may come from the browser's cache.
        if let (Some(_), Some(date)) = (header.text("x-ballast-index"), header.text("date")) {
            let date_ms = Date::parse(&date);
            if date_ms.is_finite() {
                let clock = self.inner.http.clock.lock();
                let mut clock = clock.unwrap_or_else(PoisonError::into_inner);
                clock.observe(whole(date_ms), asked_ms, body.begun_ms);
            }
        }
        Ok((response.status(), header, body.bytes))
    }

    async fn fetch(&self, request: &Request) -> Result<(Response, Body), JsValue> {
        let request = self.noted(request);
        let header = Headers::new()?;
        for (name, value) in self.header_of(&request) {
            header.append(name, &value)?;
        }
        let init = RequestInit::new();
        init.set_method(request.method.as_str());
        init.set_headers(&header);
        if let Some((_, body)) = &request.body {
            init.set_body(&Uint8Array::from(body.as_slice()));
        }
        let fetching = AbortOnDrop(AbortController::new()?);
        init.set_signal(Some(&fetching.0.signal()));
        let window = web_sys::window().ok_or("the browser window is not available")?;
        let answer = window.fetch_with_str_and_init(&self.url(&request), &init);
        let response: Response = JsFuture::from(answer).await?.dyn_into()?;
        let begun_ms = browser_ms();
        let bytes = Uint8Array::new(&JsFuture::from(response.array_buffer()?).await?).to_vec();
        Ok((response, Body { begun_ms, bytes }))
    }
}

/// A response body.
struct Body {
    /// When the response headers arrived, by the browser's clock.
    begun_ms: i64,
    bytes: Vec<u8>,
}

/// Aborts the request when dropped, because browsers allow only a few connections per server.
struct AbortOnDrop(AbortController);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Header for Headers {
    fn text(&self, name: &str) -> Option<String> {
        self.get(name).ok().flatten()
    }
}

/// Returns the message of a JavaScript exception.
fn error_message(error: &JsValue) -> String {
    match error.dyn_ref::<Error>() {
        Some(error) => String::from(error.message()),
        None => error.as_string().unwrap_or_else(|| "unknown browser error".to_owned()),
    }
}

fn browser_ms() -> i64 {
    whole(Date::now())
}

#[expect(clippy::cast_possible_truncation, reason = "a time, in whole ms")]
fn whole(ms: f64) -> i64 {
    ms as i64
}
