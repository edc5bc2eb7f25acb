//! The `json` module, and conversions between JSON and Lua values.

use mlua::{
    Error, IntoLuaMulti, Lua, LuaString, MetaMethod, Result, Table, UserData, UserDataMethods,
    UserDataRef, Value,
};
use serde_json::{Map, Number, Value as Json};

use super::{Module, Scope, TEXT_MAX_BYTES, require, require_size};

/// The registry name of the metatable that marks arrays, so that an empty one is encoded as `[]`.
const ARRAY: &str = "ballast.array";
const DEPTH_MAX_COUNT: usize = 128;
/// Above this, a Lua number cannot hold every integer.
const EXACT_MAX: u128 = 1 << 53;

/// An integer that a Lua number would round, such as a 64-bit ID.
struct LargeInteger(Number);

impl UserData for LargeInteger {
    fn add_methods<M: UserDataMethods<Self>>(methods: &mut M) {
        methods.add_meta_method(MetaMethod::ToString, |_, it, ()| Ok(it.0.to_string()));
        methods.add_meta_method(MetaMethod::Eq, |_, it, other: Option<UserDataRef<Self>>| {
            Ok(other.is_some_and(|other| it.0 == other.0))
        });
    }
}

pub(super) fn fill(module: &Module<'_>) -> Result<()> {
    let marker = module.lua.create_table()?;
    marker.set_readonly(true);
    module.lua.set_named_registry_value(ARRAY, marker)?;
    module.table.raw_set("null", Value::NULL)?;
    module.add_anywhere("array", |lua, _, ()| array(lua))?;
    module.add_anywhere("decode", |lua, scope, text: LuaString| {
        let text = text.as_bytes();
        require_size("the JSON text", text.len(), TEXT_MAX_BYTES)?;
        match serde_json::from_slice(&text) {
            Ok(value) => to_lua(lua, scope, &value)?.into_lua_multi(lua),
            Err(error) => (Value::Nil, error.to_string()).into_lua_multi(lua),
        }
    })?;
    module.add_anywhere("encode", |lua, scope, value: Value| {
        let marker = lua.named_registry_value(ARRAY)?;
        let mut encoder = Encoder { scope, marker, text: Vec::new() };
        encoder.write(&value, 0)?;
        lua.create_string(encoder.text)
    })
}

fn array(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    table.set_metatable(Some(lua.named_registry_value(ARRAY)?))?;
    Ok(table)
}

pub(super) fn to_lua(lua: &Lua, scope: &Scope, value: &Json) -> Result<Value> {
    scope.step()?;
    Ok(match value {
        Json::Null => Value::NULL,
        Json::Bool(value) => Value::Boolean(*value),
        Json::Number(number)
            if number.as_i128().is_some_and(|it| it.unsigned_abs() > EXACT_MAX) =>
        {
            Value::UserData(lua.create_userdata(LargeInteger(number.clone()))?)
        }
        Json::Number(number) => Value::Number(number.as_f64().unwrap_or_default()),
        Json::String(text) => Value::String(lua.create_string(text)?),
        Json::Object(fields) => object_to_lua(lua, scope, fields)?,
        Json::Array(elements) => {
            let table = array(lua)?;
            elements.iter().try_for_each(|it| table.raw_push(to_lua(lua, scope, it)?))?;
            Value::Table(table)
        }
    })
}

pub(super) fn object_to_lua(lua: &Lua, scope: &Scope, fields: &Map<String, Json>) -> Result<Value> {
    let table = lua.create_table()?;
    for (name, value) in fields {
        table.raw_set(name.as_str(), to_lua(lua, scope, value)?)?;
    }
    Ok(Value::Table(table))
}

/// Converts any value but a table.
pub(super) fn scalar(value: &Value) -> Result<Json> {
    Ok(match value {
        Value::Nil => Json::Null,
        _ if value.is_null() => Json::Null,
        Value::Boolean(value) => Json::Bool(*value),
        Value::Integer(number) => Json::from(*number),
        Value::Number(number) if number.is_finite() => Json::from(*number),
        Value::Number(_) => return Err(Error::runtime("cannot encode NaN or infinity")),
        Value::String(text) => {
            require_size("the string", text.as_bytes().len(), TEXT_MAX_BYTES)?;
            Json::String(text.to_string_lossy())
        }
        Value::UserData(data) if data.is::<LargeInteger>() => {
            Json::Number(data.borrow::<LargeInteger>()?.0.clone())
        }
        other => return Err(Error::runtime(format!("cannot encode a {}", other.type_name()))),
    })
}

struct Encoder<'a> {
    scope: &'a Scope,
    marker: Table,
    text: Vec<u8>,
}

impl Encoder<'_> {
    fn write(&mut self, value: &Value, depth: usize) -> Result<()> {
        self.scope.step()?;
        require_size("the JSON text", self.text.len(), TEXT_MAX_BYTES)?;
        require(depth <= DEPTH_MAX_COUNT, || {
            "the table contains itself or is too deep".to_owned()
        })?;
        let Value::Table(table) = value else {
            return serde_json::to_writer(&mut self.text, &scalar(value)?).map_err(Error::runtime);
        };
        if table.raw_len() > 0 || table.metatable().is_some_and(|it| it == self.marker) {
            self.text.push(b'[');
            for index in 1..=table.raw_len() {
                self.text.extend((index > 1).then_some(b','));
                self.write(&table.raw_get(index)?, depth + 1)?;
            }
            self.text.push(b']');
            return Ok(());
        }
        let mut keys = Vec::new();
        for pair in table.pairs::<Value, Value>() {
            self.scope.step()?;
            let Value::String(key) = pair?.0 else {
                return Err(Error::runtime("cannot encode a table whose keys are not strings"));
            };
            keys.push(key);
        }
        // Sorted, so that equal tables have equal signatures.
        keys.sort();
        self.text.push(b'{');
        for (index, key) in keys.into_iter().enumerate() {
            self.text.extend((index > 0).then_some(b','));
            let value = table.raw_get(&key)?;
            self.write(&Value::String(key), depth)?;
            self.text.push(b':');
            self.write(&value, depth + 1)?;
        }
        self.text.push(b'}');
        Ok(())
    }
}
