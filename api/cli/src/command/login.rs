//! `login`: signs in and keeps that for the commands that follow.
//!
//! No credential is sent before the server is recognised.

use std::path::PathBuf;

use ballast_client::{Client, ClientError, Trust, observe_fingerprints};
use ballast_model::api::SessionInfo;
use clap::Args;

use super::Context;
use crate::connection::{
    check_has_no_secret, has_plain_http, open, plain_http, trust_in_file, urls,
};
use crate::failure::Failure;
use crate::output;
use crate::prompt;
use crate::settings::{Credential, Settings, StoredTrust};
use crate::text::safe;

mod browser;

/// Sign in and save the session for later commands
#[derive(Debug, Args)]
pub(crate) struct Login {
    /// API URL of a node, such as https://10.0.0.1:7443; separate several with commas
    url: String,
    /// Username; prompted for if omitted
    #[arg(short, long, value_name = "USER")]
    username: Option<String>,
    /// Read the password from a file (- for standard input) instead of prompting
    #[arg(long, value_name = "FILE", conflicts_with = "token_file")]
    password_file: Option<PathBuf>,
    /// Use this 2FA code instead of prompting
    #[arg(long, value_name = "CODE", conflicts_with = "token_file")]
    code: Option<String>,
    /// Sign in with an API token from a file (- for standard input) instead of a username and password
    #[arg(long, value_name = "FILE", conflicts_with = "username")]
    token_file: Option<PathBuf>,
    /// Sign in through this identity provider: in a browser (OIDC), or with a username and password (LDAP)
    #[arg(long, value_name = "NAME", conflicts_with = "token_file")]
    provider: Option<String>,
    #[command(flatten)]
    trust: TrustArgs,
}

/// How the server's certificate is verified.
#[derive(Debug, Args)]
#[group(multiple = false)]
struct TrustArgs {
    /// Trust the cluster CA with this SHA-256 fingerprint, as printed by `ballastd init`
    #[arg(long, value_name = "HEX")]
    ca_fingerprint: Option<String>,
    /// Trust the CA certificates in this PEM file
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Skip certificate verification; for local testing only
    #[arg(long)]
    insecure: bool,
}

impl Login {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let Some(path) = &context.environment.settings_path else {
            return Err(Failure::Usage(
                "cannot save the session because HOME is not set; set BALLAST_URL and BALLAST_TOKEN instead"
                    .to_owned(),
            ));
        };
        let url = self.url.trim_end_matches('/');
        check_has_no_secret(url)?;
        if has_plain_http(url) && !self.trust.insecure {
            return Err(plain_http(url));
        }
        let trust = match self.trust.chosen(context)? {
            Some(trust) => trust,
            None => ask_for_trust(urls(url).next().unwrap_or(url)).await?,
        };
        let client = open(url, trust.to_trust(), None)?;
        let signed_in = self.sign_in(&client).await;
        let (user, role, credential) = signed_in.map_err(|failure| untrusted(failure, &trust))?;
        Settings::new(url, &user, credential, trust).save(path)?;
        let role = role.as_str();
        output::note(&format!("signed in to {} as {} ({role})", safe(url), safe(&user)));
        Ok(())
    }

    async fn sign_in(
        &self,
        client: &Client,
    ) -> Result<(String, ballast_model::Role, Credential), Failure> {
        if let Some(file) = &self.token_file {
            let token = prompt::secret_of_file(file)?;
            client.set_bearer(Some(token.clone()));
            let session = client.session().await?;
            return Ok((session.user, session.role, Credential::Token(token)));
        }
        let interactive = prompt::is_interactive();
        if let Some(url) = self.browser_url(client).await? {
            let session = browser::sign_in(client, &url).await?;
            return opened(client, session);
        }
        let user = match &self.username {
            Some(user) => user.clone(),
            None if interactive => prompt::line("Username: ")?,
            None => {
                return Err(Failure::Usage(
                    "cannot prompt for the username without a terminal; use --username".to_owned(),
                ));
            }
        };
        let password = match &self.password_file {
            Some(file) => prompt::secret_of_file(file)?,
            None if interactive => prompt::password(&format!("Password for {}: ", safe(&user)))?,
            None => {
                return Err(Failure::Usage(
                    "cannot prompt for the password without a terminal; use --password-file or --token-file"
                        .to_owned(),
                ));
            }
        };
        let user = match &self.provider {
            Some(provider) => format!("{user}@{provider}"),
            None => user,
        };
        let mut code = self.code.clone();
        let session = loop {
            match client.log_in_with(&user, &password, code.as_deref()).await {
                Ok(session) => break session,
                Err(error)
                    if error.code() == Some("code_required") && code.is_none() && interactive =>
                {
                    code = Some(prompt::line("Authenticator code or recovery code: ")?);
                }
                Err(error) => return Err(refused(client, error).await),
            }
        };
        opened(client, session)
    }

    /// Where a browser signs in, if it does.
    async fn browser_url(&self, client: &Client) -> Result<Option<String>, Failure> {
        let Some(name) = &self.provider else { return Ok(None) };
        let providers = client.sign_in_options().await?.providers;
        match providers.iter().find(|provider| provider.name == *name) {
            Some(provider) => Ok(provider.url.clone()),
            None => {
                let names: Vec<_> = providers.iter().map(|it| it.name.as_str()).collect();
                let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
                Err(Failure::Usage(format!(
                    "identity provider {name} not found; available providers: {known}"
                )))
            }
        }
    }
}

/// The session that the server opened.
fn opened(
    client: &Client,
    session: SessionInfo,
) -> Result<(String, ballast_model::Role, Credential), Failure> {
    let bearer = client.bearer().ok_or_else(|| ClientError::Decode {
        context: "sign-in failed".to_owned(),
        why: "the server did not return a session".to_owned(),
    })?;
    Ok((session.user, session.role, Credential::Session(bearer)))
}

/// Why signing in failed: in a new cluster there is nobody yet who could.
async fn refused(client: &Client, error: ClientError) -> Failure {
    if error.code() == Some("credentials_invalid")
        && client.setup_state().await.is_ok_and(|setup| setup.required)
    {
        let url = client.base_url();
        // The API does not tell a first setup from a pending `recover-admin`.
        let hint = format!(
            "check the username and password. To create the first administrator, or one after `ballastd \
             recover-admin`, open {url}/ and enter the one-time code that ballastd printed"
        );
        return Failure::Advised { error, hint };
    }
    error.into()
}

/// Names the option that does not fit the server's certificate.
fn untrusted(failure: Failure, trust: &StoredTrust) -> Failure {
    let hint = match trust {
        StoredTrust::CaFingerprint { .. } => {
            "the server's certificate does not match the given fingerprint; verify the CA fingerprint against the one \
             that `ballastd init` or `ballastctl cluster status` prints"
        }
        _ => {
            "check that the CA certificate is this cluster's, and that the URL uses one of the node's names"
        }
    };
    match failure {
        Failure::Client(error) if error.is_untrusted_certificate() => {
            Failure::Advised { error, hint: hint.to_owned() }
        }
        other => other,
    }
}

impl TrustArgs {
    /// What the command line or the environment says; none where neither says anything.
    fn chosen(&self, context: &Context) -> Result<Option<StoredTrust>, Failure> {
        if let Some(file) = &self.ca_file {
            return trust_in_file(file).map(Some);
        }
        if self.insecure {
            return Ok(Some(StoredTrust::Insecure));
        }
        let sha256 = self.ca_fingerprint.as_ref().or(context.environment.ca_fingerprint.as_ref());
        match sha256 {
            Some(sha256) => Ok(Some(StoredTrust::CaFingerprint { sha256: sha256.clone() })),
            None => context.environment.ca_cert.as_deref().map(trust_in_file).transpose(),
        }
    }
}

/// Whether the system's authorities vouch for the server. Where it can't even be reached, or the
/// system has no authorities, nobody does.
async fn is_vouched_for(url: &str) -> Result<bool, Failure> {
    let answer = match open(url, Trust::System, None) {
        Ok(client) => client.setup_state().await.map(drop).map_err(Failure::from),
        Err(failure) => Err(failure),
    };
    match answer {
        Err(Failure::Client(ClientError::Transport { .. })) => Ok(false),
        Err(Failure::Client(ClientError::Problem(_))) | Ok(()) => Ok(true),
        Err(failure) => Err(failure),
    }
}

/// Believes what the system believes; where that knows nothing of the server, asks the person.
async fn ask_for_trust(url: &str) -> Result<StoredTrust, Failure> {
    if is_vouched_for(url).await? {
        return Ok(StoredTrust::System);
    }
    let fingerprints = observe_fingerprints(url).await?;
    let Some(authority) = fingerprints.last() else {
        return Err(Failure::Usage(format!("{url} did not present a certificate")));
    };
    if !prompt::is_interactive() {
        return Err(Failure::Usage(format!(
            "the certificate of {url} is not signed by a trusted CA, and there is no terminal to confirm it; pass \
             --ca-fingerprint with the value that `ballastd init` printed (the server presented {authority}; verify \
             it before you use it)"
        )));
    }
    output::note(&format!(
        "The server at {} presented certificates with these SHA-256 fingerprints:",
        safe(url)
    ));
    for (i, fingerprint) in fingerprints.iter().enumerate() {
        let whose = if i + 1 == fingerprints.len() { "CA" } else { "server" };
        output::note(&format!("  {whose:<6}  {fingerprint}"));
    }
    output::note(
        "Compare the CA fingerprint with the one from `ballastd init`, or on the appliance's screen.",
    );
    if prompt::confirm("Do they match?")? {
        Ok(StoredTrust::CaFingerprint { sha256: authority.clone() })
    } else {
        Err(Failure::Usage("sign-in canceled: the server's certificate is not trusted".to_owned()))
    }
}
