//! `import`: converts another load balancer's configuration, without a cluster.

mod report;
mod source;

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};

use ballast_import::{Entry, Imported, Options, Product};
use ballast_model::words::counted;
use clap::{Args, ValueEnum};
use serde_json::json;

use super::{Context, label};
use crate::failure::Failure;
use crate::output::note;
use source::Disk;

const EXAMPLES: &str = "\
Examples:
  ballastctl import haproxy /etc/haproxy/haproxy.cfg --write site.yaml
  ballastctl import nginx copy/nginx.conf --env DOMAIN=example.com --write site.yaml
  ballastctl import bigip bigip.conf -o json > report.json

Exit codes:
  0  the configuration was converted; read the report
  1  the original has errors, a listener is missing from the result, or --strict found something to resolve;
     the result is written anyway
  2  invalid arguments, or a file cannot be read";

/// Convert an HAProxy, nginx, keepalived or BIG-IP configuration offline, and report on each directive
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Import {
    /// The product that the files are for
    #[arg(value_enum)]
    product: ProductName,
    /// The main files, or directories of them. Includes, maps and certificates are found from there
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Write the configuration to this file, and the report to standard output. Otherwise the configuration goes to
    /// standard output, and the report to standard error
    #[arg(short, long, value_name = "FILE")]
    write: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long, requires = "write")]
    force: bool,
    /// Set a variable that the files use. The environment is read too. Can be repeated
    #[arg(short, long = "env", value_name = "NAME=VALUE", value_parser = label)]
    environment: Vec<(String, String)>,
    /// Put this in front of every resource name
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,
    /// Add a label to every resource. Can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Also list the differences that rarely matter, and the directives that were converted or are not needed
    #[arg(long)]
    all: bool,
    /// Also fail if a directive is not converted, or a file or variable is missing
    #[arg(long)]
    strict: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ProductName {
    Haproxy,
    Nginx,
    Keepalived,
    /// bigip.conf, tmsh commands or an AS3 declaration
    Bigip,
}

impl Import {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let (product, extensions): (_, &[&str]) = match self.product {
            ProductName::Haproxy => (Product::Haproxy, &["cfg"]),
            ProductName::Nginx => (Product::Nginx, &["conf"]),
            ProductName::Keepalived => (Product::Keepalived, &["conf"]),
            ProductName::Bigip => (Product::Bigip, &["conf", "scf", "json", "tmsh"]),
        };
        let files = source::main_files(&self.files, product, extensions)?;
        let options = Options {
            prefix: self.prefix.clone(),
            labels: self.labels.iter().cloned().collect(),
            ..Options::default()
        };
        let disk = Disk { variables: self.environment.iter().cloned().collect() };
        let imported = ballast_import::import(product, &files, &disk, &options);
        let imported = imported.map_err(|error| Failure::Usage(error.to_string()))?;
        self.protect_originals(&imported)?;
        self.print(context, &imported)?;
        let (report, summary) = (&imported.report, imported.report.summary);
        let open = summary.denied
            + summary.unconverted
            + report.missing_files.len()
            + report.missing_variables.len();
        if summary.invalid > 0 {
            let errors = counted(summary.invalid, "error", "errors");
            Err(Failure::Unfinished(format!(
                "the original has {errors}; check the result, or fix the original and import it again"
            )))
        } else if report.resource_counts.values().all(|it| *it == 0) {
            Err(Failure::Unfinished("nothing could be converted; read the report".to_owned()))
        } else if let Some(entry) = report.entries.iter().find(|it| is_lost_listener(it)) {
            let (file, line) = (crate::text::safe(&entry.file), entry.line);
            Err(Failure::Unfinished(format!(
                "the listener at {file}:{line} is missing from the result; read the report"
            )))
        } else if self.strict && open > 0 {
            Err(Failure::Unfinished(format!(
                "{} to be resolved (--strict)",
                counted(open, "item remains", "items remain")
            )))
        } else {
            Ok(())
        }
    }

    fn protect_originals(&self, imported: &Imported) -> Result<(), Failure> {
        let Some(target) = self.write.as_ref().and_then(|it| it.canonicalize().ok()) else {
            return Ok(());
        };
        let read: BTreeSet<_> =
            imported.report.entries.iter().map(|it| Path::new(&it.file)).collect();
        match read.into_iter().find(|it| it.canonicalize().is_ok_and(|it| it == target)) {
            Some(path) => Err(Failure::Usage(format!(
                "{} is part of the original; write the result to another file",
                path.display()
            ))),
            None => Ok(()),
        }
    }

    fn print(&self, context: &Context, imported: &Imported) -> Result<(), Failure> {
        let output = context.output;
        if let Some(path) = &self.write {
            save(path, &imported.yaml, self.force)?;
        }
        if output.is_json() {
            let yaml = self.write.is_none().then_some(&imported.yaml);
            return output.json(&json!({ "report": imported.report, "yaml": yaml }));
        }
        let Some(path) = &self.write else {
            output.print(imported.yaml.trim_end())?;
            note(&report::render(&imported.report, self.all, false));
            return Ok(());
        };
        output.print(&report::render(&imported.report, self.all, output.colours()))?;
        let path = path.display().to_string();
        let path = crate::text::safe(&path);
        output.print(&format!("\nWrote {path}. Preview it with: ballastctl plan -f {path}"))
    }
}

fn is_lost_listener(entry: &Entry) -> bool {
    let mut effects = entry.notes.iter().flat_map(|it| &it.effects);
    effects.any(|it| it == "listener")
}

/// Writes a file that only its owner can read, because it may contain passwords from the original.
fn save(path: &Path, text: &str, replaces: bool) -> Result<(), Failure> {
    let failed = |error| Failure::io(format!("cannot write {}", path.display()), error);
    if !replaces && path.exists() {
        return Err(Failure::Usage(format!(
            "{} exists, and may have your edits; use --force to replace it",
            path.display()
        )));
    }
    if path.symlink_metadata().is_ok_and(|it| !it.is_file()) {
        return Err(Failure::Usage(format!(
            "{} is not a regular file; choose another path, or omit --write to use standard output",
            path.display()
        )));
    }
    let directory = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(directory).map_err(failed)?;
    file.write_all(text.as_bytes()).map_err(failed)?;
    file.persist(path).map(drop).map_err(|error| failed(error.error))
}
