//! `waf`: rule set uploads, events, and the exclusions that lead from detection to blocking.

use std::collections::BTreeSet;

use ballast_model::SecuritySettings;
use ballast_model::security::{WafEvent, WafMatch, WafProposal};
use ballast_model::spec::site::{self, SiteSpec};
use ballast_model::{Cidr, VirtualServerSpec, WafExclusion};
use clap::Subcommand;
use serde_json::json;

use super::security::warn_of_nodes;
use super::{Context, print_outcome, write_options};
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::text::{safe, utc};

mod upload;

pub(super) use upload::{render_status, row};

/// Upload WAF rules, look up blocks, and exclude false positives
#[derive(Debug, Subcommand)]
pub(crate) enum Waf {
    /// Create or update a rule set from a .tar.gz release, folders and files
    Upload(upload::Upload),
    /// List recent requests that matched rules
    Events {
        /// Only this virtual server
        virtual_server: Option<String>,
        /// Only this address or network
        #[arg(long)]
        client: Option<Cidr>,
    },
    /// Show why a request was blocked
    Show {
        /// The block ID
        id: String,
    },
    /// List proposed exclusions with their evidence; real attacks are listed too
    Proposals {
        /// Only this virtual server
        virtual_server: Option<String>,
    },
    /// Add proposed exclusions to a virtual server, as one change
    Accept {
        /// Virtual server name
        virtual_server: String,
        /// Proposal IDs
        #[arg(required_unless_present = "min_clients")]
        ids: Vec<String>,
        /// Accept every proposal with at least this many distinct clients
        #[arg(long, value_name = "COUNT", conflicts_with = "ids")]
        min_clients: Option<u64>,
    },
}

impl Waf {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (api, output) = (context.client()?, context.output);
        match self {
            Self::Upload(upload) => upload.run(context).await,
            Self::Accept { virtual_server, ids, min_clients } => {
                accept(context, &virtual_server, &ids, min_clients).await
            }
            Self::Events { virtual_server, client } => {
                let search = client.map(|it| it.to_string());
                let list = api.waf_events(virtual_server.as_deref(), search.as_deref()).await?;
                warn_of_nodes("no data from", &list.unreachable_nodes);
                if output.is_json() {
                    output.json(&list)
                } else {
                    output.print(&events(list.events).render(output.colours()))
                }
            }
            Self::Show { id } => {
                let list = api.waf_events(None, Some(&id)).await?;
                warn_of_nodes("no data from", &list.unreachable_nodes);
                let missing = || {
                    format!(
                        "no node has the event {}; search the access log for older IDs",
                        safe(&id)
                    )
                };
                let event = list.events.first().ok_or_else(|| Failure::Unfinished(missing()))?;
                if output.is_json() {
                    output.json(event)
                } else {
                    output.print(&render_event(event))
                }
            }
            Self::Proposals { virtual_server } => {
                let list = api.waf_proposals(virtual_server.as_deref()).await?;
                warn_of_nodes("no data from", &list.unreachable_nodes);
                warn_of_large_bodies(&list.large_bodies);
                match &list.proposals[..] {
                    _ if output.is_json() => output.json(&list),
                    [] => output.print("no proposals"),
                    all => output
                        .print(&all.iter().map(render_proposal).collect::<Vec<_>>().join("\n\n")),
                }
            }
        }
    }
}

async fn accept(
    context: &Context,
    name: &str,
    ids: &[String],
    min_clients: Option<u64>,
) -> Result<(), Failure> {
    let client = context.client()?;
    let mut proposals = client.waf_proposals(Some(name)).await?.proposals;
    if let Some(id) = ids.iter().find(|id| proposals.iter().all(|it| it.id != **id)) {
        let why = format!(
            "no proposal {}: it was accepted, or new matches changed it; list the proposals again",
            safe(id)
        );
        return Err(Failure::Unfinished(why));
    }
    proposals
        .retain(|it| ids.contains(&it.id) || min_clients.is_some_and(|min| it.client_count >= min));
    if let Some(name) = site::of_key(name) {
        let site = client.get_fresh::<SiteSpec>(name).await?;
        let mut security = SecuritySettings::default();
        security.waf_exclusions.clone_from(&site.spec.waf_exclusions);
        proposals.retain(|it| security.add_exclusion(it.exclusion.clone()));
        let patch = json!({ "spec": { "waf_exclusions": security.waf_exclusions } });
        let written = client
            .patch::<SiteSpec>(name, &patch, &write_options(true).if_revision(site.revision))
            .await?;
        proposals.iter().for_each(|it| note(&safe(&describe(&it.exclusion))));
        let sentence = format!("site {name}: exclusions added: {}", proposals.len());
        return print_outcome(context.output, &written, !proposals.is_empty(), &sentence);
    }
    let server = client.get_fresh::<VirtualServerSpec>(name).await?;
    let mut security = server.spec.security.clone();
    proposals.retain(|it| security.add_exclusion(it.exclusion.clone()));
    let patch = json!({ "spec": { "security": { "waf_exclusions": security.waf_exclusions } } });
    let options = write_options(true).if_revision(server.revision);
    let written = client.patch::<VirtualServerSpec>(name, &patch, &options).await?;
    proposals.iter().for_each(|it| note(&safe(&describe(&it.exclusion))));
    let sentence = format!("virtual server {name}: exclusions added: {}", proposals.len());
    print_outcome(context.output, &written, !proposals.is_empty(), &sentence)
}

/// No exclusion lifts a size limit, so these requests have no proposals.
fn warn_of_large_bodies(events: &[WafEvent]) {
    let line = |event: &WafEvent| {
        let found = event.matches.iter().find(|it| it.rule_id == 0)?;
        Some(format!(
            "  {}: {} {}: {}",
            event.virtual_server, event.method, event.path, found.message
        ))
    };
    let lines: BTreeSet<_> = events.iter().filter_map(line).collect();
    if !lines.is_empty() {
        note(
            "block mode refuses these recent requests with 413; raise the limit, or set on_large_body for their paths:",
        );
        lines.iter().for_each(|line| note(&safe(line)));
    }
}

fn rule_name(found: &WafMatch) -> String {
    if found.rule_id == 0 { "body size".into() } else { found.rule_id.to_string() }
}

fn events(events: Vec<WafEvent>) -> Table {
    let mut table = Table::new(&["ID", "TIME", "OUTCOME", "CLIENT", "REQUEST", "RULES"]);
    for event in events {
        let mut rules: Vec<_> = event.matches.iter().map(rule_name).collect();
        rules.dedup();
        let request = format!("{} {}{}", event.method, event.host, event.path);
        let cells = [
            event.id,
            utc(event.at_ms),
            event.outcome.as_str().into(),
            event.client,
            request,
            rules.join(" "),
        ];
        table.row(cells.map(Into::into).into());
    }
    table
}

fn render_event(event: &WafEvent) -> String {
    let WafEvent { method, host, path, client, virtual_server, node, status, score, .. } = event;
    let request = format!("{method} {host}{path} from {client} at {}", utc(event.at_ms));
    let result = format!(
        "{} by {virtual_server} on node {node}: status {status}, score {score}",
        event.outcome.as_str()
    );
    let matches: String = event.matches.iter().map(|it| render_match(it, &it.target)).collect();
    format!("{}\n{}{matches}", safe(&request), safe(&result))
}

fn render_proposal(proposal: &WafProposal) -> String {
    let WafProposal { id, virtual_server, client_count, request_count, success_count, .. } =
        proposal;
    let title = format!("{id}  {virtual_server}: {}", describe(&proposal.exclusion));
    let counts = format!(
        "clients: {client_count}, requests: {request_count}, accepted by the application: {success_count}"
    );
    let evidence = proposal
        .evidence
        .iter()
        .map(|it| render_match(&it.example, &format!("clients: {}", it.client_count)));
    format!("{}\n  {counts}{}", safe(&title), evidence.collect::<String>())
}

fn render_match(found: &WafMatch, remark: &str) -> String {
    let remarks = [remark, if found.is_shadow { "shadow" } else { "" }];
    let remarks: String =
        remarks.iter().filter(|it| !it.is_empty()).map(|it| format!(" [{it}]")).collect();
    let excerpt = found.excerpt.as_deref().unwrap_or("(value hidden: it may contain credentials)");
    let text = format!(
        "\n  {} {}{}\n    {}",
        rule_name(found),
        safe(&found.message),
        safe(&remarks),
        safe(excerpt)
    );
    text.trim_end().to_owned()
}

fn describe(exclusion: &WafExclusion) -> String {
    let ids = exclusion.rule_ids.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
    let place =
        [exclusion.host.as_deref().unwrap_or(""), exclusion.path.as_deref().unwrap_or("/**")]
            .concat();
    match &exclusion.target {
        None => format!("turn off {ids} at {place}"),
        Some(target) => format!(
            "exclude {target} from {} at {place}",
            if ids.is_empty() { "all rules" } else { &ids }
        ),
    }
}
