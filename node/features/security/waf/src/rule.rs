//! A compiled rule.

use std::ops::RangeInclusive;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::alphabet::Traits;
use crate::body::Processor;
use crate::operator::Operator;
use crate::template::Template;
use crate::transform::Transform;
use crate::variable::Target;

/// A `SecRule` with the rules that are chained to it, or a `SecAction`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rule {
    pub(crate) id: u32,
    /// 1 to 5.
    pub(crate) phase: u8,
    pub(crate) file: Arc<str>,
    pub(crate) line: u32,
    /// All of them must match. They and their targets are inline, because evaluation is limited by cache misses.
    pub(crate) links: SmallVec<Link, 1>,
    pub(crate) message: String,
    pub(crate) tags: Vec<String>,
    pub(crate) is_logged: bool,
    pub(crate) disposition: Disposition,
    pub(crate) status: Option<u16>,
    pub(crate) skip: Option<Skip>,
    pub(crate) controls: Vec<Control>,
    /// The position in its phase at which evaluation continues after a match.
    pub(crate) next: usize,
}

impl Rule {
    /// The CRS paranoia level, or 1.
    pub(crate) fn paranoia_level(&self) -> u8 {
        let level = |tag: &String| tag.strip_prefix("paranoia-level/")?.parse().ok();
        self.tags.iter().find_map(level).unwrap_or(1)
    }
}

/// One condition of a rule.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    /// Empty in a `SecAction`.
    pub(crate) targets: SmallVec<Target, 1>,
    pub(crate) excluded: Vec<Target>,
    pub(crate) transforms: SmallVec<Transform, 16>,
    /// The triggers of all transformations.
    pub(crate) triggers: Traits,
    pub(crate) operator: Operator,
    pub(crate) is_negated: bool,
    pub(crate) captures: bool,
    pub(crate) is_multi_match: bool,
    /// They run for each matching value, even if a later link does not match.
    pub(crate) assignments: SmallVec<Assignment, 1>,
    /// The variables of persistent collections that it sets, such as `ip.blocked`.
    pub(crate) external_writes: Vec<String>,
    /// Whether it is a `SecAction` that runs in phase 1 of every request, as those of `crs-setup.conf` do.
    pub(crate) is_setup: bool,
}

impl Link {
    pub(crate) fn new(operator: Operator, is_negated: bool) -> Self {
        Self {
            targets: SmallVec::new(),
            excluded: Vec::new(),
            transforms: SmallVec::new(),
            triggers: 0,
            operator,
            is_negated,
            captures: false,
            is_multi_match: false,
            assignments: SmallVec::new(),
            external_writes: Vec::new(),
            is_setup: false,
        }
    }

    pub(crate) fn add_targets(&mut self, targets: &[Target]) {
        self.targets.extend(targets.iter().filter(|it| !it.is_excluded).cloned());
        self.excluded.extend(targets.iter().filter(|it| it.is_excluded).cloned());
    }
}

/// A `setvar` action on `TX`.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) name: Name,
    pub(crate) change: Change,
    pub(crate) value: Template,
}

impl Link {
    /// Whether `assignment` gives a variable its initial value, which a site's setting replaces.
    pub(crate) fn initializes(&self, assignment: &Assignment) -> bool {
        self.is_setup
            && assignment.change == Change::Set
            && matches!(assignment.value, Template::Number(_) | Template::Literal(_))
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Name {
    Slot(usize),
    Computed(Template),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Set,
    Add,
    Subtract,
    Unset,
}

/// The disruptive action.
#[derive(Clone, Debug, Default)]
pub(crate) enum Disposition {
    #[default]
    Pass,
    Deny,
    Drop,
    Redirect(Template),
    /// Skips the remaining rules, up to the end of this phase.
    Allow {
        through_phase: u8,
    },
}

#[derive(Clone, Debug)]
pub(crate) enum Skip {
    Count(usize),
    After(String),
}

/// A `ctl` action.
#[derive(Clone, Debug)]
pub(crate) enum Control {
    EngineOff,
    DetectionOnly(bool),
    Processor(Processor),
    RequestBodyAccess(bool),
    ResponseBodyAccess(bool),
    /// The compiler fills in the exclusion's rules when all rules are known.
    Exclude(RuleSelector, Arc<Exclusion>),
}

#[derive(Clone, Debug)]
pub(crate) enum RuleSelector {
    Ids(Vec<RangeInclusive<u32>>),
    Tag(String),
    Message(String),
}

impl RuleSelector {
    pub(crate) fn selects(&self, rule: &Rule) -> bool {
        match self {
            Self::Ids(ranges) => ranges.iter().any(|range| range.contains(&rule.id)),
            Self::Tag(tag) => rule.tags.contains(tag),
            Self::Message(message) => rule.message == *message,
        }
    }
}

/// Rules that a transaction skips, either entirely or for one target.
#[derive(Clone, Debug)]
pub struct Exclusion {
    /// The rules of a `ctl` action.
    pub(crate) rules: RuleBits,
    /// The rules of a site's exclusion, which is independent of the rule set. Empty means all.
    pub(crate) ids: Option<Vec<u32>>,
    pub(crate) target: Option<Target>,
}

impl Exclusion {
    /// Excludes a target such as `ARGS:text` from these rules, or from all if `ids` is empty. Without a target, the
    /// rules do not run.
    ///
    /// # Errors
    /// The target is invalid.
    pub fn new(ids: &[u32], target: Option<&str>) -> Result<Self, String> {
        let mut targets = target.map(Target::parse_list).transpose()?.unwrap_or_default();
        if targets.len() > 1 || targets.iter().any(|it| it.is_count || it.is_excluded) {
            return Err("expected one target, without `!` or `&`".into());
        }
        Ok(Self { rules: RuleBits::default(), ids: Some(ids.to_vec()), target: targets.pop() })
    }

    pub(crate) fn applies_to(&self, index: usize, id: u32) -> bool {
        self.rules.contains(index)
            || self.ids.as_ref().is_some_and(|ids| ids.is_empty() || ids.contains(&id))
    }
}

/// A set of positions in a rule set.
#[derive(Clone, Debug, Default)]
pub(crate) struct RuleBits(Vec<u64>);

impl RuleBits {
    pub(crate) fn of(rules: &[Rule], selector: &RuleSelector) -> Self {
        let word = |rules: &[Rule]| {
            rules.iter().rfold(0, |word, it| word << 1 | u64::from(selector.selects(it)))
        };
        Self(rules.chunks(64).map(word).collect())
    }

    #[inline]
    pub(crate) fn contains(&self, index: usize) -> bool {
        self.0.get(index / 64).is_some_and(|word| word >> (index % 64) & 1 == 1)
    }

    pub(crate) fn all(count: usize) -> Self {
        Self(vec![u64::MAX; count.div_ceil(64)])
    }

    pub(crate) fn insert(&mut self, index: usize) {
        self.0.resize(self.0.len().max(index / 64 + 1), 0);
        self.0[index / 64] |= 1 << (index % 64);
    }

    pub(crate) fn extend(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| *own |= other);
    }
}
