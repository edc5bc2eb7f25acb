//! TCP send/expect scripts.

use ballast_model::TcpStep;
use ballast_model::diagnostic::CheckFailure;
use ballast_model::spec::monitor::tcp::PASSWORD_PLACEHOLDER;
use ballast_model::words::counted;
use ballast_tls::TlsFault;
use memchr::memmem;

use super::session::Session;
use super::{Fault, pattern};

/// How much data one step searches.
const SEARCH_MAX_BYTES: usize = 16 * 1024;

pub(super) async fn check(session: &mut Session<'_>, steps: &[TcpStep]) -> Result<String, Fault> {
    for (number, step) in (1..).zip(steps) {
        let password = session.context.password.unwrap_or_default();
        let text = step.send_text().map(|text| text.replace(PASSWORD_PLACEHOLDER, password));
        if let Some(bytes) = text.map(String::into_bytes).or_else(|| step.send_bytes()) {
            // What has arrived so far is not the response to this.
            session.buffer.clear();
            session.send(&bytes).await?;
        }
        expect(session, number, step).await?;
    }
    let took_ms = session.elapsed_ms();
    Ok(match steps.len() {
        0 => format!("connected after {took_ms} ms"),
        count => format!("{} passed after {took_ms} ms", counted(count, "step", "steps")),
    })
}

async fn expect(session: &mut Session<'_>, number: usize, step: &TcpStep) -> Result<(), Fault> {
    let literal = step.expect_bytes();
    loop {
        let received = &session.buffer[..session.buffer.len().min(SEARCH_MAX_BYTES)];
        let end = match (&literal, &step.expect_regex) {
            (Some(literal), _) => memmem::find(received, literal).map(|at| at + literal.len()),
            (None, Some(regex)) => pattern::match_end(regex, received)?,
            (None, None) => return Ok(()),
        };
        if let Some(end) = end {
            session.buffer.drain(..end);
            return Ok(());
        }
        if received.len() == SEARCH_MAX_BYTES {
            break;
        }
        let deadline = session.context.deadline;
        match deadline.step(session.fill()).await {
            Some(Ok(())) => {}
            Some(Err(error)) if TlsFault::of(&error).is_some() => return Err(Fault::Tls(error)),
            // Whether the server closed the connection or fell silent, what it sent is the useful fact.
            Some(Err(_)) | None => break,
        }
    }
    let expected = literal.or_else(|| step.expect_regex.clone().map(String::into_bytes));
    Err(Fault::Answer(CheckFailure::ScriptStep {
        step: number,
        expected: session.quote(&expected.unwrap_or_default()),
        received: session.quote(&session.buffer),
    }))
}
