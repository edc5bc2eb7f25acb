//! Single sign-on with a real node, an OpenLDAP server and an OpenID Connect provider.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, ClientError, Trust, WriteOptions};
use ballast_model::sign_in::ProviderTestRequest;
use ballast_model::{Draft, GroupRole, IdentityProviderSpec, LdapSettings, OidcSettings, Role};
use ballast_test_support::peers::Slapd;
use ballast_test_support::{Cluster, Lab, Process, TestCa, programs, wait_for};
use serde_json::Value;

const READY_LIMIT: Duration = Duration::from_secs(20);

/// The provider `corp`: the LDAP directory at `server`, in which members of `lb-admins` are administrators.
fn corp(server: String, authority: &TestCa) -> Draft<IdentityProviderSpec> {
    let ldap = LdapSettings {
        ca_pem: Some(authority.pem().to_owned()),
        bind_dn: Some("cn=reader,dc=example,dc=com".to_owned()),
        group_base: Some("ou=groups,dc=example,dc=com".to_owned()),
        ..LdapSettings::new(server, "ou=people,dc=example,dc=com")
    };
    let spec = IdentityProviderSpec {
        ldap: Some(ldap),
        secret: Some("reader-secret".to_owned()),
        group_roles: vec![GroupRole::new("lb-admins", Role::Admin)],
        ..IdentityProviderSpec::default()
    };
    Draft::new("corp", spec)
}

async fn refusal(client: &Client, name: &str, password: &str) -> String {
    match client.log_in(name, password).await {
        Ok(session) => format!("let in as {}", session.user),
        Err(ClientError::Problem(problem)) => problem.code,
        Err(error) => error.to_string(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ldap_users_sign_in_and_an_ldap_outage_does_not_block_local_users() -> Result<()> {
    let lab = Lab::loopback()?;
    let authority = TestCa::new()?;
    let mut directory = Slapd::start(&lab, &authority)?;
    let cluster = Cluster::one_node(&lab).await?;
    let (admin, options) = (cluster.client(), WriteOptions::new());
    let visitor = || cluster.nodes[0].client(Trust::Insecure);

    // Test StartTLS first, and LDAPS below.
    admin.put(&corp(format!("ldap://{}", directory.plain), &authority), &options).await?;
    let credentials = |password: &str| ProviderTestRequest {
        username: Some("ann".to_owned()),
        password: Some(password.to_owned()),
    };
    wait_for("the directory", READY_LIMIT, async || {
        let report = admin.test_identity_provider("corp", &credentials("ann-secret")).await;
        report.is_ok_and(|report| report.ok && report.role == Some(Role::Admin))
    })
    .await?;
    let report = admin.test_identity_provider("corp", &credentials("wrong")).await?;
    let failed = report.steps.iter().find(|step| !step.ok).context("a step that failed")?;
    ensure!(!report.ok && failed.step == "password", "{report:?}");
    let shown = admin.get::<IdentityProviderSpec>("corp").await?;
    ensure!(shown.spec.secret.is_none() && shown.spec.secret_sealed.is_none(), "{shown:?}");

    // A POSIX group lists the entry's uid, whatever was typed. OpenLDAP returns the comma in its name as \2C.
    let mut posix = corp(format!("ldaps://{}", directory.tls), &authority);
    posix.spec.group_roles =
        vec![GroupRole::new(r"cn=R\, D,ou=groups,dc=example,dc=com", Role::Editor)];
    let ldap = posix.spec.ldap.as_mut().context("LDAP settings")?;
    ldap.user_filter = "(|(uid={username})(mail={username}))".to_owned();
    admin.put(&posix, &options).await?;
    for typed in ["ann", "ANN", "a.smith@example.com"] {
        let session = visitor()?.log_in(typed, "ann-secret").await?;
        ensure!(session.user == "ann@corp" && session.role == Role::Editor, "{typed}: {session:?}");
    }

    let written = corp(format!("ldaps://{}", directory.tls), &authority);
    admin.put(&written, &options).await?;
    let ann = visitor()?;
    let session = ann.log_in("Ann", "ann-secret").await?;
    ensure!(session.user == "ann@corp" && session.role == Role::Admin, "{session:?}");
    ensure!(ann.session().await?.user == "ann@corp", "the session holds");
    for (name, password, expected) in [
        ("ann@corp", "wrong", "credentials_invalid"),
        // A bind without a password would succeed as an anonymous bind.
        ("ann", "", "credentials_invalid"),
        ("*", "ann-secret", "credentials_invalid"),
        ("nobody", "x", "credentials_invalid"),
        ("bob", "bob-secret", "no_access"),
    ] {
        let refused = refusal(&visitor()?, name, password).await;
        ensure!(refused == expected, "{name:?} {password:?}: {refused}");
    }

    // Writing the same provider again keeps its sessions. Changing it ends them.
    admin.put(&written, &options).await?;
    ann.session().await?;
    let mut disabled = written.clone();
    disabled.spec.disabled = true;
    admin.put(&disabled, &options).await?;
    ensure!(ann.session().await.is_err(), "the session outlives its provider");
    admin.put(&written, &options).await?;
    ensure!(ann.session().await.is_err(), "the session comes back");

    directory.kill()?;
    let refused = refusal(&visitor()?, "ann", "ann-secret").await;
    ensure!(refused == "identity_provider_unavailable", "{refused}");
    visitor()?.log_in("admin", cluster.password()).await?;
    Ok(())
}

/// Runs curl and returns its output. Like a browser, it keeps cookies, in the lab's directory.
fn curl(lab: &Lab, arguments: &[&str]) -> Result<String> {
    let jar = lab.dir().join("cookies");
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--insecure", "--max-time", "20"]);
    command.arg("--cookie").arg(&jar).arg("--cookie-jar").arg(&jar).args(arguments);
    let output = command.output().context("starting curl: install Debian's package curl")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Sends a request and returns the URL that the response redirects to.
fn redirect_target(lab: &Lab, arguments: &[&str]) -> Result<String> {
    let printed: &[&str] = &["--output", "/dev/null", "--write-out", "%{redirect_url}"];
    let url = curl(lab, &[printed, arguments].concat())?;
    ensure!(!url.is_empty(), "{arguments:?}: {}", curl(lab, arguments)?);
    Ok(url)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browser_signs_in_with_an_oidc_provider() -> Result<()> {
    let lab = Lab::loopback()?;
    let host = lab.host("login", 42)?;
    let address = host.socket(host.free_port()?);
    let program =
        programs::find("oidc-provider-mock").context("`cargo xtask setup` installs it")?;
    let mut command = Command::new(program);
    let (ip, port) = (address.ip().to_string(), address.port().to_string());
    let ann = r#"{"sub": "7", "preferred_username": "ann", "groups": ["lb-admins"]}"#;
    command.args(["--host", &ip, "--port", &port, "--user-claims", ann]);
    let _provider = Process::start("provider", command, &lab.dir().join("provider.log"))?;

    let cluster = Cluster::one_node(&lab).await?;
    let public_url = format!("https://{}", cluster.nodes[0].console());
    let spec = IdentityProviderSpec {
        oidc: Some(OidcSettings::new(format!("http://{address}"), "ballast", public_url.as_str())),
        secret: Some("any".to_owned()),
        group_roles: vec![GroupRole::new("lb-admins", Role::Operator)],
        ..IdentityProviderSpec::default()
    };
    let admin = cluster.client();
    admin.put(&Draft::new("main", spec), &WriteOptions::new()).await?;
    wait_for("the provider", READY_LIMIT, async || {
        let report = admin.test_identity_provider("main", &ProviderTestRequest::default()).await;
        report.is_ok_and(|report| report.ok)
    })
    .await?;

    let options = admin.sign_in_options().await?;
    let start = options.providers.first().and_then(|it| it.url.clone()).context("a provider")?;
    let login = redirect_target(&lab, &[&start])?;
    let callback = redirect_target(&lab, &["--data", "sub=7", &login])?;
    ensure!(callback.starts_with(&public_url), "{callback}");
    ensure!(redirect_target(&lab, &[&callback])? == format!("{public_url}/"), "not signed in");
    let session = curl(&lab, &[&format!("{public_url}/api/v1/sessions/current")])?;
    let session: Value = serde_json::from_str(&session)?;
    ensure!(session["user"] == "ann@main" && session["role"] == "operator", "{session}");
    Ok(())
}
