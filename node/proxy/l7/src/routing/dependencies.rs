//! What the connection and the rules contribute to the cache key. Live traffic and `explain` share this code.

use ballast_filters::Dependencies;
use ballast_policy::jwt::tokens;

use super::stages::PolicyRuling;
use crate::codec::trailer::fields_of;
use crate::session::client::ClientFacts;

/// Records the client's certificate.
pub(crate) fn add_client(record: &mut Dependencies, client: &ClientFacts) {
    let lines = client.identity_lines.as_deref().unwrap_or_default();
    fields_of(lines).for_each(|(name, value)| record.identify(name, value));
    if client.caller.is_some() {
        record.set_private();
    }
}

/// The header edits of the matching rules, and the tokens that they have verified.
pub(crate) fn of_ruling(ruling: &PolicyRuling<'_, '_>) -> Dependencies {
    let mut record = Dependencies::default();
    record.choose("rules", ruling.decision.request_variant());
    if let Some(settings) = ruling.decision.fastcgi() {
        record.choose("fastcgi", format!("{settings:?}").into_bytes());
    }
    // Without `token_from`, the token is in `Authorization`, which the cache records itself.
    for source in ruling.decision.gates().filter_map(|gate| gate.require_jwt?.token_from.as_ref()) {
        let name = source.header.as_deref().unwrap_or("jwt");
        for token in tokens(ruling.request, source).unwrap_or_default() {
            record.identify(name, token);
        }
    }
    record
}
