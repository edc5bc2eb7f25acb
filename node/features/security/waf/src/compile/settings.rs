//! The directives of `modsecurity.conf` that configure the engine. Most are replaced by the filter's settings.

use super::files::{self, Files};
use super::lexer::Directive;
use crate::rule_set::RuleSet;
use crate::transform::UnicodeMap;

/// Prefixes of directives that are accepted with a notice, and the reason in that notice.
const REPLACED: [(&[&str], &str); 7] = [
    (&["secruleengine"], "the filter's `mode` decides"),
    (
        &["secrequestbodyjsondepthlimit", "secargumentslimit", "secuploadfilelimit"],
        "the limit is fixed",
    ),
    (
        &["secrequestbody"],
        "the filter's `body_max_bytes`, `upload_max_bytes` and `on_large_body` decide",
    ),
    (&["secresponsebody"], "the filter's `response_max_bytes` decides"),
    (
        &["secaudit", "secdebuglog", "secstatusengine"],
        "matches go to the WAF events and the access log",
    ),
    (&["secpcrematchlimit"], "matching time is linear in the input"),
    (
        &["sectmp", "secdatadir", "secupload", "seccollectiontimeout"],
        "nothing is stored between requests",
    ),
];

pub(super) fn apply(
    directive: &Directive,
    files: &Files<'_>,
    set: &mut RuleSet,
) -> Result<(), String> {
    let Directive { name, spelling, .. } = directive;
    let arguments: Vec<_> = directive.arguments.iter().map(String::as_str).collect();
    match (name.as_str(), &arguments[..]) {
        ("secargumentseparator", ["&"])
        | ("seccookieformat", ["0"])
        | ("secxmlexternalentity", ["Off" | "off"]) => {}
        ("secargumentseparator" | "seccookieformat" | "secxmlexternalentity", _) => {
            return Err(format!("only the default value of {spelling} is supported"));
        }
        ("secunicodemapfile", [path, code_page]) => {
            let (_, text) = files::data(files, &directive.file, path)?;
            set.unicode_map = unicode_map(text, code_page)
                .ok_or(format!("`{path}` has no valid code page {code_page}"))?;
        }
        _ if name.starts_with('<') => {
            return Err(format!(
                "Apache sections such as `{spelling}` are not supported; match the path in a rule"
            ));
        }
        _ => {
            let found = REPLACED.iter().find(|(all, _)| all.iter().any(|it| name.starts_with(it)));
            let (_, reason) = found.ok_or(format!("unsupported directive `{spelling}`"))?;
            set.notices.push(directive.diagnostic(format!("{spelling} has no effect: {reason}")));
        }
    }
    Ok(())
}

fn unicode_map(text: &str, code_page: &str) -> Option<UnicodeMap> {
    let mut lines = text.lines().skip_while(|it| it.split_whitespace().next() != Some(code_page));
    let pair = |word: &str| {
        let (code, byte) = word.split_once(':')?;
        u32::from_str_radix(code, 16).ok().zip(u8::from_str_radix(byte, 16).ok())
    };
    lines.nth(1)?.split_whitespace().map(pair).collect()
}
