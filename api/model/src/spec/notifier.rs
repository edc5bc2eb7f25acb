//! Notifiers: where the cluster sends its problems, recoveries and failovers.
//!
//! Invariant: a stored password or routing key is never sent to another server than the one it was entered for.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::identity_provider::has_host;
use super::scope::Scope;
use super::tls::{tidy_pem, validate_ca_pem};
use crate::base::kind::Kind;
use crate::base::limits::{NOTIFIER_RECIPIENT_MAX_COUNT, NOTIFIER_TEXT_MAX_BYTES};
use crate::base::message::Message;
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;

/// A destination for notifications about problems, recoveries, failovers and expiring certificates. Set either `email`
/// or `webhook`.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct NotifierSpec {
    /// Whether notifications are sent. A disabled notifier can still be tested.
    #[field(default = true)]
    pub enabled: bool,
    /// Whether sending is paused. The problems that remain are sent when the silence ends. Operators can set this with
    /// `ballastctl notifier silence`.
    #[field(omit_default)]
    pub silenced: bool,
    /// Sends notifications by email.
    pub email: Option<NotifierEmail>,
    /// Sends notifications to a chat service, to PagerDuty, or to your own HTTP endpoint.
    pub webhook: Option<NotifierWebhook>,
    /// The lowest severity of the problems that are sent. It does not apply to failovers.
    #[field(default)]
    pub min_severity: NotifierSeverity,
    /// The events that are sent. If omitted, all of them are sent.
    #[field(omit_default, count = 0..=4)]
    pub events: Vec<NotifierEvent>,
    /// Label selectors such as `team=web`. Only what an account with this scope sees in the status is sent. If omitted,
    /// everything is sent.
    #[field(omit_default)]
    #[schema(value_type = Vec<String>)]
    pub scope: Scope,
    /// How long a problem or a recovery must last before it is sent, in seconds. Events within this time are grouped
    /// into one message.
    #[field(default = 30, range = 0..=3_600)]
    pub group_wait_s: u32,
    /// How often unresolved problems are sent again, in seconds. 0 turns reminders off.
    #[field(default = 14_400, range = 0..=604_800)]
    pub repeat_interval_s: u32,
    /// The URL, keys and password, encrypted with the cluster key. Set by the server only, never returned.
    pub secrets_sealed: Option<Sealed>,
}

/// An SMTP server and the recipients.
#[settings]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotifierEmail {
    /// Host name or IP address of the SMTP server.
    #[field(length = 1..=253)]
    pub host: String,
    /// Port of the SMTP server. The default is 587 for `starttls`, 465 for `tls` and 25 for `none`.
    #[field(range = 1..=u16::MAX)]
    pub port: Option<u16>,
    /// How the connection is encrypted. The server's certificate is always verified.
    #[field(default)]
    pub encryption: SmtpEncryption,
    /// CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Username for SMTP authentication, which requires encryption.
    #[field(length = 1..=NOTIFIER_TEXT_MAX_BYTES)]
    pub username: Option<String>,
    /// Password for SMTP authentication. Write-only. If omitted in an update, the stored password is kept, unless
    /// `host`, `port` or `username` changes.
    pub password: Option<String>,
    /// Email address of the sender.
    pub from: String,
    /// Email addresses of the recipients.
    #[field(count = 1..=NOTIFIER_RECIPIENT_MAX_COUNT)]
    pub to: Vec<String>,
}

/// How an SMTP connection is encrypted.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SmtpEncryption {
    /// Upgrade the connection with STARTTLS, and fail if the server does not offer it.
    #[default]
    Starttls,
    /// Use TLS from the start (implicit TLS).
    Tls,
    /// Do not encrypt. Use this only for a relay on a trusted network.
    None,
}

/// An HTTP endpoint that receives notifications as POST requests.
#[settings]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotifierWebhook {
    /// The format of the requests. Changing it discards the stored URL, routing key and secret.
    #[field(default)]
    pub format: WebhookFormat,
    /// URL of the webhook. Write-only. If omitted in an update, the stored URL is kept. For `pagerduty`, the default is
    /// `https://events.pagerduty.com/v2/enqueue`.
    pub url: Option<String>,
    /// Integration key of the PagerDuty service. Write-only. If omitted in an update, the stored key is kept, unless
    /// `url` changes.
    pub routing_key: Option<String>,
    /// Secret that requests are signed with, for `json`, `dingtalk` and `feishu`. Write-only. If omitted in an update,
    /// the stored secret is kept. An empty string removes it.
    pub secret: Option<String>,
    /// CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is used.
    pub ca_pem: Option<String>,
}

/// The format of a webhook's requests.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WebhookFormat {
    /// Ballast's own JSON document.
    #[default]
    Json,
    /// A Slack incoming webhook.
    Slack,
    /// A Microsoft Teams workflow.
    Teams,
    /// The PagerDuty Events API v2.
    Pagerduty,
    /// A DingTalk custom bot.
    Dingtalk,
    /// A Feishu or Lark custom bot.
    Feishu,
    /// A WeCom group bot.
    Wecom,
}

/// The lowest severity that a notifier sends.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NotifierSeverity {
    /// Only critical problems.
    Critical,
    /// Critical problems and warnings.
    #[default]
    Warning,
    /// Everything that the status lists.
    Info,
}

/// A type of event that a notifier can send.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotifierEvent {
    /// Problems in the status, except those of certificates.
    Problems,
    /// Problems of certificates, such as an upcoming expiry or a failed renewal.
    Certificates,
    /// The end of a problem that was sent.
    Recoveries,
    /// A traffic group has moved to another node.
    Failovers,
}

/// What [`NotifierSpec::secrets_sealed`] holds, as JSON.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NotifierSecrets {
    /// The webhook's URL.
    pub url: Option<String>,
    /// The PagerDuty integration key.
    pub routing_key: Option<String>,
    /// The signing secret.
    pub secret: Option<String>,
    /// The SMTP password.
    pub password: Option<String>,
}

impl NotifierSpec {
    /// `email`, or the webhook's format.
    pub fn type_name(&self) -> &'static str {
        self.webhook.as_ref().map_or("email", |it| it.format.as_str())
    }

    /// Whether events of this type are sent.
    pub fn sends(&self, event: NotifierEvent) -> bool {
        self.events.is_empty() || self.events.contains(&event)
    }

    /// Whether the secrets of `previous` may be used for this spec.
    pub fn is_same_destination(&self, previous: &Self) -> bool {
        let login = |spec: &Self| {
            spec.email.as_ref().map(|it| (it.host.clone(), it.port(), it.username.clone()))
        };
        self.type_name() == previous.type_name() && login(self) == login(previous)
    }

    /// Whether it has a secret that is not encrypted.
    pub fn has_plaintext(&self) -> bool {
        self.given_secrets() != NotifierSecrets::default()
    }

    /// Removes the plaintext secrets, and returns them completed from `stored`. If one is invalid or missing, it
    /// changes nothing and returns `None`, so that validation reports the error.
    pub fn take_secrets(&mut self, stored: NotifierSecrets) -> Option<NotifierSecrets> {
        let given = self.given_secrets();
        let is_same_url = given.url.is_none() || given.url == stored.url;
        let secrets = NotifierSecrets {
            url: given.url.or(stored.url),
            routing_key: given.routing_key.or(stored.routing_key.filter(|_| is_same_url)),
            secret: given.secret.or(stored.secret).filter(|it| !it.is_empty()),
            password: given.password.or(stored.password),
        };
        let mut errors = FieldErrors::default();
        self.check_secrets(&secrets, &mut errors);
        errors.is_empty().then(|| {
            self.redact();
            secrets
        })
    }

    fn given_secrets(&self) -> NotifierSecrets {
        let webhook = self.webhook.as_ref();
        NotifierSecrets {
            url: webhook.and_then(|it| it.url.clone()),
            routing_key: webhook.and_then(|it| it.routing_key.clone()),
            secret: webhook.and_then(|it| it.secret.clone()),
            password: self.email.as_ref().and_then(|it| it.password.clone()),
        }
    }

    fn check_secrets(&self, secrets: &NotifierSecrets, errors: &mut FieldErrors) {
        if let Some(email) = &self.email {
            errors.within("email", |errors| email.check_password(secrets, errors));
        }
        if let Some(webhook) = &self.webhook {
            errors.within("webhook", |errors| webhook.format.check_secrets(secrets, errors));
        }
    }
}

impl NotifierEmail {
    /// The configured port, or the standard port for the encryption.
    pub fn port(&self) -> u16 {
        self.port.unwrap_or(match self.encryption {
            SmtpEncryption::Starttls => 587,
            SmtpEncryption::Tls => 465,
            SmtpEncryption::None => 25,
        })
    }

    fn check(&self, errors: &mut FieldErrors) {
        let is_host = self.host.parse::<std::net::IpAddr>().is_ok() || is_domain(&self.host);
        errors.require(is_host, "host", "invalid_value", || {
            message!(
                "notifier.invalid_host",
                "must be a host name or an IP address, without a port"
            )
        });
        let invalid_address = || {
            message!(
                "notifier.invalid_address",
                "must be a single email address, such as ops@example.com"
            )
        };
        errors.require(is_mailbox(&self.from), "from", "invalid_address", invalid_address);
        errors.within("to", |errors| {
            for (i, to) in self.to.iter().enumerate().take(NOTIFIER_RECIPIENT_MAX_COUNT) {
                errors.require(is_mailbox(to), i, "invalid_address", invalid_address);
            }
        });
        let is_exposed = self.username.is_some() && self.encryption == SmtpEncryption::None;
        errors.require(!is_exposed, "username", "not_allowed", || {
            only_with("encryption", "starttls, tls")
        });
        if let Some(pem) = &self.ca_pem {
            validate_ca_pem(errors, "ca_pem", pem);
        }
    }

    fn check_password(&self, secrets: &NotifierSecrets, errors: &mut FieldErrors) {
        match (&self.username, &secrets.password) {
            (Some(_), Some(it)) => errors.length("password", it.len(), 1, NOTIFIER_TEXT_MAX_BYTES),
            (Some(_), None) => errors.push("password", "required", secret_required()),
            (None, Some(_)) => errors.push(
                "password",
                "not_allowed",
                message!(
                    "field.requires_field",
                    "is only allowed when {field} is set",
                    field = "username"
                ),
            ),
            (None, None) => {}
        }
    }
}

impl WebhookFormat {
    fn check_secrets(self, secrets: &NotifierSecrets, errors: &mut FieldErrors) {
        let is_pagerduty = self == Self::Pagerduty;
        match &secrets.url {
            Some(url) => errors.require(is_url(url), "url", "invalid_url", || {
                message!(
                    "notifier.invalid_url",
                    "must be an https:// or http:// URL without a username, password or fragment"
                )
            }),
            None => errors.require(is_pagerduty, "url", "required", secret_required),
        }
        match &secrets.routing_key {
            Some(_) if !is_pagerduty => {
                errors.push("routing_key", "not_allowed", only_with("format", "pagerduty"));
            }
            Some(key) => errors.length("routing_key", key.len(), 1, NOTIFIER_TEXT_MAX_BYTES),
            None => errors.require(!is_pagerduty, "routing_key", "required", secret_required),
        }
        if let Some(secret) = secrets.secret.as_ref().filter(|it| !it.is_empty()) {
            let can_sign = matches!(self, Self::Json | Self::Dingtalk | Self::Feishu);
            errors.length("secret", secret.len(), 1, NOTIFIER_TEXT_MAX_BYTES);
            errors.require(can_sign, "secret", "not_allowed", || {
                only_with(
                    "format",
                    &[Self::Json, Self::Dingtalk, Self::Feishu].map(Self::as_str).join(", "),
                )
            });
        }
    }
}

impl Spec for NotifierSpec {
    const KIND: Kind = Kind::Notifier;

    fn tidy(&mut self) {
        let of_email = self.email.as_mut().and_then(|it| it.ca_pem.as_mut());
        let of_webhook = self.webhook.as_mut().and_then(|it| it.ca_pem.as_mut());
        for pem in of_email.into_iter().chain(of_webhook) {
            tidy_pem(pem, Content::Certificate);
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        let has_one = self.email.is_some() != self.webhook.is_some();
        errors.require(has_one, "webhook", "invalid_value", || {
            message!("notifier.one_destination", "set either email or webhook, but not both")
        });
        if let Some(email) = &self.email {
            errors.within("email", |errors| email.check(errors));
        }
        if let Some(pem) = self.webhook.as_ref().and_then(|it| it.ca_pem.as_ref()) {
            errors.within("webhook", |errors| validate_ca_pem(errors, "ca_pem", pem));
        }
        // Encrypted secrets were checked when they were taken.
        if self.secrets_sealed.is_none() {
            self.check_secrets(&self.given_secrets(), errors);
        }
        self.scope.validate(false, errors);
    }

    fn inherit(&mut self, previous: &Self) {
        let is_omitted = self.secrets_sealed.is_none() && !self.has_plaintext();
        if is_omitted && self.is_same_destination(previous) {
            self.secrets_sealed.clone_from(&previous.secrets_sealed);
        }
    }

    fn redact(&mut self) {
        self.secrets_sealed = None;
        if let Some(email) = &mut self.email {
            email.password = None;
        }
        if let Some(webhook) = &mut self.webhook {
            (webhook.url, webhook.routing_key, webhook.secret) = (None, None, None);
        }
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secrets_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secrets_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secrets_sealed.as_ref().map(|_| "secrets_sealed")
    }
}

impl fmt::Debug for NotifierEmail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NotifierEmail").field("host", &self.host).finish_non_exhaustive()
    }
}

impl fmt::Debug for NotifierWebhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NotifierWebhook").field("format", &self.format).finish_non_exhaustive()
    }
}

impl fmt::Debug for NotifierSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NotifierSecrets")
    }
}

fn secret_required() -> Message {
    message!(
        "notifier.secret_required",
        "is required for a new notifier, and when the destination changes"
    )
}

fn only_with(field: &str, value: &str) -> Message {
    message!("field.requires_value", "is only allowed when {field} is {value}", field, value)
}

fn is_url(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    url.len() <= NOTIFIER_TEXT_MAX_BYTES
        && url.bytes().all(|b| b.is_ascii_graphic() && !b"#\\\"<>`".contains(&b))
        && rest.and_then(|it| it.split(['/', '?']).next()).is_some_and(has_host)
}

fn is_domain(name: &str) -> bool {
    has_only_parts_of(name, b"-_")
}

/// Whether `text` is one ASCII address in the dot-atom form (RFC 5322 §3.4.1), without a display name.
fn is_mailbox(text: &str) -> bool {
    let is_user = |user: &str| user.len() <= 64 && has_only_parts_of(user, b"!#$%&'*+-/=?^_`{|}~");
    text.len() <= 254
        && text.split_once('@').is_some_and(|(user, at)| is_user(user) && is_domain(at))
}

/// Whether every part between the dots consists of one or more letters, digits and `symbols`.
fn has_only_parts_of(text: &str, symbols: &[u8]) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || symbols.contains(&b);
    text.split('.').all(|part| !part.is_empty() && part.bytes().all(is_allowed))
}
