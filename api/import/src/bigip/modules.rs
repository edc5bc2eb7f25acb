//! The objects of modules other than LTM.

use std::collections::{HashMap, HashSet};

use super::{Objects, tcl};
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::file_name;

/// The kinds of objects that [`object`] returns.
pub(super) const KINDS: &str = "file key-file address-list port-list security firewall";

/// Commands of tmsh and of the shell around it.
const COMMANDS: &str = "save load cd submit publish list show run quit exit echo printf set sleep";

fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c.is_whitespace() || "{}\"".contains(c)).filter(|it| !it.is_empty())
}

/// Reports the object with this text, and returns it if the conversion needs it.
pub(super) fn object(cx: &mut Context<'_>, id: Id, text: &str) -> Option<Directive> {
    let (head, body) = text.split_at(text.find('{').unwrap_or(text.len()));
    let head: Vec<_> = names(head).collect();
    let (module, name) = (head.first()?.trim_start_matches('/'), *head.last()?);
    let has = |list: &str| head.iter().any(|it| is_in(list, it));
    let words: Vec<_> = names(text).collect();
    let is_set = |keys: &str, values: &dyn Fn(&str) -> bool| {
        words.windows(2).any(|it| is_in(keys, it[0]) && values(it[1]))
    };
    let line = |words: &[&str], block| Directive {
        id,
        words: words.iter().map(|it| (*it).to_owned()).collect(),
        block,
    };
    let lines = || {
        let words = tcl::commands(tcl::inner(body.trim_end())).concat();
        let pairs = words.as_chunks().0.iter().map(|[key, value]| {
            let entries = names(value.1).filter(|_| value.1.starts_with('{'));
            line(&[key.1, tcl::inner(value.1)], Some(entries.map(|it| line(&[it], None)).collect()))
        });
        Some(pairs.collect())
    };
    let filters = has("packet-filter") && is_set("action", &|it| is_in("discard reject", it))
        || has("global-policy") && is_set("ip-intelligence-policy", &|it| it != "none")
        || has("global-rules route-domain")
            && is_set("enforced-policy fw-enforced-policy", &|it| it != "none");
    match module {
        "security" | "net" if filters => return Some(line(&["firewall", "", name], None)),
        "security" | "net" if has("address-list") => {
            return Some(line(&["address-list", "", name], lines()));
        }
        "security" | "net" if has("port-list") => {
            return Some(line(&["port-list", "", name], lines()));
        }
        "security" | "asm" | "apm" | "afm" | "api-protection" | "saas" => {
            let scope = if has("global-* device-config") && names(body).next().is_some() {
                "global"
            } else {
                ""
            };
            let references = line(&names(body).collect::<Vec<_>>(), None);
            return Some(line(&["security", scope, name], Some(vec![references])));
        }
        "gtm" => cx.unconverted(
            id,
            note!("Configure global load balancing by hand (docs/global-dns.md)."),
        ),
        "net" if has("packet-filter") => {
            cx.unconverted(id, note!("Filter packets with the node's firewall."));
        }
        _ if is_in(COMMANDS, module) || module.contains(['=', '@']) => {
            cx.not_needed(id, note!("This command changes no object."));
        }
        _ if is_in("net sys cm auth cli analytics wom wam pem ilx mgmt vcmp util", module) => {
            cx.not_needed(id, note!("This configures the device or its network, which the node's operating system does."));
        }
        _ => cx.invalid(id, crate::note::bad_value(module)),
    }
    let kind = head.iter().find(|it| is_in("ssl-cert ssl-key ssl-crl data-group", it));
    kind.filter(|_| module == "sys")
        .map(|it| line(&[if *it == "ssl-key" { "key-file" } else { "file" }, it, name], lines()))
}

/// Reports the security objects that apply to all traffic, or that a virtual server leads to. The others are unused.
pub(super) fn report_used(cx: &mut Context<'_>, objects: &Objects<'_>) {
    let mut by_name: HashMap<_, Vec<_>> = HashMap::new();
    for object in objects.all.iter().filter(|it| it.name() != "virtual") {
        by_name.entry(file_name(object.arg(1))).or_default().push(object);
    }
    let is_root = |it: &&Directive| it.name() == "virtual" || it.arg(0) == "global";
    let (mut pending, mut seen): (Vec<_>, _) =
        (objects.all.iter().filter(is_root).collect(), HashSet::new());
    while let Some(object) = pending.pop() {
        if object.name() == "security" {
            cx.unconverted(object.id, note!("Security modules are not converted. Virtual servers that use them deny all traffic."));
        }
        let words =
            object.children().iter().flat_map(Directive::descendants).flat_map(|it| &it.words);
        for name in words.map(|it| file_name(it)).filter(|it| seen.insert(*it)) {
            pending.extend(by_name.get(name).into_iter().flatten());
        }
    }
}
