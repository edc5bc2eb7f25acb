//! Fetches and caches an OIDC provider's metadata (OpenID Connect Discovery 1.0) and signing keys.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use ballast_model::{IdentityProviderSpec, OidcSettings, Resource};
use ballast_policy::jwt::KeySet;
use bytes::Bytes;
use serde::Deserialize;

use crate::accounts::identity::Identities;
use crate::base::node::WebRequest;
use crate::context::call::Call;

/// How long a discovery result is cached.
const CACHE_TTL: Duration = Duration::from_secs(10 * 60);
/// Minimum interval between key refreshes, no matter how many tokens refer to unknown keys.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// Discovery results by provider name.
#[derive(Default)]
pub(in crate::accounts::identity) struct Cache(Mutex<BTreeMap<String, Arc<Discovered>>>);

/// The metadata and keys of one provider.
pub(super) struct Discovered {
    /// The revision of the provider resource that this was fetched for.
    revision: u64,
    at: Instant,
    pub(super) metadata: Metadata,
    pub(super) keys: KeySet,
}

/// Provider metadata (OpenID Connect Discovery 1.0 §3).
#[derive(Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    pub(super) authorization_endpoint: String,
    pub(super) token_endpoint: String,
    #[serde(default)]
    pub(super) userinfo_endpoint: Option<String>,
    jwks_uri: String,
    #[serde(default)]
    pub(super) scopes_supported: Option<Vec<String>>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl Metadata {
    /// Whether the provider supports `client_secret_basic`, which is the default if it lists no methods.
    pub(super) fn takes_basic(&self) -> bool {
        let methods = self.token_endpoint_auth_methods_supported.as_ref();
        methods.is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic"))
    }
}

impl Discovered {
    /// Whether the keys are old enough to be refreshed.
    pub(super) fn may_be_outdated(&self) -> bool {
        self.at.elapsed() >= REFRESH_INTERVAL_MIN
    }
}

/// Returns the provider's metadata and keys, from the cache if possible.
pub(super) async fn discover(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
) -> Result<Arc<Discovered>, String> {
    let identities = call.app.state::<Identities>();
    let cache = &identities.discovered.0;
    let known = cache.lock().unwrap_or_else(PoisonError::into_inner).get(&provider.name).cloned();
    match known.filter(|it| it.revision == provider.revision && it.at.elapsed() < CACHE_TTL) {
        Some(known) => Ok(known),
        None => discover_again(call, provider, settings).await,
    }
}

/// Fetches the provider's metadata and keys, and updates the cache.
pub(super) async fn discover_again(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
) -> Result<Arc<Discovered>, String> {
    let issuer = settings.issuer.as_str();
    let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let metadata: Metadata = serde_json::from_slice(&read(call, settings, &url).await?)
        .map_err(|error| format!("cannot parse {url}: {error}"))?;
    if metadata.issuer != issuer {
        return Err(format!("{url} has issuer {:?}; expected {issuer:?}", metadata.issuer));
    }
    let endpoints = [
        Some(&metadata.authorization_endpoint),
        Some(&metadata.token_endpoint),
        Some(&metadata.jwks_uri),
        metadata.userinfo_endpoint.as_ref(),
    ];
    let are_secure = endpoints.into_iter().flatten().all(|url| url.starts_with("https://"));
    if issuer.starts_with("https://") && !are_secure {
        return Err(format!("{url} lists endpoints that do not use HTTPS"));
    }
    let keys = KeySet::from_jwks(&read(call, settings, &metadata.jwks_uri).await?)
        .map_err(|error| format!("{}: {error}", metadata.jwks_uri))?;
    let found =
        Arc::new(Discovered { revision: provider.revision, at: Instant::now(), metadata, keys });
    let identities = call.app.state::<Identities>();
    let cache = &identities.discovered.0;
    let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
    cache.retain(|_, known| known.at.elapsed() < CACHE_TTL);
    cache.insert(provider.name.clone(), Arc::clone(&found));
    Ok(found)
}

async fn read(call: &Call, settings: &OidcSettings, url: &str) -> Result<Bytes, String> {
    let request = WebRequest {
        url: url.to_owned(),
        ca_pem: settings.ca_pem.clone(),
        authorization: None,
        form: None,
    };
    let answer = call.app.node.ask(request).await.map_err(|error| format!("{url}: {error}"))?;
    match answer.status {
        200 => Ok(answer.body),
        status => Err(format!("{url} returned status {status}")),
    }
}
