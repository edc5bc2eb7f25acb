//! The header functions that `request` and `response` have in common.

use ballast_http::{FieldName, Headers, is_token};
use mlua::{Lua, LuaString, Result, Table, Value};

use super::{Handlers, Module, require, require_size};
use crate::exchange::Exchange;

/// The size up to which a script can grow the headers of a message, in bytes.
const HEADERS_MAX_BYTES: usize = 64 * 1024;
/// The field in the metatable of a response's headers that has the separate values of the repeated ones.
const REPEATED: &str = "repeated";
/// The field in such a list that has the string which the script was given.
const JOINED: &str = "joined";

/// One side of the exchange.
pub(super) struct Side {
    pub(super) headers: fn(&mut Exchange) -> &mut Headers,
    pub(super) readable: Handlers,
    pub(super) writable: Handlers,
    pub(super) is_request: bool,
}

pub(super) fn fill(module: &Module<'_>, side: Side) -> Result<()> {
    let Side { headers, readable, writable, is_request } = side;
    module.add("header", readable.clone(), move |lua, scope, name: LuaString| {
        let (mut exchange, name) = (scope.exchange.borrow_mut(), name.as_bytes());
        joined(lua, headers(&mut exchange), &name)
    })?;
    module.add("header_values", readable.clone(), move |lua, scope, name: LuaString| {
        let (mut exchange, name) = (scope.exchange.borrow_mut(), name.as_bytes());
        let values = values(headers(&mut exchange), &name).map(LuaString::wrap);
        lua.create_sequence_from(values)
    })?;
    module.add("headers", readable, move |lua, scope, ()| {
        let convert = if is_request { to_table } else { to_response_table };
        convert(lua, headers(&mut scope.exchange.borrow_mut()))
    })?;
    let set = if is_request { "sets request header" } else { "sets response header" };
    let remove = if is_request { "removes request header" } else { "removes response header" };
    module.add(
        "set_header",
        writable.clone(),
        move |_, scope, (name, value): (LuaString, Option<LuaString>)| {
            match &value {
                Some(value) => scope.note(set, || describe(&name, value)),
                None => scope.note(remove, || name.to_string_lossy()),
            }
            let (mut exchange, name) = (scope.exchange.borrow_mut(), name.as_bytes());
            let (headers, value) =
                (headers(&mut exchange), value.as_ref().map(LuaString::as_bytes));
            check(headers, &name, value.as_deref().unwrap_or_default(), is_request)?;
            // A client could otherwise forge `X-User` as `X_User`.
            if is_request {
                headers.remove_with_aliases(&*name);
            } else {
                headers.remove(&*name);
            }
            if let Some(value) = &value {
                headers.append(&*name, &**value);
            }
            if is_request {
                exchange.add_variant(&name, value.as_deref().unwrap_or_default());
            }
            Ok(())
        },
    )?;
    let add = if is_request { "adds request header" } else { "adds response header" };
    module.add("add_header", writable, move |_, scope, (name, value): (LuaString, LuaString)| {
        scope.note(add, || describe(&name, &value));
        let mut exchange = scope.exchange.borrow_mut();
        if is_request {
            exchange.add_variant(&name.as_bytes(), &value.as_bytes());
        }
        append(headers(&mut exchange), &name.as_bytes(), &value.as_bytes(), is_request)
    })
}

pub(super) fn describe(name: &LuaString, value: &LuaString) -> String {
    format!("{}: {}", name.to_string_lossy(), value.to_string_lossy())
}

fn values<'a>(headers: &'a Headers, name: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    // No header has an empty name, or one that is not ASCII.
    headers.get_all(str::from_utf8(name).unwrap_or_default())
}

/// The values of the headers called `name` as one string (RFC 9110 §5.3).
fn joined(lua: &Lua, headers: &Headers, name: &[u8]) -> Result<Option<LuaString>> {
    let mut values = values(headers, name).peekable();
    let Some(first) = values.next() else { return Ok(None) };
    if values.peek().is_none() {
        return lua.create_string(first).map(Some);
    }
    let separator: &[u8] = if name.eq_ignore_ascii_case(b"cookie") { b"; " } else { b", " };
    let all: Vec<_> = [first].into_iter().chain(values).collect();
    lua.create_string(all.join(separator)).map(Some)
}

/// The headers by their names in lowercase.
fn to_table(lua: &Lua, headers: &Headers) -> Result<Table> {
    let table = lua.create_table()?;
    for (name, _) in headers.iter() {
        let key = lua.create_string(name.to_ascii_lowercase())?;
        if table.raw_get::<Value>(&key)?.is_nil() {
            table.raw_set(key, joined(lua, headers, name)?)?;
        }
    }
    Ok(table)
}

/// Like [`to_table`], but [`from_table`] restores the separate values of a repeated header, unless the script has changed
/// it. Joined `Set-Cookie` headers cannot be split again (RFC 6265 §3).
pub(super) fn to_response_table(lua: &Lua, headers: &Headers) -> Result<Table> {
    let table = to_table(lua, headers)?;
    if table.pairs::<Value, Value>().count() < headers.len() {
        let lists = to_lists(lua, headers)?;
        lists.for_each(|name: LuaString, list: Table| {
            list.raw_set(JOINED, table.raw_get::<Value>(name)?)
        })?;
        table.set_metatable(Some(lua.create_table_from([(REPEATED, lists)])?))?;
    }
    Ok(table)
}

/// The list of values of each header, by its name in lowercase.
pub(super) fn to_lists(lua: &Lua, headers: &Headers) -> Result<Table> {
    let table = lua.create_table()?;
    for (name, value) in headers.iter() {
        let (key, value) =
            (lua.create_string(name.to_ascii_lowercase())?, lua.create_string(value)?);
        match table.raw_get::<Option<Table>>(&key)? {
            Some(list) => list.raw_push(value)?,
            None => table.raw_set(key, lua.create_sequence_from([value])?)?,
        }
    }
    Ok(table)
}

/// The values that [`to_response_table`] joined into `value`.
fn separate_values(table: &Table, name: &str, value: &Value) -> Option<Value> {
    let lists: Table = table.metatable()?.raw_get(REPEATED).ok()?;
    let list: Table = lists.raw_get(name).ok()?;
    (list.raw_get::<Value>(JOINED).ok()? == *value).then_some(Value::Table(list))
}

/// Headers from a table whose values are strings or lists of strings, sorted by name.
pub(super) fn from_table(lua: &Lua, table: Option<&Table>) -> Result<Headers> {
    let (mut headers, mut fields) = (Headers::new(), Vec::new());
    for pair in table.into_iter().flat_map(Table::pairs::<String, Value>) {
        fields.push(pair?);
        require(fields.len() <= 100, || "there are more than 100 headers".to_owned())?;
    }
    fields.sort_by(|one, other| one.0.cmp(&other.0));
    for (name, value) in fields {
        let mut add = |it: LuaString| append(&mut headers, name.as_bytes(), &it.as_bytes(), false);
        match table.and_then(|it| separate_values(it, &name, &value)).unwrap_or(value) {
            Value::Table(list) => list.sequence_values().try_for_each(|value| add(value?))?,
            value => add(lua.unpack(value)?)?,
        }
    }
    Ok(headers)
}

pub(super) fn append(
    headers: &mut Headers,
    name: &[u8],
    value: &[u8],
    is_request: bool,
) -> Result<()> {
    check(headers, name, value, is_request)?;
    headers.append(name, value);
    Ok(())
}

/// Control characters in `value` are not an error, because clients choose them. They become spaces.
fn check(headers: &Headers, name: &[u8], value: &[u8], is_request: bool) -> Result<()> {
    let shown = || String::from_utf8_lossy(&name[..name.len().min(64)]);
    require(is_token(name), || format!("{:?} is not a valid header name", shown()))?;
    require(!FieldName::identify(name).is_hop_by_hop(), || {
        format!("header {} is managed by Ballast and cannot be changed", shown())
    })?;
    require(!is_request || !name.eq_ignore_ascii_case(b"host"), || {
        "use request.set_host to change the Host header".to_owned()
    })?;
    let bytes = if value.is_empty() { 0 } else { headers.lines().len() + value.len() };
    require_size("the size of the headers", bytes + name.len(), HEADERS_MAX_BYTES)
}
