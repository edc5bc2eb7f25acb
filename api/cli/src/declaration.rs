//! Reads configuration files: YAML or JSON, in one or more files, with external values from variables and other files.
//!
//! The files are merged into the single JSON document that the API accepts. Invariant: every value can be traced to
//! its file and line, and external values are never displayed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ballast_client::ClientError;
use ballast_model::api::ApplyReport;
use ballast_model::diff::FieldDiff;
use ballast_model::plan::{PlanAction, Warning};
use ballast_model::{FieldError, Kind, Message, MessageKey, Plan, Problem, ResourceRef, json};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use crate::failure::{Failure, Place};

mod check;
mod created;
mod external;
mod files;
mod lists;
mod places;
mod strings;
mod syntax;
mod tagged;
mod yaml;

use external::{Absent, ExternalValue, References, Resolver};
use files::Source;
use places::Places;
use syntax::{documents, is_empty};
pub(crate) use syntax::{only_names_kinds, yaml_documents};
pub(crate) use tagged::Tagged;
use yaml::Document;

/// Shorter external values are not redacted from text: they are not secrets, and would match parts of other words.
const SECRET_MIN_BYTES: usize = 6;
/// Most skipped files that a warning names.
const SKIPPED_MAX_COUNT: usize = 10;
/// The placeholder for a redacted external value.
const HIDDEN: &str = "(not shown)";

/// The configuration merged from all given files.
#[derive(Default)]
pub(crate) struct Declaration {
    /// The document that is sent to the API.
    lists: Map<String, Value>,
    /// Where each entry of these lists comes from.
    origins: BTreeMap<String, Vec<Origin>>,
    /// The declared resources and their locations.
    declared: BTreeMap<(String, String), String>,
    /// External values, by resource. Their pointers are relative to the resource.
    taken: Vec<(Option<ResourceRef>, ExternalValue)>,
    /// The file that filled a list and the line of each entry, by the list's pointer into `lists`.
    list_files: BTreeMap<String, (String, Vec<usize>)>,
    /// The display names of the files.
    names: Vec<String>,
    /// Pointers into `lists`, to the placeholders for values that are not available on this machine.
    unresolved: BTreeSet<String>,
    /// Warnings for the author.
    notes: Vec<String>,
    /// Files that declare nothing, each with the reason.
    skipped: Vec<String>,
    /// Characters that only look like spaces, each with a message. They are shown with any error.
    false_spaces: Vec<(Place, String)>,
}

/// The source location of a part of the declaration.
struct Origin {
    /// Index into the file names.
    file: usize,
    /// JSON pointer to the part within its document (RFC 6901).
    pointer: String,
    places: Places,
}

impl Declaration {
    /// Reads files, folders and standard input (`-`).
    ///
    /// # Errors
    /// Fails if a file cannot be read or is ambiguous. Nothing may be sent in that case.
    pub(crate) fn read(paths: &[PathBuf]) -> Result<Self, Failure> {
        let mut skipped = Vec::new();
        let sources = files::read(paths, &mut skipped)?;
        let mut declaration =
            Self::of_sources(sources, &|name: &str| std::env::var(name).ok(), &[])?;
        let skipped =
            skipped.iter().map(|path| format!("{} (not .json, .yaml or .yml)", path.display()));
        declaration.skipped.extend(skipped);
        Ok(declaration)
    }

    /// Reads files for [`Declaration::check`] only. Unset variables and, if allowed, missing files get placeholders.
    ///
    /// # Errors
    /// Same as [`Declaration::read`].
    pub(crate) fn read_to_check(
        paths: &[PathBuf],
        allows_missing_files: bool,
    ) -> Result<Self, Failure> {
        let allowed: &[_] = if allows_missing_files {
            &[Absent::Variable, Absent::File]
        } else {
            &[Absent::Variable]
        };
        let sources = files::read(paths, &mut Vec::new())?;
        Self::of_sources(sources, &|name: &str| std::env::var(name).ok(), allowed)
    }

    fn of_sources(
        sources: Vec<Source>,
        variable: &dyn Fn(&str) -> Option<String>,
        allowed: &[Absent],
    ) -> Result<Self, Failure> {
        let (mut declaration, mut errors) = (Self::default(), Vec::new());
        // Completely empty input is still an error, because that is what a failed command produces.
        let has_content = !sources.iter().all(is_empty);
        for source in sources {
            let name = match source.is_standard_input() {
                true => "standard input".to_owned(),
                false => source.path.display().to_string(),
            };
            if has_content && is_empty(&source) && !source.is_standard_input() {
                declaration.skipped.push(format!("{name} (empty)"));
                continue;
            }
            for found in json::false_spaces(&json::decode(&source.bytes).unwrap_or_default()) {
                let why = format!("column {}: {}", found.column, found.why);
                declaration
                    .false_spaces
                    .push((Place { file: name.clone(), line: found.line }, why));
            }
            let file = declaration.names.len();
            declaration.names.push(name);
            let documents = documents(&source).unwrap_or_else(|error| {
                errors.push(format!("cannot read {}: {error}", source.path.display()));
                Vec::new()
            });
            if documents.iter().all(|document| document.value.is_null()) {
                declaration.skipped.push(format!("{} (only comments)", declaration.names[file]));
            }
            let resolver =
                Resolver { variable, directory: source.path.parent().unwrap_or(Path::new("")) };
            for mut document in documents {
                let mut references = References::default();
                resolver.resolve(
                    &mut document.value,
                    &document.places,
                    &mut String::new(),
                    &mut references,
                );
                strings::convert(&mut document.value, &mut Vec::new());
                for missing in &references.missing {
                    let message = declaration.fault(file, missing.line, &missing.why).to_string();
                    match missing.absent.is_some_and(|absent| allowed.contains(&absent)) {
                        true => {
                            declaration.notes.push(format!("{message}; this value is not checked"));
                        }
                        false => errors.push(message),
                    }
                }
                errors.extend(
                    declaration
                        .add(file, document, &references)
                        .err()
                        .map(|error| error.to_string()),
                );
            }
        }
        if errors.is_empty() {
            return Ok(declaration);
        }
        errors
            .extend(declaration.false_spaces.iter().map(|(place, why)| format!("{place}: {why}")));
        Err(Failure::Files(errors))
    }

    /// Warnings to show before the declaration is applied.
    pub(crate) fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Names the files that were skipped, if `plan` deletes something: one of them may have declared it.
    fn skipped_warning(&self, plan: &Plan) -> Option<Warning> {
        if self.skipped.is_empty() || plan.count(PlanAction::Delete) == 0 {
            return None;
        }
        let mut files = self.skipped[..self.skipped.len().min(SKIPPED_MAX_COUNT)].join(", ");
        if self.skipped.len() > SKIPPED_MAX_COUNT {
            files += ", …";
        }
        let message = format!("this plan deletes resources, and these files were skipped: {files}");
        Some(Warning::general("files_skipped", message))
    }

    fn fault(&self, file: usize, line: usize, why: &str) -> Failure {
        Failure::Usage(format!("{}:{line}: {why}", self.names[file]))
    }

    /// Adds a document: lists by kind, one resource with its `kind`, or a list of such resources.
    fn add(
        &mut self,
        file: usize,
        document: Document,
        references: &References,
    ) -> Result<(), Failure> {
        let Document { value, places } = document;
        let fields = match value {
            Value::Object(ref fields)
                if fields.contains_key("kind") || fields.contains_key("spec") =>
            {
                return self.add_single(
                    value,
                    Origin { file, pointer: String::new(), places },
                    references,
                );
            }
            Value::Object(fields) => fields,
            Value::Array(list) if list.iter().all(Value::is_object) => {
                return list.into_iter().enumerate().try_for_each(|(i, resource)| {
                    let places = places.within(&i.to_string()).cloned().unwrap_or_default();
                    self.add_single(
                        resource,
                        Origin { file, pointer: format!("/{i}"), places },
                        references,
                    )
                });
            }
            // The document contains only comments.
            Value::Null => return Ok(()),
            _ => {
                let why = "a configuration file must contain an object with lists of resources, or a resource with a kind";
                return Err(self.fault(file, places.line, why));
            }
        };
        for (key, value) in fields {
            let pointer = format!("/{}", key.replace('~', "~0").replace('/', "~1"));
            let place = places.within(&key).cloned().unwrap_or_default();
            let Value::Array(list) = value else {
                self.add_other(key, value, Origin { file, pointer, places: place })?;
                continue;
            };
            // Keep empty lists too: --prune applies to every kind that is listed.
            let known = self.lists.entry(key.clone()).or_insert_with(|| Value::Array(Vec::new()));
            if !known.is_array() {
                let why = format!(
                    "{key} is already defined at {}, and is not a list there",
                    self.place(&key)
                );
                return Err(self.fault(file, place.line, &why));
            }
            for (i, resource) in list.into_iter().enumerate() {
                let pointer = format!("{pointer}/{i}");
                let places = place.within(&i.to_string()).cloned().unwrap_or_default();
                self.add_resource(&key, resource, Origin { file, pointer, places }, references)?;
            }
        }
        Ok(())
    }

    /// Adds a standalone resource, one that is not in a list of its kind.
    fn add_single(
        &mut self,
        mut resource: Value,
        origin: Origin,
        references: &References,
    ) -> Result<(), Failure> {
        let Some(kind) = kind_of(&resource) else {
            let kinds = Kind::ALL.iter().filter(|kind| kind.is_declarable());
            let kinds = kinds.map(|kind| kind.singular()).collect::<Vec<_>>().join(", ");
            let why = match resource.get("kind") {
                Some(noun) => format!(
                    "{noun} is not a valid kind in a configuration file; expected one of: {kinds}"
                ),
                None => format!("kind is required; expected one of: {kinds}"),
            };
            let line = origin.places.within("kind").unwrap_or(&origin.places).line;
            return Err(self.fault(origin.file, line, &why));
        };
        if let Value::Object(fields) = &mut resource {
            fields.remove("kind");
        }
        self.add_resource(kind.field(), resource, origin, references)
    }

    fn add_resource(
        &mut self,
        key: &str,
        mut resource: Value,
        origin: Origin,
        references: &References,
    ) -> Result<(), Failure> {
        let name = resource.get("name").and_then(Value::as_str).map(ToOwned::to_owned);
        if let Some(name) = &name {
            let id = (key.to_owned(), name.clone());
            let place = format!("{}:{}", self.names[origin.file], origin.places.line);
            if let Some(first) = self.declared.insert(id, place) {
                let why = format!("{key} {name:?} is already defined at {first}");
                return Err(self.fault(origin.file, origin.places.line, &why));
            }
        }
        let resource_ref = Kind::from_noun(key).zip(name);
        let resource_ref = resource_ref.map(|(kind, name)| ResourceRef { kind, name });
        let within = |pointer: &str| {
            pointer
                .strip_prefix(&origin.pointer)
                .filter(|rest| rest.starts_with('/'))
                .map(str::to_owned)
        };
        let position = self.origins.get(key).map_or(0, Vec::len);
        for it in &references.taken {
            let Some(pointer) = within(&it.pointer) else { continue };
            let line = origin.places.nearest(pointer.split('/').skip(1)).line;
            if let Some((file, kind)) = it.file.as_ref().zip(Kind::from_noun(key))
                && lists::takes_list(kind, &resource, &pointer)
                && let Some(field) = resource.pointer_mut(&pointer)
            {
                let (lines, entries): (Vec<_>, Vec<_>) = lists::entries(&it.text).unzip();
                // An empty allow list would admit everyone.
                if entries.is_empty() {
                    return Err(self.fault(origin.file, line, &format!("{file} has no entries")));
                }
                let others = entries.iter().enumerate().filter(|(_, it)| !lists::is_network(it));
                self.taken.extend(others.map(|(i, entry)| {
                    let (pointer, text) = (format!("{pointer}/{i}"), (*entry).to_owned());
                    (resource_ref.clone(), ExternalValue { pointer, text, file: None })
                }));
                *field = entries.into();
                self.list_files
                    .insert(format!("/{key}/{position}{pointer}"), (file.clone(), lines));
                continue;
            }
            // Code is not a secret, and a change to it must be reviewable.
            let is_script = key == Kind::Script.field()
                && pointer == "/spec/source"
                && it.text.contains("function");
            if is_script || (key == Kind::WafRuleSet.field() && pointer.starts_with("/spec/")) {
                continue;
            }
            if pointer.contains("/request_headers/") && it.text.len() >= SECRET_MIN_BYTES {
                self.notes.push(format!(
                    "{}:{line}: every viewer can read this header value; if it is a secret, put it in spec.secrets \
                     and write ${{secret.NAME}} here",
                    self.names[origin.file]
                ));
            }
            self.taken.push((resource_ref.clone(), ExternalValue { pointer, ..it.clone() }));
        }
        let unresolved = references.missing.iter().filter_map(|it| within(&it.pointer));
        self.unresolved.extend(unresolved.map(|pointer| format!("/{key}/{position}{pointer}")));
        let list = self.lists.entry(key.to_owned()).or_insert_with(|| Value::Array(Vec::new()));
        if let Value::Array(list) = list {
            list.push(resource);
            self.origins.entry(key.to_owned()).or_default().push(origin);
        }
        Ok(())
    }

    /// Adds a top-level value that is not a list. The server reports what is wrong with it.
    fn add_other(&mut self, key: String, value: Value, origin: Origin) -> Result<(), Failure> {
        if value.is_null() {
            return Ok(());
        }
        if self.lists.contains_key(&key) {
            let why = format!("{key} is already defined at {}", self.place(&key));
            return Err(self.fault(origin.file, origin.places.line, &why));
        }
        self.lists.insert(key.clone(), value);
        self.origins.insert(key, vec![origin]);
        Ok(())
    }

    /// Returns the file and line of the first entry under `key`.
    fn place(&self, key: &str) -> String {
        match self.origins.get(key).and_then(|origins| origins.first()) {
            Some(origin) => format!("{}:{}", self.names[origin.file], origin.places.line),
            None => "another document".to_owned(),
        }
    }

    /// Adds the file and line to each error of `failure`, and redacts external values.
    pub(crate) fn explained(&self, failure: Failure) -> Failure {
        match failure {
            Failure::Client(ClientError::Problem(problem)) => {
                let (problem, places) = self.explained_problem(*problem);
                Failure::Rejected { problem: Box::new(problem), places }
            }
            failure => failure,
        }
    }

    fn explained_problem(&self, mut problem: Problem) -> (Problem, Vec<Option<Place>>) {
        let mut places = Vec::new();
        for error in &mut problem.errors {
            error.set_message(self.hidden_message(error.to_message()));
            let Some((place, pointer, hint)) = self.locate(&error.pointer) else {
                places.push(None);
                continue;
            };
            if let Some(hint) = hint.filter(|_| takes_hint(error)) {
                let text = format!("{}; {hint}", error.message);
                error.set_message(Message::from_parts(text, error.message_key.clone()));
            }
            error.pointer = pointer;
            places.push(Some(place));
        }
        match problem.errors.len() {
            1 => problem.summarize_errors(),
            _ => problem.set_message(self.hidden_message(problem.to_message())),
        }
        if !problem.errors.is_empty() {
            for (place, message) in self.false_spaces.iter().cloned() {
                problem.errors.push(FieldError::new("", "false_space", message));
                places.push(Some(place));
            }
        }
        (problem, places)
    }

    /// Resolves `pointer` to its file and line, its pointer within that document, and a hint about the value.
    fn locate(&self, pointer: &str) -> Option<(Place, String, Option<&str>)> {
        let unescaped = |segment: &str| segment.replace("~1", "/").replace("~0", "~");
        let mut segments = pointer.strip_prefix('/')?.split('/');
        let key = unescaped(segments.next()?);
        let origins = self.origins.get(&key)?;
        let origin = match self.lists.get(&key)? {
            Value::Array(_) => origins.get(segments.next()?.parse::<usize>().ok()?)?,
            _ => origins.first()?,
        };
        let rest: Vec<_> = segments.map(unescaped).collect();
        let place = origin.places.nearest(rest.iter().map(String::as_str));
        let rest: String = rest
            .iter()
            .map(|segment| format!("/{}", segment.replace('~', "~0").replace('/', "~1")))
            .collect();
        let declared = || Place { file: self.names[origin.file].clone(), line: place.line };
        let source = self.list_entry(pointer).unwrap_or_else(declared);
        Some((source, format!("{}{rest}", origin.pointer), place.hint.as_deref()))
    }

    /// The file and line of the entry at `pointer`, if a file filled its list.
    fn list_entry(&self, pointer: &str) -> Option<Place> {
        let (list, index) = pointer.rsplit_once('/')?;
        let (file, lines) = self.list_files.get(list)?;
        Some(Place { file: file.clone(), line: *lines.get(index.parse::<usize>().ok()?)? })
    }

    /// Prepares the report for display. Adds the fields of new resources, and redacts external values and the values
    /// that they replace.
    pub(crate) fn shown(&self, mut report: ApplyReport) -> ApplyReport {
        let mut resources = BTreeMap::new();
        for (key, list) in &self.lists {
            for resource in list.as_array().into_iter().flatten() {
                resources.insert(
                    (key.as_str(), resource["name"].as_str().unwrap_or_default()),
                    resource,
                );
            }
        }
        for item in report.plan.items.iter_mut().filter(|item| item.action == PlanAction::Create) {
            let declared =
                resources.get(&(item.resource.kind.field(), item.resource.name.as_str()));
            item.fields = declared.map(|resource| created::fields(resource)).unwrap_or_default();
        }
        report.plan.warn(self.skipped_warning(&report.plan));
        if !self.taken.is_empty() {
            self.hide(&mut report.plan);
        }
        report
    }

    fn hide(&self, plan: &mut Plan) {
        for warning in &mut plan.warnings {
            *warning = self.hidden(warning);
        }
        for diagnostic in &mut plan.diagnostics {
            diagnostic.message = self.hidden(&diagnostic.message);
            diagnostic.parameters.values_mut().for_each(|value| self.hide_in(value));
            self.hide_in_key(diagnostic.message_key.as_deref_mut());
        }
        for item in &mut plan.items {
            let of_item = |(resource, taken): &(Option<ResourceRef>, ExternalValue)| {
                (resource.as_ref() == Some(&item.resource)).then(|| taken.pointer.clone())
            };
            let pointers: Vec<_> = self.taken.iter().filter_map(of_item).collect();
            for field in &mut item.fields {
                pointers.iter().for_each(|pointer| hide_at(field, pointer));
                for value in [&mut field.before, &mut field.after].into_iter().flatten() {
                    self.hide_in(value);
                }
                for element in &mut field.elements {
                    *element = self.hidden(element);
                }
            }
        }
    }

    fn hide_in(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.hidden(text),
            Value::Array(values) => values.iter_mut().for_each(|value| self.hide_in(value)),
            Value::Object(values) => values.values_mut().for_each(|value| self.hide_in(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// A key's parameters repeat the values in the text, and `-o json` prints them.
    fn hide_in_key(&self, key: Option<&mut MessageKey>) {
        for value in key.into_iter().flat_map(|key| key.parameters.values_mut()) {
            self.hide_in(value);
        }
    }

    fn hidden_message(&self, mut message: Message) -> Message {
        self.hide_in_key(message.key.as_deref_mut());
        Message::from_parts(self.hidden(&message.text), message.key)
    }

    /// Returns `text` with external values redacted.
    fn hidden(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (_, taken) in &self.taken {
            if taken.text.len() < SECRET_MIN_BYTES {
                continue;
            }
            // Match both the raw value and its escaped form in Rust and JSON strings.
            let quoted = format!("{:?}", taken.text);
            for secret in [taken.text.as_str(), &quoted[1..quoted.len() - 1]] {
                if text.contains(secret) {
                    text = text.replace(secret, HIDDEN);
                }
            }
        }
        text
    }
}

/// Serializes to the document that the API accepts.
impl Serialize for Declaration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.lists.serialize(serializer)
    }
}

/// Redacts the old and new value at `pointer` in a field diff.
fn hide_at(field: &mut FieldDiff, pointer: &str) {
    let Some(rest) = pointer.strip_prefix(&field.pointer) else { return };
    for value in [&mut field.before, &mut field.after].into_iter().flatten() {
        if let Some(text) = value.pointer_mut(rest).filter(|it| !it.is_object() && !it.is_array()) {
            *text = HIDDEN.into();
        }
    }
}

/// The kind of a single resource. What `get -o json` prints has no `kind`, but a `uid` and every field of its spec,
/// which fit one kind only.
fn kind_of(resource: &Value) -> Option<Kind> {
    if let Some(noun) = resource.get("kind") {
        return Kind::from_noun(&noun.as_str()?.to_lowercase()).filter(|kind| kind.is_declarable());
    }
    resource.get("uid")?;
    let kinds = Kind::ALL.iter().copied().filter(|kind| kind.is_declarable());
    let mut fitting = kinds.filter(|kind| json::read_draft(*kind, resource.clone(), "").is_ok());
    fitting.next().filter(|_| fitting.next().is_none())
}

/// Whether advice on YAML's types, which quotes the value, helps with this error and reveals no secret.
fn takes_hint(error: &FieldError) -> bool {
    let is_secret = error.to_message().id() == Some("json.invalid_secret");
    error.code == "invalid_type" && !is_secret && !needs_collection(error)
}

/// Whether the error asks for a list or an object, which quoting a scalar cannot give.
fn needs_collection(error: &FieldError) -> bool {
    let expected = error.message_key.as_ref().and_then(|key| key.parameters.get("expected"));
    let expected = expected.map(Message::all_in).unwrap_or_default();
    expected.iter().any(|it| matches!(it.id(), Some("json.list" | "json.object")))
}

#[cfg(test)]
mod tests;
