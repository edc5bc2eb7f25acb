use ballast_model::spec::notifier::NotifierSecrets;
use serde_json::{Value, json};

use super::webhook::{Request, is_accepted, requests};
use super::*;

const AT_MS: u64 = 1_700_000_000_123;

pub(crate) fn event(kind: EventType, message: &str) -> Event {
    Event {
        kind,
        key: "pool_down pool/web".to_owned(),
        code: "pool_down".to_owned(),
        severity: Severity::Critical,
        resource: None,
        message: message.to_owned(),
        since_ms: AT_MS,
    }
}

pub(crate) fn notification(events: &[Event]) -> Notification<'_> {
    Notification {
        cluster: "prod",
        cluster_uid: "u",
        node: "lb1",
        notifier: "ops",
        at_ms: AT_MS,
        events,
    }
}

fn render(format: WebhookFormat, events: &[Event]) -> Vec<Request> {
    let secrets = NotifierSecrets {
        url: (format != WebhookFormat::Pagerduty).then(|| "https://hook.test/a?token=t".to_owned()),
        routing_key: Some("key".to_owned()),
        secret: Some("SECabc".to_owned()),
        password: None,
    };
    requests(format, &secrets, &notification(events))
}

fn body(request: &Request) -> Value {
    serde_json::from_str(&request.body).unwrap()
}

fn body_of(format: WebhookFormat, message: &str) -> Value {
    body(&render(format, &[event(EventType::Problem, message)])[0])
}

#[test]
fn each_chat_service_gets_its_message_type() {
    let (title, line) = ("Ballast prod: 1 problem", "[CRITICAL] down (since 2023-11-14T22:13:20Z)");
    let text = format!("{title}\n{line}");
    let slack = body_of(WebhookFormat::Slack, "down");
    assert_eq!((&slack["text"], &slack["mrkdwn"]), (&json!(text), &json!(false)));
    for format in [WebhookFormat::Dingtalk, WebhookFormat::Wecom] {
        assert_eq!(
            body_of(format, "down"),
            json!({ "msgtype": "text", "text": { "content": text } })
        );
    }
    assert_eq!(
        body_of(WebhookFormat::Feishu, "down")["content"]["post"]["zh_cn"],
        json!({ "title": title, "content": [[{ "tag": "text", "text": line }]] })
    );
    assert_eq!(
        body_of(WebhookFormat::Teams, "down")["attachments"][0]["content"]["body"][1]["inlines"],
        json!([{ "type": "TextRun", "text": line }])
    );
}

/// The expected values were computed with Python's `hmac` module.
#[test]
fn dingtalk_and_feishu_requests_are_signed() {
    assert_eq!(
        render(WebhookFormat::Dingtalk, &[event(EventType::Problem, "down")])[0].url,
        "https://hook.test/a?token=t&timestamp=1700000000123\
         &sign=IqXBU%2FaLfwMA3S%2FtDcfRmHx5vWHw9Y1aOgFLBr1Ti9w%3D"
    );
    let feishu = body_of(WebhookFormat::Feishu, "down");
    assert_eq!(feishu["timestamp"], "1700000000");
    assert_eq!(feishu["sign"], "XprR1de+0SSBnwWyU/4k6x2TL+Q2SJlM5NNEdAv7MWg=");
}

#[test]
fn the_json_signature_covers_the_timestamp_and_the_body() {
    use aws_lc_rs::hmac;

    let request = render(WebhookFormat::Json, &[event(EventType::Problem, "down")]).remove(0);
    let key = hmac::Key::new(hmac::HMAC_SHA256, b"SECabc");
    let expected = hmac::sign(&key, format!("1700000000.{}", request.body).as_bytes());
    assert_eq!(
        request.headers,
        [
            ("x-ballast-timestamp", "1700000000".to_owned()),
            ("x-ballast-signature", format!("sha256={}", hex::encode(expected)))
        ]
    );
}

#[test]
fn pagerduty_triggers_and_resolves_by_the_same_key() {
    let kinds = [EventType::Problem, EventType::Recovery, EventType::Failover, EventType::Test];
    let sent = render(WebhookFormat::Pagerduty, &kinds.map(|it| event(it, &"x".repeat(2_000))));
    let bodies: Vec<_> = sent.iter().map(body).collect();
    let actions: Vec<_> = bodies.iter().map(|it| it["event_action"].as_str()).collect();
    assert_eq!(actions, [Some("trigger"), Some("resolve"), None, Some("trigger"), Some("resolve")]);
    assert_eq!(sent.iter().map(|it| it.event_count).sum::<usize>(), kinds.len());
    assert!(bodies[0]["dedup_key"].is_string() && bodies[0]["dedup_key"] == bodies[1]["dedup_key"]);
    assert!(bodies.iter().all(|it| it["routing_key"] == "key"));
    assert_eq!(bodies[0]["payload"]["summary"].as_str().unwrap().len(), 1_024);
    assert_eq!(bodies[0]["payload"]["severity"], "critical");
    assert_eq!(sent[0].url, "https://events.pagerduty.com/v2/enqueue");
    assert_eq!(sent[2].url, "https://events.pagerduty.com/v2/change/enqueue");
}

#[test]
fn quoted_text_cannot_mention_link_or_start_a_line() {
    let text = "<!channel> <@all> <at user_id=\"all\"> {{{DATE(1)}}\r\n[RESOLVED] a\u{202e}b & c";
    for format in [
        WebhookFormat::Slack,
        WebhookFormat::Teams,
        WebhookFormat::Dingtalk,
        WebhookFormat::Feishu,
        WebhookFormat::Wecom,
    ] {
        let sent = body_of(format, text).to_string();
        assert!(sent.contains("  [RESOLVED] a b &") && !sent.contains('<'), "{sent}");
    }
    assert!(body_of(WebhookFormat::Slack, text).to_string().contains("&lt;!channel&gt;"));
    assert!(body_of(WebhookFormat::Teams, text).to_string().contains("{ { {DATE"));
    assert_eq!(body_of(WebhookFormat::Json, text)["events"][0]["message"], text);
}

#[test]
fn long_messages_keep_to_each_size_limit_and_count_what_is_omitted() {
    for text in ["a".to_owned(), "<".repeat(1_000), "\"".repeat(1_000), "池".repeat(333)] {
        let events = vec![event(EventType::Problem, &text); 500];
        for (format, pointer, max_bytes) in [
            (WebhookFormat::Slack, "/text", 4_000),
            (WebhookFormat::Dingtalk, "/text/content", 4_000),
            (WebhookFormat::Wecom, "/text/content", 2_048),
            (WebhookFormat::Feishu, "", 20_000),
            (WebhookFormat::Teams, "", 28_000),
        ] {
            let request = render(format, &events).remove(0);
            let document = body(&request);
            let limited = document.pointer(pointer).unwrap().as_str().unwrap_or(&request.body);
            assert!(limited.len() <= max_bytes, "{format:?}: {}", limited.len());
            let shown = limited.matches("[CRITICAL]").count();
            assert!(
                shown > 0 && limited.contains(&format!("and {} more", 500 - shown)),
                "{limited}"
            );
        }
    }
}

#[test]
fn an_error_inside_a_successful_response_is_an_error() {
    for (format, body, expected) in [
        (WebhookFormat::Dingtalk, r#"{"errcode":0,"errmsg":"ok"}"#, true),
        (WebhookFormat::Dingtalk, r#"{"errcode":310000,"errmsg":"sign not match"}"#, false),
        (WebhookFormat::Wecom, r#"{"errcode":93000}"#, false),
        (WebhookFormat::Wecom, "<html>a captive portal</html>", false),
        (WebhookFormat::Feishu, r#"{"code":0}"#, true),
        (WebhookFormat::Feishu, r#"{"StatusCode":0}"#, true),
        (WebhookFormat::Feishu, r#"{"code":19021,"StatusCode":0}"#, false),
        (WebhookFormat::Feishu, "[]", false),
        (WebhookFormat::Teams, "", true),
        (WebhookFormat::Teams, "Microsoft Teams endpoint returned HTTP error 429", false),
    ] {
        assert_eq!(is_accepted(format, body), expected, "{format:?} {body}");
    }
}
