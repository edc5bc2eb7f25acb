//! Differences between two documents, field by field.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A changed field.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FieldDiff {
    /// JSON pointer (RFC 6901) to the field.
    pub pointer: String,
    /// Identifies the list elements along the pointer by name, or by address and port, outermost first, because a
    /// position alone does not identify a member. The last entry is `order` if a list was reordered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elements: Vec<String>,
    /// The old value. Absent if the field is added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// The new value. Absent if the field is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

impl FieldDiff {
    /// The lines of a script or rule file that were removed and added, each with its number. `None` for other fields.
    pub fn changed_lines(&self) -> Option<[Vec<(usize, &str)>; 2]> {
        let texts = [self.before.as_ref()?.as_str()?, self.after.as_ref()?.as_str()?];
        if self.pointer != "/spec/source" && !self.pointer.starts_with("/spec/files/") {
            return None;
        }
        let [mut old, mut new] = texts.map(|text| (1..).zip(text.lines()).collect::<Vec<_>>());
        // Without the equal lines at both ends, even a long script is usually short enough to compare.
        for _ in 0..2 {
            let count = old.iter().zip(&new).take_while(|(a, b)| a.1 == b.1).count();
            for lines in [&mut old, &mut new] {
                lines.drain(..count);
                lines.reverse();
            }
        }
        let [a, b] = [&old, &new].map(|it| it.iter().map(|line| line.1.into()).collect::<Vec<_>>());
        for (i, j) in common(&a, &b).into_iter().rev() {
            old.remove(i);
            new.remove(j);
        }
        (!old.is_empty() || !new.is_empty()).then_some([old, new])
    }
}

/// Most pairs of elements that are compared to find out which of a list stayed.
const PAIR_MAX_COUNT: usize = 1_000_000;

/// Every field in which `after` differs from `before`, deepest first found, in document order. Elements of lists that
/// have a name, or an address and port, are compared with those of the same: one that is put in front of others changes
/// none of them. One that comes stands where it is in `after`, one that goes where it was in `before`.
/// Elements that only change places make one difference of the list, with their names in the old and the new order.
pub fn diff(before: &Value, after: &Value) -> Vec<FieldDiff> {
    let mut found = Vec::new();
    walk(&mut Place::default(), Some(before), Some(after), &mut found);
    found
}

/// How far a comparison has come.
#[derive(Default)]
struct Place {
    pointer: String,
    elements: Vec<String>,
}

fn walk(
    place: &mut Place,
    before: Option<&Value>,
    after: Option<&Value>,
    found: &mut Vec<FieldDiff>,
) {
    match (before, after) {
        (Some(before), Some(after)) if before == after => {}
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            for key in before.keys().chain(after.keys().filter(|key| !before.contains_key(*key))) {
                deeper(place, key, before.get(key), after.get(key), found);
            }
        }
        (Some(Value::Array(before)), Some(Value::Array(after))) => {
            let reordered = reorder(place, before, after, found);
            let before = reordered.as_ref().unwrap_or(before);
            for (i, j) in align(before, after) {
                let (before, after) = (i.map(|i| &before[i]), j.map(|j| &after[j]));
                let position = j.or(i).unwrap_or_default();
                let count = place.elements.len();
                place.elements.extend(after.or(before).and_then(name_of));
                deeper(place, &position.to_string(), before, after, found);
                place.elements.truncate(count);
            }
        }
        (before, after) => found.push(FieldDiff {
            pointer: place.pointer.clone(),
            elements: place.elements.clone(),
            before: before.cloned(),
            after: after.cloned(),
        }),
    }
}

fn deeper(
    place: &mut Place,
    key: &str,
    before: Option<&Value>,
    after: Option<&Value>,
    found: &mut Vec<FieldDiff>,
) {
    let length = place.pointer.len();
    place.pointer.push('/');
    place.pointer.push_str(&key.replace('~', "~0").replace('/', "~1"));
    walk(place, before, after, found);
    place.pointer.truncate(length);
}

/// Where the elements that both lists have are in another order: notes that, and returns `before` with them in the new
/// order.
fn reorder(
    place: &Place,
    before: &[Value],
    after: &[Value],
    found: &mut Vec<FieldDiff>,
) -> Option<Vec<Value>> {
    let key = |element: &Value| match identity(element) {
        Some((name, port)) => format!("{name} {}", port.unwrap_or(&Value::Null)),
        None => element.to_string(),
    };
    let mut positions = BTreeMap::<String, VecDeque<usize>>::new();
    for (i, element) in before.iter().enumerate() {
        positions.entry(key(element)).or_default().push_back(i);
    }
    let new: Vec<usize> =
        after.iter().filter_map(|it| positions.get_mut(&key(it))?.pop_front()).collect();
    let mut old = new.clone();
    old.sort_unstable();
    let is_moved = |(old, new): (&usize, &usize)| old != new;
    let moved =
        old.iter().zip(&new).position(is_moved)?..=old.iter().zip(&new).rposition(is_moved)?;
    let names = |order: &[usize]| {
        let elements = order[moved.clone()].iter().map(|i| &before[*i]);
        Some(elements.map(|it| name_of(it).map_or_else(|| it.clone(), Value::from)).collect())
    };
    let elements = place.elements.iter().cloned().chain(["order".to_owned()]).collect();
    found.push(FieldDiff {
        pointer: place.pointer.clone(),
        elements,
        before: names(&old),
        after: names(&new),
    });
    let mut reordered = before.to_vec();
    for (old, new) in old.into_iter().zip(new) {
        reordered[old] = before[new].clone();
    }
    Some(reordered)
}

/// What an element of a list is known by, whatever else changes of it.
fn identity(element: &Value) -> Option<(&Value, Option<&Value>)> {
    let socket = || element.get("path").filter(|path| path.is_string());
    match (element.get("name"), element.get("address").or_else(socket)) {
        (Some(name), _) => Some((name, None)),
        (None, Some(address)) => Some((address, element.get("port"))),
        (None, None) => None,
    }
}

/// The same for people.
fn name_of(element: &Value) -> Option<String> {
    let (name, port) = identity(element)?;
    let name = name.as_str()?;
    Some(match port.and_then(Value::as_u64) {
        Some(port) if name.contains(':') => format!("[{name}]:{port}"),
        Some(port) => format!("{name}:{port}"),
        None => name.to_owned(),
    })
}

fn is_same(one: &Value, other: &Value) -> bool {
    match (identity(one), identity(other)) {
        (Some(one), Some(other)) => one == other,
        _ => one == other,
    }
}

/// Which elements belong together, in order: those that stayed by [`is_same`], and between them what has no identity, in
/// turn. None stands for what was not there, or is no more.
fn align(before: &[Value], after: &[Value]) -> Vec<(Option<usize>, Option<usize>)> {
    let shorter = before.len().min(after.len());
    let front = (0..shorter).take_while(|i| is_same(&before[*i], &after[*i])).count();
    let ends = (1..=shorter - front).map(|n| (&before[before.len() - n], &after[after.len() - n]));
    let back = ends.take_while(|(one, other)| is_same(one, other)).count();
    let end = (before.len() - back, after.len() - back);
    let stayed = common(&before[front..end.0], &after[front..end.1]);
    let stayed = stayed.into_iter().map(|(i, j)| (front + i, front + j));
    let behind = (0..back).map(|n| (end.0 + n, end.1 + n));
    let mut pairs = Vec::new();
    let mut next = (0, 0);
    for (i, j) in (0..front).map(|i| (i, i)).chain(stayed).chain(behind) {
        pair_up((before, next.0..i), (after, next.1..j), &mut pairs);
        pairs.push((Some(i), Some(j)));
        next = (i + 1, j + 1);
    }
    pair_up((before, next.0..before.len()), (after, next.1..after.len()), &mut pairs);
    pairs
}

/// Pairs what was replaced: elements without an identity may have changed, others have gone or come.
fn pair_up(
    (before, gone): (&[Value], Range<usize>),
    (after, new): (&[Value], Range<usize>),
    pairs: &mut Vec<(Option<usize>, Option<usize>)>,
) {
    let (mut gone, mut new) = (gone, new);
    loop {
        match (gone.next(), new.next()) {
            (None, None) => return,
            (Some(i), Some(j))
                if identity(&before[i]).is_some() || identity(&after[j]).is_some() =>
            {
                pairs.extend([(Some(i), None), (None, Some(j))]);
            }
            pair => pairs.push(pair),
        }
    }
}

/// The longest common subsequence, as pairs of positions; none where the lists are too long to find it.
fn common(before: &[Value], after: &[Value]) -> Vec<(usize, usize)> {
    let width = after.len() + 1;
    if before.len().saturating_mul(after.len()) > PAIR_MAX_COUNT {
        return Vec::new();
    }
    // Its length for what is behind each pair of positions.
    let mut lengths = vec![0_u32; (before.len() + 1) * width];
    for i in (0..before.len()).rev() {
        for j in (0..after.len()).rev() {
            lengths[i * width + j] = if is_same(&before[i], &after[j]) {
                lengths[(i + 1) * width + j + 1] + 1
            } else {
                lengths[(i + 1) * width + j].max(lengths[i * width + j + 1])
            };
        }
    }
    let (mut i, mut j, mut pairs) = (0, 0, Vec::new());
    while i < before.len() && j < after.len() {
        if is_same(&before[i], &after[j]) {
            pairs.push((i, j));
            (i, j) = (i + 1, j + 1);
        } else if lengths[(i + 1) * width + j] >= lengths[i * width + j + 1] {
            i += 1;
        } else {
            j += 1;
        }
    }
    pairs
}

#[cfg(test)]
mod tests;
