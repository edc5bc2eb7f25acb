//! Names of the header fields that rules look at.

use ballast_model::spec::policy::{Condition, KeyPart, Piece, PolicyRule};
use rustc_hash::FxHashSet;

/// The fields that the conditions, keys, templates and replacements of a policy name. To many applications all that is neither letter nor digit
/// is the same (RFC 3875 §4.1.18, and beyond): a field that they take for one of these, and the rules don't, must not
/// reach them.
#[derive(Clone, Debug, Default)]
pub struct SeenFields {
    /// In lower case.
    names: FxHashSet<Box<[u8]>>,
    /// The same with `-` for all that is neither letter nor digit.
    dashed: FxHashSet<Box<[u8]>>,
    /// Whether some of them have other signs than `-`.
    has_odd: bool,
    /// Headers that only authentication filters may set, with `-` as in `dashed`.
    reserved: Vec<Box<[u8]>>,
}

impl SeenFields {
    /// These fields and those of `rules`.
    pub(crate) fn with(self, rules: &[PolicyRule]) -> Self {
        let mut seen = self;
        for rule in rules {
            rule.filters.identity_headers().for_each(|name| seen.reserve(name));
            let source = rule.require_jwt.as_ref().and_then(|it| it.token_from.as_ref());
            if let Some(name) = source.and_then(|it| it.header.as_ref()) {
                seen.add(name);
            }
            rule.when.iter().for_each(|when| seen.add_condition(when));
            for piece in rule.templates().iter().flat_map(|it| it.pieces().unwrap_or_default()) {
                if let Piece::Header(name) = piece {
                    seen.add(name);
                }
            }
            rule.request_headers.replace.iter().for_each(|it| seen.add(&it.name));
            let parts = rule.rate_limits.iter().flat_map(|limit| &limit.key);
            for part in parts {
                if let KeyPart::Header(name) = part {
                    seen.add(name);
                }
            }
        }
        seen
    }

    /// Removes the client's copies of an identity header from all requests, including those that need no
    /// authentication: a member cannot tell which were checked.
    pub(crate) fn reserve(&mut self, name: &str) {
        let mut name = name.to_ascii_lowercase().into_bytes();
        name.iter_mut().for_each(dash);
        // Unprotected paths may have their own use for these.
        let is_credential = name == b"authorization" || name == b"cookie";
        if !is_credential && !self.is_reserved(&name) {
            self.reserved.push(name.into());
        }
    }

    /// Whether any header is [reserved](Self::is_reserved).
    pub fn has_reserved(&self) -> bool {
        !self.reserved.is_empty()
    }

    /// Whether only authentication filters may set this header. Rules must not see the client's value.
    pub fn is_reserved(&self, name: &[u8]) -> bool {
        let folded = name.iter().map(|byte| match byte.is_ascii_alphanumeric() {
            true => byte.to_ascii_lowercase(),
            false => b'-',
        });
        self.reserved
            .iter()
            .any(|it| it.len() == name.len() && folded.clone().eq(it.iter().copied()))
    }

    fn add(&mut self, name: &str) {
        let mut name = name.to_ascii_lowercase().into_bytes();
        self.has_odd |= is_odd(&name);
        self.names.insert(name.clone().into());
        name.iter_mut().for_each(dash);
        self.dashed.insert(name.into());
    }

    fn add_condition(&mut self, condition: &Condition) {
        match condition {
            Condition::Header(field) => self.add(&field.name),
            Condition::All(list) | Condition::Any(list) => {
                list.iter().for_each(|inner| self.add_condition(inner));
            }
            Condition::Not(inner) => self.add_condition(inner),
            _ => {}
        }
    }

    /// Whether rules look at none.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty() && self.reserved.is_empty()
    }

    /// Whether applications may take a field of that name for one that a rule looks at under another, or for an
    /// identity header.
    pub fn has_alias(&self, name: &[u8]) -> bool {
        if !self.reserved.is_empty() && self.is_reserved(name) {
            return true;
        }
        if self.names.is_empty() || !(self.has_odd || is_odd(name)) {
            return false;
        }
        let mut name = name.to_ascii_lowercase();
        if self.names.contains(&*name) {
            return false;
        }
        name.iter_mut().for_each(dash);
        self.dashed.contains(&*name)
    }
}

/// Whether a name has other signs than `-`.
fn is_odd(name: &[u8]) -> bool {
    !name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-')
}

fn dash(byte: &mut u8) {
    if !byte.is_ascii_alphanumeric() {
        *byte = b'-';
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::policy;

    #[test]
    fn what_applications_take_for_a_field_of_a_rule_is_known() {
        let policy = policy(
            r#"[{"name": "a", "when": {"not": {"any": [{"header": {"name": "X-Debug-Mode"}}]}},
                 "rate_limits": [{"requests": 1, "interval_s": 1, "key": [{"header": "X_Key"}]}]}]"#,
        );
        let fields = policy.fields();
        for alias in ["x_debug-mode", "X.Debug.Mode", "X-DEBUG~MODE", "X-Key", "x.key"] {
            assert!(fields.has_alias(alias.as_bytes()), "{alias}");
        }
        for other in ["X-Debug-Mode", "X_Key", "X_Debug", "Accept", ""] {
            assert!(!fields.has_alias(other.as_bytes()), "{other}");
        }
    }
}
