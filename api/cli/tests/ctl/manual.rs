//! The configuration examples in the manual and the READMEs are valid.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// An example with one of these needs a file or a value from its reader.
const PLACEHOLDERS: [&str; 3] = ["!file", "…", "FINGERPRINT_OF_"];
/// Examples with mesh services assume that a mesh exists.
const MESH: &str = "meshes: [{name: mesh, spec: {trust_domain: example.com}}]";

#[test]
fn examples_pass_validation() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut pages = vec![root.join("README.md"), root.join("README.zh-CN.md")];
    add_pages(&root.join("docs"), &mut pages);
    let (mut checked, mut errors) = (0, String::new());
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let blocks = text.split("```").skip(1).step_by(2).filter_map(|it| it.split_once('\n'));
        for (language, example) in blocks.filter(|it| is_configuration(it.0, it.1)) {
            checked += 1;
            if let Err(error) = validate(language, example) {
                errors += &format!("{}:\n{example}{error}\n", page.display());
            }
        }
    }
    assert!(errors.is_empty(), "{errors}");
    assert!(checked >= 50, "only {checked} examples were found");
}

fn add_pages(folder: &Path, pages: &mut Vec<PathBuf>) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            add_pages(&path, pages);
        } else if path.extension().is_some_and(|it| it == "md") {
            pages.push(path);
        }
    }
}

/// Whether a code block is a complete configuration file. Those start with a list of named resources, such as `pools`.
fn is_configuration(language: &str, block: &str) -> bool {
    let code = block.lines().filter_map(|line| line.split('#').next());
    let words = code.flat_map(|line| line.split([' ', '{', '"']));
    let start: Vec<_> = words.filter(|it| !matches!(*it, "" | ":")).skip(1).take(2).collect();
    matches!(language, "yaml" | "json")
        && matches!(start[..], ["-" | "[", "name" | "name:"])
        && block.contains("spec")
        && !PLACEHOLDERS.iter().any(|it| block.contains(it))
}

fn validate(language: &str, example: &str) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(format!("example.{language}")), example).unwrap();
    if example.contains("mesh_services") && !example.contains("meshes") {
        fs::write(folder.path().join("mesh.yaml"), MESH).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_ballastctl"));
    let output = command.args(["validate", "-f"]).arg(folder.path()).output().unwrap();
    output.status.success().then_some(()).ok_or_else(|| String::from_utf8(output.stderr).unwrap())
}
