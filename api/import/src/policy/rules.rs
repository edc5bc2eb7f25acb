//! The rules of one policy.

use std::collections::{BTreeMap, HashMap};

use serde_json::{Map, Value, json};

use super::cond::Cond;
use super::expr::Part;
use super::paths;
use crate::address::merge;
use crate::context::{Context, Id};
use crate::directive::is_in;
use crate::note::Note;
use crate::output::{Names, ORIGIN, RESTRICTS};

/// Where a rule comes from, and the requests that it applies to.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) id: Id,
    pub(crate) name: String,
    pub(crate) when: Cond,
}

impl Step {
    pub(crate) fn new(id: Id, name: &str, when: &Cond) -> Self {
        Self { id, name: name.to_owned(), when: when.clone() }
    }

    /// The same step for fewer requests.
    pub(crate) fn and(&self, cond: &Cond) -> Self {
        Self { when: self.when.and(cond), ..self.clone() }
    }

    /// A step within this one, from another directive.
    pub(crate) fn part(&self, id: Id, suffix: &str, cond: &Cond) -> Self {
        Self { id, name: format!("{}-{suffix}", self.name), when: self.when.and(cond) }
    }
}

#[derive(Default)]
pub(crate) struct Rules {
    list: Vec<Rule>,
    /// The variables that hold values and conditions. Their rules apply to all requests that get that far.
    pub(super) values: HashMap<Part, String>,
    pub(super) flags: HashMap<Cond, String>,
    pub(super) variable_names: Names,
    pub(super) secrets: BTreeMap<String, String>,
    /// Whether a rule has given every request a final action.
    is_complete: bool,
}

struct Rule {
    step: Step,
    when: Option<Value>,
    body: Value,
}

impl Rules {
    /// Adds a rule. Requests for which its condition is unknown skip it.
    pub(crate) fn push(&mut self, cx: &mut Context<'_>, step: &Step, body: Value) {
        if let Some(why) = step.when.unknown() {
            if body.get("action").is_some_and(|it| it.get("pool").is_none())
                && is_gate(&body.to_string())
            {
                return self.restrict(cx, step, body);
            }
            cx.unconverted(step.id, why.clone());
        }
        let step = Step { when: step.when.assuming(false), ..step.clone() };
        let is_empty = body.as_object().is_none_or(Map::is_empty);
        let is_within_limits = cx.spend(4 * step.when.measure().0);
        if self.is_complete || step.when == Cond::FALSE || is_empty || !is_within_limits {
            return;
        }
        let when = (step.when != Cond::TRUE).then(|| self.condition(cx, &step, &step.when));
        self.add(cx, step, when, body);
    }

    pub(super) fn add(
        &mut self,
        cx: &mut Context<'_>,
        step: Step,
        when: Option<Value>,
        body: Value,
    ) {
        cx.spend(50 + body.to_string().len() / 4);
        self.is_complete =
            when.is_none() && (body.get("action").is_some() || body.get("rematch").is_some());
        match self.list.last_mut() {
            Some(last) if last.when == when && can_merge(&last.body, &body) => {
                if body.get("action").is_some() {
                    last.step = step;
                }
                merge_rule(&mut last.body, body);
            }
            _ => self.list.push(Rule { step, when, body }),
        }
    }

    /// Adds a rule that restricts access. It also applies to requests for which its condition is unknown.
    pub(crate) fn restrict(&mut self, cx: &mut Context<'_>, step: &Step, mut body: Value) {
        body[RESTRICTS] = json!(true);
        let when = paths::restricted(cx.product, &step.when.assuming(false));
        let known = Step { when: when.assuming(true), ..step.clone() };
        self.push(cx, &known, body);
        if let Some(why) = step.when.unknown() {
            self.deny(cx, step, why.clone());
        }
    }

    /// Denies the requests of a restriction that could not be converted.
    pub(crate) fn deny(&mut self, cx: &mut Context<'_>, step: &Step, why: Note) {
        cx.denied(step.id, why);
        let when = paths::restricted(cx.product, &step.when.assuming(true)).assuming(true);
        let step = Step::new(step.id, &format!("{}-unconverted", step.name), &when);
        let body = denial(cx, step.id);
        self.push(cx, &step, body);
    }

    /// The rules, and their secrets if they have any.
    pub(crate) fn into_json(self, cx: &Context<'_>) -> (Vec<Value>, Value) {
        let mut names = Names::default();
        let rules = self.list.into_iter().map(|Rule { step, when, mut body }| {
            let name = names.unique(&cx.unmarked(&step.name));
            merge(&mut body, json!({ "name": name, "when": when, ORIGIN: step.id.0 }));
            body
        });
        (rules.collect(), json!((!self.secrets.is_empty()).then_some(self.secrets)))
    }
}

/// Whether a redirect or response with this text turns clients away, or sends them to sign in.
pub(super) fn is_gate(text: &str) -> bool {
    const WORDS: &str = "auth authenticate authorize authelia authentik oauth* login* logon signin sign sso \
        banned block blocked denied forbidden restricted unauthorized";
    text.to_ascii_lowercase().split(|c: char| !c.is_ascii_alphabetic()).any(|it| is_in(WORDS, it))
}

/// The fields of a rule that stands in for an unconverted restriction.
pub(crate) fn denial(cx: &Context<'_>, id: Id) -> Value {
    let body = format!(
        "Access denied: the restriction on line {} was not converted.\n",
        cx.records[id.0].line
    );
    json!({ "action": { "respond": { "status": 403, "body": body } }, RESTRICTS: true })
}

/// Whether one rule with the fields of both has the same effect as the two in sequence.
fn can_merge(first: &Value, second: &Value) -> bool {
    let fields = second.as_object().into_iter().flatten();
    first.get("action").is_none()
        && first.get("rematch").or(second.get("rematch")).is_none()
        && first.get("variables").is_some() == second.get("variables").is_some()
        && fields.into_iter().all(|(key, new)| match (key.as_str(), first.get(key)) {
            (_, None) => true,
            ("request_headers" | "response_headers", Some(old)) => can_merge_edits(old, new),
            ("variables", Some(old)) => count(old) + count(new) <= 16,
            ("filters" | "rewrite", Some(old)) => keys(new).all(|key| old.get(key).is_none()),
            _ => false,
        })
}

fn can_merge_edits(old: &Value, new: &Value) -> bool {
    let names = |edits: &Value| -> Vec<String> {
        let removed = edits["remove"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let all = keys(&edits["set"]).chain(keys(&edits["add"])).chain(removed);
        all.map(str::to_ascii_lowercase).collect()
    };
    let (old_names, new_names) = (names(old), names(new));
    let is_plain = |edits| keys(edits).all(|key| key != "replace" && key != "expires_s");
    ["statuses", "status_ranges", "content_types", "except_content_types"]
        .iter()
        .all(|key| old[key] == new[key])
        && is_plain(new)
        && old_names.len() + new_names.len() <= 64
        && new_names.iter().all(|name| !old_names.contains(name))
}

/// Merges two rules. Lists of variables and of removed headers are joined.
fn merge_rule(first: &mut Value, mut second: Value) {
    for pointer in ["/variables", "/request_headers/remove", "/response_headers/remove"] {
        if let (Some(Value::Array(old)), Some(Value::Array(new))) =
            (first.pointer(pointer), second.pointer_mut(pointer))
        {
            new.splice(0..0, old.iter().cloned());
        }
    }
    merge(first, second);
}

fn keys(object: &Value) -> impl Iterator<Item = &str> {
    object.as_object().into_iter().flat_map(Map::keys).map(String::as_str)
}

fn count(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}
