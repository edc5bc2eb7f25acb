//! Health checks for MySQL, PostgreSQL and Redis.

use super::{validate_name, validate_pattern};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Maximum length of an SQL query, in bytes.
pub const QUERY_MAX_BYTES: usize = 4_096;

/// The replication role that a database server must have.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplicationRole {
    /// The role is not checked.
    #[default]
    Any,
    /// Only a primary passes, so the pool follows a failover.
    Primary,
    /// Only a replica passes.
    Replica,
}

/// Settings for a MySQL, MariaDB or PostgreSQL health check.
#[settings]
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct SqlProbe {
    /// User to log in as (1 to 255 bytes), with the monitor's `password` if it has one. The user needs no privileges.
    pub user: String,
    /// Database to connect to (1 to 255 bytes). If omitted, MySQL selects none and PostgreSQL uses `postgres`.
    pub database: Option<String>,
    /// Required replication role. A MySQL server is a replica if `read_only` is on, and a PostgreSQL server if it is in
    /// recovery.
    #[field(default)]
    pub role: ReplicationRole,
    /// SQL statement that must succeed. Its result is limited to 64 KiB. If omitted, none is run.
    #[field(length = 1..=QUERY_MAX_BYTES)]
    pub query: Option<String>,
    /// Regular expression that the first row of the result must match, with its columns separated by spaces. Requires
    /// `query`. If omitted, any result passes.
    pub expect_regex: Option<String>,
}

impl SqlProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        validate_name(errors, "user", Some(&self.user), 255);
        validate_name(errors, "database", self.database.as_deref(), 255);
        if let Some(query) = &self.query {
            errors.require(!query.contains('\0'), "query", "invalid_value", super::contains_nul);
        }
        validate_pattern(errors, "expect_regex", self.expect_regex.as_deref());
        let has_input = self.query.is_some() || self.expect_regex.is_none();
        errors.require(has_input, "expect_regex", "not_allowed", || {
            message!("field.requires_field", "is only allowed when {field} is set", field = "query")
        });
    }
}

/// Settings for a Redis or Valkey health check.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct RedisProbe {
    /// ACL user to authenticate as (1 to 255 bytes). Requires the monitor's `password`. If omitted, the default user is
    /// used.
    pub user: Option<String>,
    /// Required replication role, read with `INFO replication`. With `replica`, the link to the primary must be up.
    pub role: ReplicationRole,
}

impl RedisProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        validate_name(errors, "user", self.user.as_deref(), 255);
    }
}
