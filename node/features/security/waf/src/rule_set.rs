//! A compiled rule set, and the CRS variables through which a site tunes it.

use std::collections::HashMap;
use std::sync::Arc;

use regex_automata::util::pool::Pool;

use crate::compile::{self, Diagnostic};
use crate::pattern::Caches;
use crate::rule::{Name, Rule};
use crate::template::Symbols;
use crate::transaction::Stored;
use crate::transform::UnicodeMap;

/// The CRS variables, under their names in versions 4 and 3.
pub(crate) const BLOCKING_LEVEL: [&str; 2] = ["blocking_paranoia_level", "paranoia_level"];
pub(crate) const DETECTION_LEVEL: [&str; 2] =
    ["detection_paranoia_level", "executing_paranoia_level"];
pub(crate) const INBOUND_SCORE: [&str; 2] = ["inbound_anomaly_score_pl", "anomaly_score_pl"];
pub(crate) const OUTBOUND_SCORE: [&str; 1] = ["outbound_anomaly_score_pl"];
pub(crate) const METHODS: [&str; 1] = ["allowed_methods"];
pub(crate) const THRESHOLD: [&str; 1] = ["inbound_anomaly_score_threshold"];

/// Compiled rules. All threads share them.
pub struct RuleSet {
    pub(crate) rules: Vec<Rule>,
    /// The positions of each phase's rules.
    pub(crate) phases: [Vec<usize>; 5],
    /// The position of each rule ID.
    pub(crate) positions: HashMap<u32, usize>,
    pub(crate) symbols: Symbols,
    pub(crate) unicode_map: UnicodeMap,
    /// The names in `sanitise…` actions, in lowercase.
    pub(crate) masked_names: Vec<String>,
    /// The slots of the inbound and outbound scores, by paranoia level.
    pub(crate) score_slots: [[Option<usize>; 4]; 2],
    pub(crate) signatures: Vec<String>,
    pub(crate) load_order: Vec<String>,
    pub(crate) notices: Vec<Diagnostic>,
    /// Taking from the pool never blocks.
    pub(crate) caches: Pool<Caches>,
}

/// Settings that override those in `crs-setup.conf`.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The highest paranoia level whose rules count toward blocking.
    pub paranoia_level: Option<u8>,
    /// The highest paranoia level whose rules run. It requires `paranoia_level`.
    pub shadow_paranoia_level: Option<u8>,
    /// The inbound anomaly score at which a request is blocked.
    pub threshold: Option<u32>,
    /// The request methods that CRS accepts. Empty keeps the rule set's list.
    pub allowed_methods: Vec<String>,
    /// More parameters and headers whose values are left out of matches.
    pub masked_names: Vec<String>,
    /// Whether evaluation continues after a rule blocks.
    pub is_detection_only: bool,
}

/// A rule set with a site's settings.
#[derive(Debug)]
pub struct Tuning {
    pub(crate) set: Arc<RuleSet>,
    /// The `TX` variables whose initial values come from the settings. Rules can still change them for a request.
    pub(crate) initial: Vec<(usize, Stored)>,
    /// The slots of the blocking and detection levels, if the settings give them.
    pub(crate) level_slots: Option<(usize, usize)>,
    pub(crate) masked_names: Vec<String>,
    pub(crate) is_detection_only: bool,
}

impl RuleSet {
    /// Compiles files, given as paths and contents. The `.conf` files are loaded in the order that CRS prescribes.
    ///
    /// # Errors
    /// The first directive that is invalid or unsupported.
    pub fn compile<'a>(
        files: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Diagnostic> {
        let mut set = compile::compile(&files.into_iter().collect())?;
        set.mark_setup();
        Ok(set)
    }

    fn mark_setup(&mut self) {
        // The rules before this position may be skipped.
        let mut skipped_until = 0;
        for (position, index) in self.phases[0].iter().enumerate() {
            let rule = &mut self.rules[*index];
            if let [link] = &mut rule.links[..] {
                link.is_setup = link.targets.is_empty() && position >= skipped_until;
            }
            skipped_until = skipped_until.max(rule.next);
        }
    }

    /// The IDs of all rules, in load order.
    pub fn rule_ids(&self) -> impl ExactSizeIterator<Item = u32> {
        self.rules.iter().map(|rule| rule.id)
    }

    /// The arguments of `SecComponentSignature`, such as `OWASP_CRS/4.28.0`.
    pub fn signatures(&self) -> &[String] {
        &self.signatures
    }

    /// The paths of the rule files, in load order.
    pub fn load_order(&self) -> &[String] {
        &self.load_order
    }

    /// The directives that were accepted but have no effect.
    pub fn notices(&self) -> &[Diagnostic] {
        &self.notices
    }

    pub(crate) fn is_crs_3(&self) -> bool {
        self.signatures.iter().any(|it| it.starts_with("OWASP_CRS/3"))
    }

    /// The name that this version of CRS uses. Users' files may set the other one too.
    pub(crate) fn name<'a>(&self, names: &[&'a str]) -> &'a str {
        names[if self.is_crs_3() { names.len() - 1 } else { 0 }]
    }

    pub(crate) fn slot(&self, names: &[&str]) -> Option<usize> {
        self.symbols.slot(self.name(names))
    }
}

impl Tuning {
    /// Applies `settings` to a rule set.
    pub fn new(set: Arc<RuleSet>, settings: &Settings) -> Self {
        let level = |level: Option<u8>| level.map(|it| Stored::Number(it.into()));
        let methods = settings.allowed_methods.join(" ").into_bytes();
        let initial: [(&[&str], _); 4] = [
            (&BLOCKING_LEVEL, level(settings.paranoia_level)),
            (&DETECTION_LEVEL, level(settings.shadow_paranoia_level.max(settings.paranoia_level))),
            (&THRESHOLD, settings.threshold.map(|it| Stored::Number(it.into()))),
            (&METHODS, (!methods.is_empty()).then_some(Stored::Owned(methods))),
        ];
        let initial = initial.into_iter().filter_map(|(names, value)| set.slot(names).zip(value));
        let masked = settings.masked_names.iter().chain(&set.masked_names);
        Self {
            initial: initial.collect(),
            level_slots: settings
                .paranoia_level
                .and(set.slot(&BLOCKING_LEVEL))
                .zip(set.slot(&DETECTION_LEVEL)),
            masked_names: masked.map(|name| name.to_ascii_lowercase()).collect(),
            is_detection_only: settings.is_detection_only,
            set,
        }
    }

    /// Whether a setting replaces the initial value of the variable in `slot`.
    pub(crate) fn replaces(&self, slot: usize) -> bool {
        self.initial.iter().any(|(own, _)| *own == slot)
    }

    /// The ID and file of each rule whose value for a variable is replaced by a setting.
    pub fn replaced_rules(&self) -> impl Iterator<Item = (u32, &str)> {
        let rules = self.set.rules.iter().filter(|rule| {
            rule.links.iter().any(|link| {
                let mut initial = link.assignments.iter().filter(|it| link.initializes(it));
                initial.any(|it| matches!(it.name, Name::Slot(slot) if self.replaces(slot)))
            })
        });
        rules.map(|rule| (rule.id, &*rule.file))
    }
}

impl std::fmt::Debug for RuleSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RuleSet({} rules)", self.rules.len())
    }
}
