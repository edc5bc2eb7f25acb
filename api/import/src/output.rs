//! The resulting resources, and the steps from them to the YAML file and the report.

mod check;
mod yaml;

use std::collections::{BTreeMap, HashMap, HashSet};

use ballast_model::{FieldErrors, validate};
use serde_json::{Value, json};

use crate::context::{Context, Id, has_marker};
use crate::note::{Note, unused};
use crate::{Entry, Error, Imported, Language, Options, Outcome, Remark, Report, Summary};

/// The key, in any object of a resource, of the directive that the object comes from.
pub(crate) const ORIGIN: &str = "#origin";
/// The key that marks a rule as an access restriction.
pub(crate) const RESTRICTS: &str = "#restricts";
/// Leaves room for a prefix and a suffix within the limit of 128.
const NAME_MAX_CHARS: usize = 80;
const PREFIX_MAX_CHARS: usize = 32;

/// Hands out names that are valid and unique.
#[derive(Default)]
pub(crate) struct Names {
    taken: HashSet<String>,
    counts: HashMap<String, usize>,
}

impl Names {
    pub(crate) fn unique(&mut self, wanted: &str) -> String {
        let base = resource_name(wanted);
        let count = self.counts.entry(base.clone()).or_default();
        loop {
            *count += 1;
            let name = if *count == 1 { base.clone() } else { format!("{base}-{count}") };
            if self.taken.insert(name.clone()) {
                return name;
            }
        }
    }
}

/// `text` with a hyphen in place of what a name cannot contain.
pub(crate) fn resource_name(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_');
    let words: Vec<_> = words.map(|it| it.trim_matches('.')).filter(|it| !it.is_empty()).collect();
    let name: String =
        words.join("-").trim_start_matches(['_', '-', '.']).chars().take(NAME_MAX_CHARS).collect();
    if name.is_empty() { "default".to_owned() } else { name }
}

/// The resources so far.
pub(crate) struct Resources {
    prefix: String,
    lists: BTreeMap<&'static str, Vec<Value>>,
    names: HashMap<&'static str, Names>,
    /// The names of the resources by kind and spec, so that equal ones are added once.
    known: HashMap<(&'static str, String), String>,
}

impl Resources {
    pub(crate) fn new(prefix: &str) -> Self {
        let prefix = prefix.to_owned();
        Self { prefix, lists: BTreeMap::new(), names: HashMap::new(), known: HashMap::new() }
    }

    pub(crate) fn add(
        &mut self,
        kind: &'static str,
        name: &str,
        id: Id,
        description: &str,
        (text, spec): (String, Value),
    ) -> String {
        // Two pools with the same members but different names are still two pools.
        let is_own = matches!(kind, "virtual_servers" | "sites" | "monitors" | "pools");
        let key = (kind, if is_own { format!("{name} {text}") } else { text });
        if let Some(name) = self.known.get(&key) {
            return name.clone();
        }
        let name = format!("{}{}", self.prefix, self.names.entry(kind).or_default().unique(name));
        let mut resource = json!({ "name": name, "spec": spec, ORIGIN: id.0 });
        if !description.is_empty() {
            resource["description"] = json!(description);
        }
        self.lists.entry(kind).or_default().push(resource);
        self.known.insert(key, name.clone());
        name
    }

    /// A name that resources share, such as that of a zone. The prefix keeps it apart from those of other imports.
    pub(crate) fn shared_name(&self, name: &str) -> String {
        format!("{}{}", self.prefix, resource_name(name))
    }

    /// The spec of a resource that was added.
    pub(crate) fn spec(&mut self, kind: &str, name: &str) -> Option<&mut Value> {
        self.lists.get_mut(kind)?.iter_mut().rfind(|it| it["name"] == name)?.get_mut("spec")
    }

    /// Whether a resource of this kind contains the text.
    pub(crate) fn mention(&self, kind: &str, text: &str) -> bool {
        self.known.keys().any(|(own, spec)| *own == kind && spec.contains(text))
    }

    pub(crate) fn has_http(&self) -> bool {
        let mut servers = self.lists.get("virtual_servers").into_iter().flatten();
        servers.any(|it| it["spec"]["protocol"] == "http" || it["spec"]["protocol"] == "https")
    }
}

pub(crate) fn check_options(options: &Options) -> Result<(), Error> {
    let mut errors = FieldErrors::default();
    validate::name(&mut errors, "prefix", &format!("{}a", options.prefix));
    if !errors.is_empty() || options.prefix.len() > PREFIX_MAX_CHARS {
        let why = "the prefix must be up to 32 letters, digits, dots, underscores and hyphens, and start with a letter or digit";
        return Err(Error::Options(why.to_owned()));
    }
    validate::metadata(&mut errors, options.labels.iter(), "");
    let first = errors.into_vec().into_iter().next();
    first.map_or(Ok(()), |it| Err(Error::Options(format!("a label {}", it.message))))
}

pub(crate) fn finish(mut cx: Context<'_>, options: &Options) -> Result<Imported, Error> {
    let mut document = json!(std::mem::take(&mut cx.resources.lists));
    visit(&mut document, &mut |value| {
        if let Value::Object(fields) = value {
            fields.retain(|_, field| !field.is_null());
        }
    });
    refer_to_variables(&cx, &mut document);
    check::repair(&mut cx, &mut document);
    crate::x509::report_uncovered_names(&mut cx, &document);
    cx.within_limits()?;
    let resources = document.as_object_mut().into_iter().flat_map(|lists| lists.values_mut());
    for resource in
        resources.filter_map(Value::as_array_mut).flatten().filter(|_| !options.labels.is_empty())
    {
        resource["labels"] = json!(options.labels);
    }
    let yaml = yaml::write(&cx, cx.product, &document);
    let is_complete = resolve(&mut cx, &mut document);
    let report = report(cx, &document, options.language);
    Ok(Imported { configuration: is_complete.then_some(document), yaml, report })
}

/// Calls `change` for each value, parents first.
pub(crate) fn visit(value: &mut Value, change: &mut impl FnMut(&mut Value)) {
    change(value);
    match value {
        Value::Array(list) => list.iter_mut().for_each(|it| visit(it, change)),
        Value::Object(fields) => fields.values_mut().for_each(|it| visit(it, change)),
        _ => {}
    }
}

/// Turns the strings that contain markers into `!env` references.
fn refer_to_variables(cx: &Context<'_>, document: &mut Value) {
    let text = |it: &str| cx.unmarked(&it.replace('$', "$$"));
    visit(document, &mut |value| match value {
        Value::String(it) if has_marker(it) => *value = json!({ "$env": text(it) }),
        Value::Object(fields) => {
            if let Some(Value::String(it)) = fields.get_mut("$env-value") {
                *it = text(it);
            } else if let Some(Value::String(path)) = fields.get_mut("$file") {
                *path = cx.unmarked(path);
            } else if fields.keys().any(|key| has_marker(key)) {
                *fields = std::mem::take(fields)
                    .into_iter()
                    .map(|(key, it)| (cx.unmarked(&key), it))
                    .collect();
            }
        }
        _ => {}
    });
}

/// Makes a document that the API accepts, and returns whether nothing is missing from it.
fn resolve(cx: &mut Context<'_>, document: &mut Value) -> bool {
    let mut is_complete = true;
    visit(document, &mut |value| {
        let Value::Object(fields) = value else { return };
        fields.retain(|key, _| key != ORIGIN && key != RESTRICTS);
        is_complete &= !fields.contains_key("$env") && !fields.contains_key("$env-value");
        let Some(Value::String(path)) = fields.get("$file") else { return };
        match cx.files.open(path).filter(|file| cx.spend(file.text.len() / 4)) {
            Some(file) => {
                cx.copied_files.insert(file.path.clone());
                *value = json!(file.text);
            }
            None => {
                cx.missing(path);
                is_complete = false;
            }
        }
    });
    is_complete
}

fn report(mut cx: Context<'_>, document: &Value, language: Language) -> Report {
    let records = std::mem::take(&mut cx.records);
    let sections = cx.sections.iter().map(|id| &records[id.0]);
    let sections: BTreeMap<_, _> =
        sections.map(|it| ((it.file.clone(), it.line), it.text.clone())).collect();
    let lists = document.as_object().into_iter().flatten();
    let counts = lists.map(|(kind, list)| (kind.clone(), list.as_array().map_or(0, Vec::len)));
    for (path, copy) in cx.files.guesses() {
        cx.defaults.push(note!(
            "{} does not exist, so {} is used. Check that it is the same file.",
            path,
            copy
        ));
    }
    cx.defaults.sort_by_key(|it| (it.is_rare, !it.clients_notice));
    cx.missing_files.append(&mut cx.files.dangling);
    let remark = |note: &Note| Remark {
        text: cx.unmarked(&note.text(language)),
        clients_notice: note.clients_notice,
        rare: note.is_rare,
        effects: note.effects.iter().map(|it| cx.unmarked(it)).collect(),
    };
    let mut summary = Summary::default();
    let entries = records.into_iter().map(|mut record| {
        if record.outcome.is_none() {
            record.notes.push((Outcome::NotNeeded, unused()));
        }
        let outcome = record.outcome.unwrap_or(Outcome::NotNeeded);
        summary.count(outcome);
        record.notes.retain(|it| it.0 != Outcome::NotNeeded || outcome == Outcome::NotNeeded);
        record.notes.sort_by_key(|it| it.0);
        let notes = record.notes.iter().map(|it| remark(&it.1)).collect();
        let section = sections.range(..=(record.file.clone(), record.line)).next_back();
        let section = section.filter(|(at, text)| at.0 == record.file && **text != record.text);
        Entry {
            within: section.map(|it| it.1.clone()).unwrap_or_default(),
            file: record.file.to_string(),
            line: record.line,
            directive: record.text,
            outcome,
            notes,
        }
    });
    let mut entries: Vec<_> = entries.collect();
    entries.sort_by_key(|it| it.outcome);
    Report {
        product: cx.product,
        summary,
        resource_counts: counts.collect(),
        entries,
        defaults: cx.defaults.iter().map(remark).collect(),
        copied_files: cx.copied_files.iter().map(|it| cx.unmarked(it)).collect(),
        missing_files: cx.missing_files.iter().map(|it| cx.unmarked(it)).collect(),
        missing_variables: cx.unset.clone(),
        node_settings: cx.unmarked(&cx.node.toml()),
    }
}
