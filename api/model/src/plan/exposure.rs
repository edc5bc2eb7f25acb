//! Warnings about settings that protect less than they seem to.

use super::Warning;
use crate::base::kind::Kind;
use crate::base::resource::Draft;
use crate::message;
use crate::spec::monitor::{MonitorKind, MonitorSpec};
use crate::spec::virtual_server::{ConnectionAction, VirtualServerSpec};

/// Warns if the protocol sends the password itself, and the monitor does not encrypt it.
pub(super) fn monitor(draft: &Draft<MonitorSpec>) -> Option<Warning> {
    let spec = &draft.spec;
    let is_clear = matches!(spec.kind, MonitorKind::Ldap | MonitorKind::Redis | MonitorKind::Tcp);
    let has_tls = spec.encryption.as_ref().is_some_and(|it| it.settings().is_some());
    (spec.use_password && is_clear && !has_tls).then(|| {
        let message = message!(
            "plan.monitor_password_in_clear",
            "the password is sent in clear text unless the pool uses TLS; set encryption if the members support it"
        );
        Warning::about("monitor_password_in_clear", Kind::Monitor, &draft.name, message)
    })
}

/// Warns about an allow list without a rule that denies everybody else.
pub(super) fn connection_rules(draft: &Draft<VirtualServerSpec>) -> Option<Warning> {
    let last = draft.spec.connection_rules.last()?;
    let is_idle = last.action == ConnectionAction::Allow && !last.skip_source_limits;
    (is_idle && !last.matches_all()).then(|| {
        let message = message!(
            "plan.connection_rules_allow_all",
            "clients that match no connection rule are allowed too; to refuse them, add a last rule with action deny"
        );
        Warning::about("connection_rules_allow_all", Kind::VirtualServer, &draft.name, message)
    })
}
