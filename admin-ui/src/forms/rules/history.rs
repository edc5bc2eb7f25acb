//! The undo history of a rule list that is being edited.

use std::collections::VecDeque;

use serde_json::Value;

/// Most steps that can be undone.
const STEP_MAX_COUNT: usize = 100;
/// Most rules that all steps hold together, unless the last step alone holds more.
const RULE_MAX_COUNT: usize = 20_000;

/// The steps to undo, oldest first.
#[derive(Debug, Default)]
pub(crate) struct History(VecDeque<Step>);

/// At position `at`, `added_count` rules replaced `removed`.
#[derive(Debug)]
struct Step {
    at: usize,
    added_count: usize,
    removed: Vec<Value>,
    field: Option<String>,
}

impl History {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records a change. Consecutive changes to one `field` of a rule, such as keystrokes, are one step.
    pub(crate) fn record(&mut self, before: &[Value], after: &[Value], field: Option<&str>) {
        let is_continued = |step: &Step| field.is_some() && step.field.as_deref() == field;
        if self.0.back().is_some_and(is_continued) || before == after {
            return;
        }
        let at = before.iter().zip(after).take_while(|(old, new)| old == new).count();
        let (before, after) = (&before[at..], &after[at..]);
        let ends = before.iter().rev().zip(after.iter().rev());
        let same_count = ends.take_while(|(old, new)| old == new).count();
        self.0.push_back(Step {
            at,
            added_count: after.len() - same_count,
            removed: before[..before.len() - same_count].to_vec(),
            field: field.map(str::to_owned),
        });
        let held = |steps: &VecDeque<Step>| steps.iter().map(|it| it.removed.len()).sum::<usize>();
        while self.0.len() > STEP_MAX_COUNT || (self.0.len() > 1 && held(&self.0) > RULE_MAX_COUNT)
        {
            self.0.pop_front();
        }
    }

    /// Reverts the last step, and returns the first position that changed.
    pub(crate) fn undo(&mut self, rules: &mut Vec<Value>) -> Option<usize> {
        let Step { at, added_count, removed, .. } = self.0.pop_back()?;
        rules.get(at..at + added_count)?;
        rules.splice(at..at + added_count, removed);
        if let Some(previous) = self.0.back_mut() {
            previous.field = None;
        }
        Some(at)
    }
}
