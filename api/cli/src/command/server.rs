//! `server`: lists the machines behind the pools, and takes one out of all its pools or puts it back.

use std::net::IpAddr;
use std::time::Duration;

use ballast_client::{Client, ClientError, MemberAction, WriteOptions};
use ballast_model::servers::{Server as Machine, ServerMember, ServerState};
use ballast_model::status::Health;
use clap::{Args, Subcommand};
use tokio::time::Instant;

use super::{Context, print_written};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone, note};
use crate::text::safe;

const WAIT_DEFAULT_S: u64 = 300;
/// How long requests in flight at a drain's deadline may take to finish, in s.
const FINISH_S: u64 = 30;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// List backend machines, or drain, disable or enable one in all of its pools
#[derive(Debug, Subcommand)]
pub(crate) enum Server {
    /// List the servers, with their state across all pools
    List,
    /// Show a server's members in all pools
    Show {
        /// IP address, or a member name that only this server has
        server: String,
    },
    /// Enable a server in all pools; --wait waits until it passes its health checks
    Enable(Target),
    /// Disable a server in all pools; it receives requests only from existing persistent sessions
    Disable(Removal),
    /// Drain a server in all pools; --wait waits until it is idle
    Drain {
        #[command(flatten)]
        removal: Removal,
        /// Close the remaining sessions after N seconds. If omitted, there is no deadline
        #[arg(long, value_name = "N")]
        deadline_s: Option<u64>,
    },
    /// Force a server offline in all pools, and close its tunnels and TCP connections
    ForceOffline(Removal),
}

#[derive(Debug, Args)]
pub(crate) struct Removal {
    #[command(flatten)]
    target: Target,
    /// Take out even the last healthy member of a pool
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// IP address, or a member name that only this server has
    server: String,
    /// Change only this member; can be repeated
    #[arg(long = "member", value_name = "POOL/MEMBER")]
    members: Vec<String>,
    /// Wait until the members are idle, or after enabling until they are healthy
    #[arg(long)]
    wait: bool,
    /// Timeout for --wait, in seconds [default: 300, or 30 past the deadline if that is later]
    #[arg(long, value_name = "N", requires = "wait")]
    wait_timeout_s: Option<u64>,
    /// With --wait, assume that traffic nodes that do not respond are off
    #[arg(long, requires = "wait")]
    ignore_unreachable_nodes: bool,
}

impl Server {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let (target, action, force) = match self {
            Self::List => {
                let list = client.servers().await?;
                return match output.is_json() {
                    true => output.json(&list),
                    false => output.print(&servers_table(&list.items).render(output.colours())),
                };
            }
            Self::Show { server } => {
                let server = client.server(resolve(&client, &server).await?).await?;
                return match output.is_json() {
                    true => output.json(&server),
                    false => output.print(&members_table(&server).render(output.colours())),
                };
            }
            Self::Enable(target) => (target, MemberAction::Enable, false),
            Self::Disable(Removal { target, force }) => (target, MemberAction::Disable, force),
            Self::Drain { removal: Removal { target, force }, deadline_s } => {
                (target, MemberAction::Drain { deadline_s }, force)
            }
            Self::ForceOffline(Removal { target, force }) => {
                (target, MemberAction::ForceOffline, force)
            }
        };
        let address = resolve(&client, &target.server).await?;
        let members = Some(target.members.clone()).filter(|members| !members.is_empty());
        let options = WriteOptions::new().wait_applied();
        let written = client.server_action(address, action, members, force, &options).await;
        let hint = "to take it out anyway, pass --force";
        let mut written =
            written.map_err(|it| Failure::Client(it).with_hint("too_few_healthy_members", hint))?;
        if target.wait {
            written.value.server = target.wait_for(&client, &written.value.server, action).await?;
        }
        let (server, count) = (&written.value.server, written.value.changed.len());
        let enabled: Vec<_> = server.members.iter().filter(|it| it.is_enabled()).collect();
        if action != MemberAction::Enable && !enabled.is_empty() {
            let names = Vec::from_iter(enabled.into_iter().map(ServerMember::key)).join(", ");
            note(&format!("warning: {address} still receives traffic as member {}", safe(&names)));
        }
        if action != MemberAction::Enable && !server.unreachable_nodes.is_empty() {
            let nodes = server.unreachable_nodes.join(", ");
            note(&format!(
                "warning: node {} does not respond, and may still send requests to {address}",
                safe(&nodes)
            ));
        }
        let state = server.state.as_str().replace('_', " ");
        let total = server.members.len();
        print_written(
            output,
            &written,
            &format!("{address}: {state}; {count} of {total} members changed"),
        )
    }
}

impl Target {
    /// Polls until the selected members are idle, or healthy after `Enable`. `after` is the server right after the action.
    async fn wait_for(
        &self,
        client: &Client,
        after: &Machine,
        action: MemberAction,
    ) -> Result<Machine, Failure> {
        let address = after.address;
        let deadline_s = match action {
            MemberAction::Drain { deadline_s } => deadline_s.unwrap_or(0),
            _ => 0,
        };
        let default_s = deadline_s.saturating_add(FINISH_S).max(WAIT_DEFAULT_S);
        let (start, timeout_s) = (Instant::now(), self.wait_timeout_s.unwrap_or(default_s));
        let enables = action == MemberAction::Enable;
        let (code, goal) = match enables {
            true => ("member_not_healthy", "healthy"),
            false => ("member_not_idle", "idle"),
        };
        // The action has changed every configured member that the account may change.
        let shared =
            self.selected(after).filter(|it| !it.is_discovered && it.is_enabled() != enables);
        let shared = Vec::from_iter(shared.map(ServerMember::key)).join(", ");
        if !shared.is_empty() {
            let why = format!(
                "{address} cannot become {goal}, because your account cannot change {shared}; ask an \
                 administrator, or select your own members with --member"
            );
            return Err(Failure::Wait { code, why });
        }
        let mut last = String::new();
        loop {
            let pending = match client.server(address).await {
                Ok(server) => match self.pending(&server, enables) {
                    pending if pending.is_empty() => return Ok(server),
                    pending => pending,
                },
                // The node may be restarting.
                Err(error @ ClientError::Transport { .. }) => error.summary(),
                Err(error) => return Err(error.into()),
            };
            if start.elapsed().as_secs() >= timeout_s {
                let why = format!("{address} is not {goal} after {timeout_s} s: {pending}");
                return Err(Failure::Wait { code, why });
            }
            if pending != last {
                note(&format!("waiting: {}", safe(&pending)));
                last = pending;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// What each selected member is still waiting for. Empty once the goal is reached.
    fn pending(&self, server: &Machine, enables: bool) -> String {
        let pending = self.selected(server).filter_map(|member| {
            let why = match (enables, member.health) {
                _ if member.is_enabled() != enables => member.admin_state.as_str().to_owned(),
                _ if !member.is_applied => "not applied on every node".to_owned(),
                (true, Health::Checking | Health::Down) => health(member).to_owned(),
                (false, _) if member.in_flight > 0 => format!("{} in flight", member.in_flight),
                _ => return None,
            };
            Some(format!("{}: {why}", member.key()))
        });
        let unreachable =
            server.unreachable_nodes.iter().filter(|_| !enables && !self.ignore_unreachable_nodes);
        let unreachable = unreachable.map(|node| {
            format!("node {node} does not respond (if it is off, pass --ignore-unreachable-nodes)")
        });
        pending.chain(unreachable).collect::<Vec<_>>().join("; ")
    }

    fn selected<'a>(&self, server: &'a Machine) -> impl Iterator<Item = &'a ServerMember> {
        server
            .members
            .iter()
            .filter(|it| self.members.is_empty() || self.members.contains(&it.key()))
    }
}

/// The address of the server that the user means.
async fn resolve(client: &Client, text: &str) -> Result<IpAddr, Failure> {
    if let Ok(address) = text.trim_matches(['[', ']']).parse() {
        return Ok(address);
    }
    let mut servers = client.servers().await?.items;
    servers.retain(|server| server.names().contains(&text));
    let addresses: Vec<_> = servers.iter().map(|server| server.address.to_string()).collect();
    match servers.as_slice() {
        [only] => Ok(only.address),
        [] => Err(Failure::Usage(format!(
            "{text:?} is neither an IP address nor a member's name; `ballastctl server list` shows both"
        ))),
        _ => Err(Failure::Usage(format!(
            "members named {text:?} have several addresses; use one of {}",
            addresses.join(", ")
        ))),
    }
}

fn servers_table(servers: &[Machine]) -> Table {
    let mut table = Table::new(&["ADDRESS", "NAMES", "STATE", "MEMBERS", "DOWN", "IN FLIGHT"]);
    for server in servers {
        let tone = if server.state == ServerState::InService { Tone::Good } else { Tone::Between };
        let down_count = server.members.iter().filter(|it| it.health == Health::Down).count();
        table.row(vec![
            server.address.to_string().into(),
            server.names().join(", ").into(),
            Field::toned(server.state.as_str().replace('_', " "), tone),
            server.members.len().to_string().into(),
            down_count.to_string().into(),
            server.in_flight.to_string().into(),
        ]);
    }
    table
}

fn members_table(server: &Machine) -> Table {
    let mut table = Table::new(&["POOL", "MEMBER", "PORT", "STATE", "HEALTH", "IN FLIGHT"]);
    for member in &server.members {
        table.row(vec![
            member.pool.as_str().into(),
            member.member.as_str().into(),
            member.port.to_string().into(),
            member.admin_state.as_str().replace('_', " ").into(),
            health(member).into(),
            member.in_flight.to_string().into(),
        ]);
    }
    table
}

fn health(member: &ServerMember) -> &'static str {
    match member.health {
        Health::Checking => "checking",
        Health::Down => "down",
        Health::Unmonitored => "unmonitored",
        Health::Up => "up",
    }
}
