//! The import report as text.

use ballast_import::{Entry, Outcome, Remark, Report};
use ballast_model::words::counted;

use crate::output::Tone;
use crate::text::safe;

/// Directives with the same notes share them. More than this many are only counted, unless all are asked for.
const LISTED_MAX_COUNT: usize = 8;
const BAR_CHARS: usize = 40;
const LINE_MAX_CHARS: usize = 110;
const SECTIONS: [(Outcome, Tone, &str); 6] = [
    (
        Outcome::Denied,
        Tone::Bad,
        "DENIED: these restrictions could not be converted, so the result denies the traffic that they cover",
    ),
    (Outcome::Invalid, Tone::Bad, "Errors in the original"),
    (Outcome::Unconverted, Tone::Between, "Not converted"),
    (Outcome::Different, Tone::Between, "Converted with a difference"),
    (Outcome::Converted, Tone::Good, "Converted"),
    (Outcome::NotNeeded, Tone::Good, "Not needed"),
];

pub(super) fn render(report: &Report, lists_all: bool, colours: bool) -> String {
    let mut blocks = Vec::new();
    for (outcome, tone, title) in SECTIONS.into_iter().take(if lists_all { 6 } else { 4 }) {
        let is_listed = |it: &&Entry| it.outcome == outcome && (lists_all || !is_rare(it));
        let mut entries: Vec<_> = report.entries.iter().filter(is_listed).collect();
        entries.sort_by_key(|it| !it.notes.iter().any(|it| it.clients_notice));
        if !entries.is_empty() {
            let title = tone.paint(&format!("{title} ({})", entries.len()), colours);
            blocks.push(format!(
                "{title}\n{}",
                section(&entries, lists_all || outcome <= Outcome::Invalid)
            ));
        }
    }
    let mut list = |title: &str, lines: Vec<String>| {
        blocks.extend((!lines.is_empty()).then(|| format!("{title}\n{}", lines.join("\n"))));
    };
    let indented = |text: &str| format!("  {}", safe(text));
    let (defaults, hidden): (Vec<_>, Vec<_>) =
        report.defaults.iter().partition(|it| lists_all || !it.rare);
    let mut lines: Vec<_> = defaults.into_iter().map(|it| remark(it, "  ")).collect();
    let hidden_count =
        hidden.len() + report.entries.iter().filter(|it| !lists_all && is_rare(it)).count();
    lines.extend(
        (hidden_count > 0).then(|| {
            format!("  Differences that rarely matter: {hidden_count} (--all lists them)")
        }),
    );
    list("Defaults that differ", lines);
    list(
        "Copied once: Ballast does not see later changes to these files",
        report.copied_files.iter().map(|it| indented(it)).collect(),
    );
    list(
        "Missing files: put them in place, or next to the main file, and import again",
        report.missing_files.iter().map(|it| indented(it)).collect(),
    );
    list(
        "Unset variables: import again with --env. Those that the result refers to with !env can also be set for apply",
        report.missing_variables.iter().map(|it| indented(it)).collect(),
    );
    list(
        "Add to node.toml on each traffic node",
        report.node_settings.lines().map(indented).collect(),
    );
    blocks.push(summary(report, colours));
    blocks.join("\n\n")
}

/// Whether a directive was converted, with differences that rarely matter.
fn is_rare(entry: &Entry) -> bool {
    entry.outcome == Outcome::Different && entry.notes.iter().all(|it| it.rare)
}

fn section(entries: &[&Entry], lists_all: bool) -> String {
    let mut groups: Vec<Vec<&Entry>> = Vec::new();
    let mut positions = std::collections::HashMap::new();
    for entry in entries {
        let at = *positions
            .entry(entry.notes.iter().map(|it| &it.text).collect::<Vec<_>>())
            .or_insert(groups.len());
        groups.resize_with(groups.len().max(at + 1), Vec::new);
        groups[at].push(entry);
    }
    let mut lines = Vec::new();
    for group in groups {
        let shown = if lists_all { group.len() } else { group.len().min(LISTED_MAX_COUNT) };
        lines.extend(group[..shown].iter().map(|it| {
            let within = if it.within.is_empty() {
                String::new()
            } else {
                format!("  (in {})", safe(&it.within))
            };
            format!("  {}:{}  {}{within}", safe(&it.file), it.line, safe(&it.directive))
        }));
        lines.extend(
            (shown < group.len())
                .then(|| format!("  and {} more (--all lists them)", group.len() - shown)),
        );
        lines.extend(group[0].notes.iter().map(|it| remark(it, "      ")));
    }
    lines.join("\n")
}

/// A note as a wrapped list item.
fn remark(remark: &Remark, indent: &str) -> String {
    let text = format!(
        "{}{}",
        if remark.clients_notice { "Clients can notice: " } else { "" },
        safe(&remark.text)
    );
    let mut lines = vec![format!("{indent}-")];
    for word in text.split(' ') {
        match lines.last_mut().filter(|it| it.len() + word.len() < LINE_MAX_CHARS) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(format!("{indent}  {word}")),
        }
    }
    lines.join("\n")
}

fn summary(report: &Report, colours: bool) -> String {
    let summary = report.summary;
    let (done, total) = (summary.converted + summary.different, summary.relevant());
    let filled = (done * BAR_CHARS).checked_div(total).unwrap_or(0);
    let bar = Tone::Good.paint(&"█".repeat(filled), colours) + &"░".repeat(BAR_CHARS - filled);
    let counts = [
        (summary.converted, "converted"),
        (summary.different, "with a difference"),
        (summary.unconverted, "not converted"),
        (summary.denied, "DENIED"),
        (summary.invalid, "with errors"),
        (summary.not_needed, "not needed"),
    ];
    let counts: Vec<_> = counts
        .iter()
        .filter(|it| it.0 > 0)
        .map(|(count, what)| format!("{count} {what}"))
        .collect();
    let total = counted(total, "directive that affects traffic", "directives that affect traffic");
    let resources = report.resource_counts.iter().filter(|it| *it.1 > 0);
    let resources: Vec<_> =
        resources.map(|(kind, count)| format!("{} {count}", kind.replace('_', " "))).collect();
    let resources = if resources.is_empty() { "nothing".to_owned() } else { resources.join(", ") };
    format!("{bar} {done} of {total}\n{}\nResult: {resources}", counts.join(", "))
}
