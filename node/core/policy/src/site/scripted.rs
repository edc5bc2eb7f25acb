//! Tests the path that a script has set against the protections of a site and of its virtual server.
//!
//! Scripts run after the filters that protect, so a protection that matches only the new path can no longer be applied.

use super::SiteScratch;
use crate::compile::CompiledPolicy;
use crate::decision::Scratch;
use crate::normalize;
use crate::request::{RequestView, Subject};

impl CompiledPolicy {
    /// Whether these are the rules of a site, and some paths may be protected.
    pub fn protects_paths(&self) -> bool {
        self.looks_at_paths()
            && self.site.as_ref().is_some_and(|it| !it.protections.is_empty() || it.base.is_some())
    }

    /// The name of a rule that protects `target`, a path and query, and was not applied to `request`.
    pub fn skipped_protection<R: RequestView>(&self, request: &R, target: &[u8]) -> Option<&str> {
        let (site, mut scratch) = (self.site.as_ref()?, Scratch::default());
        let mut applied = self.evaluate(request, &mut scratch).matched.to_vec();
        applied.sort_unstable();
        let (mut host, mut path, mut decoded) = (Vec::new(), Vec::new(), Vec::new());
        normalize::host(request.authority(), &mut host);
        let requested = Subject::new(request, &host, normalize::path(request.path(), &mut path));
        let SiteScratch {
            mut next, mut literal, mut unescaped, mut protecting, mut shared, ..
        } = SiteScratch::default();
        next.text = target.to_vec();
        next.finish(requested.path, self.first_rule);
        for path in next.readings(&mut unescaped).map(|it| it.apply(requested)) {
            self.find_protections(site, path, &mut literal, &mut decoded, &mut protecting);
            if let Some(base) = &site.base {
                // A rule that refuses the path is noted in the changes too.
                shared.test(base, path, &applied);
            }
        }
        let mut found = shared.changes.added.iter().chain(&protecting);
        let skipped = found.find(|at| !applied.contains(at)).or(shared.changes.revoked.first());
        skipped.map(|at| &*self.rule(*at).name)
    }
}
