//! Writes a response in the wire format, within the size that the resolver accepts.

use std::net::IpAddr;

use hickory_proto::ProtoError;
use hickory_proto::op::{Edns, Header, HeaderCounts, Message, ResponseCode};
use hickory_proto::rr::rdata::opt::ClientSubnet;
use hickory_proto::rr::{Record, RecordType};
use hickory_proto::serialize::binary::{BinEncodable, BinEncoder};

use super::{HEADER_BYTES, Response, client_subnet};

/// The largest UDP response. It avoids fragmentation on common paths.
const UDP_MAX_BYTES: u16 = 1_232;
/// A compression pointer to the question's name (RFC 1035 §4.1.4).
const QUESTION_POINTER: u16 = 0xc000 | HEADER_BYTES as u16;
const OPT_TYPE: u8 = 41;
const SUBNET_OPTION: u8 = 8;

impl Response<'_> {
    /// Leaves `output` empty if even a truncated response does not fit.
    pub(super) fn encode(&mut self, request: &Message, is_udp: bool, output: &mut Vec<u8>) {
        let max_bytes = if is_udp { request.max_payload().min(UDP_MAX_BYTES) } else { u16::MAX };
        while self.write(request, output).is_err() || output.len() > usize::from(max_bytes) {
            if !self.additionals.is_empty() {
                // RFC 2181 §9: dropping additional records is not truncation.
                self.additionals = &[];
            } else if self.metadata.truncation {
                return output.clear();
            } else {
                self.answers.clear();
                (self.authority, self.metadata.truncation) = (None, true);
            }
        }
    }

    fn write(&self, request: &Message, output: &mut Vec<u8>) -> Result<(), ProtoError> {
        output.clear();
        let encoder = &mut BinEncoder::new(output);
        let counts = HeaderCounts {
            queries: request.queries.len() as u16,
            answers: self.answers.len() as u16,
            authorities: self.authority.is_some().into(),
            additionals: self.additionals.len() as u16 + u16::from(request.edns.is_some()),
        };
        Header { metadata: self.metadata, counts }.emit(encoder)?;
        request.queries.iter().try_for_each(|it| it.emit(encoder))?;
        let mut answers = self.answers.iter();
        for record in &mut answers {
            write_for_question(record, encoder)?;
            // The records after an alias have other names.
            if record.record_type() == RecordType::CNAME {
                break;
            }
        }
        answers
            .chain(self.authority)
            .chain(self.additionals)
            .try_for_each(|it| it.emit(encoder))?;
        if let Some(edns) = &request.edns {
            self.write_opt(edns, client_subnet(request), output);
        }
        Ok(())
    }

    /// RFC 6891 §6.1.2 and RFC 7871 §6. The library would copy the options several times.
    fn write_opt(&self, asked: &Edns, subnet: Option<&ClientSubnet>, output: &mut Vec<u8>) {
        let (code, size) = (self.metadata.response_code, UDP_MAX_BYTES.to_be_bytes());
        let flags = u8::from(asked.flags().dnssec_ok) << 7;
        output.extend([0, 0, OPT_TYPE, size[0], size[1], code.high(), 0, flags, 0]);
        let is_understood = !matches!(code, ResponseCode::BADVERS | ResponseCode::FormErr);
        let Some(subnet) = subnet.filter(|_| is_understood) else { return output.extend([0, 0]) };
        let (family, address) = match subnet.addr() {
            IpAddr::V4(address) => (1, u128::from(address.to_bits()) << 96),
            IpAddr::V6(address) => (2, address.to_bits()),
        };
        let (prefix, length) = (subnet.source_prefix(), subnet.source_prefix().div_ceil(8).min(16));
        let scope = if self.is_client_specific { scope(subnet) } else { 0 };
        output.extend([0, 8 + length, 0, SUBNET_OPTION, 0, 4 + length, 0, family, prefix, scope]);
        output.extend_from_slice(&address.to_be_bytes()[..length.into()]);
    }
}

/// Writes a record that has the question's name, without searching for that name.
fn write_for_question(record: &Record, encoder: &mut BinEncoder<'_>) -> Result<(), ProtoError> {
    encoder.emit_u16(QUESTION_POINTER)?;
    record.record_type().emit(encoder)?;
    record.dns_class.emit(encoder)?;
    encoder.emit_u32(record.ttl)?;
    let place = encoder.place::<u16>()?;
    record.data.emit(encoder)?;
    let length = encoder.len_since_place(&place);
    place.replace(encoder, length as u16)
}

/// RFC 7871 §7.2.1. Only the first address of a short prefix was looked up, so the response must not be cached for all of it.
fn scope(subnet: &ClientSubnet) -> u8 {
    match subnet.source_prefix() {
        0 => 0,
        prefix => prefix.max(if subnet.addr().is_ipv4() { 24 } else { 48 }),
    }
}
