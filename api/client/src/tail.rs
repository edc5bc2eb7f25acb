//! The live tail: natively a stream of what is told, in the browser what `EventSource` needs for one.

use ballast_model::tail::TailFilter;
use http::Method;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::error::ClientError;
use crate::transport::{Client, Request};

#[cfg(not(target_arch = "wasm32"))]
pub use native::TailStream;

/// What a reader of the live tail is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TailEvent {
    /// A request that was served: the access log's names, and `node`.
    Record(Map<String, Value>),
    /// More was served than is shown.
    LeftOut {
        /// Where.
        node: String,
        /// How much more, since this was last told.
        left_out_count: u64,
    },
    /// Nothing is shown of what that node serves.
    Unreachable {
        /// The node.
        node: String,
        /// Why, in a sentence.
        why: String,
    },
}

#[derive(Deserialize)]
struct LeftOut {
    node: String,
    left_out_count: u64,
}

#[derive(Deserialize)]
struct Unreachable {
    node: String,
    why: String,
}

impl TailEvent {
    /// How the stream names what it tells. A browser's `EventSource` has to be told to listen for each.
    pub const KINDS: [&str; 3] = ["left_out", "record", "unreachable"];

    /// What a message of that kind says; none for one of a later version.
    ///
    /// # Errors
    /// Where `data` does not hold it.
    pub fn read(kind: &str, data: &str) -> Result<Option<Self>, ClientError> {
        let wrong = |error: serde_json::Error| ClientError::Decode {
            context: "cannot parse the live tail".to_owned(),
            why: error.to_string(),
        };
        Ok(match kind {
            "record" => Some(Self::Record(serde_json::from_str(data).map_err(wrong)?)),
            "left_out" => {
                let LeftOut { node, left_out_count } = serde_json::from_str(data).map_err(wrong)?;
                Some(Self::LeftOut { node, left_out_count })
            }
            "unreachable" => {
                let Unreachable { node, why } = serde_json::from_str(data).map_err(wrong)?;
                Some(Self::Unreachable { node, why })
            }
            _ => None,
        })
    }
}

impl Client {
    /// Where the live tail of all traffic nodes, or of `node`, is streamed, for a browser's `EventSource`.
    pub fn tail_url(&self, filter: &TailFilter, node: Option<&str>) -> String {
        self.url(&query(filter, node)).to_string()
    }
}

fn query(filter: &TailFilter, node: Option<&str>) -> Request {
    let request = filtered(Request::api(Method::GET, ["tail"]), filter)
        .queries(node.map(|node| ("node", node.to_owned())).into_iter().collect());
    request
        .query("min_duration_ms", filter.min_duration_ms.to_string())
        .query("rate_max_per_s", filter.rate_max_per_s.to_string())
}

/// Adds the conditions of `filter`, except for its numbers.
pub(crate) fn filtered(mut request: Request, filter: &TailFilter) -> Request {
    let optional = [
        ("virtual_server", filter.virtual_server.clone()),
        ("pool", filter.pool.clone()),
        ("member", filter.member.clone()),
        ("status", filter.status.map(|status| status.to_string())),
        ("reason", filter.reason.clone()),
        ("site", filter.site.clone()),
        ("path_prefix", filter.path_prefix.clone()),
        ("client", filter.client.map(|client| client.to_string())),
    ];
    for (name, value) in optional {
        if let Some(value) = value {
            request = request.query(name, value);
        }
    }
    request
}

#[cfg(not(target_arch = "wasm32"))]
mod native {
    use std::collections::VecDeque;

    use ballast_model::tail::TailFilter;

    use super::{TailEvent, query};
    use crate::error::ClientError;
    use crate::sse::Parser;
    use crate::transport::{Client, refusal};

    /// Requests as they are served. Ends when the server shuts down.
    #[derive(Debug)]
    pub struct TailStream {
        response: reqwest::Response,
        parser: Parser,
        waiting: VecDeque<TailEvent>,
    }

    impl Client {
        /// Opens the live tail of all traffic nodes, or of `node`.
        ///
        /// # Errors
        /// Where the call fails.
        pub async fn tail(
            &self,
            filter: &TailFilter,
            node: Option<&str>,
        ) -> Result<TailStream, ClientError> {
            let request = query(filter, node);
            let response = self.open(&request).await?;
            if !response.status().is_success() {
                let (status, headers) = (response.status().as_u16(), response.headers().clone());
                let body = response.bytes().await.map_err(broken)?;
                return Err(refusal(status, &headers, &body, || "GET tail".to_owned()));
            }
            Ok(TailStream { response, parser: Parser::default(), waiting: VecDeque::new() })
        }
    }

    impl TailStream {
        /// What comes next; none when the stream has ended. Safe to cancel.
        ///
        /// # Errors
        /// Where the connection breaks, or what comes can't be read.
        pub async fn next(&mut self) -> Result<Option<TailEvent>, ClientError> {
            loop {
                if let Some(event) = self.waiting.pop_front() {
                    return Ok(Some(event));
                }
                let Some(bytes) = self.response.chunk().await.map_err(broken)? else {
                    return Ok(None);
                };
                for message in self.parser.push(&bytes)? {
                    let kind = message.event.as_deref().unwrap_or_default();
                    self.waiting.extend(TailEvent::read(kind, &message.data)?);
                }
            }
        }
    }

    fn broken(source: reqwest::Error) -> ClientError {
        ClientError::Transport { context: "cannot read the live tail".to_owned(), source }
    }
}

#[cfg(test)]
mod tests;
