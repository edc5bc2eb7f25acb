//! The `request` module.

use ballast_http::{Method, RequestHead, is_token};
use ballast_policy::{authority, normalize};
use mlua::{Error, LuaString, Result};
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};

use super::headers::{self, Side};
use super::{BEFORE_FORWARDING, HTTP, Module, Scope, require, require_size, response, text};
use crate::exchange::Handler;

/// The longest path and query that a script can set, in bytes.
const TARGET_MAX_BYTES: usize = 32 * 1024;
/// What is escaped in a query string. A `%` is kept, so existing escapes stay as they are.
const QUERY: &AsciiSet = &CONTROLS.add(b' ').add(b'#');
const PATH: &AsciiSet = &QUERY.add(b'?');

pub(super) fn fill(module: &Module<'_>) -> Result<()> {
    let (readable, writable) = (HTTP, BEFORE_FORWARDING);
    let side = Side { headers: |it| &mut it.request.headers, readable, writable, is_request: true };
    headers::fill(module, side)?;
    response::fill_body(module, Handler::Request, Handler::RequestBody)?;
    fill_line(module)?;
    fill_query(module)?;
    fill_cookies(module)?;
    module.add("set_private", BEFORE_FORWARDING, |_, scope, ()| {
        scope.note("marks the request as private", String::new);
        scope.exchange.borrow_mut().is_private = true;
        Ok(())
    })?;
    module.add("context", HTTP, |lua, scope, ()| {
        let context = scope.context.take().map_or_else(|| lua.create_table(), Ok)?;
        scope.context.set(Some(context.clone()));
        Ok(context)
    })
}

fn fill_line(module: &Module<'_>) -> Result<()> {
    module.add("scheme", HTTP, |_, scope, ()| Ok(scope.exchange.borrow().client.scheme))?;
    module.add("method", HTTP, |lua, scope, ()| {
        lua.create_string(scope.exchange.borrow().request.method.as_str())
    })?;
    module.add("set_method", BEFORE_FORWARDING, |_, scope, name: LuaString| {
        scope.note("sets the method to", || name.to_string_lossy());
        let (method, request) =
            (method(&name.as_bytes())?, &mut scope.exchange.borrow_mut().request);
        // The client would expect another framing than the member sends.
        require((method == Method::HEAD) == (request.method == Method::HEAD), || {
            "the method cannot be changed to or from HEAD".to_owned()
        })?;
        request.method = method;
        Ok(())
    })?;
    module.add("host", HTTP, |lua, scope, ()| {
        let mut host = Vec::new();
        normalize::host(scope.exchange.borrow().request.authority(), &mut host);
        lua.create_string(host)
    })?;
    module.add("set_host", BEFORE_FORWARDING, |_, scope, host: LuaString| {
        scope.note("sets the host to", || host.to_string_lossy());
        set_host(&mut scope.exchange.borrow_mut().request, &host.as_bytes())
    })?;
    module.add("path", HTTP, |lua, scope, ()| {
        lua.create_string(normalize::path(scope.exchange.borrow().request.path(), &mut Vec::new()))
    })?;
    module.add("target", HTTP, |lua, scope, ()| {
        lua.create_string(&scope.exchange.borrow().request.target)
    })?;
    module.add("set_path", BEFORE_FORWARDING, |_, scope, path: LuaString| {
        scope.note("sets the path to", || path.to_string_lossy());
        let request = &mut scope.exchange.borrow_mut().request;
        request.target = target(&path.as_bytes(), request.query())?;
        Ok(())
    })
}

fn fill_query(module: &Module<'_>) -> Result<()> {
    module.add("query_string", HTTP, |lua, scope, ()| {
        lua.create_string(scope.exchange.borrow().request.query().unwrap_or_default())
    })?;
    module.add("set_query_string", BEFORE_FORWARDING, |_, scope, query: LuaString| {
        set_query(scope, &query.as_bytes())
    })?;
    module.add("query", HTTP, |lua, scope, name: LuaString| {
        let (exchange, name) = (scope.exchange.borrow(), name.as_bytes());
        let mut pairs = parameters(&exchange.request).map(split_pair);
        let found = pairs.find(|(other, _)| text::decode_form(other) == *name);
        found.map(|(_, value)| lua.create_string(text::decode_form(value))).transpose()
    })?;
    module.add(
        "set_query",
        BEFORE_FORWARDING,
        |_, scope, (name, value): (LuaString, Option<LuaString>)| {
            let name = name.as_bytes();
            let added = value.map(|value| {
                format!("{}={}", text::encode_url(&name), text::encode_url(&value.as_bytes()))
            });
            let query = {
                let exchange = scope.exchange.borrow();
                let kept = parameters(&exchange.request)
                    .filter(|pair| text::decode_form(split_pair(pair).0) != *name);
                kept.chain(added.as_deref().map(str::as_bytes)).collect::<Vec<_>>().join(&b'&')
            };
            set_query(scope, &query)
        },
    )
}

fn fill_cookies(module: &Module<'_>) -> Result<()> {
    module.add("cookie", HTTP, |lua, scope, name: LuaString| {
        let (exchange, name) = (scope.exchange.borrow(), name.as_bytes());
        let mut pairs = cookies(&exchange.request).map(split_pair);
        let found = pairs.find(|(other, _)| other.trim_ascii() == &*name);
        found.map(|(_, value)| lua.create_string(value.trim_ascii())).transpose()
    })?;
    module.add(
        "set_cookie",
        BEFORE_FORWARDING,
        |_, scope, (name, value): (LuaString, Option<LuaString>)| {
            let action = if value.is_some() { "sets request cookie" } else { "removes cookie" };
            scope.note(action, || name.to_string_lossy());
            let (name, mut exchange) = (name.as_bytes(), scope.exchange.borrow_mut());
            let added = value.map(|value| cookie_pair(&name, &value.as_bytes())).transpose()?;
            exchange.add_variant(b"cookie", added.as_deref().unwrap_or(&name));
            let request = &mut exchange.request;
            let kept = cookies(request).filter(|pair| split_pair(pair).0.trim_ascii() != &*name);
            let line = kept.chain(added.as_deref()).collect::<Vec<_>>().join(&b"; "[..]);
            request.headers.remove("cookie");
            if line.is_empty() {
                return Ok(());
            }
            headers::append(&mut request.headers, b"Cookie", &line, true)
        },
    )
}

/// `name=value`, if both are valid in a cookie (RFC 6265 §4.1.1).
pub(super) fn cookie_pair(name: &[u8], value: &[u8]) -> Result<Vec<u8>> {
    require(is_token(name), || "the cookie name is not valid".to_owned())?;
    require(value.iter().all(|byte| byte.is_ascii_graphic() && *byte != b';'), || {
        "the cookie value is not valid; encode it with url.encode".to_owned()
    })?;
    Ok([name, b"=", value].concat())
}

pub(super) fn method(name: &[u8]) -> Result<Method> {
    let method = Method::from_bytes(name).ok();
    let method = method.filter(|it| name.len() <= 32 && *it != Method::CONNECT);
    method.ok_or_else(|| Error::runtime("the method is not valid"))
}

pub(super) fn set_host(request: &mut RequestHead, host: &[u8]) -> Result<()> {
    require(host.len() <= 260 && authority::is_host(host), || "the host is not valid".to_owned())?;
    request.headers.set("Host", host);
    Ok(())
}

/// A request target, with everything escaped that could end it.
pub(super) fn target(path: &[u8], query: Option<&[u8]>) -> Result<Vec<u8>> {
    require(path.starts_with(b"/"), || "the path must start with a slash".to_owned())?;
    require_size("the URL", path.len() + query.map_or(0, <[u8]>::len), TARGET_MAX_BYTES)?;
    let mut target = percent_encode(path, PATH).to_string();
    if let Some(query) = query {
        target.push('?');
        target.extend(percent_encode(query, QUERY));
    }
    Ok(target.into_bytes())
}

fn set_query(scope: &Scope, query: &[u8]) -> Result<()> {
    scope.note("sets the query string to", || format!("{:?}", String::from_utf8_lossy(query)));
    let request = &mut scope.exchange.borrow_mut().request;
    request.target = target(request.path(), Some(query).filter(|query| !query.is_empty()))?;
    Ok(())
}

fn parameters(request: &RequestHead) -> impl Iterator<Item = &[u8]> {
    request.query().unwrap_or_default().split(|byte| *byte == b'&').filter(|it| !it.is_empty())
}

fn cookies(request: &RequestHead) -> impl Iterator<Item = &[u8]> {
    let pairs = request.headers.get_all("cookie").flat_map(|line| line.split(|it| *it == b';'));
    pairs.map(<[u8]>::trim_ascii).filter(|pair| !pair.is_empty())
}

fn split_pair(pair: &[u8]) -> (&[u8], &[u8]) {
    let at = pair.iter().position(|byte| *byte == b'=');
    at.map_or((pair, &[]), |at| (&pair[..at], &pair[at + 1..]))
}
