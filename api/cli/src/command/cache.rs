//! `cache`: purges a virtual server's HTTP cache, and shows its statistics.

use ballast_model::cache::{CacheReport, PurgeRequest, hit_ratio};
use clap::{ArgGroup, Subcommand};

use super::Context;
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::text::safe;

/// Purge and inspect the HTTP cache
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Cache {
    /// Remove responses from a virtual server's cache on all nodes; fails if a node does not confirm
    #[command(group(ArgGroup::new("what").required(true).multiple(true)))]
    Purge {
        /// Virtual server name, or site:NAME
        virtual_server: String,
        /// URL with its query, or a path for all hosts; can be repeated
        #[arg(long, group = "what")]
        url: Vec<String>,
        /// URL or path prefix; can be repeated
        #[arg(long, group = "what")]
        prefix: Vec<String>,
        /// Tag from a Cache-Tag or Surrogate-Key header; can be repeated
        #[arg(long, group = "what")]
        tag: Vec<String>,
        /// Remove all responses
        #[arg(long, group = "what", conflicts_with_all = ["url", "prefix", "tag"])]
        all: bool,
        /// Mark the responses as expired instead of removing them, so that they can be revalidated or served stale
        #[arg(long)]
        soft: bool,
    },
    /// Show the size and hit ratio of a virtual server's cache on each node
    Stats {
        /// Virtual server name, or site:NAME
        virtual_server: String,
    },
}

impl Cache {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        match self {
            Self::Purge { virtual_server, url, prefix, tag, all, soft } => {
                let mut request = PurgeRequest::default();
                (request.urls, request.prefixes, request.tags, request.all) =
                    (url, prefix, tag, all);
                request.soft = soft;
                let report = client.purge_cache(&virtual_server, &request).await?;
                if output.is_json() {
                    return output.json(&report);
                }
                let mut table = Table::new(&["NODE", if soft { "EXPIRED" } else { "PURGED" }]);
                for (node, count) in report.nodes {
                    table.row(vec![node.into(), count.to_string().into()]);
                }
                output.print(&table.render(output.colours()))
            }
            Self::Stats { virtual_server } => {
                let report = client.cache_stats(&virtual_server).await?;
                if !report.is_configured {
                    note("no cache filter is configured");
                }
                if let Some(obstacle) = report.main_obstacle() {
                    note(&format!(
                        "note: most responses are not stored because of {}",
                        safe(obstacle)
                    ));
                }
                for (node, why) in &report.unreachable {
                    note(&format!("warning: node {} is missing: {}", safe(node), safe(why)));
                }
                match output.is_json() {
                    true => output.json(&report),
                    false => output.print(&render(&report, output.colours())),
                }
            }
        }
    }
}

fn render(report: &CacheReport, colours: bool) -> String {
    let mut headings =
        vec!["NODE", "ENTRIES", "MEMORY", "NODE LIMIT", "REQUESTS", "HIT RATIO", "EVICTIONS"];
    let has_disk = report.nodes.values().any(|stats| stats.disk_max_bytes > 0);
    if has_disk {
        headings.extend(["DISK ENTRIES", "DISK", "DISK LIMIT"]);
    }
    let mut table = Table::new(&headings);
    let mib = |bytes: u64| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
    for (node, stats) in &report.nodes {
        let ratio = hit_ratio(&stats.requests).map(|ratio| format!("{:.1}%", ratio * 100.0));
        let mut row = vec![
            node.as_str().into(),
            stats.entry_count.to_string().into(),
            mib(stats.used_bytes).into(),
            mib(stats.max_bytes).into(),
            stats.requests.values().sum::<u64>().to_string().into(),
            ratio.unwrap_or_default().into(),
            stats.eviction_count.to_string().into(),
        ];
        if has_disk {
            let limit =
                if stats.disk_max_bytes > 0 { mib(stats.disk_max_bytes) } else { "off".to_owned() };
            row.extend([
                stats.disk_entry_count.into(),
                mib(stats.disk_used_bytes).into(),
                limit.into(),
            ]);
        }
        table.row(row);
    }
    table.render(colours)
}
