//! BER encoding and decoding of the LDAP messages (RFC 4511) that sign-in needs.
//!
//! `asn1-rs` handles the BER elements, but no LDAP library is used. Of the existing ones, one panics on malformed
//! responses and does not limit the message size, and the other has an incompatible license.
//!
//! Invariant: no server response can cause a panic, and decoding never nests deeper than the fixed structure below.

use asn1_rs::{Any, FromBer, Integer, Length, ToDer};
use ballast_model::spec::identity_provider::filter::{Comparison, Filter};

/// The tag that starts every message.
pub const SEQUENCE: u8 = 0x30;
const BOOLEAN: u8 = 0x01;
const INTEGER: u8 = 0x02;
const OCTETS: u8 = 0x04;
const ENUMERATED: u8 = 0x0a;
const SET: u8 = 0x31;

const BIND_RESPONSE: u8 = 0x61;
const ENTRY: u8 = 0x64;
const SEARCH_DONE: u8 = 0x65;
const REFERENCE: u8 = 0x73;
const EXTENDED_RESPONSE: u8 = 0x78;

/// The OID of the StartTLS operation (RFC 4511 §4.14.1).
const START_TLS: &[u8] = b"1.3.6.1.4.1.1466.20037";

/// The scope of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only the base entry.
    Base = 0,
    /// The base entry and everything below it.
    Subtree = 2,
}

/// A response from the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A search result entry.
    Entry(Entry),
    /// A search result reference to another server. It is not followed.
    Reference,
    /// The result of a request.
    Done {
        /// 0 is success (RFC 4511 §4.1.9).
        code: u32,
        /// The server's diagnostic message.
        text: String,
    },
}

/// A search result entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Its distinguished name.
    pub dn: String,
    attributes: Vec<(String, Vec<String>)>,
}

impl Entry {
    /// Returns the values of an attribute that are valid UTF-8.
    pub fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        // Active Directory returns `memberOf;range=0-1499` if there are more values.
        let is_wanted = move |found: &str| {
            found.split(';').next().is_some_and(|found| found.eq_ignore_ascii_case(name))
        };
        let attributes = self.attributes.iter().filter(move |(found, _)| is_wanted(found));
        attributes.flat_map(|(_, values)| values.iter().map(String::as_str))
    }
}

/// Wraps a request in an `LDAPMessage` with the given message ID.
pub fn message(id: u32, request: &[u8]) -> Vec<u8> {
    element(SEQUENCE, &[integer(INTEGER, id), request.to_vec()].concat())
}

/// Encodes a simple bind request, which authenticates as `dn` (RFC 4511 §4.2).
pub fn bind(dn: &str, password: &str) -> Vec<u8> {
    let parts =
        [integer(INTEGER, 3), element(OCTETS, dn.as_bytes()), element(0x80, password.as_bytes())];
    element(0x60, &parts.concat())
}

/// Encodes a search request (RFC 4511 §4.5.1).
pub fn search(
    base: &str,
    scope: Scope,
    filter: &Filter,
    attributes: &[&str],
    max_count: u32,
) -> Vec<u8> {
    let names: Vec<Vec<u8>> =
        attributes.iter().map(|name| element(OCTETS, name.as_bytes())).collect();
    let parts = [
        element(OCTETS, base.as_bytes()),
        integer(ENUMERATED, scope as u32),
        // Never dereference aliases.
        integer(ENUMERATED, 0),
        integer(INTEGER, max_count),
        // No server-side time limit, because the client has its own timeout.
        integer(INTEGER, 0),
        element(BOOLEAN, &[0]),
        encode_filter(filter),
        element(SEQUENCE, &names.concat()),
    ];
    element(0x63, &parts.concat())
}

/// Encodes a StartTLS request.
pub fn start_tls() -> Vec<u8> {
    element(0x77, &element(0x80, START_TLS))
}

/// Encodes an unbind request, which ends the session.
pub fn unbind() -> Vec<u8> {
    element(0x42, &[])
}

/// Encodes a filter (RFC 4511 §4.5.1.7).
fn encode_filter(filter: &Filter) -> Vec<u8> {
    let list = |filters: &[Filter]| filters.iter().map(encode_filter).collect::<Vec<_>>().concat();
    let octets = |text: &str| element(OCTETS, text.as_bytes());
    // Empty optional parts are omitted.
    let part = |tag: u8, text: &str| match text {
        "" => Vec::new(),
        text => element(tag, text.as_bytes()),
    };
    match filter {
        Filter::And(filters) => element(0xa0, &list(filters)),
        Filter::Or(filters) => element(0xa1, &list(filters)),
        Filter::Not(filter) => element(0xa2, &encode_filter(filter)),
        Filter::Compare(how, attribute, value) => {
            let tag = match how {
                Comparison::Equal => 0xa3,
                Comparison::GreaterOrEqual => 0xa5,
                Comparison::LessOrEqual => 0xa6,
                Comparison::Approximately => 0xa8,
            };
            element(tag, &[octets(attribute), octets(value)].concat())
        }
        Filter::Substrings { attribute, initial, any, last } => {
            let mut parts = part(0x80, initial);
            parts.extend(any.iter().flat_map(|text| part(0x81, text)));
            parts.extend(part(0x82, last));
            element(0xa4, &[octets(attribute), element(SEQUENCE, &parts)].concat())
        }
        Filter::Present(attribute) => element(0x87, attribute.as_bytes()),
        Filter::Extensible { rule, attribute, value, names_count } => {
            let names = if *names_count { element(0x84, &[0xff]) } else { Vec::new() };
            let value = element(0x83, value.as_bytes());
            element(0xa9, &[part(0x81, rule), part(0x82, attribute), value, names].concat())
        }
    }
}

fn integer(tag: u8, number: u32) -> Vec<u8> {
    element(tag, Integer::from(number).as_ref())
}

fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    // Fails only for 4 GiB or more.
    let length = Length::Definite(content.len()).to_der_vec().unwrap_or_default();
    [&[tag], &length[..], content].concat()
}

/// Decodes the content of a message into its message ID and response. Returns `None` if it is malformed.
pub fn read(mut message: &[u8]) -> Option<(u32, Answer)> {
    let id = number(expected(&mut message, INTEGER)?)?;
    let (tag, mut content) = take(&mut message)?;
    let answer = match tag {
        ENTRY => Answer::Entry(entry(content)?),
        REFERENCE => Answer::Reference,
        BIND_RESPONSE | SEARCH_DONE | EXTENDED_RESPONSE => {
            let code = number(expected(&mut content, ENUMERATED)?)?;
            let _matched_dn = expected(&mut content, OCTETS)?;
            Answer::Done { code, text: text(expected(&mut content, OCTETS)?) }
        }
        _ => return None,
    };
    Some((id, answer))
}

fn entry(mut content: &[u8]) -> Option<Entry> {
    let dn = String::from_utf8(expected(&mut content, OCTETS)?.to_vec()).ok()?;
    let mut list = expected(&mut content, SEQUENCE)?;
    let mut attributes = Vec::new();
    while !list.is_empty() {
        let mut attribute = expected(&mut list, SEQUENCE)?;
        let name = text(expected(&mut attribute, OCTETS)?);
        let mut set = expected(&mut attribute, SET)?;
        let mut values = Vec::new();
        while !set.is_empty() {
            let value = expected(&mut set, OCTETS)?;
            // Skip binary values, which cannot be user or group names.
            values.extend(std::str::from_utf8(value).map(str::to_owned));
        }
        attributes.push((name, values));
    }
    Some(Entry { dn, attributes })
}

/// Decodes text for display, without control characters.
fn text(octets: &[u8]) -> String {
    let text = String::from_utf8_lossy(octets);
    text.chars().filter(|c| !c.is_control()).collect()
}

fn number(octets: &[u8]) -> Option<u32> {
    let fits = (1..=4).contains(&octets.len()) && octets[0] < 0x80;
    fits.then(|| octets.iter().fold(0, |number, octet| (number << 8) | u32::from(*octet)))
}

/// Consumes the next element of `bytes`, which must have this tag, and returns its content.
fn expected<'a>(bytes: &mut &'a [u8], tag: u8) -> Option<&'a [u8]> {
    take(bytes).filter(|(found, _)| *found == tag).map(|(_, content)| content)
}

/// Consumes the next element of `bytes`, and returns its tag and content.
fn take<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (rest, Any { header, data }) = Any::from_ber(bytes).ok()?;
    let &[tag] = header.raw_tag()? else { return None };
    *bytes = rest;
    // LDAP allows only definite lengths (RFC 4511 §5.1), but they need not be minimal.
    header.length().is_definite().then_some((tag, data))
}

/// For reading a message from a stream: returns how many length octets follow `first` (X.690 §8.1.3), or `None` for an
/// indefinite or oversized length.
pub fn length_octets(first: u8) -> Option<usize> {
    match first {
        0..=0x7f => Some(0),
        0x81..=0x84 => Some(usize::from(first & 0x7f)),
        _ => None,
    }
}

/// Decodes the length of an element from its first and subsequent length octets.
pub fn length(first: u8, more: &[u8]) -> usize {
    match more {
        [] => usize::from(first),
        more => more.iter().fold(0, |length, octet| (length << 8) | usize::from(*octet)),
    }
}

#[cfg(test)]
mod tests;
