//! The annotations that need no settings of their own, and those that must not be ignored.

use super::{Options, is_fixed_url, is_local_url};
use crate::addresses::networks;
use crate::hosts;
use crate::ingress::auth::cache_ttl_s;

/// Parts of the names of annotations that may restrict access.
const RESTRICTING: [&str; 10] = [
    "filter",
    "auth-",
    "snippet",
    "source-range",
    "modsecurity",
    "owasp",
    "ssl-passthrough",
    "proxy-ssl-",
    "backend-protocol",
    "limit-rp",
];
/// Exceptions to the above, as prefixes.
const HARMLESS: [&str; 6] = [
    "auth-cache-",
    "auth-tls-error-page",
    "auth-tls-pass-certificate",
    "modsecurity-transaction-id",
    "proxy-ssl-ciphers",
    "proxy-ssl-protocols",
];

/// Read elsewhere, with any value.
const TEXTS: &str = "auth-proxy-set-headers auth-realm auth-request-redirect auth-response-headers auth-secret auth-signin \
    auth-signin-redirect-param auth-snippet auth-tls-match-cn auth-tls-secret auth-url canary-by-cookie canary-by-header \
    canary-by-header-pattern canary-by-header-value configuration-snippet cors-allow-headers cors-allow-methods \
    cors-allow-origin cors-expose-headers custom-headers default-backend proxy-redirect-to proxy-ssl-name proxy-ssl-secret \
    rewrite-target server-snippet session-cookie-name";
const FLAGS: &str = "canary cors-allow-credentials enable-cors force-ssl-redirect from-to-www-redirect session-cookie-secure \
    ssl-passthrough ssl-redirect use-regex";
const NUMBERS: &str = "auth-tls-verify-depth canary-weight canary-weight-total cors-max-age limit-burst-multiplier limit-rate \
    limit-rate-after limit-rpm limit-rps permanent-redirect-code proxy-ssl-verify-depth session-cookie-expires \
    session-cookie-max-age temporal-redirect-code";
const NETWORKS: &str = "allowlist-source-range denylist-source-range limit-allowlist limit-whitelist whitelist-source-range";
/// They tune nginx's buffers, connections or logs, or make no difference that a client could notice.
const WITHOUT_EFFECT: &str = "auth-always-set-cookie auth-keepalive auth-keepalive-requests auth-keepalive-share-vars \
    auth-keepalive-timeout client-body-buffer-size enable-global-auth enable-rewrite-log http2-push-preload \
    preserve-trailing-slash proxy-buffer-size proxy-buffering proxy-buffers-number proxy-busy-buffers-size \
    proxy-max-temp-file-size relative-redirects session-cookie-change-on-failure session-cookie-conditional-samesite-none \
    session-cookie-path ssl-prefer-server-ciphers use-port-in-redirects";
/// Supported only if they are false or `off`.
const ONLY_OFF: &str = "auth-tls-pass-certificate-to-upstream disable-proxy-intercept-errors enable-modsecurity \
    enable-opentelemetry enable-owasp-core-rules limit-connections proxy-cookie-domain proxy-cookie-path \
    proxy-next-upstream-timeout proxy-request-buffering service-upstream upstream-hash-by-subset";

/// Whether an annotation is valid, and either is read elsewhere or describes what Ballast does anyway.
pub(super) fn needs_nothing(options: &Options<'_>, name: &str, value: &str) -> bool {
    let is_in = |list: &str| list.split_ascii_whitespace().any(|it| it == name);
    match name {
        _ if is_in(TEXTS) || is_in(WITHOUT_EFFECT) => true,
        _ if is_in(FLAGS) => options.flag(name).is_some(),
        _ if is_in(NUMBERS) => options.number(name).is_some(),
        _ if is_in(NETWORKS) => networks(value).is_some(),
        _ if is_in(ONLY_OFF) => options.flag(name) == Some(false),
        "app-root" => is_local_url(value),
        "auth-cache-duration" => cache_ttl_s(value).is_some(),
        "auth-cache-key" => true,
        "auth-tls-error-page" => is_fixed_url(value),
        // Ballast cannot let one of two authentications suffice.
        "satisfy" => value == "all" || value == "any",
        "server-alias" => value.split([',', ' ']).all(|it| it.is_empty() || hosts::is_valid(it)),
        "session-cookie-domain" => options.cookie_domain().is_some(),
        "session-cookie-samesite" => options.same_site().is_some(),
        _ => matches!(
            (name, value),
            ("affinity-canary-behavior", "sticky")
                | ("affinity-mode", "persistent")
                | ("auth-method", "GET")
                | ("auth-secret-type", "auth-file" | "auth-map")
                | ("auth-tls-verify-client", "on" | "off" | "optional")
                | ("auth-type", "basic")
                | ("connection-proxy-header", "keep-alive")
                | ("load-balance", "round_robin")
                | ("proxy-http-version", "1.1")
                | ("proxy-redirect-from", "off" | "default")
                | ("proxy-ssl-server-name" | "proxy-ssl-verify", "on" | "off")
        ),
    }
}

/// Whether ignoring an annotation could let in requests that ingress-nginx refuses.
pub(super) fn may_restrict(options: &Options<'_>, name: &str) -> bool {
    RESTRICTING.iter().any(|it| name.contains(it))
        && !HARMLESS.iter().any(|it| name.starts_with(it))
        && (name.contains("source-range") || options.flag(name) != Some(false))
}
