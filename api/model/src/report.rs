//! What nodes observe and report, by feature, with the requests for it. None of it enters the log.

pub(crate) mod acme;
pub(crate) mod autopilot;
pub mod backup_schedule;
pub mod cache;
pub mod discovery;
pub mod explain;
pub mod ha;
pub mod measurements;
pub(crate) mod mesh;
pub mod notifier;
pub mod packets;
pub(crate) mod routing;
pub mod script;
pub mod security;
pub mod status;
