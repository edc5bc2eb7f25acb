//! The error responses for failed requests.
//!
//! Invariant: a failed request has exactly one [`FailureReason`].

use ballast_filters::{BLOCK_ID_HEADER, expand_ids};
use ballast_http::{Headers, Response, ResponseHead};
use ballast_model::{ErrorPage, HttpSettings};
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::policy::Denied;

use crate::codec::Rule;
use crate::codec::framing::FramingError;
use crate::codec::head::HeadError;
use crate::codec::request::RequestError;
use crate::codec::response::reason_phrase;

/// A request that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) reason: FailureReason,
    /// The status code of the error response.
    pub(crate) status: u16,
    /// The protocol rule that was violated, if the reason alone is not specific enough.
    pub(crate) rule: Option<Rule>,
}

impl Failure {
    /// A failure with a status other than the default for its reason.
    pub(crate) fn with_status(reason: FailureReason, status: u16) -> Self {
        Self { reason, status, rule: None }
    }

    /// For a request that nothing handles, on a virtual server without a default pool.
    pub(crate) fn no_route(http: &HttpSettings) -> Self {
        Self::with_status(FailureReason::NoRoute, http.no_route_status.unwrap_or(404))
    }

    /// A failure caused by a violation of `rule`.
    pub(crate) fn of_rule(reason: FailureReason, rule: Rule) -> Self {
        Self { rule: Some(rule), ..reason.into() }
    }
}

impl From<FailureReason> for Failure {
    fn from(reason: FailureReason) -> Self {
        use FailureReason as R;
        let status = match reason {
            R::HeaderTimeout | R::BodyTimeout | R::BodyTooSlow => 408,
            R::BodyTooLarge => 413,
            // RFC 9110 §15.5.20: the client may retry on another connection.
            R::ClientCertificate | R::MisdirectedHost => 421,
            R::NoMember | R::MemberOffline | R::Overload | R::Shed | R::Shutdown => 503,
            R::ConnectionLimit | R::SourceConnectionLimit | R::SourceRateLimit => 503,
            R::PoolTlsUnusable | R::ApplicationUnavailable => 503,
            R::QueueFull | R::QueueTimeout => 503,
            R::CircuitOpen | R::ConcurrencyLimit => 503,
            R::DeadlineExceeded | R::FilterFailed | R::ConnectTimeout | R::ResponseTimeout => 504,
            R::UpstreamNoExtendedConnect => 502,
            // A call was idle for too long. A client that wants to continue can retry.
            R::IdleTimeout => 503,
            R::Internal => 500,
            // RFC 5842 §7.2.
            R::RequestLoop => 508,
            R::Banned | R::MeshDenied | R::PolicyDenied | R::TokenInsufficient => 403,
            R::RateLimited => 429,
            R::TokenKeysMissing => 503,
            R::TokenRejected => 401,
            _ if reason.is_members_fault() => 502,
            _ => 400,
        };
        Self { reason, status, rule: None }
    }
}

impl From<ballast_cgi::Refusal> for Failure {
    fn from(refusal: ballast_cgi::Refusal) -> Self {
        use ballast_cgi::Refusal;
        match refusal {
            Refusal::InvalidPath => Self::with_status(FailureReason::InvalidScriptPath, 400),
            Refusal::NoScript => Self::with_status(FailureReason::ScriptNotFound, 404),
            Refusal::TooLarge => Self::with_status(FailureReason::HeaderTooLarge, 431),
        }
    }
}

impl From<&Denied<'_>> for Failure {
    fn from(denied: &Denied<'_>) -> Self {
        match denied {
            Denied::RateLimited { status, .. } => Self::with_status(denied.reason(), *status),
            Denied::Address { cause, .. } => Self::with_status(denied.reason(), cause.status()),
            _ => denied.reason().into(),
        }
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        use FailureReason as R;
        let is_version = error == RequestError::Head(HeadError::Version);
        let reason = match error {
            _ if is_version => return Self::with_status(R::VersionNotSupported, 505),
            RequestError::Head(HeadError::TooLong { .. }) => R::HeaderTooLarge,
            RequestError::Head(HeadError::TooManyFields { .. }) => R::TooManyHeaders,
            RequestError::Framing(FramingError::UnknownTransferCoding) => R::BadRequest,
            RequestError::Framing(_) => R::BadRequestFraming,
            RequestError::UriTooLong { .. } => R::UriTooLong,
            RequestError::BodyTooLarge { .. } => R::BodyTooLarge,
            RequestError::Connect => R::MethodNotAllowed,
            _ => R::BadRequest,
        };
        Self { reason, status: error.status(), rule: Some(error.rule()) }
    }
}

impl Failure {
    /// The error response: the page in `pages` for its status, or one line of text. It starts with `headers`.
    pub(crate) fn response(self, pages: &[ErrorPage], headers: Headers) -> Response {
        self.response_with_id(pages, headers, "")
    }

    /// Like [`response`](Self::response), for a request that has an ID.
    pub(crate) fn response_with_id(
        self,
        pages: &[ErrorPage],
        mut headers: Headers,
        request_id: &str,
    ) -> Response {
        // The cause of a 503 has usually passed by then (RFC 9110 §10.2.3).
        if self.status == 503
            && self.reason != FailureReason::SiteMaintenance
            && !headers.contains("retry-after")
        {
            headers.append("Retry-After", "1");
        }
        // These depend on the client, so a CDN must not serve them to others.
        let is_refusal = matches!(self.status, 401 | 403)
            || matches!(
                self.reason,
                FailureReason::Banned
                    | FailureReason::PolicyDenied
                    | FailureReason::RateLimited
                    | FailureReason::SiteMaintenance
            );
        if is_refusal && !headers.contains("cache-control") {
            headers.append("Cache-Control", "no-store");
        }
        let (content_type, text) = match ErrorPage::of(pages, self.status) {
            Some(page) => (
                page.content_type.as_str(),
                expand_ids(page.body.clone().into(), &headers, request_id),
            ),
            None => {
                let (status, code) = (self.status, self.reason.code());
                let mut text = format!("{status} {}: {code}\n", reason_phrase(status));
                if let Some(id) = headers.get_str(BLOCK_ID_HEADER) {
                    text += &format!(
                        "If this is a mistake, send this ID to the site's operator: {id}\n"
                    );
                }
                ("text/plain", text.into())
            }
        };
        headers.append("Content-Type", content_type);
        Response { head: ResponseHead { status: self.status, headers }, body: text.into() }
    }
}

impl Failure {
    /// The gRPC status code for a local error response (gRPC's doc/statuscodes.md).
    pub(crate) fn grpc_status(self) -> u8 {
        match self.status {
            408 | 504 => 4,
            403 => 7,
            413 | 414 | 429 | 431 => 8,
            404 | 501 => 12,
            502 | 503 => 14,
            401 => 16,
            _ => 13,
        }
    }
}
