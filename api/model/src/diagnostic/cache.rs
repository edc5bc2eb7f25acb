//! A disk cache that fails, and purges that have not reached every node.

use super::Subject;
use crate::base::kind::Kind;

diagnoses! {
    /// What is wrong with a node's HTTP cache.
    #[non_exhaustive]
    CacheProblem {
        /// The disk cache has been full, slow, corrupt or inaccessible within the last minute. Responses are still correct.
        DiskFailing(Warning, "cache_disk_failing") { node: String, error: String }
        about Subject::new(Kind::Node, node);
        says "the disk cache of node {node} is failing, so members get more requests: {error}";

        /// A traffic node has not confirmed a purge. It applies the purge as soon as it reaches another node.
        PurgePending(Warning, "cache_purge_pending") { node: String }
        about Subject::new(Kind::Node, node);
        says "node {node} has not confirmed a cache purge; it will apply it when it reaches another node";

        /// A node reaches too few other nodes to know whether it has missed a purge.
        PurgesUnknown(Warning, "cache_purges_unknown") { node: String }
        about Subject::new(Kind::Node, node);
        says "node {node} reaches too few other nodes to rule out a missed purge, so it revalidates its cached responses and members get more requests";
    }
}
