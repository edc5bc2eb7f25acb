//! The Redis probe: `AUTH`, `PING` and `INFO replication` in RESP2.

use ballast_model::{RedisProbe, ReplicationRole};

use super::session::Session;
use super::{Fault, database};

pub(super) async fn check(
    session: &mut Session<'_>,
    settings: &RedisProbe,
) -> Result<String, Fault> {
    session.set_goodbye(&encode(&["QUIT"]));
    match (&settings.user, session.context.password) {
        (Some(user), Some(password)) => call(session, &["AUTH", user, password]).await.map(drop)?,
        (None, Some(password)) => call(session, &["AUTH", password]).await.map(drop)?,
        (_, None) => {}
    }
    let pong = call(session, &["PING"]).await?;
    if pong != b"PONG" {
        return Err(session.invalid(&pong));
    }
    if settings.role != ReplicationRole::Any {
        let info = call(session, &["INFO", "replication"]).await?;
        let line = |name: &str| {
            let mut lines = info.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
            lines.find(|line| line.starts_with(name.as_bytes())).unwrap_or_default()
        };
        let (role, response) = match (line("role:"), line("master_link_status:")) {
            (role @ b"role:master", _) => ("primary", role),
            (role @ (b"role:slave" | b"role:replica"), b"master_link_status:up") => {
                ("replica", role)
            }
            (b"role:slave" | b"role:replica", link) => ("disconnected replica", link),
            _ => return Err(session.invalid(&info)),
        };
        database::check_role(settings.role, role, session.quote(response))?;
    }
    Ok(database::facts(session, b"", settings.role))
}

/// Sends a command whose reply is a simple or bulk string.
async fn call(session: &mut Session<'_>, command: &[&str]) -> Result<Vec<u8>, Fault> {
    session.send(&encode(command)).await?;
    let line = session.line().await?;
    match line.split_first() {
        Some((b'+', text)) => Ok(text.to_vec()),
        // A server without `AUTH` quotes the arguments, truncated, which masking would miss.
        Some((b'-', error))
            if command[0] == "AUTH" && error.starts_with(b"ERR unknown command") =>
        {
            Err(session.refused("AUTH", "ERR unknown command"))
        }
        Some((b'-', error)) => Err(session.refused(command[0], error)),
        Some((b'$', digits)) => {
            let length = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok());
            let length = length.ok_or_else(|| session.invalid(&line))?;
            let text = session.take(length).await?;
            session.line().await?;
            Ok(text)
        }
        _ => Err(session.invalid(&line)),
    }
}

fn encode(command: &[&str]) -> Vec<u8> {
    let mut text = format!("*{}\r\n", command.len());
    text.extend(command.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
    text.into_bytes()
}
