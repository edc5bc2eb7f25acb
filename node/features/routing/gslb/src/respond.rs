//! Turns a DNS query into its response (RFC 1035, RFC 2308, RFC 6891, RFC 7871).
//!
//! Invariant: a response is never sent for a response, and an error is never longer than its query.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use ballast_model::Cidr;
use ballast_model::limits::DNS_ALIAS_MAX_COUNT;
use hickory_proto::op::{Message, Metadata, OpCode, ResponseCode};
use hickory_proto::rr::rdata::opt::{ClientSubnet, EdnsCode, EdnsOption};
use hickory_proto::rr::{DNSClass, Record, RecordType};
use smallvec::SmallVec;

use crate::catalog::{Catalog, GlobalName, Zone};

mod domain;
mod encode;

const HEADER_BYTES: usize = 12;
const RESPONSE_BIT: u8 = 0x80;
/// The opcode and the RD bit, in the header's third byte.
const ECHOED_BITS: u8 = 0x79;
const OPCODE_BITS: u8 = 0x78;

/// A query, and how it arrived.
#[derive(Clone, Copy, Debug)]
pub struct Query<'a> {
    /// The message.
    pub bytes: &'a [u8],
    /// The resolver.
    pub source: IpAddr,
    /// The address that it was sent to.
    pub listener: SocketAddr,
    /// Whether it arrived over UDP.
    pub is_udp: bool,
    /// Whether the source has exceeded its rate limit, and gets a truncated response.
    pub is_limited: bool,
    /// Decides between sites that share the traffic.
    pub random: u64,
}

struct Response<'a> {
    metadata: Metadata,
    answers: SmallVec<Record, 1>,
    authority: Option<&'a Record>,
    additionals: &'a [Record],
    is_client_specific: bool,
}

impl Catalog {
    /// Replaces `output` with the response. It is empty if the query gets none.
    pub fn respond(&self, query: &Query<'_>, output: &mut Vec<u8>) {
        output.clear();
        let Some(header) =
            query.bytes.first_chunk::<HEADER_BYTES>().filter(|it| it[2] & RESPONSE_BIT == 0)
        else {
            return count(&self.rejected.malformed);
        };
        let whole = parse(header, query.bytes);
        let is_whole = whole.is_some();
        let Some(request) = whole.or_else(|| parse_without_options(query.bytes)) else {
            count(&self.rejected.malformed);
            let code = if header[2] & OPCODE_BITS == 0 {
                ResponseCode::FormErr
            } else {
                ResponseCode::NotImp
            };
            output.extend([
                header[0],
                header[1],
                RESPONSE_BIT | header[2] & ECHOED_BITS,
                code.low(),
            ]);
            return output.resize(HEADER_BYTES, 0);
        };
        let mut response = Response {
            metadata: Metadata::response_from_request(&request.metadata),
            answers: SmallVec::new(),
            authority: None,
            additionals: &[],
            is_client_specific: false,
        };
        let subnet = client_subnet(&request);
        match check(&request, subnet).and(is_whole.then_some(()).ok_or(ResponseCode::FormErr)) {
            Err(code) => {
                count(&self.rejected.malformed);
                response.metadata.response_code = code;
            }
            Ok(()) if query.is_limited => response.metadata.truncation = true,
            Ok(()) => {
                // RFC 7871 §7.1.2: a source prefix of 0 hides the client.
                let subnet =
                    subnet.filter(|it| it.source_prefix() > 0).map(|it| it.addr().to_canonical());
                self.look_up(&request, query, subnet, &mut response);
            }
        }
        response.encode(&request, query.is_udp, output);
    }

    fn look_up<'a>(
        &'a self,
        request: &Message,
        query: &Query<'_>,
        subnet: Option<IpAddr>,
        response: &mut Response<'a>,
    ) {
        let question = &request.queries[0];
        let is_supported = question.query_class == DNSClass::IN
            && !matches!(question.query_type, RecordType::AXFR | RecordType::IXFR);
        let challenges = self.challenges.load();
        let found = self.find(&question.name, &challenges).filter(|it| {
            let spec = &self.zones[it.node.zone].resource.spec;
            is_supported
                && spec.port == query.listener.port()
                && spec.addresses.contains(&query.listener.ip())
        });
        let Some(mut domain) = found else {
            response.metadata.response_code = ResponseCode::Refused;
            return count(&self.rejected.refused);
        };
        let zone = &self.zones[domain.node.zone];
        // RFC 1034 §4.3.2: aliases are followed within the zone, and the resolver follows the rest.
        while let Some((entry, target)) = domain.alias() {
            response.answers.push(domain.record(entry.ttl_s, entry.data.clone()));
            let is_followed = !matches!(question.query_type, RecordType::CNAME | RecordType::ANY)
                && response.answers.len() <= DNS_ALIAS_MAX_COUNT
                && response.answers.iter().all(|it| it.name != *target);
            match self.find(target, &challenges) {
                Some(next) if is_followed && next.node.zone == domain.node.zone => domain = next,
                _ => return response.finish(zone, false),
            }
        }
        let alias_count = response.answers.len();
        match (domain.record_type(question.query_type), domain.global_name()) {
            (kind @ (RecordType::A | RecordType::AAAA), Some(name)) => {
                let client = subnet
                    .filter(|it| !name.ignores_subnet(*it))
                    .unwrap_or(query.source.to_canonical());
                let Some(addresses) =
                    self.select(name, client, kind == RecordType::AAAA, query.random)
                else {
                    response.answers.clear();
                    response.metadata.response_code = ResponseCode::ServFail;
                    return count(&zone.responses.servfail);
                };
                response.is_client_specific = name.depends_on_client() && !addresses.is_empty();
                let ttl_s = name.resource.spec.ttl_s;
                response
                    .answers
                    .extend(addresses.into_iter().map(|it| domain.record(ttl_s, it.into())));
            }
            _ if !domain.exists() => response.metadata.response_code = ResponseCode::NXDomain,
            (RecordType::SOA, _) if domain.is_apex() => response.answers.push(zone.soa.clone()),
            (RecordType::NS, _) if domain.is_apex() => {
                response.answers.extend(zone.name_servers.iter().cloned());
                response.additionals = &zone.glue;
            }
            (kind, _) => response.answers.extend(domain.fixed_records(kind)),
        }
        response.finish(zone, response.answers.len() == alias_count);
    }

    /// None if the name has no address at all, so that resolvers try another server instead of caching that.
    fn select(
        &self,
        name: &GlobalName,
        client: IpAddr,
        ipv6: bool,
        random: u64,
    ) -> Option<SmallVec<IpAddr, 4>> {
        let mut choice = name.choose(&self.geoip, client, ipv6, random);
        match (choice.target, choice.addresses.len()) {
            (_, 0)
                if choice.is_all_down
                    && name.choose(&self.geoip, client, !ipv6, random).addresses.is_empty() =>
            {
                return None;
            }
            (_, 0) => return Some(choice.addresses),
            (Some(target), _) => count(&name.targets[target].responses.total),
            (None, _) => count(&name.fallbacks),
        }
        let first = (random >> 32) as usize % choice.addresses.len();
        choice.addresses.rotate_left(first);
        Some(choice.addresses)
    }
}

impl<'a> Response<'a> {
    fn finish(&mut self, zone: &'a Zone, is_negative: bool) {
        self.metadata.authoritative = true;
        self.authority = is_negative.then_some(&zone.soa);
        count(match (self.metadata.response_code, is_negative) {
            (ResponseCode::NXDomain, _) => &zone.responses.nxdomain,
            (_, true) => &zone.responses.nodata,
            (_, false) => &zone.responses.answer,
        });
    }
}

/// Parses a message whose record counts are those of a query. The parser reserves memory by these counts.
fn parse(header: &[u8; HEADER_BYTES], bytes: &[u8]) -> Option<Message> {
    let counts = header[4..].as_chunks::<2>().0.iter().map(|it| u16::from_be_bytes(*it));
    let is_plausible = counts.zip([1, 1, 1, 2]).all(|(count, max)| count <= max);
    is_plausible.then(|| Message::from_vec(bytes).ok()).flatten()
}

/// Parses a query without the options of its OPT record, which are malformed. Its error must have an OPT record too, or
/// the resolver concludes that EDNS is not supported (RFC 6891 §7).
fn parse_without_options(bytes: &[u8]) -> Option<Message> {
    if bytes.get(4..HEADER_BYTES)? != [0, 1, 0, 0, 0, 0, 0, 1] {
        return None;
    }
    let mut at = HEADER_BYTES;
    while *bytes.get(at)? != 0 {
        at += 1 + usize::from(bytes[at]);
    }
    // The root label, type and class end the question. The record's name, type, class and TTL precede its data.
    let (kept, _) = bytes.split_at_checked(at + 5 + 9).filter(|(_, rest)| rest.len() >= 2)?;
    Message::from_vec(&[kept, &[0, 0]].concat()).ok().filter(|it| it.edns.is_some())
}

fn check(request: &Message, subnet: Option<&ClientSubnet>) -> Result<(), ResponseCode> {
    if request.version() > 0 {
        return Err(ResponseCode::BADVERS);
    }
    if request.metadata.op_code != OpCode::Query {
        return Err(ResponseCode::NotImp);
    }
    // RFC 7871 §6: the bits beyond the source prefix must be 0.
    let is_subnet_valid = subnet.is_none_or(|it| {
        it.addr().to_canonical() != it.addr() || Cidr::new(it.addr(), it.source_prefix()).is_ok()
    });
    if request.queries.len() == 1 && is_subnet_valid { Ok(()) } else { Err(ResponseCode::FormErr) }
}

fn client_subnet(request: &Message) -> Option<&ClientSubnet> {
    match request.edns.as_ref()?.option(EdnsCode::Subnet)? {
        EdnsOption::Subnet(subnet) => Some(subnet),
        _ => None,
    }
}

fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Relaxed);
}

#[cfg(test)]
mod tests;
