//! Sign-in through a browser on the same machine, with a loopback redirect (RFC 8252 §7.3).
//!
//! Invariant: a ticket sent to the loopback address cannot open a session without the verifier that this process holds.

use std::process::{Command, Stdio};
use std::time::Duration;

use ballast_client::{Client, SignInSecret};
use ballast_model::api::SessionInfo;
use ballast_model::sign_in::TicketRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::failure::Failure;
use crate::output;
use crate::text::safe;

/// How long the user has to complete the sign-in in the browser.
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long to wait for a request on a connection. Browsers open some connections that never send one.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of the request line and headers, in bytes.
const REQUEST_MAX_BYTES: usize = 32 * 1024;

const PAGE: &str = "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Ballast</title><p>You can close \
    this page and return to the terminal.</p></html>\n";

/// Signs in by sending a browser to `url`.
pub(super) async fn sign_in(client: &Client, url: &str) -> Result<SessionInfo, Failure> {
    // Allow only web URLs, because the desktop's opener also launches files and programs.
    if !url.starts_with("https://") && !url.starts_with("http://") {
        return Err(Failure::Unfinished(format!(
            "{url:?} is not a valid sign-in URL; check the identity provider's public_url"
        )));
    }
    let secret = SignInSecret::new()?;
    let failed =
        |source| Failure::io("cannot listen on 127.0.0.1 for the browser callback", source);
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.map_err(failed)?;
    let port = listener.local_addr().map_err(failed)?.port();
    let url = format!("{url}?port={port}&challenge={}", secret.challenge);
    output::note("To sign in, open this URL in a browser on this machine:");
    output::note(&format!("  {}", safe(&url)));
    open_browser(&url);
    let Ok(ticket) = timeout(SIGN_IN_TIMEOUT, ticket(&listener)).await else {
        return Err(Failure::Unfinished("sign-in timed out after 10 minutes".to_owned()));
    };
    let request = TicketRequest { ticket: ticket?, verifier: secret.verifier };
    Ok(client.redeem_ticket(&request).await?)
}

/// Waits for the browser callback and returns its ticket.
async fn ticket(listener: &TcpListener) -> Result<String, Failure> {
    loop {
        let accepted = listener.accept().await;
        let (mut stream, _) =
            accepted.map_err(|source| Failure::io("cannot accept the browser callback", source))?;
        let Ok(Some(target)) = timeout(REQUEST_TIMEOUT, target(&mut stream)).await else {
            continue;
        };
        let (status, page) = match target.starts_with("/?") {
            true => ("200 OK", PAGE),
            false => ("404 Not Found", ""),
        };
        let answer = format!(
            "HTTP/1.1 {status}\r\nContent-Type: text/html; charset=utf-8\r\nContent-Length: {}\r\n\
             Cache-Control: no-store\r\nReferrer-Policy: no-referrer\r\nConnection: close\r\n\r\n{page}",
            page.len()
        );
        // Whether the page is shown does not matter.
        let _shown = timeout(REQUEST_TIMEOUT, stream.write_all(answer.as_bytes())).await;
        if let Some(ticket) = parameter(&target, "ticket") {
            return Ok(ticket);
        }
        if let Some(error) = parameter(&target, "error") {
            return Err(Failure::Unfinished(format!("sign-in failed: {error}")));
        }
    }
}

/// Reads a request and returns its target (path and query), or `None` if it is not a valid GET request.
async fn target(stream: &mut TcpStream) -> Option<String> {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        let mut part = [0_u8; 4_096];
        let length = stream.read(&mut part).await.ok().filter(|length| *length > 0)?;
        request.extend_from_slice(&part[..length]);
        if request.len() > REQUEST_MAX_BYTES {
            return None;
        }
    }
    let request = String::from_utf8(request).ok()?;
    let target = request.strip_prefix("GET ")?.split(' ').next()?;
    Some(target.to_owned())
}

/// Returns a percent-decoded query parameter.
fn parameter(target: &str, name: &str) -> Option<String> {
    let (_, query) = target.split_once('?')?;
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(found, _)| *found == name)?;
    let mut bytes = Vec::with_capacity(value.len());
    let mut parts = value.split('%');
    bytes.extend_from_slice(parts.next()?.as_bytes());
    for part in parts {
        bytes.push(u8::from_str_radix(part.get(..2)?, 16).ok()?);
        bytes.extend_from_slice(part.get(2..)?.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

/// Opens the URL in a browser if there is a desktop session. Otherwise, the user opens it manually.
fn open_browser(url: &str) {
    let program = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let has_desktop = cfg!(target_os = "macos")
        || ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if has_desktop {
        let mut command = Command::new(program);
        command.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        // If this fails, the user can still copy the URL from the terminal.
        let _opened = command.spawn();
    }
}

#[cfg(test)]
mod tests;
