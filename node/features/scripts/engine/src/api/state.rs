//! Functions whose effects outlast a request: rate limits, the shared table and the log.

use ballast_clock::now_ms;
use ballast_model::script::{KEY_MAX_BYTES, TTL_MAX_S, VALUE_MAX_BYTES};
use ballast_policy::limiter::{Admission, Rate};
use mlua::{Error, Lua, LuaString, Result, Value, Variadic};

use super::{ALL, Module, Scope, json, require, require_size};
use crate::run::Mode;

/// The slowest rate is one request per day.
const INTERVAL_MAX_S: f64 = 86_400.0;
const RATE_MAX: f64 = 1e9;

pub(super) fn fill_globals(module: &Module<'_>) -> Result<()> {
    module.add("limit", ALL, |_, scope, (key, rate, burst): (LuaString, f64, Option<f64>)| {
        let admission = limit(scope, &key.as_bytes(), rate, burst.unwrap_or(rate.max(1.0)))?;
        let (is_passed, retry_after_s) = match admission {
            Admission::Passed => (true, 0),
            Admission::Refused { retry_after_ns } => {
                (false, retry_after_ns.div_ceil(1_000_000_000))
            }
        };
        let action = if is_passed { "is within limit" } else { "is over limit" };
        scope.note(action, || format!("{} ({rate} per second)", key.to_string_lossy()));
        Ok((is_passed, retry_after_s))
    })?;
    module.add("log", ALL, log)?;
    module.add("print", ALL, log)
}

pub(super) fn fill_shared(module: &Module<'_>) -> Result<()> {
    module.add("get", ALL, |lua, scope, key: LuaString| {
        // Keys often come from clients. One that cannot be stored has no value.
        let Ok(key) = key.to_str() else { return Ok(Value::Nil) };
        let value = scope.program.bindings.lasting.table.get(&key, now_ms());
        // Viewers may run `explain`, but may not read the table.
        scope.note("reads shared", || {
            format!("{key}{}", if value.is_null() { " (not set)" } else { "" })
        });
        scope.exchange.borrow_mut().has_shared_text |= value.is_string();
        if value.is_null() { Ok(Value::Nil) } else { json::to_lua(lua, scope, &value) }
    })?;
    module.add("set", ALL, |_, scope, (key, value, ttl_s): (String, Value, Option<f64>)| {
        require(!key.is_empty(), || "the key is empty".to_owned())?;
        require_size("the key", key.len(), KEY_MAX_BYTES)?;
        require(!value.is_table(), || "the value is a table; use json.encode".to_owned())?;
        let value = json::scalar(&value)?;
        require_size("the value", value.as_str().map_or(0, str::len), VALUE_MAX_BYTES)?;
        require(ttl_s.is_none_or(|it| (1.0..=f64::from(TTL_MAX_S)).contains(&it)), || {
            format!("the expiry must be from 1 to {TTL_MAX_S} seconds")
        })?;
        scope.note("sets shared", || format!("{key} to {value}"));
        let (table, ttl_s) = (&scope.program.bindings.lasting.table, ttl_s.map(|it| it as u32));
        Ok(scope.mode.get() == Mode::Explain || table.set(&key, value, ttl_s, now_ms()).is_ok())
    })
}

/// `rate` is in requests per second. A rate of 0 refuses everything.
fn limit(scope: &Scope, key: &[u8], rate: f64, burst: f64) -> Result<Admission> {
    require((0.0..=RATE_MAX).contains(&rate), || "the rate must be from 0 to 1e9".to_owned())?;
    require((0.0..=RATE_MAX).contains(&burst), || "the burst must be from 0 to 1e9".to_owned())?;
    if rate == 0.0 {
        return Ok(Admission::Refused { retry_after_ns: 1_000_000_000 });
    }
    if scope.mode.get() == Mode::Explain {
        return Ok(Admission::Passed);
    }
    // The longest interval whose count of requests fits, so that fractions are kept.
    let interval_s = (RATE_MAX / rate).clamp(1.0, INTERVAL_MAX_S).floor();
    let rate = Rate::new((rate * interval_s).round() as u32, interval_s as u32, burst as u32);
    let bindings = &scope.program.bindings;
    let limiter = bindings.limiter.as_ref().ok_or_else(|| Error::runtime("no rate limiter"))?;
    Ok(limiter(&[b"script ", bindings.lasting.uid.as_bytes(), b" ", key].concat(), rate))
}

fn log(_: &Lua, scope: &Scope, values: Variadic<Value>) -> Result<()> {
    let mut parts = Vec::new();
    for value in values.into_iter().take(16) {
        parts.push(match value {
            Value::String(text) => {
                let text = text.as_bytes();
                String::from_utf8_lossy(&text[..text.len().min(1_024)]).into_owned()
            }
            Value::Nil | Value::Boolean(_) | Value::Integer(_) | Value::Number(_) => {
                value.to_string()?
            }
            other => other.type_name().to_owned(),
        });
    }
    let text = parts.join(" ");
    scope.note("logs", || text.clone());
    scope.exchange.borrow_mut().add_log(&text);
    Ok(())
}
