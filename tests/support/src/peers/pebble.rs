//! Pebble, the ACME test CA of Let's Encrypt, with a DNS server whose records the tests control.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::certificates::TestCa;
use crate::lab::{Host, Lab};
use crate::process::{self, Process};
use crate::wait::wait_for;

/// Startup timeout. Pebble generates RSA keys first.
const START_LIMIT: Duration = Duration::from_secs(60);
const CALL_LIMIT: Duration = Duration::from_secs(10);

/// The key ID for external account binding (EAB), which this CA requires.
pub const EXTERNAL_KEY_ID: &str = "kid-1";
/// The HMAC key for that key ID.
pub const EXTERNAL_HMAC_KEY: &str =
    "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W";

/// A running Pebble CA. It creates accounts only with external account binding.
#[derive(Debug)]
pub struct Pebble {
    host: Host,
    /// The CA certificate that verifies Pebble's HTTPS endpoints.
    authority_pem: PathBuf,
    directory: SocketAddr,
    management: SocketAddr,
    names: SocketAddr,
    process: Process,
    _name_server: Process,
}

impl Pebble {
    /// Starts a CA that validates HTTP-01 and TLS-ALPN-01 on `ports`. By default, every name resolves to `address`.
    ///
    /// # Errors
    /// If Pebble is not installed, or cannot be started.
    pub fn start(
        lab: &Lab,
        authority: &TestCa,
        ports: (u16, u16),
        address: IpAddr,
    ) -> Result<Self> {
        Self::start_with_dns(lab, authority, ports, address, None)
    }

    /// Like [`start`](Self::start), but resolves names with `resolver`, if given.
    ///
    /// # Errors
    /// If Pebble is not installed, or cannot be started.
    pub fn start_with_dns(
        lab: &Lab,
        authority: &TestCa,
        ports: (u16, u16),
        address: IpAddr,
        resolver: Option<SocketAddr>,
    ) -> Result<Self> {
        let host = lab.host("authority", 43)?;
        let folder = host.dir()?;
        let socket = || Ok::<_, anyhow::Error>(host.socket(host.free_port()?));
        let (directory, management, dns, names) = (socket()?, socket()?, socket()?, socket()?);
        let certificate = authority.issue(&[&host.ip().to_string()])?;
        let file = |name: &str, text: &str| {
            let path = folder.join(name);
            fs::write(&path, text).map(|()| path)
        };
        let config = json!({"pebble": {
            "listenAddress": directory.to_string(),
            "managementListenAddress": management.to_string(),
            "certificate": file("certificate.pem", &certificate.chain_pem)?,
            "privateKey": file("key.pem", &certificate.key_pem)?,
            "httpPort": ports.0,
            "tlsPort": ports.1,
            "externalAccountBindingRequired": true,
            "externalAccountMACKeys": {EXTERNAL_KEY_ID: EXTERNAL_HMAC_KEY},
        }});
        let config = file("pebble.json", &config.to_string())?;
        let authority_pem = file("authority.pem", authority.pem())?;

        let mut command = host.command("pebble-challtestsrv");
        command.args(["-http01", "", "-https01", "", "-tlsalpn01", "", "-defaultIPv6", ""]);
        command.args(["-defaultIPv4", &address.to_string(), "-dns01", &dns.to_string()]);
        command.args(["-management", &names.to_string()]);
        let what = "starting an authority: install Debian's package pebble";
        let name_server = Process::start("names", command, &folder.join("names.log"));
        let name_server = name_server.context(what)?;
        let mut command = host.command("pebble");
        command.arg("-strict").arg("-config").arg(config);
        command.args(["-dnsserver", &resolver.unwrap_or(dns).to_string()]);
        // By default, Pebble randomly delays validations, rejects nonces and reuses authorizations.
        command.env("PEBBLE_VA_NOSLEEP", "1").env("PEBBLE_WFE_NONCEREJECT", "0");
        command.env("PEBBLE_AUTHZREUSE", "0");
        let process =
            Process::start("pebble", command, &folder.join("pebble.log")).context(what)?;
        Ok(Self {
            host,
            authority_pem,
            directory,
            management,
            names,
            process,
            _name_server: name_server,
        })
    }

    /// The ACME directory URL.
    pub fn directory_url(&self) -> String {
        format!("https://{}/dir", self.directory)
    }

    /// The DNS server's management URL. `/set-txt` and `/clear-txt` below it accept `{"host": …, "value": …}`.
    pub fn dns_management_url(&self) -> String {
        format!("http://{}", self.names)
    }

    /// Waits until Pebble responds, and returns the root of the certificates that it issues, in PEM.
    ///
    /// # Errors
    /// On timeout. The error includes Pebble's log.
    pub async fn root_pem(&mut self) -> Result<String> {
        let url = format!("https://{}/roots/0", self.management);
        let mut root = None;
        let answers = async || {
            root = self.curl(&[&url]).await.ok();
            root.is_some()
        };
        let waited = wait_for("pebble to answer", START_LIMIT, answers).await;
        waited.with_context(|| format!("{}\n{:?}", self.log(), self.process.ended()))?;
        root.context("it answers")
    }

    /// Adds an A record that resolves `name` to `address`.
    ///
    /// # Errors
    /// If the DNS server does not respond.
    pub async fn add_a_record(&self, name: &str, address: IpAddr) -> Result<()> {
        let record: Value = json!({"host": format!("{name}."), "addresses": [address]});
        self.curl(&[
            "--data",
            &record.to_string(),
            &format!("{}/add-a", self.dns_management_url()),
        ])
        .await?;
        Ok(())
    }

    /// Whether Pebble has issued the certificate for this order.
    pub fn has_issued_for(&self, order_url: &str) -> bool {
        let order = order_url.rsplit('/').next().unwrap_or_default();
        self.log().lines().any(|line| line.ends_with(&format!(" for order {order}")))
    }

    /// Pebble's log output.
    pub fn log(&self) -> String {
        fs::read_to_string(self.process.log()).unwrap_or_default()
    }

    async fn curl(&self, arguments: &[&str]) -> Result<String> {
        let mut command = self.host.command("curl");
        command.args(["--silent", "--show-error", "--fail", "--retry", "3", "--retry-connrefused"]);
        command.arg("--cacert").arg(&self.authority_pem).args(arguments);
        let output = process::run(command, CALL_LIMIT).await?;
        Ok(String::from_utf8(output.stdout)?)
    }
}
