//! HAProxy: `parse` reads the sections, `frontend` makes virtual servers, and `backend` makes pools.

mod acl;
mod actions;
mod backend;
mod bind;
mod checks;
mod frontend;
mod headers;
mod keywords;
mod legacy;
mod limits;
mod parse;
mod phases;
mod routes;
mod sample;
mod settings;
mod strings;
mod targets;

use std::cell::RefCell;
use std::collections::HashMap;

use crate::Error;
use crate::context::Context;
use crate::directive::{Directive, after};
use crate::note::undefined;

/// All sections.
struct Config<'a> {
    sections: &'a [Directive],
    global: Proxy<'a>,
    proxies: Vec<Proxy<'a>>,
    backends: HashMap<&'a str, usize>,
    /// The Unix and abstract sockets that frontends listen on. Each becomes a loopback port.
    sockets: Vec<&'a str>,
    /// The pool of each backend, by name, use with HTTP and default port.
    pools: RefCell<HashMap<(String, bool, String), String>>,
}

/// A `frontend`, `backend` or `listen` section.
struct Proxy<'a> {
    section: &'a Directive,
    /// The lines of its `defaults`, and then its own.
    lines: Vec<&'a Directive>,
    /// The same, by keyword.
    by_name: HashMap<&'a str, Vec<&'a Directive>>,
}

pub(crate) fn convert(cx: &mut Context<'_>, files: &[String]) -> Result<(), Error> {
    let sections = parse::sections(cx, files)?;
    cx.sections.extend(sections.iter().map(|it| it.id));
    sections.iter().for_each(|section| keywords::classify(cx, section));
    let nothing = Directive { id: crate::context::Id(0), words: Vec::new(), block: None };
    let config = Config::new(cx, &sections, &nothing);
    for proxy in config.proxies.iter().filter(|it| it.section.name() != "backend") {
        frontend::convert(cx, &config, proxy);
    }
    for proxy in config.proxies.iter().filter(|it| it.section.name() == "backend") {
        if !cx.is_settled(proxy.section.id) && proxy.has_servers() {
            backend::pool(cx, &config, proxy, proxy.is_http(), "");
        }
    }
    if cx.resources.has_http() {
        settings::describe_defaults(cx);
    }
    Ok(())
}

impl<'a> Config<'a> {
    fn new(cx: &mut Context<'_>, sections: &'a [Directive], nothing: &'a Directive) -> Self {
        let globals = sections.iter().filter(|it| it.name() == "global");
        let global = Proxy::new(nothing, globals.flat_map(Directive::children).collect());
        let (mut proxies, mut backends) = (Vec::new(), HashMap::new());
        let mut defaults: HashMap<&str, Vec<&Directive>> = HashMap::new();
        let mut latest = "";
        for section in sections {
            let is_defaults = section.name() == "defaults";
            if !is_defaults && !["frontend", "backend", "listen"].contains(&section.name()) {
                continue;
            }
            let parent = after(section.args(), "from");
            if let Some(name) = parent.filter(|it| !defaults.contains_key(it)) {
                cx.invalid(section.id, undefined(name));
            }
            let inherited =
                parent.or((!is_defaults).then_some(latest)).and_then(|it| defaults.get(it));
            let lines: Vec<_> =
                inherited.into_iter().flatten().copied().chain(section.children()).collect();
            if !cx.spend(4 * lines.len()) {
                break;
            }
            if is_defaults {
                latest = if section.arg(0) == "from" { "" } else { section.arg(0) };
                defaults.insert(latest, lines);
                continue;
            }
            if section.name() != "frontend"
                && backends.insert(section.arg(0), proxies.len()).is_some()
            {
                cx.invalid(
                    section.id,
                    note!("`{}` is defined twice. The last definition is used.", section.arg(0)),
                );
            }
            proxies.push(Proxy::new(section, lines));
        }
        let binds = proxies.iter().flat_map(|proxy| proxy.all("bind"));
        let sockets = binds.filter_map(|bind| bind::socket_name(bind.arg(0))).take(1_000).collect();
        Self { sections, global, proxies, backends, sockets, pools: RefCell::default() }
    }

    fn backend(&self, name: &str) -> Option<&Proxy<'a>> {
        self.proxies.get(*self.backends.get(name)?)
    }

    fn section(&self, kind: &str, name: &str) -> Option<&'a Directive> {
        self.sections.iter().find(|it| it.name() == kind && it.arg(0) == name)
    }

    /// `path` below the directory that a global setting such as `crt-base` names.
    fn based(&self, cx: &mut Context<'_>, setting: &str, path: &str) -> String {
        match self.global.last(setting).filter(|_| !path.starts_with('/')) {
            Some(base) => {
                cx.converted(base.id);
                crate::files::join(base.arg(0), path)
            }
            None => path.to_owned(),
        }
    }
}

impl<'a> Proxy<'a> {
    fn new(section: &'a Directive, lines: Vec<&'a Directive>) -> Self {
        let mut by_name: HashMap<_, Vec<_>> = HashMap::new();
        for line in &lines {
            let is_negation = matches!(line.name(), "no" | "default") && line.arg(0) == "option";
            by_name
                .entry(if is_negation { "option" } else { line.name() })
                .or_default()
                .push(*line);
        }
        Self { section, lines, by_name }
    }

    fn name(&self) -> &'a str {
        self.section.arg(0)
    }

    fn all(&self, keyword: &str) -> impl DoubleEndedIterator<Item = &'a Directive> + use<'a, '_> {
        self.by_name.get(keyword).into_iter().flatten().copied()
    }

    fn last(&self, keyword: &str) -> Option<&'a Directive> {
        self.all(keyword).next_back()
    }

    /// The last line that starts with these two words.
    fn setting(&self, keyword: &str, second: &str) -> Option<&'a Directive> {
        self.all(keyword).rfind(|it| it.arg(0) == second)
    }

    /// The line that enables an option. A `no option` line that disables it counts as converted.
    fn option(&self, cx: &mut Context<'_>, name: &str) -> Option<&'a Directive> {
        let line =
            self.all("option").rfind(|it| it.arg(usize::from(it.name() != "option")) == name)?;
        cx.converted(line.id);
        (line.name() == "option").then_some(line)
    }

    fn is_http(&self) -> bool {
        self.last("mode").is_some_and(|mode| mode.arg(0) == "http")
    }

    fn has_servers(&self) -> bool {
        self.last("server").or(self.last("server-template")).is_some()
    }
}
