//! Finds a peer's program: in the packages that `BALLAST_PEERS_DIR` holds, or else on `PATH`.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_test_support::{Host, process};

const VERSION_LIMIT: Duration = Duration::from_secs(20);

/// The root of the unpacked packages, if there are any.
pub(super) fn unpacked() -> Option<PathBuf> {
    std::env::var_os("BALLAST_PEERS_DIR").map(PathBuf::from)
}

/// A command that runs the peer `name` behind `wrapper`.
pub(super) fn command(host: &Host, wrapper: &[&str], name: &str) -> Result<Command> {
    let Some(root) = unpacked() else { return Ok(host.command_with(wrapper, name)) };
    let programs = ["usr/sbin", "usr/bin"].map(|directory| root.join(directory).join(name));
    let program = programs.iter().find(|program| program.is_file());
    let program = program.with_context(|| format!("{name} is not in {}", root.display()))?;
    let (loader, libraries) = ballast_test_support::unpacked::loader(&root)?;
    let mut command = host.command_with(wrapper, loader);
    command.arg("--library-path").arg(libraries).arg(program);
    Ok(command)
}

/// What `name` prints for `argument`, on either stream.
pub(super) async fn output(host: &Host, name: &str, argument: &str) -> Result<String> {
    let mut command = command(host, &[], name)?;
    command.arg(argument);
    let output = process::run(command, VERSION_LIMIT).await?;
    Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// The word that follows the first `prefix` in `text`.
pub(super) fn word_after<'a>(text: &'a str, prefix: &str) -> Result<&'a str> {
    let word = text.split_once(prefix).and_then(|(_, rest)| rest.split_whitespace().next());
    word.with_context(|| format!("no {prefix:?} in:\n{text}"))
}
