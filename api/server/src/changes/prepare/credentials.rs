//! Hashes the passwords and API keys of a credential set, and encrypts the shared secret of a JWT provider.
//!
//! Invalid values stay as they are, so that validation reports them.

use ballast_model::spec::credential_set::{ApiKey, HashScheme};
use ballast_model::{CredentialSetSpec, JwtProviderSpec, Spec as _};
use ballast_raft_store::ClusterKey;

use super::is_acceptable;
use crate::base::crypto::sha256_hex;
use crate::base::failure::Answer;
use crate::changes::prepare::seal_if_changed;
use crate::context::app::App;

pub(super) async fn hash(
    app: &App,
    previous: Option<&CredentialSetSpec>,
    spec: &mut CredentialSetSpec,
) -> Answer<()> {
    for key in spec.api_keys.iter_mut().filter(|key| key.secret_sha256.is_none()) {
        let secret = key.secret.take_if(|secret| ApiKey::is_valid_secret(secret));
        key.secret_sha256 = secret.map(|secret| sha256_hex(secret.as_bytes()));
    }
    let mut complete = spec.clone();
    if let Some(previous) = previous {
        complete.inherit(previous);
    }
    if !is_acceptable(&complete) {
        return Ok(());
    }
    for user in &mut spec.users {
        let Some(password) = user.password.take() else { continue };
        let stored = previous.and_then(|set| set.users.iter().find(|it| it.name == user.name));
        let stored = stored.and_then(|stored| stored.password_hash.as_deref());
        // The same password keeps its salt, so that it is not a change. Both steps always run, or the response time would
        // confirm a guess to an account that may not see this set.
        let stored = stored.filter(|hash| HashScheme::of(hash) == Ok(HashScheme::Argon2));
        let fresh = app.passwords.hash(&password).await?;
        user.password_hash = match stored {
            Some(hash) if app.passwords.verify(&password, stored).await? => Some(hash.to_owned()),
            _ => Some(fresh),
        };
    }
    Ok(())
}

pub(super) fn seal_secret(
    keys: &ClusterKey,
    previous: Option<&JwtProviderSpec>,
    spec: &mut JwtProviderSpec,
) {
    let is_valid = is_acceptable(spec);
    let Some(hmac) = spec.hmac.as_deref_mut().filter(|_| is_valid) else { return };
    let Some(key) = hmac.key() else { return };
    let stored = previous.and_then(|previous| previous.sealed()).cloned();
    (hmac.secret, hmac.secret_sealed) = (None, Some(seal_if_changed(keys, &key, stored)));
}
