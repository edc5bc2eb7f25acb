//! `index`: nginx redirects a request for a directory to the index file, which may be in another location.

use serde_json::json;

use super::location::{Pass, Selector, selector};
use super::{access, content, script};
use crate::context::Context;
use crate::directive::Directive;
use crate::policy::regex::{has_top_level_alternation, is_match, literal_prefix};
use crate::policy::{Cond, Expr, Field, Pattern, Rules, Step};

const NAME_MAX_COUNT: usize = 16;
const CASE_MAX_COUNT: usize = 64;

/// The index files that some requests may get.
#[derive(Clone, Default)]
pub(super) struct Index<'p, 'a> {
    pub(super) names: Vec<String>,
    /// The location that runs the first script among them.
    pub(super) script: Option<Pass<'p, 'a>>,
    /// The location that sends the first other file, unless it is the directory's own.
    pub(super) page: Option<Pass<'p, 'a>>,
    /// All locations other than the directory's own.
    pub(super) others: Vec<Pass<'p, 'a>>,
}

impl Index<'_, '_> {
    /// Adds the access rules of the files' locations.
    pub(super) fn guard(&self, cx: &mut Context<'_>, rules: &mut Rules, pass: &mut Pass<'_, '_>) {
        for other in &self.others {
            let mut other = other.clone();
            other.step.when = pass.step.when.clone();
            access::copy_memory(pass, &mut other);
            for (cond, status) in script::refusals(cx, &mut other) {
                script::respond(cx, rules, &other.only(&cond), json!({ "status": status }), true);
            }
            if !access::is_covered(&other, pass) {
                let why = note!(
                    "Its access rules also apply to directories that do not have this index file."
                );
                cx.differs(other.step.id, why.visible().affects("files"));
                access::apply(cx, rules, &other);
                access::remember(&mut other);
                access::copy_memory(&other, pass);
            }
        }
    }
}

fn names<'a>(cx: &mut Context<'_>, pass: &Pass<'_, 'a>) -> Vec<&'a str> {
    let lines = pass.scope.list(&["index"]);
    let mut names = if lines.is_empty() { vec!["index.html"] } else { Vec::new() };
    for line in lines {
        cx.converted(line.id);
        for name in line.args() {
            if name.contains(['/', '$']) {
                cx.differs(
                    line.id,
                    note!("The parameter `{}` is left out.", name).affects("files"),
                );
            } else if names.len() < NAME_MAX_COUNT {
                names.push(name);
            }
        }
    }
    let is_tried = |line: &Directive| line.args().iter().rev().skip(1).any(|it| it.ends_with('/'));
    if pass.scope.own("try_files").next().is_none_or(is_tried) { names } else { Vec::new() }
}

/// Divides the requests by the locations of their index files. The first condition that holds applies.
pub(super) fn cases<'p, 'a>(
    cx: &mut Context<'_>,
    pass: &Pass<'p, 'a>,
) -> Vec<(Cond, Index<'p, 'a>)> {
    let (names, path) = (names(cx, pass), &pass.request.path);
    let mut cases = vec![(Cond::TRUE, Index::default())];
    let is_file =
        pass.location.and_then(|it| it.words.last()).is_some_and(|it| extensions(it).is_some());
    if is_file
        || content::is_exact(pass) && content::own_path(pass).is_some_and(|it| !it.ends_with('/'))
    {
        return vec![(
            Cond::TRUE,
            Index { names: vec!["index.html".to_owned()], ..Index::default() },
        )];
    }
    for name in &names {
        let outcomes = outcomes(cx, pass, name);
        let mut product = Vec::new();
        for ((cond, index), (own, location)) in
            cases.iter().flat_map(|a| outcomes.iter().map(move |b| (a, b)))
        {
            let (cond, mut index) = (cond.and(own), index.clone());
            location.iter().for_each(|it| index.add(name, it, pass));
            product.extend((pass.step.and(&cond).when != Cond::FALSE).then_some((cond, index)));
        }
        if product.len() > CASE_MAX_COUNT || !cx.spend(100 * product.len()) {
            let why =
                note!("`{}` is in too many locations, so it is not used as an index file.", name);
            cx.unconverted(pass.step.id, why.affects("files"));
            break;
        }
        cases = product;
    }
    if matches!(&cases[..], [(_, only)] if only.others.is_empty() || content::is_exact(pass) && path.is(&Field::Path))
    {
        return cases;
    }
    // PHP runs the first script in a path.
    let names_no_script = path.matches(Pattern::Contains(".php/".to_owned())).not();
    let usual = cases.last().map(|it| it.1.clone()).unwrap_or_default();
    let rest = Index { names: usual.names, ..Index::default() };
    for case in &mut cases {
        case.0 = Cond::all([case.0.clone(), is_directory(path), names_no_script.clone()]);
    }
    // A directory without its slash is only redirected, but the filter needs a pool to accept an index script.
    if usual.script.is_some() && !has_fallback(pass) {
        let method = Expr::from(Field::Method);
        let is_read = method.equals("GET").or(&method.equals("HEAD"));
        cases.push((
            Cond::all([is_bare(path), names_no_script, is_read]),
            Index { script: usual.script, ..rest.clone() },
        ));
    }
    cases.push((Cond::TRUE, rest));
    cases
}

pub(super) fn is_directory(path: &Expr) -> Cond {
    path.matches(Pattern::Suffix("/".to_owned()))
}

/// Whether the last segment has no extension.
pub(super) fn is_bare(path: &Expr) -> Cond {
    path.matches_regex("/[^/.]+$")
}

fn has_fallback(pass: &Pass<'_, '_>) -> bool {
    let last = pass.scope.own("try_files").next().and_then(|it| it.words.last());
    last.map_or(pass.if_missing.is_some(), |it| !it.starts_with('=') && !it.ends_with(".html"))
}

impl<'p, 'a> Index<'p, 'a> {
    fn add(&mut self, name: &str, location: &Pass<'p, 'a>, origin: &Pass<'p, 'a>) {
        let id = |it: &Pass<'_, '_>| it.location.map(|it| it.id);
        let is_script = name.ends_with(".php");
        if is_script && self.script.as_ref().is_some_and(|it| id(it) != id(location)) {
            return;
        }
        if id(location) != id(origin) {
            let slot = if is_script { &mut self.script } else { &mut self.page };
            slot.get_or_insert_with(|| location.clone());
            if self.others.iter().all(|it| id(it) != id(location)) {
                self.others.push(location.clone());
            }
        }
        self.names.push(name.to_owned());
    }
}

/// The locations of an index file, each with its directories. `None` if the location never serves the file.
fn outcomes<'p, 'a>(
    cx: &mut Context<'_>,
    pass: &Pass<'p, 'a>,
    name: &str,
) -> Vec<(Cond, Option<Pass<'p, 'a>>)> {
    let exact = content::own_path(pass)
        .filter(|_| content::is_exact(pass) && pass.request.path.is(&Field::Path));
    let (directory, mut list) = (&exact.map_or(pass.request.path.clone(), Expr::from), Vec::new());
    let mut start = pass.clone();
    start.request.path = Expr::concat([directory.clone(), name.into()]);
    // Other locations would have taken the directory too, or do not take its file.
    let stays = pass.location.is_none_or(keeps_index);
    let is_relevant = |it: &Directive| {
        !stays || Some(it.id) == pass.location.map(|it| it.id) || selects_by_name(it, name)
    };
    for (cond, other) in start.locations(cx, &is_relevant, &|it| in_directory(it, directory, name))
    {
        let is_own = other.location.map(|it| it.id) == pass.location.map(|it| it.id);
        let (cond, other, is_own) = if stays && (is_own || other.location.is_none()) {
            (Cond::TRUE, pass.clone(), true)
        } else {
            (cond, other, is_own)
        };
        let other = Pass { step: Step { when: Cond::TRUE, ..other.step.clone() }, ..other };
        let alias = |it: &Pass<'_, '_>| {
            it.scope
                .list(&["root", "alias"])
                .pop()
                .filter(|it| it.name() == "alias")
                .map(|it| it.id)
        };
        let is_served = match content::handler(&other) {
            Some(_) => name.ends_with(".php") && alias(&other) == alias(pass),
            None => !name.ends_with(".php"),
        };
        if !is_served && !is_own && cond == Cond::TRUE && !name.ends_with(".php") {
            let why =
                note!("Requests for a directory are not passed to the upstream of `{}`.", name);
            cx.differs(pass.step.id, why.visible().affects("files"));
        }
        let is_refused = other.scope.own("return").next().is_some()
            || other
                .scope
                .list(&["allow", "deny"])
                .first()
                .is_some_and(|it| it.words == ["deny", "all"])
                && other.scope.peek("satisfy").is_none();
        if cond.unknown().is_some() {
            let is_guarded = other.location.is_some_and(access::restricts);
            list.extend(is_guarded.then(|| (cond.assuming(true), None)));
            continue;
        }
        let rewritten = if is_own { Cond::FALSE } else { script::rewritten(&other) };
        list.push((cond.and(&in_directory(&rewritten, directory, name).assuming(true)), None));
        list.push((cond.clone(), (is_served && (is_own || !is_refused)).then_some(other)));
        if cond == Cond::TRUE || pass.step.and(&cond.not()).when == Cond::FALSE {
            break;
        }
    }
    list.retain(|it| it.0 != Cond::FALSE);
    if let Some(last) = list.last_mut() {
        last.0 = Cond::TRUE;
    }
    while matches!(&list[..], [.., (_, None), (_, None)]) {
        list.remove(list.len() - 2);
    }
    list
}

/// The end of a pattern that matches only paths with certain extensions.
fn extensions(pattern: &str) -> Option<&str> {
    let tail = &pattern[pattern.rfind("\\.")?..];
    let is_plain = tail[2..]
        .strip_suffix('$')?
        .bytes()
        .all(|b| b.is_ascii_alphanumeric() || b"()|?:".contains(&b));
    let is_whole = tail.matches('(').count() <= tail.matches(')').count();
    (is_plain && is_whole && !has_top_level_alternation(pattern)).then_some(tail)
}

fn is_open_ended(pattern: &str) -> bool {
    !pattern.ends_with('$') || pattern.trim_end_matches(['$', ')']).ends_with(['*', '+'])
}

/// Whether a location that takes a directory also takes the files in it.
fn keeps_index(location: &Directive) -> bool {
    match selector(location) {
        Selector::Exact(_) => false,
        Selector::Regex(_) => location.words.last().is_some_and(|it| is_open_ended(it)),
        _ => true,
    }
}

/// Whether a location may take an index file without taking its directory.
fn selects_by_name(location: &Directive, name: &str) -> bool {
    let last = |path: &'_ str| path.rsplit('/').next().unwrap_or_default().to_owned();
    match selector(location) {
        Selector::Exact(path) => last(path) == name,
        Selector::Prefix { path, .. } => !last(path).is_empty() && name.starts_with(&last(path)),
        Selector::Regex(Ok(pcre)) => depends_on_name(&pcre.regex.pattern, name),
        Selector::Regex(Err(_)) => true,
        Selector::Named => false,
    }
}

fn depends_on_name(pattern: &str, name: &str) -> bool {
    let text = pattern.to_ascii_lowercase();
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, name));
    if let Some(tail) = extensions(pattern) {
        let listed =
            format!("(?i)\\.(?:{})$", tail[2..].replace("?:", "").replace(['(', ')', '$'], ""));
        if tail.matches('(').count() < 2
            && !tail.contains(")?")
            && !tail.contains("|)")
            && tail[2..].starts_with('(') == tail.contains('|')
            && !is_match(&listed, name)
        {
            return false;
        }
    }
    let has_wildcard = [".*", ".+", "[", "\\w", "\\s"].iter().any(|it| text.contains(it));
    let has_extension = text.contains(&extension.chars().take(2).collect::<String>())
        && text.contains("\\.")
        || text.contains(extension);
    let anchored = format!("^{}", pattern.trim_start_matches("(?i)").trim_start_matches('^'));
    let directory = format!("{}/", literal_prefix(&anchored).trim_end_matches('/'));
    text.contains(stem)
        || has_wildcard && has_extension
        || is_match(pattern, &format!("/{name}")) && !is_match(pattern, "/")
        || is_match(pattern, &format!("{directory}{name}")) && !is_match(pattern, &directory)
}

/// Turns a condition on a directory's index file into one on the directory, where that is possible.
fn in_directory(cond: &Cond, directory: &Expr, name: &str) -> Cond {
    let each =
        |list: &[Cond]| list.iter().map(|it| in_directory(it, directory, name)).collect::<Vec<_>>();
    let (subject, patterns) = match cond {
        Cond::All(list) => return Cond::all(each(list)),
        Cond::Any(list) => return Cond::any(each(list)),
        Cond::Not(inner) => return in_directory(inner, directory, name).not(),
        Cond::Match { subject, patterns, ignore_case: false } => (subject, patterns),
        _ => return cond.clone(),
    };
    let file = format!("/{name}");
    Cond::any(patterns.iter().map(|pattern| match pattern {
        Pattern::Exact(path) => {
            path.strip_suffix(&file).map_or(Cond::FALSE, |it| directory.equals(&format!("{it}/")))
        }
        Pattern::Prefix(path) => {
            let (start, rest) = path.split_at(path.rfind('/').map_or(0, |it| it + 1));
            let is_index = Cond::Const(!rest.is_empty() && name.starts_with(rest));
            directory.matches(pattern.clone()).or(&is_index.and(&directory.equals(start)))
        }
        Pattern::Regex(regex)
            if is_match(regex, &file) && is_match(regex, &format!("/Z9_.%/q/r/s{file}")) =>
        {
            Cond::TRUE
        }
        Pattern::Regex(regex) if !depends_on_name(regex, name) && !regex.ends_with('$') => {
            directory.matches(pattern.clone())
        }
        Pattern::Regex(regex) if !depends_on_name(regex, name) && !is_open_ended(regex) => {
            Cond::FALSE
        }
        _ => subject.matches(pattern.clone()),
    }))
}
