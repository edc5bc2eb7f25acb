//! Compiles directives into a [`RuleSet`].

use std::collections::HashMap;
use std::sync::Arc;

use regex_automata::util::pool::Pool;

use crate::operator::Operator;
use crate::pattern::Caches;
use crate::rule::{Link, Rule, RuleSelector};
use crate::rule_set::RuleSet;
use crate::template::Symbols;
use crate::variable::Target;
use actions::Actions;
use files::Files;
use lexer::Directive;

mod actions;
mod crs;
mod files;
mod lexer;
mod operators;
mod reach;
mod resolve;
mod settings;

const RULES_MAX_COUNT: usize = 10_000;
/// The limit on the targets and actions that `SecRuleUpdate…` directives add to rules.
const UPDATES_MAX_COUNT: usize = 200_000;

/// Refuses bodies that the rules could not see completely. ModSecurity's recommended configuration uses the same ID.
const BODY_ERROR_RULE: (u32, &str) = (
    200_002,
    "SecRule REQBODY_ERROR \"!@eq 0\" \"id:200002,phase:2,log,deny,status:400,\
     msg:'Cannot parse the request: %{REQBODY_ERROR_MSG}'\"",
);

/// An error or notice about a line of a rule file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}: {message}")]
pub struct Diagnostic {
    /// The file's path in the rule set.
    pub file: String,
    /// The first line of the directive, counted from 1.
    pub line: u32,
    /// What is wrong.
    pub message: String,
}

impl Diagnostic {
    fn at(rule: &Rule, message: impl Into<String>) -> Self {
        Self { file: rule.file.to_string(), line: rule.line, message: message.into() }
    }
}

struct Compiler<'a> {
    files: &'a Files<'a>,
    set: RuleSet,
    /// Each phase's `SecDefaultAction`.
    defaults: [Actions; 5],
    /// A rule that waits for its next link.
    open: Option<Rule>,
    /// Each `SecMarker`, with the number of rules before it.
    markers: Vec<(String, usize)>,
    positions: HashMap<u32, usize>,
    operators: operators::Shared,
    update_count: usize,
}

pub(crate) fn compile(files: &Files<'_>) -> Result<RuleSet, Diagnostic> {
    let (directives, load_order) = files::load(files)?;
    let mut compiler = Compiler::new(files, load_order);
    // As in libmodsecurity, these apply wherever they are, so the order of users' files does not matter.
    let (edits, others): (Vec<_>, Vec<_>) = directives.iter().partition(|it| {
        it.name.starts_with("secruleremoveby") || it.name.starts_with("secruleupdate")
    });
    for directive in lexer::directives("(built-in)", BODY_ERROR_RULE.1)?.iter().chain(others) {
        compiler.add(directive).map_err(|message| directive.diagnostic(message))?;
    }
    if let Some(rule) = &compiler.open {
        return Err(Diagnostic::at(rule, "`chain` must be followed by a SecRule"));
    }
    for directive in edits {
        compiler.edit(directive).map_err(|message| directive.diagnostic(message))?;
    }
    let Compiler { mut set, markers, mut operators, .. } = compiler;
    resolve::resolve(&mut set, markers)?;
    operators.compile_variants(&mut set)?;
    crs::check(&set)?;
    reach::check(&set)?;
    Ok(set)
}

impl<'a> Compiler<'a> {
    fn new(files: &'a Files<'a>, load_order: Vec<String>) -> Self {
        let set = RuleSet {
            rules: Vec::new(),
            phases: Default::default(),
            positions: HashMap::new(),
            symbols: Symbols::new(),
            unicode_map: Default::default(),
            masked_names: Vec::new(),
            score_slots: Default::default(),
            signatures: Vec::new(),
            load_order,
            notices: Vec::new(),
            caches: Pool::new(Caches::default),
        };
        Self {
            files,
            set,
            defaults: Default::default(),
            open: None,
            markers: Vec::new(),
            positions: HashMap::new(),
            operators: operators::Shared::default(),
            update_count: 0,
        }
    }

    fn add(&mut self, directive: &Directive) -> Result<(), String> {
        if let Some(rule) = self.open.as_ref().filter(|_| directive.name != "secrule") {
            return Err(format!("rule {} has `chain`, so a SecRule must follow", rule.id));
        }
        match (directive.name.as_str(), &directive.arguments[..]) {
            ("secrule", [targets, operator, actions @ ..]) if actions.len() <= 1 => {
                let mut link = self.link(operator, &directive.file)?;
                link.add_targets(&Target::parse_list(targets)?);
                if link.targets.is_empty() {
                    return Err("the rule has no target that is not excluded".into());
                }
                self.add_link(directive, link, actions.first().map_or("", String::as_str))?;
            }
            ("secrule", _) => {
                return Err(
                    "expected `SecRule TARGETS \"OPERATOR\" \"ACTIONS\"`; check the quotes".into(),
                );
            }
            ("secaction", [actions]) => {
                self.add_link(directive, Link::new(Operator::Constant(true), false), actions)?;
            }
            ("secdefaultaction", [actions]) => {
                let actions = Actions::parse(actions)?;
                let phase = actions.phase()?.ok_or("SecDefaultAction needs a phase")?;
                let link = &mut Link::new(Operator::Constant(true), false);
                actions.apply(&mut Rule::default(), link, &Actions::default(), &mut self.set)?;
                self.defaults[usize::from(phase) - 1] = actions;
            }
            ("secmarker", [name]) => self.markers.push((name.clone(), self.set.rules.len())),
            ("seccomponentsignature", [name]) => self.set.signatures.push(name.clone()),
            ("secaction" | "secdefaultaction" | "secmarker" | "seccomponentsignature", _) => {
                return Err(format!("{} takes one argument; check the quotes", directive.spelling));
            }
            _ => settings::apply(directive, self.files, &mut self.set)?,
        }
        Ok(())
    }

    fn add_link(
        &mut self,
        directive: &Directive,
        mut link: Link,
        actions: &str,
    ) -> Result<(), String> {
        let actions = Actions::parse(actions)?;
        let mut rule = match self.open.take() {
            Some(rule) if actions.has("id") => {
                return Err(format!("this rule has an `id`, but rule {} has `chain`", rule.id));
            }
            Some(rule) => rule,
            None => Rule {
                id: actions.id()?,
                phase: actions.phase()?.unwrap_or(2),
                file: Arc::clone(&directive.file),
                line: directive.line,
                is_logged: true,
                ..Rule::default()
            },
        };
        let defaults = &self.defaults[usize::from(rule.phase) - 1];
        let inherited = if rule.links.is_empty() { defaults } else { &defaults.only(&["t"]) };
        inherited.apply(&mut rule, &mut link, &Actions::default(), &mut self.set)?;
        actions.apply(&mut rule, &mut link, defaults, &mut self.set)?;
        rule.links.push(link);
        if actions.has("chain") {
            self.open = Some(rule);
            return Ok(());
        }
        let rules = &mut self.set.rules;
        match self.positions.insert(rule.id, rules.len()) {
            Some(0) if rule.id == BODY_ERROR_RULE.0 => rules[0].links.clear(),
            Some(other) => {
                let Rule { id, file, line, .. } = &rules[other];
                return Err(format!("rule ID {id} is already used at {file}:{line}"));
            }
            None if rules.len() > RULES_MAX_COUNT => {
                return Err(format!("a rule set can have at most {RULES_MAX_COUNT} rules"));
            }
            None => {}
        }
        rules.push(rule);
        Ok(())
    }

    /// Applies a `SecRuleRemove…` or `SecRuleUpdate…` directive. A removed rule is left without links.
    fn edit(&mut self, directive: &Directive) -> Result<(), String> {
        let (verb, by) = directive.name.rsplit_once("by").unwrap_or_default();
        let (selector, targets, actions) = match (verb, &directive.arguments[..]) {
            ("secruleremove", all @ [_, ..]) => (selector(by, &all.join(" "))?, None, None),
            ("secruleupdatetarget", [key, list]) => {
                (selector(by, key)?, Some(Target::parse_list(list)?), None)
            }
            ("secruleupdateaction", [key, list]) => {
                (selector(by, key)?, None, Some(Actions::parse(list)?))
            }
            _ => return Err(format!("unsupported form of {}", directive.spelling)),
        };
        let mut rules = std::mem::take(&mut self.set.rules);
        if !rules.iter().any(|rule| selector.selects(rule)) {
            let message = format!("{} matches no rule", directive.spelling);
            self.set.notices.push(directive.diagnostic(message));
        }
        for rule in rules.iter_mut().filter(|it| !it.links.is_empty() && selector.selects(it)) {
            let mut links = std::mem::take(&mut rule.links);
            let defaults = &self.defaults[usize::from(rule.phase) - 1];
            match (&targets, &actions) {
                (Some(_), _) if links[0].targets.is_empty() => {}
                (Some(targets), _) => links[0].add_targets(targets),
                (_, Some(actions)) => {
                    actions.apply(rule, &mut links[0], defaults, &mut self.set)?;
                }
                (None, None) => continue,
            }
            rule.links = links;
            self.update_count += 1 + directive.arguments[1].len() / 16;
            if self.update_count > UPDATES_MAX_COUNT {
                return Err("too many rule updates; select fewer rules".into());
            }
        }
        self.set.rules = rules;
        Ok(())
    }
}

/// Parses the argument of a directive or `ctl` action whose name ends in `ById`, `ByTag` or `ByMsg`.
fn selector(by: &str, text: &str) -> Result<RuleSelector, String> {
    let range = |word: &str| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        let range = first.parse().ok().zip(last.parse().ok()).filter(|(first, last)| first <= last);
        range.map(|(first, last)| first..=last).ok_or(format!("`{word}` is not a rule ID or range"))
    };
    let words = text.split([' ', ',']).filter(|word| !word.is_empty());
    match by {
        "id" => words.map(range).collect::<Result<_, _>>().map(RuleSelector::Ids),
        "tag" => Ok(RuleSelector::Tag(text.to_owned())),
        "msg" => Ok(RuleSelector::Message(text.to_owned())),
        _ => Err("rules can be selected by `Id`, `Tag` or `Msg`".into()),
    }
}
