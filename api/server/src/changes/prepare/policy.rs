//! Encrypts the secrets of a policy or site, all in one value.

use ballast_model::Sealed;
use ballast_model::spec::policy::Secrets;
use ballast_raft_store::ClusterKey;

use crate::changes::prepare::seal_if_changed;

/// Encrypts the secrets that `take` returns. It gets the stored ones, which are in `sealed`.
pub(super) fn seal_secrets(
    keys: &ClusterKey,
    sealed: Option<Sealed>,
    take: impl FnOnce(&Secrets) -> Secrets,
) -> Option<Sealed> {
    let opened = sealed.as_ref().and_then(|sealed| keys.open(sealed).ok());
    let needed = take(&opened.and_then(|opened| Secrets::from_bytes(&opened)).unwrap_or_default());
    (!needed.is_empty()).then(|| seal_if_changed(keys, &needed.to_bytes(), sealed))
}
