//! Traffic groups as text. Everything that nodes and operators wrote is made harmless.

use std::fmt::Write;

use ballast_model::Availability;
use ballast_model::diagnostic::transition_summary;
use ballast_model::ha::{
    FailoverReport, GroupOverview, GroupPart, GroupState, HaOverview, HaTimeline, HaTransition,
    MoveReport, NodeLoad, Preview, TrackedStatus,
};

use crate::output::{Field, Table, Tone};
use crate::text::{safe, utc};

/// A warning for each of the node's groups whose next owner is degraded.
pub(super) fn degraded_successors(
    overview: &HaOverview,
    node: &str,
) -> impl Iterator<Item = String> {
    overview.groups.iter().filter(move |it| it.owners == [node]).filter_map(|group| {
        let next = group.parts.iter().find(|it| group.next.as_ref() == Some(&it.node))?;
        let cause = safe(next.status.degraded.first()?);
        Some(format!(
            "warning: the next owner of traffic group {}, {}, is degraded: {cause}; clients may fail, or the group may stay on {}, so check \
             `ballastctl ha status` before you stop that node",
            group.group, next.node, group.owners[0]
        ))
    })
}

/// What is wrong, then the groups with their next owners, then each group on each node.
pub(super) fn status(overview: &HaOverview, colours: bool) -> String {
    let mut text = String::new();
    if overview.problems.is_empty() {
        text.push_str(&Tone::Good.paint("no problems found in traffic groups", colours));
        text.push('\n');
    }
    warn(&mut text, &overview.problems, colours);
    if overview.groups.is_empty() {
        text.push_str(
            "\nno traffic groups that you can see use VRRP; for those that use BGP, run `ballastctl bgp status`",
        );
    } else {
        let mut table = Table::new(&["GROUP", "ADDRESSES", "OWNER", "NEXT"]);
        for group in &overview.groups {
            table.row(group_row(group));
        }
        let _infallible = write!(text, "\n{}", table.render(colours));
        let mut table = Table::new(&["GROUP", "NODE", "STATE", "PRIORITY", "SINCE", "REASON"]);
        for group in &overview.groups {
            for part in &group.parts {
                table.row(part_row(&group.group, part));
            }
        }
        if table.len() > 0 {
            let _infallible = write!(text, "\n\n{}", table.render(colours));
        }
        let table = interfaces(overview);
        if table.len() > 0 {
            let _infallible = write!(text, "\n\n{}", table.render(colours));
        }
    }
    let mut table = Table::new(&["NODE", "AVAILABILITY", "RESPONDING", "HEARTBEATS FROM"]);
    for node in &overview.nodes {
        let (answers, tone) = if node.answers { ("yes", Tone::Good) } else { ("no", Tone::Bad) };
        let alive = node.heartbeats.iter().filter(|heartbeat| heartbeat.alive);
        let alive: Vec<_> = alive.map(|heartbeat| heartbeat.node.as_str()).collect();
        table.row(vec![
            node.node.as_str().into(),
            match node.availability {
                Availability::Available => Field::from("available"),
                other => Field::toned(other.as_str(), Tone::Between),
            },
            Field::toned(answers, tone),
            alive.join(", ").into(),
        ]);
    }
    let _infallible = write!(text, "\n\n{}", table.render(colours));
    text
}

/// Where the addresses go, for groups that use several interfaces on some node.
fn interfaces(overview: &HaOverview) -> Table {
    let mut table = Table::new(&["GROUP", "NODE", "INTERFACE", "LINK", "ADDRESSES"]);
    let has_several =
        |group: &&GroupOverview| group.parts.iter().any(|part| part.status.interfaces.len() > 1);
    for part in overview.groups.iter().filter(has_several).flat_map(|group| &group.parts) {
        for interface in &part.status.interfaces {
            let (link, tone) =
                if interface.link_up { ("up", Tone::Good) } else { ("down", Tone::Bad) };
            table.row(vec![
                part.status.group.as_str().into(),
                part.node.as_str().into(),
                interface.device.as_str().into(),
                Field::toned(link, tone),
                interface.addresses.join(", ").into(),
            ]);
        }
    }
    table
}

fn group_row(group: &GroupOverview) -> Vec<Field> {
    let mut backups = group.parts.iter().filter(|part| part.status.state == GroupState::Backup);
    let owner = match group.owners.as_slice() {
        [] => match backups.find_map(|part| part.status.heard.as_ref()) {
            Some(heard) => Field::toned(format!("{heard} (seen via VRRP)"), Tone::Between),
            None => Field::toned("none", Tone::Bad),
        },
        [owner] => Field::toned(owner, Tone::Good),
        several => Field::toned(several.join(", "), Tone::Bad),
    };
    let next = match &group.next {
        Some(next) => Field::from(next.as_str()),
        None => Field::toned("none", Tone::Bad),
    };
    vec![group.group.as_str().into(), group.addresses.join(", ").into(), owner, next]
}

fn part_row(group: &str, part: &GroupPart) -> Vec<Field> {
    let status = &part.status;
    let is_held_back = status.wait.as_ref().is_some_and(|wait| wait.kind.is_problem());
    let is_well = status.unable.is_none()
        && status.degraded.is_empty()
        && status.clash.is_none()
        && status.unheard_owner.is_none()
        && !is_held_back;
    let state = match status.state {
        GroupState::Active if is_well => Field::toned("active", Tone::Good),
        GroupState::Active => Field::toned("active", Tone::Between),
        GroupState::Backup if is_held_back => Field::toned("backup", Tone::Between),
        GroupState::Backup => Field::from("backup"),
        GroupState::Initialize => Field::toned("not participating", Tone::Bad),
    };
    let priority = match (status.priority, status.manual) {
        (0, _) => String::new(),
        (priority, true) => format!("{priority} (planned failover)"),
        (priority, false) => priority.to_string(),
    };
    let why = if let Some(clash) = &status.clash {
        clash.clone()
    } else if let Some(unable) = &status.unable {
        unable.clone()
    } else if let Some(wait) = status.wait.as_ref().filter(|_| status.degraded.is_empty()) {
        match wait.ends_in_ms {
            Some(ends_in_ms) => format!("{}: {} s", wait.message, ends_in_ms.div_ceil(1_000)),
            None => wait.message.clone(),
        }
    } else if let (Some(other), GroupState::Active) = (&status.unheard_owner, status.state) {
        format!(
            "{other} also claims to be the owner, but its advertisements are not received on this network"
        )
    } else if status.degraded.is_empty() {
        transition_summary(&status.reason).unwrap_or(&status.reason).to_owned()
    } else {
        let dated: Vec<_> = status.degraded.iter().map(|why| dated(why, &status.tracked)).collect();
        format!("degraded: {}", dated.join("; "))
    };
    vec![
        group.into(),
        part.node.as_str().into(),
        state,
        priority.into(),
        if status.since_ms == 0 { "".into() } else { utc(status.since_ms).into() },
        why.into(),
    ]
}

/// What failed, and since when where that is known.
fn dated(why: &str, tracked: &[TrackedStatus]) -> String {
    match tracked.iter().find(|tracked| tracked.reason.as_deref() == Some(why)) {
        Some(tracked) => format!("{why} since {}", utc(tracked.since_ms)),
        None => why.to_owned(),
    }
}

/// Changes, one a line, with the gap as the new owner saw it and how long taking over took.
pub(super) fn events(timeline: &HaTimeline, colours: bool) -> String {
    let missing = timeline.missing.iter();
    let missing: Vec<_> = missing
        .map(|node| format!("node {node} is not responding; its events are not shown"))
        .collect();
    let mut text = String::new();
    warn(&mut text, &missing, colours);
    let mut table =
        Table::new(&["TIME", "GROUP", "NODE", "CHANGE", "SILENCE", "DURATION", "REASON"]);
    for item in &timeline.items {
        table.row(event_row(item));
    }
    if table.len() == 0 {
        text.push_str("no events found");
    } else {
        text.push_str(&table.render(colours));
    }
    text
}

fn event_row(item: &HaTransition) -> Vec<Field> {
    let failed = item.steps.iter().find_map(|step| {
        let error = step.error.as_ref()?;
        Some(format!("; {} failed: {error}", step.step))
    });
    let took = item.steps.iter().map(|step| step.after_us).max();
    let change = if item.from == item.to {
        format!("stays {}", item.to)
    } else {
        format!("{} → {}", item.from, item.to)
    };
    vec![
        utc(item.at_ms).into(),
        item.group.as_str().into(),
        item.node.as_str().into(),
        match (item.to, &failed) {
            (_, Some(_)) => Field::toned(change, Tone::Bad),
            _ if item.from == item.to => Field::toned(change, Tone::Between),
            (GroupState::Active, None) => Field::toned(change, Tone::Good),
            (GroupState::Backup | GroupState::Initialize, None) => change.into(),
        },
        item.silence_us.map(ms).unwrap_or_default().into(),
        took.map(ms).unwrap_or_default().into(),
        format!("{}{}", item.message, failed.unwrap_or_default()).into(),
    ]
}

/// µs as ms, to a tenth.
fn ms(us: u64) -> String {
    format!("{}.{} ms", us / 1_000, us % 1_000 / 100)
}

/// What would be wrong, what would move, and what each node would carry.
pub(super) fn preview(preview: &Preview, colours: bool) -> String {
    let mut text = String::new();
    warn(&mut text, &preview.warnings, colours);
    let mut table = Table::new(&["GROUP", "FROM", "TO", "REASON"]);
    for moved in &preview.moves {
        let to = match &moved.to {
            Some(to) => Field::toned(to, Tone::Good),
            None => Field::toned("none", Tone::Bad),
        };
        let from = moved.from.as_deref().unwrap_or("");
        table.row(vec![moved.group.as_str().into(), from.into(), to, moved.why.as_str().into()]);
    }
    if table.len() == 0 {
        text.push_str("no traffic group would fail over");
    } else {
        text.push_str(&table.render(colours));
    }
    let mut table = Table::new(&[
        "NODE",
        "CAPACITY",
        "LOAD",
        "LOAD AFTER",
        "CONNECTIONS",
        "CONNECTIONS AFTER",
        "GROUPS",
    ]);
    for node in &preview.nodes {
        table.row(load_row(node));
    }
    if table.len() > 0 {
        let _infallible = write!(text, "\n\n{}", table.render(colours));
    }
    text
}

fn load_row(node: &NodeLoad) -> Vec<Field> {
    let load_then = u64::from(node.load_then).to_string();
    vec![
        node.node.as_str().into(),
        u64::from(node.capacity).into(),
        u64::from(node.load).into(),
        match node.load_then > node.capacity {
            true => Field::toned(load_then, Tone::Bad),
            false => load_then.into(),
        },
        node.connections.into(),
        node.connections_then.into(),
        node.groups_then.join(", ").into(),
    ]
}

/// Each move in a line.
pub(super) fn report(report: &FailoverReport, colours: bool) -> String {
    if report.moves.is_empty() {
        return "no traffic groups to fail over".to_owned();
    }
    let lines: Vec<_> = report.moves.iter().map(|moved| report_line(moved, colours)).collect();
    lines.join("\n")
}

fn report_line(moved: &MoveReport, colours: bool) -> String {
    let MoveReport { group, from, to, quiesced_ms, moved_ms, error, .. } = moved;
    if let Some(error) = error {
        let line = format!("{}: failover failed: {}", safe(group), safe(error));
        return Tone::Bad.paint(&line, colours);
    }
    let (group, to) = (safe(group), safe(to));
    match from {
        Some(from) if from == &moved.to => format!("{group}: {to} is already the owner"),
        Some(from) => format!(
            "{group}: {} → {to} in {moved_ms} ms, after waiting {quiesced_ms} ms for connections to become idle",
            safe(from)
        ),
        None => format!("{group}: {to} took over in {moved_ms} ms"),
    }
}

fn warn(text: &mut String, sentences: &[String], colours: bool) {
    for sentence in sentences {
        let line = format!("! {}", safe(sentence));
        let _infallible = writeln!(text, "{}", Tone::Bad.paint(&line, colours));
    }
}
