use super::*;

fn scope(selectors: &[&str]) -> Scope {
    selectors.iter().map(|text| text.parse().unwrap()).collect()
}

fn labels(key: &str, value: &str) -> Labels {
    Labels::from([(key.to_owned(), value.to_owned())])
}

#[test]
fn any_label_grants_ownership_and_shared_resources_are_read_only() {
    let scope = scope(&["team=web", "team=api"]);
    assert!(scope.owns(&labels("team", "web")) && scope.owns(&labels("team", "api")));
    for others in [labels("team", "db"), labels("web", "team"), Labels::new()] {
        assert!(!scope.owns(&others) && !scope.sees(&others), "{others:?}");
    }
    let shared = labels("shared", "true");
    assert!(scope.sees(&shared) && !scope.owns(&shared));
    assert!(Scope::default().owns(&Labels::new()));
}

#[test]
fn limited_scope_includes_narrower_scopes_but_not_the_unlimited_one() {
    let (both, one, none) = (scope(&["a=1", "b=2"]), scope(&["a=1"]), Scope::default());
    assert!(both.includes(&one) && none.includes(&both) && none.includes(&none));
    assert!(!one.includes(&both) && !one.includes(&none));
}

#[test]
fn invalid_selectors_are_rejected() {
    for text in ["", "team", "=web"] {
        assert!(text.parse::<LabelSelector>().is_err(), "{text:?}");
    }
    let read: Scope = serde_json::from_str(r#"["team=web"]"#).unwrap();
    assert_eq!(read, scope(&["team=web"]));
    let mut errors = FieldErrors::default();
    read.validate(true, &mut errors);
    scope(&["shared=true"]).validate(false, &mut errors);
    assert_eq!(errors.into_vec().len(), 2);
}
