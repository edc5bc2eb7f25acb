//! Every note has a Chinese translation.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::Language;

fn collect_templates(directory: &Path, templates: &mut BTreeSet<String>) {
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            if !path.ends_with("tests") {
                collect_templates(&path, templates);
            }
            continue;
        }
        for call in fs::read_to_string(&path).unwrap().split("note!(").skip(1) {
            // These literals are also valid JSON.
            let mut literals = serde_json::Deserializer::from_str(call).into_iter::<String>();
            templates.insert(literals.next().unwrap().unwrap());
        }
    }
}

#[test]
fn each_template_has_a_translation_with_all_arguments() {
    let mut templates = BTreeSet::new();
    collect_templates(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut templates);
    assert!(Language::translated().next().is_some());
    for language in Language::translated() {
        let catalog = language.catalog();
        let translated: BTreeSet<_> = catalog.entries("import").map(|it| it.0.to_owned()).collect();
        let unmatched: Vec<_> = templates.symmetric_difference(&translated).collect();
        assert!(
            unmatched.is_empty(),
            "update the catalog of {} for {unmatched:#?}",
            serde_json::json!(language)
        );
        for (template, translation) in catalog.entries("import") {
            for index in 0..template.matches("{}").count() {
                assert!(translation.contains(&format!("{{{index}}}")), "{translation}");
            }
        }
    }
}

#[test]
fn an_argument_is_not_a_template() {
    let note = crate::note::bad_value("{0}{}");
    let english = note.text(Language::default());
    assert!(english.contains("`{0}{}`"));
    for language in Language::translated() {
        assert!(note.text(language).contains("`{0}{}`"));
        assert_ne!(english, note.text(language));
    }
}
