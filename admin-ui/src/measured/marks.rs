//! What may explain a chart, in words: the newest first, and once where several nodes saw it.

use ballast_model::measurements::{Mark, MarkBody};
use ballast_model::status::Health;
use ballast_model::{Kind, ResourceRef};

use crate::i18n::say;
use crate::index::reference;
use crate::kind;
use crate::past::About;

/// How far apart two nodes may see the same, in ms.
const SAME_WITHIN_MS: u64 = 60_000;
/// Most resources that are named of a change.
const NAMED_MAX_COUNT: usize = 3;

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Happening {
    pub(crate) at_ms: u64,
    pub(crate) what: What,
    pub(crate) text: String,
    /// Why, in the words of who did it or saw it.
    pub(crate) why: String,
    /// The nodes that saw it; empty for changes.
    pub(crate) nodes: Vec<String>,
    /// The resource that nodes saw it of; none for changes.
    pub(crate) resource: Option<ResourceRef>,
    /// The page that tells more.
    pub(crate) path: String,
}

/// What kind of thing it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum What {
    /// The configuration was changed.
    Changed,
    /// A member went down.
    Down,
    /// Addresses moved to another node.
    Moved,
    /// A member came back.
    Up,
}

impl What {
    /// All, in the order in which they are drawn.
    pub(crate) const ALL: [Self; 4] = [Self::Up, Self::Moved, Self::Changed, Self::Down];

    /// The class of its lines in charts.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Changed => "chart-mark changed",
            Self::Down => "chart-mark down",
            Self::Moved => "chart-mark moved",
            Self::Up => "chart-mark up",
        }
    }
}

/// What happened, the newest first.
pub(crate) fn happenings(marks: &[Mark]) -> Vec<Happening> {
    let mut found = Vec::<Happening>::new();
    for mark in marks {
        let next = happening(mark);
        let lately = found
            .iter_mut()
            .rev()
            .take_while(|it| next.at_ms.saturating_sub(it.at_ms) <= SAME_WITHIN_MS);
        // A node that says it twice has seen it twice.
        let mut same = lately.filter(|it| it.what == next.what && it.text == next.text);
        match same.find(|it| next.nodes.iter().any(|node| !it.nodes.contains(node))) {
            Some(known) => known.nodes.extend(next.nodes),
            None => found.push(next),
        }
    }
    found.reverse();
    found
}

fn happening(mark: &Mark) -> Happening {
    let (what, text, why, seen, path) = match &mark.body {
        MarkBody::Config { index, actor, note, changed } => {
            let names = changed.iter().take(NAMED_MAX_COUNT);
            let names: Vec<_> = names.map(|it| kind::title(it.kind, &it.name)).collect();
            let names = names.join(", ");
            let text = match changed.len().saturating_sub(NAMED_MAX_COUNT) {
                0 => say!("{actor} changed {names}", "{actor} 更改了 {names}"),
                more => say!(
                    "{actor} changed {names} and {more} more",
                    "{actor} 更改了 {names} 等另外 {more} 项"
                ),
            };
            let note = note.clone().unwrap_or_default();
            (What::Changed, text, note, None, About::Change(*index).path())
        }
        MarkBody::Ha { node, group, reason } => {
            let text = say!("{node} took over {group}", "{node} 接管了 {group} 的地址");
            let seen = (node, reference(Kind::TrafficGroup, group));
            (What::Moved, text, reason.clone(), Some(seen), kind::list_path(Kind::TrafficGroup))
        }
        MarkBody::Health { node, pool, member, health, reason } => {
            let (what, text) = match health {
                Health::Down => (
                    What::Down,
                    say!("{member} of {pool} went down", "{pool} 的 {member} 发生故障"),
                ),
                _ => (What::Up, say!("{member} of {pool} recovered", "{pool} 的 {member} 已恢复")),
            };
            let seen = (node, reference(Kind::Pool, pool));
            (what, text, reason.clone(), Some(seen), kind::path(Kind::Pool, pool))
        }
    };
    let (nodes, resource) = match seen {
        Some((node, resource)) => (vec![node.clone()], Some(resource)),
        None => (Vec::new(), None),
    };
    Happening { at_ms: mark.at_ms, what, text, why, nodes, resource, path }
}
