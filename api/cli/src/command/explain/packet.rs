//! Explains which member a packet is forwarded to, and why.

use ballast_client::Client;
use ballast_model::packets::{PacketQuestion, PacketReport};

use super::Explain;
use crate::failure::Failure;
use crate::output::Output;
use crate::text::safe;

/// The default source port, an arbitrary ephemeral port.
const SOURCE_PORT: u16 = 49_152;

pub(super) async fn explain(
    client: &Client,
    asked: Explain,
    output: Output,
) -> Result<(), Failure> {
    let usage = |why: &str| Failure::Usage(why.to_owned());
    if asked.send {
        return Err(usage("--send is not supported for a virtual server in a kernel mode"));
    }
    let source = asked.source.ok_or_else(|| {
        usage("--source is required for a virtual server in a kernel mode, for example --source 203.0.113.9")
    })?;
    let question = PacketQuestion {
        virtual_server: asked.virtual_server,
        source,
        source_port: asked.source_port.unwrap_or(SOURCE_PORT),
        address: asked.address,
        port: asked.port,
        server_name: asked.sni.or(Some(asked.host)).filter(|it| !it.is_empty()),
    };
    let report = client.explain_packet(&question).await?;
    match output.is_json() {
        true => output.json(&report),
        false => output.print(&render(&report)),
    }
}

pub(super) fn render(report: &PacketReport) -> String {
    let (packet, why) = (report.packet.to_string(), safe(&report.why));
    let member = report.verdict.member.as_deref().unwrap_or("none");
    let warnings = report.diagnostics.iter().map(|it| format!("\nwarning {}", safe(&it.message)));
    let warnings: String = warnings.collect();
    format!(
        "packet  {packet}\nmember  {}\nreason  {why}\nnode    {}{warnings}",
        safe(member),
        safe(&report.node)
    )
}
