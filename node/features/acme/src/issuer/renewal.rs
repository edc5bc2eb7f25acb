//! ACME Renewal Information (ARI, RFC 9773): the leader asks CAs when certificates should be renewed.
//!
//! Invariant: the renewal time within a window is chosen once for the whole cluster. It is random, so that a CA's
//! clients do not all renew at the same time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::Message;
use ballast_model::issuance::{IssuanceStep, IssuanceTask, Renewal};
use ballast_model::limits::ACME_TEXT_MAX_BYTES;
use ballast_raft_store::Store;
use ballast_tls::pem;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use instant_acme::{Account, CertificateIdentifier, Error, RenewalInfo};
use rustls_pki_types::PrivatePkcs8KeyDer;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::authority::CaClient;
use super::fault::{Fault, is_no_response};
use super::{leads, note, secrets};

/// Interval between checks for ARI queries that are due.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Bounds on the polling interval that a CA may request (RFC 9773 §4.3.2).
const PAUSE_MIN: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// Delay before the next query after a failure.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(60 * 60);

/// The time of the next query, by certificate fingerprint.
type Times = BTreeMap<String, Instant>;

/// Polls ARI for every ACME certificate while this node leads, until `stop`.
pub(crate) async fn follow(store: Store, stop: CancellationToken) {
    let mut polls = interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut times = Times::new();
    while stop.run_until_cancelled(polls.tick()).await.is_some() {
        if leads(&store) {
            stop.run_until_cancelled(query_all(&store, &mut times)).await;
        }
    }
}

async fn query_all(store: &Store, times: &mut Times) {
    let snapshot = store.snapshot();
    let mut present = BTreeSet::new();
    // One client for all certificates of an account, or `None` if its CA cannot be queried.
    let mut accounts = BTreeMap::<String, Option<Account>>::new();
    for certificate in snapshot.state.config.certificates.iter() {
        let Some(task) = snapshot.state.issuance_task(&certificate.name) else { continue };
        let Some(fingerprint) = &certificate.spec.fingerprint_sha256 else { continue };
        present.insert(fingerprint.clone());
        if times.get(fingerprint).is_some_and(|at| Instant::now() < *at) {
            continue;
        }
        let account = match accounts.get(&task.account.name) {
            Some(account) => account.clone(),
            None => {
                let account = client(store, &task).await.inspect_err(|fault| {
                    let account = &task.account.name;
                    tracing::debug!(account, ?fault, "cannot query the CA for renewal information");
                });
                let account = account.ok();
                accounts.insert(task.account.name.clone(), account.clone());
                account
            }
        };
        let pause = match account {
            Some(account) => ask(store, &account, &task).await,
            None => Some(PAUSE_AFTER_FAILURE),
        };
        if pause.is_none() {
            // Skip the account's other certificates. They would time out too, and delay those of other CAs.
            accounts.insert(task.account.name.clone(), None);
        }
        let pause = pause.unwrap_or(PAUSE_AFTER_FAILURE);
        times.insert(fingerprint.clone(), Instant::now() + pause);
    }
    times.retain(|fingerprint, _| present.contains(fingerprint));
}

/// A client for the CA of `task`. It has no account URL, because ARI requests are unauthenticated.
async fn client(store: &Store, task: &IssuanceTask<'_>) -> Result<Account, Fault> {
    let spec = &task.account.spec;
    let key = STANDARD.decode(secrets(store, spec)?.account_key);
    let key = key.map_err(|error| Fault::Refused(Message::verbatim(error)))?;
    let authority = CaClient::new(spec.ca_pem.clone()).await;
    let authority = authority.map_err(|error| Fault::Refused(error.to_message()))?;
    let client = Account::builder_with_http(Box::new(authority));
    let key = PrivatePkcs8KeyDer::from(key.as_slice());
    Ok(client.from_parts(String::new(), key, spec.directory_url.clone()).await?)
}

/// Queries ARI for one certificate, and records a new window in the cluster. Returns the delay until the next query, or
/// `None` if the CA does not respond.
async fn ask(store: &Store, account: &Account, task: &IssuanceTask<'_>) -> Option<Duration> {
    let certificate = &task.certificate.name;
    let spec = &task.certificate.spec;
    let obtained = spec.obtained.as_ref().map(|obtained| &obtained.ordered.directory_url);
    if obtained != Some(&task.wanted.directory_url) {
        // The certificate will soon be replaced by one from another CA.
        return Some(PAUSE_MIN);
    }
    let chain = pem::certificates(&spec.chain_pem).unwrap_or_default();
    let identifier = chain.first().map(CertificateIdentifier::try_from);
    // A certificate without an authority key identifier has no renewal window.
    let Some(Ok(identifier)) = identifier else { return Some(PAUSE_MAX) };
    let (told, pause) = match account.renewal_info(&identifier).await {
        Ok(told) => told,
        Err(Error::Unsupported(_)) => return Some(PAUSE_MAX),
        Err(error) => {
            tracing::debug!(certificate, %error, "the CA returned no renewal information");
            return (!is_no_response(&error)).then_some(PAUSE_AFTER_FAILURE);
        }
    };
    let snapshot = store.snapshot();
    let issuance = snapshot.state.issuances.get(certificate);
    let known = issuance.and_then(|issuance| issuance.renewal.as_ref());
    if let Some(renewal) = renewal(&told, known, now_ms()) {
        tracing::info!(
            certificate,
            at_ms = renewal.at_ms,
            "scheduled renewal within the CA's suggested window"
        );
        let step = IssuanceStep::Schedule(renewal);
        let known_order_url = task.known_order_url.map(str::to_owned);
        if let Err(fault) = note(store, certificate, known_order_url, step).await {
            tracing::debug!(certificate, ?fault, "cannot store the renewal window");
            return Some(PAUSE_MIN);
        }
    }
    Some(pause.clamp(PAUSE_MIN, PAUSE_MAX))
}

/// Chooses a renewal time in the CA's suggested window. Returns `None` if the window has not changed.
fn renewal(told: &RenewalInfo, known: Option<&Renewal>, now_ms: u64) -> Option<Renewal> {
    let to_ms = |at_s: i64| u64::try_from(at_s).unwrap_or(0).saturating_mul(1_000);
    let window = &told.suggested_window;
    let window_start_ms = to_ms(window.start.unix_timestamp());
    let window_end_ms = to_ms(window.end.unix_timestamp()).max(window_start_ms);
    let is_known = known.is_some_and(|known| {
        (known.window_start_ms, known.window_end_ms) == (window_start_ms, window_end_ms)
    });
    let explanation_url = told
        .explanation_url
        .clone()
        .filter(|url| url.len() <= ACME_TEXT_MAX_BYTES && url.starts_with("https://"));
    (!is_known).then(|| Renewal {
        // RFC 9773 §4.2: if the window has passed, renew immediately.
        at_ms: match window_end_ms <= now_ms {
            true => now_ms,
            false => rand::random_range(window_start_ms..=window_end_ms),
        },
        window_start_ms,
        window_end_ms,
        explanation_url,
    })
}

#[cfg(test)]
mod tests;
