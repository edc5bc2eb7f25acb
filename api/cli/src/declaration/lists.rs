//! Fills a list from a `!file` that has one entry per line, the format in which block lists are published.

use std::net::IpAddr;

use ballast_model::Kind;
use ballast_model::json::read_draft_fully;
use serde_json::Value;

/// Whether the field at `pointer` needs a list instead of the text that it has.
pub(super) fn takes_list(kind: Kind, resource: &Value, pointer: &str) -> bool {
    let is_refused = |resource| {
        let errors = read_draft_fully(kind, resource, "").err().unwrap_or_default();
        errors.iter().any(|error| error.pointer == pointer)
    };
    let mut with_list = resource.clone();
    let Some(field) = with_list.pointer_mut(pointer) else { return false };
    *field = Value::Array(Vec::new());
    !is_refused(with_list) && is_refused(resource.clone())
}

/// The entries of `text`, with their line numbers. A `#` or `;` starts a comment, unless it is part of a word.
pub(super) fn entries(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines()).filter_map(|(number, line)| {
        let starts_word =
            |at: &usize| line[..*at].chars().next_back().is_none_or(char::is_whitespace);
        let comment = line.match_indices(['#', ';']).map(|(at, _)| at).find(starts_word);
        let entry = line[..comment.unwrap_or(line.len())].trim();
        (!entry.is_empty()).then_some((number, entry))
    })
}

/// Whether `entry` is an address or a network. These are not secrets, and a change to them must be reviewable.
pub(super) fn is_network(entry: &str) -> bool {
    let (address, length) = entry.split_once('/').unwrap_or((entry, "0"));
    address.parse::<IpAddr>().is_ok() && length.parse::<u8>().is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::declaration::Declaration;
    use crate::failure::Failure;

    fn read(resource: &str, list: &str) -> Result<Declaration, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.yaml");
        std::fs::write(&path, resource).unwrap();
        std::fs::write(folder.path().join("list.txt"), list).unwrap();
        Declaration::read(&[path]).map_err(|failure| failure.to_string())
    }

    const REGION: &str =
        "kind: region\nname: blocked\ndescription: !file list.txt\nspec: {cidrs: !file list.txt}\n";

    #[test]
    fn a_file_fills_a_list_and_stays_text_elsewhere() {
        let list =
            "; Published daily\r\n192.0.2.0/24 ; case 1\r\n\r\n  2001:db8::/32\t# office\r\n";
        let declaration = read(REGION, &format!("\u{feff}{list}")).unwrap();
        let region = &declaration.lists["regions"][0];
        assert_eq!(region["spec"]["cidrs"], json!(["192.0.2.0/24", "2001:db8::/32"]));
        assert_eq!(region["description"], list);
        assert_eq!(declaration.hidden("adds 192.0.2.0/24"), "adds 192.0.2.0/24");
    }

    #[test]
    fn a_list_with_only_comments_is_refused() {
        let error = read(REGION, "# none yet\n").err().unwrap();
        assert!(
            error.contains("a.yaml:4: ") && error.contains("list.txt has no entries"),
            "{error}"
        );
    }

    #[test]
    fn an_invalid_entry_is_reported_by_its_line_and_not_shown() {
        let region = "kind: region\nname: blocked\nspec: {cidrs: !file list.txt}\n";
        let declaration = read(region, "# networks\n192.0.2.0/24\n\nhunter#2-secret\n").unwrap();
        assert_eq!(declaration.lists["regions"][0]["spec"]["cidrs"][1], "hunter#2-secret");
        let Err(Failure::Rejected { problem, places }) = declaration.check() else {
            panic!("no field error")
        };
        let place = places[0].as_ref().unwrap();
        assert!(place.file.ends_with("/list.txt") && place.line == 4, "{place}");
        assert!(!format!("{problem:?}").contains("hunter"), "{problem:?}");
    }
}
