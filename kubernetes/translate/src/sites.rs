//! Makes a site from the rules of a host, and works around the parts that Ballast has refused.
//!
//! Invariant: the requests of a refused rule get 500, and never reach a rule that restricts less.

use std::collections::HashSet;

use serde_json::{Value, json};

use crate::cluster::remove_nulls;
use crate::output::{local_name, unique_name};
use crate::rules::{Broken, Rule, respond};
use crate::{Context, Fault, Id, List, Resource};

/// Ballast's limits.
const PROTECTION_MAX_COUNT: usize = ballast_model::limits::SITE_PROTECTION_MAX_COUNT;
const PROTECTED_ROUTE_MAX_COUNT: usize = 256;

/// One host of a Gateway's port or of an IngressClass.
pub(crate) struct Site<'a> {
    /// The object that it is listed under in Ballast.
    pub(crate) source: &'a Id,
    /// The host and its aliases. The empty name stands for all other hosts.
    pub(crate) hosts: Vec<String>,
    /// In order.
    pub(crate) rules: Vec<Rule<'a>>,
    /// Its other fields.
    pub(crate) spec: Value,
}

#[derive(Default)]
struct Lists {
    routes: Vec<Value>,
    /// Each with the names of its routes.
    protections: Vec<(Value, Vec<String>)>,
    names: HashSet<String>,
}

impl<'a> Context<'a> {
    /// Adds a site to the virtual servers with these names. `owner` and `port` make its name unique.
    pub(crate) fn put_site(
        &mut self,
        (owner, port): (&Id, Option<u16>),
        Site { source, hosts, rules, mut spec }: Site<'a>,
        servers: &[String],
        broken: &mut Vec<Broken<'a>>,
    ) {
        // Hosts have no underscores.
        let label = hosts[0].replace('*', "_");
        let label = if label.is_empty() { "_default" } else { &label };
        // The host comes early, because lists show only the start of a long name.
        let rest = local_name(owner, &port.map(|it| it.to_string()).unwrap_or_default());
        let name = unique_name(&format!("{}_{label}_{rest}", self.settings.name));
        let (mut lists, key) = (Lists::default(), (List::Sites, name));
        let sources: Vec<_> = rules.iter().map(|it| (it.source, it.number[0])).collect();
        // Other namespaces cannot use up the room that the host's own needs.
        let own = rules.iter().filter(|it| it.source.namespace == source.namespace);
        for mut protection in own.flat_map(|it| it.protections.clone()) {
            remove_nulls(&mut protection);
            if lists.protections.len() < PROTECTION_MAX_COUNT
                && lists.protections.iter().all(|it| it.0 != protection)
            {
                lists.protections.push((protection, Vec::new()));
            }
        }
        for rule in rules {
            let (id, number) = (rule.source, rule.number[0]);
            if let Err(why) = self.add_rule(&mut lists, rule) {
                broken.push((id, number, Fault("UnsupportedValue", why)));
            }
        }
        let domains: Vec<_> =
            hosts.iter().map(|it| if it.is_empty() { "*" } else { it.as_str() }).collect();
        let mut closed = json!({"domains": domains, "virtual_servers": servers});
        (spec["domains"], spec["virtual_servers"]) = (json!(domains), json!(servers));
        lists.write(&mut spec);
        remove_nulls(&mut spec);
        if let Some(why) = self.memory.rejections.find(&key.1, &spec) {
            let fault = Fault(
                "UnsupportedValue",
                format!("Ballast refused the site {}: {why}", domains[0]),
            );
            broken.extend(sources.iter().map(|(id, number)| (*id, *number, fault.clone())));
            // Without a site, the requests would go to a wildcard host.
            closed["routes"] = json!([{"name": "refused", "action": respond(500)["action"]}]);
            if self.memory.rejections.find(&key.1, &closed).is_some() {
                return;
            }
            spec = closed;
        }
        sources.iter().for_each(|(id, _)| self.report_problems(&key, id));
        self.out.resources.insert(key, Resource { source: source.clone(), spec });
    }

    /// Adds the policy that runs before all sites of `owner`, and returns its name.
    pub(crate) fn put_site_policy(
        &mut self,
        owner: &Id,
        part: &str,
        rules: &[Value],
    ) -> Result<String, Fault> {
        self.put(List::Policies, owner, part, json!({ "rules": rules }))
            .map_err(|why| Fault("Invalid", why))
    }

    /// Fails with the reason if the rule had to be replaced or left out.
    fn add_rule(&self, lists: &mut Lists, mut rule: Rule<'_>) -> Result<(), String> {
        let rejections = &self.memory.rejections;
        let name = lists.name(&rule);
        let extra = rule.extra_condition.take();
        let route = to_route(&name, rule.conditions.iter().cloned().chain(extra), rule.fields);
        rule.protections.iter_mut().for_each(remove_nulls);
        let mut refusals = rule.protections.iter().filter_map(|it| rejections.find("", it));
        let why = match refusals.next().or(rejections.find(&name, &route)) {
            Some(why) => why.clone(),
            None if lists.protect(&name, rule.protections) => {
                lists.routes.push(route);
                return Ok(());
            }
            None => format!("a host can have {PROTECTION_MAX_COUNT} different access controls"),
        };
        let substitutes = [
            (Some(rule.conditions), "the rule responds with 500"),
            (
                rule.broader_condition.map(|it| vec![it]),
                "its whole path prefix responds with 500, because the rule may restrict access",
            ),
        ];
        for (conditions, outcome) in substitutes {
            let route = conditions.map(|it| to_route(&name, it.into_iter(), respond(500)));
            if let Some(route) = route.filter(|it| rejections.find(&name, it).is_none()) {
                lists.routes.push(route);
                return Err(format!("{why}; {outcome}"));
            }
        }
        Err(format!("{why}; the rule is skipped"))
    }
}

impl Lists {
    /// A name that starts with the namespace and the name of the rule's source.
    fn name(&mut self, Rule { source, number: [number, variant], .. }: &Rule<'_>) -> String {
        let mut names =
            (*variant..).map(|it| unique_name(&local_name(source, &format!("{number}.{it}"))));
        names.find(|it| self.names.insert(it.clone())).unwrap_or_default()
    }

    /// Adds a route to its protections, unless there would be too many.
    fn protect(&mut self, route: &str, wanted: Vec<Value>) -> bool {
        let fits = |(known, routes): &(Value, Vec<String>), protection: &Value| {
            known == protection && routes.len() < PROTECTED_ROUTE_MAX_COUNT
        };
        let new = wanted.iter().filter(|it| !self.protections.iter().any(|known| fits(known, it)));
        if self.protections.len() + new.count() > PROTECTION_MAX_COUNT {
            return false;
        }
        for protection in wanted {
            match self.protections.iter_mut().find(|it| fits(it, &protection)) {
                Some((_, routes)) => routes.push(route.to_owned()),
                None => self.protections.push((protection, vec![route.to_owned()])),
            }
        }
        true
    }

    fn write(mut self, spec: &mut Value) {
        if self.routes.is_empty() {
            self.routes.push(to_route("not-found", std::iter::empty(), respond(404)));
        }
        self.protections.retain(|it| !it.1.is_empty());
        let protections =
            self.protections.into_iter().zip(1..).map(|((mut it, routes), number)| {
                let mut fields = it.as_object().into_iter().flatten().map(|it| it.0);
                let kind =
                    fields.find(|it| *it != "when" && *it != "except").cloned().unwrap_or_default();
                // Ballast evaluates protections in the order of their names: addresses are checked before limits count.
                it["name"] = format!("{}-{number}", kind.replace('_', "-")).into();
                it["routes"] = routes.into();
                it
            });
        (spec["protections"], spec["routes"]) = (protections.collect(), self.routes.into());
    }
}

/// A route or a policy rule.
pub(crate) fn to_route(
    name: &str,
    conditions: impl Iterator<Item = Value>,
    mut fields: Value,
) -> Value {
    let mut all: Vec<_> = conditions.collect();
    fields["when"] =
        if all.len() > 1 { Value::from_iter([("all", all)]) } else { all.pop().into() };
    fields["name"] = name.into();
    remove_nulls(&mut fields);
    fields
}
