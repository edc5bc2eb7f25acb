use std::collections::BTreeSet;

use super::*;
use crate::i18n::tests::each_catalog;

const NOTES: &str = include_str!("../../assets/fields.txt");

/// The form definitions that the console uses.
pub(crate) fn forms() -> Forms {
    let openapi = include_str!("../../../api/server/openapi.json");
    Forms::read(&serde_json::from_str(openapi).unwrap(), NOTES)
}

fn field<'a>(fields: &'a [Field], name: &str) -> &'a Field {
    fields.iter().find(|field| field.name == name).unwrap_or_else(|| panic!("no {name}"))
}

/// Calls `visit` with every field and every enum value, and the type that it belongs to.
fn walk(forms: &Forms, visit: &mut impl FnMut(&str, Option<&Field>, Option<&Word>)) {
    fn of_fields(
        owner: &str,
        fields: &[Field],
        visit: &mut impl FnMut(&str, Option<&Field>, Option<&Word>),
    ) {
        for field in fields {
            visit(owner, Some(field), None);
            of_shape(owner, &field.shape, visit);
        }
    }
    fn of_shape(
        owner: &str,
        shape: &Shape,
        visit: &mut impl FnMut(&str, Option<&Field>, Option<&Word>),
    ) {
        match shape {
            Shape::Choice(words) => words.iter().for_each(|word| visit(owner, None, Some(word))),
            Shape::List(inner) => of_shape(owner, inner, visit),
            Shape::Object(fields) => of_fields(owner, fields, visit),
            Shape::Variants(variants) => {
                for variant in variants {
                    visit(owner, None, Some(&variant.word));
                    match &variant.form {
                        Form::Tagged(fields) => of_fields(owner, fields, visit),
                        Form::Word => {}
                        Form::Wrapped(field) => {
                            of_fields(owner, std::slice::from_ref(&**field), visit);
                        }
                    }
                }
            }
            _ => {}
        }
    }
    for (name, shape) in &forms.types {
        of_shape(name, shape, visit);
    }
}

/// Whether a text contains words, rather than only names that are the same in every language.
fn is_translatable(text: &str) -> bool {
    text.split(|c: char| !c.is_ascii_lowercase()).any(|run| run.len() > 2)
}

/// A new model field appears in forms automatically. This test ensures that it is also translated.
#[test]
fn every_field_and_enum_value_is_translated() {
    let is_missing = |it: &Localized| is_translatable(&it.english) && it.chosen() == it.english;
    for (tag, _) in each_catalog() {
        let mut missing = BTreeSet::new();
        walk(&forms(), &mut |owner, field, word| {
            if let Some(Field { name, help, .. }) = field
                && is_missing(help)
            {
                missing.insert(format!("{owner}.{name} | … | …"));
            }
            if let Some(Word { value, label }) = word
                && is_missing(label)
                && !value.starts_with("secp")
            {
                missing.insert(format!("{owner}={value} | …"));
            }
        });
        assert!(missing.is_empty(), "add to [fields] in locales/{tag}.txt:\n{missing:#?}");
    }
}

/// Forms show labels, so a hint that names another field as the API does cannot be followed.
#[test]
fn hints_do_not_use_the_names_of_the_api() {
    let mut names = BTreeSet::new();
    let mut hints = Vec::new();
    walk(&forms(), &mut |owner, field, word| {
        names.extend(field.map(|it| it.name.clone()).or(word.map(|it| it.value.clone())));
        hints.extend(field.map(|it| (format!("{owner}.{}", it.name), it.help.english.clone())));
    });
    names.retain(|name| name.contains('_'));
    hints.retain(|(_, hint)| hint.split(['`', '.']).any(|part| names.contains(part)));
    assert!(hints.is_empty(), "add a hint to assets/fields.txt for:\n{hints:#?}");
}

#[test]
fn fields_txt_and_the_catalogs_have_no_unused_lines() {
    let mut known = BTreeSet::new();
    walk(&forms(), &mut |owner, field, word| {
        if let Some(field) = field {
            known.extend([owner.to_owned(), field.name.clone(), format!("{owner}.{}", field.name)]);
        }
        known.extend(word.map(|word| format!("{owner}={}", word.value)));
    });
    let lines = NOTES.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    for line in lines {
        let key = match line.split_once('|') {
            Some((key, _)) => key.trim(),
            None => line.split([' ', ':']).nth(1).unwrap_or_default(),
        };
        assert!(known.contains(key), "{line}");
    }
    for (tag, catalog) in each_catalog() {
        for (key, texts) in catalog.entries("fields") {
            assert!(known.contains(key) && texts.split('|').count() <= 2, "{tag}: {key}");
        }
    }
}

#[test]
fn fields_match_the_openapi_schema() {
    let forms = forms();
    let pool = forms.spec(Kind::Pool);
    let front: Vec<_> = pool.iter().filter(|it| it.is_primary).map(|it| it.name.as_str()).collect();
    assert_eq!(front[..3], ["members", "dns_members", "monitors"]);
    assert_eq!(field(pool, "monitors").refers, Some(Kind::Monitor));
    let Shape::Choice(algorithms) = forms.resolve(&field(pool, "algorithm").shape) else {
        panic!("an algorithm is a word");
    };
    assert!(algorithms.iter().any(|word| word.value == "round_robin"));
    let timeout = field(pool, "connect_timeout_ms");
    assert_eq!((&timeout.shape, timeout.unit.chosen()), (&Shape::Number { is_whole: true }, "ms"));
    assert!(!timeout.is_primary && !timeout.is_nullable);
    assert!(field(pool, "tls").is_nullable);

    let server = forms.spec(Kind::VirtualServer);
    let certificates = field(server, "certificates");
    assert!(certificates.applies(&json!({ "protocol": "https" })));
    assert!(!certificates.applies(&json!({ "protocol": "http" })));
    assert!(field(server, "pool").is_required);
    let chain = field(forms.spec(Kind::Certificate), "chain_pem");
    assert!(chain.applies(&json!({ "acme": null })));
    assert!(!chain.applies(&json!({ "acme": { "account": "ca" } })));
    assert_eq!(field(forms.fields(ENVELOPE), "labels").shape, Shape::Named("BTreeMap".to_owned()));
    assert_eq!(forms.resolve(&Shape::Named("BTreeMap".to_owned())), &Shape::Map);
    for kind in Kind::ALL {
        assert!(!forms.spec(*kind).is_empty(), "{kind:?}");
    }
}

#[test]
fn initial_value_of_a_variant_matches_exactly_one_variant() {
    let forms = forms();
    for name in ["Action", "Condition", "KeyPart", "Persistence", "QueryRewrite"] {
        let Shape::Variants(variants) = forms.resolve(&Shape::Named(name.to_owned())).clone()
        else {
            panic!("{name} has forms");
        };
        for variant in &variants {
            let value = forms.begin(variant);
            let fitting = variants.iter().filter(|it| it.is_of(&value));
            assert_eq!(fitting.count(), 1, "{name} {value}");
        }
    }
}

#[test]
fn api_names_become_readable_labels() {
    assert_eq!(notes::readable("http2_limits"), "HTTP/2 limits");
    assert_eq!(notes::readable("round_robin"), "Round robin");
}

#[test]
fn pointers_map_to_field_labels() {
    let forms = forms();
    let name = |kind, pointer: &str| forms.name_of(kind, pointer);
    assert_eq!(name(Kind::Pool, "/spec/members/1/port").as_deref(), Some("Members 2, Port"));
    assert_eq!(name(Kind::Pool, "/labels/team").as_deref(), Some("Labels"));
    let rule = name(Kind::Policy, "/spec/rules/0/action/redirect/host");
    assert!(rule.as_deref().is_some_and(|rule| rule.ends_with("Host")), "{rule:?}");
    for pointer in ["", "/spec", "/spec/members/x/port", "/spec/nothing", "/nothing"] {
        assert_eq!(name(Kind::Pool, pointer), None, "{pointer}");
    }
}
