//! Looks up the cluster's ACME account by its key, or creates it (RFC 8555 §7.3).
//!
//! `instant_acme` cannot create an account with both an existing key and an external account binding, so this module
//! signs that request itself.

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use ballast_model::spec::acme_account::AccountSecrets;
use ballast_model::{AcmeAccountSpec, Message, message};
use ballastd_outbound::HttpError;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hyper::body::Bytes;
use hyper::header::LOCATION;
use hyper::{HeaderMap, Method, Response};
use instant_acme::{Account, Problem};
use rustls_pki_types::PrivatePkcs8KeyDer;
use serde::Deserialize;
use serde_json::{Value, json};

use super::authority::CaClient;
use super::fault::{Fault, is_transient_problem, kind, problem_message};

/// The maximum number of attempts for a request whose nonce the CA rejects (RFC 8555 §6.5).
const ATTEMPT_MAX_COUNT: usize = 5;

/// The fields of a CA's directory (RFC 8555 §7.1.1) that are needed here.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Directory {
    new_nonce: String,
    new_account: String,
}

/// The account as the CA has stored it.
#[derive(Default, Deserialize)]
struct Known {
    #[serde(default)]
    contact: Vec<String>,
}

/// Opens the account of `spec` at its CA, and creates it if it does not exist.
///
/// # Errors
/// The CA rejects the request or is unreachable.
pub(super) async fn open(
    authority: &CaClient,
    spec: &AcmeAccountSpec,
    secrets: &AccountSecrets,
) -> Result<Account, Fault> {
    let unusable =
        || Fault::Refused(message!("acme.account_key_invalid", "the ACME account key is invalid"));
    let key = STANDARD.decode(&secrets.account_key).map_err(|_| unusable())?;
    let signer = Signer::new(&key).ok_or_else(unusable)?;
    let answer = authority
        .ask(Method::GET, &spec.directory_url, "")
        .await
        .map_err(|error| request_failed(&error.to_message()))?;
    if let Some(problem) = refusal(&answer) {
        return Err(request_failed(&problem_message(&problem)));
    }
    let directory: Directory = serde_json::from_slice(answer.body()).map_err(|_| {
        Fault::Refused(message!(
            "acme.not_a_directory",
            "directory_url does not point to an ACME directory"
        ))
    })?;
    let contacts: Vec<String> = spec.contacts.iter().map(|it| format!("mailto:{it}")).collect();

    let existing = json!({"onlyReturnExisting": true});
    let mut answer = signer
        .post(authority, &directory, &existing)
        .await
        .map_err(|error| request_failed(&error.to_message()))?;
    let is_new = refusal(&answer).is_some_and(|it| kind(&it) == Some("accountDoesNotExist"));
    if is_new {
        let mut wanted = json!({
            "contact": contacts,
            "termsOfServiceAgreed": spec.terms_of_service_agreed,
        });
        if let (Some(external), Some(hmac_key)) = (&spec.external_account, &secrets.hmac_key) {
            let bound = signer.bind(&external.key_id, hmac_key, &directory.new_account);
            wanted["externalAccountBinding"] = bound.ok_or_else(|| {
                let why = message!(
                    "acme.hmac_key_invalid",
                    "the external account's hmac_key is not valid base64url"
                );
                Fault::Refused(why)
            })?;
        }
        answer = signer
            .post(authority, &directory, &wanted)
            .await
            .map_err(|error| request_failed(&error.to_message()))?;
        if refusal(&answer).is_some() {
            // The job of another certificate may have created it concurrently.
            let made = signer
                .post(authority, &directory, &existing)
                .await
                .map_err(|error| request_failed(&error.to_message()))?;
            if refusal(&made).is_none() {
                answer = made;
            }
        }
    }
    if let Some(problem) = refusal(&answer) {
        let why = message!(
            "acme.account_rejected",
            "the CA rejected the account request: {reason}",
            reason = problem_message(&problem)
        );
        return Err(match is_transient_problem(&problem) {
            true => Fault::Interrupted(why),
            false => Fault::Refused(why),
        });
    }
    let url = text_of(answer.headers(), LOCATION.as_str()).ok_or_else(|| {
        Fault::Refused(message!("acme.account_url_missing", "the CA's response has no account URL"))
    })?;
    let opened = Account::builder_with_http(Box::new(authority.clone()));
    let key = PrivatePkcs8KeyDer::from(key.as_slice());
    let account = opened.from_parts(url, key, spec.directory_url.clone()).await?;
    let known: Known = serde_json::from_slice(answer.body()).unwrap_or_default();
    if !is_new && known.contact != contacts {
        let contacts: Vec<&str> = contacts.iter().map(String::as_str).collect();
        if let Err(error) = account.update_contacts(&contacts).await {
            tracing::warn!(%error, "cannot update the ACME account's contacts");
        }
    }
    Ok(account)
}

fn request_failed(why: &Message) -> Fault {
    Fault::Interrupted(message!("acme.request_failed", "request to the CA failed: {why}", why))
}

/// The problem document of an error response, or `None` on success.
fn refusal(answer: &Response<Bytes>) -> Option<Problem> {
    let is_failure = !answer.status().is_success();
    let nothing = || Problem { r#type: None, detail: None, status: None, subproblems: Vec::new() };
    is_failure.then(|| serde_json::from_slice(answer.body()).unwrap_or_else(|_| nothing()))
}

fn text_of(headers: &HeaderMap, name: &str) -> Option<String> {
    headers.get(name)?.to_str().ok().map(str::to_owned)
}

/// Signs the requests that are sent before an account exists (RFC 8555 §6.2).
struct Signer {
    key: EcdsaKeyPair,
    /// The public key (RFC 7517).
    jwk: Value,
}

impl Signer {
    /// Returns `None` if `pkcs8` is not a P-256 private key in PKCS #8 format.
    fn new(pkcs8: &[u8]) -> Option<Self> {
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pkcs8).ok()?;
        // An uncompressed point: 4, x, y (SEC 1 §2.3.3).
        let point: &[u8] = key.public_key().as_ref();
        let (x, y) = point.get(1..)?.split_at_checked(32)?;
        let jwk = json!({"kty": "EC", "crv": "P-256", "x": encode(x), "y": encode(y)});
        Some(Self { key, jwk })
    }

    /// Sends a `newAccount` request, and retries if the CA rejects the nonce.
    async fn post(
        &self,
        authority: &CaClient,
        directory: &Directory,
        payload: &Value,
    ) -> Result<Response<Bytes>, HttpError> {
        let Directory { new_nonce, new_account } = directory;
        let mut answer = authority.ask(Method::HEAD, new_nonce, "").await?;
        for _ in 0..ATTEMPT_MAX_COUNT {
            let nonce = text_of(answer.headers(), "replay-nonce").unwrap_or_default();
            let header =
                json!({"alg": "ES256", "jwk": self.jwk, "nonce": nonce, "url": new_account});
            let signed = sign(&header, payload, |message| {
                self.key.sign(&SystemRandom::new(), message).map(encode).unwrap_or_default()
            });
            answer = authority.ask(Method::POST, new_account, signed.to_string()).await?;
            if refusal(&answer).is_none_or(|problem| kind(&problem) != Some("badNonce")) {
                break;
            }
        }
        Ok(answer)
    }

    /// Creates the external account binding (RFC 8555 §7.3.4). Returns `None` if `hmac_key` is not valid base64url.
    fn bind(&self, key_id: &str, hmac_key: &str, url: &str) -> Option<Value> {
        let key = URL_SAFE_NO_PAD.decode(hmac_key.trim_end_matches('=')).ok()?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
        let header = json!({"alg": "HS256", "kid": key_id, "url": url});
        Some(sign(&header, &self.jwk, |message| encode(hmac::sign(&key, message))))
    }
}

/// A JWS in the flattened JSON serialization (RFC 7515 §7.2.2).
fn sign(header: &Value, payload: &Value, signature: impl FnOnce(&[u8]) -> String) -> Value {
    let (protected, payload) = (encode(header.to_string()), encode(payload.to_string()));
    let signature = signature(format!("{protected}.{payload}").as_bytes());
    json!({"protected": protected, "payload": payload, "signature": signature})
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}
