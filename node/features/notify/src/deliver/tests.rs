use std::sync::Arc;

use ballast_model::spec::notifier::NotifierEmail;
use ballast_test_kit::certificates::Ca;
use ballast_test_kit::wait::soon;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::event::EventType;
use crate::format::tests::{event, notification};

/// What a client sent to the SMTP server, before and after the TLS handshake.
#[derive(Debug, Default)]
struct Transcript {
    plain: String,
    encrypted: String,
}

/// Serves SMTP commands. Returns whether the client asked for STARTTLS.
async fn converse(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    (greeting, extension): (&str, &str),
    heard: &mut String,
) -> bool {
    let (mut stream, mut is_in_data) = (BufReader::new(stream), false);
    let (mut reply, mut line) = (greeting.to_owned(), String::new());
    loop {
        let is_written =
            stream.write_all(reply.as_bytes()).await.is_ok() && stream.flush().await.is_ok();
        if line == "STARTTLS\r\n" {
            return true;
        }
        line.clear();
        if !is_written || stream.read_line(&mut line).await.unwrap_or(0) == 0 {
            return false;
        }
        heard.push_str(&line);
        let was_in_data = is_in_data;
        is_in_data = if was_in_data { line != ".\r\n" } else { line == "DATA\r\n" };
        reply = match line.get(..4) {
            _ if was_in_data && is_in_data => String::new(),
            Some("EHLO") => format!("250-mail.test\r\n250 {extension}\r\n"),
            Some("STAR") => "220 ready\r\n".to_owned(),
            Some("AUTH") => "235 accepted\r\n".to_owned(),
            Some("RCPT") if line.contains("gone@") => "550 5.1.1 no such mailbox\r\n".to_owned(),
            Some("RCPT") if line.contains("grey@") && heard.matches("TO:<grey@").count() < 3 => {
                "451 4.7.1 try again later\r\n".to_owned()
            }
            Some("DATA") => "354 go on\r\n".to_owned(),
            _ => "250 ok\r\n".to_owned(),
        };
    }
}

/// Sends one event to a server on loopback whose encryption is `server`.
async fn send_to(server: &str, changes: Value, event: Event) -> (Result<(), String>, Transcript) {
    const GREETING: &str = "220 mail.test\r\n";
    let (ca, listener) = (Ca::new("mail"), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let tls = ca.issue(&["127.0.0.1"]).server(rustls::ALL_VERSIONS, None);
    let mut settings = json!({
        "host": "127.0.0.1", "port": listener.local_addr().unwrap().port(), "ca_pem": ca.pem,
        "username": "lb", "from": "lb@example.com", "to": ["ops@example.com"],
    });
    settings.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let settings: NotifierEmail = serde_json::from_value(settings).unwrap();
    let (tls, mut heard) = (TlsAcceptor::from(Arc::new(tls)), Transcript::default());
    let serving = async {
        while let Ok((mut stream, _)) = listener.accept().await {
            let extension = if server == "starttls" { "STARTTLS" } else { "AUTH PLAIN" };
            if (server == "tls"
                || converse(&mut stream, (GREETING, extension), &mut heard.plain).await)
                && let Ok(stream) = tls.accept(stream).await
            {
                let greeting = if server == "tls" { GREETING } else { "" };
                converse(stream, (greeting, "AUTH PLAIN"), &mut heard.encrypted).await;
            }
        }
    };
    let secrets = NotifierSecrets { password: Some("hunter2".to_owned()), ..Default::default() };
    let events = [event];
    let sending = async {
        let backlog = Backlog::default();
        let result =
            email::send(&settings, &secrets, &notification(&events), &mut 0, &backlog).await;
        if !backlog.is_empty().await {
            let events = [Event { kind: EventType::Recovery, ..events[0].clone() }];
            email::send(&settings, &secrets, &notification(&events), &mut 0, &backlog)
                .await
                .unwrap();
        }
        result
    };
    let result = soon(async {
        tokio::select! {
            result = sending => result,
            () = serving => panic!("the listener has failed"),
        }
    })
    .await;
    (result.map_err(|it| it.text), heard)
}

fn problem() -> Event {
    event(EventType::Problem, "pool web is down")
}

#[tokio::test]
async fn email_and_its_login_travel_only_over_tls() {
    for mode in ["starttls", "tls"] {
        let (result, heard) = send_to(mode, json!({ "encryption": mode }), problem()).await;
        assert_eq!(result, Ok(()), "{heard:?}");
        assert!(!heard.plain.contains("AUTH") && !heard.plain.contains("MAIL"), "{heard:?}");
        for expected in [
            &format!("AUTH PLAIN {}", STANDARD.encode("\0lb\0hunter2")),
            "RCPT TO:<ops@example.com>",
            "Subject: Ballast prod: 1 problem - pool web is down\r\n",
            "Content-Type: text/plain",
            "\r\n[CRITICAL] pool web is down",
        ] {
            assert!(heard.encrypted.contains(expected), "{expected} in {heard:?}");
        }
    }
}

#[tokio::test]
async fn nothing_is_sent_to_a_server_without_starttls_or_a_trusted_certificate() {
    let other_ca = json!({ "ca_pem": Ca::new("other").pem });
    for (server, changes, expected) in
        [("none", json!({}), "STARTTLS is not supported"), ("starttls", other_ca, "certificate")]
    {
        let (result, heard) = send_to(server, changes, problem()).await;
        assert!(result.as_ref().is_err_and(|it| it.contains(expected)), "{result:?}");
        assert!(!heard.plain.contains("AUTH") && heard.encrypted.is_empty(), "{heard:?}");
    }
}

#[tokio::test]
async fn quoted_text_adds_no_header_and_does_not_end_the_email() {
    let event = event(EventType::Problem, "a\r\nBcc: spy@example.com\r\n.\r\nQUIT");
    let changes = json!({ "encryption": "none", "username": null });
    let (result, heard) = send_to("none", changes, event).await;
    assert_eq!(result, Ok(()));
    assert!(heard.plain.contains("spy@") && !heard.plain.contains("\nBcc:"), "{heard:?}");
    assert_eq!(heard.plain.matches("\r\n.\r\n").count(), 1, "{heard:?}");
}

#[tokio::test]
async fn an_unknown_recipient_is_an_error_but_does_not_block_the_others() {
    let changes = json!({ "to": ["gone@example.com", "ops@example.com"] });
    let (result, heard) = send_to("starttls", changes, problem()).await;
    assert!(
        result.as_ref().is_err_and(
            |it| it.contains("rejected gone@example.com: ") && it.contains("no such mailbox")
        ),
        "{result:?}"
    );
    assert!(heard.encrypted.contains("[CRITICAL]"), "{heard:?}");
}

#[tokio::test]
async fn a_greylisted_recipient_gets_a_problem_before_its_recovery_and_the_others_only_once() {
    let changes = json!({ "to": ["grey@example.com", "ops@example.com"] });
    let (_, heard) = send_to("starttls", changes, problem()).await;
    let emails: Vec<_> =
        heard.encrypted.split("MAIL FROM").filter(|it| it.contains("DATA\r\n")).collect();
    let has = |text: &str| emails.iter().map(|it| it.contains(text)).collect::<Vec<_>>();
    assert_eq!(has("RCPT TO:<ops@"), [true, false, true], "{heard:?}");
    assert_eq!(has("RCPT TO:<grey@"), [false, true, true], "{heard:?}");
    assert_eq!(has("[RESOLVED]"), [false, false, true], "{heard:?}");
}

#[test]
fn secrets_are_hidden_in_any_encoding() {
    for url in [
        "https://a.test/hook?sig=SEKRET%2Bcdefgh%3D&t=abc1234",
        "https://a.test?sig=SEKRET%2Bcdefgh%3D&t=abc1234",
    ] {
        let secrets = NotifierSecrets { url: Some(url.to_owned()), ..Default::default() };
        assert_eq!(quote("sig=SEKRET+cdefgh=&t=abc1234", &secrets), "sig=***+***=&t=***");
        assert_eq!(quote("sig%3DSEKRET%252Bcdefgh", &secrets), "sig%3D***%252B***");
    }
}

#[test]
fn a_response_is_quoted_without_the_secrets_that_it_echoes() {
    let secrets = NotifierSecrets {
        url: Some("https://hooks.test/hook/T0123456789?key=abcdefgh-1".to_owned()),
        routing_key: Some("r0ut1ng".to_owned()),
        ..Default::default()
    };
    assert_eq!(
        quote("Cannot POST /hook/T0123456789?key=abcdefgh-1\nbad key r0ut1ng\n", &secrets),
        "Cannot POST /hook/***?key=*** bad key ***"
    );
}
