//! Keeps the clients of 0.1.0 and 0.2.0 working, which reject a response with a field or value that they do not know.
//!
//! They are recognized by their `User-Agent`. Responses are reduced to the schemas of their release
//! (`api/server/released`), so a new field, value or kind needs no code here. Later clients skip what they do not know.
//!
//! Invariant: such a client never loses a setting that its view hides. A write that would is refused.

mod view;
mod writes;

use std::sync::LazyLock;

use axum::body::Body;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use ballast_model::event::Event;
use ballast_model::{Message, message, problem};
use http_body_util::BodyExt;
use serde_json::Value;

use crate::base::blocking::heavy;
use crate::base::failure::{Answer, Failure};
use crate::context::route::Route;

use view::Schemas;
pub(crate) use writes::check_write;

static RELEASES: [Release; 2] = [
    Release {
        version: "0.1.0",
        schemas: LazyLock::new(|| Schemas::read(include_str!("../../released/0.1.0.json"))),
        exports_untyped: false,
    },
    Release {
        version: "0.2.0",
        schemas: LazyLock::new(|| Schemas::read(include_str!("../../released/0.2.0.json"))),
        exports_untyped: true,
    },
];

/// A released version of the client crate and of `ballastctl`.
pub(crate) struct Release {
    version: &'static str,
    schemas: LazyLock<Schemas>,
    /// Whether it reads an export into its types only after asking for `member_states`. Any other export is kept as
    /// JSON, so it can be complete and be applied again.
    exports_untyped: bool,
}

impl Release {
    /// The release that sent a request; none for every other client.
    pub(crate) fn of(headers: &HeaderMap) -> Option<&'static Self> {
        let agent = headers.get(header::USER_AGENT)?.to_str().ok()?;
        let version = agent.strip_prefix("ballast-client/")?;
        RELEASES.iter().find(|release| release.version == version)
    }

    /// The response as this release can read it. `query` is that of the request.
    pub(crate) async fn response(
        &'static self,
        route: &Route,
        query: &str,
        response: Response,
    ) -> Response {
        let is_problem = response
            .headers()
            .get(header::CONTENT_TYPE)
            .is_some_and(|it| it == problem::CONTENT_TYPE);
        let is_complete =
            self.exports_untyped && route.id == "export" && !query.contains("member_states=true");
        let operation = format!("{} {} {}", route.method, route.path, response.status().as_u16());
        let schema = match self.schemas.of_response(&operation) {
            _ if is_problem => "Problem",
            Some(schema) if !is_complete => schema,
            _ => return response,
        };
        self.reduced(schema, route.is_write(), response)
            .await
            .unwrap_or_else(IntoResponse::into_response)
    }

    async fn reduced(
        &'static self,
        schema: &'static str,
        is_write: bool,
        response: Response,
    ) -> Answer {
        let (mut parts, body) = response.into_parts();
        let bytes = body.collect().await.map_err(Failure::internal)?.to_bytes();
        let whole = bytes.clone();
        let view = heavy(bytes.len(), move || {
            let value = serde_json::from_slice::<Value>(&whole).ok()?;
            self.schemas.view(schema, &value).map(|view| view.to_string())
        });
        let body = match view.await? {
            Some(view) => Body::from(view),
            // A write that was applied must not look refused.
            None if is_write || schema == "Problem" => Body::from(bytes),
            None => {
                let version = self.version;
                return Err(too_old(message!(
                    "api.client_cannot_read",
                    "client version {version} cannot read this response; upgrade the client",
                    version
                )));
            }
        };
        parts.headers.remove(header::CONTENT_LENGTH);
        Ok(Response::from_parts(parts, body))
    }

    /// The event as this release can read it; none where it does not know its kind.
    pub(crate) fn event(&self, event: &Event) -> Option<String> {
        let view = self.schemas.view("Event", &serde_json::to_value(event).ok()?)?;
        Some(view.to_string())
    }
}

fn too_old(detail: Message) -> Failure {
    Failure::new(409, "client_too_old", "The client is too old", detail)
}

#[cfg(test)]
mod tests;
