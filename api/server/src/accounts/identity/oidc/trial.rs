//! Tests an OpenID Connect provider as far as that is possible without a browser.
//!
//! Invariant: what only a real sign-in can show is reported as not checked.

use ballast_model::diagnostic::short;
use ballast_model::{IdentityProviderSpec, OidcSettings, Resource};
use serde_json::Value;

use super::{Discovered, callback_url, discover_again, exchange, random_string};
use crate::accounts::identity::steps::Steps;
use crate::context::call::Call;

/// Whether everything that can be checked works.
pub(in crate::accounts::identity) async fn test(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
    steps: &mut Steps,
) -> bool {
    let found = match discover_again(call, provider, settings).await {
        Ok(found) => found,
        Err(why) => {
            steps.failed("discovery", why);
            return false;
        }
    };
    steps.done("discovery", format!("fetched the discovery document of {}", settings.issuer));
    steps.done("keys", format!("usable signing keys: {}", found.keys.len()));
    let is_accepted = test_client(call, provider, settings, &found, steps).await;
    let callback = callback_url(settings, &provider.name);
    steps.skipped("callback", format!("the provider must allow the redirect URI {callback}"));
    let claim = &settings.groups_claim;
    let is_scope = found.metadata.scopes_supported.iter().flatten().any(|scope| scope == claim);
    let hint = match is_scope && !settings.scopes.contains(claim) {
        true => format!("; the provider offers the scope {claim}, which is not in scopes"),
        false => String::new(),
    };
    steps.skipped("groups", format!("sign in once to see whether the claim {claim} is sent{hint}"));
    is_accepted
}

/// Sends a token request with a random code. The error shows whether the provider objects to the client or to the code
/// (RFC 6749 §5.2).
async fn test_client(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
    found: &Discovered,
    steps: &mut Steps,
) -> bool {
    let answer =
        match exchange(call, provider, settings, found, &random_string(), &random_string()).await {
            Ok(answer) => answer,
            Err(why) => {
                steps.failed("client", format!("the token request failed: {why}"));
                return false;
            }
        };
    let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let text = |name: &str| short(body[name].as_str().unwrap_or_default());
    let (status, error, description) = (answer.status, text("error"), text("error_description"));
    let response = format!("{status} {error} {description}");
    let response = response.trim_end();
    if error == "invalid_grant" {
        steps.done(
            "client",
            "the token endpoint accepted the client and, as expected, rejected the test code",
        );
    } else if status == 401 || matches!(error.as_str(), "invalid_client" | "unauthorized_client") {
        steps.failed("client", format!("the provider rejected client_id or secret: {response}"));
        return false;
    } else {
        steps.skipped("client", format!("the response to a test code is inconclusive: {response}"));
    }
    true
}
