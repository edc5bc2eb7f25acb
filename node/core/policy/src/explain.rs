//! Why a request gets what it gets, in words: the same index, conditions and actions as
//! [`CompiledPolicy::evaluate`], with what that leaves out.

use ballast_model::spec::policy::CertificateField;

use crate::compile::{CompiledPolicy, Extras, Rule, RuleAction};
use crate::condition::{Condition, Path};
use crate::decision::{Exclusion, Overrides, Scratch};
use crate::edits::HeaderEdit;
use crate::index::Candidates;
use crate::normalize;
use crate::request::{RequestView, Subject};
use crate::value::Value;
use crate::variables::Variables;

mod site;

/// Most rules that an explanation tells of without their having been tried.
pub const PASSED_OVER_MAX_COUNT: usize = 256;

/// Why a request gets what it gets.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Explanation {
    /// The host as it was compared.
    pub host: String,
    /// The path as it was compared.
    pub path: String,
    /// The rules up to the one that decided, in order.
    pub steps: Vec<Step>,
    /// Rules that the index passed over and that are not among the steps.
    pub untold_count: usize,
    /// What becomes of the request.
    pub verdict: String,
}

/// What became of one rule.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Step {
    /// Its position in the policy, from 0.
    pub position: usize,
    /// Its name.
    pub rule: String,
    /// Whether its condition was tried; false: the index passed over it by host or path.
    pub tried: bool,
    /// What became of it.
    #[serde(flatten)]
    pub outcome: Outcome,
}

/// What became of a rule.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Outcome {
    /// It does not match.
    Failed {
        /// The condition that failed: a JSON pointer into the rule, such as `/when/all/1`.
        condition: String,
        /// What it failed on.
        why: String,
    },
    /// It matches.
    Matched {
        /// What it does, in order.
        does: Vec<String>,
    },
}

impl CompiledPolicy {
    /// Tells what [`evaluate`](Self::evaluate) decides and why. Costs far more: it is for people.
    pub fn explain<R: RequestView>(&self, request: &R) -> Explanation {
        let (mut host, mut path) = (Vec::new(), Vec::new());
        normalize::host(request.authority(), &mut host);
        let path = normalize::path(request.path(), &mut path);
        let subject = Subject::new(request, &host, path);
        let mut told = Explanation {
            host: text(&host),
            path: text(path),
            steps: Vec::new(),
            untold_count: 0,
            verdict: self.verdict_text(request),
        };
        match &self.site {
            None => _ = self.explain_rules(0, subject, &mut Variables::default(), &mut told),
            Some(site) => self.explain_site(site, subject, &mut told),
        }
        told
    }

    /// Adds the steps of its own rules from number `start` on. Returns the rule that decides, with its position.
    fn explain_rules<R: RequestView>(
        &self,
        start: usize,
        subject: Subject<'_, R>,
        variables: &mut Variables,
        told: &mut Explanation,
    ) -> Option<(u32, &Rule)> {
        let (mut candidates, mut decoded) = (Candidates::default(), Vec::new());
        self.index.look_up(subject.host, subject.path, &mut candidates);
        let mut passed_over = start..0;
        let mut passed_over_count = 0;
        loop {
            let next = self.index.next(&mut candidates);
            passed_over.end = next.map_or(self.rules.len(), |at| at as usize);
            for at in passed_over {
                passed_over_count += 1;
                if passed_over_count > PASSED_OVER_MAX_COUNT {
                    told.untold_count += 1;
                } else {
                    told.steps.push(self.step(
                        at,
                        false,
                        &Subject { variables, ..subject },
                        &mut decoded,
                    ));
                }
            }
            let at = next? as usize;
            passed_over = at + 1..0;
            let mut step = self.step(at, true, &Subject { variables, ..subject }, &mut decoded);
            let rule = &self.rules[at];
            let is_last = match &mut step.outcome {
                Outcome::Matched { does } => {
                    !rule.assign(&subject, variables, does) || rule.decides(&subject)
                }
                Outcome::Failed { .. } => false,
            };
            told.steps.push(step);
            if is_last {
                return Some((self.first_rule + at as u32, rule));
            }
        }
    }

    fn step<R: RequestView>(
        &self,
        position: usize,
        tried: bool,
        subject: &Subject<'_, R>,
        decoded: &mut Vec<u8>,
    ) -> Step {
        let rule = &self.rules[position];
        let failure =
            rule.when.as_deref().and_then(|when| why_not(when, "/when", subject, decoded));
        let outcome = match failure {
            Some((condition, why)) => Outcome::Failed { condition, why },
            None => Outcome::Matched { does: self.does(rule, subject) },
        };
        Step {
            position: self.first_rule as usize + position,
            rule: rule.name.to_string(),
            tried,
            outcome,
        }
    }

    /// What a rule that matches does to a request.
    fn does<R: RequestView>(&self, rule: &Rule, subject: &Subject<'_, R>) -> Vec<String> {
        let mut does = Vec::new();
        if let Some(extras) = &rule.extras {
            if let Some(cause) = extras.exclusion(subject) {
                return vec![match cause {
                    Exclusion::Region(region) => {
                        format!("denies clients in region {region} with 403")
                    }
                    Exclusion::Source => "denies clients outside allow_sources with 403".to_owned(),
                    Exclusion::Site(refusal) => refusal.as_str().to_owned(),
                }];
            }
            self.tell_extras(extras, &mut does);
        }
        does.push(match &rule.action {
            RuleAction::Continue => "continues with the next rule".to_owned(),
            RuleAction::Stop => "skips the remaining rules".to_owned(),
            RuleAction::Rematch => "starts routing over".to_owned(),
            RuleAction::Close => "closes the connection without a response".to_owned(),
            RuleAction::Pool(pool) => format!("forwards to pool {}", self.pool(*pool)),
            RuleAction::Split(split) => {
                let shares =
                    split.shares().map(|(p, percent)| format!("{percent}% {}", self.pool(p)));
                format!("splits traffic: {}", shares.collect::<Vec<_>>().join(", "))
            }
            RuleAction::Redirect(redirect) => format!("redirects with {}", redirect.status),
            RuleAction::Respond(respond) => format!("responds with {}", respond.status),
        });
        does
    }

    fn tell_extras(&self, extras: &Extras, does: &mut Vec<String>) {
        if extras.allow_sources.is_some() {
            does.push("admits the client, which is in allow_sources".to_owned());
        }
        if let Some(jwt) = &extras.require_jwt {
            does.push(format!("requires a JWT from provider {}", jwt.provider));
        }
        for limit in &extras.limits {
            does.push(format!("applies a rate limit by {}", limit.parts_text()));
        }
        for (whose, edits) in
            [("request", &extras.request_edits), ("response", &extras.response_edits)]
        {
            does.extend(edits.iter().map(|edit| edit_text(whose, edit)));
        }
        let Overrides { body_max_bytes, access_log, keep_alive } = extras.overrides;
        let switch = |is_on| if is_on { "enables" } else { "disables" };
        does.extend(body_max_bytes.map(|it| format!("limits the request body to {it} bytes")));
        does.extend(access_log.map(|it| format!("{} the access log", switch(it))));
        does.extend(keep_alive.map(|it| format!("{} keep-alive", switch(it))));
        if extras.rewrite.is_some() {
            does.push("rewrites the request".to_owned());
        }
        if let Some((pool, percent)) = extras.mirror {
            does.push(format!("mirrors {percent}% to pool {}", self.pool(pool)));
        }
        if extras.fastcgi.is_some() {
            does.push("overrides the FastCGI settings".to_owned());
        }
        if extras.persistence.is_some() {
            does.push("overrides persistence".to_owned());
        }
        if !extras.timeouts.is_empty() {
            does.push("overrides timeouts".to_owned());
        }
        if let Some(priority) = extras.queue_priority {
            does.push(format!("sets queue priority {priority}"));
        }
    }

    fn verdict_text<R: RequestView>(&self, request: &R) -> String {
        use crate::decision::Verdict;
        let mut scratch = Scratch::default();
        let decision = self.evaluate(request, &mut scratch);
        match decision.verdict() {
            Verdict::Default => "default pool".to_owned(),
            Verdict::Pool(pool) => format!("pool {}", self.pool(pool)),
            Verdict::Split(split) if split.is_stable() => {
                let pool = decision.pool(0).map_or("", |pool| self.pool(pool));
                format!("pool {pool} (sticky for this client)")
            }
            Verdict::Split(split) => {
                let shares =
                    split.shares().map(|(p, percent)| format!("{percent}% {}", self.pool(p)));
                format!("one of {}", shares.collect::<Vec<_>>().join(", "))
            }
            Verdict::Redirect(_) => {
                let mut location = Vec::new();
                let status = decision.location(&mut location).unwrap_or_default();
                format!("{status} to {}", text(&location))
            }
            Verdict::Respond(respond) => format!("respond with {}", respond.status),
            Verdict::Close => "close without a response".to_owned(),
            Verdict::Denied { rule, cause } => format!("{} by {rule}: {cause}", cause.status()),
        }
    }
}

impl Rule {
    /// Sets the rule's variables, and describes them at the front of `does`. Returns false if they are too large.
    fn assign<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
        variables: &mut Variables,
        does: &mut Vec<String>,
    ) -> bool {
        let extras = self.extras.as_ref().filter(|it| it.exclusion(subject).is_none());
        for (i, assignment) in extras.iter().flat_map(|it| &it.variables).enumerate() {
            let name = &assignment.name;
            if variables.assign(std::slice::from_ref(assignment), subject, &mut Vec::new()).is_err()
            {
                *does = vec![format!("responds with 431, because variable {name} is too large")];
                return false;
            }
            let value = text(variables.get(name.as_bytes(), u32::MAX).text);
            does.insert(i, format!("sets variable {name} to {value:?}"));
        }
        true
    }

    fn decides<R: RequestView>(&self, subject: &Subject<'_, R>) -> bool {
        let denies = self.extras.as_ref().is_some_and(|e| e.exclusion(subject).is_some());
        denies || !matches!(self.action, RuleAction::Continue)
    }
}

fn edit_text(side: &str, edit: &HeaderEdit) -> String {
    let verb = match edit {
        HeaderEdit::Remove(_) => "removes",
        HeaderEdit::Set(..) => "sets",
        HeaderEdit::Add(..) => "adds",
        HeaderEdit::Replace(..) => "replaces text in",
        HeaderEdit::ForTypes(limit, edits) => {
            let edits: Vec<_> = edits.iter().map(|edit| edit_text(side, edit)).collect();
            return format!("{limit}: {}", edits.join(", "));
        }
        HeaderEdit::ForStatuses(statuses, edit) => {
            let statuses = statuses.iter().map(|range| match (range.start(), range.end()) {
                (first, last) if first == last => first.to_string(),
                (first, last) => format!("{first}-{last}"),
            });
            let statuses = statuses.collect::<Vec<_>>().join(", ");
            return format!("{} for status {statuses}", edit_text(side, edit));
        }
    };
    format!("{verb} {side} header {}", edit.name())
}

/// The first condition that keeps `condition` from holding, and what it failed on; none if it holds.
fn why_not<R: RequestView>(
    condition: &Condition,
    place: &str,
    subject: &Subject<'_, R>,
    decoded: &mut Vec<u8>,
) -> Option<(String, String)> {
    if condition.matches(subject, decoded) {
        return None;
    }
    match condition {
        Condition::All(list) => list
            .iter()
            .enumerate()
            .find_map(|(i, inner)| why_not(inner, &format!("{place}/all/{i}"), subject, decoded)),
        Condition::Any(list) if list.len() == 1 => {
            why_not(&list[0], &format!("{place}/any/0"), subject, decoded)
        }
        Condition::Any(list) => {
            let why = list.iter().filter_map(|inner| why_not(inner, "", subject, decoded));
            let why: Vec<_> = why.take(4).map(|(_, why)| why).collect();
            let more = if list.len() > why.len() { "; and more" } else { "" };
            Some((
                format!("{place}/any"),
                format!("no alternative matches: {}{more}", why.join("; ")),
            ))
        }
        Condition::Not(_) => {
            Some((format!("{place}/not"), "the negated condition matches".to_owned()))
        }
        leaf => Some((place.to_owned(), leaf_text(leaf, subject))),
    }
}

fn leaf_text<R: RequestView>(leaf: &Condition, subject: &Subject<'_, R>) -> String {
    let request = subject.request;
    match leaf {
        Condition::Host(_) if subject.host.is_empty() => "the request has no host".to_owned(),
        Condition::Host(_) => format!("host {:?} is not in the list", text(subject.host)),
        Condition::Path(wanted) => {
            let wanted = match wanted {
                Path::Exact(path) => format!("is not {:?}", text(path)),
                Path::Prefix(prefix) => {
                    format!("does not have the path prefix {:?}", text(prefix) + "/")
                }
                Path::PrefixIgnoreCase(_, prefix) => {
                    format!("does not have the path prefix {prefix:?}, ignoring case")
                }
                Path::Regex(regex) => format!("does not match {:?}", regex.as_str()),
            };
            format!("path {:?} {wanted}", text(subject.path))
        }
        Condition::Method(_) => format!("method {:?} is not in the list", text(request.method())),
        Condition::Header { name, value } => {
            value_text("header", name, value, subject.header(name.as_bytes()).next())
        }
        Condition::Cookie { name, value } => {
            value_text("cookie", name, value, subject.cookie(name.as_bytes()).next())
        }
        Condition::Query { name, value } => value_text("query parameter", name, value, None),
        Condition::ContentType(_) => match subject.header(b"content-type").next() {
            Some(found) => format!("content type {:?} is not in the list", text(found)),
            None => "the request has no content type".to_owned(),
        },
        Condition::Source(_) => {
            format!("client {} is not in any of the listed networks", request.source())
        }
        Condition::Region(regions) => {
            let names: Vec<_> = regions.iter().map(|(name, _)| &**name).collect();
            format!("client {} is not in {}", request.source(), names.join(", "))
        }
        Condition::Scheme(wanted) => format!("the scheme is not {}", wanted.as_str()),
        Condition::Port(_) => format!("port {} is not in the list", request.port()),
        Condition::Sni(_) => match request.sni() {
            Some(name) => format!("server name (SNI) {:?} is not in the list", text(name)),
            None => "the connection has no server name (SNI)".to_owned(),
        },
        Condition::Certificate { field, value } => {
            if subject.certificate(CertificateField::Fingerprint).next().is_none() {
                return "the client has no verified certificate".to_owned();
            }
            let found = subject.certificate(*field).next();
            value_text("client certificate field", field.as_str(), value, found)
        }
        Condition::Uri(regex) => format!("the path and query do not match {:?}", regex.as_str()),
        Condition::Variable { name, value } => {
            match subject.variables.get(name.as_bytes(), u32::MAX).text {
                [] => format!("variable {name} is not set"),
                found => value_text("variable", name, value, Some(found)),
            }
        }
        Condition::PoolDown { name, min_members: 1, .. } => {
            format!("pool {name} has an available member")
        }
        Condition::PoolDown { name, min_members, .. } => {
            format!("pool {name} has at least {min_members} available members")
        }
        Condition::Count(inner, wanted) => {
            format!("{} occurrences match, not {wanted}", inner.count(subject, &mut Vec::new()))
        }
        Condition::All(_) | Condition::Any(_) | Condition::Not(_) => String::new(),
    }
}

fn value_text(what: &str, name: &str, value: &Value, found: Option<&[u8]>) -> String {
    let wanted = match value {
        Value::Present => "is missing".to_owned(),
        Value::Equals(wanted) => format!("is not {:?}", text(wanted)),
        Value::Prefix(prefix) => format!("does not start with {:?}", text(prefix)),
        Value::Regex(regex) => format!("does not match {:?}", regex.as_str()),
    };
    match found {
        Some(found) => format!("{what} {name} ({:?}) {wanted}", text(found)),
        None => format!("{what} {name} {wanted}"),
    }
}

/// Bytes for people: at most 256 of them.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(256)]).into_owned()
}

#[cfg(test)]
mod tests;
