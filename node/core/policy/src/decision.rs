//! What is to be done with a request.

use std::sync::Arc;

use ballast_model::Persistence;
use ballast_model::spec::policy::{self as spec, KeyPart, RequestTimeouts, RequireJwt, Respond};
use ballast_model::spec::pool::cgi::FastCgiSettings;

use crate::compile::{CompiledPolicy, Extras, PoolIndex, RuleAction};
use crate::condition::Condition;
use crate::edits::HeaderEdit;
use crate::escape::Place;
use crate::hash::KeyHasher;
use crate::index::Candidates;
use crate::jwt::Claims;
use crate::key;
use crate::limiter::Rate;
use crate::normalize;
use crate::request::{RequestView, Subject};
use crate::site::{SiteRefusal, SiteScratch};
use crate::split::{Split, percent_of};
use crate::template::Template;
use crate::variables::Variables;
use crate::write::{self, NewQuery, Redirect, write_path};

/// What a thread needs to evaluate policies. It grows to what requests and policies need and is then
/// used again: evaluating allocates nothing.
#[derive(Debug, Default)]
pub struct Scratch {
    host: Vec<u8>,
    path: Vec<u8>,
    progress: Progress,
    pub(crate) site: SiteScratch,
}

/// What the rules have done so far.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(crate) matched: Vec<u32>,
    pub(crate) variables: Variables,
    pub(crate) decoded: Vec<u8>,
    candidates: Candidates,
}

/// A verdict, and the position of the rule that refuses the request without counting as matched.
pub(crate) type Ruling<'p> = (Verdict<'p>, Option<u32>);

/// What finally becomes of a request.
#[derive(Clone, Copy, Debug)]
pub enum Verdict<'p> {
    /// No rule decides, or one stops the evaluation: the virtual server's own pool.
    Default,
    /// This pool.
    Pool(PoolIndex),
    /// One of several pools, see [`Decision::pool`].
    Split(&'p Split),
    /// The client is sent elsewhere, see [`Decision::location`].
    Redirect(&'p Redirect),
    /// This answer.
    Respond(&'p Respond),
    /// No response: the connection or stream is closed.
    Close,
    /// A rule does not admit the client's address, or a site refuses the request. See [`Exclusion::status`].
    Denied {
        /// The rule that denies it.
        rule: &'p str,
        /// Why it does.
        cause: Exclusion<'p>,
    },
}

impl Verdict<'_> {
    /// Whether the request gets an error or no response, whatever its credentials are.
    pub fn is_denial(&self) -> bool {
        match self {
            Self::Respond(respond) => respond.status >= 400,
            Self::Close | Self::Denied { .. } => true,
            Self::Default | Self::Pool(_) | Self::Split(_) | Self::Redirect(_) => false,
        }
    }
}

/// Why a request is not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusion<'p> {
    /// The client is in this region of `deny_regions`.
    Region(&'p str),
    /// The client is not in `allow_sources`.
    Source,
    /// The site refuses it.
    Site(SiteRefusal),
}

impl Exclusion<'_> {
    /// The status of the response.
    pub fn status(self) -> u16 {
        match self {
            Self::Region(_) | Self::Source => 403,
            Self::Site(refusal) => refusal.status(),
        }
    }
}

impl std::fmt::Display for Exclusion<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Region(region) => write!(f, "client is in region {region}"),
            Self::Source => f.write_str("client is not in allow_sources"),
            Self::Site(refusal) => f.write_str(refusal.as_str()),
        }
    }
}

/// What is to be done with a request. In order: [`gates`](Self::gates), then the verdict with all that changes it.
///
/// Where numbers are to be drawn, each question takes one of its own, so that the clients of one
/// pool are not the ones that are mirrored.
#[derive(Debug)]
pub struct Decision<'p, 'd, R> {
    pub(crate) policy: &'p CompiledPolicy,
    pub(crate) subject: Subject<'d, R>,
    pub(crate) matched: &'d [u32],
    /// The position of the rule that denies the client's address.
    pub(crate) denied_by: Option<u32>,
    pub(crate) verdict: Verdict<'p>,
}

impl<R> Clone for Decision<'_, '_, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Copy for Decision<'_, '_, R> {}

/// What a rule has a request pass: first the token, then the limits, which count who has a good one.
#[derive(Clone, Copy, Debug)]
pub struct Gate<'p> {
    /// The rule.
    pub rule: &'p str,
    /// The token that the request must carry.
    pub require_jwt: Option<&'p RequireJwt>,
    /// The rate limits that it must pass, in order.
    pub limits: &'p [Limit],
}

/// Settings of the virtual server that rules replace for a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    /// The maximum size of the request body.
    pub body_max_bytes: Option<u64>,
    /// Whether the request is logged.
    pub access_log: Option<bool>,
    /// Whether the client's connection stays open.
    pub keep_alive: Option<bool>,
}

/// A rate limit of a rule.
#[derive(Debug)]
pub struct Limit {
    /// How much it lets through.
    pub rate: Rate,
    /// The status for requests over the limit.
    pub status: u16,
    rule: Box<str>,
    /// The name of the counter: that of the rule, or of the zone within its policy.
    counter: Box<str>,
    position: u32,
    parts: Box<[KeyPart]>,
    /// Whether its rule names a script. In a site, all paths that run the script then share one counter.
    is_for_script: bool,
    /// The position of the last rule of its policy. A site cannot change the variables in the virtual server's keys.
    pub(crate) last_rule: u32,
}

impl Limit {
    pub(crate) fn new(rule: &spec::PolicyRule, position: usize, limit: &spec::RateLimit) -> Self {
        let (is_for_script, rule) = (rule.names_script(), rule.name.as_str());
        // The rules of a virtual server are named `policy/rule`.
        let policy = rule.split_once('/').map_or("", |(policy, _)| policy);
        let (counter, position) = match &limit.zone {
            Some(zone) if limit.across_policies => (format!("*/{zone}").into(), u32::MAX),
            Some(zone) => (format!("{policy}/{zone}").into(), u32::MAX),
            None => (rule.into(), position as u32),
        };
        Self {
            status: limit.status.unwrap_or(429),
            counter,
            rate: Rate::new(limit.requests, limit.interval_s, limit.burst()),
            rule: rule.into(),
            position,
            parts: limit.key.clone().into(),
            is_for_script,
            last_rule: u32::MAX,
        }
    }

    /// The rule that has it.
    pub fn rule(&self) -> &str {
        &self.rule
    }

    /// What it counts by, for people.
    pub(crate) fn parts_text(&self) -> String {
        let parts = self.parts.iter().map(|part| match part {
            KeyPart::Address => "address".to_owned(),
            KeyPart::Host => "host".to_owned(),
            KeyPart::Path => "path".to_owned(),
            KeyPart::Header(name) => format!("header {name}"),
            KeyPart::Cookie(name) => format!("cookie {name}"),
            KeyPart::Variable(name) => format!("variable {name}"),
            KeyPart::Claim(name) => format!("claim {name}"),
        });
        parts.collect::<Vec<_>>().join(" and ")
    }
}

impl CompiledPolicy {
    /// Decides what is to be done with a request.
    pub fn evaluate<'p, 'd, R: RequestView>(
        &'p self,
        request: &'d R,
        scratch: &'d mut Scratch,
    ) -> Decision<'p, 'd, R> {
        let Scratch { host, path, progress, site: site_scratch } = scratch;
        normalize::host(request.authority(), host);
        let mut subject = Subject::new(request, host, normalize::path(request.path(), path));
        progress.matched.clear();
        progress.variables.clear();
        let (verdict, denied_by) = match &self.site {
            None => self.run(subject, progress),
            Some(site) => self.run_site(site, &mut subject, progress, site_scratch),
        };
        let Progress { matched, variables, .. } = progress;
        Decision {
            policy: self,
            subject: Subject { variables, ..subject },
            matched,
            denied_by,
            verdict,
        }
    }

    /// Tries the rules in order, until one decides.
    #[inline]
    pub(crate) fn run<R: RequestView>(
        &self,
        subject: Subject<'_, R>,
        progress: &mut Progress,
    ) -> Ruling<'_> {
        let Progress { decoded, matched, candidates, variables } = progress;
        self.index.look_up(subject.host, subject.path, candidates);
        while let Some(own) = self.index.next(candidates) {
            let (rule, at) = (&self.rules[own as usize], self.first_rule + own);
            let holds = |when: &Condition| when.matches(&Subject { variables, ..subject }, decoded);
            if !(rule.is_settled || rule.when.as_deref().is_none_or(holds)) {
                continue;
            }
            if let Some(cause) = rule.extras.as_ref().and_then(|e| e.exclusion(&subject)) {
                return (Verdict::Denied { rule: &rule.name, cause }, Some(at));
            }
            if let Some(extras) = rule.extras.as_ref().filter(|it| !it.variables.is_empty())
                && variables.assign(&extras.variables, &subject, decoded).is_err()
            {
                return (Verdict::Respond(&self.too_large), Some(at));
            }
            matched.push(at);
            let verdict = match &rule.action {
                RuleAction::Continue => continue,
                RuleAction::Pool(pool) => Verdict::Pool(*pool),
                RuleAction::Split(split) => Verdict::Split(split),
                RuleAction::Redirect(redirect) => Verdict::Redirect(redirect),
                RuleAction::Respond(respond) => Verdict::Respond(respond),
                RuleAction::Close => Verdict::Close,
                RuleAction::Stop | RuleAction::Rematch => Verdict::Default,
            };
            return (verdict, None);
        }
        (Verdict::Default, None)
    }
}

impl Extras {
    pub(crate) fn exclusion<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
    ) -> Option<Exclusion<'_>> {
        if self.deny_regions.is_empty() && self.allow_sources.is_none() {
            return None;
        }
        let source = subject.request.source();
        if self.allow_sources.as_ref().is_some_and(|allowed| !allowed.contains(source)) {
            return Some(Exclusion::Source);
        }
        let mut regions = self.deny_regions.iter();
        regions.find(|(_, region)| region.contains(source)).map(|(name, _)| Exclusion::Region(name))
    }
}

impl<'p, 'd, R: RequestView> Decision<'p, 'd, R> {
    /// What finally becomes of the request.
    pub fn verdict(&self) -> Verdict<'p> {
        self.verdict
    }

    /// The rules that matched, in order. A rule that denies by address appears only in the verdict.
    pub fn rules(&self) -> impl Iterator<Item = &'p str> {
        let policy = self.policy;
        self.matched.iter().map(move |at| &*policy.rule(*at).name)
    }

    /// The position and name of every rule whose condition matched, in order, including one that denies by address.
    pub fn matches(&self) -> impl Iterator<Item = (usize, &'p str)> {
        let policy = self.policy;
        let positions = self.matched.iter().copied().chain(self.denied_by);
        positions.map(move |at| (at as usize, &*policy.rule(at).name))
    }

    /// The pool that serves the request, if the verdict is a pool or a split. `random` is drawn
    /// evenly from all numbers; a stable split does without it.
    pub fn pool(&self, random: u64) -> Option<PoolIndex> {
        match self.verdict {
            Verdict::Pool(pool) => Some(pool),
            Verdict::Split(split) => split.pool(&self.subject, random),
            _ => None,
        }
    }

    /// Writes the `Location` of a redirect into an emptied buffer and tells the status.
    pub fn location(&self, buffer: &mut Vec<u8>) -> Option<u16> {
        let Verdict::Redirect(redirect) = self.verdict else { return None };
        buffer.clear();
        redirect.write(&self.subject, buffer);
        Some(redirect.status)
    }

    /// What the request must pass, in order.
    pub fn gates(&self) -> impl Iterator<Item = Gate<'p>> + use<'p, '_, R> {
        let policy = self.policy;
        let rules = self.matched.iter().map(move |at| policy.rule(*at));
        rules.filter_map(|rule| {
            let Extras { require_jwt, limits, .. } = rule.extras.as_deref()?;
            Some(Gate { rule: &rule.name, require_jwt: require_jwt.as_ref(), limits })
        })
    }

    /// The same for a request whose token says that.
    pub fn with_claims<'c>(&self, claims: Option<&'c Claims>) -> Decision<'p, 'c, R>
    where
        'd: 'c,
    {
        let subject = Subject { claims, ..self.subject };
        Decision { subject, ..*self }
    }

    /// The key under which a limit counts this request. `buffer` is used on the way.
    pub fn limit_key(&self, limit: &Limit, hasher: &KeyHasher, buffer: &mut Vec<u8>) -> u128 {
        buffer.clear();
        key::push(limit.counter.as_bytes(), buffer);
        buffer.extend(limit.position.to_be_bytes());
        // What was used up of a limit that has been changed since says nothing about the new one.
        buffer.extend(limit.rate.emission_ns.to_be_bytes());
        buffer.extend(limit.rate.tolerance_ns.to_be_bytes());
        let subject = self.subject.requested();
        let script = (limit.is_for_script && self.policy.site.is_some())
            .then(|| spec::script_paths(subject.path).next())
            .flatten();
        let subject = Subject { path: script.unwrap_or(subject.path), ..subject };
        key::write(&subject, &limit.parts, limit.last_rule, buffer);
        hasher.hash(buffer)
    }

    /// Whether `limit` counts this request together with those of all other clients that lack its key.
    pub fn lacks_key(&self, limit: &Limit) -> bool {
        key::is_anonymous(&self.subject, &limit.parts)
    }

    /// The `sub` claim of the validated token.
    pub fn token_subject(&self) -> Option<&str> {
        self.subject.claims?.subject()
    }

    /// The claims of the token, once it was verified.
    pub fn claims(&self) -> Option<&Claims> {
        self.subject.claims
    }

    /// The changes to the header that the member gets, in order.
    pub fn request_edits(&self) -> impl Iterator<Item = &'p HeaderEdit> {
        self.extras().flat_map(|extras| &extras.request_edits)
    }

    /// The changes to the header that the client gets, in order.
    pub fn response_edits(&self) -> impl Iterator<Item = &'p HeaderEdit> {
        self.extras().flat_map(|extras| &extras.response_edits)
    }

    /// Writes the value that an edit gives its field into an emptied buffer; false if it removes
    /// the field.
    pub fn edit_value(&self, edit: &HeaderEdit, buffer: &mut Vec<u8>) -> bool {
        buffer.clear();
        edit.write_value(&self.subject, buffer)
    }

    /// Expands a template into an emptied buffer, without escaping.
    pub fn expand(&self, template: &Template, buffer: &mut Vec<u8>) {
        buffer.clear();
        template.write(&self.subject, Place::Text, buffer);
    }

    /// The settings of the virtual server that rules replace. For each, the last rule wins.
    pub fn overrides(&self) -> Overrides {
        self.extras().fold(Overrides::default(), |old, Extras { overrides: new, .. }| Overrides {
            body_max_bytes: new.body_max_bytes.or(old.body_max_bytes),
            access_log: new.access_log.or(old.access_log),
            keep_alive: new.keep_alive.or(old.keep_alive),
        })
    }

    /// The public prefix and the member's prefix that replaces it, without trailing slashes. Both are empty unless the
    /// path was changed by prefix rewrites alone.
    pub fn replaced_prefix(&self) -> (Vec<u8>, Vec<u8>) {
        let paths = self.extras().filter_map(|extras| extras.rewrite.as_ref()?.path.as_ref());
        let replaced = write::replaced_prefix(paths, self.subject.path);
        replaced.filter(|_| self.subject.rewritten.is_none()).unwrap_or_default()
    }

    /// The final value of a variable. It is empty if no rule set it.
    pub fn variable(&self, name: &str) -> &[u8] {
        self.subject.variables.get(name.as_bytes(), u32::MAX).text
    }

    /// Whether a rule changes what the member is asked for.
    pub fn rewrites(&self) -> bool {
        self.subject.rewritten.is_some() || self.extras().any(|extras| extras.rewrite.is_some())
    }

    /// Writes the host that the member gets into an emptied buffer, if a rule changes it; the last
    /// that does counts.
    pub fn rewritten_host(&self, buffer: &mut Vec<u8>) -> bool {
        let hosts = self.extras().filter_map(|extras| extras.rewrite.as_ref()?.host.as_ref());
        let Some(host) = hosts.last() else { return false };
        buffer.clear();
        host.write(&self.subject, Place::Host, buffer);
        // The value in front of a port may be empty, or have a port of its own.
        if buffer.contains(&b':') && !crate::authority::is_host(buffer) {
            buffer.clear();
        }
        true
    }

    /// Writes the path and query that the member is asked for into an emptied buffer, if a rule
    /// changes them. Paths are rewritten one after the other; of the query the last change counts.
    pub fn rewritten_target(&self, buffer: &mut Vec<u8>) -> bool {
        let rewrites = || self.extras().filter_map(|extras| extras.rewrite.as_ref());
        let query = rewrites().map(|r| &r.query).filter(|q| !matches!(q, NewQuery::Keep)).last();
        let mut paths = rewrites().filter_map(|r| r.path.as_ref());
        let first = paths.next();
        if first.is_none() && query.is_none() && self.subject.rewritten.is_none() {
            return false;
        }
        buffer.clear();
        let written = self.subject.written();
        match first {
            Some(path) => path.write(&self.subject, &normalize::written_path(written), buffer),
            None if self.policy.looks_at_paths() => {
                write_path(&normalize::written_path(written), buffer);
            }
            None => write_path(written, buffer),
        }
        for path in paths {
            let old = std::mem::take(buffer);
            path.write(&self.subject, &normalize::written_path(&old), buffer);
        }
        query.unwrap_or(&NewQuery::Keep).write(&self.subject, buffer);
        true
    }

    /// The pool that gets a copy of the request, if it is among those that are copied.
    pub fn mirror(&self, random: u64) -> Option<PoolIndex> {
        let (pool, percent) = self.extras().filter_map(|extras| extras.mirror).last()?;
        (percent_of(random) < percent).then_some(pool)
    }

    /// How the client finds back to its member, if a rule says so.
    pub fn persistence(&self) -> Option<&'p Persistence> {
        self.extras().filter_map(|extras| extras.persistence.as_ref()).last()
    }

    /// How soon the request gets room where it has to wait, if a rule says so.
    pub fn queue_priority(&self) -> Option<i8> {
        self.extras().filter_map(|extras| extras.queue_priority).last()
    }

    /// Whether this is a request to a site, and a rule of the virtual server has selected the pool.
    pub fn is_routed_by_server(&self) -> bool {
        let of_server = self.matched.iter().filter(|at| **at < self.policy.first_rule);
        self.policy.first_rule > 0
            && of_server
                .map(|at| &self.policy.rule(*at).action)
                .any(|it| matches!(it, RuleAction::Pool(_) | RuleAction::Split(_)))
    }

    /// The FastCGI settings that replace the pool's, if a route has some.
    pub fn fastcgi(&self) -> Option<&'p Arc<FastCgiSettings>> {
        self.policy.site.as_ref()?;
        self.extras().filter_map(|extras| extras.fastcgi.as_ref()).last()
    }

    /// The timeouts that rules give.
    pub fn timeouts(&self) -> RequestTimeouts {
        self.extras().fold(RequestTimeouts::default(), |sofar, extras| {
            let new = extras.timeouts;
            RequestTimeouts {
                body_idle_timeout_ms: new.body_idle_timeout_ms.or(sofar.body_idle_timeout_ms),
                response_idle_timeout_ms: new
                    .response_idle_timeout_ms
                    .or(sofar.response_idle_timeout_ms),
                response_timeout_ms: new.response_timeout_ms.or(sofar.response_timeout_ms),
                tunnel_idle_timeout_ms: new.tunnel_idle_timeout_ms.or(sofar.tunnel_idle_timeout_ms),
            }
        })
    }

    fn extras(&self) -> impl Iterator<Item = &'p Extras> {
        let policy = self.policy;
        let rules = self.matched.iter().map(move |at| policy.rule(*at));
        rules.filter_map(|rule| rule.extras.as_deref())
    }
}

#[cfg(test)]
mod tests;
