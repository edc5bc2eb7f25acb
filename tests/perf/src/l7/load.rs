//! Who asks: what a row sends, and with which program.

use std::net::SocketAddr;

use anyhow::Result;
use ballast_test_support::{Lab, process};

use super::certificate::Certificate;
use super::scenario::{
    Generator, HOST_RULE_COUNT, Listener, Scenario, USER_COUNT, USER_FIELD, rule_host,
};
use super::subject::Subject;
use super::{LOAD_CPU, drive, h2load, program, script, wrk};
use crate::driver::{Outcome, browser};

/// Keeps other processes from delaying the load generator, which would count as the proxy's latency. Requires root.
const REALTIME_LOAD_CPU: &[&str] = &["taskset", "-c", "1", "chrt", "--fifo", "1"];

#[derive(Clone)]
pub(super) struct Load {
    pub(super) lab: Lab,
    pub(super) certificate: Certificate,
    /// Where it is the proxies' members, while it runs.
    pub(super) members: Vec<SocketAddr>,
}

impl Load {
    /// Sends a scenario's load for `seconds`.
    pub(super) async fn send(
        &self,
        subject: &Subject,
        scenario: &Scenario,
        seconds: u32,
    ) -> Result<Outcome> {
        let listener = scenario.listener;
        let address = subject.address(listener);
        let scheme = if listener.is_tls() { "https" } else { "http" };
        let url = |path: &str| format!("{scheme}://{address}{path}");
        match scenario.generator {
            Generator::Requests { connections, closes } => {
                let mut options = options(subject, listener);
                options.push(format!("--connections={connections}"));
                options.extend(closes.then(|| "--closes".to_owned()));
                drive::requests(&self.lab, LOAD_CPU, address, &self.members, &options, seconds)
                    .await
            }
            Generator::Browser(protocol) => {
                drive::browser(&self.lab, address, &self.certificate, protocol, seconds).await
            }
            Generator::Wrk { path } => wrk::run(&self.lab, &url(path), seconds).await,
            Generator::Checked { page } => {
                if listener == Listener::Cache {
                    page.prime(address).await?;
                }
                let field = (listener == Listener::Gzip).then_some("Accept-Encoding: gzip");
                let (url, check) = (url(&format!("/{}", page.name)), page.check(listener));
                wrk::checked(&self.lab, &url, field, &check, seconds).await
            }
            Generator::Large { path } => wrk::large(&self.lab, &url(path), seconds).await,
            Generator::H2load => h2load::run(&self.lab, &url("/"), seconds).await,
            Generator::Handshakes { resumed } => {
                drive::handshakes(&self.lab, address, &self.certificate, resumed, seconds).await
            }
            Generator::Http3 { path, streams } => {
                self.check_http3(&url(path)).await?;
                drive::http3(&self.lab, address, &self.certificate, (path, streams), seconds).await
            }
            Generator::Datagrams => drive::datagrams(&self.lab, address, seconds).await,
        }
    }

    /// Fetches `url` with an independent client first. The curl of Debian 12 has no HTTP/3.
    async fn check_http3(&self, url: &str) -> Result<()> {
        if program::unpacked().is_some() {
            let mut curl = program::command(&self.lab.host("client", 31)?, LOAD_CPU, "curl")?;
            curl.args(["--http3-only", "--fail", "-sSo", "/dev/null", url, "--cacert"]);
            curl.arg(&self.certificate.ca);
            process::run(curl, super::limit(1)).await?;
        }
        Ok(())
    }

    /// Sends keep-alive requests at a fixed rate, per second. The proxy does not interrupt who sends them, as it
    /// could not if that were another machine.
    pub(super) async fn send_at(
        &self,
        subject: &Subject,
        rate: f64,
        seconds: u32,
    ) -> Result<Outcome> {
        let address = subject.address(Listener::Direct);
        let options = ["--rate".to_owned(), rate.to_string()];
        let wrapper =
            if rustix::process::geteuid().is_root() { REALTIME_LOAD_CPU } else { LOAD_CPU };
        drive::requests(&self.lab, wrapper, address, &self.members, &options, seconds).await
    }
}

/// What the driver is told of the requests that a listener is for.
fn options(subject: &Subject, listener: Listener) -> Vec<String> {
    match listener {
        Listener::HostRules => vec!["--host".to_owned(), rule_host(HOST_RULE_COUNT - 1)],
        Listener::Cookie => vec!["--field".to_owned(), format!("Cookie: {}", subject.cookie)],
        Listener::ByHeader => vec![
            "--field".to_owned(),
            format!("{USER_FIELD}: user-{{}}"),
            "--clients".to_owned(),
            USER_COUNT.to_string(),
        ],
        Listener::Script => {
            let fields = script::HEADERS.iter().map(|header| format!("--field={header}"));
            let usual =
                browser::HEADERS.iter().map(|(name, value)| format!("--field={name}: {value}"));
            usual.chain(fields).chain([format!("--clients={USER_COUNT}")]).collect()
        }
        _ => Vec::new(),
    }
}
