//! Health checks for MySQL, PostgreSQL and Redis.

use serde::{Deserialize, Serialize};

use super::{validate_name, validate_pattern};
use crate::base::validate::FieldErrors;
use crate::message;

/// Maximum length of an SQL query, in bytes.
pub const QUERY_MAX_BYTES: usize = 4_096;

/// The replication role that a database server must have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReplicationRole {
    /// The role is not checked.
    #[default]
    Any,
    /// Only a primary passes, so the pool follows a failover.
    Primary,
    /// Only a replica passes.
    Replica,
}

impl ReplicationRole {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::Primary => "primary",
            Self::Replica => "replica",
        }
    }
}

/// Settings for a MySQL, MariaDB or PostgreSQL health check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SqlProbe {
    /// User to log in as (1 to 255 bytes), with the monitor's `password` if it has one. The user needs no privileges.
    pub user: String,
    /// Database to connect to (1 to 255 bytes). If omitted, MySQL selects none and PostgreSQL uses `postgres`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// Required replication role. A MySQL server is a replica if `read_only` is on, and a PostgreSQL server if it is in
    /// recovery.
    #[serde(default)]
    pub role: ReplicationRole,
    /// SQL statement that must succeed (1 to 4,096 bytes). Its result is limited to 64 KiB. If omitted, none is run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<String>,
    /// Regular expression that the first row of the result must match, with its columns separated by spaces. Requires
    /// `query`. If omitted, any result passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_regex: Option<String>,
}

impl SqlProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        validate_name(errors, "user", Some(&self.user), 255);
        validate_name(errors, "database", self.database.as_deref(), 255);
        if let Some(query) = &self.query {
            errors.length("query", query.len(), 1, QUERY_MAX_BYTES);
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
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct RedisProbe {
    /// ACL user to authenticate as (1 to 255 bytes). Requires the monitor's `password`. If omitted, the default user is
    /// used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Required replication role, read with `INFO replication`. With `replica`, the link to the primary must be up.
    pub role: ReplicationRole,
}

impl RedisProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        validate_name(errors, "user", self.user.as_deref(), 255);
    }
}
