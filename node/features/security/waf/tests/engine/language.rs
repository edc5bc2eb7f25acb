//! Directives, operators, transformations and actions that CRS does not exercise.

use ballast_waf::RuleSet;
use ballast_waf::samples::Sample;

use crate::{matched_ids, tuned, with_argument};

#[test]
fn unsupported_input_is_refused_with_its_line() {
    for (text, reason) in [
        ("SecRuleScript a.lua", "unsupported directive"),
        ("<Location />", "Apache sections"),
        ("Include other.conf", "no file `other.conf`"),
        ("SecRule ENV a id:1", "unsupported variable"),
        ("SecRule XML:/a/b a id:1", "XPath"),
        ("SecRule ARGS @verifyCC id:1", "unsupported operator"),
        ("SecRule ARGS \"@rbl a.test\" id:1", "@rbl"),
        ("SecRule ARGS \"@pmFromFile /etc/passwd\" id:1", "no file"),
        ("SecRule ARGS a id:1,exec:/bin/sh", "unsupported action"),
        ("SecRule ARGS a id:1,t:parityOdd7bit", "unsupported transformation"),
        ("SecRule ARGS a id:1,chain", "must be followed"),
        ("SecRule ARGS a id:1,skipAfter:END", "SecMarker END"),
        ("SecRule ARGS a id:7", "already used at a.conf:1"),
        ("SecRule ARGS a deny", "no `id`"),
        ("SecRule ARGS \"a id:1", "closing quote"),
        ("SecRule ARGS (a id:1", "missing `)`"),
        ("SecRule ARGS (a{999}){9999} id:1", "too large"),
        ("SecRule ARGS %{ARGS.b} id:1", "macro in a pattern"),
        ("SecRule IP:n \"@gt 5\" id:1,setvar:ip.n=+1", "`IP` collection"),
    ] {
        let error =
            RuleSet::compile([("a.conf", &format!("SecAction \\\r\n id:7\n# note\n{text}")[..])])
                .unwrap_err();
        assert!(error.line == 4 && error.message.contains(reason), "{text}: {error}");
    }
}

#[test]
fn operators_tell_matches_from_near_misses() {
    for (operator, hit, miss) in [
        (r"@rx ^[[]a{,}[\w-.]\<$", "[a{,}-<", "[a-<"),
        (r"@rx (?<!&amp);", "a;", "&amp;"),
        (r"@rx \b(\w+)=(?!\1\b)\w", "a=b", "ab=ab"),
        (r"@rx ^a++[ab]", "aab", "aaa"),
        (r"@rx \Qa.b\E+[[:digit:]]\Z", "a.bb1\n", "axb1"),
        (r"@rx a(?i:b)c", "aBc", "aBC"),
        ("@pm A|42|C other", "xabcx", "ab c"),
        ("@containsWord or", "1 or 2", "fork"),
        ("@ipMatch 10.0.0.0/8, 2001:db8::/32", "2001:db8::1", "11.0.0.1"),
        ("@le -3", "-4x", "x"),
        ("!@within GET POST", "PUT", "GET"),
    ] {
        let tuning = tuned(&format!("SecRule ARGS \"{operator}\" id:1"));
        assert_eq!(
            [hit, miss].map(|it| matched_ids(&tuning, &with_argument(it)).len()),
            [1, 0],
            "{operator}"
        );
    }
}

#[test]
fn transformations_give_their_documented_results() {
    for (names, input, output) in [
        ("base64Decode", "a(b)", "a(b)"),
        ("base64DecodeExt", "Y.W J-j", "abc"),
        ("base64Encode", "ab", "YWI="),
        ("hexDecode,t:uppercase", "6162", "AB"),
        ("md5,t:hexEncode", "a", "0cc175b9c0f1b6a831c399e269772661"),
        ("sqlHexDecode", "0x4142 0x", "AB 0x"),
        ("removeComments", "a/*b*/c--d", "ac"),
        ("replaceNulls,t:trim", "\0a\0b ", "a b"),
        ("normalisePathWin", r"..\a\.\b\..\\c", "../a/c"),
        ("htmlEntityDecode", "&#0000060;&#x000003e&ltx", "<>&ltx"),
    ] {
        let tuning = tuned(&format!("SecRule ARGS \"@streq {output}\" id:1,t:{names}"));
        assert_eq!(matched_ids(&tuning, &with_argument(input)), [1], "{names}");
    }
}

#[test]
fn exclusions_and_flow_actions_select_the_rules_that_run() {
    let rules = "SecRule ARGS x id:10,tag:first\nSecRule ARGS_GET x id:11,msg:second\n";
    for (before, ids) in [
        ("SecRuleRemoveById 5 9-10", &[11][..]),
        ("SecRuleRemoveByMsg second", &[10]),
        ("SecRuleUpdateTargetByTag first \"!ARGS:/^(a|b)$/\"", &[11]),
        ("SecRuleUpdateActionById 10 deny", &[10]),
        ("SecDefaultAction phase:2,deny", &[10]),
        ("SecAction id:1,nolog,ctl:ruleRemoveTargetById=11;ARGS:A", &[10]),
        ("SecAction id:1,nolog,ctl:ruleRemoveByTag=first", &[11]),
        ("SecAction id:1,nolog,skip:1", &[11]),
        ("SecAction id:1,nolog,phase:1,allow:phase", &[10, 11]),
        ("SecAction id:1,nolog,phase:1,allow", &[]),
        ("SecAction id:1,nolog,ctl:ruleEngine=Off", &[]),
        ("SecAction id:1,deny,ctl:ruleEngine=DetectionOnly", &[1, 10, 11]),
    ] {
        assert_eq!(
            matched_ids(&tuned(&format!("{before}\n{rules}")), &with_argument("x")),
            ids,
            "{before}"
        );
    }
}

#[test]
fn files_load_in_the_order_of_crs_unless_one_includes_the_others() {
    let order = [
        "crs-setup.conf.example",
        "plugins/z-config.conf",
        "own.conf",
        "plugins/z-before.conf",
        "rules/REQUEST-901.conf",
        "plugins/a-after.conf",
    ];
    assert_eq!(RuleSet::compile(order.map(|it| (it, ""))).unwrap().load_order(), order);
    let main = "Include /etc/crs/rules/*.conf\nIncludeOptional plugins/*.conf\nSecAuditLog /x";
    let set =
        RuleSet::compile([("main.conf", main), ("rules/z.conf", ""), ("own/a.conf", "")]).unwrap();
    assert_eq!(set.load_order(), ["main.conf", "rules/z.conf", "own/a.conf"]);
    assert!(set.notices()[0].to_string().starts_with("main.conf:3: SecAuditLog has no effect"));
}

#[test]
fn exponential_backtracking_ends_and_counts_as_a_match() {
    let tuning = tuned(r"SecRule ARGS ^(a+)+(?=b) id:1");
    assert_eq!(
        [4, 4_000].map(|it| matched_ids(&tuning, &with_argument(&"a".repeat(it))).len()),
        [0, 1]
    );
}

#[test]
fn credentials_never_appear_in_matches() {
    let targets = "ARGS|ARGS_NAMES|REQUEST_URI|REQUEST_HEADERS|REQUEST_COOKIES|REQUEST_BODY|XML:/*";
    let tuning = tuned(&format!(
        "SecRule {targets} hunter2 id:1,capture,sanitiseArg:iban,msg:%{{TX.0}}%{{MATCHED_VAR}}"
    ));
    for sample in [
        Sample::get("/?user%5BPassword%5D=hunter2&iban=hunter2"),
        Sample::get("/").with_header("Authorization", "hunter2").with_header("Cookie", "a=hunter2"),
        Sample::get("/").with_header("Referer", "/?access_token=hunter2"),
        Sample::post(
            "application/json",
            r#"{"a":{"pw":"hunter2"},"b":"{\"secret\": \"hunter2\"}"}"#,
        ),
        Sample::post("text/xml", "<password>hunter2</password>"),
        Sample::post("application/x-www-form-urlencoded", r#"{"pw":"hunter2=hunter2"}"#),
        Sample::post("application/x-www-form-urlencoded", "<iban>hunter2</iban>"),
    ] {
        let matches = format!("{:?}", sample.inspect(&tuning).matches());
        assert!(matches.contains("rule: 1") && !matches.contains("hunter2"), "{matches}");
    }
}

#[test]
fn anchors_match_only_at_the_ends_of_a_value_unless_the_pattern_asks_for_lines() {
    for (pattern, value, is_blocked) in [
        (r"^\d+$", "1", false),
        (r"^\d+$", "1\nx", true),
        (r"^\d+$", "x\n1", true),
        (r"^\d+$", "1\n", true),
        (r"(?m)^\d+$", "1\nx", false),
    ] {
        let tuning = tuned(&format!("SecRule ARGS:a \"!{pattern}\" id:1,phase:1,deny"));
        let verdict = with_argument(value).inspect(&tuning);
        assert_eq!(verdict.verdict().is_some(), is_blocked, "{pattern} {value:?}");
    }
}
