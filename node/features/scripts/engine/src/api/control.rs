//! Functions that decide what happens to a request: responses, subrequests and the `upstream` module.

use ballast_http::{Method, RequestHead, ResponseHead};
use bytes::Bytes;
use mlua::{IntoLuaMulti, Lua, LuaString, MultiValue, Result, Table, Value};

use super::response::{checked_body, final_status};
use super::{BEFORE_FORWARDING, Handlers, Module, Scope, headers, request, require, require_size};
use crate::exchange::{Decision, Handler, Reply, Subrequest};

const BEFORE_RESPONDING: Handlers = Handler::Request..=Handler::ResponseBody;
const TIMEOUT_MS: u64 = 1_000;
const TIMEOUT_MAX_MS: u64 = 30_000;

/// `prelude.luau` wraps these functions, and suspends the handler after them.
pub(super) fn fill(module: &Module<'_>) -> Result<()> {
    module.add(
        "respond",
        BEFORE_RESPONDING,
        |lua, scope, (status, body, fields): (f64, Option<LuaString>, Option<Table>)| {
            let (status, body) = (final_status(status)?, checked_body(scope, body.as_ref())?);
            let mut headers = headers::from_table(lua, fields.as_ref())?;
            // Without a type, browsers would guess HTML from text that clients chose.
            if !body.is_empty() && !headers.contains("content-type") {
                headers.append("Content-Type", "text/plain; charset=utf-8");
            }
            scope.note("responds with", || status.to_string());
            decide(scope, Decision::Respond(Reply { head: ResponseHead { status, headers }, body }))
        },
    )?;
    module.add(
        "redirect",
        BEFORE_RESPONDING,
        |lua, scope, (location, status, fields): (LuaString, Option<u16>, Option<Table>)| {
            let status = status.unwrap_or(302);
            require(matches!(status, 301..=303 | 307 | 308), || {
                "the status of a redirect must be 301, 302, 303, 307 or 308".to_owned()
            })?;
            let mut headers = headers::from_table(lua, fields.as_ref())?;
            headers::append(&mut headers, b"Location", &location.as_bytes(), false)?;
            scope.note("redirects", || format!("with {status} to {}", location.to_string_lossy()));
            let head = ResponseHead { status, headers };
            decide(scope, Decision::Respond(Reply { head, body: Bytes::new() }))
        },
    )?;
    module.add("close", Handler::Connect..=Handler::ResponseBody, |_, scope, ()| {
        scope.note("closes the connection", String::new);
        decide(scope, Decision::Close)
    })?;
    module.add(
        "fetch",
        BEFORE_RESPONDING,
        |lua, scope, (pool, target, options): (String, LuaString, Option<Table>)| {
            scope.require_pool(&pool)?;
            scope.note("sends a subrequest", || format!("to {pool}: {}", target.to_string_lossy()));
            let options = options.map_or_else(|| lua.create_table(), Ok)?;
            let subrequest = subrequest(lua, scope, pool, &target.as_bytes(), &options)?;
            // Most subrequests check credentials, and the script does not say which.
            let is_private = options.raw_get::<Option<bool>>("private")?.unwrap_or(true);
            scope.exchange.borrow_mut().is_private |= is_private;
            scope.subrequest.set(Some(Box::new(subrequest)));
            Ok(())
        },
    )
}

pub(super) fn fill_upstream(module: &Module<'_>) -> Result<()> {
    module.add("set_pool", BEFORE_FORWARDING, |_, scope, pool: String| {
        scope.require_pool(&pool)?;
        scope.note("selects pool", || pool.clone());
        scope.exchange.borrow_mut().upstream.pool = Some(pool);
        Ok(())
    })?;
    module.add("set_member", BEFORE_FORWARDING, |_, scope, member: LuaString| {
        require_size("the member", member.as_bytes().len(), super::TEXT_MAX_BYTES / 16)?;
        scope.note("prefers member", || member.to_string_lossy());
        scope.exchange.borrow_mut().upstream.member = Some(member.to_string_lossy());
        Ok(())
    })?;
    module.add("persist", BEFORE_FORWARDING, |_, scope, (key, idle_s): (LuaString, Option<u32>)| {
        let idle_s = idle_s.unwrap_or(1_800);
        require_size("the key", key.as_bytes().len(), super::TEXT_MAX_BYTES / 16)?;
        require((1..=86_400).contains(&idle_s), || {
            "the idle timeout must be from 1 to 86,400 seconds".to_owned()
        })?;
        scope.note("sets the persistence key", || key.to_string_lossy());
        scope.exchange.borrow_mut().upstream.persistence = Some((key.as_bytes().to_vec(), idle_s));
        Ok(())
    })
}

/// The first decision stands, even if the script catches the error of a call that could not suspend it.
fn decide(scope: &Scope, decision: Decision) -> Result<()> {
    scope.exchange.borrow_mut().decision.get_or_insert(decision);
    Ok(())
}

/// Rejects misspelled options.
pub(super) fn require_known_keys(options: Option<&Table>, known: &[&str]) -> Result<()> {
    options.into_iter().flat_map(Table::pairs::<String, Value>).try_for_each(|pair| {
        let (key, _) = pair?;
        require(known.contains(&key.as_str()), || {
            format!("unknown option {key:.64}; the options are {}", known.join(", "))
        })
    })
}

fn subrequest(
    lua: &Lua,
    scope: &Scope,
    pool: String,
    target: &[u8],
    options: &Table,
) -> Result<Subrequest> {
    require_known_keys(Some(options), &["body", "headers", "method", "private", "timeout_ms"])?;
    let timeout_ms = options.raw_get::<Option<u64>>("timeout_ms")?.unwrap_or(TIMEOUT_MS);
    require((1..=TIMEOUT_MAX_MS).contains(&timeout_ms), || {
        format!("timeout_ms must be from 1 to {TIMEOUT_MAX_MS}")
    })?;
    let method = options.raw_get::<Option<LuaString>>("method")?;
    let method = method.map_or(Ok(Method::GET), |name| request::method(&name.as_bytes()))?;
    let mut parts = target.splitn(2, |byte| *byte == b'?');
    let target = request::target(parts.next().unwrap_or_default(), parts.next())?;
    let headers = headers::from_table(lua, options.raw_get::<Option<Table>>("headers")?.as_ref())?;
    let mut head = RequestHead { method, target, headers };
    match head.headers.get("host").map(<[u8]>::to_vec) {
        Some(host) => request::set_host(&mut head, &host)?,
        None => head.headers.set("Host", scope.exchange.borrow().request.authority()),
    }
    let body = checked_body(scope, options.raw_get::<Option<LuaString>>("body")?.as_ref())?;
    Ok(Subrequest { pool, head, body, timeout_ms })
}

/// What `fetch` returns: the response, or `nil` and the reason.
pub(crate) fn reply_values(
    lua: &Lua,
    result: std::result::Result<Reply, String>,
) -> Result<MultiValue> {
    let Reply { head, body } = match result {
        Ok(reply) => reply,
        Err(why) => return (Value::Nil, why).into_lua_multi(lua),
    };
    let reply = lua.create_table()?;
    reply.raw_set("status", head.status)?;
    reply.raw_set("headers", headers::to_response_table(lua, &head.headers)?)?;
    reply.raw_set("header_values", headers::to_lists(lua, &head.headers)?)?;
    reply.raw_set("body", lua.create_string(body)?)?;
    reply.into_lua_multi(lua)
}

pub(crate) fn describe_reply(result: &std::result::Result<Reply, String>) -> String {
    match result {
        Ok(reply) => format!("gets status {}", reply.head.status),
        Err(why) => format!("gets no response: {why}"),
    }
}
