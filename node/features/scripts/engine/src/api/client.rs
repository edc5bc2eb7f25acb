//! The `client` module.

use mlua::{Error, Lua, Result, Table, Value};

use super::{ALL, HTTP, Module, json};

pub(super) fn fill(module: &Module<'_>) -> Result<()> {
    module.add("address", ALL, |_, scope, ()| {
        Ok(scope.exchange.borrow().client.address.ip().to_canonical().to_string())
    })?;
    module.add("port", ALL, |_, scope, ()| Ok(scope.exchange.borrow().client.address.port()))?;
    module.add("in_region", ALL, |_, scope, name: String| {
        let regions = scope.program.regions.load();
        let region = regions.get(&name).ok_or_else(|| {
            Error::runtime(format!("region {name:.64} is not listed in the script's regions"))
        })?;
        Ok(region.contains(scope.exchange.borrow().client.address.ip().to_canonical()))
    })?;
    module.add("tls", HTTP, |lua, scope, ()| {
        let Some(tls) = scope.exchange.borrow().client.tls.clone() else { return Ok(None) };
        let table = lua.create_table()?;
        table.raw_set("version", Some(tls.version).filter(|version| !version.is_empty()))?;
        table.raw_set("server_name", tls.server_name.as_deref())?;
        let lines = tls.certificate_lines.as_deref().unwrap_or_default();
        table.raw_set("certificate", certificate(lua, lines)?)?;
        Ok(Some(table))
    })?;
    module.add("claims", HTTP, |lua, scope, ()| {
        let Some(claims) = scope.exchange.borrow().client.claims.clone() else {
            return Ok(Value::Nil);
        };
        json::object_to_lua(lua, scope, claims.all())
    })
}

/// The fields of a verified certificate: `X-Client-Not-After` becomes `not_after`.
fn certificate(lua: &Lua, lines: &[u8]) -> Result<Option<Table>> {
    let lines = String::from_utf8_lossy(lines);
    let Some(lines) = lines.strip_prefix("X-Client-Verify: SUCCESS\r\n") else { return Ok(None) };
    let fields = lines.lines().filter_map(|line| line.strip_prefix("X-Client-")?.split_once(": "));
    let fields = fields.map(|(name, value)| (name.to_ascii_lowercase().replace('-', "_"), value));
    lua.create_table_from(fields).map(Some)
}
