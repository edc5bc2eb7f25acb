//! Generates each ACME account's private key, and encrypts it together with the external account binding (EAB) key.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use ballast_api::base::failure::{Answer, Failure};
use ballast_api::changes::prepare::{authorities, is_acceptable};
use ballast_model::spec::acme_account::AccountSecrets;
use ballast_model::{AcmeAccountSpec, FieldErrors};
use ballast_raft_store::ClusterKey;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Generates a key for a new account. An existing account keeps its key as long as its identity is unchanged.
pub(crate) fn account(
    keys: &ClusterKey,
    previous: Option<&AcmeAccountSpec>,
    spec: &mut AcmeAccountSpec,
    errors: &mut FieldErrors,
) -> Answer<()> {
    if let Some(pem) = &spec.ca_pem {
        authorities("ca_pem", pem, errors);
    }
    let previous = previous.filter(|previous| previous.is_same_account(spec));
    let sealed = previous.and_then(|previous| previous.secrets_sealed.as_ref());
    let present = sealed.and_then(|sealed| keys.open(sealed).ok());
    let present: Option<AccountSecrets> =
        present.and_then(|secrets| serde_json::from_slice(&secrets).ok());
    let given = spec.external_account.as_ref().and_then(|external| external.hmac_key.clone());
    let is_same = |present: &AccountSecrets| given.is_none() || present.hmac_key == given;
    if present.as_ref().is_some_and(is_same) {
        // Reuse the ciphertext, because a new nonce would make an unchanged key look like a change.
        spec.secrets_sealed = sealed.cloned();
    } else if (spec.external_account.is_none() || given.is_some()) && is_acceptable(spec) {
        let secrets = AccountSecrets { account_key: new_key()?, hmac_key: given };
        let secrets = serde_json::to_vec(&secrets).map_err(Failure::internal)?;
        spec.secrets_sealed = Some(keys.seal(&secrets));
    } else {
        // Leave the spec as it is, so that validation rejects it.
        return Ok(());
    }
    if let Some(external) = &mut spec.external_account {
        external.hmac_key = None;
    }
    Ok(())
}

/// Generates an ECDSA P-256 key, which every ACME server must support (RFC 8555 §6.2).
fn new_key() -> Answer<String> {
    let made = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &SystemRandom::new());
    let key = made.map_err(|_| Failure::internal("cannot generate a key for the ACME account"))?;
    Ok(STANDARD.encode(key.as_ref()))
}
