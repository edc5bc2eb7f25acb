//! The SMTP probe (RFC 5321): greeting, `EHLO`, optionally `STARTTLS` (RFC 3207), and `QUIT`.

use ballast_model::SmtpProbe;
use ballast_tls::MemberTls;

use super::Fault;
use super::session::Session;

pub(super) async fn check(
    session: &mut Session<'_>,
    settings: &SmtpProbe,
    upgrade: Option<&MemberTls>,
) -> Result<String, Fault> {
    let greeting = reply(session).await?;
    // §3.1: a server that refuses service still expects it.
    session.set_goodbye(b"QUIT\r\n");
    require_success(session, "connection", &greeting)?;
    hello(session, &settings.hello).await?;
    if let Some(tls) = upgrade {
        session.send(b"STARTTLS\r\n").await?;
        let response = reply(session).await?;
        require_success(session, "STARTTLS", &response)?;
        session.start_tls(tls).await?;
        hello(session, &settings.hello).await?;
    }
    Ok(format!("SMTP \"{}\" after {} ms", session.quote(&greeting), session.elapsed_ms()))
}

async fn hello(session: &mut Session<'_>, name: &str) -> Result<(), Fault> {
    session.send(format!("EHLO {name}\r\n").as_bytes()).await?;
    let response = reply(session).await?;
    if !response.starts_with(b"5") {
        return require_success(session, "EHLO", &response);
    }
    // §3.2: servers without extensions reject `EHLO`.
    session.send(format!("HELO {name}\r\n").as_bytes()).await?;
    let response = reply(session).await?;
    require_success(session, "HELO", &response)
}

/// Reads a whole reply (§4.2), and returns its last line. Only that one counts: postscreen, for example, sends `220-`
/// before it knows whether it can serve the client.
async fn reply(session: &mut Session<'_>) -> Result<Vec<u8>, Fault> {
    loop {
        let line = session.line().await?;
        match line.split_first_chunk::<3>() {
            Some((code, rest)) if code.iter().all(u8::is_ascii_digit) => match rest.first() {
                Some(b'-') => {}
                Some(b' ') | None => return Ok(line),
                Some(_) => return Err(session.invalid(&line)),
            },
            _ => return Err(session.invalid(&line)),
        }
    }
}

fn require_success(session: &Session<'_>, operation: &str, reply: &[u8]) -> Result<(), Fault> {
    if reply.starts_with(b"2") { Ok(()) } else { Err(session.refused(operation, reply)) }
}
