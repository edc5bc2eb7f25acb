use std::fs;

use serde_json::json;

use super::*;

fn filled(directory: &Path, mut value: Value) -> Result<Value, String> {
    let variable = |name: &str| match name {
        "HOST" => Some("shop.example".to_owned()),
        "PORT" => Some("8080\n".to_owned()),
        "ZIP" => Some("0123-secret".to_owned()),
        "NOTHING" => Some(String::new()),
        _ => None,
    };
    let resolver = Resolver { variable: &variable, directory };
    let mut all = References::default();
    let places = crate::declaration::places::of_json(&format!("\n\n\n\n\n\n{value}"));
    resolver.resolve(&mut value, &places, &mut String::new(), &mut all);
    all.missing
        .first()
        .map_or(Ok(value), |missing| Err(format!("{}: {}", missing.line, missing.why)))
}

#[test]
fn only_marked_references_are_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let untouched = json!({
        "labels": { "env": "prod", "file": "a" }, "to": "https://${host}/$$", "two": { "$env": "HOST", "b": 1 }
    });
    assert_eq!(filled(directory.path(), untouched.clone()), Ok(untouched));
    for (asked, value) in [
        (json!({ "$env": "HOST" }), json!("shop.example")),
        (json!({ "$env": "PORT" }), json!("8080")),
        (json!({ "$env-value": "PORT" }), json!(8080)),
        (
            json!({ "$env": "https://${HOST}:${NONE:-443}/$$1${NOTHING:-}" }),
            json!("https://shop.example:443/$1"),
        ),
    ] {
        assert_eq!(filled(directory.path(), json!([{ "a": asked }])), Ok(json!([{ "a": value }])));
    }
}

#[test]
fn file_references_are_relative_to_the_configuration_file() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("password"), "\u{feff}s3cret\r\n").unwrap();
    fs::write(directory.path().join("key.pem"), "a\nb\n").unwrap();
    fs::write(directory.path().join("empty"), "\n").unwrap();
    let of = |path: &str| filled(directory.path(), json!({ "$file": path }));
    assert_eq!(of("password"), Ok(json!("s3cret")));
    assert_eq!(of("key.pem"), Ok(json!("a\nb\n")));
    assert!(of("empty").unwrap_err().contains("is empty"));
    assert!(of("none").unwrap_err().starts_with("7: cannot read "));
}

#[test]
fn unset_or_invalid_variable_is_an_error_with_its_line() {
    let none = Path::new("");
    for (text, why) in [
        ("NONE", "7: the variable NONE is not set"),
        ("NOTHING", "the variable NOTHING is not set"),
        ("a ${NONE}", "the variable NONE is not set"),
        ("a $HOST", "write ${NAME} for a variable"),
        ("${a-b}", "\"a-b\" is not a valid variable name"),
        ("a b", "\"a b\" is not a valid variable name"),
    ] {
        let said = filled(none, json!({ "$env": text })).unwrap_err();
        assert!(said.contains(why), "{text}: {said}");
    }
}

#[test]
fn data_that_looks_like_a_reference_stays_data_in_every_output() {
    let data =
        json!({ "a": { "$env": "HOST" }, "b": [{ "$file": "key" }, { "$env-value": "HOST" }] });
    let texts = [
        ("site.json", json::references::escape(format!("{data:#}"))),
        ("site.yaml", ballast_model::yaml::write(&data)),
    ];
    for (name, text) in texts {
        let source = crate::declaration::Source { path: name.into(), bytes: text.into() };
        let mut document = crate::declaration::documents(&source).unwrap().remove(0);
        let resolver = Resolver { variable: &|_| Some("secret".into()), directory: Path::new("") };
        resolver.resolve(
            &mut document.value,
            &document.places,
            &mut String::new(),
            &mut References::default(),
        );
        assert_eq!(document.value, data, "{name}");
    }
}
