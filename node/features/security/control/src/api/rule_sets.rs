//! Unpacks and compiles a WAF rule set before it is stored, and checks the targets of exclusions.

use std::collections::BTreeMap;
use std::io::{self, Read};

use ballast_api::base::blocking::off_runtime;
use ballast_model::limits::{WAF_FILE_MAX_COUNT, WAF_RULE_SET_MAX_BYTES};
use ballast_model::{
    Config, Draft, FieldErrors, Kind, ResourceRef, Spec as _, WafExclusion, WafRuleSetSpec, message,
};
use ballast_waf::{Diagnostic, Exclusion};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::read::MultiGzDecoder;

/// The limit on an unpacked archive, including the files that are skipped.
const ARCHIVE_MAX_BYTES: u64 = 64 << 20;

/// An invalid spec stays as it is, so that validation reports it.
pub(crate) async fn prepare(
    config: &Config,
    draft: &mut Draft<WafRuleSetSpec>,
    errors: &mut FieldErrors,
) {
    let resource = ResourceRef { kind: Kind::WafRuleSet, name: draft.name.clone() };
    if let Some(archive) = draft.spec.archive.clone() {
        let stored = config.waf_rule_sets.get(&draft.name).map(|it| &it.spec);
        let unpacked =
            off_runtime(move || unpack(&archive).map_err(|error| error.to_string())).await;
        match unpacked.and_then(|files| merge(&mut draft.spec, files, stored)) {
            Ok(()) => {}
            Err(why) => {
                let message = || message!("waf.invalid_archive", "cannot be unpacked: {why}", why);
                return errors.of(resource, |it| it.at("/spec/archive", "invalid_value", message));
            }
        }
    }
    let (spec, mut own) = (draft.spec.clone(), FieldErrors::default());
    spec.validate(&mut own);
    if !own.is_empty() || config.waf_rule_sets.get(&draft.name).is_some_and(|it| it.spec == spec) {
        return;
    }
    if let Some(Diagnostic { file, line, message: why }) =
        off_runtime(move || ballast_security::compile(&spec).err()).await
    {
        let why: String = why.chars().take(300).collect();
        let message =
            || message!("waf.invalid_rule", "{file}, line {line}: {why}", file, line, why);
        errors.of(resource, |it| it.at("/spec/files", "invalid_value", message));
    }
}

pub(crate) fn check_exclusions(exclusions: &[WafExclusion], errors: &mut FieldErrors) {
    let exclusions = exclusions.iter().take(ballast_model::limits::WAF_EXCLUSION_MAX_COUNT);
    for (index, exclusion) in exclusions.enumerate() {
        // Validation reports the longer ones.
        if let Err(why) =
            Exclusion::new(&[], exclusion.target.as_deref().filter(|it| it.len() <= 2_048))
        {
            let message = message!("waf.invalid_target", "is not a valid target: {why}", why);
            errors.within("waf_exclusions", |it| {
                it.within(index, |it| it.push("target", "invalid_value", message));
            });
        }
    }
}

/// The archive replaces files that were carried over from the stored rule set, as in a PATCH, but never newly written ones.
fn merge(
    spec: &mut WafRuleSetSpec,
    mut unpacked: BTreeMap<String, String>,
    stored: Option<&WafRuleSetSpec>,
) -> Result<(), String> {
    let is_release = unpacked.keys().any(|path| path.contains("REQUEST-901-"));
    for (path, text) in &spec.files {
        let is_replaced =
            unpacked.contains_key(path) || (is_release && WafRuleSetSpec::is_from_release(path));
        if !is_replaced {
            unpacked.insert(path.clone(), text.clone());
        } else if ![unpacked.get(path), stored.and_then(|it| it.files.get(path))]
            .contains(&Some(text))
        {
            return Err(format!(
                "it would replace {path} in files; rename that file, or upload a folder"
            ));
        }
    }
    (spec.files, spec.archive) = (unpacked, None);
    Ok(())
}

fn unpack(encoded: &str) -> io::Result<BTreeMap<String, String>> {
    let packed = STANDARD.decode(encoded.split_whitespace().collect::<String>());
    let packed = packed.map_err(|_| io::Error::other("it is not Base64"))?;
    if !packed.starts_with(b"\x1f\x8b") {
        return Err(io::Error::other("it is not a .tar.gz file; extract it and upload the folder"));
    }
    let mut archive = tar::Archive::new(MultiGzDecoder::new(&packed[..]).take(ARCHIVE_MAX_BYTES));
    let files = read_files(&mut archive);
    // Reading to the end verifies the checksum.
    let mut rest = archive.into_inner();
    let files = files.and_then(|files| io::copy(&mut rest, &mut io::sink()).map(|_| files));
    if rest.limit() == 0 {
        return Err(io::Error::other("its content exceeds 64 MiB"));
    }
    // The top directory has the version in its name, which would make every file of an upgrade look new.
    let files = files?;
    let top = files.keys().next().and_then(|path| path.split_inclusive('/').next());
    let is_common = |top: &&str| {
        top.ends_with('/') && *top != "rules/" && files.keys().all(|it| it.starts_with(top))
    };
    let top_bytes = top.filter(is_common).map_or(0, str::len);
    Ok(files.into_iter().map(|(path, text)| (path[top_bytes..].to_owned(), text)).collect())
}

fn read_files(archive: &mut tar::Archive<impl Read>) -> io::Result<BTreeMap<String, String>> {
    let (mut files, mut size_bytes) = (BTreeMap::new(), 0_u64);
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).trim_start_matches("./").to_owned();
        if !WafRuleSetSpec::is_wanted(&path) {
            continue;
        }
        if !entry.header().entry_type().is_file() {
            return Err(io::Error::other(format!(
                "{path} is a link; create the archive with `tar -h`"
            )));
        }
        size_bytes = size_bytes.saturating_add(entry.size());
        if size_bytes > WAF_RULE_SET_MAX_BYTES as u64 || files.len() == WAF_FILE_MAX_COUNT {
            return Err(io::Error::other("its rules exceed 512 files or 4 MiB"));
        }
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        let text = WafRuleSetSpec::decode(&content)
            .ok_or_else(|| io::Error::other(format!("{path} is not UTF-8")))?;
        files.insert(path, text);
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(files: &[(&str, &str)]) -> WafRuleSetSpec {
        let mut spec = WafRuleSetSpec::default();
        spec.files = files.iter().map(|(path, text)| ((*path).into(), (*text).into())).collect();
        spec
    }

    #[test]
    fn an_archive_replaces_the_stored_release_but_never_a_newly_written_file() {
        let (new, own) = (("rules/REQUEST-901-A.conf", "new"), ("own.conf", "own"));
        let stored = spec(&[(new.0, "old"), ("rules/REQUEST-910-GONE.conf", "old"), own]);
        let mut patched = stored.clone();
        merge(&mut patched, spec(&[new]).files, Some(&stored)).unwrap();
        assert_eq!(patched, spec(&[new, own]));
        assert!(merge(&mut spec(&[(new.0, "edited")]), spec(&[new]).files, Some(&stored)).is_err());
    }
}
