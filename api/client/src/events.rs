//! The stream of events, natively.

use std::collections::VecDeque;

use ballast_model::event::Event;
use http::Method;

use crate::error::ClientError;
use crate::sse::{self, Parser};
use crate::transport::{Client, Request, refusal};

/// Events as they happen. Ends when the server shuts down; [`Client::events`] with
/// [`EventStream::last_id`] goes on where it ended.
#[derive(Debug)]
pub struct EventStream {
    response: reqwest::Response,
    parser: Parser,
    waiting: VecDeque<Event>,
    last_id: Option<u64>,
}

impl Client {
    /// Opens the stream of events. `kinds`: `config`, `health`, `leader`; none means all. `after`:
    /// the last event that is known already; those after it come first.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn events(
        &self,
        kinds: &[&str],
        after: Option<u64>,
    ) -> Result<EventStream, ClientError> {
        let mut request = Request::api(Method::GET, ["events"]);
        if !kinds.is_empty() {
            request = request.query("kinds", kinds.join(","));
        }
        if let Some(after) = after {
            request = request.header("last-event-id", after.to_string());
        }
        let response = self.open(&request).await?;
        if !response.status().is_success() {
            let (status, headers) = (response.status().as_u16(), response.headers().clone());
            let body = response.bytes().await.map_err(broken)?;
            return Err(refusal(status, &headers, &body, || "GET events".to_owned()));
        }
        let (parser, waiting) = (Parser::default(), VecDeque::new());
        Ok(EventStream { response, parser, waiting, last_id: after })
    }
}

impl EventStream {
    /// Where to go on, as `after` of [`Client::events`], should the stream break: known from its beginning on,
    /// before anything has happened.
    pub fn last_id(&self) -> Option<u64> {
        self.last_id
    }

    /// The next event; none when the stream has ended. Safe to cancel.
    ///
    /// # Errors
    /// Where the connection breaks, or what comes is no event.
    pub async fn next(&mut self) -> Result<Option<Event>, ClientError> {
        loop {
            if let Some(event) = self.waiting.pop_front() {
                self.last_id = Some(event.id);
                return Ok(Some(event));
            }
            let Some(bytes) = self.response.chunk().await.map_err(broken)? else {
                return Ok(None);
            };
            for message in self.parser.push(&bytes)? {
                self.waiting.extend(sse::known_event(&message.data)?);
            }
            if self.waiting.is_empty() {
                let last_id = self.parser.last_id().and_then(|id| id.parse().ok());
                self.last_id = last_id.or(self.last_id);
            }
        }
    }
}

fn broken(source: reqwest::Error) -> ClientError {
    ClientError::Transport { context: "cannot read the event stream".to_owned(), source }
}
