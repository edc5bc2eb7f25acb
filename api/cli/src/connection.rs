//! Which node to speak with, how it is recognised, and as whom.
//!
//! A stored credential goes only to the server that it was stored for, or to one that proves the
//! authority that was pinned with it: to name another address is not enough to be sent it.

use std::path::Path;

use ballast_client::{Client, Trust};
use ballast_model::pem::{self, Content, text_of};

use crate::contexts;
use crate::environment::Environment;
use crate::failure::Failure;
use crate::settings::{Settings, StoredTrust};

/// Everything that a client needs.
#[derive(Debug)]
pub(crate) struct Access {
    /// The node, or several, separated by commas.
    pub(crate) url: String,
    /// How it is recognised.
    pub(crate) trust: StoredTrust,
    /// An API token or a session.
    pub(crate) bearer: String,
}

/// The client that the environment and the stored settings make.
pub(crate) fn client(environment: &Environment) -> Result<Client, Failure> {
    let stored = match &environment.settings_path {
        Some(path) => Settings::load(path)?,
        None => None,
    };
    if stored.is_none()
        && let Some(failure) = contexts::not_signed_in(environment)
    {
        return Err(failure);
    }
    let access = access(environment, stored.as_ref())?;
    open(&access.url, access.trust.to_trust(), Some(&access.bearer))
}

/// A client of the nodes in `url`, of which it uses the first that accepts a connection.
pub(crate) fn open(url: &str, trust: Trust, bearer: Option<&str>) -> Result<Client, Failure> {
    let mut urls = urls(url);
    let first = Client::builder(urls.next().unwrap_or_default());
    let builder = urls.fold(first, ballast_client::ClientBuilder::or_url).trust(trust);
    Ok(match bearer {
        Some(bearer) => builder.bearer(bearer).build()?,
        None => builder.build()?,
    })
}

/// The addresses in a list that commas or spaces separate.
pub(crate) fn urls(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ' ']).filter(|url| !url.is_empty())
}

/// Rejects URLs with credentials. Call it before anything can quote them.
pub(crate) fn check_has_no_secret(list: &str) -> Result<(), Failure> {
    if !list.contains('@') && !list.contains("blst_") {
        return Ok(());
    }
    let why = "the URL must not contain credentials; use `ballastctl login URL --username USER`, or set BALLAST_TOKEN";
    Err(Failure::Usage(why.to_owned()))
}

/// Whether one of the addresses in `list` is reached without TLS.
pub(crate) fn has_plain_http(list: &str) -> bool {
    urls(list).any(|url| url.to_ascii_lowercase().starts_with("http:"))
}

/// Trust in the CA certificates of a PEM file; whatever else the file holds is left out.
pub(crate) fn trust_in_file(file: &Path) -> Result<StoredTrust, Failure> {
    // Ansible accepts the certificate itself in the same variable.
    if let Some(text) = file.to_str().filter(|text| text.contains("-----BEGIN ")) {
        return match pem::read(text, Content::Certificate) {
            Ok(certificates) => Ok(StoredTrust::CaCertificate { pem: certificates.to_text(text) }),
            Err(fault) => Err(Failure::Usage(format!("the CA certificate {fault}"))),
        };
    }
    let bytes = std::fs::read(file).map_err(|source| Failure::unreadable(file, &source))?;
    let text = text_of(&bytes);
    match pem::read(&text, Content::Certificate) {
        Ok(certificates) => Ok(StoredTrust::CaCertificate { pem: certificates.to_text(&text) }),
        Err(fault) => Err(Failure::Usage(format!("{} {fault}", file.display()))),
    }
}

/// The environment's word over that of the settings.
pub(crate) fn access(
    environment: &Environment,
    stored: Option<&Settings>,
) -> Result<Access, Failure> {
    let Some(url) = environment.url.clone().or_else(|| stored.map(|stored| stored.url.clone()))
    else {
        return Err(Failure::Usage(
            "not signed in; run `ballastctl login URL`, or set BALLAST_URL and BALLAST_TOKEN"
                .to_owned(),
        ));
    };
    check_has_no_secret(&url)?;
    // A pinned authority recognises the whole cluster, anything else one address.
    let stored = stored.filter(|stored| {
        stored.url == url || matches!(stored.trust, StoredTrust::CaFingerprint { .. })
    });
    // A stored session keeps the trust that it was opened with: the variable may be set for Ansible.
    let ca_cert =
        environment.ca_cert.as_ref().filter(|_| environment.token.is_some() || stored.is_none());
    let trust = match (&environment.ca_fingerprint, ca_cert, stored) {
        (Some(sha256), ..) => StoredTrust::CaFingerprint { sha256: sha256.clone() },
        (None, Some(file), _) => trust_in_file(file)?,
        (None, None, Some(stored)) => stored.trust.clone(),
        (None, None, None) => StoredTrust::System,
    };
    let credential = stored.filter(|stored| stored.trust == trust).map(|stored| &stored.credential);
    let bearer = match (&environment.token, credential) {
        (Some(token), _) => token.clone(),
        (None, Some(credential)) => credential.bearer().to_owned(),
        (None, None) => {
            return Err(Failure::Usage(format!(
                "not signed in to {url}; run `ballastctl login {url}`, or set BALLAST_TOKEN"
            )));
        }
    };
    if has_plain_http(&url) && trust != StoredTrust::Insecure {
        return Err(plain_http(&url));
    }
    Ok(Access { url, trust, bearer })
}

/// Refuses to send credentials in the clear.
pub(crate) fn plain_http(url: &str) -> Failure {
    Failure::Usage(format!("{url} does not use HTTPS, so credentials would be sent unencrypted"))
}

#[cfg(test)]
mod tests;
