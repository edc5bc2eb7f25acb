//! Pool settings that individual members can opt out of.

use super::{MemberSpec, PoolSpec};
use crate::base::settings::settings;

/// A setting of the pool that a member can opt out of.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PoolSetting {
    /// The member is not health checked, and is always considered up.
    Monitors,
    /// The member receives no PROXY protocol header.
    SendProxyProtocol,
    /// Connections to the member are not encrypted.
    Tls,
}

impl MemberSpec {
    /// Whether the pool's `setting` applies to this member.
    pub fn uses(&self, setting: PoolSetting) -> bool {
        !self.opt_out.contains(&setting)
    }
}

impl PoolSpec {
    /// Whether any monitor checks `member`.
    pub fn is_monitored(&self, member: &MemberSpec) -> bool {
        !self.monitors.is_empty() && member.uses(PoolSetting::Monitors)
    }
}
