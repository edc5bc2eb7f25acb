//! Compares rule IDs, scores and verdicts with libmodsecurity, on requests generated from the rules.
//!
//! `WAF_RULES` names another CRS directory, `WAF_SEED` another seed, and `WAF_SAMPLES` the samples per target.

use std::collections::BTreeSet;
use std::env;
use std::sync::Arc;

use ballast_test_support::{crs, unpacked};
use ballast_waf::samples::{self, Sample};
use ballast_waf::{Settings, Tuning};

use crate::libmodsecurity::{Outcome, Peer, SCORE_RULE};

const SETUP: &str = r#"
SecRuleEngine On
SecRequestBodyAccess On
SecResponseBodyAccess On
SecRule REQUEST_HEADERS:Content-Type "^text/xml" "id:1,phase:1,pass,nolog,ctl:requestBodyProcessor=XML"
SecRule REQUEST_HEADERS:Content-Type "^application/json" "id:2,phase:1,pass,nolog,ctl:requestBodyProcessor=JSON"
SecRule REQBODY_ERROR "!@eq 0" "id:200002,phase:2,log,deny,status:400"
SecAction "id:3,phase:1,pass,nolog,setvar:tx.reporting_level=0,setvar:tx.executing_paranoia_level=4,setvar:tx.detection_paranoia_level=4,setvar:tx.crs_validate_utf8_encoding=1,setvar:tx.max_num_args=20,setvar:tx.arg_name_length=100,setvar:tx.arg_length=400,setvar:tx.total_arg_length=600,setvar:tx.max_file_size=900,setvar:tx.combined_file_sizes=900"
"#;

/// libmodsecurity does not report these summaries, because they have `noauditlog`.
const UNREPORTED: [u32; 5] = [980_120, 980_130, 980_140, 980_150, 980_170];

fn setup(is_crs_4: bool) -> String {
    let inbound = if is_crs_4 { "inbound_anomaly" } else { "anomaly" };
    let scores = [inbound, "outbound_anomaly"]
        .map(|it| [1, 2, 3, 4].map(|level| format!("%{{tx.{it}_score_pl{level}}}")));
    format!(
        "{SETUP}SecAction \"id:{SCORE_RULE},phase:5,pass,log,msg:'{}'\"\n",
        scores.as_flattened().join(" ")
    )
}

/// Requests for the rules that test sizes, counts and lists in variables, and so have no pattern to generate from.
fn structural() -> Vec<Sample> {
    let part = |head: &str, content: &str| {
        let body =
            format!("--b\r\nContent-Disposition: form-data; {head}\r\n\r\n{content}\r\n--b--\r\n");
        Sample::post("multipart/form-data; boundary=b", body)
    };
    let get = || Sample::get("/index");
    vec![
        Sample::get(&format!("/?{}", ["a=1"; 21].join("&"))),
        Sample::get(&format!("/?{}={}", "a".repeat(101), "b".repeat(601))),
        Sample::get("/site.bak"),
        Sample::get("/?a=1%3D1"),
        part("name=\"a\"; filename=\"a.txt\"", &"a".repeat(901)),
        part("name=\"_charset_\"", "utf-7"),
        get().with_header("Proxy", "a").with_header("Accept-Charset", "a"),
        get().with_header("Range", "bytes=9-1").with_header("Accept-Encoding", &"gzip,".repeat(30)),
        Sample::post("text/plain", "a").with_header("Transfer-Encoding", "chunked"),
        Sample::post("application/json", "{\"a\":"),
        Sample::post("application/json", r#"[{"a":[1.50,null,true,["<script>"]]},"\ud83d\ude00"]"#),
        Sample::post("text/xml", "<a><b></a>"),
    ]
}

fn inspect(sample: &Sample, tuning: &Arc<Tuning>) -> Outcome {
    let transaction = sample.inspect(tuning);
    let (scores, others): (Vec<_>, Vec<_>) =
        transaction.matches().iter().partition(|it| it.rule == SCORE_RULE);
    Outcome {
        rules: others.iter().map(|it| it.rule).filter(|id| !UNREPORTED.contains(id)).collect(),
        scores: scores.first().map(|it| it.message.clone()).unwrap_or_default(),
        status: transaction.verdict().and_then(|it| it.status),
    }
}

fn report(sample: &Sample, ours: &Outcome, theirs: &Outcome) {
    let only = |a: &Outcome, b: &Outcome| {
        format!("{:?} ({}) {:?}", &a.rules - &b.rules, a.scores, a.status)
    };
    let ordinary = Sample::get("/").headers;
    let headers =
        sample.headers.iter().filter(|it| !ordinary.contains(it) && it.0 != "Content-Length");
    let headers: String =
        headers.map(|it| format!("{}: {} | ", it.0, it.1.escape_ascii())).collect();
    let (body, response) = (sample.body.escape_ascii(), sample.response.escape_ascii());
    println!(
        "ours {}, theirs {}: {} | {headers}{body} | {response}",
        only(ours, theirs),
        only(theirs, ours),
        sample.target
    );
}

#[test]
fn rule_ids_scores_and_verdicts_agree_with_libmodsecurity() {
    let number = |name, default| env::var(name).map_or(default, |it| it.parse().unwrap());
    // Debian 12's libmodsecurity 3.0.9 has several bypasses, so the test restarts itself with Debian 13's libraries.
    if env::var_os("WAF_PEER_LOADED").is_none() {
        let mut again = unpacked::trixie(env::current_exe().unwrap()).unwrap();
        return assert!(
            again
                .args(["differential::", "--nocapture"])
                .env("WAF_PEER_LOADED", "1")
                .status()
                .unwrap()
                .success()
        );
    }
    let setup = setup(crs::files().unwrap().values().any(|text| text.contains("\"OWASP_CRS/4.")));
    // libmodsecurity 3 compiles patterns in multiline mode, contrary to the reference manual.
    let mut files = crs::files().unwrap();
    files.values_mut().for_each(|text| *text = text.replace("@rx ", "@rx (?m)"));
    let files = files.iter().map(|(path, text)| (&path[..], &text[..]));
    let set = ballast_waf::RuleSet::compile(files.chain([("modsecurity.conf", &setup[..])]));
    let set = Arc::new(set.unwrap());
    let peer =
        Peer::new(&format!("{setup}Include /{}\n", set.load_order()[1..].join("\nInclude /")));
    let tuning = Arc::new(Tuning::new(Arc::clone(&set), &Settings::default()));
    let mut all = samples::generate(&set, number("WAF_SEED", 1) as u64, number("WAF_SAMPLES", 10));
    all.extend(structural());
    let mut untriggered = BTreeSet::from_iter(samples::detection_rules(&set));
    let (rule_count, mut different_count) = (untriggered.len(), 0);
    for sample in &all {
        let (ours, theirs) = (inspect(sample, &tuning), peer.inspect(sample));
        untriggered.retain(|id| !ours.rules.contains(id) || !theirs.rules.contains(id));
        if ours != theirs {
            different_count += 1;
            report(sample, &ours, &theirs);
        }
    }
    println!("{different_count} of {} requests differ", all.len());
    println!(
        "{} of {rule_count} detection rules were not triggered: {untriggered:?}",
        untriggered.len()
    );
    assert!(different_count * 1000 <= all.len(), "less than 99.9% agree");
    assert!(untriggered.len() * 20 <= rule_count, "less than 95% of the rules were triggered");
}
