//! A number that rises with each start of this node: what makes signed advertisements of an earlier process worthless.
//!
//! Invariant: before the first advertisement carries an epoch, the next one is certain to be greater: the epoch is on
//! the disk, or else the clock has moved on. An epoch is no lower than the time in seconds, so a machine that was set
//! back to an earlier state, its disk included, is still heard.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use ballast_clock::since_epoch;

const FILE: &str = "ha-epoch";
/// How far the epoch in a damaged file may have been ahead of the clock, in seconds. It gains one for each further
/// start within a second.
const DAMAGE_MARGIN_S: u64 = 60;

/// An epoch greater than `current` and than those of earlier processes. Blocks; for up to a second if the disk is full.
pub(crate) fn next(state_dir: &Path, current: u32) -> u32 {
    let path = state_dir.join(FILE);
    let now = since_epoch();
    let epoch = choose(&path, current, now.as_secs());
    if let Err(error) = replace(&path, epoch).or_else(|_| overwrite(&path, epoch)) {
        tracing::warn!(%error, path = %path.display(), "cannot store the VRRP epoch; using the clock");
        let rest_of_second = Duration::from_secs(now.as_secs() + 1) - now;
        #[expect(clippy::disallowed_methods, reason = "the clock is the condition")]
        std::thread::sleep(rest_of_second);
    }
    epoch
}

fn choose(path: &Path, current: u32, now_s: u64) -> u32 {
    let least = match read(path) {
        Ok(last) => last.saturating_add(1),
        Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
        Err(error) => {
            tracing::warn!(%error, path = %path.display(), "cannot read the VRRP epoch; using the clock");
            // The file's time still counts if the clock was set back.
            let written = fs::metadata(path).and_then(|file| file.modified()).ok();
            let written = written.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            let written_s = written.map_or(0, |time| time.as_secs());
            u32::try_from(written_s.max(now_s) + DAMAGE_MARGIN_S).unwrap_or_default()
        }
    };
    least.max(current.saturating_add(1)).max(u32::try_from(now_s).unwrap_or_default())
}

fn read(path: &Path) -> io::Result<u32> {
    let epoch = fs::read_to_string(path)?.trim().parse().ok();
    epoch.filter(|epoch| *epoch < u32::MAX).ok_or_else(|| io::Error::other("not a valid epoch"))
}

/// Replaces the file atomically.
fn replace(path: &Path, epoch: u32) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = fs::File::create(&new)?;
    writeln!(file, "{epoch}")?;
    file.sync_all()?;
    fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), |directory| fs::File::open(directory)?.sync_all())
}

/// Writes into the block that the file already has, which works on most full file systems.
fn overwrite(path: &Path, epoch: u32) -> io::Result<()> {
    let text = format!("{epoch}\n");
    let mut file = fs::OpenOptions::new().write(true).open(path)?;
    file.write_all(text.as_bytes())?;
    file.set_len(text.len() as u64)?;
    file.sync_all()
}

#[cfg(test)]
mod tests;
