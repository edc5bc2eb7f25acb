//! The header fields that forwarding removes and adds (RFC 9110 §7.6).
//!
//! Invariant: no hop-by-hop field is forwarded, so no message leaves with a framing that came from outside.

use ballast_http::{Field, FieldName, Headers, HeadersRef, RequestHead, list};
use ballast_model::ForwardedFor;
use ballast_virtual_servers::ClientIdentity;

use super::Routing;
use super::stages::Inbound;
use super::via::{Passage, is_loop};
use crate::codec::framing::BodyLength;
use crate::codec::head::is_client_identity;
use crate::codec::request::ParsedRequest;
use crate::codec::response::ParsedResponse;
use crate::session::certificate;
use crate::session::client::ClientFacts;
use crate::session::identity::Identity;

/// What the member's request depends on, besides the client's.
pub(crate) struct Forwarding<'a> {
    pub(crate) client: &'a ClientFacts,
    pub(crate) forwarded_for: ForwardedFor,
    pub(crate) passage: Passage,
    pub(crate) routing: Option<&'a Routing<'a>>,
}

impl Forwarding<'_> {
    /// Whether a rule sets or removes the field, or the field is an alias of one that the rules match on.
    #[inline]
    fn drops(&self, name: &[u8]) -> bool {
        self.routing.is_some_and(|routing| {
            routing.request.drops_for_applications(name)
                || routing.seen.is_some_and(|seen| seen.has_alias(name))
        })
    }

    /// Adds the `X-Forwarded-*` fields.
    fn add_forwarded(&self, out: &mut Headers, received: HeadersRef<'_>, host: Option<&[u8]>) {
        let client = self.client;
        if !self.drops(b"x-forwarded-for") {
            // One field for all addresses: not every application reads a second one.
            out.push_with(FieldName::XForwardedFor, b"X-Forwarded-For", |bytes| {
                if self.forwarded_for == ForwardedFor::Append {
                    push_values(bytes, received, FieldName::XForwardedFor);
                }
                bytes.extend_from_slice(client.address());
            });
        }
        if !self.drops(b"x-forwarded-proto") {
            out.push_unchecked(
                FieldName::XForwardedProto,
                b"X-Forwarded-Proto",
                client.scheme.as_bytes(),
            );
        }
        if !self.drops(b"x-forwarded-port") {
            out.push_unchecked(FieldName::XForwardedPort, b"X-Forwarded-Port", client.port_text());
        }
        if let Some(host) = client.forwarded_host.as_deref().or(host)
            && !self.drops(b"x-forwarded-host")
        {
            out.push_unchecked(FieldName::XForwardedHost, b"X-Forwarded-Host", host);
        }
    }
}

/// Appends the values of all fields called `name`, each followed by a comma and a space.
#[inline]
pub(super) fn push_values(bytes: &mut Vec<u8>, headers: HeadersRef<'_>, name: FieldName) {
    for field in headers.fields.iter().filter(|field| field.name == name) {
        let value = field.value.of_head(headers.bytes);
        if !value.is_empty() {
            bytes.extend_from_slice(value);
            bytes.extend_from_slice(b", ");
        }
    }
}

/// Builds the member's request in the empty `out`. Returns whether the request is in a forwarding loop.
pub(crate) fn build_request(
    out: &mut RequestHead,
    received: HeadersRef<'_>,
    request: &ParsedRequest,
    forwarding: &Forwarding<'_>,
    identity: &mut Identity,
) -> bool {
    let Forwarding { client, forwarded_for, passage, routing } = forwarding;
    let (raw, forwarded_for) = (received.bytes, *forwarded_for);
    out.method = request.http_method(raw);
    let new_target = routing.map(|routing| &*routing.target).filter(|new| !new.is_empty());
    out.target.extend_from_slice(new_target.unwrap_or_else(|| request.origin_target(raw)));
    let new_host = routing.map(|routing| &*routing.host).filter(|new| !new.is_empty());
    let (client_host, local) = (request.host.map(|host| host.of_head(raw)), &mut None);
    let host = new_host
        .or(client_host)
        .unwrap_or_else(|| local.insert(client.local.to_string()).as_bytes());
    let pseudonym = passage.pseudonym(request.method_name.of_head(raw), &out.target, host);
    let out = &mut out.headers;
    // Many servers reject an empty `Host`, so it is replaced like a missing one.
    let keeps_host = new_host.is_none() && client_host.is_some();
    if !keeps_host || !received.fields.iter().any(|field| field.name == FieldName::Host) {
        out.push_unchecked(FieldName::Host, b"Host", host);
    }
    let is_end_to_end =
        |field: &Field| !(request.connection.nominates && is_nominated(received, field));
    let drops = |name: &[u8]| forwarding.drops(name);
    let (marks, mut has_marks) = (passage.field(drops), false);
    let may_drop = routing.is_some_and(|it| it.request.is_any() || it.seen.is_some());
    out.extend_from(received, |field| match field.name {
        FieldName::Via | FieldName::CdnLoop => {
            has_marks = true;
            // The values of the field that Ballast adds to are merged into it.
            marks != Some(field.name) && !drops(field.name_of(raw))
        }
        _ if may_drop && drops(field.name_of(raw)) => false,
        FieldName::Other => {
            let name = field.name_of(raw);
            if is_client_identity(name) {
                return client.identity.may_come(forwarded_for) || client.relays(name);
            }
            let is_counted =
                request.max_forwards.is_some() && name.eq_ignore_ascii_case(b"max-forwards");
            !is_counted && !is_alias_of_ours(name, forwarded_for, identity) && is_end_to_end(field)
        }
        // A client must not remove these through `Connection`: a proxy in front may have set them.
        FieldName::Forwarded
        | FieldName::XForwardedFor
        | FieldName::XForwardedHost
        | FieldName::XForwardedPort
        | FieldName::XForwardedProto => forwarded_for == ForwardedFor::Off,
        FieldName::Expect => request.expects_continue,
        FieldName::Host => keeps_host,
        FieldName::Trailer => request.body == BodyLength::Chunked,
        FieldName::Cookie | FieldName::Date => is_end_to_end(field),
        FieldName::Traceparent | FieldName::Tracestate | FieldName::XRequestId => {
            identity.keeps(field.name).unwrap_or_else(|| is_end_to_end(field))
        }
        _ => false,
    });
    if forwarded_for != ForwardedFor::Off {
        forwarding.add_forwarded(out, received, client_host);
    }
    if client.identity == ClientIdentity::Told {
        certificate::push(out, client.identity(), drops);
    }
    if let Some(routing) = routing {
        routing.request.add_to(out);
    }
    identity.add_to(out, drops);
    if let Some(marks) = marks {
        passage.add_to(out, marks, &pseudonym, has_marks.then_some(received));
    }
    if let Some(remaining) = request.max_forwards {
        out.append("Max-Forwards", itoa::Buffer::new().format(remaining.saturating_sub(1)));
    }
    has_marks && is_loop(&pseudonym, !request.body.is_empty(), received)
}

/// Removes the challenge cookie from the member's request, and forwarding headers that no trusted proxy has confirmed.
#[inline]
pub(crate) fn sanitize(
    out: &mut RequestHead,
    inbound: &Inbound<'_, '_>,
    routing: Option<&Routing<'_>>,
) {
    if inbound.server.has_challenge {
        ballast_filters::remove_challenge_cookie(out);
    }
    if inbound.listener.http.is_behind_cdn() {
        super::cdn::remove_unconfirmed(out, inbound, routing);
    }
}

/// Whether applications treat `name` like a field that Ballast sets, as they do `X_Forwarded_For`.
#[inline]
fn is_alias_of_ours(name: &[u8], forwarded_for: ForwardedFor, identity: &Identity) -> bool {
    if name.first().is_none_or(|first| first | 0x20 != b'x') {
        return false;
    }
    match FieldName::identify_alias(name) {
        Some(
            FieldName::XForwardedFor
            | FieldName::XForwardedHost
            | FieldName::XForwardedPort
            | FieldName::XForwardedProto,
        ) => forwarded_for != ForwardedFor::Off,
        Some(FieldName::XRequestId) => identity.keeps(FieldName::XRequestId).is_some(),
        _ => false,
    }
}

/// Removes the fields of a response that apply only to the member's connection.
#[inline]
pub(crate) fn remove_hop_by_hop(raw: &[u8], fields: &mut Vec<Field>, response: &ParsedResponse) {
    if response.connection.nominates {
        let all = fields.clone();
        fields.retain(|field| {
            matches!(field.name, FieldName::Date | FieldName::Upgrade | FieldName::Trailer)
                || !is_nominated(HeadersRef { bytes: raw, fields: &all }, field)
        });
    }
    // A 426 names the protocol to switch to (RFC 9110 §15.5.22).
    let keeps_upgrade = matches!(response.status, 101 | 426);
    fields
        .retain(|it| !it.name.is_hop_by_hop() || (keeps_upgrade && it.name == FieldName::Upgrade));
}

/// Whether `Connection` names the field as hop-by-hop.
#[cold]
fn is_nominated(headers: HeadersRef<'_>, field: &Field) -> bool {
    let name = field.name_of(headers.bytes);
    let connections = headers.fields.iter().filter(|it| it.name == FieldName::Connection);
    let mut options = connections.flat_map(|it| list(it.value.of_head(headers.bytes)));
    options.any(|option| option.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests;
