//! `explain`: why a request would get what it gets, or which member a packet gets to.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use ballast_model::VirtualServerSpec;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::pem::{self, Content};
use ballast_model::server_test::{ServerTestReport, ServerTestRequest};
use ballast_model::words::counted;
use clap::Args;
use serde_json::json;

use super::Context;
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};
use crate::text::safe;

mod packet;

/// Show which rules a request would match and the result, or which member a packet would reach
#[derive(Debug, Args)]
pub(crate) struct Explain {
    /// Virtual server name, or site:NAME
    virtual_server: String,
    /// Request path and query string
    #[arg(default_value = "/")]
    path: String,
    /// Request host
    #[arg(long, default_value = "")]
    host: String,
    /// Request method
    #[arg(short = 'X', long, default_value = "GET")]
    method: String,
    /// Request header; can be repeated
    #[arg(short = 'H', long, value_name = "NAME: VALUE", value_parser = header)]
    header: Vec<(String, String)>,
    /// Request cookie; can be repeated
    #[arg(short = 'b', long, value_name = "NAME=VALUE", value_parser = cookie)]
    cookie: Vec<(String, String)>,
    /// Client IP address [default: 127.0.0.1]
    #[arg(long)]
    source: Option<IpAddr>,
    /// For packets: client port
    #[arg(long, value_name = "PORT")]
    source_port: Option<u16>,
    /// For packets: destination address, if the virtual server has several
    #[arg(long)]
    address: Option<IpAddr>,
    /// Destination port, if the virtual server has several
    #[arg(long)]
    port: Option<u16>,
    /// Server name (SNI) of the TLS handshake [default: the host]
    #[arg(long, value_name = "NAME", conflicts_with = "send")]
    sni: Option<String>,
    /// PEM file with a client certificate, which is treated as verified; its key is not needed
    #[arg(long, value_name = "FILE", conflicts_with = "send")]
    client_certificate: Option<PathBuf>,
    /// Also send the request from the node and print the response; requires the editor role
    #[arg(long)]
    send: bool,
}

impl Explain {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        // Of one that does not exist the node tells.
        let server = match ballast_model::spec::site::of_key(&self.virtual_server) {
            Some(_) => None,
            None => client.find::<VirtualServerSpec>(&self.virtual_server).await?,
        };
        if server.as_ref().is_some_and(|server| server.spec.mode.forwards_packets()) {
            return packet::explain(&client, self, context.output).await;
        }
        let request = ExplainRequest {
            virtual_server: self.virtual_server,
            site: None,
            method: self.method,
            host: self.host,
            path: self.path,
            headers: self.header.into_iter().collect::<BTreeMap<_, _>>(),
            cookies: self.cookie.into_iter().collect::<BTreeMap<_, _>>(),
            source: self.source.unwrap_or(Ipv4Addr::LOCALHOST.into()),
            port: self.port,
            sni: self.sni,
            client_certificate_pem: self
                .client_certificate
                .as_deref()
                .map(certificate)
                .transpose()?,
        };
        let output = context.output;
        let report = client.explain(&request).await?;
        let answer = match self.send {
            true => {
                Some(client.test_virtual_server(&request.virtual_server, &sent(&request)).await?)
            }
            false => None,
        };
        if self.send && self.source.is_some() {
            crate::output::note(
                "note: --source applies only to the explanation; the node sends the request from its own address",
            );
        }
        let client_auth = server.and_then(|server| server.spec.tls?.client_auth);
        if answer.as_ref().is_some_and(|answer| answer.status.is_none())
            && client_auth.is_some_and(|it| it.mode == ballast_model::ClientAuthMode::Required)
        {
            crate::output::note(
                "note: this virtual server requires a client certificate, which --send cannot present; test it with \
                 `curl --cert FILE --key FILE`",
            );
        }
        match (output.is_json(), answer) {
            (true, None) => output.json(&report),
            (true, Some(answer)) => {
                output.json(&json!({ "explanation": report, "answer": answer }))
            }
            (false, None) => output.print(&render(&report, output.colours())),
            (false, Some(answer)) => {
                let explanation = render(&report, output.colours());
                output.print(&format!("{explanation}\n\n{}", render_answer(&answer)))
            }
        }
    }
}

/// The certificates in a PEM file. A private key in the same file is not sent.
fn certificate(file: &Path) -> Result<String, Failure> {
    let text =
        std::fs::read_to_string(file).map_err(|source| Failure::unreadable(file, &source))?;
    match pem::read(&text, Content::Certificate) {
        Ok(certificates) => Ok(certificates.to_text(&text)),
        Err(fault) => Err(Failure::Usage(format!("{} {fault}", file.display()))),
    }
}

/// The same request, to be sent. From where it comes is the node's matter.
fn sent(request: &ExplainRequest) -> ServerTestRequest {
    let mut headers = request.headers.clone();
    let cookies: Vec<_> =
        request.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
    if !cookies.is_empty() {
        headers.insert("cookie".to_owned(), cookies.join("; "));
    }
    ServerTestRequest {
        method: request.method.clone(),
        host: request.host.clone(),
        path: request.path.clone(),
        headers,
        port: request.port,
    }
}

/// What came back: status, header and the beginning of the body.
fn render_answer(answer: &ServerTestReport) -> String {
    let status =
        answer.status.map_or_else(|| "no response".to_owned(), |status| status.to_string());
    let took = answer.status.map(|_| format!(" after {} ms", answer.took_us / 1_000));
    let took = took.unwrap_or_default();
    let (address, node) = (safe(&answer.address), safe(&answer.node));
    let mut text = format!("{status} from {address}{took}, sent by {node}");
    if let Some(fault) = &answer.fault {
        let _infallible = write!(text, "\n{}", safe(fault));
    }
    for (name, values) in &answer.headers {
        for value in values {
            let _infallible = write!(text, "\n{}: {}", safe(name), safe(value));
        }
    }
    if !answer.body.is_empty() {
        let end = if answer.is_cut { "…" } else { "" };
        let lines = answer.body.lines().map(|line| safe(line).into_owned());
        let _infallible = write!(text, "\n\n{}{end}", lines.collect::<Vec<_>>().join("\n"));
    }
    text
}

fn render(report: &ExplainReport, colours: bool) -> String {
    let mut text = report
        .site
        .as_ref()
        .map(|site| format!("site      {}\n\n", safe(site)))
        .unwrap_or_default();
    if !report.steps.is_empty() {
        let mut table = Table::new(&["POLICY", "RULE", "MATCHES", "REASON OR ACTIONS"]);
        for step in &report.steps {
            let (word, tone) =
                if step.matched { ("yes", Tone::Good) } else { ("no", Tone::Between) };
            let why = step.why.clone().unwrap_or_else(|| step.does.join("; "));
            table.row(vec![
                step.policy.as_str().into(),
                step.rule.as_str().into(),
                Field::toned(word, tone),
                why.into(),
            ]);
        }
        let _infallible = write!(text, "{}\n\n", table.render(colours));
    }
    if report.untold_count > 0 {
        let rules = counted(report.untold_count, "more rule", "more rules");
        let _infallible = writeln!(text, "{rules} did not match");
    }
    if let Some(url) = &report.rewritten {
        let _infallible = writeln!(text, "rewritten {}", safe(url));
    }
    for filter in &report.filters {
        let _infallible = writeln!(text, "filter    {}", safe(filter));
    }
    if let Some(http3) = &report.http3 {
        let early = match http3.served_early {
            None => "0-RTT is off",
            Some(true) => "with 0-RTT, served before the handshake completes",
            Some(false) => "with 0-RTT, waits for the handshake",
        };
        let header = safe(http3.alt_svc.as_deref().unwrap_or("not sent"));
        let _infallible = writeln!(text, "http/3    available (Alt-Svc: {header}); {early}");
    }
    let none = || "none".to_owned();
    let _infallible = write!(
        text,
        "verdict   {}\nresponse  {}\npool      {}\nmember    {}{}",
        safe(&report.verdict),
        safe(&answer(report)),
        safe(&report.pool.clone().unwrap_or_else(none)),
        safe(&report.member.clone().unwrap_or_else(none)),
        if report.why.is_empty() { String::new() } else { format!(" ({})", safe(&report.why)) },
    );
    text
}

/// Who answers, and if it is the node, what and why.
fn answer(report: &ExplainReport) -> String {
    let status = match (report.status, &report.reason) {
        (Some(status), _) => status.to_string(),
        (None, Some(_)) => "no response:".to_owned(),
        (None, None) => return "from the member".to_owned(),
    };
    let reason = report.reason.as_ref().map(|reason| format!(" {reason}")).unwrap_or_default();
    if let Some(filter) = &report.responding_filter {
        return format!("{status}{reason}, by filter {filter}");
    }
    // In these cases the last matching rule is not the cause.
    let is_unrelated = report.pool.is_some()
        || matches!(report.reason.as_deref(), Some("no_route" | "body_too_large"));
    let rule = report.rule.as_ref().filter(|_| !is_unrelated);
    let rule = rule.map(|rule| format!(", by {rule}")).unwrap_or_default();
    format!("{status}{reason}{rule}")
}

/// `Name: value`, as curl takes it.
fn header(text: &str) -> Result<(String, String), String> {
    match text.split_once(':') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.trim().to_owned())),
        _ => Err("expected NAME: VALUE".to_owned()),
    }
}

/// `name=value`.
fn cookie(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE".to_owned()),
    }
}

#[cfg(test)]
mod tests;
