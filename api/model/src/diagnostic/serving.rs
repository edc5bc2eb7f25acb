//! What keeps virtual servers and pools from serving clients, or will.

use serde::{Deserialize, Serialize};

use super::phrase::{Phrase, described, duration, if_any, join, on, plural, some_of};
use super::{Diagnostic, Subject};
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::reason::RootFault;
use crate::base::words::counted;

diagnoses! {
    /// What keeps clients from being served, or will.
    ServingProblem {
        /// Virtual servers are rejecting clients. If only some host names are affected, `hosts` lists them.
        Unserved(Critical, "virtual_server_unserved") {
            virtual_servers: Vec<String>,
            clients: Clients,
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            hosts: Vec<String> [sample Vec::new()],
            answers_http: bool,
            nodes: Vec<String>,
            cause: Diagnostic,
        }
        about match &virtual_servers[..] {
            [only] => Some(Subject::new(Kind::VirtualServer, only)),
            // They share the fault of one pool or provider.
            _ => cause.resource.clone(),
        };
        says "virtual server{s} {virtual_servers} {effect}{nodes}: {cause}",
            s = plural(virtual_servers),
            effect = rejection(clients, hosts, *answers_http, virtual_servers.len() == 1),
            virtual_servers = some_of(virtual_servers),
            nodes = on(nodes),
            cause = Phrase::cause(cause).in_english(cause.message.clone());
        /// At least 75% of a virtual server's recent requests or connections have failed.
        ServerErrors(Critical, "virtual_server_failing") {
            virtual_server: String,
            error_count: u64,
            response_count: u64,
            nodes: Vec<String>,
        }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server}: {error_count} of the last {response_count} requests or \
            connections{nodes} failed; `ballastctl tail --virtual-server {virtual_server}` shows why",
            nodes = on(nodes);
        /// At least 5% of a virtual server's recent requests or connections have failed.
        Degraded(Warning, "virtual_server_degraded") {
            virtual_server: String,
            error_count: u64,
            response_count: u64,
            nodes: Vec<String>,
        }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server} is degraded: {error_count} of the last {response_count} requests or \
            connections{nodes} failed; `ballastctl tail --virtual-server {virtual_server}` shows why",
            nodes = on(nodes);
        /// At least 75% of what was recently sent to a pool has failed, whatever its monitors say.
        PoolFailing(Critical, "pool_failing") {
            pool: String,
            error_count: u64,
            response_count: u64,
            nodes: Vec<String>,
        }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool}: {error_count} of the last {response_count} requests or connections{nodes} failed; \
            `ballastctl tail --pool {pool}` shows why",
            nodes = on(nodes);
        /// A node is not listening on one of a virtual server's addresses.
        NotListening(Critical, "not_listening") {
            virtual_server: String,
            node: String,
            address: String,
            error: String,
        }
        about Subject::new(Kind::VirtualServer, virtual_server).on(node);
        says "virtual server {virtual_server}: node {node} is not listening on {address}: {error}";
        /// No traffic group and no node has these addresses of a virtual server, so clients cannot connect to them.
        AddressUnassigned(Critical, "address_unassigned") { virtual_server: String, addresses: Vec<String> }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server}: clients cannot connect to {addresses}, which no node or traffic group has; add \
            the address to a traffic group, or remove it from the virtual server";
        /// A node is not listening on the UDP port of a virtual server with HTTP/3. It does not advertise HTTP/3, and
        /// clients use TCP.
        Http3NotListening(Warning, "http3_not_listening") {
            virtual_server: String,
            node: String,
            address: String,
            error: String,
        }
        about Subject::new(Kind::VirtualServer, virtual_server).on(node);
        says "virtual server {virtual_server}: clients of {address} on node {node} must use TCP: {error}";
        /// The WAF, bans or server name lists have refused at least 20 of a virtual server's requests or connections, and
        /// at least a fifth of them, within two minutes. This is either an attack or a false positive.
        ManyRequestsBlocked(Warning, "many_requests_blocked") {
            virtual_server: String,
            percent: u64,
        }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server}: the WAF, bans or server name lists are refusing {percent}% of \
            requests; check the security report for false positives";
        /// A region's file or URL cannot be read, is empty, or is not a list of networks. The last good list stays in effect.
        RegionRefreshFailed(Warning, "region_refresh_failed") { region: String, node: String, error: String }
        about Subject::new(Kind::Region, region);
        says "region {region} keeps its last good list, because {node} cannot refresh it: {error}";
        /// A temporary block covers every address of a family, in a region that is used to deny clients.
        AllClientsBlocked(Warning, "all_clients_blocked") { region: String, is_ipv6: bool }
        about Subject::new(Kind::Region, region);
        says "region {region} temporarily blocks every {family} client; if that is a mistake, run \
            `ballastctl region remove {region} {network}`",
            family = if *is_ipv6 { "IPv6" } else { "IPv4" },
            network = if *is_ipv6 { "::/0" } else { "0.0.0.0/0" };
        /// Overload has turned on a virtual server's browser challenge. Clients that are not browsers get 403, unless
        /// they are exempt.
        ChallengeActive(Warning, "challenge_active") {
            virtual_server: String,
            node: String,
        }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server} is overloaded on node {node}, whose clients must pass the browser \
            challenge";
        /// Requests of a virtual server got 503 within the last minute, because a worker had no memory to inspect or
        /// decompress their bodies.
        BufferingMemoryShort(Warning, "buffering_memory_short") {
            virtual_server: String,
            node: String,
        }
        about Subject::new(Kind::VirtualServer, virtual_server).on(node);
        says "virtual server {virtual_server}: requests get 503 on node {node}, because buffering memory is \
            exhausted; raise data_plane.buffering_max_bytes in node.toml, or lower the filters' body limits";
        /// The virtual server that holds the most buffering memory on a node where it is short.
        BufferingMemoryHeld(Warning, "buffering_memory_held") {
            virtual_server: String,
            node: String,
            held_bytes: u64,
        }
        about Subject::new(Kind::VirtualServer, virtual_server).on(node);
        says "virtual server {virtual_server} holds the most buffering memory on node {node}: {held_kib} KiB",
            held_kib = held_bytes / 1024;
        /// A script has failed within the last minute. With `fail_closed` those clients were refused; with `fail_open`
        /// they were served without the script.
        ScriptFailing(Warning, "script_failing") {
            script: String,
            node: String,
            fails_open: bool,
            error: String,
        }
        about Subject::new(Kind::Script, script).on(node);
        says "script {script} is failing on node {node}, and the affected requests are {effect}: {error}",
            effect = if *fails_open { phrase!("served without it") } else { phrase!("refused") };
        /// At least 75% of the recent requests from trusted proxies had no valid client address.
        ClientAddressMissing(Warning, "client_address_missing") { virtual_server: String, node: String, header: String }
        about Subject::new(Kind::VirtualServer, virtual_server).on(node);
        says "virtual server {virtual_server}: trusted proxies send node {node} no valid {header} header, so rules, rate \
            limits and logs see the proxy instead of the client; check client_address_header";
        /// A node cannot use a directory of static files, whose requests then get 503, or of error pages. `kind` and
        /// `name` identify the virtual server or policy.
        FileRootUnavailable(Critical, "file_root_unavailable") {
            kind: Kind,
            name: String,
            node: String,
            root: String,
            cause: RootFault,
        }
        about Subject::new(*kind, name).on(node);
        says "{resource}: node {node} cannot serve files from {root}: {cause}",
            resource = Phrase::Message(Message::resource(*kind, name)),
            cause = described(&cause.to_string());
        /// A certificate revocation list (CRL) has expired, so clients with certificates from its CA are rejected.
        RevocationListEnded(Critical, "revocation_list_ended") {
            virtual_server: String,
            date: String,
            ended_before_s: i64,
        }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server}: a certificate revocation list (CRL) expired on {date}, \
            {ended_before} ago; clients with certificates from that CA are rejected until crl_pem is updated",
            ended_before = duration(*ended_before_s);
        /// A certificate revocation list (CRL) is about to expire.
        RevocationListEnding(Warning, "revocation_list_ending") {
            virtual_server: String,
            date: String,
            ends_in_s: i64,
        }
        about Subject::new(Kind::VirtualServer, virtual_server);
        says "virtual server {virtual_server}: a certificate revocation list (CRL) expires on {date}, in \
            {ends_in}; update crl_pem before then, or clients with certificates from that CA will be rejected",
            ends_in = duration(*ends_in_s);
        /// A member is down.
        MemberDown(Warning, "member_down") {
            pool: String,
            member: String,
            address: String,
            nodes: Vec<String>,
            cause: Diagnostic,
        }
        about Subject::member(pool, member);
        says "pool {pool}: member {member}{address} is down{nodes}: {cause}",
            address = aside(Some(address).filter(|address| *address != member)),
            nodes = if_any(nodes, |nodes| phrase!(" as seen by {nodes}", nodes));
        /// Every request or connection sent to a member fails, but no monitor has marked it down.
        MemberFailing(Warning, "member_failing") {
            pool: String,
            member: String,
            failure_count: u64,
            is_monitored: bool,
            nodes: Vec<String>,
        }
        about Subject::member(pool, member);
        says "pool {pool}: member {member} has failed each of the last {failure_count} requests and connections \
            sent to it{nodes}; {remedy}",
            nodes = if_any(nodes, |nodes| phrase!(" by {nodes}", nodes)),
            remedy = match is_monitored {
                true => phrase!("check the member, and what its monitors test"),
                false => phrase!("check the member, and add a monitor to the pool"),
            };
        /// A standby stays active although a member of higher priority has recovered, because the pool's `failback` is
        /// false.
        StandbyActive(Info, "standby_active") { pool: String, member: String, active: String }
        about Subject::member(pool, member);
        says "pool {pool}: member {member} is available, but traffic stays with {active} because failback is \
            false; to fail back, drain the active members with a deadline and then enable them again";
        /// In a pool whose `failback` is false, the nodes send traffic to different priority groups.
        ActiveGroupsDiffer(Critical, "active_groups_differ") { pool: String, member: String, node: String, active: String, other: String }
        about Subject::member(pool, member);
        says "pool {pool}: node {node} has failed over to {active}, but node {other} has not left {member}; drain \
            the member that must not get traffic, with a deadline, and check the connection between the nodes";
        /// A traffic node does not respond, so the others cannot know whether it has failed over in a pool whose
        /// `failback` is false.
        ActiveGroupUnconfirmed(Warning, "active_group_unconfirmed") { pool: String, node: String }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool}: node {node} does not respond, so the other nodes may have missed a failover on it; check \
            that the member that gets traffic is the right one";
        /// A change alters how a pool is monitored or replaces all of its members, so their health is unknown until the
        /// first checks complete.
        HealthUnknown(Info, "health_unknown") { pool: String, monitors: Vec<String> }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool}: member health is unknown until the first health checks{by} complete",
            by = if_any(monitors, |names| format!(" by monitor{} {}", plural(monitors), names.english()).into());
        /// A JWT provider's keys cannot be fetched.
        JwtKeysNotFetched(Warning, "jwt_keys_not_fetched") {
            provider: String,
            node: String,
            key_count: usize [sample 0],
            error: String,
        }
        about Subject::new(Kind::JwtProvider, provider).on(node);
        says "JWT provider {provider}: node {node} cannot fetch its keys: {error}; {meanwhile}",
            meanwhile = match key_count {
                0 => phrase!("check that the node can reach the jwks_url"),
                _ => phrase!("the previous keys remain in use"),
            };
        /// A member's host name cannot be resolved.
        HostNotResolved(Warning, "host_not_resolved") {
            pool: String,
            node: String,
            host: String,
            address_count: usize,
            error: String,
        }
        about Subject::member(pool, host).on(node);
        says "pool {pool}: node {node} cannot resolve {host}: {error}; {meanwhile}",
            meanwhile = match address_count {
                0 => phrase!("this name has no members yet"),
                1 => phrase!("the last known address remains in use"),
                count => phrase!("the last {count} known addresses remain in use", count),
            };
        /// A host name resolves to more addresses than `address_max_count` allows.
        HostAddressesLeftOut(Warning, "host_addresses_left_out") {
            pool: String,
            node: String,
            host: String,
            left_out_count: u32,
        }
        about Subject::member(pool, host).on(node);
        says "pool {pool}: node {node} ignores {addresses} of {host} because of address_max_count",
            addresses = counted(*left_out_count, "address", "addresses");
    }
}

diagnoses! {
    /// What a virtual server lacks to serve clients.
    #[derive(PartialOrd, Ord)]
    Shortage {
        /// The pool has no members.
        PoolEmpty(Critical, "pool_empty") { pool: String, is_from_kubernetes: bool }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool} has no members; {remedy}",
            remedy = match is_from_kubernetes {
                true => phrase!("its Kubernetes Service has no ready pods"),
                false => phrase!("add one"),
            };
        /// The pool's members are host names that resolve to no addresses.
        PoolUnresolved(Critical, "pool_unresolved") { pool: String }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool} has no members: its host names resolve to no addresses";
        /// The pool's members come from services that have no usable instances.
        PoolUndiscovered(Critical, "pool_undiscovered") { pool: String }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool} has no members: no usable instance of its services has been discovered";
        /// All enabled members of the pool are down.
        PoolDown(Critical, "pool_down") { pool: String }
        about Subject::new(Kind::Pool, pool);
        says "no enabled member of pool {pool} is up";
        /// No member of the pool is allowed to take new clients.
        PoolDisabled(Critical, "pool_disabled") {
            pool: String,
            states: Vec<Withheld>,
            agent: Option<String>,
        }
        about Subject::new(Kind::Pool, pool);
        says "all members of pool {pool} are {states}{agent}; {remedy}",
            states = join(states.iter().map(|state| state.phrase()), phrase!(" or " @ "states")),
            agent = aside(agent.as_ref()),
            remedy = match states[..] {
                [Withheld::Weightless] => phrase!("give one a weight above 0"),
                _ => phrase!("enable one"),
            };
        /// The pool belongs to a mesh service, and none of its workloads can take calls.
        PoolWithoutWorkload(Critical, "pool_without_workload") { pool: String }
        about Subject::new(Kind::Pool, pool);
        says "pool {pool} has no healthy workload; start a sidecar, or check the existing ones";
        /// The JWT provider has no keys to verify tokens with.
        JwtKeysMissing(Critical, "jwt_keys_missing") { provider: String }
        about Subject::new(Kind::JwtProvider, provider);
        says "JWT provider {provider} has no keys to verify tokens with";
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

impl Clients {
    pub(super) fn phrase(&self) -> Phrase {
        match self {
            Self::All => phrase!("all clients"),
            Self::New => phrase!("all clients without a persistent session"),
            Self::Policy(name) => phrase!("some requests handled by policy {name}", name),
            Self::Route(name) => phrase!("clients of the route for {name}", name),
            Self::Region(name) => phrase!("clients in region {name}", name),
            Self::Script(name) => phrase!("some requests handled by script {name}", name),
            Self::Rest => phrase!("all traffic that matches no rule or route"),
        }
    }
}

impl Withheld {
    pub(super) fn phrase(self) -> Phrase {
        match self {
            Self::Disabled => phrase!("disabled"),
            Self::Draining => phrase!("draining"),
            Self::ForcedOffline => phrase!("forced offline"),
            Self::Weightless => phrase!("set to weight 0"),
        }
    }
}

display_phrase!(Clients, Withheld);

/// What one virtual server does to which clients, or what several do.
fn rejection(clients: &Clients, hosts: &[String], answers_http: bool, is_one: bool) -> Phrase {
    let is_total = *clients == Clients::All && hosts.is_empty();
    let clients = match hosts {
        [] => clients.phrase(),
        hosts => phrase!("requests for {hosts}", hosts = some_of(hosts)),
    };
    match (answers_http, is_one) {
        (true, true) => phrase!("returns 503 to {clients}", clients),
        (true, false) => phrase!("return 503 to {clients}", clients),
        (false, true) if is_total => phrase!("rejects all clients"),
        (false, false) if is_total => phrase!("reject all clients"),
        (false, true) => phrase!("rejects {clients}", clients),
        (false, false) => phrase!("reject {clients}", clients),
    }
}

/// A remark in parentheses, if there is one.
fn aside(text: Option<&String>) -> Phrase {
    text.map(|text| phrase!(" ({text})", text)).unwrap_or_default()
}
