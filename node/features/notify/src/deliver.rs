//! Makes one attempt to send events to a notifier's receiver.
//!
//! Invariant: an error never contains a secret, even if the receiver echoes it.

use std::time::Duration;

use axum::http::{HeaderValue, Method, header};
use ballast_api::base::blocking::off_runtime;
use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_model::diagnostic::short;
use ballast_model::notifier::DeliveryError;
use ballast_model::spec::notifier::{NotifierSecrets, NotifierWebhook};
use ballast_model::{Message, NotifierSpec, Resource, message};
use ballast_raft_store::ClusterKey;
use ballastd_outbound::{HttpClient, HttpError};

use crate::event::{Event, Outcome};
use crate::format::{self, Notification, webhook};
use crate::shared::Shared;

mod email;

pub(crate) use email::Backlog;

/// The time limit for one attempt, including all its requests.
pub(crate) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_MAX_BYTES: usize = 256 * 1024;
/// Shorter segments of a URL's path, such as `hook`, are not credentials.
const SEGMENT_MIN_BYTES: usize = 8;
/// Shorter parts of a credential reveal too little, and would hide ordinary text.
const WORD_MIN_BYTES: usize = 4;

/// Sends the events from this node, and counts the attempt.
pub(crate) async fn deliver(
    app: &App,
    shared: &Shared,
    notifier: &Resource<NotifierSpec>,
    events: &[Event],
) -> Outcome {
    let (snapshot, node) = (app.snapshot(), app.store.node_name());
    let notification = Notification {
        cluster: &snapshot.state.cluster.name,
        cluster_uid: &snapshot.state.cluster.uid,
        node,
        notifier: &notifier.name,
        at_ms: now_ms(),
        events,
    };
    let mut outcome = Outcome::default();
    let backlog = shared.lock().backlogs.entry(notifier.name.clone()).or_default().clone();
    let sending = send(app.store.keys(), &notifier.spec, &notification, &backlog, &mut outcome);
    let result = tokio::time::timeout(DELIVERY_TIMEOUT, sending).await;
    let error =
        result.unwrap_or_else(|_| Err(HttpError::Late(DELIVERY_TIMEOUT).to_message())).err();

    let mut inner = shared.lock();
    inner.attempts.retain(|name, _| snapshot.state.config.notifiers.get(name).is_some());
    inner.backlogs.retain(|name, _| snapshot.state.config.notifiers.get(name).is_some());
    let attempts = inner.attempts.entry(notifier.name.clone()).or_default();
    if let Some(error) = &error {
        attempts.failed_total += 1;
        tracing::warn!(notifier = notifier.name, error = error.text, "cannot send a notification");
    } else {
        attempts.sent_total += 1;
        tracing::info!(notifier = notifier.name, event_count = events.len(), "sent a notification");
    }
    Outcome { error: error.map(|it| DeliveryError::new(now_ms(), node, it)), ..outcome }
}

/// Decrypts a notifier's secrets.
pub(crate) fn secrets(keys: &ClusterKey, spec: &NotifierSpec) -> Option<NotifierSecrets> {
    match &spec.secrets_sealed {
        Some(sealed) => serde_json::from_slice(&keys.open(sealed).ok()?).ok(),
        None => Some(NotifierSecrets::default()),
    }
}

async fn send(
    keys: &ClusterKey,
    spec: &NotifierSpec,
    notification: &Notification<'_>,
    backlog: &Backlog,
    outcome: &mut Outcome,
) -> Result<(), Message> {
    let secrets = secrets(keys, spec).ok_or_else(|| {
        message!("notifier.secrets_unreadable", "cannot decrypt the notifier's secrets")
    })?;
    if let Some(settings) = &spec.email {
        let delivered_count = &mut outcome.delivered_count;
        email::send(settings, &secrets, notification, delivered_count, backlog).await?;
    } else if let Some(settings) = &spec.webhook {
        for request in webhook::requests(settings.format, &secrets, notification) {
            let event_count = request.event_count;
            post(settings, &secrets, request, &mut outcome.retry_after_s).await?;
            outcome.delivered_count += event_count;
        }
    }
    Ok(())
}

async fn post(
    settings: &NotifierWebhook,
    secrets: &NotifierSecrets,
    request: webhook::Request,
    retry_after_s: &mut u64,
) -> Result<(), Message> {
    let (url, ca_pem) = (request.url, settings.ca_pem.clone());
    let client = off_runtime(move || HttpClient::new(&url, ca_pem.as_deref())).await;
    let client = client.map_err(|error| error.to_message())?;
    let mut http = client.request(Method::POST, request.body);
    let json = HeaderValue::from_static("application/json; charset=utf-8");
    http.headers_mut().insert(header::CONTENT_TYPE, json);
    for (name, value) in request.headers {
        let value =
            HeaderValue::try_from(value).map_err(|_| HttpError::Credentials.to_message())?;
        http.headers_mut().insert(name, value);
    }
    let response = client.ask(http, RESPONSE_MAX_BYTES).await.map_err(|it| it.to_message())?;
    let (status, body) = (response.status(), String::from_utf8_lossy(response.body()));
    if status.is_success() && webhook::is_accepted(settings.format, &body) {
        return Ok(());
    }
    let asked = response.headers().get(header::RETRY_AFTER);
    *retry_after_s = asked.and_then(|it| it.to_str().ok()?.parse().ok()).unwrap_or_default();
    Err(message!(
        "notifier.rejected",
        "the receiver rejected the notification with status {status}: {response}",
        status = status.as_u16(),
        response = quote(&body, secrets)
    ))
}

/// The beginning of a receiver's response, on one line and without secrets.
fn quote(response: &str, secrets: &NotifierSecrets) -> String {
    let NotifierSecrets { url, routing_key, secret, password } = secrets;
    let target = url.as_deref().and_then(|it| it.splitn(4, ['/', '?']).nth(3)).unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let (path, query) =
        if path.contains('=') && query.is_empty() { ("", path) } else { (path, query) };
    let segments = path.split('/').filter(|it| it.len() >= SEGMENT_MIN_BYTES);
    let values = query.split('&').map(|it| it.split_once('=').map_or(it, |it| it.1));
    let parts = segments
        .chain(values)
        .flat_map(|it| words(it).chain([it]))
        .filter(|it| it.len() >= WORD_MIN_BYTES);
    let keys = [routing_key, secret, password].into_iter().filter_map(Option::as_deref);
    let mut hidden: Vec<_> = parts.chain(keys).collect();
    hidden.sort_by_key(|it| std::cmp::Reverse(it.len()));
    let text =
        hidden.into_iter().fold(response.trim().to_owned(), |text, it| text.replace(it, "***"));
    short(&format::clip(&text, 2_000))
}

/// The runs of letters and digits in a part of a URL. They stay the same however a receiver encodes it.
fn words(part: &str) -> impl Iterator<Item = &str> {
    let unescaped =
        part.split('%').enumerate().filter_map(|(at, it)| it.get(if at == 0 { 0 } else { 2 }..));
    unescaped.flat_map(|it| it.split(|it: char| !it.is_ascii_alphanumeric()))
}

#[cfg(test)]
mod tests;
