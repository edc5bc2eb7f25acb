//! The browser challenge: a signed cookie for everyone, and a proof of work for addresses that send many requests.
//!
//! The cookie is `EXPIRY.MAC`, or `EXPIRY.MAC.NONCE` where the SHA-256 of the whole starts with enough zero bits. It is
//! bound to the virtual server, the client's network and its user agent. Nodes store nothing, so each accepts it.
//!
//! If the cluster has other locations, `~SIGNATURE` follows, which they check instead of the MAC. It is not part of the proof
//! of work.

use std::sync::Arc;

use aws_lc_rs::{digest, hmac};
use ballast_http::{Headers, RequestHead, Response};
use ballast_model::Cidr;
use ballast_model::spec::filters::challenge::{BrowserChallenge, ChallengeWhen};
use ballast_model::spec::security::path_matches;
use ballast_policy::limiter::{Admission, Rate};
use ballast_security::{LocationKeys, client_network, unambiguous_path};
use ballast_telemetry::FailureReason;
use subtle::ConstantTimeEq;

use crate::{Context, Dependencies, Environment, Filter, Flow, LogFields, Rejection, RunsFor};

mod page;

const COOKIE: &str = "ballast_challenge=";
/// The node's pressure at which it counts as overloaded. Load shedding starts at 80.
const OVERLOAD_PERCENT: u8 = 70;
const MAC_DIGITS: usize = 32;
/// How far the clock of another location may be ahead.
const CLOCK_SKEW_S: u64 = 300;

#[derive(Debug)]
pub(crate) struct ChallengeFilter {
    settings: BrowserChallenge,
    key: hmac::Key,
    location_keys: Arc<LocationKeys>,
    content_policy: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    Cookie,
    ProofOfWork,
}

impl Filter for ChallengeFilter {
    type Settings = BrowserChallenge;
    /// Whether the client was challenged.
    type State = bool;
    const RUNS_FOR: RunsFor = RunsFor::Admitted;

    fn new(settings: &BrowserChallenge, environment: &Environment<'_>) -> Result<Self, String> {
        let key =
            environment.services.security.challenge_key().ok_or("the cluster key is missing")?;
        let content_policy = page::content_policy(settings.page.is_some());
        let mut settings = settings.clone();
        settings.exempt_paths =
            settings.exempt_paths.iter().filter_map(|it| unambiguous_path(it.as_bytes())).collect();
        let location_keys = Arc::clone(&environment.services.security.location_keys);
        Ok(Self { settings, key, location_keys, content_policy })
    }

    /// Passing the challenge does not identify a client.
    fn reads_responses(&self) -> bool {
        false
    }

    fn depends_on(&self, _state: &bool, _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        is_challenged: &mut bool,
        cx: &Context<'_>,
        _head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        let bits = match self.difficulty(cx) {
            Ok(bits) => bits,
            Err(why) => {
                cx.explain(|| format!("not challenged: {why}"));
                return Ok(Flow::Continue);
            }
        };
        cx.explain(|| {
            format!("the client needs a {}", if bits == 0 { "cookie" } else { "proof of work" })
        });
        *is_challenged = true;
        if cx.client.is_grpc {
            return Err(Rejection::new(403, FailureReason::Challenged));
        }
        cx.set_own_page();
        Ok(Flow::Respond(self.page(cx, bits)))
    }

    fn log(&self, is_challenged: &mut bool, fields: &mut LogFields) {
        if *is_challenged {
            fields.reason = Some(FailureReason::Challenged);
        }
    }
}

impl ChallengeFilter {
    /// The bits of work that the client must do, with 0 for the cookie alone. The error says why it needs to do nothing.
    fn difficulty(&self, cx: &Context<'_>) -> Result<u8, &'static str> {
        let (settings, server) = (&self.settings, cx.virtual_server);
        let exceeds = |key: String, rate| cx.check_rate(key.as_bytes(), rate) != Admission::Passed;
        if self.is_exempt(cx) {
            return Err("the request is exempt");
        }
        if settings.when == ChallengeWhen::Overload {
            let is_flooded = |rate| exceeds(format!("overload {server}"), Rate::new(rate, 1, rate));
            let is_now = cx.pressure_percent >= OVERLOAD_PERCENT
                || settings.overload_rate_per_s.is_some_and(is_flooded);
            if !cx.guard.map_or(is_now, |guard| guard.is_overloaded(is_now, cx.now_ms())) {
                return Err("there is no overload");
            }
        }
        let allowance = settings.cookie_requests_per_minute;
        let key = || format!("challenge {server} {}", client_network(cx.client.address.ip()));
        let values =
            cookies(&cx.client.request).filter_map(|pair| pair.strip_prefix(COOKIE.as_bytes()));
        match values.take(4).filter_map(|value| self.verify(cx, value)).max() {
            Some(Pass::ProofOfWork) => Err("the client has a proof of work"),
            _ if allowance == 0 => Ok(settings.difficulty_bits),
            None => Ok(0),
            Some(Pass::Cookie) if exceeds(key(), Rate::new(allowance, 60, allowance)) => {
                Ok(settings.difficulty_bits)
            }
            Some(Pass::Cookie) => Err("the client has the cookie"),
        }
    }

    fn is_exempt(&self, cx: &Context<'_>) -> bool {
        let (request, paths) = (&cx.client.request, &self.settings.exempt_paths);
        let agent = request.headers.get_str("user-agent").unwrap_or_default();
        let is_listed = |path: String| paths.iter().any(|it| path_matches(it, path.as_bytes()));
        cx.guard.is_some_and(|guard| guard.is_exempt(cx.client.address.ip()))
            || self.settings.exempt_user_agents.iter().any(|it| agent.contains(it))
            || (!paths.is_empty() && unambiguous_path(request.path()).is_some_and(is_listed))
    }

    fn token(&self, cx: &Context<'_>, expires_s: u64) -> String {
        let tag = hmac::sign(&self.key, &message(cx, cx.virtual_server, expires_s));
        format!(
            "{expires_s}.{:032x}",
            u128::from_be_bytes(std::array::from_fn(|at| tag.as_ref()[at]))
        )
    }

    fn verify(&self, cx: &Context<'_>, value: &[u8]) -> Option<Pass> {
        let value = str::from_utf8(value).ok()?;
        let (value, signature) = value.split_once('~').unwrap_or((value, ""));
        let (expiry, now_s) = (value.split('.').next()?, cx.now_ms() / 1_000);
        let expires_s: u64 = expiry.parse().ok().filter(|it| *it > now_s)?;
        let (token, nonce) = value.split_at_checked(expiry.len() + 1 + MAC_DIGITS)?;
        let is_own: bool = token.as_bytes().ct_eq(self.token(cx, expires_s).as_bytes()).into();
        let is_from_other_location = || {
            expires_s - now_s <= u64::from(self.settings.validity_s) + CLOCK_SKEW_S
                && self.location_keys.verify(&shared_message(cx, token), signature.as_bytes())
        };
        if !is_own && !is_from_other_location() {
            return None;
        }
        let hash = digest::digest(&digest::SHA256, value.as_bytes());
        let zero_count = u32::from_be_bytes(*hash.as_ref().first_chunk()?).leading_zeros();
        let has_worked = !nonce.is_empty() && zero_count >= self.settings.difficulty_bits.into();
        Some(if has_worked { Pass::ProofOfWork } else { Pass::Cookie })
    }

    fn page(&self, cx: &Context<'_>, bits: u8) -> Response {
        let validity_s = self.settings.validity_s;
        let token = self.token(cx, cx.now_ms() / 1_000 + u64::from(validity_s));
        // Identity and payment providers send users back with a cross-site POST.
        let same_site = if cx.client.scheme == "https" { "None; Secure" } else { "Lax" };
        let signature = self.location_keys.sign(&shared_message(cx, &token));
        let signature = signature.map(|it| format!("~{it}")).unwrap_or_default();
        // Everything that follows the nonce.
        let attributes = format!("{signature}; Path=/; Max-Age={validity_s}; SameSite={same_site}");
        let accepted = cx.client.request.headers.get("accept-language").unwrap_or_default();
        let is_form = !matches!(cx.client.request.method.as_str(), "GET" | "HEAD");
        // A reload is same-origin, so it would carry another site's form past the application's CSRF checks.
        let reloads = !is_form || is_same_origin(cx);
        // A browser does the work now, because it cannot when an image or a script exceeds the allowance later.
        let work_bits = self.settings.difficulty_bits;
        let data = format!(
            "data-reloads=\"{reloads}\" data-token=\"{token}\" data-bits=\"{work_bits}\" data-attributes=\"{attributes}\""
        );
        let page = page::render(self.settings.page.as_deref(), accepted, is_form, &data);
        let response = Response::new(403)
            .with_header("Content-Type", "text/html; charset=utf-8")
            .with_header("Cache-Control", "no-store")
            .with_header("Content-Security-Policy", &self.content_policy)
            .with_header("X-Challenge", if bits == 0 { "cookie" } else { "proof-of-work" })
            .with_body(crate::expand_ids(page.into(), &Headers::new(), &cx.request_id()));
        // Otherwise a late response would overwrite the proof that another tab has just stored.
        if bits == 0 {
            response.with_header("Set-Cookie", format!("{COOKIE}{token}{attributes}"))
        } else {
            response
        }
    }
}

/// The signed text that binds `claim` to `scope` and to the client.
fn message(cx: &Context<'_>, scope: &str, claim: impl std::fmt::Display) -> Vec<u8> {
    let address = cx.client.address.ip();
    // Carrier-grade NAT often changes the last byte between connections.
    let network = Cidr::around(address, if address.is_ipv4() { 24 } else { 64 });
    let mut message = format!("{scope} {network} {claim} ").into_bytes();
    message.extend(cx.client.request.headers.get("user-agent").unwrap_or_default());
    message
}

/// Each location has its own virtual servers, so the scope is the host.
fn shared_message(cx: &Context<'_>, token: &str) -> Vec<u8> {
    message(cx, &String::from_utf8_lossy(cx.client.request.authority()).to_ascii_lowercase(), token)
}

fn is_same_origin(cx: &Context<'_>) -> bool {
    let request = &cx.client.request;
    let own = [cx.client.scheme.as_bytes(), b"://", request.authority()].concat();
    request.headers.get("origin").is_some_and(|origin| origin.eq_ignore_ascii_case(&own))
}

fn cookies(head: &RequestHead) -> impl Iterator<Item = &[u8]> {
    head.headers.get_all("cookie").flat_map(|it| it.split(|it| *it == b';')).map(<[u8]>::trim_ascii)
}

/// Removes the challenge's cookie, which is not for members and would make the cache treat the request as personal.
pub fn remove_challenge_cookie(head: &mut RequestHead) {
    let is_own = |pair: &[u8]| pair.starts_with(COOKIE.as_bytes());
    if cookies(head).any(is_own) {
        let others = cookies(head).filter(|it| !is_own(it)).collect::<Vec<_>>().join(&b"; "[..]);
        head.headers.remove("cookie");
        if !others.is_empty() {
            head.headers.append("Cookie", others);
        }
    }
}
