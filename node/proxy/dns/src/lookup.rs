//! DNS queries for members.
//!
//! Invariant: a name is queried as declared, unless its `lookup` is `system`. A lookup succeeds if it finds any address,
//! and lists the hosts and address families whose queries failed. An empty response is not a failure.

use std::cmp::Reverse;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ballast_model::limits::MEMBER_WEIGHT_MAX;
use ballast_model::spec::pool::dns::is_remote;
use ballast_model::{AddressFamily, DnsMember, DnsRecord, Message, NameLookup, message};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts,
};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use tokio::task::JoinSet;

use crate::source::{Answer, Shape, Unanswered};
use crate::system::SystemNames;

/// Longest time for all questions of one name.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time for the addresses of one family: the other's are not held up by a name server that
/// leaves questions for it without an answer.
const FAMILY_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for one name server, before the next is asked.
const SERVER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How often the name servers are gone through.
const ROUND_COUNT: usize = 3;
/// Most hosts of an SRV answer whose addresses are asked for.
const SRV_TARGET_MAX_COUNT: usize = 64;
/// How much of an error is told.
const TEXT_MAX_CHARS: usize = 300;

/// A lookup under way.
pub type LookupFuture = Pin<Box<dyn Future<Output = Result<Answer, Message>> + Send>>;
/// Carries out lookups.
pub type LookupFn = Arc<dyn Fn(DnsMember) -> LookupFuture + Send + Sync>;

/// Lookups by name servers: those of the declaration, or those of the system.
pub fn by_name_server() -> LookupFn {
    Arc::new(|spec| {
        Box::pin(async move {
            match tokio::time::timeout(LOOKUP_TIMEOUT, look_up(&spec)).await {
                Ok(answer) => answer,
                Err(_elapsed) => Err(message!(
                    "dns.lookup_timed_out",
                    "DNS lookup did not complete within {limit_s} s",
                    limit_s = LOOKUP_TIMEOUT.as_secs()
                )),
            }
        })
    })
}

async fn look_up(spec: &DnsMember) -> Result<Answer, Message> {
    // Read each time, because the files may have changed.
    let system = match spec.lookup {
        NameLookup::Dns => SystemNames::default(),
        NameLookup::System => {
            let reading = tokio::task::spawn_blocking(SystemNames::read);
            reading.await.map_err(Message::verbatim)??
        }
    };
    let mut answer = resolve(spec, &system).await?;
    let is_allowed = |address: &SocketAddr| !spec.remote_only || is_remote(address.ip());
    answer.found.retain(|address, _| is_usable(address) && is_allowed(address));
    Ok(answer)
}

/// Tries the hosts file, and then each name of the search list. Only a name server's word that a name has no records
/// moves on to the next name: after a failure, that one might be a different host.
async fn resolve(spec: &DnsMember, system: &SystemNames) -> Result<Answer, Message> {
    let names = system.candidates(&spec.host);
    if spec.record == DnsRecord::Srv {
        return services(&Arc::new(NameServers::new(&spec.resolvers)?), spec, &names).await;
    }
    let Some(port) = spec.port else { return Err("no port is configured".into()) };
    let shape = Shape { weight: spec.weight, priority: spec.priority, target: None };
    let unwanted =
        |ip: &IpAddr| if ip.is_ipv4() { AddressFamily::Ipv6 } else { AddressFamily::Ipv4 };
    let listed = system.addresses(&spec.host).filter(|ip| spec.family != unwanted(ip));
    let mut answer = Answer::default();
    answer.found.extend(listed.map(|ip| (SocketAddr::new(ip, port), shape.clone())));
    if !answer.found.is_empty() {
        return Ok(answer);
    }
    // Made anew each time: the system's settings may have changed, and nothing is kept between two
    // questions that are seconds apart at least.
    let servers = NameServers::new(&spec.resolvers)?;
    let mut known = Known { answer, nothing: None };
    for name in &names {
        known = addresses(&servers, name, spec.family, port, shape.clone()).await;
        if !known.answer.found.is_empty() || !known.answer.unanswered.is_empty() {
            break;
        }
    }
    known.known()
}

/// Name servers, each of which is asked for itself: a resolver with several of them asks two at a time, and
/// takes the word of the faster one.
struct NameServers(Vec<TokioResolver>);

impl NameServers {
    /// Those, or those of the system.
    fn new(servers: &[SocketAddr]) -> Result<Self, Message> {
        let is_declared = !servers.is_empty();
        let (servers, mut options) = if is_declared {
            let declared = servers.iter().map(|server| {
                let to = |mut connection: ConnectionConfig| {
                    connection.port = server.port();
                    connection
                };
                let connections = vec![to(ConnectionConfig::udp()), to(ConnectionConfig::tcp())];
                NameServerConfig::new(server.ip(), true, connections)
            });
            (declared.collect(), ResolverOpts::default())
        } else {
            let (config, options) = read_system_conf().map_err(|error| {
                format!("cannot read the system resolver configuration: {error}")
            })?;
            (config.name_servers().to_vec(), options)
        };
        if is_declared {
            // Who names name servers wants them asked, and nobody else.
            options.use_hosts_file = ResolveHosts::Never;
        }
        options.cache_size = 0;
        options.timeout = SERVER_TIMEOUT;
        options.attempts = 0;
        let resolvers = servers.into_iter().map(|server| {
            let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
            let provider = TokioRuntimeProvider::default();
            let builder = TokioResolver::builder_with_config(config, provider);
            builder.with_options(options.clone()).build().map_err(|error| told(&error))
        });
        resolvers.collect::<Result<_, _>>().map(Self)
    }

    /// The answer of the first that gives one, in their order; that there are no such records is one.
    async fn ask(&self, name: &str, record_type: RecordType) -> Result<Lookup, NetError> {
        let mut failure = NetError::NoConnections;
        for server in std::iter::repeat_n(&self.0, ROUND_COUNT).flatten() {
            match server.lookup(name, record_type).await {
                Err(error) if !error.is_no_records_found() => failure = error,
                answer => return answer,
            }
        }
        Err(failure)
    }
}

/// What is known of the addresses of a host.
struct Known {
    /// Perhaps without any address.
    answer: Answer,
    /// Why it has none of a family, where that was the answer.
    nothing: Option<Message>,
}

impl Known {
    /// The addresses.
    ///
    /// # Errors
    /// There is none; why.
    fn known(self) -> Result<Answer, Message> {
        let Self { mut answer, nothing } = self;
        if answer.found.is_empty() {
            let unanswered = answer.unanswered.into_iter().next().map(|question| question.why);
            let why = unanswered.or(nothing);
            return Err(why.unwrap_or_else(|| message!("dns.no_addresses", "no addresses found")));
        }
        for Unanswered { is_ipv6, why, .. } in &mut answer.unanswered {
            let of = if *is_ipv6 { "AAAA" } else { "A" };
            *why = message!("dns.query_failed", "{record} query: {why}", record = of, why = *why);
        }
        Ok(answer)
    }
}

/// The addresses of a host.
async fn addresses(
    servers: &NameServers,
    host: &str,
    family: AddressFamily,
    port: u16,
    shape: Shape,
) -> Known {
    // With a final dot it is whole: no search list is gone through.
    let name = format!("{}.", host.trim_end_matches('.'));
    let (wants_ipv4, wants_ipv6) = (family != AddressFamily::Ipv6, family != AddressFamily::Ipv4);
    let (ipv4, ipv6) = tokio::join!(
        of_type(servers, &name, RecordType::A, wants_ipv4),
        of_type(servers, &name, RecordType::AAAA, wants_ipv6),
    );
    let mut answer = Answer { ttl_s: u32::MAX, ..Answer::default() };
    let mut nothing = None;
    for (outcome, is_ipv6) in [(ipv4, false), (ipv6, true)] {
        match outcome {
            Ok(records) => {
                answer.ttl_s = answer.ttl_s.min(records.ttl_s);
                let addresses = records.addresses.into_iter();
                let found = addresses.map(|ip| (SocketAddr::new(ip, port), shape.clone()));
                answer.found.extend(found);
            }
            Err(NoRecords::Answered(why)) => nothing = Some(why),
            Err(NoRecords::Unanswered(why)) => {
                let target = shape.target.clone();
                answer.unanswered.push(Unanswered { target, is_ipv6, why });
            }
        }
    }
    Known { answer, nothing }
}

/// What came for one type of record.
struct Records {
    addresses: Vec<IpAddr>,
    /// The least of them and of the aliases on the way, in s.
    ttl_s: u32,
}

/// Why there is none.
enum NoRecords {
    /// That is the answer.
    Answered(Message),
    /// Nobody has said so.
    Unanswered(Message),
}

async fn of_type(
    servers: &NameServers,
    name: &str,
    record_type: RecordType,
    is_wanted: bool,
) -> Result<Records, NoRecords> {
    let mut records = Records { addresses: Vec::new(), ttl_s: u32::MAX };
    if !is_wanted {
        return Ok(records);
    }
    let lookup = match tokio::time::timeout(FAMILY_TIMEOUT, servers.ask(name, record_type)).await {
        Ok(Ok(lookup)) => lookup,
        Ok(Err(error)) if error.is_no_records_found() => {
            return Err(NoRecords::Answered(told(&error)));
        }
        Ok(Err(error)) => return Err(NoRecords::Unanswered(told(&error))),
        Err(_elapsed) => {
            let limit_s = FAMILY_TIMEOUT.as_secs();
            let why = message!("dns.no_response", "no DNS response within {limit_s} s", limit_s);
            return Err(NoRecords::Unanswered(why));
        }
    };
    for record in lookup.answers() {
        records.ttl_s = records.ttl_s.min(record.ttl);
        match &record.data {
            RData::A(address) => records.addresses.push(address.0.into()),
            RData::AAAA(address) => records.addresses.push(address.0.into()),
            // An alias on the way: its time to live counts too.
            _ => {}
        }
    }
    Ok(records)
}

/// The hosts of an SRV answer, with their addresses (RFC 2782). A host that has none is passed over, and one
/// of which nothing can be had now keeps those that it had.
async fn services(
    servers: &Arc<NameServers>,
    spec: &DnsMember,
    names: &[String],
) -> Result<Answer, Message> {
    let mut lookup = Err(NetError::NoConnections);
    for name in names {
        lookup = servers.ask(&format!("{}.", name.trim_end_matches('.')), RecordType::SRV).await;
        if !lookup.as_ref().is_err_and(NetError::is_no_records_found) {
            break;
        }
    }
    let lookup = lookup.map_err(|error| told(&error))?;
    let mut answer = Answer { ttl_s: u32::MAX, ..Answer::default() };
    let mut targets = Vec::new();
    for record in lookup.answers() {
        answer.ttl_s = answer.ttl_s.min(record.ttl);
        if let RData::SRV(service) = &record.data {
            let (priority, weight) = (service.priority, service.weight);
            targets.push((priority, Reverse(weight), service.port, service.target.to_utf8()));
        }
    }
    if targets.iter().all(|(.., target)| target == ".") {
        return Err(message!(
            "dns.service_unavailable",
            "the service is marked as unavailable (SRV target \".\")"
        ));
    }
    targets.sort_unstable();
    targets.truncate(SRV_TARGET_MAX_COUNT);
    let heaviest = targets.iter().map(|(_, weight, ..)| weight.0).max().unwrap_or(0);
    let mut levels: Vec<_> = targets.iter().map(|(priority, ..)| *priority).collect();
    levels.dedup();
    let mut nothing = None;
    let mut asking = JoinSet::new();
    for (place, (priority, weight, port, target)) in targets.into_iter().enumerate() {
        let level = levels.iter().rev().position(|level| *level == priority).unwrap_or(0);
        let shape = Shape {
            weight: scaled(weight.0, heaviest, spec.weight),
            priority: spec.priority.saturating_add(u32::try_from(level).unwrap_or(u32::MAX)),
            target: Some(target.as_str().into()),
        };
        let (servers, family) = (Arc::clone(servers), spec.family);
        asking.spawn(async move {
            (place, target.clone(), addresses(&servers, &target, family, port, shape).await)
        });
    }
    let mut asked = asking.join_all().await;
    // Where two hosts have the same address, the better record counts, whichever answer came first.
    asked.sort_unstable_by_key(|(place, ..)| *place);
    for (_, target, known) in asked {
        let of_target =
            |why: Message| message!("dns.srv_target", "SRV target {target}: {why}", target, why);
        let Known { answer: of, nothing: why } = known;
        answer.ttl_s = answer.ttl_s.min(of.ttl_s);
        let unanswered = of.unanswered.into_iter();
        answer.unanswered.extend(
            unanswered.map(|question| Unanswered { why: of_target(question.why), ..question }),
        );
        if of.found.is_empty() {
            nothing = nothing.or(why.map(of_target));
        }
        for (address, shape) in of.found {
            answer.found.entry(address).or_insert(shape);
        }
    }
    Known { answer, nothing }.known()
}

/// A record's weight among others the heaviest of which is `heaviest`, as a member's.
fn scaled(weight: u16, heaviest: u16, of_zero: u16) -> u16 {
    if weight == 0 {
        return of_zero;
    }
    if heaviest <= MEMBER_WEIGHT_MAX {
        return weight;
    }
    let scaled = u32::from(weight) * u32::from(MEMBER_WEIGHT_MAX) / u32::from(heaviest);
    u16::try_from(scaled.max(1)).unwrap_or(MEMBER_WEIGHT_MAX)
}

/// Whether it can be a member's: what validation asks of those that are declared.
fn is_usable(address: &SocketAddr) -> bool {
    !address.ip().is_unspecified() && !address.ip().is_multicast() && address.port() != 0
}

fn told(error: &NetError) -> Message {
    if error.is_nx_domain() {
        return message!("dns.no_such_name", "name does not exist (NXDOMAIN)");
    }
    if error.is_no_records_found() {
        return message!("dns.no_records", "no records of the requested type");
    }
    if matches!(error, NetError::Timeout) {
        return message!("dns.request_timed_out", "DNS lookup failed: request timed out");
    }
    let text = error.to_string();
    let error: String = text.chars().filter(|c| !c.is_control()).take(TEXT_MAX_CHARS).collect();
    message!("dns.lookup_failed", "DNS lookup failed: {error}", error)
}

#[cfg(test)]
pub(crate) mod tests;
