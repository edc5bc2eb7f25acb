//! Local responses that a policy generates.

use ballast_http::{Headers, Response};
use ballast_model::spec::policy::{RequireJwt, Respond};
use ballast_policy::jwt::JwtError;
use ballast_policy::{Decision, Exclusion, RequestView, SiteRefusal, Verdict};
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::PolicySet;
use ballast_virtual_servers::policy::Denied;

use crate::codec::request::Method;
use crate::session::failure::Failure;
use crate::session::worker::HttpWorker;

/// A response that Ballast generates itself.
#[derive(Debug)]
pub(crate) enum Answer<'a> {
    /// A redirect.
    Redirect { status: u16, location: Vec<u8> },
    /// The fixed response of a policy.
    Respond(&'a Respond),
    /// An empty 200 response to an `OPTIONS` request that may not be forwarded.
    OptionsOk,
    /// An error response.
    Refused(Refusal<'a>),
    /// No response: the connection or stream is closed.
    Close,
}

/// Why a request is refused.
#[derive(Debug)]
pub(crate) struct Refusal<'a> {
    pub(super) failure: Failure,
    pub(super) retry_after_s: Option<u64>,
    pub(super) challenge: Option<Challenge<'a>>,
}

/// The token error to report in `WWW-Authenticate`.
#[derive(Debug)]
pub(crate) struct Challenge<'a> {
    pub(super) error: JwtError,
    pub(super) required: &'a RequireJwt,
}

impl From<Failure> for Refusal<'_> {
    fn from(failure: Failure) -> Self {
        Self { failure, retry_after_s: None, challenge: None }
    }
}

impl<'a> Refusal<'a> {
    /// The refusal for a request that `policies` have denied.
    pub(super) fn of(denied: &Denied<'a>, policies: &PolicySet) -> Self {
        let refusal = Self::from(Failure::from(denied));
        match *denied {
            Denied::Address {
                cause: Exclusion::Site(SiteRefusal::Maintenance { retry_after_s }),
                ..
            } => Self { retry_after_s: retry_after_s.map(u64::from), ..refusal },
            Denied::Address { .. } | Denied::KeysMissing { .. } => refusal,
            Denied::RateLimited { retry_after_s, .. } => {
                Self { retry_after_s: Some(retry_after_s), ..refusal }
            }
            Denied::Token { required, error, .. } => {
                // Some issuers rotate keys without changing the key ID, so a bad signature may mean a new key.
                if matches!(error, JwtError::UnknownKey | JwtError::BadSignature)
                    && let Some(provider) = policies.provider(&required.provider)
                {
                    provider.note_unknown_key();
                }
                Self { challenge: Some(Challenge { error, required }), ..refusal }
            }
        }
    }
}

impl<'a> Answer<'a> {
    /// The local response for the verdict, or `None` if the verdict calls for none.
    pub(super) fn of<R: RequestView>(
        worker: &HttpWorker,
        decision: &Decision<'a, '_, R>,
    ) -> Option<Self> {
        match decision.verdict() {
            Verdict::Redirect(_) => {
                let mut location = worker.take_text();
                let status = decision.location(&mut location)?;
                Some(Self::Redirect { status, location })
            }
            Verdict::Respond(respond) => Some(Self::Respond(respond)),
            Verdict::Close => Some(Self::Close),
            Verdict::Default | Verdict::Pool(_) | Verdict::Split(_) | Verdict::Denied { .. } => {
                None
            }
        }
    }

    /// The response to a request whose `Max-Forwards` is 0. `TRACE` gets 501, so that clients cannot see the request as
    /// it arrived here.
    pub(crate) fn of_last_hop(method: Method) -> Self {
        let failure = Failure::with_status(FailureReason::MethodNotAllowed, 501);
        match method {
            Method::Trace => Self::Refused(failure.into()),
            _ => Self::OptionsOk,
        }
    }

    /// The failure, if this is an error response or a close.
    pub(crate) fn failure(&self) -> Option<Failure> {
        match self {
            Self::Redirect { .. } | Self::Respond(_) | Self::OptionsOk => None,
            Self::Refused(refusal) => Some(refusal.failure),
            Self::Close => Some(FailureReason::PolicyClosed.into()),
        }
    }

    pub(crate) fn status(&self) -> u16 {
        match self {
            Self::Redirect { status, .. } => *status,
            Self::Respond(respond) => respond.status,
            Self::OptionsOk => 200,
            Self::Refused(refusal) => refusal.failure.status,
            Self::Close => 0,
        }
    }

    /// The response, or the failure and the additional headers for an error response. `None` if nothing is sent.
    pub(crate) fn response(&self) -> Option<Result<Response, (Failure, Headers)>> {
        let response = Response::new(self.status());
        Some(Ok(match self {
            Self::Redirect { location, .. } => response.with_header("Location", location),
            Self::Respond(respond) if respond.has_body() => response
                .with_header("Content-Type", &respond.content_type)
                .with_body(respond.body.clone()),
            Self::Respond(_) | Self::OptionsOk => response,
            Self::Refused(refusal) => return Some(Err((refusal.failure, refusal.headers()))),
            Self::Close => return None,
        }))
    }

    /// Returns its buffers to the worker.
    pub(super) fn release(self, worker: &HttpWorker) {
        if let Self::Redirect { location, .. } = self {
            worker.give_text(location);
        }
    }
}

impl Refusal<'_> {
    fn headers(&self) -> Headers {
        let retry_after = self.retry_after_s.map(|seconds| ("Retry-After", seconds.to_string()));
        let challenge = self.challenge.as_ref().map(|it| ("WWW-Authenticate", it.value()));
        retry_after.into_iter().chain(challenge).collect()
    }
}

impl Challenge<'_> {
    /// RFC 6750 §3: a request without a token gets no error code, and one that lacks a scope gets the required ones.
    fn value(&self) -> String {
        let mut value = format!("Bearer realm=\"{}\"", self.required.provider);
        let error = match self.error {
            JwtError::Missing => return value,
            JwtError::ClaimMismatch | JwtError::InsufficientScope => "insufficient_scope",
            _ => "invalid_token",
        };
        value += &format!(", error=\"{error}\", error_description=\"{}\"", self.error.code());
        if self.error == JwtError::InsufficientScope {
            let scopes: Vec<&str> = self.required.scopes.iter().map(String::as_str).collect();
            value += &format!(", scope=\"{}\"", scopes.join(" "));
        }
        value
    }
}
