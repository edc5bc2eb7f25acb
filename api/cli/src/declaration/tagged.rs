//! Finds the resources of a folder that take values from `!env`, `!env-value` or `!file`, so that an export neither
//! overwrites their files nor writes those values into another file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ballast_model::json;
use serde_json::Value;

use super::external::{References, Resolver};
use super::places::Places;
use super::{documents, files, kind_of};
use crate::failure::Failure;

/// What of a folder takes values from outside.
#[derive(Default)]
pub(crate) struct Tagged {
    /// The file of each such resource, by its list (`virtual_servers`) and name.
    resources: BTreeMap<(String, String), PathBuf>,
    files: BTreeSet<PathBuf>,
}

impl Tagged {
    /// Looks at every file in and below `folder`.
    ///
    /// # Errors
    /// If a file has tags that can't be attributed to its resources.
    pub(crate) fn find(folder: &Path) -> Result<Self, Failure> {
        let mut tagged = Self::default();
        for source in files::read_folder(folder)? {
            let text = json::decode(&source.bytes)
                .unwrap_or_else(|_| String::from_utf8_lossy(&source.bytes));
            if !["!env", "!file", "$env", "$file"].iter().any(|tag| text.contains(tag)) {
                continue;
            }
            let unclear = |why: String| {
                Failure::Usage(format!(
                    "nothing was exported: {} may refer to external secrets, but {why}",
                    source.path.display()
                ))
            };
            let documents = documents(&source)
                .map_err(|error| unclear(format!("it cannot be parsed: {error}")))?;
            for document in documents {
                tagged
                    .add(&source.path, (&document.value, &document.places), None)
                    .map_err(unclear)?;
            }
        }
        Ok(tagged)
    }

    /// The file to keep instead of writing the resource `name` of `list` to `path`, if there is one.
    pub(crate) fn protects(&self, list: &str, name: &str, path: &Path) -> Option<&PathBuf> {
        self.resources.get(&(list.to_owned(), name.to_owned())).or_else(|| self.files.get(path))
    }

    fn add(
        &mut self,
        path: &Path,
        (value, places): (&Value, &Places),
        list: Option<&str>,
    ) -> Result<(), String> {
        if !places.has_reference() {
            return Ok(());
        }
        let mut add = |value, segment: &str, list| {
            places.within(segment).map_or(Ok(()), |places| self.add(path, (value, places), list))
        };
        let is_resource =
            list.is_some() || value.get("kind").is_some() || value.get("spec").is_some();
        match value {
            Value::Array(values) => {
                values.iter().enumerate().try_for_each(|(i, it)| add(it, &i.to_string(), list))
            }
            Value::Object(lists) if !is_resource => {
                lists.iter().try_for_each(|(list, it)| add(it, list, Some(list)))
            }
            _ => {
                let mut resource = value.clone();
                let variable = &|name: &str| std::env::var(name).ok();
                let resolver =
                    Resolver { variable, directory: path.parent().unwrap_or(Path::new("")) };
                let mut all = References::default();
                resolver.resolve(&mut resource, places, &mut String::new(), &mut all);
                if let Some(missing) = all.missing.iter().find(|it| it.pointer == "/name") {
                    return Err(format!("a resource's name cannot be resolved: {}", missing.why));
                }
                let list = list.or_else(|| Some(kind_of(&resource)?.field()));
                let (list, name) =
                    list.zip(resource["name"].as_str()).ok_or("a resource has no kind or name")?;
                self.files.insert(path.to_owned());
                self.resources.insert((list.to_owned(), name.to_owned()), path.to_owned());
                Ok(())
            }
        }
    }
}
