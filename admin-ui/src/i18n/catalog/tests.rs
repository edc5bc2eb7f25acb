use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use ballast_model::{FieldErrors, message};

use super::*;

const TEXT: &str = include_str!("../../../assets/messages.txt");

fn translated(catalog: &Catalog, message: &Message) -> Option<String> {
    catalog.translate(message.key.as_deref()?)
}

#[test]
fn a_message_is_translated_by_its_key_whatever_its_text() {
    let mut errors = FieldErrors::default();
    errors.range("port", 0, 1, 65535);
    let mut message = errors.into_vec()[0].to_message();
    message.text = "reworded by a newer node".to_owned();
    let chinese = translated(&Catalog::parse(TEXT), &message).unwrap();
    assert!(chinese.contains("65535") && !chinese.is_ascii(), "{chinese}");
}

#[test]
fn nested_messages_are_translated_and_values_stay_text() {
    let catalog = Catalog::parse("used | {{{name}}} 正被{users}使用");
    let users = [Message::resource(Kind::VirtualServer, "shop"), message!("new", "a newer thing")];
    let message =
        message!("used", "{name}: {users}", name = "{users}", users = Message::list(users));
    assert_eq!(
        translated(&catalog, &message).unwrap(),
        "{{users}} 正被虚拟服务器 shop、a newer thing 使用"
    );
    assert_eq!(translated(&catalog, &message!("used", "{name}", name = 1)), None);
}

#[test]
fn every_message_has_one_text_and_one_translation_with_the_same_parameters() {
    let mut english = BTreeMap::new();
    for source in sources(&["api", "node", "raft-store"]) {
        for (at, call) in source.match_indices("message!(") {
            let [id, text, ..] = &literals(&source[at + call.len()..])[..] else { continue };
            let other = english.insert(id.clone(), text.clone());
            assert!(other.as_ref().is_none_or(|it| it == text), "{id} has two texts: {other:?}");
        }
    }
    assert!(english.len() > 300, "the scan finds too few messages: {}", english.len());
    let catalog = Catalog::parse(TEXT).0;
    let lines = TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(lines.count(), catalog.len(), "a line is malformed or repeated");
    let wrong = english.iter().filter(|(id, text)| {
        catalog.get(*id).is_none_or(|chinese| placeholders(chinese) != placeholders(text))
    });
    assert_eq!(wrong.map(|(id, _)| id).collect::<Vec<_>>(), [""; 0], "missing or different");
    let unused = catalog.keys().filter(|id| !id.starts_with('=') && !english.contains_key(*id));
    assert_eq!(unused.collect::<Vec<_>>(), [""; 0], "unused");
}

#[test]
fn no_validation_error_or_warning_is_plain_text() {
    let is_code = |text: &String| text.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
    let mut plain = Vec::new();
    for source in sources(&["api/model", "api/server"]) {
        for call in [".push(", ".here(", ".at(", ".require(", "Warning::new(", "Warning::general("]
        {
            for (at, _) in source.match_indices(call) {
                let arguments = &source[at + call.len()..];
                let texts = literals(arguments);
                let has_key = texts.iter().any(|text| text.contains('.') && !text.contains(' '));
                if texts.iter().any(is_code) && !has_key {
                    plain.extend(texts.into_iter().filter(|text| text.split(' ').count() > 2));
                }
            }
        }
    }
    assert_eq!(plain, [""; 0], "use message!");
}

#[test]
fn every_error_code_has_a_title() {
    let catalog = Catalog::parse(TEXT).0;
    let mut missing = Vec::new();
    for source in sources(&["api/model", "api/server"]) {
        for (at, call) in source.match_indices("::new(") {
            let arguments = source[at + call.len()..].trim_start();
            let Some((status, rest)) = arguments.split_once(',') else { continue };
            let is_status = status.len() == 3 && status.bytes().all(|b| b.is_ascii_digit());
            let code = rest.trim_start().strip_prefix('"').and_then(|rest| rest.split('"').next());
            let is_missing = |code: &&str| is_status && !catalog.contains_key(&format!("={code}"));
            missing.extend(code.filter(is_missing).map(str::to_owned));
        }
    }
    assert_eq!(missing, [""; 0]);
}

/// The names of a template's placeholders, without format specifiers.
fn placeholders(template: &str) -> Option<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    fill(template, |name| {
        names.insert(name.split(':').next()?.to_owned());
        Some(String::new())
    })?;
    Some(names)
}

/// The Rust sources in these folders of the repository, without tests and comments.
fn sources(folders: &[&str]) -> Vec<String> {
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

/// The string literals in the arguments that `source` begins with.
fn literals(source: &str) -> Vec<String> {
    let (mut texts, mut depth) = (Vec::new(), 1);
    let mut chars = source.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            '"' => {
                let mut text = String::new();
                while let Some(c) = chars.next().filter(|c| *c != '"') {
                    match c {
                        '\\' => match chars.next() {
                            // A line continuation skips the whitespace that follows it.
                            Some('\n') => while chars.next_if(|c| c.is_whitespace()).is_some() {},
                            escaped => text.extend(escaped),
                        },
                        c => text.push(c),
                    }
                }
                texts.push(text);
            }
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
        if depth == 0 {
            break;
        }
    }
    texts
}
