//! The `regex` module.
//!
//! Compiling a pattern is slow and cannot be interrupted, so it is only allowed at the top level, and is done once for
//! all workers.

use std::rc::Rc;
use std::sync::PoisonError;

use mlua::{Error, LuaString, Result, UserData, UserDataMethods};
use regex::bytes::{Regex, RegexBuilder};

use super::text::input;
use super::{Module, Scope, TEXT_MAX_BYTES, require, require_size};

const PATTERN_MAX_COUNT: usize = 64;
const PATTERN_MAX_BYTES: usize = 4_096;
/// The limit on a compiled pattern, and on its cache on each worker.
const COMPILED_MAX_BYTES: usize = 256 * 1024;

struct Pattern(Regex, Rc<Scope>);

pub(super) fn fill(module: &Module<'_>) -> Result<()> {
    let (own, count) = (Rc::clone(module.scope), std::cell::Cell::new(0));
    module.add_anywhere("compile", move |_, scope, pattern: String| {
        require(scope.handler.get().is_none(), || {
            "regex.compile is only available at the top level".to_owned()
        })?;
        require(count.replace(count.get() + 1) < PATTERN_MAX_COUNT, || {
            format!("a script can have at most {PATTERN_MAX_COUNT} patterns")
        })?;
        require_size("the pattern", pattern.len(), PATTERN_MAX_BYTES)?;
        let rest = scope.budget.rest();
        let regex = compile(scope, pattern);
        scope.budget.start(rest);
        Ok(Pattern(regex?, Rc::clone(&own)))
    })
}

fn compile(scope: &Scope, pattern: String) -> Result<Regex> {
    let mut known = scope.program.patterns.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(regex) = known.get(&pattern) {
        return Ok(regex.clone());
    }
    let mut builder = RegexBuilder::new(&pattern);
    builder.unicode(false).size_limit(COMPILED_MAX_BYTES).dfa_size_limit(COMPILED_MAX_BYTES);
    let regex = builder.build().map_err(|error| {
        let text = error.to_string();
        let why = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
        Error::runtime(format!("invalid regular expression: {why}"))
    })?;
    if known.len() < PATTERN_MAX_COUNT {
        known.insert(pattern, regex.clone());
    }
    Ok(regex)
}

impl UserData for Pattern {
    fn add_methods<M: UserDataMethods<Self>>(methods: &mut M) {
        methods.add_method("test", |_, this, text: LuaString| Ok(this.0.is_match(&input(&text)?)));
        methods.add_method("match", |lua, this, text: LuaString| {
            let text = input(&text)?;
            let Some(captures) = this.0.captures(&text) else { return Ok(None) };
            let table = lua.create_table()?;
            for (index, (group, name)) in captures.iter().zip(this.0.capture_names()).enumerate() {
                let Some(group) = group else { continue };
                let group = lua.create_string(group.as_bytes())?;
                name.map(|name| table.raw_set(name, &group)).transpose()?;
                table.raw_set(index, group)?;
            }
            Ok(Some(table))
        });
        methods.add_method("replace", |lua, this, (text, template): (LuaString, LuaString)| {
            let (text, template) = (input(&text)?, input(&template)?);
            let reference_count = template.iter().filter(|byte| **byte == b'$').count();
            let (mut result, mut end) = (Vec::new(), 0);
            for captures in this.0.captures_iter(&text) {
                this.1.step()?;
                let whole = captures.get_match();
                let bytes = result.len() + template.len() + reference_count * whole.len();
                require_size("the result", bytes, 2 * TEXT_MAX_BYTES)?;
                result.extend_from_slice(&text[end..whole.start()]);
                captures.expand(&template, &mut result);
                end = whole.end();
            }
            result.extend_from_slice(&text[end..]);
            lua.create_string(result)
        });
    }
}
