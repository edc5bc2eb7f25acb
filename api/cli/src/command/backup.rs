//! `backup`: the whole cluster in one encrypted file.

pub(super) mod schedule;

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use ballast_backup::{Key, OpenError};
use ballast_model::backup::{self, BackupLock};
use clap::{Args, Subcommand};
use serde_json::json;

use super::Context;
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::prompt;
use crate::text::{safe, utc};

/// Maximum size of a backup file that can be read, in bytes.
const FILE_MAX_BYTES: u64 = 512 * 1024 * 1024;

/// Back up the whole cluster, including private keys, to an encrypted file (see also: restore)
#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// Create a backup
    Create(Create),
    /// List the contents of a backup without contacting a node
    Show(Show),
    #[command(flatten)]
    Scheduled(schedule::Scheduled),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Output file; an existing file is replaced only after the new one is complete
    file: PathBuf,
    /// Encrypt to this age public key (age1…); can be repeated
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<String>,
    /// Read the passphrase from a file (- for standard input) instead of prompting
    #[arg(long, value_name = "FILE", conflicts_with = "recipients")]
    passphrase_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// Backup file
    file: PathBuf,
    #[command(flatten)]
    opening: Opening,
}

// Options for decrypting a backup. This is not a doc comment, because clap would show it as the command's help.
#[derive(Debug, Args)]
pub(super) struct Opening {
    /// Read the passphrase from a file (- for standard input) instead of prompting
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
    /// Decrypt with a recipient's private key file, as written by age-keygen
    #[arg(long, value_name = "FILE", conflicts_with = "passphrase_file")]
    identity: Option<PathBuf>,
}

impl Backup {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Create(command) => command.run(context).await,
            Self::Scheduled(command) => command.run(context).await,
            Self::Show(command) => command.run(context),
        }
    }
}

impl Create {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let passphrase = match self.recipients.is_empty() {
            true => Some(new_passphrase(self.passphrase_file.as_deref())?),
            false => None,
        };
        let lock = BackupLock { passphrase, recipients: self.recipients };
        ballast_backup::check(&lock).map_err(|error| Failure::Usage(error.to_string()))?;
        let bytes = client.back_up(&lock).await?;
        write_privately(&self.file, &bytes)?;
        note(&format!("wrote {}", safe(&self.file.display().to_string())));
        Ok(())
    }
}

impl Show {
    fn run(self, context: &Context) -> Result<(), Failure> {
        let backup = self.opening.open(&self.file)?;
        let names = backup.names().map_err(|error| unusable(&OpenError::from(error)))?;
        let output = context.output;
        if output.is_json() {
            let names: Vec<_> = names.iter().map(ToString::to_string).collect();
            return output.json(&json!({
                "cluster_name": backup.cluster_name,
                "history_count": backup.history.len(),
                "index": backup.index,
                "made_at_ms": backup.made_at_ms,
                "missing": backup.missing,
                "node": backup.node,
                "resources": names,
                "version": backup.version,
            }));
        }
        let mut table = Table::new(&["KIND", "NAME"]);
        for name in &names {
            table.row(vec![name.kind.singular().into(), name.name.as_str().into()]);
        }
        output.print(&format!(
            "cluster {}, index {}, saved by node {} with Ballast {} at {}\n\n{}",
            safe(&backup.cluster_name),
            backup.index,
            safe(&backup.node),
            safe(&backup.version),
            utc(backup.made_at_ms),
            table.render(output.colours())
        ))?;
        backup.missing.iter().for_each(|missing| note(&format!("missing: {}", safe(missing))));
        Ok(())
    }
}

impl Opening {
    /// Reads and decrypts the backup in `file`.
    pub(super) fn open(&self, file: &Path) -> Result<backup::Backup, Failure> {
        let bytes = read(file)?;
        let key = match (&self.identity, &self.passphrase_file) {
            (Some(identity), _) => Key::Identities(prompt::secret_of_file(identity)?),
            (None, Some(passphrase)) => Key::Passphrase(prompt::secret_of_file(passphrase)?),
            (None, None) => {
                if !ballast_backup::has_passphrase(&bytes).map_err(|error| unusable(&error))? {
                    let why =
                        "the backup is encrypted to recipients; pass a secret key with --identity";
                    return Err(Failure::Usage(why.to_owned()));
                }
                Key::Passphrase(ask("Backup passphrase: ")?)
            }
        };
        ballast_backup::open(&bytes, &key).map_err(|error| unusable(&error))
    }
}

/// Reads the passphrase for a new backup from a file, or prompts for it twice.
fn new_passphrase(file: Option<&Path>) -> Result<String, Failure> {
    if let Some(file) = file {
        return prompt::secret_of_file(file);
    }
    let passphrase = ask("New backup passphrase: ")?;
    if ask("Confirm passphrase: ")? != passphrase {
        return Err(Failure::Usage(
            "the passphrases do not match; no backup was created".to_owned(),
        ));
    }
    Ok(passphrase)
}

fn ask(question: &str) -> Result<String, Failure> {
    if prompt::is_interactive() {
        return prompt::password(question);
    }
    let why = "cannot prompt for the passphrase without a terminal; use --passphrase-file";
    Err(Failure::Usage(why.to_owned()))
}

fn unusable(error: &OpenError) -> Failure {
    Failure::Usage(error.to_string())
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let unreadable = |source: std::io::Error| Failure::unreadable(path, &source);
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(unreadable)?;
    file.take(FILE_MAX_BYTES + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > FILE_MAX_BYTES {
        return Err(Failure::Usage(format!("{} is too large to be a backup", path.display())));
    }
    Ok(bytes)
}

/// Atomically writes a file that only its owner can read.
pub(super) fn write_privately(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let failed = |source| Failure::io(format!("cannot write {}", path.display()), source);
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let file = tempfile::NamedTempFile::new_in(directory.unwrap_or(Path::new(".")));
    let mut file = file.map_err(|error| {
        // The temporary file's name means nothing to the user.
        let text = error.to_string();
        let cause = text.split(" at path ").next().unwrap_or_default();
        failed(std::io::Error::new(error.kind(), cause))
    })?;
    file.write_all(bytes).and_then(|()| file.as_file().sync_all()).map_err(failed)?;
    file.persist(path).map_err(|error| failed(error.error))?;
    Ok(())
}
