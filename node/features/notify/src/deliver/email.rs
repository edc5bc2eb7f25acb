//! Sends a notification as a plain text email.

use std::error::Error;
use std::time::{Duration, UNIX_EPOCH};

use ballast_api::base::blocking::off_runtime;
use ballast_model::spec::notifier::{NotifierEmail, NotifierSecrets, SmtpEncryption};
use ballast_model::{Message, message};
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};

use super::quote;
use crate::format::{Markup, Notification};

const BODY_MAX_BYTES: usize = 64 * 1024;

type AnyError = Box<dyn Error + Send + Sync>;

/// One closed mailbox does not keep the message from the other recipients, but is an error.
pub(super) async fn send(
    settings: &NotifierEmail,
    secrets: &NotifierSecrets,
    notification: &Notification<'_>,
    delivered_count: &mut usize,
) -> Result<(), Message> {
    let result = submit(settings, secrets, notification, false).await;
    let response = result.as_ref().err().and_then(|it| it.downcast_ref::<smtp::Error>()?.status());
    let may_reach_others = response.is_some() && settings.to.len() > 1;
    if result.is_ok()
        || may_reach_others && submit(settings, secrets, notification, true).await.is_ok()
    {
        *delivered_count = notification.events.len();
    }
    result.map_err(|error| {
        let error = quote(&error.to_string(), secrets);
        message!("notifier.smtp_failed", "SMTP: {error}", error)
    })
}

async fn submit(
    settings: &NotifierEmail,
    secrets: &NotifierSecrets,
    notification: &Notification<'_>,
    skips_rejected: bool,
) -> Result<(), AnyError> {
    let from: Address = settings.from.parse()?;
    let owned = settings.clone();
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&settings.host)
        .port(settings.port())
        .tls(off_runtime(move || tls(&owned)).await?)
        .hello_name(ClientId::Domain(from.domain().to_owned()))
        .allow_partial_recipients(skips_rejected);
    if let Some((username, password)) = settings.username.clone().zip(secrets.password.clone()) {
        transport = transport.credentials(Credentials::new(username, password));
    }
    let email = compose(from, &settings.to, notification)?;
    transport.build::<Tokio1Executor>().send(email).await?;
    Ok(())
}

fn compose(
    from: Address,
    to: &[String],
    notification: &Notification<'_>,
) -> Result<lettre::Message, AnyError> {
    let Notification { node, notifier, at_ms, .. } = *notification;
    let id =
        format!("<{at_ms}.{}@{}>", notification.id(&format!("{node} {notifier}")), from.domain());
    // RFC 3834 §5: no vacation replies.
    let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
    let mut email = lettre::Message::builder()
        .message_id(Some(id))
        .date(UNIX_EPOCH + Duration::from_millis(at_ms))
        .from(Mailbox::new(Some("Ballast".to_owned()), from))
        .subject(notification.subject())
        .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
        .header(ContentType::TEXT_PLAIN);
    for address in to {
        email = email.to(Mailbox::new(None, address.parse()?));
    }
    let lines = notification.lines(Markup::None, BODY_MAX_BYTES).join("\n\n");
    Ok(email.body(format!("{lines}\n\nSent by notifier {notifier} on node {node}.\n"))?)
}

/// It may read the system's trust store, and therefore block.
fn tls(settings: &NotifierEmail) -> Result<Tls, AnyError> {
    let mode = match settings.encryption {
        SmtpEncryption::Starttls => Tls::Required,
        SmtpEncryption::Tls => Tls::Wrapper,
        SmtpEncryption::None => return Ok(Tls::None),
    };
    let mut parameters = TlsParameters::builder(settings.host.clone());
    if let Some(pem) = &settings.ca_pem {
        let roots = Certificate::from_pem(pem.as_bytes())?;
        parameters =
            parameters.certificate_store(CertificateStore::None).add_root_certificate(roots);
    }
    Ok(mode(parameters.build_rustls()?))
}
