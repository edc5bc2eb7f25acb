//! `capture`: packet captures for Wireshark and tcpdump.

use ballast_client::CaptureQuery;
use clap::Args;

use super::Context;
use super::unconfirmed::duration_ms;
use crate::failure::Failure;
use crate::output::note;

/// Size of a pcap file with no packets, in bytes.
const EMPTY_BYTES: usize = 24;

/// Capture packets sent to a virtual server in a kernel mode: ballastctl capture dns > dns.pcap
#[derive(Debug, Args)]
pub(crate) struct Capture {
    /// Name of a virtual server in nat, dr or tunnel mode
    virtual_server: String,
    /// Maximum number of packets to capture, up to 10000
    #[arg(long, value_name = "N", default_value_t = 100)]
    count: u64,
    /// Sample one in every N packets
    #[arg(long, value_name = "N", default_value_t = 1)]
    one_of: u64,
    /// Maximum capture duration, up to 30s
    #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = duration_ms)]
    wait_ms: u64,
    /// Capture on this node only [default: all traffic nodes]
    #[arg(long)]
    node: Option<String>,
    /// Include the payload, up to 256 bytes per packet; requires the admin role
    #[arg(long)]
    content: bool,
}

impl Capture {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let output = context.output;
        output.check_takes_bytes()?;
        let query = CaptureQuery {
            count: Some(self.count),
            one_of: Some(self.one_of),
            wait_ms: Some(self.wait_ms),
            node: self.node,
            content: self.content,
        };
        let file = context.client()?.capture_packets(&self.virtual_server, &query).await?;
        if file.len() <= EMPTY_BYTES {
            note(
                &context.with_option("no packets captured; run `ballastctl status` to check that the kernel is forwarding for this \
                virtual server"),
            );
        }
        output.bytes(&file)
    }
}
