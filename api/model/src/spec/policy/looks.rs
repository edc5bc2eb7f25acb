//! Whether rules go by the paths of requests, which can be written in more than one way.

use super::{
    Action, Condition, HeaderEdits, KeyPart, Piece, PolicyRule, PolicySpec, QueryRewrite, Template,
    Variable,
};

impl PolicySpec {
    /// Whether a rule goes by the path, or changes it: one that members take for another than the rules do could get
    /// around it.
    pub fn looks_at_paths(&self) -> bool {
        self.rules.iter().any(PolicyRule::looks_at_path)
    }
}

impl PolicyRule {
    pub(crate) fn looks_at_path(&self) -> bool {
        let redirects =
            matches!(&self.action, Action::Redirect(redirect) if redirect.path.is_some());
        let rewrite = self.rewrite.as_ref();
        redirects
            || rewrite.is_some_and(|it| it.path.is_some() || tells_path_in_query(&it.query))
            || self.has_condition(|condition| {
                matches!(condition, Condition::Path(_) | Condition::Uri(_))
            })
            || self.has_key(|part| *part == KeyPart::Path)
            || self.variables.iter().any(|variable| tells_path(&variable.value))
            || tells_path_in_header(&self.request_headers)
    }

    fn has_condition(&self, is_it: impl Fn(&Condition) -> bool) -> bool {
        let mut is_found = false;
        if let Some(when) = &self.when {
            when.visit("", &mut |_, condition| is_found |= is_it(condition));
        }
        is_found
    }

    fn has_key(&self, is_it: impl Fn(&KeyPart) -> bool) -> bool {
        self.rate_limits.iter().flat_map(|limit| &limit.key).any(is_it)
    }
}

impl Condition {
    /// Whether it tests the path or the query string.
    pub(crate) fn tests_target(&self) -> bool {
        let mut is_found = false;
        self.visit("", &mut |_, it| {
            is_found |= matches!(it, Self::Path(_) | Self::Uri(_) | Self::Query(_));
        });
        is_found
    }

    /// Whether it negates a test of the path or the query string.
    pub(crate) fn exempts_target(&self) -> bool {
        let mut is_found = false;
        self.visit("", &mut |_, it| {
            is_found |= matches!(it, Self::Not(inner) if inner.tests_target());
        });
        is_found
    }
}

/// Whether members are told of the path in a field that they may go by.
fn tells_path_in_header(edits: &HeaderEdits) -> bool {
    edits.templates().any(tells_path)
}

fn tells_path_in_query(query: &QueryRewrite) -> bool {
    matches!(query, QueryRewrite::Set(query) if tells_path(query))
}

fn tells_path(template: &Template) -> bool {
    template.pieces().unwrap_or_default().contains(&Piece::Variable(Variable::Path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(rule: &str) -> PolicySpec {
        serde_json::from_str(&format!(r#"{{"rules": [{{"name": "r", {rule}}}]}}"#)).unwrap()
    }

    #[test]
    fn rules_look_at_paths_where_they_compare_or_change_them() {
        for (rule, expected) in [
            (r#""when": {"path": {"prefix": "/a"}}"#, true),
            (r#""when": {"all": [{"host": ["a"]}, {"not": {"path": {"exact": "/a"}}}]}"#, true),
            (r#""rewrite": {"path": {"set": "/a"}}"#, true),
            (r#""action": {"redirect": {"path": {"set": "/a"}}}"#, true),
            (r#""rate_limits": [{"key": ["path"], "requests": 1}]"#, true),
            (r#""request_headers": {"set": {"X-Path": "${path}"}}"#, true),
            (r#""rewrite": {"query": {"set": "from=${path}"}}"#, true),
            (r#""when": {"uri": {"regex": "a"}}"#, true),
            (r#""variables": [{"name": "a", "value": "${path}"}]"#, true),
            (r#""variables": [{"name": "a", "value": "${host}"}]"#, false),
            (r#""response_headers": {"set": {"X-Frame-Options": "DENY"}}"#, false),
            (r#""when": {"host": ["a"]}, "action": {"redirect": {"host": "b"}}"#, false),
            (r#""rewrite": {"host": "b", "query": "drop"}"#, false),
            (r#""rate_limits": [{"requests": 1}]"#, false),
        ] {
            assert_eq!(policy(rule).looks_at_paths(), expected, "{rule}");
        }
    }
}
