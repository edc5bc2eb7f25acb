//! Sums up a change in one line, such as "10 members added" or "weight 1 → 0 for 10 members".

use ballast_model::diff::FieldDiff;
use ballast_model::plan::{PlanAction, PlanItem};
use serde_json::Value;

use crate::facts::listed;
use crate::format::spaced;
use crate::forms::Forms;
use crate::i18n::{say, tr};

/// Longer values are left to the change's own page.
const VALUE_MAX_CHARS: usize = 32;
/// The API's placeholder for a secret.
const SECRET: &str = "(secret)";

/// What the details of a change add to its line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Digest {
    /// "Created" or "Deleted", if that is true of every resource.
    pub(crate) verb: Option<&'static str>,
    pub(crate) summary: String,
    /// The verb, the summary and every resource in lower case, for searching.
    pub(crate) text: String,
}

/// A list whose entries are counted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Entries {
    Members,
    Rules,
}

/// One difference, without the position of the list entry that it is in.
#[derive(PartialEq, Eq)]
enum Edit {
    Added(Entries),
    Removed(Entries),
    Field(Option<Entries>, String),
}

impl Digest {
    /// Without `labels`, fields have the API's names.
    pub(crate) fn new(items: &[PlanItem], labels: Option<&Forms>) -> Self {
        let count = |action| items.iter().filter(|item| item.action == action).count();
        let [created, changed, deleted] =
            [PlanAction::Create, PlanAction::Update, PlanAction::Delete].map(count);
        let verb = match (created, changed, deleted) {
            (1.., 0, 0) => Some(tr!("Created")),
            (0, 0, 1..) => Some(tr!("Deleted" @ "verb")),
            _ => None,
        };
        let summary = match items {
            [item] => fields(item, labels),
            _ if verb.is_some() => {
                let count = created + deleted;
                say!("{count} resources", count)
            }
            _ => {
                let parts = [
                    (created, say!("{created} created", created)),
                    (changed, say!("{changed} changed", changed)),
                    (deleted, say!("{deleted} deleted", deleted)),
                ];
                let parts = parts.into_iter().filter(|(count, _)| *count > 0);
                parts.map(|(_, text)| text).collect::<Vec<_>>().join(tr!(", " @ "clauses"))
            }
        };
        let mut text = vec![verb.unwrap_or_default().to_owned(), summary.clone()];
        text.extend(items.iter().map(|item| item.resource.to_string()));
        Self { verb, summary, text: text.join("\n").to_lowercase() }
    }
}

impl Entries {
    fn counted(self, count: usize) -> String {
        match (self, count) {
            (Self::Members, 1) => tr!("1 member").to_owned(),
            (Self::Members, _) => say!("{count} members", count),
            (Self::Rules, 1) => tr!("1 rule").to_owned(),
            (Self::Rules, _) => say!("{count} rules", count),
        }
    }
}

impl Edit {
    fn of(diff: &FieldDiff, label: Option<&str>) -> Self {
        let pointer = diff.pointer.strip_prefix("/spec").unwrap_or(&diff.pointer);
        let segments: Vec<_> = pointer.split('/').skip(1).collect();
        if let Some(text) = of_site_entry(diff, &segments) {
            return Self::Field(None, text);
        }
        let (entries, rest) = match segments.as_slice() {
            ["members", _, rest @ ..] => (Some(Entries::Members), rest),
            ["rules", _, rest @ ..] => (Some(Entries::Rules), rest),
            all => (None, all),
        };
        match entries.filter(|_| rest.is_empty()) {
            Some(entries) if diff.before.is_none() => return Self::Added(entries),
            Some(entries) => return Self::Removed(entries),
            None => {}
        }
        let names = rest.iter().copied().filter(|it| it.parse::<usize>().is_err());
        let name = match label {
            Some(label) => without_positions(label, entries.is_some()),
            None => names.collect::<Vec<_>>().join("."),
        };
        let is_in_list = rest.last().is_some_and(|it| it.parse::<usize>().is_ok());
        let is_reordered = diff.elements.last().is_some_and(|last| last == "order")
            && diff.after.as_ref().is_some_and(Value::is_array);
        let text = match (short(diff.before.as_ref()), short(diff.after.as_ref())) {
            _ if is_reordered => spaced(&say!("{name} reordered", name)),
            (Some(_), Some(entries)) if is_in_list && diff.before.is_none() => {
                format!("{name}: {}", say!("{entries} added", entries))
            }
            (Some(entries), Some(_)) if is_in_list && diff.after.is_none() => {
                format!("{name}: {}", say!("{entries} removed", entries))
            }
            (Some(before), Some(after)) => format!("{name} {before} → {after}"),
            _ => spaced(&say!("{name} changed", name)),
        };
        Self::Field(entries, text)
    }

    fn describe(&self, count: usize) -> String {
        match self {
            Self::Added(entries) => {
                let entries = entries.counted(count);
                say!("{entries} added", entries)
            }
            Self::Removed(entries) => {
                let entries = entries.counted(count);
                say!("{entries} removed", entries)
            }
            Self::Field(Some(entries), text) => {
                let entries = entries.counted(count);
                say!("{text} for {entries}", text, entries)
            }
            Self::Field(None, text) => text.clone(),
        }
    }
}

/// What happened to a route or protection of a site, by its name. `segments` are those of the pointer below the spec.
fn of_site_entry(diff: &FieldDiff, segments: &[&str]) -> Option<String> {
    let (list, rest) =
        segments.split_first().filter(|it| matches!(*it.0, "routes" | "protections"))?;
    let value = diff.after.as_ref().filter(|it| !it.is_null()).or(diff.before.as_ref())?;
    let name = match (rest, value) {
        ([], Value::Array(all)) if diff.elements.is_empty() => {
            listed(all.iter().map(|it| it["name"].as_str().unwrap_or_default().to_owned()))
        }
        ([], _) => return None,
        _ => diff.elements.first().map(String::as_str).or(value["name"].as_str())?.to_owned(),
    };
    let entries = if *list == "routes" {
        say!("route {name}", name)
    } else {
        say!("protection {name}", name)
    };
    Some(match rest {
        [] | [_] if diff.before.as_ref().is_none_or(Value::is_null) => {
            say!("{entries} added", entries)
        }
        [] | [_] if diff.after.as_ref().is_none_or(Value::is_null) => {
            say!("{entries} removed", entries)
        }
        [_, "enabled"] if diff.after == Some(Value::Bool(false)) => {
            say!("{entries} turned off", entries)
        }
        [_, "enabled"] => say!("{entries} turned on", entries),
        _ => spaced(&say!("{name} changed", name = entries)),
    })
}

/// The differences in one resource, with identical ones counted.
fn fields(item: &PlanItem, labels: Option<&Forms>) -> String {
    let mut counts = Vec::<(Edit, usize)>::new();
    for diff in &item.fields {
        let label = labels.and_then(|forms| forms.name_of(item.resource.kind, &diff.pointer));
        let edit = Edit::of(diff, label.as_deref());
        match counts.iter_mut().find(|(known, _)| *known == edit) {
            Some((_, count)) => *count += 1,
            None => counts.push((edit, 1)),
        }
    }
    listed(counts.iter().map(|(edit, count)| edit.describe(*count)))
}

/// A label such as "Members 2, Port" without the positions, and without the list if that `is_counted`.
fn without_positions(label: &str, is_counted: bool) -> String {
    let parts = label.split(", ").skip(usize::from(is_counted)).map(|part| {
        let numbered = part.rsplit_once(' ').filter(|(_, last)| last.parse::<usize>().is_ok());
        numbered.map_or(part, |(name, _)| name)
    });
    parts.collect::<Vec<_>>().join(" / ")
}

/// A value that fits into a summary.
fn short(value: Option<&Value>) -> Option<String> {
    let none = || tr!("none").to_owned();
    match value {
        None | Some(Value::Null) => Some(none()),
        Some(Value::String(text)) if text.is_empty() => Some(none()),
        Some(Value::String(text)) => {
            (text != SECRET && text.chars().count() <= VALUE_MAX_CHARS).then(|| text.clone())
        }
        Some(Value::Bool(true)) => Some(tr!("true").to_owned()),
        Some(Value::Bool(false)) => Some(tr!("false").to_owned()),
        Some(Value::Array(_) | Value::Object(_)) => None,
        Some(other) => Some(other.to_string()),
    }
}
