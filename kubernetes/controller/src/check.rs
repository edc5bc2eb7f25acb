//! `ballast-controller check`: what would become of the Ingresses of another class.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};
use ballast_kubernetes::Kind;
use ballast_kubernetes::check::{Input, KINDS, Report, Verdict, check};
use ballast_model::yaml::drives_terminal;
use ballast_tls::pem;
use kube::api::{Api, DynamicObject, ListParams};
use rustls::sign::CertifiedKey;
use serde_json::{Value, json};

const FILE_MAX_BYTES: u64 = 256 * 1024 * 1024;
const DEFAULTS: &str = "\
For every Ingress, Ballast's defaults differ from those of ingress-nginx:
  - There is no HSTS header and no 1 MiB limit on request bodies.
  - Idle WebSockets stay open for an hour, and request bodies are not buffered.
  See docs/reference/kubernetes.md#differences-from-ingress-nginx for all of them.";

/// Reports which Ingresses of another class would work with Ballast, would differ, or would be refused
///
/// It changes nothing, and needs no Ballast cluster. The exit code is 1 if an Ingress would be refused, and 2 if the
/// check failed.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// YAML or JSON files, directories of them, or - for standard input [default: the cluster in KUBECONFIG]
    files: Vec<PathBuf>,
    /// The IngressClass to check
    #[arg(long, default_value = "nginx")]
    class: String,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
}

/// Returns whether nothing would be refused.
pub(crate) async fn run(options: &Options) -> Result<bool> {
    let mut objects = Vec::new();
    options.files.iter().try_for_each(|it| read(it, &mut objects, 0))?;
    let is_complete = options.files.is_empty();
    if is_complete {
        objects = list().await?;
    }
    let (class, certificate) = (&options.class, crate::options::self_signed()?);
    let report = check(Input { objects, class, is_complete, certificate, verify })
        .map_err(|why| anyhow!(why))?;
    ensure!(
        report.entries.iter().any(|it| it.object.starts_with("Ingress ")),
        "found no Ingress of the class {class}, and {} of other classes; select the class with --class",
        report.other_count
    );
    let text = if options.json { serde_json::to_string_pretty(&report)? } else { to_text(&report) };
    // The reader may have stopped early, as `head` does.
    _ = writeln!(std::io::stdout(), "{text}");
    Ok(report.entries.iter().all(|it| it.verdict != Verdict::Refused))
}

fn verify(chain: &str, key: &str) -> Result<(), String> {
    // The model reports text that is not PEM.
    let (Ok(chain), Ok(key)) = (pem::certificates(chain), pem::private_key(key)) else {
        return Ok(());
    };
    ballast_tls::leaf::check_order(&chain)
        .map_err(|error| format!("tls.crt {}", error.message()))?;
    match CertifiedKey::from_der(chain, key, &rustls::crypto::aws_lc_rs::default_provider()) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err("tls.key does not match tls.crt".into()),
        Err(error) => Err(format!("tls.crt or tls.key cannot be used: {error}")),
    }
}

fn read(path: &Path, objects: &mut Vec<Value>, depth: usize) -> Result<()> {
    let failed = || format!("cannot read {}", path.display());
    if path.is_dir() {
        ensure!(depth < 16, "{} is nested too deeply", path.display());
        let entries = path
            .read_dir()
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .with_context(failed)?;
        let mut paths: Vec<_> = entries
            .iter()
            .filter(|it| !it.file_name().to_string_lossy().starts_with('.'))
            .map(|it| it.path())
            .collect();
        paths.retain(|it| {
            it.is_dir()
                || it.extension().is_some_and(|it| it == "yaml" || it == "yml" || it == "json")
        });
        paths.sort();
        return paths.iter().try_for_each(|it| read(it, objects, depth + 1));
    }
    let (mut bytes, source): (_, Box<dyn Read>) = match path.to_str() {
        Some("-") => (Vec::new(), Box::new(std::io::stdin())),
        _ => (Vec::new(), Box::new(std::fs::File::open(path).with_context(failed)?)),
    };
    source.take(FILE_MAX_BYTES + 1).read_to_end(&mut bytes).with_context(failed)?;
    ensure!(bytes.len() as u64 <= FILE_MAX_BYTES, "{} is larger than 256 MiB", path.display());
    let text = ballast_model::pem::text_of(&bytes);
    if let Ok(json) = serde_json::from_str(&text) {
        objects.push(json);
        return Ok(());
    }
    // Excerpts could show the contents of a Secret, and `off` is a string to those who write annotations.
    let options =
        serde_saphyr::options! { with_snippet: false, strict_booleans: true, budget: None };
    let documents =
        serde_saphyr::from_multiple_with_options::<Value>(&text, options).map_err(|error| {
            let hint = if text.contains("{{") {
                "; for a Helm chart, check the output of `helm template`"
            } else {
                ""
            };
            anyhow!("{}: {error}{hint}", failed())
        });
    objects.extend(documents?);
    Ok(())
}

async fn list() -> Result<Vec<Value>> {
    let (client, mut objects) = (crate::connect().await?, Vec::new());
    for kind in KINDS {
        let resource = crate::api_resource(kind);
        let api = Api::<DynamicObject>::all_with(client.clone(), &resource);
        let mut parameters = ListParams::default().limit(500);
        parameters.field_selector =
            (kind == Kind::Secret).then(|| "type!=helm.sh/release.v1".to_owned());
        loop {
            let page = match api.list(&parameters).await {
                Err(kube::Error::Api(status)) if status.code == 404 && kind == Kind::RouteFilter => break,
                page => page.with_context(|| {
                    format!("cannot list {}; to check without that, pipe `kubectl get ingress -A -o yaml` to `check -`", resource.plural)
                })?,
            };
            objects.extend(page.items.into_iter().map(|mut it| {
                it.metadata.managed_fields = None;
                let mut object = json!(it);
                (object["apiVersion"], object["kind"]) =
                    (json!(resource.api_version), json!(resource.kind));
                object
            }));
            parameters.continue_token = page.metadata.continue_.filter(|it| !it.is_empty());
            if parameters.continue_token.is_none() {
                break;
            }
        }
    }
    Ok(objects)
}

fn to_text(report: &Report) -> String {
    let mut lines = Vec::new();
    for entry in &report.entries {
        lines.push(format!(
            "{:<8} {}",
            format!("{:?}", entry.verdict).to_lowercase(),
            entry.object
        ));
        lines.extend(entry.findings.iter().map(|it| format!("           - {it}")));
    }
    if !report.assumed.is_empty() {
        let shown = &report.assumed[..report.assumed.len().min(5)];
        let more = report.assumed.len() - shown.len();
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        lines.extend([
            String::new(),
            format!("Not in the files, and assumed to exist: {}{more}.", shown.join(", ")),
        ]);
    }
    let count = |verdict| {
        report
            .entries
            .iter()
            .filter(|it| it.verdict == verdict && it.object.starts_with("Ingress "))
            .count()
    };
    let [works, differs, refused] = [Verdict::Works, Verdict::Differs, Verdict::Refused].map(count);
    let lines: Vec<_> =
        lines.iter().map(|it| it.replace(|it| drives_terminal(it) || it == '\n', " ")).collect();
    format!(
        "{}\n\n{DEFAULTS}\n\nIngresses: {works} would work, {differs} would differ, {refused} would be refused, {} have another class.",
        lines.join("\n"),
        report.other_count
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::self_signed;

    #[test]
    fn a_certificate_with_another_key_is_not_reported_as_working() {
        let ([chain, key], [_, other]) = (self_signed().unwrap(), self_signed().unwrap());
        for (key, is_reported) in [(key, false), (other, true)] {
            let objects = vec![
                json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": {"name": "tls"},
                    "stringData": {"tls.crt": chain, "tls.key": key}}),
                json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "shop"}, "spec": {
                    "tls": [{"hosts": ["ingress.invalid"], "secretName": "tls"}], "rules": [{"host": "ingress.invalid"}]}}),
            ];
            let certificate = self_signed().unwrap();
            let input = Input { objects, class: "nginx", is_complete: false, certificate, verify };
            let text = to_text(&check(input).unwrap());
            assert_eq!(text.contains("tls.key does not match"), is_reported, "{text}");
        }
    }
}
