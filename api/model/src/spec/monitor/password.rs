//! The password of a monitor.
//!
//! Invariant: a stored password is only kept by an update that sends it the same way.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::tcp::TcpProbe;
use super::{MonitorKind, MonitorSpec};
use crate::base::settings::Settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Longest password, in bytes.
pub const PASSWORD_MAX_BYTES: usize = 1_024;

/// A password in clear text, which `Debug` does not show.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Password(pub String);

impl Settings for Password {}

impl Password {
    /// Whether it passes validation.
    pub fn is_valid(&self) -> bool {
        (1..=PASSWORD_MAX_BYTES).contains(&self.0.len()) && !self.0.contains('\0')
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

impl MonitorSpec {
    /// Whether this monitor sends its password to the same port, in the same form, and for the same purpose as `other`.
    pub(super) fn sends_password_as(&self, other: &Self) -> bool {
        let query = |spec: &Self| spec.sql().and_then(|sql| sql.query.clone());
        (self.kind, self.port, &self.encryption, &self.tcp, &self.external, query(self))
            == (
                other.kind,
                other.port,
                &other.encryption,
                &other.tcp,
                &other.external,
                query(other),
            )
    }

    pub(super) fn validate_password(&self, errors: &mut FieldErrors) {
        if let Some(Password(password)) = &self.password {
            errors.length("password", password.len(), 1, PASSWORD_MAX_BYTES);
            let has_nul = password.contains('\0');
            errors.require(!has_nul, "password", "invalid_value", super::contains_nul);
        }
        let is_required = self.tcp.as_ref().is_some_and(TcpProbe::sends_password)
            || self.ldap.as_ref().is_some_and(|ldap| ldap.bind_dn.is_some())
            || self.redis.as_ref().is_some_and(|redis| redis.user.is_some());
        let is_optional = matches!(
            self.kind,
            MonitorKind::External
                | MonitorKind::Mysql
                | MonitorKind::Postgresql
                | MonitorKind::Redis
        );
        let is_set = self.password.is_some() || self.password_sealed.is_some();
        if (is_set || self.use_password) && !is_required && !is_optional {
            let field = if self.password.is_some() { "password" } else { "use_password" };
            let message = message!(
                "monitor.password_unused",
                "is only allowed for types external, mysql, postgresql and redis, with ldap.bind_dn, or \
                 with a TCP script that sends {placeholder}",
                placeholder = super::tcp::PASSWORD_PLACEHOLDER
            );
            errors.push(field, "not_allowed", message);
        } else if !is_set && !self.use_password && is_required {
            let message = message!(
                "monitor.password_missing",
                "is required with ldap.bind_dn, with redis.user, and with a TCP script that sends {placeholder}",
                placeholder = super::tcp::PASSWORD_PLACEHOLDER
            );
            errors.push("password", "required", message);
        } else if !is_set && self.use_password {
            let message = message!(
                "monitor.password_required",
                "is required; enter it again after changing type, port, encryption, query, tcp or external"
            );
            errors.push("password", "required", message);
        }
    }
}
