//! Discovery sources that fail, and instances and sites that cannot be used.

use super::Subject;
use super::phrase::some_of;
use crate::base::kind::Kind;

diagnoses! {
    /// What is wrong with service discovery.
    #[non_exhaustive]
    DiscoveryProblem {
        /// A node cannot read a discovery source. It uses the view of the node `relayed_by`, or else keeps its last members.
        Failing(Warning, "discovery_failing") { discovery_source: String, node: String, error: String, relayed_by: Option<String>, has_no_members: bool }
        about Subject::new(Kind::DiscoverySource, discovery_source).on(node);
        says "node {node} cannot read discovery source {discovery_source}, so {meanwhile}: {error}",
            meanwhile = match relayed_by {
                Some(other) if *has_no_members => phrase!("it relies on node {other}, which has supplied no members", other),
                Some(other) => phrase!("it takes its members from node {other}", other),
                None if *has_no_members => phrase!("its pools have no members from that source"),
                None => phrase!("its pools keep their last members"),
            };

        /// A source has no healthy instance of a pool's service. The pool keeps the last members, except for those in
        /// maintenance. With `is_from_earlier_entry`, they are those from before an edit of the service's tags, port or source.
        Empty(Warning, "discovery_empty") { pool: String, name: String, nodes: Vec<String>, member_count: usize, is_from_earlier_entry: bool }
        about Subject::member(pool, name);
        says "pool {pool}: {nodes} found no healthy instance of {name} that is in service; {meanwhile}",
            nodes = some_of(nodes),
            meanwhile = match member_count {
                0 => phrase!("check the name, the tags and the permissions"),
                count if *is_from_earlier_entry => phrase!(
                    "the pool still uses the members from before the last edit or rollback ({count} in all), which may run another version",
                    count
                ),
                1 => phrase!("the last known address remains in use"),
                count => phrase!("the last {count} known addresses remain in use", count),
            };

        /// A healthy instance of a service cannot become a member.
        Ignored(Warning, "discovery_instance_ignored") { pool: String, name: String, count: usize, error: String }
        about Subject::member(pool, name);
        says "pool {pool} ignores {count} of the instances of {name}: {error}";

        /// A site from labels serves an address that another pool has behind access controls, for example as a static member.
        SiteExposes(Warning, "discovery_site_exposes") { name: String, address: String, pool: String }
        about Subject::new(Kind::Site, name);
        says "site {name}, which container labels have created, serves {address} without the access controls in front of pool \
              {pool}; remove the label ballast.domains, or protect the site";

        /// A container's labels ask for a site or domain that it cannot have.
        SiteRefused(Warning, "discovery_site_refused") { discovery_source: String, name: String, error: String }
        about Subject::new(Kind::DiscoverySource, discovery_source);
        says "discovery source {discovery_source} cannot apply a label of {whose}: {error}",
            whose = match name.is_empty() {
                true => phrase!("a container"),
                false => phrase!("service {name}", name),
            };
    }
}
