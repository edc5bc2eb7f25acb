//! Warns of virtual servers that would begin to refuse ambiguous paths.

use std::collections::BTreeMap;

use super::Warning;
use crate::base::kind::Kind;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::policy::PolicySpec;
use crate::spec::virtual_server::VirtualServerSpec;

/// A warning for each virtual server that serves such paths by `config`, and no longer once `drafts` are made.
pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let (mut policies, mut servers) = (BTreeMap::new(), BTreeMap::new());
    for draft in drafts {
        match draft {
            AnyDraft::Policy(draft) => _ = policies.insert(&*draft.name, &draft.spec),
            AnyDraft::VirtualServer(draft) => _ = servers.insert(&*draft.name, &draft.spec),
            _ => {}
        }
    }
    if policies.is_empty() && servers.is_empty() {
        return Vec::new();
    }
    let old = |name: &str| config.policies.get(name).map(|policy| &policy.spec);
    let mut refuses_before = Refusals::new(&old);
    let new = |name: &str| policies.get(name).copied().or_else(|| old(name));
    let mut refuses_after = Refusals::new(&new);
    let turned_on = config.virtual_servers.iter().filter(|server| {
        let spec = servers.get(&*server.name).copied().unwrap_or(&server.spec);
        refuses_after.any(spec) && !refuses_before.any(&server.spec)
    });
    let warning = |name: &str| {
        let message = message!(
            "plan.ambiguous_paths",
            "its rules match on paths, so requests with %2F, %5C, %00, a backslash or .. in the path will be \
             rejected with 400; set http.allow_ambiguous_paths to accept them"
        );
        Warning::about("ambiguous_paths_refused", Kind::VirtualServer, name, message)
    };
    turned_on.map(|server| warning(&server.name)).collect()
}

/// Which policies look at paths; each is gone through once.
struct Refusals<'a, F> {
    policy: &'a F,
    known: BTreeMap<String, bool>,
}

impl<'a, 'c, F: Fn(&str) -> Option<&'c PolicySpec>> Refusals<'a, F> {
    fn new(policy: &'a F) -> Self {
        Self { policy, known: BTreeMap::new() }
    }

    /// Whether a virtual server refuses ambiguous paths.
    fn any(&mut self, server: &VirtualServerSpec) -> bool {
        server.protocol.is_http()
            && !server.http.allow_ambiguous_paths
            && !server.http.allow_encoded_slashes
            && server.policies.iter().any(|name| {
                if let Some(known) = self.known.get(name) {
                    return *known;
                }
                let looks = (self.policy)(name).is_some_and(PolicySpec::looks_at_paths);
                self.known.insert(name.clone(), looks);
                looks
            })
    }
}
