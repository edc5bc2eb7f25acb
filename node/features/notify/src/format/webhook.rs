//! The requests of each webhook format, and how its receiver reports an error.

use aws_lc_rs::hmac;
use ballast_model::hex;
use ballast_model::spec::notifier::{NotifierSecrets, WebhookFormat};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::{Markup, NAME_MAX_BYTES, Notification, clip, utc};
use crate::event::{Event, EventType};

const PAGERDUTY_URL: &str = "https://events.pagerduty.com/v2/enqueue";
const PAGERDUTY_SUMMARY_MAX_BYTES: usize = 1_024;
/// Slack recommends at most 4,000 characters, and DingTalk accepts more than that.
const TEXT_MAX_BYTES: usize = 4_000;
const WECOM_TEXT_MAX_BYTES: usize = 2_048;
/// Feishu accepts a request of 20 KB, and Teams one of 28 KB. Escaping for JSON can double the text.
const CARD_TEXT_MAX_BYTES: usize = 8_000;

/// A POST request with a JSON body.
pub(crate) struct Request {
    pub(crate) url: String,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: String,
    /// How many events are delivered once it has succeeded.
    pub(crate) event_count: usize,
}

/// The requests to send, in order.
pub(crate) fn requests(
    format: WebhookFormat,
    secrets: &NotifierSecrets,
    notification: &Notification<'_>,
) -> Vec<Request> {
    let (secret, at_ms) = (secrets.secret.as_deref(), notification.at_ms);
    let (mut url, mut headers) = (secrets.url.clone().unwrap_or_default(), Vec::new());
    let body = match format {
        WebhookFormat::Pagerduty => {
            let events = notification.events.iter();
            return events.flat_map(|event| pagerduty(secrets, notification, event)).collect();
        }
        WebhookFormat::Json => document(notification),
        WebhookFormat::Slack => json!({
            "text": text(notification, Markup::Slack, TEXT_MAX_BYTES),
            "mrkdwn": false,
            "unfurl_links": false,
            "unfurl_media": false,
        }),
        WebhookFormat::Teams => teams(notification),
        WebhookFormat::Dingtalk => {
            if let Some(secret) = secret {
                let signature = STANDARD.encode(sign(secret, &format!("{at_ms}\n{secret}")));
                let signature = utf8_percent_encode(&signature, NON_ALPHANUMERIC);
                let separator = if url.contains('?') { '&' } else { '?' };
                url = format!("{url}{separator}timestamp={at_ms}&sign={signature}");
            }
            let content = text(notification, Markup::Tags, TEXT_MAX_BYTES);
            json!({ "msgtype": "text", "text": { "content": content } })
        }
        WebhookFormat::Feishu => feishu(notification, secret),
        WebhookFormat::Wecom => {
            let content = text(notification, Markup::Tags, WECOM_TEXT_MAX_BYTES);
            json!({ "msgtype": "text", "text": { "content": content } })
        }
    };
    let body = body.to_string();
    if let Some(secret) = secret.filter(|_| format == WebhookFormat::Json) {
        let at_s = at_ms / 1_000;
        let signature = hex::encode(sign(secret, &format!("{at_s}.{body}")));
        headers.push(("x-ballast-timestamp", at_s.to_string()));
        headers.push(("x-ballast-signature", format!("sha256={signature}")));
    }
    vec![Request { url, headers, body, event_count: notification.events.len() }]
}

/// Whether the body of a 2xx response means success. Several vendors report their errors with status 200.
pub(crate) fn is_accepted(format: WebhookFormat, body: &str) -> bool {
    let document = || serde_json::from_str::<Value>(body).unwrap_or_default();
    match format {
        WebhookFormat::Dingtalk | WebhookFormat::Wecom => document()["errcode"] == 0,
        WebhookFormat::Feishu => {
            let document = document();
            document.get("code").unwrap_or(&document["StatusCode"]) == 0
        }
        // The connectors that preceded workflows report throttling in this way.
        WebhookFormat::Teams => !body.contains("returned HTTP error"),
        WebhookFormat::Json | WebhookFormat::Slack | WebhookFormat::Pagerduty => true,
    }
}

fn text(notification: &Notification<'_>, markup: Markup, max_bytes: usize) -> String {
    let title = notification.title(markup);
    let lines = notification.lines(markup, max_bytes - title.len());
    format!("{title}\n{}", lines.join("\n"))
}

fn sign(key: &str, text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), text.as_bytes())
}

fn document(notification: &Notification<'_>) -> Value {
    let events = notification.events.iter().map(|event| {
        json!({
            "type": event.kind,
            "id": notification.id(&event.key),
            "code": event.code,
            "severity": event.severity,
            "resource": event.resource,
            "message": event.message,
            "since_ms": event.since_ms,
        })
    });
    json!({
        "version": 1,
        "cluster": notification.cluster,
        "notifier": notification.notifier,
        "node": notification.node,
        "sent_at_ms": notification.at_ms,
        "title": notification.title(Markup::None),
        "events": events.collect::<Vec<_>>(),
    })
}

/// An Adaptive Card. Unlike a `TextBlock`, a `TextRun` does not interpret Markdown.
fn teams(notification: &Notification<'_>) -> Value {
    let block = |run: Value| json!({ "type": "RichTextBlock", "inlines": [run] });
    let title = notification.title(Markup::Card);
    let mut body = vec![block(json!({ "type": "TextRun", "text": title, "weight": "Bolder" }))];
    let lines = notification.lines(Markup::Card, CARD_TEXT_MAX_BYTES);
    body.extend(lines.iter().map(|line| block(json!({ "type": "TextRun", "text": line }))));
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "contentUrl": null,
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.2",
                "msteams": { "width": "Full" },
                "body": body,
            },
        }],
    })
}

/// A rich text message that has only text elements.
fn feishu(notification: &Notification<'_>, secret: Option<&str>) -> Value {
    let lines = notification.lines(Markup::Tags, CARD_TEXT_MAX_BYTES);
    let content: Vec<_> = lines.iter().map(|it| json!([{ "tag": "text", "text": it }])).collect();
    let post = json!({ "title": notification.title(Markup::Tags), "content": content });
    let mut body = json!({ "msg_type": "post", "content": { "post": { "zh_cn": post } } });
    if let Some(secret) = secret {
        // Unlike with DingTalk, the time and the secret are the key, and the message is empty.
        let at_s = notification.at_ms / 1_000;
        body["timestamp"] = at_s.to_string().into();
        body["sign"] = STANDARD.encode(sign(&format!("{at_s}\n{secret}"), "")).into();
    }
    body
}

fn pagerduty(
    secrets: &NotifierSecrets,
    notification: &Notification<'_>,
    event: &Event,
) -> Vec<Request> {
    let url = secrets.url.as_deref().unwrap_or(PAGERDUTY_URL);
    let request = |url: &str, mut body: Value, event_count| {
        body["routing_key"] = json!(secrets.routing_key);
        Request { url: url.to_owned(), headers: Vec::new(), body: body.to_string(), event_count }
    };
    let (key, cluster) = (notification.id(&event.key), clip(notification.cluster, NAME_MAX_BYTES));
    let mut payload = json!({
        "summary": clip(&format!("Ballast {cluster}: {}", event.message), PAGERDUTY_SUMMARY_MAX_BYTES),
        "source": cluster,
        "timestamp": utc(event.since_ms),
        "custom_details": { "message": event.message, "resource": event.resource },
    });
    if event.kind == EventType::Failover {
        // A failover is over when it is reported, so it is a change event, which pages nobody.
        let url = url.replacen("/v2/enqueue", "/v2/change/enqueue", 1);
        return vec![request(&url, json!({ "payload": payload }), 1)];
    }
    payload["severity"] = json!(event.severity);
    payload["class"] = json!(event.code);
    if let Some(resource) = &event.resource {
        payload["component"] = format!("{}/{}", resource.kind, resource.name).into();
    }
    let trigger = json!({
        "event_action": "trigger", "dedup_key": key, "client": "Ballast", "payload": payload,
    });
    let resolve = json!({ "event_action": "resolve", "dedup_key": key });
    match event.kind {
        EventType::Recovery => vec![request(url, resolve, 1)],
        EventType::Test => vec![request(url, trigger, 0), request(url, resolve, 1)],
        _ => vec![request(url, trigger, 1)],
    }
}
