//! Sends a notification as a plain text email.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use ballast_api::base::blocking::off_runtime;
use ballast_model::spec::notifier::{NotifierEmail, NotifierSecrets, SmtpEncryption};
use ballast_model::{Message, message};
use lettre::address::Envelope;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use tokio::sync::Mutex;

use super::{DELIVERY_TIMEOUT, quote};
use crate::format::{Markup, Notification};

const BODY_MAX_BYTES: usize = 64 * 1024;
const DEFERRED_MAX_COUNT: usize = 64;
/// Greylisting usually lasts for 5 minutes.
const DEFERRED_LIFE: Duration = Duration::from_secs(20 * 60);
const RETRY_PAUSE: Duration = Duration::from_secs(60);

type AnyError = Box<dyn Error + Send + Sync>;

/// An email that is ready to be sent.
struct Letter {
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Address,
    bytes: Vec<u8>,
}

/// An email that some recipients got, and that the server has rejected temporarily for others, as greylisting does.
struct Deferred {
    letter: Letter,
    to: Vec<Address>,
    since: Instant,
}

/// A notifier's deferred emails. They are sent before each new one, so that no problem arrives after its recovery.
#[derive(Clone, Default)]
pub(crate) struct Backlog(Arc<Mutex<Vec<Deferred>>>);

/// One closed mailbox does not keep the message from the other recipients, but is an error.
pub(super) async fn send(
    settings: &NotifierEmail,
    secrets: &NotifierSecrets,
    notification: &Notification<'_>,
    delivered_count: &mut usize,
    backlog: &Backlog,
) -> Result<(), Message> {
    backlog.flush().await;
    let mut rejected = Vec::new();
    let sending = async {
        let letter = prepare(settings, secrets, notification).await?;
        let to: Vec<Address> = settings.to.iter().map(|it| it.parse()).collect::<Result<_, _>>()?;
        let result = letter.send(to.clone()).await;
        let mut is_delivered = result.is_ok();
        if to.len() > 1 && response(&result).is_some() {
            let failed = letter.send_to_each(&to).await;
            is_delivered = failed.len() < to.len();
            rejected.extend(failed.iter().filter(|_| is_delivered).map(|it| it.0.to_string()));
            let to_retry = temporary(failed);
            if is_delivered && !to_retry.is_empty() {
                backlog.push(Deferred { letter, to: to_retry, since: Instant::now() }).await;
            }
        }
        *delivered_count = if is_delivered { notification.events.len() } else { 0 };
        result
    };
    let Err(error) = sending.await else { return Ok(()) };
    let error = quote(&error.to_string(), secrets);
    Err(match rejected.is_empty() {
        true => message!("notifier.smtp_failed", "SMTP: {error}", error),
        false => message!(
            "notifier.smtp_recipients_rejected",
            "SMTP: the other recipients got it, but the server rejected {addresses}: {error}",
            addresses = rejected.join(", "),
            error
        ),
    })
}

/// The recipients for whom another attempt may succeed.
fn temporary(failed: Vec<(Address, bool)>) -> Vec<Address> {
    failed.into_iter().filter(|(_, is_permanent)| !is_permanent).map(|it| it.0).collect()
}

/// The error, if it is the server's response.
fn response(result: &Result<(), AnyError>) -> Option<&smtp::Error> {
    result.as_ref().err()?.downcast_ref::<smtp::Error>().filter(|it| it.status().is_some())
}

impl Letter {
    async fn send(&self, to: Vec<Address>) -> Result<(), AnyError> {
        let envelope = Envelope::new(Some(self.from.clone()), to)?;
        self.transport.send_raw(&envelope, &self.bytes).await?;
        Ok(())
    }

    /// Returns the recipients that did not get it, each with whether that is permanent.
    async fn send_to_each(&self, to: &[Address]) -> Vec<(Address, bool)> {
        let mut failed = Vec::new();
        for address in to {
            let result = self.send(vec![address.clone()]).await;
            let is_permanent = response(&result).is_some_and(smtp::Error::is_permanent);
            failed.extend(result.is_err().then(|| (address.clone(), is_permanent)));
        }
        failed
    }
}

impl Backlog {
    pub(super) async fn is_empty(&self) -> bool {
        self.0.lock().await.is_empty()
    }

    /// Adds an email unless too many are waiting. The first one starts the retries.
    async fn push(&self, deferred: Deferred) {
        let mut waiting = self.0.lock().await;
        if waiting.is_empty() {
            let backlog = self.clone();
            tokio::spawn(async move {
                while !backlog.is_empty().await {
                    tokio::time::sleep(RETRY_PAUSE).await;
                    backlog.flush().await;
                }
            });
        }
        if waiting.len() < DEFERRED_MAX_COUNT {
            waiting.push(deferred);
        }
    }

    /// Tries the waiting emails once, oldest first.
    async fn flush(&self) {
        let flushing = async {
            let mut waiting = self.0.lock().await;
            let count = waiting.len();
            waiting.retain(|it| it.since.elapsed() < DEFERRED_LIFE);
            if waiting.len() < count {
                tracing::warn!(email_count = count - waiting.len(), "stopped retrying emails");
            }
            for it in waiting.iter_mut() {
                it.to = temporary(it.letter.send_to_each(&it.to).await);
            }
            waiting.retain(|it| !it.to.is_empty());
        };
        // A slow server must leave time for the new email.
        let _timed_out = tokio::time::timeout(DELIVERY_TIMEOUT / 3, flushing).await;
    }
}

async fn prepare(
    settings: &NotifierEmail,
    secrets: &NotifierSecrets,
    notification: &Notification<'_>,
) -> Result<Letter, AnyError> {
    let from: Address = settings.from.parse()?;
    let owned = settings.clone();
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&settings.host)
        .port(settings.port())
        .tls(off_runtime(move || tls(&owned)).await?)
        .hello_name(ClientId::Domain(from.domain().to_owned()));
    if let Some((username, password)) = settings.username.clone().zip(secrets.password.clone()) {
        transport = transport.credentials(Credentials::new(username, password));
    }
    let bytes = compose(from.clone(), &settings.to, notification)?.formatted();
    Ok(Letter { transport: transport.build(), from, bytes })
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
