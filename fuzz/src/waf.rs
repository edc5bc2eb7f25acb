//! The WAF's rule parser and body parsers.

use std::sync::{Arc, LazyLock};

use ballast_waf::samples::Sample;
use ballast_waf::{RuleSet, Settings, Tuning};

/// A rule file either runs, or is refused with one of its lines.
pub fn rules(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    match RuleSet::compile([("a.conf", &*text), ("a.data", "one\ntwo")]) {
        Ok(set) => {
            let settings = Settings { is_detection_only: true, ..Settings::default() };
            let sample = Sample::post("application/x-www-form-urlencoded", data);
            let result = sample.inspect(&Arc::new(Tuning::new(set.into(), &settings)));
            assert!(!result.verdict().is_some_and(|verdict| verdict.is_enforced));
        }
        Err(error) => assert!((1..=text.lines().count()).contains(&(error.line as usize))),
    }
}

/// Every parser and decoder accepts any bytes, and all JSON that `serde_json` accepts is read without an error.
pub fn body(data: &[u8]) {
    static RULES: LazyLock<Arc<Tuning>> = LazyLock::new(|| {
        let text = "SecRule ARGS|ARGS_NAMES|XML|FILES @detectXSS id:1,multiMatch,t:utf8toUnicode,t:urlDecodeUni,\
            t:htmlEntityDecode,t:jsDecode,t:cssDecode\n\
            SecRule ARGS @detectSQLi id:2,multiMatch,t:escapeSeqDecode,t:sqlHexDecode,t:replaceComments,\
            t:normalizePathWin,t:cmdLine,t:base64Decode";
        let set = RuleSet::compile([("a.conf", text)]).expect("the rules are valid");
        Arc::new(Tuning::new(
            set.into(),
            &Settings { is_detection_only: true, ..Settings::default() },
        ))
    });
    let is_refused =
        |content_type| Sample::post(content_type, data).inspect(&RULES).verdict().is_some();
    let types = [
        "application/json",
        "application/x-www-form-urlencoded",
        "text/xml",
        "multipart/form-data; boundary=b",
    ];
    let [json, form, ..] = types.map(is_refused);
    // Larger inputs can exceed the limits.
    if data.len() <= 512 {
        assert!(!form && (!json || serde_json::from_slice::<serde_json::Value>(data).is_err()));
    }
}
