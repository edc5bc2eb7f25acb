//! The authentication filters. If several apply to a request, it must pass all of them.
//!
//! Invariant: credentials are read from the client's original request, so a rule can neither supply nor hide them.
//! `explain` never checks them, because it would let any viewer test guesses.

use ballast_http::{Headers, RequestHead};
use ballast_telemetry::FailureReason;

use crate::Rejection;

mod access;
mod api_key;
mod basic;
mod credentials;
mod decisions;
mod forward;
mod hashes;
mod original;
mod throttle;

pub(crate) use api_key::ApiKeyFilter;
pub(crate) use basic::BasicAuthFilter;
pub use credentials::CredentialStore;
pub use decisions::DecisionCounters;
pub(crate) use forward::ForwardAuthFilter;

/// The only item. Several credentials are an error, because the member might trust one that was not checked.
fn single<T>(mut items: impl Iterator<Item = T>) -> Result<T, Rejection> {
    match (items.next(), items.next()) {
        (Some(item), None) => Ok(item),
        (Some(_), Some(_)) => Err(rejected("the request has more than one credential")),
        (None, _) => Err(Rejection::new(401, FailureReason::AuthRequired)),
    }
}

fn rejected(detail: &str) -> Rejection {
    Rejection::new(401, FailureReason::AuthRejected).with_detail(detail)
}

/// What follows `scheme` in an `Authorization` value (RFC 9110 §11.4).
fn after_scheme<'v>(value: &'v [u8], scheme: &str) -> Option<&'v [u8]> {
    let (name, rest) = value.split_at_checked(scheme.len())?;
    (name.eq_ignore_ascii_case(scheme.as_bytes()) && rest.starts_with(b" "))
        .then(|| rest.trim_ascii())
}

/// Removes the client's values of `name`. A value that a rule set for the member stays.
fn remove_client_header(headers: &mut Headers, client: &RequestHead, name: &str) {
    headers.retain(|other, value| {
        !other.eq_ignore_ascii_case(name.as_bytes())
            || client.headers.get_all(name).all(|sent| sent != value)
    });
}

fn set_user_header(headers: &mut Headers, name: Option<&str>, user: &str) {
    if let Some(name) = name {
        headers.remove_with_aliases(name);
        headers.append(name, user);
    }
}

#[cfg(test)]
mod tests;
