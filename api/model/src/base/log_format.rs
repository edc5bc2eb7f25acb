//! The versions of the log format.

/// The format of log entries that this version reads: the greatest `since` of any setting or command.
pub const FORMAT: u32 = 7;
/// The first format after that of the first release. It added several HTTP and UDP settings.
pub(crate) const PROTOCOL_SETTINGS: u32 = 1;
/// The first format in which what operators want of members stands apart from what is declared.
pub const MEMBER_STATES_APART: u32 = 2;
/// The first format with history, changes under a net, and accounts that are limited or come from a directory.
pub const CONTROL_PLANE: u32 = 3;
/// The first format with certificates that the cluster gets by itself.
pub const ACME: u32 = 4;
/// The first format with virtual servers whose packets the kernel forwards.
pub const PACKETS: u32 = 5;
/// The first format with multi-interface traffic groups, safe member changes, and recovery of a two-node pair.
pub const OPERATIONS: u32 = 6;
/// The first format with `allow_sources`, caching for each user, and private requests in scripts.
pub const IDENTITIES: u32 = 7;

/// The first format in which incident actions are stored apart from what is declared.
pub const INCIDENT_ACTIONS: u32 = IDENTITIES;
/// The first format with sites and teams.
pub const SITES: u32 = IDENTITIES;
/// The first format with notifiers.
pub const NOTIFIERS: u32 = IDENTITIES;
/// The first format in which failover on what a node can serve can be turned off.
pub const HEALTH: u32 = IDENTITIES;
/// The first format with monitors for each member, bandwidth limits, persistence groups and error pages from a pool.
pub const MIGRATION: u32 = IDENTITIES;
/// The first format with cache overrides, regions from files and URLs, and records in DNS zones.
pub const EDGE: u32 = IDENTITIES;
/// The first format with discovery sources, and with states for discovered members.
pub const DISCOVERY: u32 = IDENTITIES;
/// The first format with backup schedules.
pub const BACKUP_SCHEDULES: u32 = IDENTITIES;
/// The first format in which the mesh's CA can be rotated, and with ports, standbys and sites in the mesh.
pub const MESH_UPKEEP: u32 = IDENTITIES;
/// The first format with confirmed commits that check themselves, and whose rollback keeps later edits.
pub const CHECKED_CHANGES: u32 = IDENTITIES;
