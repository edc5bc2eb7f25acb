//! Compiles source code, and locates syntax errors.

use mlua::chunk::Compiler;

use crate::script::CompileError;

/// Compiles `source` to bytecode.
pub(crate) fn compile(source: &str) -> Result<Vec<u8>, CompileError> {
    let source = source.trim_start_matches('\u{feff}');
    attempt(source).map_err(|(line, message)| {
        let column = line.and_then(|line| column(source, line, &message));
        let is_irule = |line: &str| line.starts_with("when ") && line.trim_end().ends_with('{');
        let hint = "; this looks like an iRule, but scripts are written in Lua";
        let hint = if source.lines().any(is_irule) { hint } else { "" };
        CompileError { line, column, message: message + hint }
    })
}

fn attempt(source: &str) -> Result<Vec<u8>, (Option<u32>, String)> {
    // Level 2 would inline functions, and lose the lines of their errors.
    let compiler = Compiler::new().set_optimization_level(1).set_debug_level(1);
    compiler.compile(source).map_err(|error| {
        let mlua::Error::SyntaxError { message, .. } = error else {
            return (None, error.to_string());
        };
        let place = message.trim_start_matches(':').split_once(": ");
        match place.and_then(|(line, rest)| Some((line.parse().ok()?, rest))) {
            Some((line, rest)) => (Some(line), rest.chars().take(300).collect()),
            None => (None, message),
        }
    })
}

/// The column of an error, which Luau does not report. A line break before the faulty token moves the error to the next
/// line, and one after it does not, so a binary search over the line's tokens finds it.
fn column(source: &str, line: u32, message: &str) -> Option<u32> {
    let index = (line as usize).checked_sub(1)?;
    let start: usize = source.split_inclusive('\n').take(index).map(str::len).sum();
    let text = source[start..].lines().next().unwrap_or_default();
    if message.contains("<eof>") {
        return u32::try_from(text.chars().count() + 1).ok();
    }
    let tokens = token_starts(text);
    let moved_count = tokens.partition_point(|offset| {
        let (before, after) = source.split_at(start + offset);
        attempt(&format!("{before}\n{after}")).is_err_and(|(other, _)| other == Some(line + 1))
    });
    let offset = tokens.get(moved_count.saturating_sub(1)).copied().unwrap_or_default();
    u32::try_from(text[..offset].chars().count() + 1).ok()
}

/// The offsets in `line` at which a line break splits no token. Calls are not split, because Luau rejects that.
fn token_starts(line: &str) -> Vec<usize> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '.';
    let is_operator = |c: char| "=~<>+-*/%^:[]".contains(c);
    let (mut starts, mut quote, mut previous) = (Vec::new(), None, ' ');
    for (offset, c) in line.char_indices() {
        if quote.is_some() {
            quote = quote.filter(|quote| *quote != c || previous == '\\');
        } else if line[offset..].starts_with("--") {
            break;
        } else {
            let is_joined = (is_word(c) && is_word(previous))
                || (is_operator(c) && is_operator(previous))
                || (c == '(' && previous != ' ');
            if !c.is_whitespace() && !is_joined {
                starts.push(offset);
            }
            quote = Some(c).filter(|c| "\"'`".contains(*c));
        }
        previous = c;
    }
    starts
}
