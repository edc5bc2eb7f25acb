//! Lays out the service graph in layers from left to right (Sugiyama's method).
//!
//! Invariant: every edge has a slot of its own in each column that it crosses, so no line or label covers a service or
//! another label. Even columns hold services, and odd ones hold labels.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ballast_model::INGRESS;

pub(crate) const NODE_WIDTH: i32 = 136;
pub(crate) const NODE_HEIGHT: i32 = 48;
pub(crate) const LABEL_WIDTH: i32 = 124;
pub(crate) const LABEL_HEIGHT: i32 = 48;
const COLUMN_GAP: i32 = 24;
const ROW_GAP: i32 = 12;
const MARGIN: i32 = 4;
const ARROW: i32 = 8;
/// How many services without edges fit in a row below the graph.
const GRID_COLUMN_COUNT: i32 = 7;

/// An edge to draw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) has_label: bool,
}

/// The drawing. Each position is the middle of a box's left side.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) width: i32,
    pub(crate) height: i32,
    pub(crate) nodes: Vec<(String, (i32, i32))>,
    pub(crate) routes: Vec<Route>,
}

/// A drawn edge, as SVG path data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) link: Link,
    pub(crate) line: String,
    pub(crate) arrow: String,
    pub(crate) label: (i32, i32),
}

/// A service, a label, or the place where an edge crosses a column.
#[derive(Clone, Copy, Default)]
struct Slot {
    column: usize,
    width: i32,
    height: i32,
    y: i32,
}

impl Layout {
    /// Draws `links`, and below them those of `names` that have none.
    pub(crate) fn new(names: &[String], links: &[Link]) -> Self {
        let mut linked: Vec<&str> = links.iter().flat_map(|it| [&*it.from, &*it.to]).collect();
        linked.sort_by_key(|name| (*name != INGRESS, *name));
        linked.dedup();
        let ids: BTreeMap<&str, usize> = linked.iter().copied().zip(0..).collect();
        let edges: Vec<_> = links.iter().map(|it| (ids[&*it.from], ids[&*it.to])).collect();
        let node = |layer| Slot { column: 2 * layer, width: NODE_WIDTH, height: NODE_HEIGHT, y: 0 };
        let mut slots: Vec<_> = layers(linked.len(), &edges).into_iter().map(node).collect();
        let chains: Vec<_> =
            edges.iter().zip(links).map(|(edge, it)| chain(&mut slots, *edge, it)).collect();
        stack(&mut slots, &chains);
        let columns = columns(&slots, links.len());

        let position = |slot: &Slot| (columns[slot.column].0, slot.y);
        let nodes = linked.iter().zip(&slots).map(|(name, it)| ((*name).to_owned(), position(it)));
        let route = |((link, chain), (from, _)): ((&Link, &Vec<usize>), &(usize, usize))| {
            let stops = chain.iter().map(|id| (columns[slots[*id].column], slots[*id].y));
            let (line, arrow) = draw(&stops.collect::<Vec<_>>(), chain[0] != *from);
            Route { link: link.clone(), line, arrow, label: position(&slots[chain[1]]) }
        };
        let mut layout = Self {
            width: columns.last().map_or(0, |(_, right)| right + MARGIN),
            height: slots.iter().map(|it| it.y + it.height / 2 + MARGIN).max().unwrap_or(0),
            nodes: nodes.collect(),
            routes: links.iter().zip(&chains).zip(&edges).map(route).collect(),
        };
        layout.add_grid(names.iter().filter(|name| !ids.contains_key(name.as_str())));
        layout
    }

    fn add_grid<'a>(&mut self, names: impl Iterator<Item = &'a String>) {
        let top = if self.nodes.is_empty() { MARGIN } else { self.height + 2 * ROW_GAP };
        for (i, name) in (0..).zip(names) {
            let x = MARGIN + i % GRID_COLUMN_COUNT * (NODE_WIDTH + ROW_GAP);
            let y = top + i / GRID_COLUMN_COUNT * (NODE_HEIGHT + ROW_GAP);
            self.nodes.push((name.clone(), (x, y + NODE_HEIGHT / 2)));
            self.width = self.width.max(x + NODE_WIDTH + MARGIN);
            self.height = y + NODE_HEIGHT + MARGIN;
        }
    }
}

/// The layer of each node: its longest path from a source, without the edges that close a cycle.
fn layers(count: usize, edges: &[(usize, usize)]) -> Vec<usize> {
    let (mut callees, mut is_called) = (vec![Vec::new(); count], vec![false; count]);
    for &(from, to) in edges.iter().filter(|(from, to)| from != to) {
        callees[from].push(to);
        is_called[to] = true;
    }
    let mut roots: Vec<_> = (0..count).collect();
    roots.sort_by_key(|id| is_called[*id]);
    // In a depth-first search, only an edge that closes a cycle leads to a node that finishes later.
    let (mut finished, mut visited, mut clock) = (vec![0; count], vec![false; count], 0);
    for root in roots {
        if std::mem::replace(&mut visited[root], true) {
            continue;
        }
        let mut path = vec![root];
        while let Some(&id) = path.last() {
            if let Some(&next) = callees[id].iter().find(|it| !visited[**it]) {
                visited[next] = true;
                path.push(next);
            } else {
                clock += 1;
                finished[id] = clock;
                path.pop();
            }
        }
    }
    let (mut order, mut layers) = ((0..count).collect::<Vec<_>>(), vec![0; count]);
    order.sort_by_key(|id| Reverse(finished[*id]));
    for from in order {
        for &to in callees[from].iter().filter(|to| finished[**to] < finished[from]) {
            layers[to] = layers[to].max(layers[from] + 1);
        }
    }
    layers
}

/// Adds the slots of an edge, and returns its way from left to right. The second slot is the label's.
fn chain(slots: &mut Vec<Slot>, (from, to): (usize, usize), link: &Link) -> Vec<usize> {
    let (left, right) =
        if slots[from].column <= slots[to].column { (from, to) } else { (to, from) };
    let first = slots[left].column + 1;
    let mut chain = vec![left];
    for column in first..slots[right].column.max(first + 1) {
        let is_label = column == first && link.has_label;
        let (width, height) = if is_label { (LABEL_WIDTH, LABEL_HEIGHT) } else { (0, 0) };
        chain.push(slots.len());
        slots.push(Slot { column, width, height, y: 0 });
    }
    chain.push(right);
    chain
}

/// Moves each slot toward the mean height of its neighbors, sweeping right, left and right again.
fn stack(slots: &mut [Slot], chains: &[Vec<usize>]) {
    let mut neighbors = vec![Vec::new(); slots.len()];
    for pair in chains.iter().flat_map(|chain| chain.windows(2)) {
        neighbors[pair[0]].push(pair[1]);
        neighbors[pair[1]].push(pair[0]);
    }
    let mut columns = vec![Vec::new(); slots.iter().map(|it| it.column + 1).max().unwrap_or(0)];
    for (id, slot) in slots.iter().enumerate() {
        columns[slot.column].push(id);
    }
    let rightward = (0..columns.len()).map(|column| (column, column.wrapping_sub(1)));
    let leftward = (0..columns.len()).rev().map(|column| (column, column + 1));
    for (column, beside) in rightward.clone().chain(leftward).chain(rightward) {
        let wanted = |id: &usize| {
            let beside =
                neighbors[*id].iter().map(|it| slots[*it]).filter(|it| it.column == beside);
            let (sum, count) = beside.fold((0, 0), |(sum, count), it| (sum + it.y, count + 1));
            (i32::checked_div(sum, count).unwrap_or(slots[*id].y), *id)
        };
        let mut wanted: Vec<_> = columns[column].iter().map(wanted).collect();
        wanted.sort_unstable();
        let (mut free, mut excess, mut count) = (i32::MIN, 0, 0);
        for &(y, id) in &wanted {
            let slot = &mut slots[id];
            slot.y = y.max(free + slot.height / 2);
            free = slot.y + slot.height / 2 + ROW_GAP;
            (excess, count) = (excess + slot.y - y, count + 1);
        }
        for (_, id) in wanted {
            slots[id].y -= excess / count;
        }
    }
    let top = slots.iter().map(|it| it.y - it.height / 2).min().unwrap_or(0);
    for slot in slots {
        slot.y += MARGIN - top;
    }
}

/// The left and right side of each column. Many lines need wider gaps to be told apart.
fn columns(slots: &[Slot], link_count: usize) -> Vec<(i32, i32)> {
    let mut widths = vec![0; slots.iter().map(|it| it.column + 1).max().unwrap_or(0)];
    for slot in slots {
        widths[slot.column] = widths[slot.column].max(slot.width);
    }
    let gap = if link_count > 12 { 2 * COLUMN_GAP } else { COLUMN_GAP };
    let mut left = MARGIN;
    let sides = |width: i32| {
        left += width + gap;
        (left - width - gap, left - gap)
    };
    widths.into_iter().map(sides).collect()
}

/// The line through `stops`, each a column and a height, and its arrowhead.
fn draw(stops: &[((i32, i32), i32)], points_left: bool) -> (String, String) {
    let head = |x: i32, y: i32, length: i32| format!("M{x} {y}l{length} -5v10Z");
    let [((_, start), start_y), between @ .., ((end, _), end_y)] = stops else {
        return Default::default();
    };
    if let [((left, _), y)] = between
        && end < start
    {
        // A service that calls itself.
        let (out, back, turn) = (start_y - 16, start_y + 16, left + ARROW);
        let line = format!(
            "M{start} {out}C{turn} {out} {turn} {y} {left} {y}S{turn} {back} {start} {back}"
        );
        return (line, head(*start, back, ARROW));
    }
    // An edge that points left has its own place on both boxes, so that its direction is clear.
    let offset = if points_left { 14 } else { 0 };
    let (start_y, end_y) = (start_y + offset, end_y + offset);
    let (mut x, mut y) = (if points_left { start + ARROW } else { *start }, start_y);
    let mut line = format!("M{x} {y}");
    let last = ((if points_left { *end } else { end - ARROW }, *end), end_y);
    for &((left, right), next_y) in between.iter().chain([&last]) {
        let middle = (x + left) / 2;
        line.push_str(&format!("C{middle} {y} {middle} {next_y} {left} {next_y}H{right}"));
        (x, y) = (right, next_y);
    }
    (line, if points_left { head(*start, start_y, ARROW) } else { head(*end, end_y, -ARROW) })
}
