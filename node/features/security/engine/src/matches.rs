//! A virtual server's recent WAF events, and its matches grouped by rule, parameter and path.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use ballast_model::security::{WafEvent, WafMatch, WafOutcome};
use ballast_model::spec::security::is_host;
use ballast_model::{Cidr, WafExclusion};
use ballast_waf::Match;
use serde::{Deserialize, Serialize};

const EVENT_MAX_COUNT: usize = 5_000;
const GROUP_MAX_COUNT: usize = 1_000;
const GROUP_MAX_AGE_MS: u64 = 7 * 86_400_000;
const EVENT_MATCH_MAX_COUNT: usize = 16;
pub(crate) const GROUP_RULE_MAX_COUNT: usize = 8;
const CLIENT_MAX_COUNT: usize = 100;
/// Up to this many virtual servers get the full limits. More of them share the same total.
const FULL_SHARE_COUNT: usize = 4;

/// Requests, and their distinct clients.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) request_count: u64,
    /// Hashes of their networks.
    pub(crate) clients: BTreeSet<u32>,
}

impl Tally {
    fn add(&mut self, other: &Self) {
        self.request_count += other.request_count;
        for client in &other.clients {
            if self.clients.len() < CLIENT_MAX_COUNT {
                self.clients.insert(*client);
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) host: Option<String>,
    pub(crate) target: Option<String>,
    pub(crate) path: String,
}

impl Place {
    pub(crate) fn exclusion(&self, rule_ids: Vec<u32>) -> WafExclusion {
        let mut exclusion = WafExclusion::default();
        (exclusion.rule_ids, exclusion.path) = (rule_ids, Some(self.path.clone()));
        (exclusion.host, exclusion.target) = (self.host.clone(), self.target.clone());
        exclusion
    }
}

/// The matches for one parameter at one path, as nodes exchange them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MatchGroup {
    pub(crate) place: Place,
    pub(crate) tally: Tally,
    pub(crate) success_count: u64,
    pub(crate) last_at_ms: u64,
    pub(crate) rules: BTreeMap<u32, (WafMatch, Tally)>,
}

impl MatchGroup {
    pub(crate) fn add(&mut self, other: Self) {
        self.tally.add(&other.tally);
        self.success_count += other.success_count;
        self.last_at_ms = self.last_at_ms.max(other.last_at_ms);
        for (id, (example, mut tally)) in other.rules {
            self.rules.get(&id).inspect(|known| tally.add(&known.1));
            self.rules.insert(id, (example, tally));
        }
        while self.rules.len() > 2 * GROUP_RULE_MAX_COUNT {
            let rarest = self.rules.iter().min_by_key(|it| it.1.1.request_count).map(|it| *it.0);
            self.rules.retain(|id, _| Some(*id) != rarest);
        }
    }

    /// Groups with more clients rank higher, so that one scanner cannot displace them.
    pub(crate) fn rank(&self) -> (usize, u64) {
        (self.tally.clients.len(), self.last_at_ms)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Matches {
    /// Newest first. Blocked requests have their own list, so that other events do not displace their IDs.
    pub(crate) events: [VecDeque<WafEvent>; 2],
    pub(crate) groups: HashMap<Place, MatchGroup>,
    /// The number of virtual servers that have events.
    share_count: usize,
}

impl Matches {
    pub(crate) fn add_groups(&mut self, groups: Vec<MatchGroup>) {
        for group in groups {
            match self.groups.get_mut(&group.place) {
                Some(known) => known.add(group),
                None => drop(self.groups.insert(group.place.clone(), group)),
            }
        }
        self.enforce_limits();
    }

    pub(crate) fn add_event(&mut self, mut event: WafEvent) {
        event.matches.truncate(EVENT_MATCH_MAX_COUNT);
        event.matches.shrink_to_fit();
        self.events[usize::from(event.outcome != WafOutcome::Blocked)].push_front(event);
        self.enforce_limits();
    }

    pub(crate) fn expire(&mut self, share_count: usize, now_ms: u64) {
        self.share_count = share_count;
        self.groups.retain(|_, group| group.last_at_ms + GROUP_MAX_AGE_MS > now_ms);
        self.enforce_limits();
    }

    fn enforce_limits(&mut self) {
        let divisor = self.share_count.div_ceil(FULL_SHARE_COUNT).max(1);
        self.events[0].truncate(EVENT_MAX_COUNT.div_ceil(divisor));
        self.events[1].truncate((EVENT_MAX_COUNT / 5).div_ceil(divisor));
        let max_count = GROUP_MAX_COUNT.div_ceil(divisor);
        if self.groups.len() > max_count {
            let mut all: Vec<_> = self.groups.drain().collect();
            all.sort_unstable_by_key(|(_, group)| group.rank());
            self.groups.extend(all.into_iter().rev().take(max_count - max_count / 4));
        }
    }
}

/// Groups the matches of a request that was blocked, or would have been. `path` is normalized.
pub(crate) fn groups_of(event: &WafEvent, path: &str, client: Cidr) -> Vec<MatchGroup> {
    let client = BuildHasherDefault::<DefaultHasher>::new().hash_one(client) as u32;
    let (tally, mut groups) =
        (Tally { request_count: 1, clients: [client].into() }, BTreeMap::new());
    let segments: Vec<_> =
        path.split('/').map(|it| if is_identifier(it) { "*" } else { it }).collect();
    let host = Some(event.host.clone()).filter(|host| is_host(host));
    let can_exclude = |it: &&WafMatch| it.rule_id > 0 && !it.target.ends_with(Match::HIDDEN_NAME);
    for found in event.matches.iter().filter(can_exclude) {
        let place = Place {
            host: host.clone(),
            target: target_of(&found.target),
            path: segments.join("/"),
        };
        let group = groups.entry(place.clone()).or_insert_with(|| MatchGroup {
            place,
            tally: tally.clone(),
            success_count: (event.outcome != WafOutcome::Blocked
                && (100..400).contains(&event.status))
            .into(),
            last_at_ms: event.at_ms,
            rules: BTreeMap::new(),
        });
        group.rules.insert(found.rule_id, (found.clone(), tally.clone()));
    }
    groups.into_values().collect()
}

/// Whether a path segment is a number, a hash or a UUID, or has parameters such as `;jsessionid=`.
fn is_identifier(segment: &str) -> bool {
    let is_hash =
        segment.len() >= 16 && segment.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-');
    is_hash
        || segment.contains(';')
        || (!segment.is_empty() && segment.bytes().all(|it| it.is_ascii_digit()))
}

/// The target that excludes a matched variable, for any array index. Clients choose the name, so it must never be read
/// as a pattern.
fn target_of(matched: &str) -> Option<String> {
    let Some((variable, name)) = matched.split_once(':').filter(|it| it.0 != "XML") else {
        return Some(matched.to_owned()).filter(|it| !it.is_empty());
    };
    // HTTP/1.1 and HTTP/2 clients spell the same header differently.
    let name = if variable.contains("_HEADERS") { name.to_ascii_lowercase() } else { name.into() };
    let (mut pattern, mut is_plain) = (String::new(), true);
    for byte in name.bytes() {
        let is_index = byte.is_ascii_digit()
            && ["array_", "\\[", "\\d+"].iter().any(|it| pattern.ends_with(it));
        is_plain &= !is_index
            && (byte.is_ascii_alphanumeric() || b"_-.[]$".contains(&byte) || !byte.is_ascii());
        match byte {
            _ if is_index => pattern += if pattern.ends_with("\\d+") { "" } else { "\\d+" },
            b'.' | b'[' | b']' => pattern.extend(['\\', char::from(byte)]),
            _ if byte.is_ascii_alphanumeric() || byte == b'_' => pattern.push(char::from(byte)),
            _ => pattern += &format!("\\x{byte:02x}"),
        }
    }
    Some(if is_plain {
        format!("{variable}:{name}")
    } else {
        format!("{variable}:/\\A{pattern}\\z/")
    })
}
