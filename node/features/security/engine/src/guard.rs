//! What workers call for one virtual server: ban checks, offenses, WAF exclusions and events.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ballast_model::security::{WafEvent, WafOutcome};
use ballast_model::spec::policy::script_paths;
use ballast_model::spec::security::{WafExclusion, path_matches};
use ballast_model::spec::site::SiteSpec;
use ballast_model::{AutoBan, Cidr, VirtualServerSpec};
use ballast_policy::ClusterLimiter;
use ballast_policy::limiter::{Admission, Rate};
use ballast_policy::normalize;
use ballast_telemetry::FailureReason;
use ballast_waf::Exclusion;

use crate::activity::Counter;
use crate::bans::{Bans, CAUSES};
use crate::store::Server;
use crate::{lock, matches};

/// How long the browser challenge stays on after an overload.
const OVERLOAD_HOLD_MS: u64 = 60_000;
const PATH_MAX_BYTES: usize = 256;

/// A refused connection or request. Empty fields are unknown.
#[derive(Clone, Copy, Debug)]
pub struct Refusal<'a> {
    /// The client's address.
    pub client: IpAddr,
    /// The request target.
    pub target: &'a [u8],
    /// The JA4 fingerprint.
    pub fingerprint: &'a str,
    /// The time in ms since the Unix epoch.
    pub now_ms: u64,
}

/// In the order of [`CAUSES`].
#[derive(Clone, Copy)]
enum Offense {
    WafBlock,
    RateLimit,
    FailedLogin,
}

struct PlacedExclusion {
    host: Option<String>,
    path: Option<String>,
    exclusion: Arc<Exclusion>,
}

/// The security settings of a virtual server or site, with its state on this node.
#[derive(Default)]
pub struct Guard {
    /// For a site, the virtual server's guard. Its bans, exclusions and exemptions apply too.
    shared: Option<Arc<Self>>,
    server: Arc<Server>,
    auto_ban: Option<(Box<AutoBan>, ClusterLimiter, Arc<Bans>)>,
    exclusions: Vec<PlacedExclusion>,
    exempt: Vec<Cidr>,
    never_banned: Vec<Cidr>,
    proxy_regions: Vec<ballast_policy::CompiledRegion>,
    is_configured: bool,
}

impl Guard {
    pub(crate) fn new(
        server: Arc<Server>,
        spec: &VirtualServerSpec,
        limiter: Option<&ClusterLimiter>,
        bans: &Arc<Bans>,
    ) -> Self {
        let (security, filters) = (&spec.security, &spec.http.filters);
        let own = (&*security.waf_exclusions, security.auto_ban.clone());
        let mut guard = Self::with(server, own, limiter, bans);
        guard.is_configured |= filters.waf.is_some() || filters.challenge.is_some();
        Self {
            exempt: security.exempt_sources.clone(),
            never_banned: spec.never_banned().collect(),
            ..guard
        }
    }

    /// The guard of a site on the virtual server with the settings `host` and the guard `shared`.
    pub(crate) fn of_site(
        server: Arc<Server>,
        site: &SiteSpec,
        (host, shared): (&VirtualServerSpec, &Arc<Self>),
        limiter: Option<&ClusterLimiter>,
        bans: &Arc<Bans>,
    ) -> Self {
        let auto_ban = site.auto_ban.as_ref().or(host.security.auto_ban.as_ref()).cloned();
        let mut guard = Self::with(server, (&site.waf_exclusions, auto_ban), limiter, bans);
        guard.is_configured |= site.filters.waf.is_some()
            || site.filters.challenge.is_some()
            || site.protections.iter().any(|it| it.waf.is_some() || it.challenge.is_some());
        Self { shared: Some(Arc::clone(shared)), ..guard }
    }

    fn with(
        server: Arc<Server>,
        (exclusions, mut auto_ban): (&[WafExclusion], Option<Box<AutoBan>>),
        limiter: Option<&ClusterLimiter>,
        bans: &Arc<Bans>,
    ) -> Self {
        // The API has checked the targets. One that this version cannot read excludes nothing.
        let exclusions = exclusions.iter().filter_map(|it| {
            let exclusion = Arc::new(Exclusion::new(&it.rule_ids, it.target.as_deref()).ok()?);
            let path = it.path.as_deref().map(normalized_pattern);
            Some(PlacedExclusion { host: it.host.clone(), path, exclusion })
        });
        for paths in auto_ban.iter_mut().map(|it| &mut it.login_paths) {
            *paths = paths.iter().flat_map(|it| login_patterns(it)).collect();
        }
        Self {
            server,
            is_configured: auto_ban.is_some(),
            auto_ban: auto_ban
                .zip(limiter)
                .map(|(it, limiter)| (it, Arc::clone(limiter), Arc::clone(bans))),
            exclusions: exclusions.collect(),
            shared: None,
            exempt: Vec::new(),
            never_banned: Vec::new(),
            proxy_regions: Vec::new(),
        }
    }

    /// Adds the regions of trusted proxies, which are never banned.
    #[must_use]
    pub fn with_proxy_regions(self, proxy_regions: Vec<ballast_policy::CompiledRegion>) -> Self {
        Self { proxy_regions, ..self }
    }

    /// Whether `address` is in one of `http.trusted_proxy_regions`.
    pub fn is_in_proxy_region(&self, address: IpAddr) -> bool {
        self.outermost().proxy_regions.iter().any(|region| region.contains(address.to_canonical()))
    }

    /// The virtual server's guard.
    fn outermost(&self) -> &Self {
        self.shared.as_deref().unwrap_or(self)
    }

    /// Whether paths and fingerprints are worth collecting: defenses are configured, or clients were refused recently.
    #[inline]
    pub fn is_watching(&self) -> bool {
        self.is_configured
            || self.server.activity.get().is_some_and(|it| it.is_recent.load(Relaxed))
    }

    /// Whether clients are banned automatically, which requires addresses that cannot be spoofed.
    #[inline]
    pub fn bans_automatically(&self) -> bool {
        self.auto_ban.is_some()
    }

    /// The cause of the client's ban and the seconds that are left, if it is banned.
    #[inline]
    pub fn ban(&self, client: IpAddr, now_ms: impl FnOnce() -> u64) -> Option<(&'static str, u64)> {
        let has_bans = |guard: &Self| guard.server.bans.count.load(Relaxed) > 0;
        if !has_bans(self) && !self.shared.as_deref().is_some_and(has_bans) {
            return None;
        }
        let now_ms = now_ms();
        let guards = std::iter::once(self).chain(self.shared.as_deref());
        let terms = guards.filter_map(|it| it.server.bans.find(client.to_canonical(), now_ms));
        let term = terms.max_by_key(|term| term.until_ms).filter(|_| self.can_ban(client))?;
        Some((term.cause, (term.until_ms - now_ms).div_ceil(1_000)))
    }

    /// Whether the client is in `security.exempt_sources`.
    pub fn is_exempt(&self, client: IpAddr) -> bool {
        self.outermost().exempt.iter().any(|network| network.contains(client.to_canonical()))
    }

    /// Counts a failure if one of the defenses caused it, and bans a repeat offender. `status` is 0 for a connection.
    pub fn refused(&self, reason: FailureReason, status: u16, refusal: &Refusal<'_>) {
        use FailureReason as R;
        let Some(counter) = Counter::of(reason) else { return };
        self.record(counter, refusal);
        match (reason, status) {
            (R::RateLimited | R::SourceConnectionLimit | R::SourceRateLimit, _) => {
                self.offend(Offense::RateLimit, refusal);
            }
            (R::AuthRejected, 401) | (R::AuthThrottled, _) => {
                self.offend(Offense::FailedLogin, refusal);
            }
            _ => {}
        }
    }

    /// Counts a block that the request caused. A blocked response is not the client's fault.
    pub fn request_blocked(&self, refusal: &Refusal<'_>) {
        self.offend(Offense::WafBlock, refusal);
    }

    /// Counts a `POST` that a member has responded to, if it is a failed login.
    pub fn posted(&self, status: u16, request: &Refusal<'_>) {
        let Some((settings, ..)) = &self.auto_ban else { return };
        let is_login = |pattern: &String| {
            let path = login_form(request.path());
            // A front controller routes `/index.php/login` as `/login`.
            let routed = script_paths(path.as_bytes()).flat_map(|script| {
                let directory = script.iter().rposition(|it| *it == b'/').unwrap_or_default();
                let rest = &path.as_bytes()[script.len()..];
                [rest.to_vec(), [&script[..directory], rest].concat()]
            });
            routed.chain([path.clone().into_bytes()]).any(|it| path_matches(pattern, &it))
        };
        if settings.login_failure_statuses.contains(&status)
            && settings.login_paths.iter().any(is_login)
        {
            self.record(Counter::Authentication, request);
            self.offend(Offense::FailedLogin, request);
        }
    }

    /// Counts a request that the WAF inspects.
    pub fn inspected(&self) {
        self.server.activity().count(Counter::Inspected);
    }

    /// Records a request that matched WAF rules. Unless the WAF is a site's own, only the virtual server can exclude the
    /// matches, so it gets the proposals.
    pub fn matched(&self, mut event: WafEvent, request: &Refusal<'_>, is_of_site: bool) {
        if event.outcome == WafOutcome::Detected {
            self.record(Counter::WafDetected, request);
        }
        // No exclusion could name the other paths.
        let is_usable = |it: &String| {
            it.len() <= PATH_MAX_BYTES && it.starts_with('/') && !it.contains(['*', '#'])
        };
        let path = unambiguous_path(request.path())
            .filter(|it| event.outcome != WafOutcome::Passed && is_usable(it));
        let groups =
            path.map(|path| matches::groups_of(&event, &path, client_network(request.client)));
        event.path = request.short_path().into_owned();
        let owner = if is_of_site { self } else { self.outermost() };
        lock(&owner.server.activity().matches).add_groups(groups.unwrap_or_default());
        lock(&self.server.activity().matches).add_event(event);
    }

    /// The exclusions for a request. `host` has no port. Those of a site apply only if the WAF is the site's own.
    pub fn exclusions(
        &self,
        host: &[u8],
        path: &[u8],
        is_of_site: bool,
    ) -> impl Iterator<Item = &Arc<Exclusion>> {
        let of_site = if is_of_site && self.shared.is_some() { &self.exclusions[..] } else { &[] };
        let all = self.outermost().exclusions.iter().chain(of_site);
        let path = all.clone().next().and_then(|_| unambiguous_path(path));
        let applies = move |it: &&PlacedExclusion| {
            let has_path = |pattern: &String| {
                pattern == "/**"
                    || path.as_ref().is_some_and(|it| path_matches(pattern, it.as_bytes()))
            };
            it.host.as_ref().is_none_or(|it| it.as_bytes().eq_ignore_ascii_case(host))
                && it.path.as_ref().is_none_or(has_path)
        };
        all.filter(applies).map(|it| &it.exclusion)
    }

    /// Whether the virtual server is overloaded now, or was within the last minute.
    pub fn is_overloaded(&self, is_now: bool, now_ms: u64) -> bool {
        let until_ms = &self.server.activity().overloaded_until_ms;
        if is_now {
            until_ms.store(now_ms + OVERLOAD_HOLD_MS, Relaxed);
        }
        until_ms.load(Relaxed) > now_ms
    }

    fn can_ban(&self, client: IpAddr) -> bool {
        !self.is_in_proxy_region(client)
            && !self
                .outermost()
                .never_banned
                .iter()
                .any(|network| network.contains(client.to_canonical()))
    }

    fn record(&self, counter: Counter, refusal: &Refusal<'_>) {
        let (activity, source) =
            (self.server.activity(), network_text(client_network(refusal.client)));
        activity.count(counter);
        activity.rank([&source, &refusal.short_path(), refusal.fingerprint], refusal.now_ms);
    }

    fn offend(&self, offense: Offense, &Refusal { client, now_ms, .. }: &Refusal<'_>) {
        let Some((settings, limiter, bans)) = &self.auto_ban else { return };
        let limit = [settings.waf_blocks, settings.rate_limit_hits, settings.login_failures]
            [offense as usize];
        // A request that was in flight must not shorten a manual ban.
        let Some(limit) =
            limit.filter(|_| self.can_ban(client) && self.ban(client, || now_ms).is_none())
        else {
            return;
        };
        let (uid, cause, network) =
            (&self.server.uid, CAUSES[offense as usize], client_network(client));
        let key = format!("ban {uid} {cause} {network}");
        if limiter(key.as_bytes(), Rate::new(limit, settings.window_s, limit)) != Admission::Passed
        {
            bans.add(&self.server, network, cause, settings.duration_s, now_ms);
        }
    }
}

impl Refusal<'_> {
    fn path(&self) -> &[u8] {
        self.target.split(|it| *it == b'?').next().unwrap_or_default()
    }

    /// Without path parameters, which can be session IDs.
    fn short_path(&self) -> Cow<'_, str> {
        let path = self.path().split(|it| *it == b';').next().unwrap_or_default();
        String::from_utf8_lossy(&path[..path.len().min(PATH_MAX_BYTES)])
    }
}

/// An IPv4 address, or the /64 network of an IPv6 address: one subscriber can use all of it.
pub fn client_network(client: IpAddr) -> Cidr {
    Cidr::around(client, 64)
}

/// A single address is written without its prefix length.
pub(crate) fn network_text(network: Cidr) -> String {
    let is_single = network == Cidr::around(network.address(), 128);
    if is_single { network.address().to_string() } else { network.to_string() }
}

/// The normalized path, unless a member might resolve it to another one. Such paths get no exemptions.
pub fn unambiguous_path(path: &[u8]) -> Option<String> {
    // An escaped slash is common in names, and can only climb out together with dots.
    let lowercase = String::from_utf8_lossy(path).to_ascii_lowercase();
    let is_safe = !normalize::is_ambiguous(lowercase.replace("%2f", "/").as_bytes());
    is_safe.then(|| String::from_utf8_lossy(&normalize::whole_path(path)).into_owned())
}

fn normalized_pattern(pattern: &str) -> String {
    unambiguous_path(pattern.as_bytes()).unwrap_or_else(|| pattern.to_owned())
}

/// The patterns for one of `login_paths`. A script also runs for the paths below it, and an index for its directory.
fn login_patterns(path: &str) -> Vec<String> {
    let path = login_form(path.as_bytes());
    match path.rsplit_once('/').filter(|(_, name)| name.contains('.')) {
        Some((directory, name)) if name.starts_with("index.") => {
            vec![format!("{path}/**"), directory.to_owned()]
        }
        Some(_) => vec![format!("{path}/**")],
        None => vec![path],
    }
}

/// Many applications ignore the case and a trailing slash, which must not hide a failed login.
fn login_form(path: &[u8]) -> String {
    String::from_utf8_lossy(normalize::path(path, &mut Vec::new()))
        .trim_end_matches('/')
        .to_lowercase()
}

impl fmt::Debug for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Guard").field(&self.server.name).finish()
    }
}
