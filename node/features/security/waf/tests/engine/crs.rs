//! The settings that tune CRS.

use std::sync::Arc;

use ballast_waf::samples::Sample;
use ballast_waf::{Settings, Tuning};

use crate::{crs_with, with_argument};

#[test]
fn settings_override_the_setup_file_and_the_shadow_level_never_blocks() {
    let set = crs_with("SecAction id:1,phase:1,nolog,setvar:tx.paranoia_level=4,setvar:tx.blocking_paranoia_level=4").unwrap();
    let level = |blocking, shadow| Settings {
        paranoia_level: blocking,
        shadow_paranoia_level: shadow,
        ..Settings::default()
    };
    let (text, put) =
        (with_argument("it's (almost) fine!"), Sample { method: "PUT".into(), ..Sample::get("/") });
    for (settings, sample, is_blocked, is_scored) in [
        (level(None, None), &text, true, true),
        (level(Some(1), None), &text, false, false),
        (level(Some(1), Some(4)), &text, false, true),
        (Settings { threshold: Some(1_000), ..Settings::default() }, &text, false, true),
        (Settings { is_detection_only: true, ..Settings::default() }, &text, false, true),
        (level(None, None), &put, true, true),
        (
            Settings { allowed_methods: vec!["PUT".into()], ..Settings::default() },
            &put,
            false,
            false,
        ),
    ] {
        let result = sample.inspect(&Arc::new(Tuning::new(Arc::clone(&set), &settings)));
        let found = (result.verdict().is_some_and(|it| it.is_enforced), result.scores().shadow > 0);
        assert_eq!(found, (is_blocked, is_scored), "{settings:?}");
    }
}

#[test]
fn enabling_a_crs_3_feature_that_needs_outside_data_refuses_the_rule_set() {
    for (setting, reason) in [
        ("high_risk_country_codes=XX", "@geoLookup"),
        ("block_spammer_ip=1", "REQUEST-910"),
        ("dos_counter_threshold=100", "REQUEST-912"),
        ("do_reput_block=1", "`IP` collection"),
    ] {
        let error = crs_with(&format!("SecAction id:1,phase:1,setvar:tx.{setting}")).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn a_missing_or_outdated_setup_file_is_refused() {
    let mut files = ballast_test_support::crs::files().unwrap();
    files.retain(|path, _| !path.contains("crs-setup"));
    for (setup, expected) in [
        ("", "add crs-setup.conf"),
        (
            "SecAction id:900990,phase:1,setvar:tx.crs_setup_version=229",
            "setup.conf:1: this setup file is not for CRS",
        ),
    ] {
        let files = files.iter().map(|(path, text)| (&path[..], &text[..]));
        let error =
            ballast_waf::RuleSet::compile(files.chain([("crs-setup.conf", setup)])).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn a_release_without_its_blocking_rule_is_refused() {
    let files = ballast_test_support::crs::files().unwrap();
    // CRS 3 also needs a marker from that file.
    let marker = "SecMarker BEGIN-REQUEST-BLOCKING-EVAL";
    let files = files
        .iter()
        .map(|(path, text)| (&path[..], if path.contains("REQUEST-949") { marker } else { text }));
    let error = ballast_waf::RuleSet::compile(files).unwrap_err();
    assert!(error.to_string().contains("would never block"), "{error}");
}

#[test]
fn an_empty_exponent_does_not_hide_sql_injection() {
    let set =
        ballast_waf::RuleSet::compile([("a.conf", "SecRule ARGS @detectSQLi id:1,deny")]).unwrap();
    let tuning = Arc::new(Tuning::new(Arc::new(set), &Settings::default()));
    for (text, is_blocked) in [
        ("1 union 1.e(select a from b)", true),
        ("1e or 1=1", true),
        ("le 2e arrondissement", false),
    ] {
        assert_eq!(with_argument(text).inspect(&tuning).verdict().is_some(), is_blocked, "{text}");
    }
}

#[test]
fn rules_can_change_a_setting_for_a_request() {
    let rules = r#"
        SecAction "id:1,phase:1,nolog,setvar:tx.allowed_methods=TRACE"
        SecRule REQUEST_FILENAME "@beginsWith /dav/" "id:2,phase:1,nolog,setvar:'tx.allowed_methods=%{tx.allowed_methods} PROPFIND'"
        SecRule REQUEST_FILENAME "!@beginsWith /strict/" "id:3,phase:1,nolog,skipAfter:END"
        SecAction "id:4,phase:1,nolog,setvar:tx.paranoia_level=4,setvar:tx.blocking_paranoia_level=4"
        SecMarker END
    "#;
    let allowed_methods = vec!["GET".into(), "PUT".into()];
    let settings = Settings { allowed_methods, paranoia_level: Some(1), ..Settings::default() };
    let tuning = Arc::new(Tuning::new(crs_with(rules).unwrap(), &settings));
    for (method, target, status) in [
        ("PROPFIND", "/dav/files", None),
        ("PUT", "/dav/files", None),
        ("PROPFIND", "/files", Some(403)),
        ("TRACE", "/files", Some(403)),
        ("GET", "/?a=it%27s%20%28almost%29%20fine%21", None),
        ("GET", "/strict/?a=it%27s%20%28almost%29%20fine%21", Some(403)),
        ("GET", "/strict/", None),
    ] {
        let result = Sample { method: method.into(), ..Sample::get(target) }.inspect(&tuning);
        assert_eq!(result.verdict().and_then(|it| it.status), status, "{method} {target}");
    }
    assert_eq!(tuning.replaced_rules().map(|(id, _)| id).collect::<Vec<_>>(), [1]);
}
