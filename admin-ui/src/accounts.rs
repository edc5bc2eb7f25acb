//! Sign-in security, expiry and last use, as shown in the lists and pages of users and tokens.

use ballast_model::Role;
use serde_json::Value;

use crate::format;
use crate::i18n::{say, tr};
use crate::list::{Cell, State};

/// How long before its expiry a token is shown as expiring, in ms.
const EXPIRY_WARNING_MS: u64 = 14 * 24 * 60 * 60 * 1_000;

/// How a user signs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SignInSecurity {
    /// Two-factor authentication (2FA) is required but not set up. The user can do nothing else until it is.
    Missing,
    /// Password only.
    Password,
    /// Password and 2FA.
    Factor,
    /// The account is disabled.
    Disabled,
}

impl SignInSecurity {
    /// Reads it from a user's document. 2FA is required for the role `required_from` and all higher roles.
    pub(crate) fn of(user: &Value, required_from: Option<Role>) -> Self {
        let spec = &user["spec"];
        let is_required = spec["second_factor_required"] == true
            || required_from.is_some_and(|least| role_of(user) >= least);
        if spec["disabled"] == true {
            Self::Disabled
        } else if spec["second_factor"].is_object() {
            Self::Factor
        } else if is_required {
            Self::Missing
        } else {
            Self::Password
        }
    }

    /// The list cell. States that need attention sort first.
    pub(crate) fn cell(self) -> Cell {
        let (state, text) = match self {
            Self::Missing => (State::Warning, tr!("2FA setup required")),
            Self::Password => (State::Good, tr!("Password only")),
            Self::Factor => (State::Good, tr!("Password and 2FA")),
            Self::Disabled => (State::Off, tr!("Sign-in disabled")),
        };
        Cell::State { rank: self as u8, state, text: text.to_owned(), reason: String::new() }
    }
}

/// The role of a user or token.
pub(crate) fn role_of(document: &Value) -> Role {
    let role = document["spec"]["role"].as_str().unwrap_or_default();
    let all = [Role::Viewer, Role::Operator, Role::Editor, Role::Admin];
    all.into_iter().find(|known| known.as_str() == role).unwrap_or_default()
}

/// The labels that a user or token is scoped to.
pub(crate) fn scope_of(document: &Value) -> String {
    let labels = document["spec"]["scope"].as_array().into_iter().flatten();
    match labels.filter_map(Value::as_str).collect::<Vec<_>>().join(", ") {
        labels if labels.is_empty() => tr!("all resources").to_owned(),
        labels => labels,
    }
}

/// The remaining validity of a token.
pub(crate) fn expiration(token: &Value, now_ms: u64) -> Cell {
    let cell = |rank, state, text: String| Cell::State { rank, state, text, reason: String::new() };
    let Some(end_ms) = token["spec"]["expires_at_ms"].as_u64() else {
        return cell(3, State::Good, tr!("Never expires").to_owned());
    };
    let left_ms = end_ms.saturating_sub(now_ms);
    let left = format::span(left_ms);
    match left_ms {
        0 => cell(0, State::Bad, tr!("Expired").to_owned()),
        1..=EXPIRY_WARNING_MS => cell(1, State::Warning, say!("Expires in {left}", left)),
        _ => cell(2, State::Good, say!("Valid for {left}", left)),
    }
}

/// When a token was last used, and from which address. Nodes only know of uses since they started.
pub(crate) fn last_use(token: &Value, now_ms: u64) -> Cell {
    let nodes = token["status"]["nodes"].as_array().into_iter().flatten();
    let uses = nodes.filter_map(|node| {
        let last = &node["last_use"];
        Some((last["at_ms"].as_u64()?, last["source"].as_str().unwrap_or_default()))
    });
    match uses.max() {
        None => Cell::Number(f64::MAX, tr!("Not used recently").to_owned()),
        Some((at_ms, source)) => {
            let ago_ms = now_ms.saturating_sub(at_ms);
            let ago = format::span(ago_ms);
            let text = say!("{ago} ago, from {source}", ago, source);
            Cell::Number(format::f64_of(ago_ms), text)
        }
    }
}

#[cfg(test)]
mod tests;
