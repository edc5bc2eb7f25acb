//! `export`: the present configuration as a declaration.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use ballast_client::ExportOptions;
use ballast_model::Kind;
use ballast_model::words::counted;
use clap::Args;
use serde_json::{Map, Value, json};

use super::{Context, label};
use crate::declaration::{Tagged, only_names_kinds};
use crate::failure::Failure;
use crate::output::note;
use crate::text::safe;
use crate::yaml;

const KINDS_COMMENT: &str = "# Names the exported kinds, so that `ballastctl apply --prune` also deletes the last resource of a kind.\n";

/// Export the configuration, without secrets, in a form that `apply` accepts: JSON, or YAML with -o yaml
#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Include member states (disabled, draining, offline) and incident actions; applying the export then sets them
    #[arg(long)]
    member_states: bool,
    /// Export only resources with this label; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Omit fields that have their default value
    #[arg(long)]
    without_defaults: bool,
    /// Write one file per resource to this directory, for use with Git: YAML, or JSON with -o json
    #[arg(long, value_name = "FOLDER")]
    split: Option<PathBuf>,
}

impl Export {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut options = ExportOptions::default();
        options.member_states = self.member_states;
        options.labels = self.labels;
        options.without_defaults = self.without_defaults;
        let document = context.client()?.export_with(&options).await?;
        let Some(folder) = &self.split else { return context.output.json(&document) };
        let in_json = context.output.is_json() && !context.output.is_yaml();
        let Split { written, kept } = split(&document, folder, in_json)?;
        for (resource, file) in &kept {
            note(&format!(
                "note: {} is not exported, because {} uses !env, !env-value or !file; `ballastctl plan -f` shows \
                 how it differs",
                safe(resource),
                safe(&file.display().to_string())
            ));
        }
        let known = written.iter().chain(kept.iter().map(|(_, file)| file)).cloned().collect();
        for old in others(folder, &known)? {
            note(&format!(
                "note: {} is not part of this export; applying it would recreate its resource",
                safe(&old.display().to_string())
            ));
        }
        let mut summary =
            format!("wrote {} to {}", counted(written.len(), "file", "files"), folder.display());
        if !kept.is_empty() {
            summary += &format!("; {} not exported", counted(kept.len(), "resource", "resources"));
        }
        context.output.print(&summary)
    }
}

/// What an export into a folder did.
#[derive(Default)]
struct Split {
    written: BTreeSet<PathBuf>,
    /// Resources that were not written, each with the file whose tags that protects.
    kept: Vec<(String, PathBuf)>,
}

/// Writes each resource into a file of its own, `pools/web.yaml`, except those that take values from outside.
fn split(document: &Value, folder: &Path, in_json: bool) -> Result<Split, Failure> {
    let tagged = Tagged::find(folder)?;
    let extension = if in_json { "json" } else { "yaml" };
    let (mut split, mut kinds) = (Split::default(), Map::new());
    for (field, list) in document.as_object().into_iter().flatten() {
        let Some(list) = list.as_array() else { continue };
        kinds.insert(field.clone(), json!([]));
        let plural = field.replace('_', "-");
        for resource in list.iter().filter_map(Value::as_object) {
            let name = resource.get("name").and_then(Value::as_str).unwrap_or_default();
            if !is_file_name(&plural) || !is_file_name(name) {
                let why = format!(
                    "the server returned a resource with an invalid name: {plural}/{name:?}"
                );
                return Err(Failure::Unfinished(why));
            }
            let path = folder.join(&plural).join(format!("{name}.{extension}"));
            if let Some(file) = tagged.protects(field, name, &path) {
                split.kept.push((format!("{plural}/{name}"), file.clone()));
                continue;
            }
            let text = match (Kind::from_noun(field), in_json) {
                (Some(kind), true) => one_in_json(kind, resource)?,
                (Some(kind), false) => one_in_yaml(kind, resource),
                // A kind of a newer server: only the name of its list is known.
                (None, _) => text_of(&json!({ field: [resource] }), in_json)?,
            };
            write(&path, &text)?;
            split.written.insert(path);
        }
    }
    // Prune deletes only of the kinds that are named, and the last file of a kind may be removed.
    let path = folder.join(format!("kinds.{extension}"));
    if path.exists() && !only_names_kinds(&path) {
        note(&format!(
            "note: {} was not overwritten, because it contains more than empty lists",
            safe(&path.display().to_string())
        ));
    } else {
        let comment = if in_json { "" } else { KINDS_COMMENT };
        write(&path, &format!("{comment}{}", text_of(&kinds.into(), in_json)?))?;
        split.written.insert(path);
    }
    Ok(split)
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let written =
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
    written.map_err(|error| Failure::io(format!("cannot write {}", path.display()), error))
}

fn text_of(document: &Value, in_json: bool) -> Result<String, Failure> {
    if !in_json {
        return Ok(yaml::write(document));
    }
    let text = serde_json::to_string_pretty(document);
    text.map(|text| ballast_model::json::references::escape(text) + "\n")
        .map_err(|error| Failure::io("cannot encode JSON", error.into()))
}

/// A name that leads nowhere else: the server is trusted with the configuration, not with this machine's files.
fn is_file_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn one_in_json(kind: Kind, resource: &Map<String, Value>) -> Result<String, Failure> {
    let mut resource = resource.clone();
    resource.insert("kind".to_owned(), kind.singular().into());
    text_of(&resource.into(), true)
}

/// With its kind and name first, where readers look for them.
fn one_in_yaml(kind: Kind, resource: &Map<String, Value>) -> String {
    let mut rest = resource.clone();
    let name = rest.remove("name").unwrap_or_default();
    let head = [json!({ "kind": kind.singular() }), json!({ "name": name }), Value::Object(rest)];
    head.iter().map(yaml::write).collect()
}

/// Files of earlier exports into the same folder that were not written now.
fn others(folder: &Path, written: &BTreeSet<PathBuf>) -> Result<Vec<PathBuf>, Failure> {
    let mut others = Vec::new();
    for kind in Kind::ALL.iter().filter(|kind| kind.is_declarable()) {
        let folder = folder.join(kind.plural());
        if !folder.is_dir() {
            continue;
        }
        let unreadable = |error| Failure::unreadable(&folder, &error);
        for entry in fs::read_dir(&folder).map_err(unreadable)? {
            let path = entry.map_err(unreadable)?.path();
            let extension = path.extension().unwrap_or_default();
            if ["json", "yaml"].iter().any(|it| extension == *it) && !written.contains(&path) {
                others.push(path);
            }
        }
    }
    others.sort();
    Ok(others)
}

#[cfg(test)]
mod tests;
