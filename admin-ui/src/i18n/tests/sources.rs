//! Finds texts in the repository's Rust sources.

use std::fs;
use std::mem::take;
use std::path::Path;
use std::str::Chars;

/// The Rust sources in these folders of the repository, without tests and comments.
pub(super) fn sources(folders: &[&str]) -> Vec<String> {
    fn gather(folder: &Path, into: &mut Vec<String>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_string_lossy().into_owned();
            if matches!(name.as_str(), "samples" | "target" | "testing" | "tests") {
                continue;
            }
            if path.is_dir() {
                gather(&path, into);
            } else if path.extension().is_some_and(|it| it == "rs") {
                let text = fs::read_to_string(&path).unwrap();
                let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
                into.push(code.collect::<Vec<_>>().join("\n"));
            }
        }
    }
    let mut sources = Vec::new();
    for folder in folders {
        gather(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder), &mut sources);
    }
    sources
}

/// The arguments of a call: for each one, its code without string literals, and those literals.
pub(super) type Arguments = Vec<(String, Vec<String>)>;

/// Every call that starts with `opening`, such as `say!(`.
pub(super) fn calls(sources: &[String], opening: &str) -> Vec<Arguments> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut calls = Vec::new();
    for source in sources {
        for (at, _) in source.match_indices(opening) {
            if !(opening.starts_with(is_word) && source[..at].ends_with(is_word)) {
                calls.push(arguments(&source[at + opening.len()..]));
            }
        }
    }
    calls
}

/// The string literals in all arguments.
pub(super) fn literals(arguments: &Arguments) -> Vec<String> {
    arguments.iter().flat_map(|(_, literals)| literals.clone()).collect()
}

/// The arguments that `source` begins with.
fn arguments(source: &str) -> Arguments {
    let (mut arguments, mut depth) = (Arguments::new(), 1);
    let (mut code, mut texts) = (String::new(), Vec::new());
    let mut chars = source.chars();
    while let Some(c) = chars.next() {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            '"' => texts.push(string(&mut chars)),
            // A character, or a lifetime.
            '\'' => {
                let mut ahead = chars.clone();
                let is_escaped = ahead.next() == Some('\\');
                if ahead.nth(usize::from(is_escaped)) == Some('\'') {
                    chars = ahead;
                }
            }
            _ => {}
        }
        if depth == 0 || (depth == 1 && c == ',') {
            arguments.push((take(&mut code).trim().to_owned(), take(&mut texts)));
        } else {
            code.push(c);
        }
        if depth == 0 {
            break;
        }
    }
    arguments
}

/// Reads a string literal after its opening quote.
fn string(chars: &mut Chars<'_>) -> String {
    let mut text = String::new();
    while let Some(c) = chars.next().filter(|c| *c != '"') {
        match (c == '\\').then(|| chars.next()).flatten() {
            None => text.push(c),
            // A line continuation skips the whitespace that follows it.
            Some('\n') => *chars = chars.as_str().trim_start().chars(),
            Some('n') => text.push('\n'),
            Some('u') => {
                let digits: String = chars.skip(1).take_while(|c| *c != '}').collect();
                text.extend(u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32));
            }
            Some(escaped) => text.push(escaped),
        }
    }
    text
}
