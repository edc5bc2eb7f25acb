use ballast_model::plan::{PlanAction, PlanItem};
use ballast_model::{Diagnostic, FieldError};
use serde_json::json;

use super::*;

fn declared(files: &[(&str, &str)]) -> Result<Declaration, String> {
    let source = |(path, text): &(&str, &str)| Source {
        path: PathBuf::from(path),
        bytes: text.as_bytes().to_vec(),
    };
    let variable = |name: &str| (name == "SECRET").then(|| "s3cret \"word\"".to_owned());
    let read = Declaration::of_sources(files.iter().map(source).collect(), &variable, &[]);
    read.map_err(|failure| failure.to_string())
}

fn refused(files: &[(&str, &str)]) -> String {
    declared(files).err().unwrap_or_default()
}

const LISTS: &str = "pools:\n- name: web\n  spec: {members: []}\nmonitors: []\n";
const SINGLE: &str = "kind: pool\nname: api\nspec:\n  members:\n  - address: 10.0.0.1\n    port: on\n\
                      ---\n# nothing\n---\nkind: Virtual-Server\nname: shop\nspec: {}\n";

#[test]
fn both_styles_and_all_files_become_one_declaration() {
    let json = "\u{feff}{\"pools\": [{\"name\": \"old\", \"spec\": {}}]}\r\n";
    let declaration =
        declared(&[("a.yaml", LISTS), ("b/c.yml", SINGLE), ("d.json", json)]).unwrap();
    let expected = json!({
        "monitors": [],
        "pools": [
            { "name": "web", "spec": { "members": [] } },
            { "name": "api", "spec": { "members": [{ "address": "10.0.0.1", "port": "on" }] } },
            { "name": "old", "spec": {} },
        ],
        "virtual_servers": [{ "name": "shop", "spec": {} }],
    });
    assert_eq!(serde_json::to_value(&declaration).unwrap(), expected);
}

#[test]
fn duplicate_resource_is_rejected_with_both_locations() {
    let again = "{\n \"pools\": [\n  {\"name\": \"web\"}]}";
    let said = refused(&[("a.yaml", LISTS), ("b.json", again)]);
    assert_eq!(said, "b.json:3: pools \"web\" is already defined at a.yaml:2");
    assert!(
        refused(&[("a.yaml", "kind: user\nname: ada")])
            .contains("a.yaml:1: \"user\" is not a valid kind")
    );
    assert!(
        refused(&[("a.yaml", "- a")])
            .contains("a.yaml:1: a configuration file must contain an object")
    );
    assert!(refused(&[("-", "")]).contains("the input is empty"));
}

#[test]
fn errors_point_to_the_correct_file_and_line() {
    let declaration = declared(&[("a.yaml", LISTS), ("b.yaml", SINGLE)]).unwrap();
    let fault = |pointer: &str| FieldError {
        pointer: pointer.to_owned(),
        code: "invalid_type".to_owned(),
        message: "is wrong".to_owned(),
        message_key: None,
        resource: None,
    };
    let faults =
        vec![fault("/pools/1/spec/members/0/port"), fault("/pools/0/spec/none"), fault("/x")];
    let explained = declaration.explained(Failure::Client(Problem::invalid(faults).into()));
    let shown = explained.render();
    let hint = "on is a string in YAML 1.2; write true or false";
    assert_eq!(
        shown.lines().skip(1).take(3).collect::<Vec<_>>(),
        [
            &format!("  b.yaml:6: /spec/members/0/port: is wrong; {hint} (invalid_type)"),
            "  a.yaml:3: /pools/0/spec/none: is wrong (invalid_type)",
            "  /x: is wrong (invalid_type)",
        ]
    );
    let errors = &explained.document()["error"]["errors"];
    let located = |i: usize| json!([errors[i]["file"], errors[i]["line"], errors[i]["pointer"]]);
    assert_eq!(located(0), json!(["b.yaml", 6, "/spec/members/0/port"]));
    assert_eq!(located(2), json!([null, null, "/x"]));
}

#[test]
fn a_literal_secret_of_the_wrong_type_is_not_quoted() {
    for text in [
        "kind: policy\nname: p\nspec: {secrets: a=7654321}",
        "kind: policy\nname: p\nspec: {secrets: 7654321}",
        "kind: certificate\nname: c\nspec: {chain_pem: x, private_key_pem: 7654321}",
    ] {
        let failure = declared(&[("a.yaml", text)]).unwrap().check().err().unwrap();
        let shown = format!("{} {}", failure.render(), failure.document());
        assert!(shown.contains("invalid_type") && !shown.contains("7654321"), "{shown}");
    }
}

#[test]
fn external_values_are_redacted_from_plans_and_messages() {
    let text = "kind: certificate\nname: c\nspec: {note: !env SECRET}\n";
    let declaration = declared(&[("a.yaml", text)]).unwrap();
    let sent = serde_json::to_value(&declaration).unwrap();
    assert_eq!(sent["certificates"][0]["spec"]["note"], "s3cret \"word\"");
    let resource = ResourceRef { kind: Kind::Certificate, name: "c".to_owned() };
    let field = FieldDiff {
        pointer: "/spec".to_owned(),
        elements: vec!["s3cret \"word\"".to_owned()],
        before: Some(json!({ "note": "the old one" })),
        after: Some(sent["certificates"][0]["spec"].clone()),
    };
    let item = PlanItem { action: PlanAction::Update, resource, fields: vec![field] };
    let warnings = vec!["s3cret \"word\"".to_owned()];
    let mut diagnostic = Diagnostic::text_only(&warnings[0]);
    diagnostic.parameters.insert("hosts".to_owned(), json!([{ "name": warnings[0] }]));
    let keyed = ballast_model::message!("test.value", "got {value}", value = warnings[0]);
    diagnostic.message_key.clone_from(&keyed.key);
    let mut plan = Plan { index: 1, items: vec![item], warnings, diagnostics: vec![diagnostic] };
    declaration.hide(&mut plan);
    let shown = serde_json::to_string(&plan).unwrap();
    assert!(!shown.contains("s3cret") && !shown.contains("the old one"), "{shown}");
    let problem = Problem::new(422, "invalid", "Wrong", format!("string {:?}", "s3cret \"word\""));
    assert_eq!(declaration.explained_problem(problem).0.detail, "string \"(not shown)\"");
    let error = FieldError::new("/certificates/0/spec/note", "invalid", keyed.clone());
    for problem in [Problem::invalid(vec![error]), Problem::new(422, "invalid", "Wrong", keyed)] {
        let shown = serde_json::to_string(&declaration.explained_problem(problem).0).unwrap();
        assert!(shown.contains("test.value") && !shown.contains("s3cret"), "{shown}");
    }
}

#[test]
fn labels_and_header_values_need_no_quotes() {
    let text = "kind: policy\nname: p\nlabels: {live: true, version: 1.20, zip: 0123}\nspec:\n  rules:\n  - name: r\n    \
                queue_priority: &one 1\n    when: {header: {name: DNT, equals: *one}}\n    \
                response_headers: {set: {Max-Age: 86400, Credentials: True}}\n";
    let json = r#"{"pools": [{"name": "p", "labels": {"tier": 1}, "spec": {"fail_open": true}}]}"#;
    let sent =
        serde_json::to_value(declared(&[("a.yaml", text), ("b.json", json)]).unwrap()).unwrap();
    let policy = &sent["policies"][0];
    assert_eq!(policy["labels"], json!({ "live": "true", "version": "1.20", "zip": "0123" }));
    let rule = &policy["spec"]["rules"][0];
    assert_eq!(
        rule["response_headers"]["set"],
        json!({ "Max-Age": "86400", "Credentials": "True" })
    );
    assert_eq!(
        (&rule["queue_priority"], &rule["when"]["header"]["equals"]),
        (&json!(1), &json!("1"))
    );
    assert_eq!(
        sent["pools"][0],
        json!({ "name": "p", "labels": { "tier": "1" }, "spec": { "fail_open": true } })
    );
}

#[test]
fn errors_from_all_files_are_reported_together_and_flag_no_break_spaces() {
    let said = refused(&[
        ("a.yaml", "kind: pool\nname:\u{a0}web\nspec: {}\n"),
        ("b.yaml", "kind: region\nname: !env ONE\ndescription: !env TWO\nspec: {}\n"),
    ]);
    for part in [
        "a.yaml:2: column 6: a no-break space",
        "b.yaml:2: the variable ONE",
        "b.yaml:3: the variable TWO",
    ] {
        assert!(said.contains(part), "{said}");
    }
    // This one is valid YAML, and means something else.
    let declaration =
        declared(&[("a.yaml", "kind: monitor\nname: m\nspec:\n  type:\u{a0}tcp\n")]).unwrap();
    let said = declaration.check().err().unwrap().render();
    assert!(said.contains("a.yaml:4: column 8: a no-break space"), "{said}");
}

#[test]
fn an_empty_file_is_skipped_unless_it_is_all_there_is() {
    assert!(declared(&[("a.yaml", LISTS), ("b.yaml", ""), ("c.json", "\n")]).is_ok());
    assert!(refused(&[("b.yaml", "")]).contains("the input is empty"));
    assert!(refused(&[("a.yaml", LISTS), ("-", "")]).contains("the input is empty"));
}

#[test]
fn skipped_files_are_named_if_the_plan_deletes() {
    let folder = tempfile::tempdir().unwrap();
    let files = [
        ("a.yaml", LISTS),
        ("b.yaml", ""),
        ("c.yaml", "# no"),
        ("d.yaml.txt", SINGLE),
        ("e.pem", ""),
    ];
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let declaration = Declaration::read(&[folder.path().to_owned()]).unwrap();
    let mut plan = Plan::default();
    assert_eq!(declaration.skipped_warning(&plan), None);
    let resource = ResourceRef { kind: Kind::Pool, name: "api".to_owned() };
    plan.items.push(PlanItem { action: PlanAction::Delete, resource, fields: Vec::new() });
    plan.warn(declaration.skipped_warning(&plan));
    let named = files.map(|(name, _)| plan.warnings[0].contains(name));
    assert_eq!(named, [false, true, true, true, false], "{:?}", plan.warnings);
}

#[test]
fn the_line_ends_of_a_pem_file_do_not_matter() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.yaml");
    std::fs::write(&path, "kind: certificate\nname: c\nspec: {chain_pem: !file c.pem}\n").unwrap();
    let [unix, windows] = ["\n", "\r\n"].map(|end| {
        let lines = ["-----BEGIN CERTIFICATE-----", "AA==", "-----END CERTIFICATE-----", ""];
        std::fs::write(folder.path().join("c.pem"), lines.join(end)).unwrap();
        Declaration::read(std::slice::from_ref(&path)).unwrap().lists
    });
    assert_eq!(unix, windows);
}
