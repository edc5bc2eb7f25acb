//! What keeps virtual servers and pools from serving clients, or will.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Diagnosis, Diagnostic, Subject, named, short, span};
use crate::base::kind::Kind;
use crate::base::reason::RootFault;
use crate::base::words::counted;

/// Most virtual servers that a sentence names.
const NAME_MAX_COUNT: usize = 5;

diagnoses! {
    /// What keeps clients from being served, or will.
    ServingProblem {
        /// Virtual servers are rejecting clients. If only some host names are affected, `hosts` lists them.
        Unserved(Critical, "virtual_server_unserved") {
            virtual_servers: Vec<String>,
            clients: Clients,
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            hosts: Vec<String>,
            answers_http: bool,
            nodes: Vec<String>,
            cause: Diagnostic,
        }
        /// At least 90% of a virtual server's recent responses have a 5xx status.
        ServerErrors(Critical, "virtual_server_failing") {
            virtual_server: String,
            error_count: u64,
            response_count: u64,
            nodes: Vec<String>,
        }
        /// A node is not listening on one of a virtual server's addresses.
        NotListening(Critical, "not_listening") {
            virtual_server: String,
            node: String,
            address: String,
            error: String,
        }
        /// A node is not listening on the UDP port of a virtual server with HTTP/3. It does not advertise HTTP/3, and
        /// clients use TCP.
        Http3NotListening(Warning, "http3_not_listening") {
            virtual_server: String,
            node: String,
            address: String,
            error: String,
        }
        /// The WAF, bans or server name lists have refused at least 20 of a virtual server's requests or connections, and
        /// at least a fifth of them, within two minutes. This is either an attack or a false positive.
        ManyRequestsBlocked(Warning, "many_requests_blocked") {
            virtual_server: String,
            percent: u64,
        }
        /// Overload has turned on a virtual server's browser challenge. Clients that are not browsers get 403, unless
        /// they are exempt.
        ChallengeActive(Warning, "challenge_active") {
            virtual_server: String,
            node: String,
        }
        /// Requests of a virtual server got 503 within the last minute, because a worker had no memory to inspect or
        /// decompress their bodies.
        BufferingMemoryShort(Warning, "buffering_memory_short") {
            virtual_server: String,
            node: String,
        }
        /// The virtual server that holds the most buffering memory on a node where it is short.
        BufferingMemoryHeld(Warning, "buffering_memory_held") {
            virtual_server: String,
            node: String,
            held_bytes: u64,
        }
        /// A script has failed within the last minute. With `fail_closed` those clients were refused; with `fail_open`
        /// they were served without the script.
        ScriptFailing(Warning, "script_failing") {
            script: String,
            node: String,
            fails_open: bool,
            error: String,
        }
        /// A node cannot use a directory of static files, whose requests then get 503, or of error pages. `kind` and
        /// `name` identify the virtual server or policy.
        FileRootUnavailable(Critical, "file_root_unavailable") {
            kind: Kind,
            name: String,
            node: String,
            root: String,
            cause: RootFault,
        }
        /// A certificate revocation list (CRL) has expired, so clients with certificates from its CA are rejected.
        RevocationListEnded(Critical, "revocation_list_ended") {
            virtual_server: String,
            date: String,
            ended_before_s: i64,
        }
        /// A certificate revocation list (CRL) is about to expire.
        RevocationListEnding(Warning, "revocation_list_ending") {
            virtual_server: String,
            date: String,
            ends_in_s: i64,
        }
        /// A member is down.
        MemberDown(Warning, "member_down") {
            pool: String,
            member: String,
            address: String,
            nodes: Vec<String>,
            cause: Diagnostic,
        }
        /// Every request or connection sent to a member fails, but no monitor has marked it down.
        MemberFailing(Warning, "member_failing") {
            pool: String,
            member: String,
            failure_count: u64,
            is_monitored: bool,
            nodes: Vec<String>,
        }
        /// A standby stays active although a member of higher priority has recovered, because the pool's `failback` is
        /// false.
        StandbyActive(Info, "standby_active") { pool: String, member: String, active: String }
        /// A change alters how a pool is monitored or replaces all of its members, so their health is unknown until the
        /// first checks complete.
        HealthUnknown(Info, "health_unknown") { pool: String, monitors: Vec<String> }
        /// A JWT provider's keys cannot be fetched.
        JwtKeysNotFetched(Warning, "jwt_keys_not_fetched") {
            provider: String,
            node: String,
            key_count: usize,
            error: String,
        }
        /// A member's host name cannot be resolved.
        HostNotResolved(Warning, "host_not_resolved") {
            pool: String,
            node: String,
            host: String,
            address_count: usize,
            error: String,
        }
        /// A host name resolves to more addresses than `address_max_count` allows.
        HostAddressesLeftOut(Warning, "host_addresses_left_out") {
            pool: String,
            node: String,
            host: String,
            left_out_count: u32,
        }
    }
}

diagnoses! {
    /// What a virtual server lacks to serve clients.
    #[derive(PartialOrd, Ord)]
    Shortage {
        /// The pool has no members.
        PoolEmpty(Critical, "pool_empty") { pool: String }
        /// The pool's members are host names that resolve to no addresses.
        PoolUnresolved(Critical, "pool_unresolved") { pool: String }
        /// All enabled members of the pool are down.
        PoolDown(Critical, "pool_down") { pool: String }
        /// No member of the pool is allowed to take new clients.
        PoolDisabled(Critical, "pool_disabled") {
            pool: String,
            states: Vec<Withheld>,
            agent: Option<String>,
        }
        /// The pool belongs to a mesh service, and none of its workloads can take calls.
        PoolWithoutWorkload(Critical, "pool_without_workload") { pool: String }
        /// The JWT provider has no keys to verify tokens with.
        JwtKeysMissing(Critical, "jwt_keys_missing") { provider: String }
    }
}

/// Which clients of a virtual server are turned away; the most first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", content = "name", rename_all = "snake_case")]
pub enum Clients {
    /// All.
    All,
    /// All that have no persistent session yet.
    New,
    /// Those whose requests a policy decides.
    Policy(String),
    /// Those of a route of a TLS passthrough.
    Route(String),
    /// Those of a region that has its own pool.
    Region(String),
    /// Those for which a script selects a pool or sends a subrequest.
    Script(String),
    /// Those that no policy and no route decides.
    Rest,
}

/// Why a member gets no new clients though nothing is wrong with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Withheld {
    /// It is disabled.
    Disabled,
    /// It is being drained.
    Draining,
    /// It is forced offline.
    ForcedOffline,
    /// It is enabled, and its weight is 0.
    Weightless,
}

impl Diagnosis for ServingProblem {
    fn resource(&self) -> Option<Subject> {
        let server = |name: &str| Subject::new(Kind::VirtualServer, name);
        Some(match self {
            // Several have the fault of one pool or provider.
            Self::Unserved { virtual_servers, cause, .. } => match virtual_servers.as_slice() {
                [only] => server(only),
                _ => return cause.resource.clone(),
            },
            Self::NotListening { virtual_server, node, .. }
            | Self::BufferingMemoryShort { virtual_server, node }
            | Self::BufferingMemoryHeld { virtual_server, node, .. }
            | Self::Http3NotListening { virtual_server, node, .. } => {
                server(virtual_server).on(node)
            }
            Self::ServerErrors { virtual_server, .. }
            | Self::RevocationListEnded { virtual_server, .. }
            | Self::RevocationListEnding { virtual_server, .. } => server(virtual_server),
            Self::MemberDown { pool, member, .. }
            | Self::MemberFailing { pool, member, .. }
            | Self::StandbyActive { pool, member, .. } => Subject::member(pool, member),
            Self::FileRootUnavailable { kind, name, node, .. } => {
                Subject::new(*kind, name).on(node)
            }
            Self::ManyRequestsBlocked { virtual_server, .. }
            | Self::ChallengeActive { virtual_server, .. } => {
                Subject::new(Kind::VirtualServer, virtual_server)
            }
            Self::ScriptFailing { script, node, .. } => Subject::new(Kind::Script, script).on(node),
            Self::HealthUnknown { pool, .. } => Subject::new(Kind::Pool, pool),
            Self::JwtKeysNotFetched { provider, node, .. } => {
                Subject::new(Kind::JwtProvider, provider).on(node)
            }
            Self::HostNotResolved { pool, node, host, .. }
            | Self::HostAddressesLeftOut { pool, node, host, .. } => {
                Subject::member(pool, host).on(node)
            }
        })
    }
}

impl fmt::Display for ServingProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unserved { virtual_servers, clients, hosts, answers_http, nodes, cause } => {
                let clients = match hosts.as_slice() {
                    [] => clients.to_string(),
                    hosts => format!("requests for {}", some_of(hosts)),
                };
                let is_one = virtual_servers.len() == 1;
                let turn_away = match (answers_http, is_one) {
                    (true, true) => "returns 503 to",
                    (true, false) => "return 503 to",
                    (false, true) => "rejects",
                    (false, false) => "reject",
                };
                let (plural, names) = (if is_one { "" } else { "s" }, some_of(virtual_servers));
                let (nodes, cause) = (named(" on ", nodes), &cause.message);
                write!(f, "virtual server{plural} {names} {turn_away} {clients}{nodes}: {cause}")
            }
            Self::ServerErrors { virtual_server, error_count, response_count, nodes } => write!(
                f,
                "virtual server {virtual_server}: {error_count} of the last {response_count} responses{} were \
                 5xx errors; `ballastctl tail --status 5xx` shows where they come from",
                named(" on ", nodes)
            ),
            Self::NotListening { virtual_server, node, address, error } => write!(
                f,
                "virtual server {virtual_server}: node {node} is not listening on {address}: {error}"
            ),
            Self::Http3NotListening { virtual_server, node, address, error } => write!(
                f,
                "virtual server {virtual_server}: clients of {address} on node {node} must use TCP: {error}"
            ),
            Self::ManyRequestsBlocked { virtual_server, percent } => write!(
                f,
                "virtual server {virtual_server}: the WAF, bans or server name lists are refusing {percent}% of \
                 requests; check the security report for false positives"
            ),
            Self::ChallengeActive { virtual_server, node } => write!(
                f,
                "virtual server {virtual_server} is overloaded on node {node}, whose clients must pass the browser challenge"
            ),
            Self::BufferingMemoryShort { virtual_server, node } => write!(
                f,
                "virtual server {virtual_server}: requests get 503 on node {node}, because buffering memory is \
                 exhausted; raise data_plane.buffering_max_bytes in node.toml, or lower the filters' body limits"
            ),
            Self::BufferingMemoryHeld { virtual_server, node, held_bytes } => write!(
                f,
                "virtual server {virtual_server} holds the most buffering memory on node {node}: {} KiB",
                held_bytes / 1024
            ),
            Self::ScriptFailing { script, node, fails_open, error } => {
                let effect = if *fails_open { "served without it" } else { "refused" };
                write!(
                    f,
                    "script {script} is failing on node {node}, and the affected requests are {effect}: {error}"
                )
            }
            Self::FileRootUnavailable { kind, name, node, root, cause } => write!(
                f,
                "{}: node {node} cannot serve files from {root}: {cause}",
                crate::Message::resource(*kind, name).text
            ),
            Self::RevocationListEnded { virtual_server, date, ended_before_s } => write!(
                f,
                "virtual server {virtual_server}: a certificate revocation list (CRL) expired on {date}, {} ago; \
                 clients with certificates from that CA are rejected until crl_pem is updated",
                span(*ended_before_s)
            ),
            Self::RevocationListEnding { virtual_server, date, ends_in_s } => write!(
                f,
                "virtual server {virtual_server}: a certificate revocation list (CRL) expires on {date}, in {}; \
                 update crl_pem before then, or clients with certificates from that CA will be rejected",
                span(*ends_in_s)
            ),
            Self::MemberDown { pool, member, address, nodes, cause } => {
                let address =
                    if member == address { String::new() } else { format!(" ({address})") };
                let (seen_by, reason) = (named(" as seen by ", nodes), short(&cause.message));
                write!(f, "pool {pool}: member {member}{address} is down{seen_by}: {reason}")
            }
            Self::MemberFailing { pool, member, failure_count, is_monitored, nodes } => {
                let remedy = match is_monitored {
                    true => "check the member, and what its monitors test",
                    false => "check the member, and add a monitor to the pool",
                };
                write!(
                    f,
                    "pool {pool}: member {member} has failed each of the last {failure_count} requests and \
                     connections sent to it{}; {remedy}",
                    named(" by ", nodes)
                )
            }
            Self::StandbyActive { pool, member, active } => write!(
                f,
                "pool {pool}: member {member} is available, but traffic stays with {active} because failback is \
                 false; to fail back, drain the active members and then enable them again"
            ),
            Self::HealthUnknown { pool, monitors } => write!(
                f,
                "pool {pool}: member health is unknown until the first health checks{} complete",
                named(if monitors.len() == 1 { " by monitor " } else { " by monitors " }, monitors)
            ),
            Self::JwtKeysNotFetched { provider, node, key_count, error } => {
                let meanwhile = match key_count {
                    0 => "check that the node can reach the jwks_url",
                    _ => "the previous keys remain in use",
                };
                write!(
                    f,
                    "JWT provider {provider}: node {node} cannot fetch its keys: {error}; {meanwhile}"
                )
            }
            Self::HostNotResolved { pool, node, host, address_count, error } => {
                write!(f, "pool {pool}: node {node} cannot resolve {host}: {error}; ")?;
                match address_count {
                    0 => f.write_str("this name has no members yet"),
                    1 => f.write_str("the last known address remains in use"),
                    count => write!(f, "the last {count} known addresses remain in use"),
                }
            }
            Self::HostAddressesLeftOut { pool, node, host, left_out_count } => write!(
                f,
                "pool {pool}: node {node} ignores {} of {host} because of address_max_count",
                counted(*left_out_count, "address", "addresses")
            ),
        }
    }
}

impl Diagnosis for Shortage {
    fn resource(&self) -> Option<Subject> {
        Some(match self {
            Self::PoolEmpty { pool }
            | Self::PoolUnresolved { pool }
            | Self::PoolDown { pool }
            | Self::PoolWithoutWorkload { pool }
            | Self::PoolDisabled { pool, .. } => Subject::new(Kind::Pool, pool),
            Self::JwtKeysMissing { provider } => Subject::new(Kind::JwtProvider, provider),
        })
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PoolEmpty { pool } => write!(f, "pool {pool} has no members; add one"),
            Self::PoolWithoutWorkload { pool } => {
                write!(
                    f,
                    "pool {pool} has no healthy workload; start a sidecar, or check the existing ones"
                )
            }
            Self::PoolUnresolved { pool } => {
                write!(f, "pool {pool} has no members: its host names resolve to no addresses")
            }
            Self::PoolDown { pool } => {
                write!(f, "no enabled member of pool {pool} is up")
            }
            Self::PoolDisabled { pool, states, agent } => {
                let remedy = match states.as_slice() {
                    [Withheld::Weightless] => "give one a weight above 0",
                    _ => "enable one",
                };
                let states: Vec<_> = states.iter().map(ToString::to_string).collect();
                let agent = agent.as_ref().map(|says| format!(" ({says})")).unwrap_or_default();
                write!(f, "all members of pool {pool} are {}{agent}; {remedy}", states.join(" or "))
            }
            Self::JwtKeysMissing { provider } => {
                write!(f, "JWT provider {provider} has no keys to verify tokens with")
            }
        }
    }
}

impl fmt::Display for Clients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all clients"),
            Self::New => f.write_str("all clients without a persistent session"),
            Self::Policy(policy) => write!(f, "some requests handled by policy {policy}"),
            Self::Route(name) => write!(f, "clients of the route for {name}"),
            Self::Region(name) => write!(f, "clients in region {name}"),
            Self::Script(name) => write!(f, "some requests handled by script {name}"),
            Self::Rest => f.write_str("all traffic that matches no rule or route"),
        }
    }
}

impl fmt::Display for Withheld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disabled => "disabled",
            Self::Draining => "draining",
            Self::ForcedOffline => "forced offline",
            Self::Weightless => "set to weight 0",
        })
    }
}

/// The first names, and how many more there are.
pub(super) fn some_of(names: &[String]) -> String {
    let mut text = names[..names.len().min(NAME_MAX_COUNT)].join(", ");
    if names.len() > NAME_MAX_COUNT {
        text += &format!(" and {} more", names.len() - NAME_MAX_COUNT);
    }
    text
}
