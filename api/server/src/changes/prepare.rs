//! Turns what callers send into what may be stored: seals private keys, hashes passwords, makes
//! tokens' secrets, and refuses what only the server may set.
//!
//! What is not valid is left as it is, for the rehearsal to report together with everything else.

use std::sync::Arc;

use ballast_clock::now_s;
use ballast_model::limits::IDENTITY_TEXT_MAX_BYTES;
use ballast_model::plan::Warning;
use ballast_model::spec::user::PASSWORD_MAX_BYTES;
use ballast_model::{
    AnyDraft, CertificateSpec, Config, Draft, FieldErrors, IdentityProviderSpec, Message,
    MonitorSpec, ResourceRef, Sealed, ServerTls, Spec, TokenSpec, UserSpec, message,
};
use ballast_raft_store::ClusterKey;
use ballast_tls::ocsp::{self, StapleError, Subject};
use ballast_tls::{SystemRoots, Trusted, pem};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustls::sign::CertifiedKey;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::base::constants::{TOKEN_PREFIX, TOKEN_SHOWN_CHARS};
use crate::base::crypto::sha256_hex;
use crate::base::failure::Answer;
use crate::context::app::App;
use crate::context::call::Call;
use crate::credentials::password;

mod credentials;
mod policy;
mod references;

/// Most certificates in a chain.
const CHAIN_MAX_COUNT: usize = 16;

/// Prepares `draft` for storage; notes faults that the model can't see. Returns the secret of a new
/// token, to be shown once.
pub(crate) async fn prepare(
    call: &Call,
    config: &Config,
    draft: &mut AnyDraft,
    errors: &mut FieldErrors,
) -> Answer<Option<String>> {
    let app = &*call.app;
    draft.tidy();
    if let Some(field) = draft.server_only_field() {
        let resource = ResourceRef { kind: draft.kind(), name: draft.name().to_owned() };
        errors.of(resource, |errors| {
            errors.within("spec", |errors| {
                errors.push(
                    field,
                    "server_only_field",
                    message!("api.server_only_field", "is set by the server and must be omitted"),
                );
            });
        });
        return Ok(None);
    }
    references::check(config, draft, errors);
    for feature in app.features.iter() {
        feature.prepare(app, config, draft, errors).await?;
        feature.load(call, config, draft, errors).await;
    }
    let keys = app.store.keys();
    match draft {
        // The present chain is taken over when it is stored.
        AnyDraft::Certificate(draft) if draft.spec.acme.is_some() => draft.spec.forget_obtained(),
        AnyDraft::Certificate(draft) => {
            let previous = config.certificates.get(&draft.name).map(|r| &r.spec);
            in_spec(draft, errors, |spec, errors| certificate(keys, previous, spec, errors));
        }
        AnyDraft::CredentialSet(draft) => {
            let previous = config.credential_sets.get(&draft.name).map(|r| &r.spec);
            credentials::hash(app, previous, &mut draft.spec).await?;
        }
        AnyDraft::IdentityProvider(draft) => {
            let previous = config.identity_providers.get(&draft.name).map(|r| &r.spec);
            in_spec(draft, errors, |spec, errors| identity_provider(keys, previous, spec, errors));
        }
        AnyDraft::JwtProvider(draft) => {
            let previous = config.jwt_providers.get(&draft.name).map(|r| &r.spec);
            credentials::seal_secret(keys, previous, &mut draft.spec);
            in_spec(draft, errors, |spec, errors| {
                if let Some(pem) = &spec.ca_pem {
                    authorities("ca_pem", pem, errors);
                }
            });
        }
        AnyDraft::Policy(draft) => {
            let previous = config.policies.get(&draft.name).map(|r| &r.spec);
            in_spec(draft, errors, |spec, errors| {
                let sealed = previous.and_then(|it| it.secrets_sealed.clone());
                spec.secrets_sealed =
                    policy::seal_secrets(keys, sealed, |it| spec.take_secrets(it, errors));
            });
        }
        AnyDraft::Site(draft) => {
            let sealed =
                config.sites.get(&draft.name).and_then(|it| it.spec.secrets_sealed.clone());
            in_spec(draft, errors, |spec, errors| {
                spec.secrets_sealed =
                    policy::seal_secrets(keys, sealed, |it| spec.take_secrets(it, errors));
                client_auth(spec.client_auth.as_ref(), errors);
            });
        }
        AnyDraft::Pool(draft) => in_spec(draft, errors, |spec, errors| {
            if let Some(pem) = spec.tls.as_ref().and_then(|tls| tls.ca_pem.as_deref()) {
                errors.within("tls", |errors| authorities("ca_pem", pem, errors));
            }
        }),
        AnyDraft::Token(draft) => {
            let is_new = config.tokens.get(&draft.name).is_none();
            return Ok(is_new.then(|| new_token(&mut draft.spec)));
        }
        AnyDraft::User(draft) => {
            let previous = config.users.get(&draft.name).map(|r| &r.spec);
            user(app, previous, &mut draft.spec).await?;
        }
        AnyDraft::VirtualServer(draft) => in_spec(draft, errors, |spec, errors| {
            if let Some(tls) = &spec.tls {
                errors.within("tls", |errors| client_authorities(tls, errors));
            }
        }),
        AnyDraft::Monitor(draft) => {
            let previous = config.monitors.get(&draft.name).map(|r| &r.spec);
            in_spec(draft, errors, |spec, errors| monitor(keys, previous, spec, errors));
        }
        _ => {}
    }
    Ok(None)
}

/// The warning about what [`prepare`] will leave out of `draft`.
pub(crate) fn skipped(draft: &AnyDraft) -> Option<Warning> {
    let AnyDraft::CredentialSet(set) = draft else { return None };
    let skipped = set.spec.skipped_lines();
    let lines = skipped.iter().take(20).map(usize::to_string).reduce(|a, b| format!("{a}, {b}"))?;
    let message = message!(
        "warning.htpasswd_lines_skipped",
        "lines of htpasswd are skipped because they are locked accounts or repeat a name ({count} in all): {lines}",
        count = skipped.len(),
        lines
    );
    Some(Warning::about("htpasswd_lines_skipped", draft.kind(), draft.name(), message))
}

/// Runs `walk` with all faults attributed to the spec of `draft`.
pub fn in_spec<S: Spec, T>(
    draft: &mut Draft<S>,
    errors: &mut FieldErrors,
    walk: impl FnOnce(&mut S, &mut FieldErrors) -> T,
) -> T {
    let resource = ResourceRef { kind: S::KIND, name: draft.name.clone() };
    errors.of(resource, |errors| errors.within("spec", |errors| walk(&mut draft.spec, errors)))
}

/// Checks whom clients' certificates are to be from, for each server name that has settings of its own too.
fn client_authorities(tls: &ServerTls, errors: &mut FieldErrors) {
    client_auth(tls.client_auth.as_ref(), errors);
    errors.within("by_name", |errors| {
        for (i, named) in tls.by_name.iter().enumerate() {
            errors.within(i, |errors| {
                errors.within("tls", |errors| client_authorities(&named.tls, errors));
            });
        }
    });
}

fn client_auth(auth: Option<&ballast_model::ClientAuth>, errors: &mut FieldErrors) {
    if let Some(auth) = auth {
        errors.within("client_auth", |errors| {
            authorities("ca_pem", &auth.ca_pem, errors);
            if let Some(pem) = &auth.crl_pem {
                revocations("crl_pem", pem, &auth.ca_pem, errors);
            }
        });
    }
}

fn new_token(spec: &mut TokenSpec) -> String {
    let random: [u8; 32] = rand::random();
    let secret = format!("{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(random));
    spec.secret_hash = Some(sha256_hex(secret.as_bytes()));
    spec.prefix = Some(secret.chars().take(TOKEN_SHOWN_CHARS).collect());
    secret
}

async fn user(app: &App, previous: Option<&UserSpec>, spec: &mut UserSpec) -> Answer<()> {
    hash_password(app, previous, spec).await?;
    if let Some(previous) = previous.filter(|previous| previous.disabled != spec.disabled) {
        // Sessions that ended with the user's leave to sign in do not come back with it.
        let hash = spec.password_hash.as_ref().or(previous.password_hash.as_ref());
        spec.password_hash = hash.and_then(|hash| password::renamed(hash));
    }
    Ok(())
}

async fn hash_password(app: &App, previous: Option<&UserSpec>, spec: &mut UserSpec) -> Answer<()> {
    let Some(password) = spec.password.clone() else { return Ok(()) };
    if password.len() > PASSWORD_MAX_BYTES {
        return Ok(());
    }
    let present = previous.and_then(|previous| previous.password_hash.as_deref());
    let is_unchanged = match present {
        // The same password again is no change: a new salt would make it one.
        Some(hash) => app.passwords.verify(&password, Some(hash)).await?,
        None => false,
    };
    // One that is there already may be weaker than new ones have to be.
    if !is_unchanged && !is_acceptable(spec) {
        return Ok(());
    }
    spec.password_hash = match present.filter(|_| is_unchanged) {
        Some(hash) => Some(hash.to_owned()),
        None => Some(app.passwords.hash(&password).await?),
    };
    spec.password = None;
    Ok(())
}

/// Whether the model accepts `spec`. If not, it is left unchanged, and validation reports the errors.
pub fn is_acceptable(spec: &impl Spec) -> bool {
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    errors.is_empty()
}

fn identity_provider(
    keys: &ClusterKey,
    previous: Option<&IdentityProviderSpec>,
    spec: &mut IdentityProviderSpec,
    errors: &mut FieldErrors,
) {
    let oidc = spec.oidc.as_ref().and_then(|oidc| Some(("oidc", oidc.ca_pem.as_deref()?)));
    let ldap = spec.ldap.as_ref().and_then(|ldap| Some(("ldap", ldap.ca_pem.as_deref()?)));
    for (part, pem) in oidc.into_iter().chain(ldap) {
        errors.within(part, |errors| authorities("ca_pem", pem, errors));
    }
    // One that is too long is left for the rehearsal to refuse.
    let fits = |secret: &String| (1..=IDENTITY_TEXT_MAX_BYTES).contains(&secret.len());
    let Some(secret) = spec.secret.take_if(|secret| fits(secret)) else { return };
    let sealed = previous.and_then(|previous| previous.secret_sealed.as_ref());
    // The same secret again is no change: a new nonce would make it one.
    let is_same = |sealed: &&Sealed| keys.open(sealed).is_ok_and(|open| open == secret.as_bytes());
    spec.secret_sealed = match sealed.filter(is_same) {
        Some(sealed) => Some(sealed.clone()),
        None => Some(keys.seal(secret.as_bytes())),
    };
}

fn monitor(
    keys: &ClusterKey,
    previous: Option<&MonitorSpec>,
    spec: &mut MonitorSpec,
    errors: &mut FieldErrors,
) {
    if let Some(pem) = spec.encryption.as_ref().and_then(|it| it.ca_pem.as_deref()) {
        errors.within("encryption", |errors| authorities("ca_pem", pem, errors));
    }
    // An invalid password is left for validation to report.
    let Some(password) = spec.password.take_if(|password| password.is_valid()) else { return };
    let stored = previous.and_then(|previous| previous.password_sealed.clone());
    spec.password_sealed = Some(seal_if_changed(keys, password.0.as_bytes(), stored));
}

fn certificate(
    keys: &ClusterKey,
    previous: Option<&CertificateSpec>,
    spec: &mut CertificateSpec,
    errors: &mut FieldErrors,
) {
    let sealed = previous.and_then(|previous| previous.private_key_sealed.as_ref());
    let present = sealed.and_then(|sealed| keys.open(sealed).ok());
    let Some(chain) = read_chain(&spec.chain_pem, errors) else { return };
    if let Err(error) = ballast_tls::leaf::check_order(&chain) {
        errors.push("chain_pem", "invalid_chain", error.message());
    }
    check_staple(&chain, spec, errors);
    spec.fingerprint_sha256 = chain.first().map(|leaf| sha256_hex(leaf));
    let present = present.map(|pem| String::from_utf8_lossy(&pem).into_owned());
    let Some(text) = spec.private_key_pem.as_ref().or(present.as_ref()) else { return };
    // Of a text without a key the model tells.
    let Ok(key) = pem::private_key(text) else { return };
    // The same key again is no change: a new nonce would make it one.
    let is_unchanged = present.and_then(|pem| pem::private_key(&pem).ok()).as_ref() == Some(&key);
    if !check_key(chain, &key, errors) {
        return;
    }
    if let Some(given) = spec.private_key_pem.take() {
        spec.private_key_sealed = match sealed.filter(|_| is_unchanged) {
            Some(sealed) => Some(sealed.clone()),
            None => Some(keys.seal(given.as_bytes())),
        };
    }
    // Whoever has read it has it still.
    if is_unchanged && previous.is_some_and(CertificateSpec::has_exposed_key) {
        spec.note_exposed_key();
    }
}

/// Checks that what is stapled to the certificate is about it, or that there is somebody to ask.
fn check_staple(chain: &[CertificateDer<'_>], spec: &CertificateSpec, errors: &mut FieldErrors) {
    if let Some(text) = &spec.ocsp_response {
        let now_s = now_s();
        let read =
            ocsp::from_text(text).and_then(|der| Subject::of_chain(chain)?.staple(&der, now_s));
        match read {
            // The same declaration may be made again later: the status tells of it.
            Ok(_) | Err(StapleError::Expired) => {}
            Err(error) => {
                errors.push(
                    "ocsp_response",
                    "invalid_ocsp_response",
                    message!(
                        "api.invalid_ocsp_response",
                        "cannot be stapled: {error}",
                        error = error.message()
                    ),
                );
            }
        }
    }
    if spec.ocsp_fetch {
        let has_responder =
            ballast_tls::leaf::facts(chain).is_ok_and(|facts| facts.responder_url.is_some());
        errors.require(has_responder, "ocsp_fetch", "not_allowed", || {
            message!(
                "api.no_ocsp_responder",
                "requires a certificate with an http:// OCSP responder URL"
            )
        });
        if let Err(error) = Subject::of_chain(chain) {
            errors.push("ocsp_fetch", "not_allowed", error.message());
        }
    }
}

/// The chain, unless it is at fault. Of a text that can't be read the model tells.
fn read_chain(text: &str, errors: &mut FieldErrors) -> Option<Vec<CertificateDer<'static>>> {
    let chain = pem::certificates(text).ok()?;
    if chain.len() > CHAIN_MAX_COUNT {
        let message = message!(
            "api.chain_too_long",
            "must not contain more than {max} certificates",
            max = CHAIN_MAX_COUNT
        );
        errors.push("chain_pem", "invalid_certificate", message);
        return None;
    }
    Some(chain)
}

/// Checks certificates of authorities. Of a text that can't be read the model tells.
pub fn authorities(field: &str, text: &str, errors: &mut FieldErrors) {
    if pem::certificates(text).is_ok()
        && let Err(error) = Trusted::load(Some(text), &mut SystemRoots::default())
    {
        errors.push(field, "invalid_certificate", error.message());
    }
}

/// Notes why lists of revoked certificates can't be used.
fn revocations(field: &str, text: &str, authorities_pem: &str, errors: &mut FieldErrors) {
    // What is wrong with the authorities is said where they stand.
    let Ok(trusted) = Trusted::load(Some(authorities_pem), &mut SystemRoots::default()) else {
        return;
    };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    for (number, der) in (1..).zip(pem::revocation_lists(text).unwrap_or_default()) {
        // Whose they are does not matter for reading them.
        if let Err(error) = trusted.clone().client_verifier(&provider, &[der], true) {
            let message = message!(
                "api.invalid_crl",
                "contains an invalid CRL (number {number}): {error}; it must have version 2, for which OpenSSL needs crlnumber",
                number,
                error
            );
            return errors.push(field, "invalid_certificate", message);
        }
    }
}

fn check_key(
    chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'static>,
    errors: &mut FieldErrors,
) -> bool {
    let Ok(key) = rustls::crypto::aws_lc_rs::sign::any_supported_type(key) else {
        let mut message = message!(
            "api.unsupported_key",
            "must be an RSA (2048 to 8192 bits), ECDSA (P-256, P-384 or P-521) or Ed25519 key"
        );
        if let Some(bits) = chain.first().and_then(|leaf| ballast_tls::leaf::rsa_bits(leaf)) {
            let found =
                message!("api.rsa_key_size", "the certificate has a {bits}-bit RSA key", bits);
            message = Message::clauses([message, found]);
        }
        errors.push("private_key_pem", "unsupported_key", message);
        return false;
    };
    match CertifiedKey::new(chain, key).keys_match() {
        Ok(()) => true,
        Err(rustls::Error::InconsistentKeys(_)) => {
            let message =
                message!("api.key_mismatch", "does not match the first certificate in chain_pem");
            errors.push("private_key_pem", "key_mismatch", message);
            false
        }
        Err(rustls::Error::InvalidCertificate(error))
            if ballast_tls::fault::is_version_1(&error) =>
        {
            let message = message!(
                "api.version_1_certificate",
                "starts with an X.509 version 1 certificate, which has no subjectAltName for clients to verify; \
                 reissue it, for example with openssl req -x509 -addext subjectAltName=DNS:example.com"
            );
            errors.push("chain_pem", "invalid_certificate", message);
            false
        }
        Err(error) => {
            let message =
                message!("api.invalid_leaf", "starts with an invalid certificate: {error}", error);
            errors.push("chain_pem", "invalid_certificate", message);
            false
        }
    }
}

/// Encrypts `secret` with the cluster key. Reuses `present` if it has the same secret: a new nonce would be a change.
pub fn seal_if_changed(keys: &ClusterKey, secret: &[u8], present: Option<Sealed>) -> Sealed {
    let is_same = |sealed: &Sealed| keys.open(sealed).is_ok_and(|present| present == secret);
    present.filter(is_same).unwrap_or_else(|| keys.seal(secret))
}
