//! The LDAP probe (RFC 4511): optionally StartTLS, a simple bind, optionally a base search, and an unbind.

use ballast_ldap::{self as ldap, Answer, Scope};
use ballast_model::LdapProbe;
use ballast_model::spec::identity_provider::filter::Filter;
use ballast_tls::MemberTls;

use super::Fault;
use super::session::Session;

const START_TLS_ID: u32 = 1;
const BIND_ID: u32 = 2;
const SEARCH_ID: u32 = 3;
const UNBIND_ID: u32 = 4;
/// §4.5.1.8: requests no attributes.
const NO_ATTRIBUTES: &str = "1.1";

pub(super) async fn check(
    session: &mut Session<'_>,
    settings: &LdapProbe,
    upgrade: Option<&MemberTls>,
) -> Result<String, Fault> {
    session.set_goodbye(&ldap::message(UNBIND_ID, &ldap::unbind()));
    if let Some(tls) = upgrade {
        call(session, "StartTLS", START_TLS_ID, &ldap::start_tls()).await?;
        session.start_tls(tls).await?;
    }
    let dn = settings.bind_dn.as_deref().unwrap_or_default();
    let bind = ldap::bind(dn, session.context.password.unwrap_or_default());
    call(session, "bind", BIND_ID, &bind).await?;
    let Some(entry) = &settings.entry_dn else {
        return Ok(format!("LDAP bind succeeded after {} ms", session.elapsed_ms()));
    };
    let any = Filter::Present("objectClass".to_owned());
    let search = ldap::search(entry, Scope::Base, &any, &[NO_ATTRIBUTES], 1);
    match call(session, "search", SEARCH_ID, &search).await? {
        0 => Err(session.refused("search", "the server returned no entry")),
        _ => Ok(format!("LDAP bind and search succeeded after {} ms", session.elapsed_ms())),
    }
}

/// Sends a request that must succeed, and returns the number of entries in the response.
async fn call(
    session: &mut Session<'_>,
    operation: &str,
    id: u32,
    request: &[u8],
) -> Result<usize, Fault> {
    session.send(&ldap::message(id, request)).await?;
    let mut entry_count = 0;
    loop {
        match receive(session).await? {
            // Also a notice of disconnection (§4.4.1), which has ID 0.
            (_, Answer::Done { code, text }) if code != 0 => {
                let colon = if text.is_empty() { "" } else { ": " };
                let response = format!("{} ({code}){colon}{text}", result_name(code));
                return Err(session.refused(operation, response));
            }
            (other, _) if other != id => {
                return Err(session.violation(format!("unexpected message ID {other}")));
            }
            (_, Answer::Done { .. }) => return Ok(entry_count),
            (_, Answer::Entry(_)) => entry_count += 1,
            (_, Answer::Reference) => {}
        }
    }
}

async fn receive(session: &mut Session<'_>) -> Result<(u32, Answer), Fault> {
    let [tag, first] = session.peek::<2>().await?;
    let octet_count = ldap::length_octets(first).filter(|_| tag == ldap::SEQUENCE);
    let octet_count = octet_count.ok_or_else(|| session.invalid(&session.buffer))?;
    let header = session.take(2 + octet_count).await?;
    let content = session.take(ldap::length(first, &header[2..])).await?;
    ldap::read(&content).ok_or_else(|| session.invalid(&content))
}

/// §4.1.9.
fn result_name(code: u32) -> &'static str {
    match code {
        1 => "operationsError",
        2 => "protocolError",
        8 => "strongerAuthRequired",
        10 => "referral",
        13 => "confidentialityRequired",
        32 => "noSuchObject",
        34 => "invalidDNSyntax",
        48 => "inappropriateAuthentication",
        49 => "invalidCredentials",
        50 => "insufficientAccessRights",
        51 => "busy",
        52 => "unavailable",
        53 => "unwillingToPerform",
        _ => "error",
    }
}
