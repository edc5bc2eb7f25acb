//! Differences between Ballast's HTTP defaults and those of all other products.

use serde_json::{Value, json};

use crate::context::{Context, Id};

/// The `http` settings that turn off the headers that only Ballast adds.
pub(crate) fn http() -> Value {
    json!({ "forwarded_for": "off", "via": false, "request_id": { "enabled": false }, "allow_encoded_slashes": true })
}

pub(crate) fn describe_common(cx: &mut Context<'_>) {
    cx.defaults.extend([
        note!("Ballast's own errors have a short text body, and its redirects have none. Set error pages to change the former.").visible().affects("error-body"),
        note!("Header changes for responses also apply to Ballast's own errors.").visible().affects("error-headers").rare(),
        note!("A malformed request gets a plain 400, without error pages or header changes.").visible().affects("malformed").rare(),
        note!("Rules match the normalized path without its `;` parameters. If rules test paths, requests with `..` segments or invalid escapes get 400.").visible().affects("ambiguous-path").rare(),
        note!("Conditions match methods in any case, so `get` counts as GET.").visible().rare(),
        note!("Upgrades other than WebSocket, such as SPDY, must be listed in `http.upgrades`.").visible().affects("upgrade").rare(),
        note!("A path that a rule copies into a header is normalized, and a query parameter is decoded.").rare(),
        note!("Members get a CDN-Loop header, with which Ballast detects forwarding loops.").affects("request-header:cdn-loop").rare(),
        note!("Clients that send or read less than 240 bytes per second for 30 seconds are disconnected.").visible().rare(),
    ]);
}

pub(crate) fn describe_compression(cx: &mut Context<'_>) {
    let why = note!(
        "Compressible responses always get `Vary: Accept-Encoding`, and the ETag of a compressed one gets a suffix. Redirects and errors are compressed too."
    );
    let why = why
        .visible()
        .rare()
        .affects("response-header:vary")
        .affects("response-header:etag")
        .affects("compressed-status");
    if !cx.defaults.contains(&why) {
        cx.defaults.push(why);
    }
}

pub(crate) fn describe_cache(cx: &mut Context<'_>, id: Id) {
    let why = note!(
        "The cache is in memory, with the size that node.toml sets. Responses get Cache-Status and Age headers. Requests with credentials bypass it, unless the response is public, and HEAD requests do not fill it."
    );
    cx.differs(
        id,
        why.visible()
            .affects("response-header:cache-status")
            .affects("response-header:age")
            .affects("cache"),
    );
}
