//! `connections`: the connections that the kernel forwards, like `ipvsadm -Lnc`.

use ballast_client::ConnectionQuery;
use ballast_model::Cidr;
use ballast_model::packets::connections::{Connection, ConnectionState, DEFAULT_COUNT};
use clap::Args;

use super::Context;
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::text::safe;

/// List the connections of virtual servers in nat, dr or tunnel mode, across all nodes
#[derive(Debug, Args)]
pub(crate) struct Connections {
    /// Filter by virtual server
    virtual_server: Option<String>,
    /// Filter by client IP address or network
    #[arg(long, value_name = "CIDR")]
    client: Option<Cidr>,
    /// Filter by member: name, IP address, or address and port
    #[arg(long)]
    member: Option<String>,
    /// Filter by state: opening, established, closing or closed
    #[arg(long)]
    state: Option<ConnectionState>,
    /// Filter by node
    #[arg(long)]
    node: Option<String>,
    /// Include connections synced from other nodes for failover
    #[arg(long)]
    synced: bool,
    /// Maximum number of connections to list, up to 10000
    #[arg(long, value_name = "N", default_value_t = DEFAULT_COUNT)]
    limit: u64,
}

impl Connections {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut query = ConnectionQuery::default();
        (query.virtual_server, query.client) = (self.virtual_server, self.client);
        (query.member, query.state, query.node) = (self.member, self.state, self.node);
        (query.synced, query.limit) = (self.synced, Some(self.limit));
        let (list, output) = (context.client()?.connections(&query).await?, context.output);
        for error in &list.errors {
            note(&format!("the list is incomplete: {}", safe(error)));
        }
        if output.is_json() {
            return output.json(&list);
        }
        output.print(&render(&list.connections, output.colours()))?;
        let (listed_count, matched_count) = (list.connections.len(), list.matched_count);
        if matched_count > listed_count as u64 {
            note(&format!(
                "showing {listed_count} of {matched_count} connections; add a filter or raise --limit"
            ));
        }
        Ok(())
    }
}

fn render(connections: &[Connection], colours: bool) -> String {
    let mut table = Table::new(&[
        "NODE",
        "VIRTUAL SERVER",
        "PROTO",
        "STATE",
        "IDLE",
        "CLIENT",
        "VIRTUAL",
        "DESTINATION",
        "MEMBER",
        "SNAT",
    ]);
    for connection in connections {
        let copy = if connection.synced { " (synced)" } else { "" };
        let member = connection.pool.as_ref().zip(connection.member.as_ref());
        table.row(vec![
            connection.node.as_str().into(),
            connection.virtual_server.as_str().into(),
            connection.transport.as_str().into(),
            format!("{}{copy}", connection.state.as_str()).into(),
            format!("{}s", connection.idle_s).into(),
            connection.client.to_string().into(),
            connection.virtual_address.to_string().into(),
            connection.member_address.map(|it| it.to_string()).unwrap_or_default().into(),
            member
                .map_or_else(|| "(removed)".to_owned(), |(pool, name)| format!("{pool}/{name}"))
                .into(),
            connection.snat_address.map(|it| it.to_string()).unwrap_or_default().into(),
        ]);
    }
    table.render(colours)
}
