//! Reads the files of a WAF rule set from folders, single files and archives.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::Path;

use ballast_model::WafRuleSetSpec;
use ballast_model::limits::{WAF_FILE_MAX_COUNT, WAF_RULE_SET_MAX_BYTES};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const FOLDER_MAX_DEPTH: usize = 6;

/// An archive, in Base64. The server unpacks it.
pub(crate) fn archive(path: &Path) -> Result<String, String> {
    read(path).map(|bytes| STANDARD.encode(bytes))
}

/// The rule and data files below a folder, by relative path; or a single file, by its name.
pub(crate) fn files(path: &Path) -> Result<BTreeMap<String, String>, String> {
    let mut files = BTreeMap::new();
    if path.is_dir() {
        add_folder(path, "", &mut files)?;
    } else {
        files.insert(
            path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            text(path)?,
        );
    }
    if files.is_empty() {
        Err(format!("{} has no .conf or .data files", path.display()))
    } else {
        Ok(files)
    }
}

fn add_folder(
    folder: &Path,
    prefix: &str,
    files: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    let unreadable = |error| format!("cannot read {}: {error}", folder.display());
    for entry in fs::read_dir(folder).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let (path, name) =
            (entry.path(), format!("{prefix}{}", entry.file_name().to_string_lossy()));
        if path.is_dir() && WafRuleSetSpec::is_wanted(&format!("{name}/any.conf")) {
            if name.matches('/').count() == FOLDER_MAX_DEPTH {
                return Err(format!("{} is nested too deeply for a rule set", path.display()));
            }
            add_folder(&path, &format!("{name}/"), files)?;
        } else if WafRuleSetSpec::is_wanted(&name) {
            files.insert(name, text(&path)?);
            if files.len() > WAF_FILE_MAX_COUNT
                || files.values().map(String::len).sum::<usize>() > WAF_RULE_SET_MAX_BYTES
            {
                return Err(format!(
                    "{} exceeds a rule set's limit of 512 files and 4 MiB",
                    folder.display()
                ));
            }
        }
    }
    Ok(())
}

fn text(path: &Path) -> Result<String, String> {
    let not_text =
        || format!("{} is not UTF-8 text; archives must be .tar.gz files", path.display());
    WafRuleSetSpec::decode(&read(path)?).ok_or_else(not_text)
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = fs::File::open(path)
        .and_then(|it| it.take(WAF_RULE_SET_MAX_BYTES as u64 + 1).read_to_end(&mut bytes));
    match read.map_err(|error| format!("cannot read {}: {error}", path.display()))? {
        0..=WAF_RULE_SET_MAX_BYTES => Ok(bytes),
        _ => Err(format!("{} exceeds a rule set's limit of 4 MiB", path.display())),
    }
}
