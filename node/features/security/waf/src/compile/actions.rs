//! Parses action lists, and applies them to rules.

use std::sync::Arc;

use crate::body::Processor;
use crate::rule::{
    Assignment, Change, Control, Disposition, Exclusion, Link, Name, Rule, RuleBits, Skip,
};
use crate::rule_set::RuleSet;
use crate::template::{Symbols, Template, split_macro};
use crate::transform::Transform;
use crate::variable::{Kind, Target, Variable, unquote};

const TRANSFORMS_MAX_COUNT: usize = 24;
const ENCODERS_MAX_COUNT: usize = 3;

/// Names in lowercase, with their arguments.
#[derive(Debug, Default)]
pub(super) struct Actions(Vec<(String, String)>);

impl Actions {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (mut is_quoted, mut previous) = (false, ' ');
        let items = text.split(|next| {
            // A quote opens only at the start of a value, and closes unless it is escaped.
            if next == '\'' {
                is_quoted =
                    if is_quoted { previous == '\\' } else { matches!(previous, ':' | '=') };
            }
            previous = if next == ' ' { previous } else { next };
            next == ',' && !is_quoted
        });
        let action = |item: &str| {
            let (name, value) = item.split_once(':').unwrap_or((item, ""));
            (name.trim().to_ascii_lowercase(), unquote(value.trim()).replace("\\'", "'"))
        };
        let actions = items.filter(|item| !item.trim().is_empty()).map(action).collect();
        if is_quoted { Err("missing closing `'` in the actions".into()) } else { Ok(Self(actions)) }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|action| action.0 == name).map(|action| action.1.as_str())
    }

    pub(super) fn only(&self, names: &[&str]) -> Self {
        Self(self.0.iter().filter(|action| names.contains(&action.0.as_str())).cloned().collect())
    }

    pub(super) fn id(&self) -> Result<u32, String> {
        let id = self.value("id").ok_or("the rule has no `id`")?;
        id.parse().ok().filter(|id| *id > 0).ok_or(format!("`{id}` is not a valid rule ID"))
    }

    pub(super) fn phase(&self) -> Result<Option<u8>, String> {
        let parse = |text: &str| match text {
            "request" => Ok(2),
            "response" => Ok(4),
            "logging" => Ok(5),
            _ => text
                .parse()
                .ok()
                .filter(|it| (1..=5).contains(it))
                .ok_or("the phase must be 1 to 5"),
        };
        Ok(self.value("phase").map(parse).transpose()?)
    }

    pub(super) fn apply(
        &self,
        rule: &mut Rule,
        link: &mut Link,
        defaults: &Self,
        set: &mut RuleSet,
    ) -> Result<(), String> {
        if let Some(message) = self.value("msg") {
            message.clone_into(&mut rule.message);
        }
        for (name, value) in &self.0 {
            let invalid = || format!("invalid action `{name}:{value}`");
            match name.replace("sanitize", "sanitise").as_str() {
                "id" | "phase" | "chain" | "msg" => {}
                // Metadata for ModSecurity's logs. `logdata` could reveal credentials.
                "accuracy" | "maturity" | "rev" | "ver" | "severity" | "logdata" | "auditlog"
                | "noauditlog" => {}
                // These only matter to rules that read a persistent collection, which `reach` refuses.
                "initcol" | "expirevar" | "setsid" | "setuid" | "setrsc" => {}
                "tag" => rule.tags.push(value.clone()),
                "log" | "nolog" if !rule.links.is_empty() => {}
                "log" | "nolog" => rule.is_logged = name == "log",
                "capture" => link.captures = true,
                "multimatch" => link.is_multi_match = true,
                "t" => add_transform(link, value)?,
                "setvar" => add_assignment(link, &with_rule_macros(value, rule), &mut set.symbols)?,
                "ctl" => rule.controls.extend(control(value)?),
                "skip" => rule.skip = Some(Skip::Count(value.parse().map_err(|_| invalid())?)),
                "skipafter" => rule.skip = Some(Skip::After(value.clone())),
                "status" => {
                    let status = value.parse().ok().filter(|it| (200..600).contains(it));
                    rule.status = Some(status.ok_or_else(invalid)?);
                }
                "pass" => rule.disposition = Disposition::Pass,
                "deny" => rule.disposition = Disposition::Deny,
                "drop" => rule.disposition = Disposition::Drop,
                "redirect" => {
                    rule.disposition =
                        Disposition::Redirect(Template::parse(value, &mut set.symbols)?);
                }
                "allow" => {
                    let scopes = [("", 4), ("request", 2), ("phase", rule.phase)];
                    let scope = scopes.iter().find(|it| it.0 == value).ok_or_else(invalid)?;
                    rule.disposition = Disposition::Allow { through_phase: scope.1 };
                }
                "block" => {
                    rule.disposition = Disposition::Pass;
                    defaults
                        .only(&["deny", "drop", "redirect", "allow"])
                        .apply(rule, link, defaults, set)?;
                }
                "sanitisearg" | "sanitiserequestheader" | "sanitiseresponseheader" => {
                    set.masked_names.push(value.clone());
                }
                _ => return Err(format!("unsupported action `{name}`")),
            }
        }
        Ok(())
    }
}

fn add_transform(link: &mut Link, name: &str) -> Result<(), String> {
    if name.eq_ignore_ascii_case("none") {
        (link.transforms, link.triggers) = Default::default();
        return Ok(());
    }
    let transform =
        Transform::named(name).ok_or(format!("unsupported transformation `t:{name}`"))?;
    link.transforms.push(transform);
    link.triggers |= transform.triggers();
    let encoder_count = link.transforms.iter().filter(|it| it.expands()).count();
    if link.transforms.len() > TRANSFORMS_MAX_COUNT || encoder_count > ENCODERS_MAX_COUNT {
        return Err(format!(
            "a rule can have {TRANSFORMS_MAX_COUNT} transformations, of which {ENCODERS_MAX_COUNT} may encode"
        ));
    }
    Ok(())
}

/// Expands `%{rule.id}` and `%{rule.msg}`.
fn with_rule_macros(mut text: &str, rule: &Rule) -> String {
    let mut expanded = String::new();
    while let Some((before, name, after)) = split_macro(text) {
        expanded += before;
        expanded += &match name.to_ascii_lowercase().as_str() {
            "rule.id" => rule.id.to_string(),
            "rule.msg" => rule.message.chars().take(256).collect(),
            _ => format!("%{{{name}}}"),
        };
        text = after;
    }
    expanded + text
}

fn add_assignment(link: &mut Link, text: &str, symbols: &mut Symbols) -> Result<(), String> {
    let (full_name, value) = text.split_once('=').unwrap_or((text, "1"));
    let (change, value) = match unquote(value).split_at_checked(1) {
        _ if full_name.starts_with('!') => (Change::Unset, ""),
        Some(("+", amount)) => (Change::Add, amount),
        Some(("-", amount)) => (Change::Subtract, amount),
        _ => (Change::Set, unquote(value)),
    };
    let (collection, name) = full_name
        .trim_start_matches('!')
        .trim()
        .split_once(['.', ':'])
        .ok_or("`setvar` needs a name such as `tx.score`")?;
    match Variable::named(collection)?.kind {
        Kind::Tx => {
            let name = match split_macro(name) {
                Some(_) => Name::Computed(Template::parse(name, symbols)?),
                None => Name::Slot(symbols.intern(name)),
            };
            link.assignments.push(Assignment {
                name,
                change,
                value: Template::parse(value, symbols)?,
            });
        }
        Kind::External => {
            link.external_writes.push(format!("{collection}.{name}").to_ascii_lowercase());
        }
        _ => return Err(format!("`{collection}` is read-only")),
    }
    Ok(())
}

fn control(text: &str) -> Result<Option<Control>, String> {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    let (name, value) = (name.to_ascii_lowercase(), unquote(value));
    let exclude = |by, key, target| -> Result<_, String> {
        let exclusion = Arc::new(Exclusion { rules: RuleBits::default(), ids: None, target });
        Ok(Some(Control::Exclude(super::selector(by, key)?, exclusion)))
    };
    if let Some(by) = name.strip_prefix("ruleremoveby") {
        return exclude(by, value, None);
    }
    if let Some(by) = name.strip_prefix("ruleremovetargetby") {
        let (key, target) =
            value.split_once(';').ok_or(format!("`ctl:{text}` needs `;` and a target"))?;
        return exclude(by, key, Some(Target::parse(target.trim())?));
    }
    Ok(Some(match (name.as_str(), value.to_ascii_lowercase().as_str()) {
        ("ruleengine", "off") => Control::EngineOff,
        ("ruleengine", mode @ ("on" | "detectiononly")) => Control::DetectionOnly(mode != "on"),
        ("requestbodyaccess", state @ ("on" | "off")) => Control::RequestBodyAccess(state == "on"),
        ("responsebodyaccess", state @ ("on" | "off")) => {
            Control::ResponseBodyAccess(state == "on")
        }
        ("requestbodyprocessor", "urlencoded") => Control::Processor(Processor::UrlEncoded),
        ("requestbodyprocessor", "multipart") => Control::Processor(Processor::Multipart),
        ("requestbodyprocessor", "json") => Control::Processor(Processor::Json),
        ("requestbodyprocessor", "xml") => Control::Processor(Processor::Xml),
        // There is no audit log, and `REQUEST_BODY` is always set.
        ("auditengine" | "auditlogparts" | "forcerequestbodyvariable", _) => return Ok(None),
        _ => return Err(format!("unsupported action `ctl:{text}`")),
    }))
}
