//! The class `Endpoint_Policy`.

use serde_json::Value;

use super::{block, dashed, items, line, names, text};
use crate::context::Id;
use crate::directive::Directive;

/// A rule of an endpoint policy, in the words of tmsh.
pub(super) fn rule(id: Id, rule: &Value) -> Directive {
    let item = |value: &Value| {
        let kind = dashed(&text(&value["type"]))
            .replace("http-redirect", "http-reply")
            .replace("drop", "shutdown")
            .replace("waf", "asm");
        let mut words = vec![line(id, &[&kind])];
        let mut pending: Vec<_> =
            value.as_object().into_iter().flatten().filter(|it| it.0 != "type").collect();
        while let Some((key, inner)) = pending.pop() {
            match (key.as_str(), inner) {
                ("values", _) => words.push(names(id, "values", inner)),
                ("operand", _) => {
                    let operand = text(inner);
                    let positive = operand.strip_prefix("does-not-").map(|it| {
                        it.replace("start", "starts")
                            .replace("end-", "ends-")
                            .replace("contain", "contains")
                            .replace("exist", "exists")
                    });
                    words.extend(
                        positive
                            .is_some()
                            .then(|| line(id, &["not"]))
                            .into_iter()
                            .chain([line(id, &[&positive.unwrap_or(operand)])]),
                    );
                }
                ("event", _) => {
                    words.extend((*inner == "response").then(|| line(id, &["response"])));
                }
                (_, Value::Bool(is_set)) => words.extend(is_set.then(|| line(id, &[&dashed(key)]))),
                (_, Value::Object(fields)) if text(inner).is_empty() => {
                    words.push(line(id, &[&dashed(key)]));
                    pending.extend(fields);
                }
                _ => words.extend([line(id, &[&dashed(key)]), line(id, &[&text(inner)])]),
            }
        }
        block(id, "0", words)
    };
    let lists = ["conditions", "actions"]
        .map(|key| block(id, key, items(&rule[key]).iter().map(item).collect()));
    block(id, &text(&rule["name"]), lists.to_vec())
}
