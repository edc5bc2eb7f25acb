//! nginx: `parse` reads the blocks, `listen` makes virtual servers and sites, and `location` turns servers into routes.

mod access;
mod cache;
mod certbot;
mod client;
mod content;
mod expires;
mod fallback;
mod files;
mod headers;
mod hosts;
mod index;
mod keywords;
mod lexer;
mod links;
mod listen;
mod location;
mod parse;
mod pcre;
mod script;
mod settings;
pub mod snippet;
mod ssl;
mod stream;
mod upstream;
mod variables;
mod waf;

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use crate::Error;
use crate::context::Context;
use crate::directive::{Directive, is_in};

/// The directives of one block, by name.
struct Level<'a> {
    lines: Vec<&'a Directive>,
    by_name: HashMap<&'a str, Vec<&'a Directive>>,
}

/// A block with those around it, outermost first. Settings are inherited from them.
#[derive(Clone)]
struct Scope<'a>(Vec<Rc<Level<'a>>>);

/// The `http` or the `stream` block.
struct Config<'a> {
    top: Scope<'a>,
    is_http: bool,
    /// The `map`, `geo` and `split_clients` blocks, by their variable in lowercase.
    maps: HashMap<String, &'a Directive>,
    /// The name and settings of each pool, by its upstream and protocol.
    pools: RefCell<HashMap<String, (String, serde_json::Value)>>,
    /// The directories that symbolic links lead into, by the root that has the links.
    link_targets: RefCell<HashMap<String, Vec<String>>>,
}

pub(crate) fn convert(cx: &mut Context<'_>, files: &[String]) -> Result<(), Error> {
    let main = parse::files(cx, files)?;
    let (mut http, mut stream) = (Vec::new(), Vec::new());
    for directive in &main {
        keywords::classify(cx, directive);
        // A file that is meant to be included has its directives at the top level.
        let is_stream_server =
            directive.child("proxy_pass").is_some() && directive.child("location").is_none();
        match directive.name() {
            "http" => http.extend(directive.children()),
            "stream" => stream.extend(directive.children()),
            "server" if is_stream_server => stream.push(directive),
            "upstream" | "map" | "geo" => {
                http.push(directive);
                stream.push(directive);
            }
            _ => http.push(directive),
        }
        if is_in("http stream", directive.name()) {
            cx.converted(directive.id);
        }
    }
    let configs = [Config::new(http, true), Config::new(stream, false)];
    listen::convert(cx, &configs[0]);
    std::mem::take(&mut cx.sites).finish(cx);
    stream::convert(cx, &configs[1]);
    for config in &configs {
        for block in config.top.own("upstream") {
            if !cx.is_settled(block.id) {
                upstream::add_unused(cx, config, block);
            }
        }
    }
    if cx.resources.has_http() {
        settings::describe_defaults(cx);
    }
    Ok(())
}

impl<'a> Config<'a> {
    fn new(lines: Vec<&'a Directive>, is_http: bool) -> Self {
        let maps = lines.iter().filter(|it| is_in("map geo split_clients", it.name()));
        let maps = maps
            .filter_map(|it| Some((it.words.last()?.strip_prefix('$')?.to_ascii_lowercase(), *it)))
            .collect();
        Self {
            top: Scope(vec![Level::new(lines)]),
            is_http,
            maps,
            pools: RefCell::default(),
            link_targets: RefCell::default(),
        }
    }

    /// The top-level block or directive with this name and first argument.
    fn named(&self, keyword: &str, name: &str) -> Option<&'a Directive> {
        self.top.own(keyword).find(|it| it.arg(0).eq_ignore_ascii_case(name))
    }
}

impl<'a> Level<'a> {
    fn new(lines: Vec<&'a Directive>) -> Rc<Self> {
        let mut by_name: HashMap<_, Vec<_>> = HashMap::new();
        for line in &lines {
            by_name.entry(line.name()).or_default().push(*line);
        }
        Rc::new(Self { lines, by_name })
    }
}

impl<'a> Scope<'a> {
    fn enter(&self, cx: &mut Context<'_>, block: &'a Directive) -> Self {
        cx.spend(10 + block.children().len());
        let mut scope = self.clone();
        scope.0.push(Level::new(block.children().iter().collect()));
        scope
    }

    /// The directives of the innermost block.
    fn lines(&self) -> &[&'a Directive] {
        self.0.last().map_or(&[], |level| &level.lines)
    }

    /// The directives with this name in the innermost block.
    fn own(&self, name: &str) -> impl Iterator<Item = &'a Directive> + use<'a, '_> {
        self.0.last().and_then(|level| level.by_name.get(name)).into_iter().flatten().copied()
    }

    /// The directives with this name in all blocks.
    fn everywhere<'s>(
        &'s self,
        name: &'s str,
    ) -> impl Iterator<Item = &'a Directive> + use<'a, 's> {
        self.0.iter().filter_map(move |level| level.by_name.get(name)).flatten().copied()
    }

    /// The directives with these names, in order, in the innermost block that has any.
    fn list(&self, names: &[&str]) -> Vec<&'a Directive> {
        let Some(level) =
            self.0.iter().rfind(|level| names.iter().any(|it| level.by_name.contains_key(it)))
        else {
            return Vec::new();
        };
        match names {
            [name] => level.by_name[name].clone(),
            _ => level.lines.iter().filter(|it| names.contains(&it.name())).copied().collect(),
        }
    }

    /// The directive that applies.
    fn peek(&self, name: &str) -> Option<&'a Directive> {
        self.0.iter().rev().find_map(|level| level.by_name.get(name)?.last()).copied()
    }

    /// The directive that applies, which now counts as converted.
    fn take(&self, cx: &mut Context<'_>, name: &str) -> Option<&'a Directive> {
        self.peek(name).inspect(|it| cx.converted(it.id))
    }

    /// The directive that applies, unless it is `off`.
    fn enabled(&self, cx: &mut Context<'_>, name: &str) -> Option<&'a Directive> {
        self.take(cx, name).filter(|it| it.arg(0) != "off")
    }

    fn timeout_ms(&self, cx: &mut Context<'_>, name: &str) -> Option<u64> {
        self.peek(name).and_then(|it| cx.timeout_ms(it.id, it.arg(0), 1_000))
    }
}
