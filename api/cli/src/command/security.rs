//! `security`: what is being blocked, and bans.

use ballast_model::Cidr;
use ballast_model::security::{BanList, BanRequest, SecurityReport};
use clap::Subcommand;

use super::Context;
use super::unconfirmed::duration_ms;
use crate::failure::Failure;
use crate::output::{Output, Table, note};
use crate::text::{safe, utc};

/// Show what is being blocked, and ban or unban clients
#[derive(Debug, Subcommand)]
pub(crate) enum Security {
    /// Show the last hour's blocks by layer, and the top sources, paths and JA4 fingerprints
    Report {
        /// Only this virtual server
        virtual_server: Option<String>,
    },
    /// List the active bans
    Bans {
        /// Only this virtual server
        virtual_server: Option<String>,
        /// Only bans that overlap this address or network
        #[arg(long)]
        client: Option<Cidr>,
    },
    /// Ban an address or network from a virtual server, on all nodes
    Ban {
        /// Virtual server name
        virtual_server: String,
        /// An IP address, or a network such as 203.0.113.0/24
        network: Cidr,
        /// Duration, such as 90s, 5m, 1h or 7d
        #[arg(long = "for", value_name = "TIME", value_parser = duration_ms, default_value = "1h")]
        for_ms: u64,
    },
    /// Lift a ban
    Unban {
        /// Virtual server name
        virtual_server: String,
        /// The banned address or network
        network: Cidr,
    },
}

impl Security {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (api, output) = (context.client()?, context.output);
        let (server, network, duration_s) = match self {
            Self::Report { virtual_server } => {
                return print_report(output, api.security_report(virtual_server.as_deref()).await?);
            }
            Self::Bans { virtual_server, client } => {
                let search = client.map(|it| it.to_string());
                return print_bans(
                    output,
                    api.bans(virtual_server.as_deref(), search.as_deref()).await?,
                );
            }
            Self::Ban { virtual_server, network, for_ms } => (
                virtual_server,
                network,
                for_ms.div_ceil(1_000).max(1).try_into().unwrap_or(u32::MAX),
            ),
            Self::Unban { virtual_server, network } => (virtual_server, network, 0),
        };
        let report = api.ban(&server, &BanRequest::new(network, duration_s)).await?;
        warn_of_nodes("not confirmed yet by", &report.pending_nodes);
        match (duration_s, report.was_banned) {
            _ if output.is_json() => output.json(&report),
            (0, true) => output.print(&format!("the ban of {network} is lifted")),
            (0, false) => output.print(&format!("{network} was not banned")),
            _ => output.print(&format!("{network} is banned for {duration_s} s")),
        }
    }
}

pub(super) fn warn_of_nodes(what: &str, nodes: &[String]) {
    if !nodes.is_empty() {
        note(&format!("warning: {what} {}", safe(&nodes.join(", "))));
    }
}

fn print_report(output: Output, report: SecurityReport) -> Result<(), Failure> {
    warn_of_nodes("no data from", &report.unreachable_nodes);
    if output.is_json() {
        return output.json(&report);
    }
    let mut layers = Table::new(&["LAYER", "LAST HOUR", "TREND"]);
    for (name, minutes) in report.layers {
        let sums: Vec<u64> = minutes.chunks(2).map(|pair| pair.iter().sum()).collect();
        let peak = sums.iter().copied().fold(1, u64::max);
        let bars: String = sums
            .iter()
            .filter_map(|it| "·▁▂▃▄▅▆▇█".chars().nth((it * 8).div_ceil(peak) as usize))
            .collect();
        layers.row(vec![name.into(), sums.iter().sum::<u64>().to_string().into(), bars.into()]);
    }
    let mut drops = Table::new(&["XDP DROP REASON", "PACKETS SINCE LOAD"]);
    for (reason, count) in report.kernel_drops {
        drops.row(vec![reason.into(), count.to_string().into()]);
    }
    let tops = [("SOURCE", report.sources), ("PATH", report.paths), ("JA4", report.fingerprints)]
        .map(|(head, entries)| {
            let mut table = Table::new(&[head, "VIRTUAL SERVER", "COUNT"]);
            for entry in entries {
                table.row(vec![
                    entry.value.into(),
                    entry.virtual_server.into(),
                    entry.count.to_string().into(),
                ]);
            }
            table
        });
    let tables = [layers, drops].into_iter().chain(tops).filter(|table| table.len() > 0);
    output.print(&tables.map(|it| it.render(output.colours())).collect::<Vec<_>>().join("\n\n"))
}

fn print_bans(output: Output, list: BanList) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&list);
    }
    if list.total_count > list.bans.len() as u64 {
        note(&format!(
            "these are the newest of {} bans; use --client to find others",
            list.total_count
        ));
    }
    let mut table = Table::new(&["CLIENT", "VIRTUAL SERVER", "CAUSE", "UNTIL"]);
    for ban in list.bans {
        table.row(vec![
            ban.network.into(),
            ban.virtual_server.into(),
            ban.cause.into(),
            utc(ban.until_ms).into(),
        ]);
    }
    output.print(&table.render(output.colours()))
}
