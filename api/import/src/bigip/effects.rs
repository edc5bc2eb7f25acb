//! What Tcl that is not converted may do.

use crate::directive::{Directive, is_in};

fn tokens(words: &[String]) -> impl Iterator<Item = &str> {
    let pieces = words
        .iter()
        .flat_map(|it| it.split(|c| matches!(c, '\t'..=' ' | '{' | '}' | '[' | ']' | ';')));
    pieces.filter(|it| !it.is_empty())
}

fn all_tokens(command: &Directive) -> Vec<&str> {
    command.descendants().into_iter().flat_map(|it| tokens(&it.words)).collect()
}

/// Whether it may refuse a client.
pub(super) fn may_refuse(command: &Directive) -> bool {
    let words = all_tokens(command);
    let refuses = |it: &&str| {
        matches!(*it, "reject" | "drop" | "discard" | "TCP::close" | "UDP::drop")
            || it.starts_with("ACCESS::")
            || it.starts_with("AUTH::")
    };
    let has = |first, second| words.windows(2).any(|it| it[0] == first && is_in(second, it[1]));
    words.iter().any(refuses)
        || has("HTTP::respond", "401 403 404")
        || has("SSL::cert", "mode")
        || command.descendants().iter().any(|it| it.name() == "virtual")
}

/// Whether it calls a procedure.
pub(super) fn calls(command: &Directive) -> bool {
    all_tokens(command).contains(&"call")
}

/// The headers whose values from the client it may remove or replace.
pub(super) fn cleared_headers(command: &Directive) -> Vec<&str> {
    let words = all_tokens(command);
    let edits =
        words.windows(3).filter(|it| it[0] == "HTTP::header" && is_in("remove replace", it[1]));
    let is_standard = |it: &str| {
        is_in("host cookie authorization accept* content-* user-agent", &it.to_ascii_lowercase())
    };
    edits.map(|it| it[2].trim_matches('"')).filter(|it| !is_standard(it)).collect()
}

/// Whether it may keep a response out of the cache, or from other clients.
pub(super) fn may_limit_cache(command: &Directive) -> bool {
    let limits = "CACHE::disable CACHE::userkey CACHE::uri CACHE::useragent CACHE::expire";
    all_tokens(command).iter().any(|it| it.starts_with("CACHE::") && is_in(limits, it))
}

/// The variables that these words may write. Any argument of a command such as `regexp` counts if it `is_known`.
pub(super) fn written(words: &[String], is_known: impl Fn(&str) -> bool) -> Vec<&str> {
    let words: Vec<_> = tokens(words).collect();
    let is_write =
        |it: &&[&str]| matches!(it[0], "set" | "append" | "lappend" | "incr" | "unset" | "foreach");
    let has_outputs =
        words.iter().any(|it| matches!(*it, "regexp" | "regsub" | "scan" | "catch" | "lassign"));
    let outputs = words.iter().copied().filter(|it| has_outputs && is_known(it));
    words.windows(2).filter(is_write).map(|it| it[1]).chain(outputs).collect()
}
