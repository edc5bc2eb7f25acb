//! The endpoints that read and change resources: one at a time, as a whole, and from the history or a backup.

pub(crate) mod backup;
pub(crate) mod conversion;
pub(crate) mod declaration;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod list;
pub mod members;
pub mod regions;
pub mod resources;
pub(crate) mod servers;
pub(crate) mod unconfirmed;
