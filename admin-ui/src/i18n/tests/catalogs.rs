//! Every catalog has exactly the entries that the sources need, with the right placeholders.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use ballast_model::bgp::RouteReason;
use ballast_model::catalog::{Catalog, fill};
use ballast_model::diagnostic::{AREAS, Area, Coded, TransitionReason, transition_summary};
use ballast_model::gslb::{ChoiceReason, TargetState};
use ballast_model::packets::DropReason;
use ballast_model::status::RootFault;
use ballast_model::{FieldErrors, Kind, Message, message};
use serde::de::DeserializeOwned;

use super::sources::{Arguments, calls, literals, sources};
use super::{each_catalog, file};

const FOLDERS: [&str; 4] = ["admin-ui", "api", "node", "raft-store"];
const SECTIONS: &str = "console drops errors failover faults fields import kinds language messages phrases problems reasons";

type Names = BTreeSet<String>;

/// The keys that a section needs. A template has its English text and the names of its parameters.
type Wanted = BTreeMap<String, Option<(String, Names)>>;

fn translated(catalog: &Catalog, message: &Message) -> Option<String> {
    catalog.message(message.key.as_deref()?)
}

#[test]
fn a_message_is_translated_by_its_key_whatever_its_text() {
    let mut errors = FieldErrors::default();
    errors.range("port", 0, 1, 65535);
    let mut message = errors.into_vec()[0].to_message();
    message.text = "reworded by a newer node".to_owned();
    let chinese = translated(&Catalog::parse(&file("zh-CN")), &message).unwrap();
    assert!(chinese.contains("65535") && !chinese.is_ascii(), "{chinese}");
}

#[test]
fn nested_messages_are_translated_and_values_stay_text() {
    let catalog =
        Catalog::parse(&(file("zh-CN") + "[messages]\nused | {{{name}}} 正被{users}使用"));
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
fn no_line_is_malformed_repeated_or_in_an_unknown_section() {
    for (tag, catalog) in each_catalog() {
        let (mut section, mut seen) = ("", BTreeSet::new());
        let text = file(tag);
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if let Some(name) = line.strip_prefix('[') {
                section = name.trim_end_matches(']');
                assert!(SECTIONS.split(' ').any(|known| known == section), "{tag}: {line}");
                continue;
            }
            let alone = Catalog::parse(&format!("[one]\n{line}"));
            let entry = alone.entries("one").find(|(key, _)| catalog.get(section, key).is_some());
            let is_new = |(key, text): (&str, &str)| {
                !text.is_empty() && seen.insert((section, key.to_owned()))
            };
            assert!(entry.is_some_and(is_new), "{tag}: {line}");
        }
    }
}

#[test]
fn every_text_of_the_console_is_translated() {
    let sources = sources(&["admin-ui"]);
    let plain = ["tr!(", "Localized::console("].into_iter().flat_map(|it| calls(&sources, it));
    let mut wanted = keys(plain.filter_map(|call| Some(template(&call)?.0)));
    wanted.extend(calls(&sources, "say!(").iter().filter_map(template));
    assert!(wanted.len() > 1_000, "the scan finds too few texts: {}", wanted.len());
    check("console", &wanted);
}

#[test]
fn every_message_has_one_text_and_one_translation_with_the_same_parameters() {
    let (sources, mut wanted) = (sources(&FOLDERS), Wanted::new());
    for call in ["message!(", "static_message!("].iter().flat_map(|it| calls(&sources, it)) {
        let [id, text, ..] = &literals(&call)[..] else { continue };
        let template = Some((text.clone(), placeholders(text).unwrap()));
        let other = wanted.insert(id.clone(), template.clone());
        assert!(other.as_ref().is_none_or(|it| *it == template), "{id} has two texts: {other:?}");
    }
    assert!(wanted.len() > 300, "the scan finds too few messages: {}", wanted.len());
    check("messages", &wanted);
}

#[test]
fn every_kind_problem_and_reason_is_translated() {
    check("problems", &keys(AREAS.iter().flat_map(Area::codes).map(|it| it.code)));
    check("kinds", &keys(Kind::ALL.iter().map(|kind| kind.singular())));
    check("drops", &keys(DropReason::ALL.iter().map(|reason| reason.as_str())));
    let codes = TransitionReason::CODES.iter().map(|it| it.code);
    check("failover", &keys(codes.filter(|code| transition_summary(code).is_some())));
}

#[test]
fn every_phrase_is_translated() {
    let sources = sources(&FOLDERS);
    let mut wanted: Wanted = calls(&sources, "phrase!(").iter().filter_map(template).collect();
    // The values of a term are not known here. A catalog needs those that any catalog has.
    let contexts = calls(&sources, "term(");
    for context in contexts.iter().flat_map(literals).chain(["plane".to_owned()]) {
        let all = each_catalog().flat_map(|(_, catalog)| catalog.entries("phrases").map(|it| it.0));
        wanted.extend(keys(all.filter(|key| key.ends_with(&format!(" @{context}")))));
    }
    let faults = [RootFault::Missing, RootFault::NotAllowed, RootFault::Unreadable];
    wanted.extend(keys(faults.map(|fault| fault.to_string())));
    wanted.extend(keys(variants().map(RouteReason::describe)));
    wanted.extend(keys(variants().map(TargetState::describe)));
    wanted.extend(keys(variants().map(ChoiceReason::describe)));
    check("phrases", &wanted);
}

#[test]
fn no_validation_error_or_warning_is_plain_text() {
    let is_code = |text: &String| text.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
    let (sources, mut plain) = (sources(&["api/model", "api/server"]), Vec::new());
    for opening in [".push(", ".here(", ".at(", ".require(", "Warning::new(", "Warning::general("] {
        for texts in calls(&sources, opening).iter().map(literals) {
            let has_key = texts.iter().any(|text| text.contains('.') && !text.contains(' '));
            if texts.iter().any(is_code) && !has_key {
                plain.extend(texts.into_iter().filter(|text| text.split(' ').count() > 2));
            }
        }
    }
    assert_eq!(plain, [""; 0], "use message!");
}

#[test]
fn every_error_code_has_a_title_and_no_code_is_unused() {
    let all = sources(&FOLDERS);
    let code = |call: Arguments| match &call[..] {
        [(status, _), (code, texts), ..] if code == "\"" => {
            let is_status = status.len() == 3 && status.bytes().all(|b| b.is_ascii_digit());
            texts.first().filter(|_| is_status).cloned()
        }
        _ => None,
    };
    let codes = calls(&sources(&["api", "node"]), "::new(").into_iter().filter_map(code);
    let codes: Vec<_> = codes.collect();
    for (tag, catalog) in each_catalog() {
        let missing = codes.iter().filter(|code| catalog.get("errors", code).is_none());
        assert_eq!(missing.collect::<Vec<_>>(), [""; 0], "missing from {tag}");
        let entries = catalog.entries("errors").chain(catalog.entries("faults"));
        let quoted = entries.map(|(code, _)| format!("{code:?}"));
        let unused = quoted.filter(|code| !all.iter().any(|source| source.contains(code)));
        assert_eq!(unused.collect::<Vec<_>>(), [""; 0], "unused in {tag}");
    }
}

/// Compares a section of each catalog with what it needs.
fn check(section: &str, wanted: &Wanted) {
    for (tag, catalog) in each_catalog() {
        let unused = catalog.entries(section).filter(|(key, _)| !wanted.contains_key(*key));
        let mut faults: Vec<_> = unused.map(|(key, _)| format!("unused: {key:?}")).collect();
        for (key, template) in wanted {
            match (catalog.get(section, key), template) {
                (None, _) => faults.push(format!("missing: {key:?}")),
                (Some(text), Some((english, names))) if !fits(english, text, names) => {
                    faults.push(format!("wrong placeholders: {key:?} has {names:?}"));
                }
                _ => {}
            }
        }
        assert!(faults.is_empty(), "[{section}] in locales/{tag}.txt:\n{}", faults.join("\n"));
    }
}

/// Whether a translation has the placeholders of the English. If more parameters are passed, it may choose among them.
fn fits(english: &str, translation: &str, parameters: &Names) -> bool {
    placeholders(english).zip(placeholders(translation)).is_some_and(|(english, translation)| {
        let are_known = english.is_subset(parameters) && translation.is_subset(parameters);
        are_known && (translation == english || english != *parameters)
    })
}

fn keys(keys: impl IntoIterator<Item = impl Into<String>>) -> Wanted {
    keys.into_iter().map(|key| (key.into(), None)).collect()
}

/// Reads `"English" @ "context", name, name = value`. `None` if the call does not start with a literal.
fn template(call: &Arguments) -> Option<(String, Option<(String, Names)>)> {
    let ((_, texts), parameters) = call.split_first()?;
    let name = |(code, _): &(String, _)| Some(code.split_whitespace().next()?.to_owned());
    let names = parameters.iter().filter_map(name).collect();
    Some((texts.join(" @"), Some((texts.first()?.clone(), names))))
}

/// The names of a template's placeholders, without format specifiers. `None` if it is malformed.
fn placeholders(template: &str) -> Option<Names> {
    let names = RefCell::new(Names::new());
    fill(template, &|name| {
        names.borrow_mut().insert(name.split(':').next()?.to_owned());
        Some(String::new())
    })?;
    Some(names.into_inner())
}

/// Every variant of an enum without fields. Serde lists their names in its error for an unknown one.
fn variants<T: DeserializeOwned>() -> impl Iterator<Item = T> {
    let error = serde_json::from_str::<T>("\"?\"").err().unwrap().to_string();
    let read = |name: &str| serde_json::from_value(name.into()).ok();
    error.split('`').filter_map(read).collect::<Vec<_>>().into_iter()
}
