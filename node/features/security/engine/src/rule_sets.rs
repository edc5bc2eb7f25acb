//! The compiled WAF rule sets of a node.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ballast_model::security::WafRuleSetStatus;
use ballast_model::spec::filters::waf::{Waf, WafMode};
use ballast_model::{Resource, Table, WafRuleSetSpec};
use ballast_waf::{Diagnostic, RuleSet, Settings};

const NOTICE_MAX_COUNT: usize = 50;

type Compiled = Result<Arc<RuleSet>, String>;

/// Rule sets by name, with their revisions.
#[derive(Debug, Default)]
pub struct RuleSets(ArcSwap<BTreeMap<String, (u64, Compiled)>>);

/// Compiles a rule set. CRS takes a few hundred milliseconds, so do not call this on a worker.
///
/// # Errors
/// The first invalid directive.
pub fn compile(spec: &WafRuleSetSpec) -> Result<RuleSet, Diagnostic> {
    RuleSet::compile(spec.files.iter().map(|(path, text)| (path.as_str(), text.as_str())))
}

/// The settings of a `waf` filter that tune its rule set.
pub fn waf_settings(waf: &Waf) -> Settings {
    Settings {
        paranoia_level: waf.paranoia_level,
        shadow_paranoia_level: waf.shadow_paranoia_level,
        threshold: waf.threshold,
        allowed_methods: waf.allowed_methods.clone(),
        masked_names: waf.masked_parameters.clone(),
        is_detection_only: waf.mode != WafMode::Block,
    }
}

impl RuleSets {
    /// Compiles the rule sets that have changed. Requests in flight keep the old ones.
    pub fn update(&self, rule_sets: &Table<WafRuleSetSpec>) {
        let before = self.0.load_full();
        let entry = |resource: &Arc<Resource<WafRuleSetSpec>>| {
            let known = before.get(&resource.name).filter(|it| it.0 == resource.revision);
            let compiled = known.map_or_else(
                || compile(&resource.spec).map(Arc::new).map_err(|error| error.to_string()),
                |known| known.1.clone(),
            );
            (resource.name.clone(), (resource.revision, compiled))
        };
        self.0.store(Arc::new(rule_sets.iter().map(entry).collect()));
    }

    /// The rule set called `name`.
    ///
    /// # Errors
    /// It is missing, or cannot be compiled on this node.
    pub fn find(&self, name: &str) -> Compiled {
        let found = self.0.load().get(name).map(|it| it.1.clone());
        found
            .unwrap_or(Err("it does not exist".into()))
            .map_err(|why| format!("rule set {name}: {why}"))
    }

    /// A summary of each rule set.
    pub fn statuses(&self) -> Vec<WafRuleSetStatus> {
        let status = |(name, (_, compiled)): (&String, &(u64, Compiled))| WafRuleSetStatus {
            name: name.clone(),
            rule_count: compiled.as_ref().map_or(0, |set| set.rule_ids().len() as u64),
            signatures: compiled.iter().flat_map(|set| set.signatures()).take(8).cloned().collect(),
            notices: compiled
                .iter()
                .flat_map(|set| set.notices())
                .take(NOTICE_MAX_COUNT)
                .map(ToString::to_string)
                .collect(),
            error: compiled.clone().err(),
        };
        self.0.load().iter().map(status).collect()
    }
}
