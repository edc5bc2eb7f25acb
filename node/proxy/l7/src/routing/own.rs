//! The fields that Ballast adds to a final response, and the ones that they replace.
//!
//! Invariant: a field that a rule sets or removes is not added by Ballast as well.

use ballast_filters::BLOCK_ID_HEADER;
use ballast_http::{Field, FieldName, Headers, HeadersRef};
use ballast_model::QuicSettings;

use super::HeaderChanges;
use crate::session::Session;
use crate::session::record::Record;

const HSTS: &[u8] = b"Strict-Transport-Security";
const ALT_SVC: &[u8] = b"Alt-Svc";
/// Headers that decide how one of Ballast's own pages is cached and shown.
const PAGE_HEADERS: [&str; 7] = [
    "cache-control",
    "cdn-cache-control",
    "content-disposition",
    "content-encoding",
    "content-type",
    "expires",
    "surrogate-control",
];
/// Headers that such a page needs if it has them. A rule can add them to the other pages.
const NEEDED_HEADERS: [&str; 7] = [
    "allow",
    "content-security-policy",
    "location",
    "retry-after",
    "set-cookie",
    "www-authenticate",
    BLOCK_ID_HEADER,
];

/// The additions to one response. The default adds nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OwnFields<'a> {
    /// Supplies the date.
    session: Option<&'a Session>,
    hsts: Option<&'a [u8]>,
    advertises_http3: bool,
    changes: Option<&'a HeaderChanges>,
    /// Set if the client is told the request ID.
    record: Option<&'a Record>,
}

impl<'a> OwnFields<'a> {
    /// `changes` are the edits of the rules. With `record`, the response gets its request ID.
    #[inline]
    pub(crate) fn new(
        session: &'a Session,
        changes: Option<&'a HeaderChanges>,
        record: Option<&'a Record>,
    ) -> Self {
        let (hsts, advertises_http3) = (session.server.hsts.as_deref(), session.advertises_http3());
        Self { session: Some(session), hsts, advertises_http3, changes, record }
    }

    fn is_dropped_by_rule(&self, name: &[u8]) -> bool {
        self.changes.is_some_and(|changes| changes.drops(name))
    }

    /// Removes the fields that are replaced or removed, and `Trailer` unless the client `gets_trailers`.
    #[inline]
    pub(crate) fn remove_replaced(&self, raw: &[u8], fields: &mut Vec<Field>, gets_trailers: bool) {
        let replaces_any = self.hsts.is_some() || self.advertises_http3 || self.changes.is_some();
        fields.retain(|field| match field.name {
            FieldName::Trailer if !gets_trailers => false,
            FieldName::XRequestId if self.record.is_some() => false,
            _ if replaces_any => {
                let name = field.name_of(raw);
                let is_own = (self.hsts.is_some() && name.eq_ignore_ascii_case(HSTS))
                    || (self.advertises_http3 && name.eq_ignore_ascii_case(ALT_SVC));
                !is_own && !self.is_dropped_by_rule(name)
            }
            _ => true,
        });
    }

    /// Adds the fields. A response without a date gets one (RFC 9110 §6.6.1).
    #[inline]
    pub(crate) fn add_to(&self, headers: &mut Headers, has_date: bool) {
        if let Some(record) = self.record
            && !self.is_dropped_by_rule(b"x-request-id")
        {
            record.add_request_id(headers);
        }
        if let Some(session) = self.session.filter(|_| !has_date)
            && !self.is_dropped_by_rule(b"date")
        {
            headers.push_unchecked(FieldName::Date, b"Date", &session.worker.date());
        }
        if let Some(value) = self.hsts
            && !self.is_dropped_by_rule(HSTS)
        {
            headers.push_unchecked(FieldName::Other, HSTS, value);
        }
        if let Some(session) = self.session.filter(|_| self.advertises_http3)
            && !self.is_dropped_by_rule(ALT_SVC)
        {
            let (quic, port) = (&session.server.http.quic, session.facts.port);
            headers.push_with(FieldName::Other, ALT_SVC, |value| push_alt_svc(value, quic, port));
        }
        if let Some(changes) = self.changes {
            changes.add_to(headers);
        }
    }

    /// Applies the edits that depend on the response, which consists of `fields` of `raw`, and `added`. Call it last.
    #[inline]
    pub(crate) fn apply_deferred(
        &self,
        status: u16,
        (raw, fields, added): (&[u8], &mut Vec<Field>, &mut Headers),
    ) {
        if let Some(changes) = self.changes.filter(|changes| changes.is_deferred())
            && let Some(session) = self.session
        {
            merge(session, raw, fields, added);
            changes.apply_deferred(session, Some(status), added);
        }
    }

    /// For one of Ballast's own pages, whose headers were `page`: reverts the edits of the headers that it needs, unless
    /// their rule lists `status`. Call it after [`apply_deferred`](Self::apply_deferred).
    #[cold]
    pub(crate) fn protect_page(
        &self,
        status: u16,
        page: HeadersRef<'_>,
        (raw, fields, added): (&[u8], &mut Vec<Field>, &mut Headers),
    ) {
        let changes = self.changes.filter(|changes| changes.is_any());
        let Some((session, changes)) = self.session.zip(changes) else { return };
        let is_protected = |name: &[u8]| {
            let is_same = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
            PAGE_HEADERS.into_iter().any(is_same)
                || NEEDED_HEADERS.into_iter().any(|it| is_same(it) && page.get(it).is_some())
        };
        merge(session, raw, fields, added);
        let had_directives = added.contains("cache-control");
        added.retain(|name, _| !is_protected(name));
        added.extend_from(page, |field| is_protected(field.name_of(page.bytes)));
        changes.apply_listed(session, status, added, &|name| is_protected(name.as_bytes()));
        // The rule may have been written to keep responses out of caches.
        if had_directives && !added.contains("cache-control") {
            added.append("Cache-Control", "no-store");
        }
    }
}

/// Appends the `Alt-Svc` value (RFC 7838) for a client that connected to `port`.
pub(crate) fn push_alt_svc(value: &mut Vec<u8>, quic: &QuicSettings, port: u16) {
    let mut number = itoa::Buffer::new();
    value.extend_from_slice(b"h3=\":");
    value.extend_from_slice(number.format(quic.alt_svc_port.unwrap_or(port)).as_bytes());
    value.extend_from_slice(b"\"; ma=");
    value.extend_from_slice(number.format(quic.alt_svc_max_age_s).as_bytes());
}

/// Moves `fields` to the front of `added`, where they can be edited. `Upgrade` stays for the codec.
fn merge(session: &Session, raw: &[u8], fields: &mut Vec<Field>, added: &mut Headers) {
    let mut all = session.worker.headers.take();
    all.extend_from(HeadersRef { bytes: raw, fields }, |field| field.name != FieldName::Upgrade);
    all.extend_from(added.view(), |_| true);
    fields.retain(|field| field.name == FieldName::Upgrade);
    session.worker.headers.give(std::mem::replace(added, all));
}
