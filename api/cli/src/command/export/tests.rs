use super::*;

#[test]
fn each_resource_gets_a_file_and_stale_files_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let of = |names: &[&str]| {
        let pools =
            names.iter().map(|name| json!({ "labels": { "a": "b" }, "name": name, "spec": {} }));
        json!({ "pools": pools.collect::<Vec<_>>(), "regions": [] })
    };
    let written = split(&of(&["web", "api"]), folder.path(), false).unwrap().written;
    assert_eq!(
        written,
        BTreeSet::from([path("kinds.yaml"), path("pools/api.yaml"), path("pools/web.yaml")])
    );
    let text = fs::read_to_string(path("pools/web.yaml")).unwrap();
    assert_eq!(text, "kind: pool\nname: web\nlabels:\n  a: b\nspec: {}\n");
    let written = split(&of(&["web"]), folder.path(), false).unwrap().written;
    assert_eq!(others(folder.path(), &written).unwrap(), [path("pools/api.yaml")]);
    assert!(split(&of(&["../../web"]), folder.path(), true).is_err());
    assert!(!path("../web.json").exists());
}

#[test]
fn files_with_external_references_are_not_overwritten() {
    let resource = |name: &str| json!({ "name": name, "description": "hunter2", "spec": {} });
    let document =
        json!({ "pools": [resource("web"), resource("api")], "widgets": [{ "name": "w" }] });
    for (file, text) in [
        ("pools/web.yaml", "kind: pool\nname: web\ndescription: !env UNSET\nspec: {}\n"),
        ("pools/web.yml", "kind: pool\nname: web\nspec: {slow_start_s: !env-value UNSET}\n"),
        ("pools/web.json", r#"{"kind": "pool", "name": "web", "description": {"$file": "none"}}"#),
        ("all.yaml", "pools:\n- {name: other, spec: {}}\n- {name: web, description: !file none}\n"),
        (
            "pools/web.yaml",
            "kind: pool\nname: web\nspec: {}\n---\nkind: region\nname: r\ndescription: !env UNSET\n",
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(file);
        write(&path, text).unwrap();
        let done = split(&document, folder.path(), false).unwrap();
        assert_eq!(done.kept, [("pools/web".to_owned(), path.clone())]);
        assert_eq!(fs::read_to_string(&path).unwrap(), text);
        let written =
            ["kinds.yaml", "pools/api.yaml", "widgets/w.yaml"].map(|it| folder.path().join(it));
        assert_eq!(done.written, BTreeSet::from(written));
    }
    for unclear in ["a: [!env UNSET", "kind: pool\nname: !env UNSET\nspec: {}\n"] {
        let folder = tempfile::tempdir().unwrap();
        write(&folder.path().join("a.yaml"), unclear).unwrap();
        assert!(split(&document, folder.path(), false).is_err());
        assert!(!folder.path().join("pools").exists());
    }
}
