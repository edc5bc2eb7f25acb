//! `expires`, with a fixed time or one for each media type.

use serde_json::json;

use super::location::Pass;
use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{Converted, Note, bad_value};
use crate::policy::{Cond, Rules};
use crate::units::duration_ms;

const MAX_S: u64 = 315_360_000;

/// `None` stands for `off`.
fn seconds(text: &str) -> Converted<Option<u64>> {
    Ok(Some(match text {
        "off" => return Ok(None),
        "max" => MAX_S,
        _ if text == "epoch" || text.starts_with('-') => 0,
        _ if text.contains('$') || text.starts_with('@') || text == "modified" => {
            return Err(not_fixed());
        }
        _ => (duration_ms(text.trim_start_matches('+'), 1_000)? / 1_000).min(MAX_S),
    }))
}

fn not_fixed() -> Note {
    note!(
        "Only a fixed time is converted. Write a rule with `expires_s` and `content_types` for each case (docs/rewriting.md)."
    )
}

fn with_effects(why: Note) -> Note {
    why.affects("response-header:expires").affects("response-header:cache-control")
}

/// The `map` on the response's media type that a directive refers to.
fn type_map<'a>(pass: &Pass<'_, 'a>, line: &Directive) -> Option<&'a Directive> {
    let map = pass.config.maps.get(&line.arg(0).strip_prefix('$')?.to_ascii_lowercase())?;
    (map.arg(0) == "$sent_http_content_type").then_some(map)
}

/// The `expires_s` that applies to all responses.
pub(super) fn fixed(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Option<u64> {
    let line = pass.scope.peek("expires").filter(|it| type_map(pass, it).is_none())?;
    let time = seconds(line.arg(0))
        .and_then(|it| if line.args().len() == 1 { Ok(it) } else { Err(bad_value(line.arg(0))) });
    cx.settle(line.id, time.map_err(with_effects))?
}

/// The media range of a key such as `text/css`, `~image/` or `~*^text/html`.
fn media_range(key: &str) -> Converted<String> {
    let text =
        key.trim_start_matches(['~', '*', '^']).trim_end_matches(['$', '*', '.']).replace('\\', "");
    let is_plain = text.contains('/')
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"/+.-".contains(&b));
    let range = if text.ends_with('/') { format!("{text}*") } else { text };
    is_plain.then_some(range).ok_or_else(not_fixed)
}

/// Adds the rules for a time that depends on the media type.
pub(super) fn by_content_type(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) {
    let Some((line, map)) =
        pass.scope.peek("expires").and_then(|it| Some((it, type_map(pass, it)?)))
    else {
        return;
    };
    cx.converted(line.id);
    cx.mark_all(map, Outcome::Converted, None);
    let mut entries: Vec<_> = map
        .children()
        .iter()
        .filter(|it| !is_in("volatile hostnames", it.name()) && !it.name().is_empty())
        .collect();
    // nginx tries strings, then regular expressions, and then the default.
    entries.sort_by_key(|it| (it.name() == "default", it.name().starts_with('~')));
    let mut cases = Vec::new();
    for entry in entries.into_iter().take(128) {
        let range =
            if entry.name() == "default" { Ok(None) } else { media_range(entry.name()).map(Some) };
        let case = range.and_then(|range| Ok((seconds(entry.arg(0))?, range)));
        // A response must not get the default time in place of its own.
        let Some(case) = cx.settle(entry.id, case.map_err(with_effects)) else { break };
        cases.push(case);
    }
    let (step, mut earlier) = (pass.step.part(line.id, "expires", &Cond::TRUE), Vec::new());
    for run in cases.chunk_by(|a, b| a.0 == b.0 && b.1.is_some()) {
        let types: Vec<_> = run.iter().filter_map(|it| it.1.clone()).collect();
        if let Some(seconds) = run[0].0 {
            let mut edits = json!({ "expires_s": seconds });
            crate::address::merge(
                &mut edits,
                json!({ "content_types": (!types.is_empty()).then_some(&types), "except_content_types": (!earlier.is_empty()).then_some(&earlier) }),
            );
            rules.push(cx, &step, json!({ "response_headers": edits }));
        }
        earlier.extend(types);
    }
}
