//! The `response` module, and the body functions of both sides.

use bytes::Bytes;
use mlua::{LuaString, Result, Table};

use super::headers::{self, Side};
use super::{Handlers, Module, Scope, request, require, require_size};
use crate::exchange::Handler;

const READABLE: Handlers = Handler::Response..=Handler::Log;
const WRITABLE: Handlers = Handler::Response..=Handler::ResponseBody;

pub(super) fn fill(module: &Module<'_>) -> Result<()> {
    let (readable, writable, is_request) = (READABLE, WRITABLE, false);
    let side = Side { headers: |it| &mut it.response.headers, readable, writable, is_request };
    headers::fill(module, side)?;
    fill_body(module, Handler::Response, Handler::ResponseBody)?;
    module.add("status", READABLE, |_, scope, ()| Ok(scope.exchange.borrow().response.status))?;
    module.add("set_status", WRITABLE, |_, scope, status: f64| {
        scope.note("sets the status to", || status.to_string());
        let response = &mut scope.exchange.borrow_mut().response;
        require(response.status != 101, || "status 101 cannot be changed".to_owned())?;
        response.status = final_status(status)?;
        Ok(())
    })?;
    module.add(
        "set_cookie",
        WRITABLE,
        |_, scope, (name, value, options): (LuaString, LuaString, Option<Table>)| {
            scope.note("sets response cookie", || headers::describe(&name, &value));
            let mut line = request::cookie_pair(&name.as_bytes(), &value.as_bytes())?;
            line.extend(cookie_attributes(scope, options.as_ref())?.into_bytes());
            let headers = &mut scope.exchange.borrow_mut().response.headers;
            headers::append(headers, b"Set-Cookie", &line, false)
        },
    )
}

/// Adds `buffer_body` for the handler `head`, and `body` and `set_body` for the handler `body`.
pub(super) fn fill_body(module: &Module<'_>, head: Handler, body: Handler) -> Result<()> {
    module.add("buffer_body", head..=head, |_, scope, ()| {
        scope.note("buffers the body", String::new);
        scope.exchange.borrow_mut().wants_body = true;
        Ok(())
    })?;
    module.add("body", body..=body, |lua, scope, ()| {
        let exchange = scope.exchange.borrow();
        lua.create_string(exchange.new_body.as_ref().unwrap_or(&exchange.body))
    })?;
    module.add("set_body", body..=body, |_, scope, content: LuaString| {
        let content = checked_body(scope, Some(&content))?;
        scope.note("replaces the body", || format!("with {} bytes", content.len()));
        scope.exchange.borrow_mut().new_body = Some(content);
        Ok(())
    })
}

/// A copy of a body that the script has made. It leaves the VM's memory, so it has its own limit.
pub(super) fn checked_body(scope: &Scope, content: Option<&LuaString>) -> Result<Bytes> {
    let Some(content) = content.map(LuaString::as_bytes) else { return Ok(Bytes::new()) };
    let max_bytes = (scope.program.limits.body_max_bytes as usize * 2).max(64 * 1024);
    require_size("the body", content.len(), max_bytes)?;
    Ok(Bytes::copy_from_slice(&content))
}

pub(super) fn final_status(status: f64) -> Result<u16> {
    require((200.0..600.0).contains(&status), || "the status must be from 200 to 599".to_owned())?;
    Ok(status as u16)
}

fn cookie_attributes(scope: &Scope, options: Option<&Table>) -> Result<String> {
    const KEYS: [&str; 6] = ["domain", "http_only", "max_age", "path", "same_site", "secure"];
    super::control::require_known_keys(options, &KEYS)?;
    let flag = |key: &str| options.map_or(Ok(None), |it| it.raw_get::<Option<bool>>(key));
    let mut text = String::new();
    for (key, name, default) in [
        ("path", "Path", Some("/")),
        ("domain", "Domain", None),
        ("max_age", "Max-Age", None),
        ("same_site", "SameSite", Some("Lax")),
    ] {
        let value = options.map_or(Ok(None), |it| it.raw_get::<Option<String>>(key))?;
        if let Some(value) = value.as_deref().or(default) {
            require(!value.contains(';'), || format!("{key} must not contain a semicolon"))?;
            text += &format!("; {name}={value}");
        }
    }
    if flag("http_only")?.unwrap_or(true) {
        text += "; HttpOnly";
    }
    if flag("secure")?.unwrap_or(scope.exchange.borrow().client.scheme == "https") {
        text += "; Secure";
    }
    Ok(text)
}
