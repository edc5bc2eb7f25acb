//! The `site-*` rows: the same 200 hosts for each proxy, with TLS, a deny rule, a rate limit, three response headers and an
//! access log.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Result, ensure};
use ballast_test_support::{Lab, process};
use serde_json::{Map, Value, json};

use super::certificate::Certificate;
use crate::driver::browser::{HOST_COUNT, host};

const DENIED: &str = "/.git";
/// Requests per second and client address. Every request is counted, but none is refused.
const RATE: u32 = 1_000_000;
const RESPONSE_HEADERS: [(&str, &str); 3] = [
    ("X-Content-Type-Options", "nosniff"),
    ("X-Frame-Options", "SAMEORIGIN"),
    ("Referrer-Policy", "strict-origin-when-cross-origin"),
];

/// The `sites` of Ballast's configuration.
pub(super) fn ballast(virtual_servers: &[&str]) -> Value {
    let headers: Map<_, _> =
        RESPONSE_HEADERS.iter().map(|it| (it.0.to_owned(), it.1.into())).collect();
    let site = |number| {
        json!({"name": format!("shop-{number}"), "spec": {
            "domains": [host(number)], "pool": "origin",
            "virtual_servers": virtual_servers,
            "protections": [
                {"name": "hidden", "when": {"path": {"prefix": DENIED}}, "deny": true},
                {"name": "limit", "rate_limits": [{"requests": RATE}]},
            ],
            "routes": [{"name": "headers", "response_headers": {"set": headers}}],
        }})
    };
    (0..HOST_COUNT).map(site).collect()
}

/// Writes HAProxy's map of hosts, and returns the lines for a frontend.
pub(super) fn haproxy(dir: &Path) -> Result<String> {
    let map = dir.join("sites.map");
    std::fs::write(&map, (0..HOST_COUNT).map(|it| host(it) + " origin\n").collect::<String>())?;
    let mut text = format!(
        "  log stdout format raw daemon\n  option httplog\n  stick-table type ip size 100k expire 10s store http_req_rate(1s)\n  \
         http-request deny if {{ path_beg {DENIED} }}\n  http-request track-sc0 src\n  \
         http-request deny deny_status 429 if {{ sc_http_req_rate(0) gt {RATE} }}\n  \
         use_backend %[req.hdr(host),lower,map({},none)]\n",
        map.display()
    );
    for (name, value) in RESPONSE_HEADERS {
        writeln!(text, "  http-response set-header {name} {value}")?;
    }
    Ok(text)
}

/// The line for nginx's `http` block.
pub(super) fn nginx_http() -> String {
    format!(
        "server_names_hash_max_size 4096; limit_req_zone $binary_remote_addr zone=clients:10m rate={RATE}r/s;\n"
    )
}

/// The settings of one `server` block for each host. The buffers hold the largest file, so none goes to a temporary file.
pub(super) fn nginx_servers(access_log: &str) -> Vec<String> {
    let headers =
        RESPONSE_HEADERS.map(|(name, value)| format!("add_header {name} {value};")).concat();
    let server = |number| {
        format!(
            "server_name {}; {access_log} {headers} limit_req zone=clients burst={RATE} nodelay; \
             proxy_buffer_size 64k; proxy_buffers 4 64k; location {DENIED} {{ return 403; }}",
            host(number)
        )
    };
    (0..HOST_COUNT).map(server).collect()
}

/// Checks that the proxy at `address` applies the deny rule and adds the headers.
pub(super) async fn check(lab: &Lab, address: SocketAddr, certificate: &Certificate) -> Result<()> {
    let mut curl = lab.host("client", 31)?.command("curl");
    curl.args([
        "-sSi",
        "--noproxy",
        "*",
        "--http1.1",
        "--connect-to",
        &format!("::{address}"),
        "--cacert",
    ])
    .arg(&certificate.ca);
    curl.args(["/", DENIED].map(|path| format!("https://{}{path}", host(7))));
    let text = String::from_utf8(process::run(curl, super::limit(0)).await?.stdout)?.to_lowercase();
    let allowed = text.split_once("http/1.1 403").map_or("", |it| it.0);
    let has_headers = RESPONSE_HEADERS
        .iter()
        .all(|(name, value)| allowed.contains(&format!("{name}: {value}").to_lowercase()));
    ensure!(
        allowed.starts_with("http/1.1 200") && has_headers,
        "the site's rules are not applied:\n{text}"
    );
    Ok(())
}
