//! `ballastctl gslb`: locations, global names, and why a resolver gets its response.

use std::net::IpAddr;

use ballast_model::gslb::{
    DnsExplainRequest, DnsExplanation, GlobalSiteStatus, GslbSummary, SiteLink, TargetState,
};
use ballast_model::incident::ActionType;
use ballast_model::{Cidr, Kind};
use clap::{Args, Subcommand};
use serde_json::json;

use super::incident::Deadline;
use super::{Context, print_written};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};

/// Inspect global load balancing, and drain locations
#[derive(Debug, Subcommand)]
pub(crate) enum Gslb {
    /// Show the health, load and configuration differences of each location, and its share of each global name
    Status,
    /// Show which addresses a resolver gets for a global name, and why
    Explain(Explain),
    /// Send a location's new clients elsewhere. Run it at the location itself, and all other locations follow; works without a quorum
    Drain {
        #[command(flatten)]
        site: Site,
        #[command(flatten)]
        deadline: Deadline,
    },
    /// End the drain of a location
    Enable(Site),
}

#[derive(Debug, Args)]
pub(crate) struct Explain {
    /// Name of the global name resource
    name: String,
    /// Address of the resolver, or the client subnet that it sends
    #[arg(long, value_name = "ADDRESS")]
    source: Cidr,
    /// Query AAAA instead of A records
    #[arg(long)]
    ipv6: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Site {
    /// Name of the location
    site: String,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

impl Gslb {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        match self {
            Self::Status => {
                let status = client.status().await?;
                let summary = GslbSummary::of(&status);
                if output.is_json() {
                    return output.json(&summary);
                }
                let text = match summary.sites.is_empty() {
                    true => "No location is configured or shared with you.\n".to_owned(),
                    false => {
                        let tables = [sites(&summary), names(&summary)]
                            .into_iter()
                            .chain(differences(&summary));
                        tables.map(|it| it.render(output.colours())).collect::<Vec<_>>().join("\n")
                    }
                };
                output.print(
                    &(text
                        + &super::bgp::problems(
                            &status,
                            &["dns_zone_", "geoip_", "global_", "site_"],
                        )),
                )
            }
            Self::Explain(Explain { name, source, ipv6 }) => {
                let explanation = client
                    .explain_dns(&name, &DnsExplainRequest { source: source.address(), ipv6 })
                    .await?;
                if output.is_json() {
                    return output.json(&explanation);
                }
                output.print(&format!(
                    "{}\n{}",
                    verdict(&explanation),
                    ranking(&explanation).render(output.colours())
                ))
            }
            Self::Drain { site, deadline } => set_drained(context, site, Some(deadline)).await,
            Self::Enable(site) => set_drained(context, site, None).await,
        }
    }
}

/// Drains a location until `drain` or, without one, ends its drain.
async fn set_drained(
    context: &Context,
    site: Site,
    drain: Option<Deadline>,
) -> Result<(), Failure> {
    let (client, Site { site, wait }) = (context.client()?, site);
    let (action, deadline) = (drain.map(|_| ActionType::Drain), drain.unwrap_or_default());
    let options = deadline.options(wait);
    let written = match client.set_action(Kind::GlobalSite, &site, action, &options).await {
        // An older node has no such route.
        Err(error) if error.status() == Some(404) && deadline.for_ms.is_none() => {
            let patch = json!({ "spec": { "drained": drain.is_some() } });
            client.patch_value(Kind::GlobalSite, &site, &patch, &options.write).await?
        }
        written => written?,
    };
    let own = client.cluster().await?.ca_fingerprint_sha256;
    let fingerprints = written.value["spec"]["ca_fingerprints"].as_array();
    let is_remote = fingerprints.is_some_and(|it| !it.is_empty() && !it.contains(&own.into()));
    // After a key rotation, the cluster's own location can still list its earlier fingerprint.
    let is_remote = is_remote
        && !client.status().await.is_ok_and(|status| {
            GslbSummary::of(&status)
                .sites
                .iter()
                .any(|it| it.site == site && it.link == SiteLink::Local)
        });
    let until = deadline.until();
    let outcome = match (drain.is_some(), is_remote) {
        (true, false) => format!("drained{until}; clients leave as their cached responses expire"),
        (false, false) => "enabled".to_owned(),
        (true, true) => format!(
            "drained{until} for this cluster's name servers only; to drain it for all, run this in its own cluster"
        ),
        (false, true) => {
            "enabled in this cluster; a drain in its own cluster still applies".to_owned()
        }
    };
    print_written(context.output, &written, &format!("location {site} {outcome}"))
}

fn sites(summary: &GslbSummary) -> Table {
    let mut table = Table::new(&[
        "LOCATION",
        "LINK",
        "NODES",
        "CONNECTIONS",
        "SPILLOVER",
        "MEASURED NETWORKS",
        "STATE",
        "NAMES UP",
        "CONFIGURATION",
    ]);
    for site in &summary.sites {
        let reported = |text: String| {
            if site.link == SiteLink::ThirdParty { "-".into() } else { Field::from(text) }
        };
        let tone = match site.link {
            SiteLink::Unreachable => Tone::Bad,
            _ if site.reporting_count < site.node_count => Tone::Between,
            _ => Tone::Good,
        };
        let (healthy, all) = summary.name_health(&site.site);
        table.row(vec![
            site.site.as_str().into(),
            Field::toned(site.link.as_str(), tone),
            reported(format!("{}/{}", site.reporting_count, site.node_count)),
            reported(site.connections.to_string()),
            reported(format!("{}%", site.spill_percent)),
            reported(site.measured_network_count.to_string()),
            if site.drained { Field::toned("drained", Tone::Between) } else { "enabled".into() },
            Field::toned(
                format!("{healthy}/{all}"),
                if healthy < all { Tone::Bad } else { Tone::Good },
            ),
            configuration(site),
        ]);
    }
    table
}

fn configuration(site: &GlobalSiteStatus) -> Field {
    match site.link {
        SiteLink::Local | SiteLink::ThirdParty => "-".into(),
        _ if !site.compared => "not compared".into(),
        _ if site.differences.is_empty() => Field::toned("same", Tone::Good),
        _ => Field::toned("differs", Tone::Between),
    }
}

fn differences(summary: &GslbSummary) -> Option<Table> {
    let mut table = Table::new(&["RESOURCE", "LOCATION", "DIFFERENCE"]);
    for site in &summary.sites {
        for difference in &site.differences {
            table.row(vec![
                format!("{}/{}", difference.kind.plural(), difference.name).into(),
                site.site.as_str().into(),
                difference.state.as_str().into(),
            ]);
        }
    }
    summary.sites.iter().any(|it| !it.differences.is_empty()).then_some(table)
}

fn names(summary: &GslbSummary) -> Table {
    let mut table =
        Table::new(&["GLOBAL NAME", "LOCATION", "STATE", "ADDRESSES", "RESPONSES", "RECENT SHARE"]);
    for name in &summary.names {
        for target in &name.targets {
            table.row(vec![
                name.name.as_str().into(),
                target.site.as_str().into(),
                state(target.state),
                list(&target.addresses).into(),
                target.responses_total.into(),
                name.share_percent(target).map_or("-".into(), |it| format!("{it}%").into()),
            ]);
        }
    }
    table
}

fn verdict(explanation: &DnsExplanation) -> String {
    let (addresses, reason) = (list(&explanation.addresses), explanation.reason.describe());
    let location = explanation.location.map(|it| {
        format!("Client:   latitude {:.2}, longitude {:.2}\n", it.latitude, it.longitude)
    });
    let note = match explanation.ignored_as_subnet {
        true => {
            "Note:     this holds for a resolver at that address; as a client subnet it is unroutable, so the \
            resolver's address is used\n"
        }
        false => "",
    };
    let why = explanation
        .site
        .as_ref()
        .map_or_else(|| format!("none: {reason}"), |site| format!("{site}, because {reason}"));
    format!(
        "Response: {addresses}\nLocation: {why}\nMethod:   {}\n{}{note}",
        explanation.method.as_str(),
        location.unwrap_or_default()
    )
}

fn ranking(explanation: &DnsExplanation) -> Table {
    let mut table = Table::new(&["LOCATION", "STATE", "REGION", "DISTANCE", "RTT", "SHARE"]);
    for target in &explanation.targets {
        table.row(vec![
            target.site.as_str().into(),
            state(target.state),
            target.region.as_deref().unwrap_or("-").into(),
            target.distance_km.map_or("-".into(), |it| format!("{it} km").into()),
            target
                .rtt_us
                .map_or("-".into(), |it| format!("{:.1} ms", f64::from(it) / 1_000.0).into()),
            format!("{}%", target.share_percent).into(),
        ]);
    }
    table
}

fn state(state: TargetState) -> Field {
    let tone = match state {
        TargetState::Up => Tone::Good,
        TargetState::Drained => Tone::Between,
        _ => Tone::Bad,
    };
    Field::toned(state.as_str(), tone)
}

fn list(addresses: &[IpAddr]) -> String {
    let texts: Vec<_> = addresses.iter().map(IpAddr::to_string).collect();
    if texts.is_empty() { "-".to_owned() } else { texts.join(" ") }
}
