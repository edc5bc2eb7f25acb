//! The `backup` commands that work with a schedule, and its rows in `get`.

use std::path::{Path, PathBuf};

use ballast_client::{WriteOptions, tolerant};
use ballast_model::backup_schedule::BackupScheduleStatus;
use ballast_model::{BackupScheduleSpec, Kind};
use clap::Subcommand;
use serde_json::{Value, json};

use crate::command::{Context, print_written};
use crate::declaration::yaml_documents;
use crate::failure::Failure;
use crate::output::{Field, Table, note};
use crate::text::{safe, utc};

/// The headings of [`row`].
pub(crate) const HEADINGS: &[&str] = &["DESTINATION", "INTERVAL", "KEEP", "STATE"];

#[derive(Debug, Subcommand)]
pub(crate) enum Scheduled {
    /// Create or replace a backup schedule (see also: get backup-schedules, delete backup-schedule)
    Schedule {
        /// Backup schedule name
        schedule: String,
        /// YAML or JSON file with the schedule's fields
        #[arg(short, long)]
        file: PathBuf,
    },
    /// List the backups of a schedule
    List {
        /// Backup schedule name
        schedule: String,
    },
    /// Create a backup of a schedule on one node now, and show the error if that fails
    Run {
        /// Backup schedule name
        schedule: String,
    },
    /// Download a backup of a schedule
    Download {
        /// Backup schedule name
        schedule: String,
        /// Output file; an existing file is replaced only after the new one is complete
        file: PathBuf,
        /// A name from `backup list`; the default is the latest backup
        #[arg(long, value_name = "NAME")]
        backup: Option<String>,
    },
}

impl Scheduled {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let backups = match self {
            Self::Schedule { schedule, file } => return save(context, &schedule, &file).await,
            Self::List { schedule } => client.scheduled_backups(&schedule).await?,
            Self::Run { schedule } => client.run_backup_schedule(&schedule).await?,
            Self::Download { schedule, file, mut backup } => {
                if backup.is_none() {
                    let backups = client.scheduled_backups(&schedule).await?;
                    backup = backups.items.into_iter().next().map(|it| it.file);
                    let node = safe(&backups.node);
                    note(&format!(
                        "using the latest backup that node {node} finds; other nodes may have newer ones in their own directories"
                    ));
                }
                let none =
                    "the schedule has no backup yet; create one with `ballastctl backup run`";
                let backup = backup.ok_or_else(|| Failure::Unfinished(none.to_owned()))?;
                super::write_privately(&file, &client.scheduled_backup(&schedule, &backup).await?)?;
                note(&format!("wrote {} to {}", safe(&backup), safe(&file.display().to_string())));
                return Ok(());
            }
        };
        if output.is_json() {
            return output.json(&backups);
        }
        note(&format!(
            "backups that node {} finds; `ballastctl get backup-schedule NAME` shows the state of all nodes",
            safe(&backups.node)
        ));
        let mut table = Table::new(&["CREATED", "NAME"]);
        for backup in backups.items {
            table.row(vec![utc(backup.created_at_ms).into(), backup.file.into()]);
        }
        output.print(&table.render(output.colours()))
    }
}

/// The file has the spec alone, or the whole resource as `get -o yaml` prints it.
async fn save(context: &Context, name: &str, file: &Path) -> Result<(), Failure> {
    let invalid =
        |why: &str| Failure::Usage(format!("{}: {why}", safe(&file.display().to_string())));
    let text =
        String::from_utf8(super::read(file)?).map_err(|_| invalid("save the file as UTF-8"))?;
    let documents = yaml_documents(text.trim_start_matches('\u{feff}'))
        .map_err(|it| invalid(&it.to_string()))?;
    let [given] =
        <[Value; 1]>::try_from(documents).map_err(|_| invalid("expected one YAML document"))?;
    let mut draft = json!({ "name": name, "spec": given.get("spec").unwrap_or(&given) });
    for field in ["description", "labels"] {
        if let Some(value) = given.get(field) {
            draft[field] = value.clone();
        }
    }
    let written = context
        .client()?
        .put_value(Kind::BackupSchedule, name, &draft, &WriteOptions::new())
        .await?;
    let name = safe(name);
    let text =
        format!("backup-schedule {name} saved; to test it, run `ballastctl backup run {name}`");
    print_written(context.output, &written, &text)
}

pub(crate) fn row(spec: &BackupScheduleSpec) -> Vec<Field> {
    let bucket = spec.s3.as_ref().map(|it| format!("s3://{}/{}", it.bucket, it.folder()));
    vec![
        bucket.as_deref().or(spec.directory.as_deref()).unwrap_or("state directory").into(),
        format!("{} h", spec.interval_h).into(),
        spec.kept_count.to_string().into(),
        if spec.enabled { "enabled" } else { "disabled" }.into(),
    ]
}

/// What each node found at the destination when it last checked.
pub(crate) fn status_table(status: &Value) -> Table {
    let mut table = Table::new(&["NODE", "BACKUPS", "LATEST", "NEXT", "ERROR"]);
    for node in status["nodes"].as_array().into_iter().flatten() {
        let Ok(found) = tolerant::from_value::<BackupScheduleStatus>(&node["backups"]) else {
            continue;
        };
        table.row(vec![
            node["node"].as_str().unwrap_or_default().into(),
            found.count.to_string().into(),
            found.newest_at_ms.map(utc).unwrap_or_default().into(),
            utc(found.due_at_ms).into(),
            found.error.unwrap_or_default().into(),
        ]);
    }
    table
}
