//! What database probes have in common: judging a replication role and a query result.

use ballast_model::diagnostic::CheckFailure;
use ballast_model::{ReplicationRole, SqlProbe};

use super::session::Session;
use super::{Fault, pattern};

/// The first row of a result, with its columns separated by spaces.
pub(super) type Row = Option<Vec<u8>>;

/// Fails unless the server's `role` is the `expected` one. `response` is what the server said about it.
pub(super) fn check_role(
    expected: ReplicationRole,
    role: &str,
    response: String,
) -> Result<(), Fault> {
    if role == expected.as_str() {
        return Ok(());
    }
    let (role, expected) = (role.to_owned(), expected.as_str().to_owned());
    Err(Fault::Answer(CheckFailure::WrongRole { role, expected, response }))
}

pub(super) fn check_row(session: &Session<'_>, settings: &SqlProbe, row: Row) -> Result<(), Fault> {
    let Some(pattern) = &settings.expect_regex else { return Ok(()) };
    if let Some(row) = &row
        && pattern::match_end(pattern, row)?.is_some()
    {
        return Ok(());
    }
    let row = row.map(|row| session.quote(&row));
    Err(Fault::Answer(CheckFailure::QueryResult { pattern: pattern.clone(), row }))
}

/// The reason of a probe that passed, as in `PostgreSQL 15.4 (primary) responded after 3 ms`.
pub(super) fn facts(session: &Session<'_>, version: &[u8], role: ReplicationRole) -> String {
    let mut server = session.context.protocol.to_owned();
    if !version.is_empty() {
        server = format!("{server} {}", session.quote(version));
    }
    if role != ReplicationRole::Any {
        server = format!("{server} ({})", role.as_str());
    }
    format!("{server} responded after {} ms", session.elapsed_ms())
}
