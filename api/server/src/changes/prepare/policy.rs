//! Encrypts the secrets of a policy, all in one value.

use ballast_model::spec::policy::Secrets;
use ballast_model::{FieldErrors, PolicySpec};
use ballast_raft_store::ClusterKey;

use crate::changes::prepare::seal_if_changed;

/// Replaces the given secrets by the encrypted values of all that the rules refer to.
pub(super) fn seal_secrets(
    keys: &ClusterKey,
    previous: Option<&PolicySpec>,
    spec: &mut PolicySpec,
    errors: &mut FieldErrors,
) {
    let sealed = previous.and_then(|previous| previous.secrets_sealed.clone());
    let opened = sealed.as_ref().and_then(|sealed| keys.open(sealed).ok());
    let stored = opened.and_then(|opened| Secrets::from_bytes(&opened)).unwrap_or_default();
    let needed = spec.take_secrets(&stored, errors);
    spec.secrets_sealed =
        (!needed.is_empty()).then(|| seal_if_changed(keys, &needed.to_bytes(), sealed));
}
