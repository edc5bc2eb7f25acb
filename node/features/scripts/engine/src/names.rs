//! Finds globals and API functions that a script uses but that do not exist.
//!
//! Luau resolves every `name` and `name.field` that a script reads but never assigns when it loads the bytecode. Loading
//! it into a state whose globals record each lookup lists them, without running any of it.

use std::cell::RefCell;
use std::rc::Rc;

use mlua::chunk::ChunkMode;
use mlua::{Lua, LuaOptions, StdLib, Table, Value};

use crate::script::CompileError;

/// A global, and the field that is read from it.
type Name = (String, Option<String>);

/// Tables whose fields may be absent.
const OPEN_TABLES: [&str; 2] = ["_G", "parameters"];

/// The names that `bytecode` reads.
pub(crate) fn used(bytecode: &[u8]) -> mlua::Result<Vec<Name>> {
    let lua = Lua::new_with(StdLib::NONE, LuaOptions::default())?;
    lua.sandbox(true)?;
    let names = Rc::new(RefCell::new(Vec::<Name>::new()));
    let (of_fields, of_globals) = (Rc::clone(&names), Rc::clone(&names));
    let on_field = lua.create_function(move |_, (_, field): (Table, String)| {
        of_fields.borrow_mut().last_mut().into_iter().for_each(|it| it.1 = Some(field.clone()));
        Ok(())
    })?;
    let module = lua.create_table()?;
    module.set_metatable(Some(lua.create_table_from([("__index", on_field)])?))?;
    let on_global = lua.create_function(move |_, (_, global): (Table, String)| {
        of_globals.borrow_mut().push((global, None));
        Ok(module.clone())
    })?;
    lua.globals().set_metatable(Some(lua.create_table_from([("__index", on_global)])?))?;
    lua.load(bytecode).set_mode(ChunkMode::Binary).into_function()?;
    Ok(names.take())
}

/// The first of `names` that is not in `globals`.
pub(crate) fn find_unknown(names: &[Name], globals: &Table, source: &str) -> Option<CompileError> {
    names.iter().find_map(|(global, field)| {
        let name = match (globals.get(global.as_str()).ok()?, field) {
            (Value::Nil, _) => global.clone(),
            (Value::Table(table), Some(field))
                if !OPEN_TABLES.contains(&global.as_str())
                    && table.get(field.as_str()).is_ok_and(|it: Value| it.is_nil()) =>
            {
                format!("{global}.{field}")
            }
            _ => return None,
        };
        let hint = match name.as_str() {
            "ngx" | "core" | "kong" => {
                "docs/scripts.md lists the equivalents of other products' calls"
            }
            "require" | "cjson" => "modules such as json, crypto and regex are built in",
            _ => "check the spelling, or declare it with local",
        };
        let message = format!("{name:.64} does not exist; {hint}");
        Some(CompileError { line: line_of(source, &name), column: None, message })
    })
}

/// The first line on which `name` is a whole word, outside a line comment.
fn line_of(source: &str, name: &str) -> Option<u32> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let has_name = |line: &str| {
        let code = line.split("--").next().unwrap_or_default();
        code.match_indices(name).any(|(at, _)| {
            !code[..at].ends_with(|c| is_word(c) || c == '"' || c == '\'')
                && !code[at + name.len()..].starts_with(is_word)
        })
    };
    (1..).zip(source.lines()).find(|(_, line)| has_name(line)).map(|(number, _)| number)
}
