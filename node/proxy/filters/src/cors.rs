//! Cross-origin resource sharing (the CORS protocol of the Fetch standard).

use ballast_http::{Headers, Method, RequestHead, Response, ResponseHead};
use ballast_model::spec::filters::cors::{Cors, OriginPattern};
use ballast_telemetry::FailureReason;

use crate::{Context, Dependencies, Destination, Environment, Filter, Flow, Rejection, RunsFor};

const PREFIX: &[u8] = b"access-control-";
const REQUEST_METHOD: &str = "Access-Control-Request-Method";
const REQUEST_HEADERS: &str = "Access-Control-Request-Headers";

/// Responds to preflight requests, and replaces the CORS headers of other responses.
#[derive(Debug)]
pub(crate) struct CorsFilter {
    settings: Cors,
    allows_any: bool,
}

impl CorsFilter {
    /// The value for `Access-Control-Allow-Origin`, if the request's origin is allowed.
    fn allowed_origin<'r>(&self, request: &'r RequestHead) -> Option<&'r str> {
        if self.allows_any {
            return Some("*");
        }
        let origin = request.headers.get_str("origin")?;
        let mut patterns =
            self.settings.allow_origins.iter().filter_map(|it| OriginPattern::parse(it));
        let is_too_deep =
            |it: OriginPattern<'_>| self.settings.direct_subdomains_only && it.is_deeper(origin);
        patterns.any(|it| it.matches(origin) && !is_too_deep(it)).then_some(origin)
    }

    fn allow(&self, origin: &str, headers: &mut Headers) {
        headers.append("Access-Control-Allow-Origin", origin);
        if self.settings.allow_credentials {
            headers.append("Access-Control-Allow-Credentials", "true");
        }
    }

    fn preflight(&self, request: &RequestHead) -> Result<Response, Rejection> {
        let Some(origin) = self.allowed_origin(request) else {
            let rejection = Rejection::new(403, FailureReason::CorsDenied);
            return Err(rejection.with_header("Vary", "Origin"));
        };
        let mut response = Response::new(204);
        let headers = &mut response.head.headers;
        self.allow(origin, headers);
        // The browser compares these lists with what it asked for.
        for (name, configured, requested) in [
            ("Access-Control-Allow-Methods", &self.settings.allow_methods, REQUEST_METHOD),
            ("Access-Control-Allow-Headers", &self.settings.allow_headers, REQUEST_HEADERS),
        ] {
            if configured.is_empty() || configured.iter().any(|it| it == "*") {
                request.headers.get_all(requested).for_each(|value| headers.append(name, value));
            } else {
                headers.append(name, configured.join(", "));
            }
        }
        headers.append("Access-Control-Max-Age", self.settings.max_age_s.to_string());
        headers.append("Vary", format!("Origin, {REQUEST_METHOD}, {REQUEST_HEADERS}"));
        Ok(response)
    }
}

impl Filter for CorsFilter {
    type Settings = Cors;
    type State = ();
    const RUNS_FOR: RunsFor = RunsFor::All;
    const SEES_LATE_ERRORS: bool = true;

    fn new(settings: &Cors, _environment: &Environment<'_>) -> Result<Self, String> {
        let allows_any = settings.allow_origins.iter().any(|origin| origin == "*");
        Ok(Self { settings: settings.clone(), allows_any })
    }

    fn depends_on(&self, (): &(), _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        (): &mut (),
        cx: &Context<'_>,
        _head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        let request = &cx.client.request;
        if !request.headers.contains("origin") {
            return Ok(Flow::Continue);
        }
        cx.explain(|| match self.allowed_origin(request) {
            Some(_) => "the origin is allowed".to_owned(),
            None => "the origin is not in allow_origins".to_owned(),
        });
        let is_preflight =
            request.method == Method::OPTIONS && request.headers.contains(REQUEST_METHOD);
        // A preflight request never carries credentials. Other rejections stand.
        let is_admitted = match cx.destination {
            Destination::Rejected(reason) => {
                matches!(reason, FailureReason::TokenRejected | FailureReason::TokenKeysMissing)
            }
            Destination::Denied(status) => status == 401,
            Destination::Pool(_) | Destination::Rule => true,
        };
        match is_preflight && is_admitted {
            true => self.preflight(request).map(Flow::Respond),
            false => Ok(Flow::Continue),
        }
    }

    async fn response_head(
        &self,
        (): &mut (),
        cx: &Context<'_>,
        head: &mut ResponseHead,
    ) -> Result<Flow, Rejection> {
        let headers = &mut head.headers;
        headers.retain(|name, _| {
            !name.get(..PREFIX.len()).is_some_and(|start| start.eq_ignore_ascii_case(PREFIX))
        });
        // Also without an Origin header: a cache must not reuse this response for a request that has one.
        if !self.allows_any {
            headers.add_to_list("Vary", "Origin");
        }
        if let Some(origin) = self.allowed_origin(&cx.client.request) {
            self.allow(origin, headers);
            if !self.settings.expose_headers.is_empty() {
                let names = self.settings.expose_headers.join(", ");
                headers.append("Access-Control-Expose-Headers", names);
            }
        }
        Ok(Flow::Continue)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{TestHost, compile, get};
    use crate::{FilterSet, Services};

    const APP: &str = "https://app.example.test";

    fn filters() -> FilterSet {
        let cors = json!({"allow_origins": [APP], "allow_credentials": true});
        compile(json!({"cors": cors}), &Services::default())
    }

    fn preflight(origin: &str) -> RequestHead {
        let headers = [("Origin", origin), (REQUEST_METHOD, "PUT"), (REQUEST_HEADERS, "x-id")];
        RequestHead { method: Method::OPTIONS, ..get("/", &headers) }
    }

    #[tokio::test]
    async fn a_preflight_passes_a_token_check_but_no_other_rejection() {
        let host = TestHost::default();
        host.destination.replace(Destination::Rejected(FailureReason::TokenRejected));
        let (response, log) = host.run(&filters(), preflight(APP)).await;
        assert_eq!((response.head.status, log.filter), (204, "cors"));
        assert_eq!(response.head.headers.get_str("access-control-allow-headers"), Some("x-id"));
        assert_eq!(host.run(&filters(), preflight("https://evil.test")).await.0.head.status, 403);
        host.destination.replace(Destination::Rejected(FailureReason::PolicyDenied));
        let (_, log) = host.run(&filters(), preflight(APP)).await;
        assert_eq!(log.reason, Some(FailureReason::PolicyDenied));
    }

    #[tokio::test]
    async fn the_members_cors_headers_are_replaced() {
        let host = TestHost::default();
        host.respond(|_, _| async {
            Ok(Response::new(200).with_header("access-control-allow-origin", "*"))
        });
        for (origin, expected) in [(APP, vec![APP.as_bytes()]), ("https://evil.test", vec![])] {
            let headers =
                host.run(&filters(), get("/", &[("Origin", origin)])).await.0.head.headers;
            assert_eq!(
                headers.get_all("access-control-allow-origin").collect::<Vec<_>>(),
                expected
            );
            assert_eq!(headers.get_str("vary"), Some("Origin"));
        }
    }
}
