//! `waf upload`: creates or updates a rule set from local files.

use std::path::PathBuf;

use ballast_client::{Method, Request};
use ballast_model::security::WafRuleSetStatus;
use ballast_model::{Kind, WafRuleSetSpec};
use clap::Args;
use serde_json::{Value, json};

use crate::command::{Context, print_written, write_options};
use crate::failure::Failure;
use crate::output::{Field, note};
use crate::rule_files;
use crate::text::safe;

#[derive(Debug, Args)]
pub(crate) struct Upload {
    /// Rule set name
    name: String,
    /// At most one .tar.gz archive, and any folders and files. A CRS release replaces the previous one
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Remove all stored files that are not in this upload, including your own
    #[arg(long)]
    replace: bool,
}

impl Upload {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, name) = (context.client()?, self.name.as_str());
        let stored = client.find::<WafRuleSetSpec>(name).await?;
        let kept = stored.as_ref().filter(|_| !self.replace).map(|it| it.spec.clone());
        let spec = self.merge(kept.unwrap_or_default()).map_err(Failure::Usage)?;
        let (mut document, options) = match &stored {
            Some(it) => (
                json!({ "name": name, "description": it.description, "labels": it.labels }),
                write_options(true).if_revision(it.revision),
            ),
            None => (json!({ "name": name }), write_options(true).if_absent()),
        };
        document["spec"] = json!(spec);
        note("uploading and compiling the rules");
        let written = client.put_value(Kind::WafRuleSet, name, &document, &options).await?;
        let request =
            Request::api(Method::GET, [Kind::WafRuleSet.plural(), name]).query("status", "true");
        note(render_status(&client.send(&request).await?.json::<Value>()?["status"]).trim());
        print_written(context.output, &written, &format!("WAF rule set {name} saved"))
    }

    fn merge(&self, mut spec: WafRuleSetSpec) -> Result<WafRuleSetSpec, String> {
        let mut files = Vec::new();
        for path in &self.paths {
            if !path.extension().is_some_and(|it| it == "gz" || it == "tgz") {
                files.extend(rule_files::files(path)?);
            } else if spec.archive.replace(rule_files::archive(path)?).is_some() {
                return Err("only one archive can be uploaded; extract the others".into());
            }
        }
        if files.iter().any(|(path, _)| path.contains("/REQUEST-901-")) {
            spec.files.retain(|path, _| !WafRuleSetSpec::is_from_release(path));
        }
        for (name, text) in files {
            // A single file replaces the one of that name, wherever it is.
            let known =
                spec.files.keys().find(|path| path.rsplit('/').next() == Some(&name)).cloned();
            spec.files.insert(known.unwrap_or(name), text);
        }
        Ok(spec)
    }
}

/// The version, the rule count and the notices in a rule set's `status`.
pub(crate) fn render_status(status: &Value) -> String {
    let nodes = status["nodes"].as_array().into_iter().flatten();
    let sets = nodes.filter_map(|node| {
        serde_json::from_value::<WafRuleSetStatus>(node["rule_set"].clone()).ok()
    });
    let Some(set) = sets.max_by_key(|set| set.error.is_some()) else { return String::new() };
    let head = [set.signatures, vec![format!("rules: {}", set.rule_count)]].concat().join(", ");
    let lines = [head].into_iter().chain(set.error).chain(set.notices);
    lines.fold("\n".to_owned(), |text, line| format!("{text}\n{}", safe(&line)))
}

/// A rule set's cells in `ballastctl get`.
pub(crate) fn row(spec: &WafRuleSetSpec) -> Vec<Field> {
    vec![
        spec.files.len().to_string().into(),
        format!("{} KiB", spec.size_bytes().div_ceil(1024)).into(),
    ]
}
