//! The activity feed, newest first: the change history, the audit log, and the events that nodes reported.

pub(crate) mod digest;

use ballast_model::history::{AuditEntry, HistoryEntry, Refusal};
use ballast_model::measurements::Mark;
use ballast_model::{AdminState, Diagnostic, Kind, ResourceRef};

use crate::i18n::{self, say, tr};
use crate::kind;
use crate::measured::marks::{self, TimelineEvent, timeline_events};
use digest::Digest;

/// The history's action name for a change to the administrative state of members.
const SET_MEMBER: &str = "set_member_state";
/// The same for the start or end of an incident action.
const SET_ACTION: &str = ballast_model::history::SET_ACTION;
/// The URL segment for the current configuration.
const NOW: &str = "now";

/// One line of the feed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Line {
    /// Unique within the feed.
    pub(crate) key: String,
    /// Its index in the history, or 0 for an event that nodes reported.
    pub(crate) index: u64,
    pub(crate) at_ms: u64,
    /// Who made the change, or which nodes reported the event.
    pub(crate) actor: String,
    /// The actor's source address.
    pub(crate) source: String,
    /// The actor's comment.
    pub(crate) note: String,
    /// The reason for an event that nodes reported. `note` has its text.
    pub(crate) cause: Option<Diagnostic>,
    /// The affected resources. A long list is truncated.
    pub(crate) resources: Vec<ResourceRef>,
    pub(crate) resource_count: usize,
    pub(crate) what: What,
    /// The searchable text, in lowercase.
    text: String,
}

/// The kind of a line, with its details.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum What {
    /// A change. `can_roll_back` is whether the configuration can be rolled back to before it.
    Done { action: String, subject: String, can_roll_back: bool },
    /// A sign-in or download that happened `count` times.
    Accessed { action: String, subject: String, count: u64 },
    /// A request that was denied `count` times.
    Refused { request: String, code: String, count: u64 },
    /// An event that nodes reported.
    Seen { what: marks::What, text: String },
}

/// The lines that have been loaded so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Feed {
    pub(crate) lines: Vec<Line>,
    /// The cursor for the next page of older lines, if there is one.
    pub(crate) next_cursor: Option<String>,
}

/// The subject of a change page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeSelector {
    Change(u64),
    /// The diff between the configurations after two changes. Without a second index, the current one is used.
    Between(u64, Option<u64>),
}

/// Whether an actor is a node of the cluster, rather than a user or a token.
pub(crate) fn is_node(actor: &str) -> bool {
    actor.starts_with("node/")
}

impl Line {
    /// The line for a change.
    pub(crate) fn of_change(entry: &HistoryEntry) -> Self {
        let can_roll_back = entry.is_restorable && is_declaration(entry);
        Self {
            key: entry.index.to_string(),
            index: entry.index,
            at_ms: entry.at_ms,
            actor: entry.origin.actor.clone(),
            source: entry.origin.source.clone(),
            note: entry.note.clone().unwrap_or_default(),
            cause: None,
            resources: entry.changed.clone(),
            resource_count: entry.changed_count,
            what: What::Done {
                action: entry.action.clone(),
                subject: entry.subject.clone(),
                can_roll_back,
            },
            text: String::new(),
        }
        .with_words()
    }

    /// The line for an audit log entry. `position` distinguishes entries with the same index.
    fn of_audit_log(entry: AuditEntry, position: usize) -> Self {
        let (action, subject) = (entry.action, entry.subject);
        let what = match entry.refusal {
            Some(Refusal { request, code, count, .. }) => What::Refused { request, code, count },
            None => match entry.access {
                Some(access) => What::Accessed { action, subject, count: access.count },
                None => What::Done { action, subject, can_roll_back: false },
            },
        };
        Self {
            key: format!("{}/{position}", entry.index),
            index: entry.index,
            at_ms: entry.at_ms,
            actor: entry.origin.actor,
            source: entry.origin.source,
            note: entry.note.unwrap_or_default(),
            cause: None,
            resources: entry.changed.into_iter().map(|changed| changed.resource).collect(),
            resource_count: entry.changed_count,
            what,
            text: String::new(),
        }
        .with_words()
    }

    /// The line for an event that nodes reported. `None` for a change, because the history has more detail.
    fn of_seen(seen: TimelineEvent) -> Option<Self> {
        let TimelineEvent { at_ms, what, text, cause, nodes, resource, .. } = seen;
        let line = Self {
            key: format!("{at_ms} {text}"),
            index: 0,
            at_ms,
            actor: nodes.join(", "),
            source: String::new(),
            note: cause.as_ref().map(i18n::sentence).unwrap_or_default(),
            cause,
            resources: vec![resource?],
            resource_count: 1,
            what: What::Seen { what, text },
            text: String::new(),
        };
        Some(line.with_words())
    }

    /// The comment of a change that a node made on its own. The stored one is always in English.
    fn automatic_note(&self) -> Option<&'static str> {
        let What::Done { action, .. } = &self.what else { return None };
        let is_of_regions = self.resources.first().is_some_and(|it| it.kind == Kind::Region);
        match action.as_str() {
            _ if !is_node(&self.actor) || self.note.is_empty() => None,
            "create_join_token" => Some(tr!("Rejoining after the cluster continued alone")),
            "create_replacement_token" => Some(tr!("Rejoining after store corruption")),
            "undo" if self.note.ends_with("did not pass its check") => {
                Some(tr!("Did not pass its check"))
            }
            "undo" => Some(tr!("Not confirmed in time")),
            "edit" if is_of_regions && self.note.starts_with("refreshed") => {
                Some(tr!("Networks refreshed from their sources"))
            }
            "edit" if is_of_regions => Some(tr!("Temporary networks expired")),
            _ => None,
        }
    }

    fn with_words(mut self) -> Self {
        if let Some(note) = self.automatic_note() {
            note.clone_into(&mut self.note);
        }
        let mut text = format!("{}\n{}\n{}\n{}", self.title(), self.actor, self.source, self.note);
        if self.index > 0 {
            text.push_str(&format!("\n{}", self.index));
        }
        for resource in &self.resources {
            text.push_str(&format!("\n{resource}"));
        }
        self.text = text.to_lowercase();
        self
    }

    /// Whether the line contains every word of `search`, which is in lowercase.
    pub(crate) fn holds(&self, search: &str) -> bool {
        search.split_whitespace().all(|word| self.text.contains(word))
    }

    /// Like [`Self::holds`], but also searches the details of the change.
    pub(crate) fn holds_with(&self, search: &str, digest: Option<&Digest>) -> bool {
        let in_digest = |word: &str| digest.is_some_and(|digest| digest.text.contains(word));
        search.split_whitespace().all(|word| self.holds(word) || in_digest(word))
    }

    /// Whether it is an edit of resources, whose details can be summarized.
    pub(crate) fn is_edit(&self) -> bool {
        matches!(&self.what, What::Done { action, .. } if matches!(action.as_str(), "edit" | "edit_until_confirmed" | "undo"))
    }

    /// A short description. The affected resources are displayed separately.
    pub(crate) fn title(&self) -> String {
        match &self.what {
            What::Done { action, subject, .. } => describe_action(action, subject),
            What::Accessed { action, subject, count: 1 } => describe_action(action, subject),
            What::Accessed { action, subject, count } => {
                let deed = describe_action(action, subject);
                say!("{deed} ({count} times)", deed, count)
            }
            What::Refused { code, count: 1, .. } => refusal(code),
            What::Refused { code, count, .. } => {
                let refusal = refusal(code);
                say!("{refusal} ({count} times)", refusal, count)
            }
            What::Seen { text, .. } => text.clone(),
        }
    }
}

impl Feed {
    /// A page of changes.
    pub(crate) fn of_changes(entries: &[HistoryEntry], next_cursor: Option<String>) -> Self {
        Self { lines: entries.iter().map(Line::of_change).collect(), next_cursor }
    }

    /// A page of the audit log.
    pub(crate) fn of_audit_log(entries: Vec<AuditEntry>, next_cursor: Option<String>) -> Self {
        let (mut lines, mut last, mut position) = (Vec::with_capacity(entries.len()), 0, 0);
        for entry in entries {
            position = if entry.index == last { position + 1 } else { 0 };
            last = entry.index;
            lines.push(Line::of_audit_log(entry, position));
        }
        Self { lines, next_cursor }
    }

    /// Merges in a freshly loaded first page. Older lines are kept unless that would leave a gap.
    pub(crate) fn renew(&mut self, newest: Self) {
        let oldest = newest.lines.last().map_or(0, |line| line.index);
        let is_joined = self.lines.iter().any(|line| line.index >= oldest);
        let older = self.lines.iter().position(|line| line.index < oldest);
        let Some(older) = older.filter(|_| is_joined && newest.next_cursor.is_some()) else {
            *self = newest;
            return;
        };
        drop(self.lines.splice(..older, newest.lines));
    }

    /// Appends the next page of older lines.
    pub(crate) fn extend(&mut self, older: Self) {
        self.lines.extend(older.lines);
        self.next_cursor = older.next_cursor;
    }
}

impl ChangeSelector {
    /// Parses the last segment of a URL path: `141`, `120..141` or `120..now`.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let Some((from, to)) = text.split_once("..") else {
            return text.parse().ok().map(Self::Change);
        };
        let to = if to == NOW { None } else { Some(to.parse().ok()?) };
        Some(Self::Between(from.parse().ok()?, to))
    }

    /// The URL path of its page.
    pub(crate) fn path(self) -> String {
        match self {
            Self::Change(index) => format!("/changes/{index}"),
            Self::Between(from, None) => format!("/changes/{from}..{NOW}"),
            // Put the older change first, whichever was selected first.
            Self::Between(from, Some(to)) => {
                format!("/changes/{}..{}", from.min(to), from.max(to))
            }
        }
    }
}

/// The URL of a resource's change history.
pub(crate) fn history_path(kind: Kind, name: &str) -> String {
    format!("/changes?resource={}/{name}", kind.plural())
}

/// The display name of an actor: a user, a token or a node.
pub(crate) fn who(actor: &str) -> String {
    match actor.split_once('/') {
        Some(("token", name)) => kind::title(Kind::Token, name),
        Some(("node", name)) => kind::title(Kind::Node, name),
        _ if actor.is_empty() => tr!("unknown").to_owned(),
        _ => actor.to_owned(),
    }
}

/// The events that nodes reported, excluding changes, newest first. Matching reports are merged into one line.
pub(crate) fn seen(marks: &[Mark]) -> Vec<Line> {
    timeline_events(marks).into_iter().filter_map(Line::of_seen).collect()
}

/// Merges changes and events into one list, newest first.
pub(crate) fn together(changes: Vec<Line>, seen: Vec<Line>) -> Vec<Line> {
    let mut all = Vec::with_capacity(changes.len() + seen.len());
    let mut seen = seen.into_iter().peekable();
    for change in changes {
        while let Some(later) = seen.next_if(|it| it.at_ms > change.at_ms) {
            all.push(later);
        }
        all.push(change);
    }
    all.extend(seen);
    all
}

/// The changes after `index` that would be lost by rolling `resources` back to it. A change with a truncated resource
/// list is included, because it may have touched them.
pub(crate) fn later<'a>(
    entries: &'a [HistoryEntry],
    index: u64,
    resources: &[ResourceRef],
) -> Vec<&'a HistoryEntry> {
    let touches = |entry: &&HistoryEntry| {
        entry.index > index
            && is_declaration(entry)
            && (entry.changed.len() < entry.changed_count
                || entry.changed.iter().any(|changed| resources.contains(changed)))
    };
    entries.iter().filter(touches).collect()
}

/// Whether the entry changed the declarative configuration. Nothing else can be rolled back.
fn is_declaration(entry: &HistoryEntry) -> bool {
    !matches!(
        entry.action.as_str(),
        SET_ACTION
            | SET_MEMBER
            | "ask_for_certificate"
            | "go_on_alone"
            | "renew_certificate"
            | "seal_anew"
    ) && entry.changed.iter().any(|changed| changed.kind.is_declarable())
}

/// Describes an action, given its name in the history.
fn describe_action(action: &str, subject: &str) -> String {
    let text = match action {
        "ask_for_certificate" => {
            return say!("Requested renewal of certificate {subject}", subject);
        }
        "change_keys" => tr!("Rotated the cluster keys"),
        "confirm" => return say!("Confirmed change {subject}", subject),
        "create_join_token" => tr!("Created a join token"),
        "create_replacement_token" => {
            return say!("Created a token to replace {subject}", subject);
        }
        "create_mesh_token" => {
            return say!("Created enrollment token {subject}", subject);
        }
        "delete_mesh_token" => {
            return say!("Deleted enrollment token {subject}", subject);
        }
        "drain_workload" => return say!("Drained workload {subject}", subject),
        "enable_workload" => return say!("Enabled workload {subject}", subject),
        "readmit_workload" => {
            return say!("Readmitted workload {subject} after a restore", subject);
        }
        "revoke_workload" => return say!("Revoked workload {subject}", subject),
        "purge_cache" => return say!("Purged the cache: {subject}", subject),
        "ban" => return say!("Banned a client: {subject}", subject),
        "unban" => return say!("Lifted a ban: {subject}", subject),
        "write_shared" => {
            return say!("Wrote to a shared table: {subject}", subject);
        }
        "download_backup" => tr!("Downloaded a backup"),
        "download_support_bundle" => tr!("Downloaded a support bundle"),
        "edit" => tr!("Changed" @ "verb"),
        "edit_until_confirmed" => tr!("Changed, with confirmation required"),
        "end_session" => tr!("Ended a session"),
        "end_sessions" => {
            return say!("Ended all sessions of {subject}", subject);
        }
        "fail_over" => {
            let moves = if i18n::is_english() { subject.to_owned() } else { moves(subject) };
            return say!("Failed over {moves}", moves);
        }
        "go_on_alone" => tr!("Continued alone"),
        "join" => tr!("Joined the cluster"),
        "make_cluster" => return say!("Created cluster {subject}", subject),
        "move_node" => return say!("Moved to {subject}", subject),
        "remove_node" => tr!("Removed from the cluster"),
        "renew_certificate" => tr!("Renewed"),
        "require_second_factor" if matches!(subject, "" | "off") => {
            tr!("Made 2FA optional")
        }
        "require_second_factor" => {
            return say!("Required 2FA for role {subject} and above", subject);
        }
        "seal_anew" => tr!("Re-encrypted with the new key"),
        SET_ACTION => return say!("Incident action: {subject}", subject),
        SET_MEMBER => return operation(subject),
        "set_node_role" => return say!("Changed role to {subject}", subject),
        "set_up" => tr!("Created the first administrator"),
        "sign_in" => tr!("Signed in"),
        "undo" => return say!("Undid change {subject}", subject),
        // Newer nodes may record actions that this console does not know.
        _ => return format!("{} {subject}", action.replace('_', " ")).trim().to_owned(),
    };
    text.to_owned()
}

/// Describes a change to a member's state. `subject` is `POOL/MEMBER STATE`, optionally followed by ` and N more`.
fn operation(subject: &str) -> String {
    let mut words = subject.splitn(3, ' ');
    let (member, state) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let states = [
        AdminState::Disabled,
        AdminState::Draining,
        AdminState::Enabled,
        AdminState::ForcedOffline,
    ];
    let state = match states.into_iter().find(|known| known.as_str() == state) {
        Some(AdminState::Disabled) => tr!("Disabled"),
        Some(AdminState::Draining) => tr!("Draining"),
        Some(AdminState::Enabled) => tr!("Enabled"),
        Some(AdminState::ForcedOffline) => tr!("Forced offline"),
        None => state,
    };
    let state = state.to_lowercase();
    let more = words.next().and_then(|rest| rest.split(' ').find_map(|it| it.parse::<u64>().ok()));
    match more {
        None => say!("{member}: {state}", member, state),
        Some(more) => {
            say!("{member} and {more} more: {state}", member, more, state)
        }
    }
}

/// Translates a list of moved traffic groups. Each is `GROUP [from NODE] to NODE`, the last maybe with ` and N more`.
fn moves(subject: &str) -> String {
    let one = |text: &str| {
        let words: Vec<_> = text.split(' ').collect();
        match words[..] {
            [group, _, to] => say!("{group} to {to}", group, to),
            [group, _, from, _, to] => say!("{group} from {from} to {to}", group, from, to),
            [group, _, to, _, more, _] => say!("{group} to {to} and {more} more", group, to, more),
            [group, _, from, _, to, _, more, _] => {
                say!("{group} from {from} to {to} and {more} more", group, from, to, more)
            }
            _ => text.to_owned(),
        }
    };
    subject.split(", ").map(one).collect::<Vec<_>>().join(tr!(", "))
}

/// Describes why a request was denied, given the problem code.
fn refusal(code: &str) -> String {
    let text = match code {
        "code_invalid" => tr!("Denied: invalid code"),
        "credentials_invalid" | "password_wrong" => {
            tr!("Denied: invalid username or password")
        }
        "forbidden" => tr!("Denied: insufficient role"),
        "outside_scope" => {
            tr!("Denied: outside the account's scope")
        }
        "second_factor_required" => tr!("Denied: 2FA not set up"),
        "too_many_attempts" => tr!("Denied: too many attempts"),
        _ => {
            let why = i18n::code_title(code).unwrap_or(code);
            return say!("Denied: {why}", why);
        }
    };
    text.to_owned()
}

#[cfg(test)]
mod tests;
