//! The name and groups of a user, from the claims of a verified ID token and from userinfo.

use std::collections::BTreeSet;

use ballast_model::{IdentityProviderSpec, Message, OidcSettings, Resource, message};
use ballast_policy::jwt::Claims;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use super::{Discovered, Tokens};
use crate::accounts::identity::Person;
use crate::base::failure::Failure;
use crate::base::node::WebRequest;
use crate::context::call::Call;

/// Maximum number of claim names in an error message.
const NAMED_MAX_COUNT: usize = 40;

/// A user whom the provider has authenticated.
pub(super) struct SignedIn {
    pub(super) person: Person,
    /// The names of the claims that were received, if the groups claim was not among them.
    received_instead: Option<BTreeSet<String>>,
}

impl SignedIn {
    /// Adds an explanation to `refusal` if the user has no role because the groups claim is missing.
    pub(super) fn explain(
        &self,
        provider: &Resource<IdentityProviderSpec>,
        settings: &OidcSettings,
        mut refusal: Failure,
    ) -> Failure {
        let has_no_role = provider.spec.access_of(&self.person.groups).is_none();
        if let Some(names) = self.received_instead.as_ref().filter(|_| has_no_role) {
            let names: Vec<_> = names.iter().take(NAMED_MAX_COUNT).map(String::as_str).collect();
            let (provider, claim, received) =
                (&provider.name, &settings.groups_claim, names.join(", "));
            tracing::warn!(provider, claim, received, "the identity provider sent no groups claim");
            refusal.problem.set_message(message!(
                "sso.groups_claim_missing",
                "the claim {claim} is missing from the ID token and userinfo of {provider}, which \
                 sent: {received}; ask an administrator to check groups_claim, scopes and the \
                 provider's claim mapping",
                claim,
                provider,
                received
            ));
        }
        refusal
    }
}

/// Identifies the user from the verified `claims`, and from userinfo if the name or groups are missing.
pub(super) async fn person(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
    found: &Discovered,
    tokens: &Tokens,
    claims: &Claims,
) -> Result<SignedIn, Message> {
    let subject = claims.subject().filter(|subject| !subject.is_empty());
    let subject = subject
        .ok_or_else(|| message!("sso.no_subject", "the ID token has no sub claim"))?
        .to_owned();
    let claim = |name: &str| claims.claim(name).cloned();
    let mut groups = at_path(&settings.groups_claim, claim);
    let mut name = name_in(settings, claim);
    let mut info = Value::Null;
    if (groups.is_none() || name.is_none())
        && let (Some(url), Some(token)) = (&found.metadata.userinfo_endpoint, &tokens.access_token)
    {
        match userinfo(call, settings, url, token, &subject).await {
            Ok(received) => info = received,
            Err(why) if groups.is_none() && !provider.spec.group_roles.is_empty() => {
                let claim = &settings.groups_claim;
                return Err(message!(
                    "sso.groups_claim_unavailable",
                    "the claim {claim} is missing from the ID token, and {why}",
                    claim,
                    why
                ));
            }
            Err(why) => {
                tracing::warn!(provider = provider.name, why = why.text, "userinfo request failed");
            }
        }
        let claim = |name: &str| match name.starts_with('/') {
            true => info.pointer(name).cloned(),
            false => info.get(name).cloned(),
        };
        groups = groups.or_else(|| at_path(&settings.groups_claim, claim));
        name = name.or_else(|| name_in(settings, claim));
    }
    // For a user in more than 200 groups, Entra ID sends a reference to an endpoint instead of the list.
    let is_elsewhere = claims.claim("_claim_names").and_then(|it| it.get(&settings.groups_claim));
    if groups.is_none() && is_elsewhere.is_some() {
        return Err(message!(
            "sso.too_many_groups",
            "the user is in more groups than the provider includes in a token; configure the \
             provider to send only the groups assigned to Ballast, or use app roles (groups_claim \
             \"roles\")"
        ));
    }
    let received_instead = groups.is_none().then(|| claim_names(&tokens.id_token, &info));
    let groups = match groups {
        Some(Value::String(group)) => vec![group],
        Some(Value::Array(list)) => {
            list.iter().filter_map(Value::as_str).map(str::to_owned).collect()
        }
        _ => Vec::new(),
    };
    let person = Person { name: name.unwrap_or_else(|| subject.clone()), subject, groups };
    Ok(SignedIn { person, received_instead })
}

/// The names of the top-level claims in a token and in userinfo.
fn claim_names(id_token: &str, info: &Value) -> BTreeSet<String> {
    let payload = id_token.split('.').nth(1).and_then(|it| URL_SAFE_NO_PAD.decode(it).ok());
    let payload: Value =
        payload.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default();
    let objects = [&payload, info].into_iter().filter_map(Value::as_object);
    objects.flat_map(|claims| claims.keys().cloned()).collect()
}

/// Looks up a claim by name or by a path such as `realm_access.roles`.
fn at_path(path: &str, claim: impl Fn(&str) -> Option<Value>) -> Option<Value> {
    claim(path).or_else(|| {
        let escaped = path.replace('~', "~0").replace('/', "~1");
        claim(&format!("/{}", escaped.replace('.', "/")))
    })
}

fn name_in(settings: &OidcSettings, claim: impl Fn(&str) -> Option<Value>) -> Option<String> {
    let is_unverified = claim("email_verified") == Some(Value::Bool(false));
    let email = if is_unverified { None } else { claim("email") };
    let name = at_path(&settings.username_claim, &claim).or(email)?;
    name.as_str().filter(|name| !name.is_empty()).map(str::to_owned)
}

/// Fetches additional claims from the userinfo endpoint (OpenID Connect Core 1.0 §5.3).
async fn userinfo(
    call: &Call,
    settings: &OidcSettings,
    url: &str,
    token: &str,
    subject: &str,
) -> Result<Value, Message> {
    let request = WebRequest {
        url: url.to_owned(),
        ca_pem: settings.ca_pem.clone(),
        authorization: Some(format!("Bearer {token}")),
        form: None,
    };
    let answer = call.app.node.ask(request).await.map_err(|error| {
        // The error names internal addresses.
        tracing::warn!(url, error, "userinfo request failed");
        message!(
            "sso.userinfo_unreachable",
            "the userinfo endpoint is unreachable; see the node's log for the cause"
        )
    })?;
    let info: Value = match answer.status {
        200 => serde_json::from_slice(&answer.body).unwrap_or_default(),
        status => {
            return Err(message!(
                "sso.userinfo_status",
                "the userinfo endpoint returned status {status}",
                status
            ));
        }
    };
    let is_same = info.get("sub").and_then(Value::as_str) == Some(subject);
    if is_same {
        Ok(info)
    } else {
        Err(message!("sso.userinfo_mismatch", "the userinfo endpoint returned a different subject"))
    }
}
