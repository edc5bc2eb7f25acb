//! State that the filters of all virtual servers on a node share. It outlives configuration changes.

/// Created once by the node. A filter clones what it needs when it is compiled.
#[derive(Debug, Default)]
pub struct Services {
    // One field for each filter that has node-wide state or settings in `node.toml`.
    /// The users and API keys of the authentication filters.
    pub credentials: std::sync::Arc<crate::CredentialStore>,
    /// What the caches of forward authentication have done.
    pub auth_decisions: std::sync::Arc<crate::DecisionCounters>,
    /// The cached responses.
    pub cache: std::sync::Arc<crate::CacheStore>,
    /// The `PURGE` requests that the other nodes have yet to perform.
    pub purges: std::sync::Arc<crate::PurgeQueue>,
    /// What the compression filter has done.
    pub compression: std::sync::Arc<crate::CompressionCounters>,
    /// The compiled scripts, with their shared tables.
    pub scripts: std::sync::Arc<crate::ScriptStore>,
    /// WAF rule sets, bans and attack statistics.
    pub security: std::sync::Arc<ballast_security::SecurityStore>,
    /// The threads on which the WAF inspects large messages.
    pub inspection_threads: crate::InspectionThreads,
    /// The directories that files may be served from.
    pub directories: std::sync::Arc<crate::files::Directories>,
}
