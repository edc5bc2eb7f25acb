//! ModSecurity's rule files.

use serde_json::{Map, Value, json};

use super::Scope;
use crate::context::Context;
use crate::directive::DEPTH_MAX;
use crate::files::{is_pattern, join, parent, stem};
use crate::note::Converted;

#[derive(Default)]
struct RuleSet {
    files: Map<String, Value>,
    /// The last `SecRuleEngine`.
    engine: String,
}

/// The `waf` filter, or `null` if ModSecurity is off.
pub(super) fn filter(cx: &mut Context<'_>, scope: &Scope<'_>) -> Converted<Value> {
    let Some(switch) = scope.enabled(cx, "modsecurity") else { return Ok(Value::Null) };
    let (mut set, mut name) = (RuleSet::default(), "modsecurity");
    for line in scope.everywhere("modsecurity_rules_file") {
        cx.converted(line.id);
        set.include(cx, line.arg(0), 0)?;
        name = stem(line.arg(0));
    }
    for (i, line) in scope.everywhere("modsecurity_rules").enumerate() {
        cx.converted(line.id);
        set.scan(cx, line.arg(0), "", 0)?;
        set.files.insert(format!("inline-{}-after.conf", i + 1), json!(line.arg(0)));
    }
    let mode = match set.engine.to_ascii_lowercase().as_str() {
        "on" => "block",
        "detectiononly" => "detect",
        _ => return Ok(Value::Null),
    };
    cx.differs(switch.id, note!("Ballast's own engine runs the rules, with its own body limits (docs/waf.md#compatibility).").visible());
    Ok(
        json!({ "rule_set": cx.add_described("waf_rule_sets", name, switch.id, "", json!({ "files": set.files })), "mode": mode }),
    )
}

impl RuleSet {
    fn include(&mut self, cx: &mut Context<'_>, path: &str, depth: usize) -> Converted {
        let files = if is_pattern(path) {
            cx.files.matching(path).ok_or_else(|| cx.missing(path))?
        } else {
            vec![cx.read(path)?]
        };
        for file in files {
            // Includes are matched by the ends of their paths, so the original directories are kept.
            let name = join(parent(path), crate::files::file_name(&file.path));
            let name: Vec<_> = name.split('/').filter(|it| !["", ".", ".."].contains(it)).collect();
            let is_new = self.files.insert(name.join("/"), json!({ "$file": file.path })).is_none();
            if is_new && depth < DEPTH_MAX && cx.spend(file.text.len() / 8) {
                self.scan(cx, &file.text, parent(path), depth)?;
            }
        }
        Ok(())
    }

    /// Follows the includes and data files of rules in `directory`.
    fn scan(
        &mut self,
        cx: &mut Context<'_>,
        text: &str,
        directory: &str,
        depth: usize,
    ) -> Converted {
        let below = |path: &str| {
            if path.starts_with('/') { path.to_owned() } else { join(directory, path) }
        };
        for line in text.lines().map(str::trim).filter(|it| !it.starts_with('#')) {
            let words: Vec<_> =
                line.split_whitespace().map(|it| it.trim_matches(['"', '\''])).collect();
            match words[..] {
                ["SecRuleEngine", value, ..] => value.clone_into(&mut self.engine),
                ["Include" | "include", path, ..] => self.include(cx, &below(path), depth + 1)?,
                _ => {
                    for pair in words
                        .windows(2)
                        .filter(|it| it[0].ends_with("FromFile") || it[0].ends_with("@pmf"))
                    {
                        self.include(cx, &below(pair[1]), DEPTH_MAX)?;
                    }
                }
            }
        }
        Ok(())
    }
}
