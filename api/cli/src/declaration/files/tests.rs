use super::*;

fn names(given: &[PathBuf]) -> Result<Vec<String>, String> {
    let sources = read(given, &mut Vec::new()).map_err(|failure| failure.to_string())?;
    let name = |source: Source| source.path.file_name().unwrap().to_string_lossy().into_owned();
    Ok(sources.into_iter().map(name).collect())
}

#[test]
fn folder_files_are_read_in_order_and_only_once() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    fs::create_dir_all(path("pools/.git")).unwrap();
    for name in [
        "b.yaml",
        "a.json",
        "pools/web.YML",
        "README.md",
        ".hidden.yaml",
        "b.yaml~",
        "#b.yaml#",
        ".b.yaml.swp",
        "pools/.git/x.yaml",
    ] {
        fs::write(path(name), "{}").unwrap();
    }
    std::os::unix::fs::symlink(folder.path(), path("pools/around")).unwrap();
    let found = names(&[path(""), path("b.yaml")]);
    assert_eq!(found.unwrap(), ["a.json", "b.yaml", "web.YML"]);
}

#[test]
fn empty_folder_missing_file_and_url_are_errors() {
    let folder = tempfile::tempdir().unwrap();
    assert!(
        names(&[folder.path().to_owned()]).unwrap_err().contains("contains no configuration files")
    );
    assert!(names(&[folder.path().join("none.yaml")]).unwrap_err().contains("cannot read"));
    assert!(names(&[PathBuf::from("https://example.com/a.yaml")]).unwrap_err().contains("curl"));
}
