//! One-line descriptions of a rule's condition and action.

use serde_json::Value;

use super::{entries, is_set};
use crate::i18n::{say, tr};

/// Most values of a list that are shown.
const LISTED_MAX_COUNT: usize = 4;
/// Longest value that is shown in full.
const VALUE_MAX_CHARS: usize = 80;

/// A part of a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Span {
    Text(String),
    /// Something that the user entered.
    Value(String),
}

/// Which requests a rule matches.
pub(crate) fn condition(rule: &Value) -> Vec<Span> {
    let mut line = Line::default();
    if is_set(&rule["routes"]) {
        line.text(tr!("Served by route ")).list(&rule["routes"]);
        if is_set(&rule["when"]) {
            line.text(tr!(" AND ")).condition(&rule["when"], true);
        }
    } else if is_set(&rule["except_routes"]) {
        line.text(tr!("Not served by route ")).list(&rule["except_routes"]);
        if is_set(&rule["when"]) {
            line.text(tr!(" AND ")).condition(&rule["when"], true);
        }
    } else {
        line.condition(&rule["when"], false);
    }
    line.0
}

/// What a rule does: its checks in evaluation order, its modifications, and its final action.
pub(crate) fn action(rule: &Value) -> Vec<Span> {
    let mut line = Line::default();
    line.checks(rule);
    line.modifications(rule);
    line.overrides(rule);
    line.filters(&rule["filters"]);
    line.action(&rule["action"]);
    line.0
}

/// What a protection checks. `rule` is the protection in the form of a rule.
pub(crate) fn checks(rule: &Value) -> Vec<Span> {
    let mut line = Line::default();
    line.checks(rule);
    line.filters(&rule["filters"]);
    if is_set(&rule["action"]) {
        line.action(&rule["action"]);
    }
    line.0
}

/// What a set of filters does. Empty if there are none.
pub(crate) fn filters(filters: &Value) -> Vec<Span> {
    let mut line = Line::default();
    line.filters(filters);
    line.0
}

#[derive(Default)]
struct Line(Vec<Span>);

impl Line {
    fn text(&mut self, text: impl Into<String>) -> &mut Self {
        self.0.push(Span::Text(text.into()));
        self
    }

    /// Starts the next thing that the rule does.
    fn step(&mut self, text: &str) -> &mut Self {
        if !self.0.is_empty() {
            self.text(" · ");
        }
        self.text(text)
    }

    fn value(&mut self, value: &Value) -> &mut Self {
        let mut text = plain(value);
        if let Some((end, _)) = text.char_indices().nth(VALUE_MAX_CHARS) {
            text.replace_range(end.., "…");
        }
        self.0.push(Span::Value(text));
        self
    }

    /// A value to compare with, quoted if it is empty, padded, or with `is_typed` a string that reads as another type.
    fn literal(&mut self, value: &Value, is_typed: bool) -> &mut Self {
        let is_ambiguous = value.as_str().is_some_and(|text| {
            let is_other_type = text.parse::<i64>().is_ok() || text.parse::<bool>().is_ok();
            text.is_empty() || text.trim() != text || (is_typed && is_other_type)
        });
        if is_ambiguous { self.value(&Value::from(value.to_string())) } else { self.value(value) }
    }

    fn list(&mut self, list: &Value) -> &mut Self {
        let list = entries(list);
        self.value(list.first().unwrap_or(&Value::Null));
        for entry in list.iter().take(LISTED_MAX_COUNT).skip(1) {
            self.text(", ").value(entry);
        }
        match list.len().saturating_sub(LISTED_MAX_COUNT) {
            0 => self,
            more => self.text(say!(" (+{more} more)", more)),
        }
    }

    fn condition(&mut self, when: &Value, is_nested: bool) -> &mut Self {
        let Some((kind, value)) = when.as_object().and_then(|it| it.iter().next()) else {
            return self.text(tr!("All requests"));
        };
        match kind.as_str() {
            "all" if entries(value).is_empty() => self.text(tr!("All requests")),
            "any" if entries(value).is_empty() => self.text(tr!("No requests")),
            "all" => self.joined(entries(value), tr!(" AND "), is_nested),
            "any" => self.joined(entries(value), tr!(" OR "), is_nested),
            "not" => self.text(tr!("NOT (")).condition(value, false).text(")"),
            "path" => self.text(tr!("Path")).comparison(value),
            "header" => self.text(tr!("Header ")).value(&value["name"]).comparison(value),
            "cookie" => self.text("Cookie ").value(&value["name"]).comparison(value),
            "query" => self.text(tr!("Query parameter ")).value(&value["name"]).comparison(value),
            "host" => self.text(tr!("Host is ")).list(value),
            "method" => self.text(tr!("Method is ")).list(value),
            "content_type" => self.text(tr!("Content type is ")).list(value),
            "source" => self.text(tr!("Client IP is in ")).list(value),
            "region" => self.text(tr!("Client is in region ")).list(value),
            "scheme" => self.text(tr!("Scheme is ")).value(value),
            "port" => self.text(tr!("Port is ")).list(value),
            "sni" => self.text(tr!("SNI is ")).list(value),
            "uri" => self.text(tr!("Path and query")).comparison(value),
            "variable" => self.text(tr!("Variable ")).value(&value["name"]).comparison(value),
            "client_certificate" => self.certificate(value),
            "pool_down" => {
                self.text(tr!("Pool ")).value(&value["pool"]);
                match value["min_members"].as_u64().filter(|it| *it > 1) {
                    Some(min) => self.text(say!(" has fewer than {min} available members", min)),
                    None => self.text(tr!(" is down")),
                }
            }
            _ => self.value(when),
        }
    }

    fn certificate(&mut self, test: &Value) -> &mut Self {
        let is_compared = ["equals", "prefix", "regex"].iter().any(|it| is_set(&test[it]));
        let field = test["field"].as_str().or(is_compared.then_some("fingerprint"));
        match field {
            Some(field) => {
                self.text(tr!("Client certificate ")).value(&field.into()).comparison(test)
            }
            None => self.text(tr!("Client certificate is verified")),
        }
    }

    fn joined(&mut self, conditions: &[Value], operator: &str, is_nested: bool) -> &mut Self {
        let (open, close) = if is_nested { ("(", ")") } else { ("", "") };
        for (at, inner) in conditions.iter().enumerate() {
            self.text(if at == 0 { open } else { operator }).condition(inner, true);
        }
        self.text(close)
    }

    fn comparison(&mut self, test: &Value) -> &mut Self {
        let starts = tr!(" starts with ");
        let comparisons = [
            ("exact", tr!(" is "), ""),
            ("equals", tr!(" is "), ""),
            ("prefix", starts, ""),
            ("prefix_ignore_case", starts, tr!(" (case-insensitive)")),
            ("regex", tr!(" matches "), ""),
        ];
        match comparisons.into_iter().find(|(field, ..)| !test[*field].is_null()) {
            Some(("equals", verb, _)) => self.text(verb).literal(&test["equals"], false),
            Some((field, verb, note)) => self.text(verb).value(&test[field]).text(note),
            None => self.text(tr!(" is present")),
        };
        match test["count"].as_u64() {
            Some(1) => self.text(tr!(" exactly once")),
            Some(count) => self.text(say!(" exactly {count} times", count)),
            None => self,
        }
    }

    fn checks(&mut self, rule: &Value) {
        if is_set(&rule["allow_sources"]) {
            self.step(tr!("Allow only ")).list(&rule["allow_sources"]);
        }
        if is_set(&rule["deny_regions"]) {
            self.step(tr!("Deny regions ")).list(&rule["deny_regions"]);
        }
        let jwt = &rule["require_jwt"];
        if is_set(jwt) {
            self.step(tr!("Require JWT from ")).value(&jwt["provider"]);
            for (place, text) in [
                ("header", tr!(" in header ")),
                ("query", tr!(" in query parameter ")),
                ("cookie", tr!(" in cookie ")),
            ] {
                if is_set(&jwt["token_from"][place]) {
                    self.text(text).value(&jwt["token_from"][place]);
                }
            }
            if is_set(&jwt["scopes"]) {
                self.text(tr!(", scope ")).list(&jwt["scopes"]);
            }
            for (name, test) in jwt["claims"].as_object().into_iter().flatten() {
                self.text(tr!(", claim ")).value(&Value::from(name.as_str()));
                match test.get("contains") {
                    Some(value) => self.text(tr!(" contains ")).literal(value, true),
                    None => self.text(tr!(" is " @ "after a name")).literal(&test["equals"], true),
                };
            }
        }
        for limit in entries(&rule["rate_limits"]) {
            let requests = plain(&limit["requests"]);
            let rate = match limit["interval_s"].as_u64().unwrap_or(1) {
                1 => format!("{requests}/s"),
                seconds => format!("{requests}/{seconds} s"),
            };
            self.step(tr!("Rate limit ")).value(&Value::from(rate)).text(tr!(" per "));
            let address = [Value::from("address")];
            let key = Some(entries(&limit["key"])).filter(|key| !key.is_empty());
            for (at, part) in key.unwrap_or(&address).iter().enumerate() {
                self.text(if at == 0 { "" } else { " + " }).key(part);
            }
            if is_set(&limit["zone"]) {
                self.text(tr!(", zone ")).value(&limit["zone"]);
            }
        }
    }

    /// A part of a rate limit key, or what keeps a client on one side of a split.
    fn key(&mut self, part: &Value) -> &mut Self {
        let named = part.as_object().and_then(|it| it.iter().next());
        match (part.as_str(), named.map(|(kind, name)| (kind.as_str(), name))) {
            (Some("address" | "source"), _) => self.text(tr!("client IP")),
            (Some("host"), _) => self.text(tr!("host")),
            (Some("path"), _) => self.text(tr!("path")),
            (_, Some(("header", name))) => self.text(tr!("header ")).value(name),
            (_, Some(("cookie", name))) => self.text(tr!("cookie ")).value(name),
            (_, Some(("claim", name))) => self.text(tr!("claim ")).value(name),
            _ => self.value(part),
        }
    }

    fn modifications(&mut self, rule: &Value) {
        if is_set(&rule["variables"]) {
            let names = entries(&rule["variables"]).iter().map(|it| it["name"].clone());
            self.step(tr!("Set variables ")).list(&names.collect());
        }
        if is_set(&rule["rewrite"]) {
            self.step(tr!("Rewrite ")).target(&rule["rewrite"]);
        }
        for (field, modify, remove) in [
            ("request_headers", tr!("Modify request headers "), tr!("Remove request headers ")),
            ("response_headers", tr!("Modify response headers "), tr!("Remove response headers ")),
        ] {
            let (edits, length) = (&rule[field], self.0.len());
            if is_set(&edits["remove"]) {
                self.step(remove).list(&edits["remove"]);
            }
            let written = ["set", "add"].into_iter().filter_map(|it| edits[it].as_object());
            let written = written.flat_map(|it| it.keys()).map(String::as_str);
            let replaced = entries(&edits["replace"]).iter().filter_map(|it| it["name"].as_str());
            let names: Value = replaced.chain(written).collect();
            if is_set(&names) {
                self.step(modify).list(&names);
            }
            if is_set(&edits["expires_s"]) {
                self.step(tr!("Expires in ")).value(&edits["expires_s"]).text(tr!(" s"));
            }
            let statuses =
                entries(&edits["statuses"]).iter().chain(entries(&edits["status_ranges"]));
            let statuses: Value = statuses.cloned().collect();
            if is_set(&statuses) && self.0.len() > length {
                self.text(tr!(" for status ")).list(&statuses);
            }
            if is_set(&edits["content_types"]) && self.0.len() > length {
                self.text(tr!(" for type ")).list(&edits["content_types"]);
            }
            if is_set(&edits["except_content_types"]) && self.0.len() > length {
                self.text(tr!(" except for type ")).list(&edits["except_content_types"]);
            }
        }
        let mirror = &rule["mirror"];
        if is_set(mirror) {
            let percent = mirror["percent"].as_u64().unwrap_or(100);
            self.step(tr!("Mirror to ")).value(&mirror["pool"]).text(format!(" {percent}%"));
        }
        if is_set(&rule["persistence"]) {
            self.step(tr!("Session persistence ")).value(&rule["persistence"]["type"]);
        }
        if rule["timeouts"].as_object().is_some_and(|it| !it.is_empty()) {
            self.step(tr!("Override timeouts"));
        }
        if is_set(&rule["queue_priority"]) {
            self.step(tr!("Queue priority ")).value(&rule["queue_priority"]);
        }
    }

    /// Settings that replace those of the virtual server.
    fn overrides(&mut self, rule: &Value) {
        if is_set(&rule["body_max_bytes"]) {
            self.step(tr!("Body limit ")).value(&rule["body_max_bytes"]).text(tr!(" bytes"));
        }
        for (field, text) in
            [("access_log", tr!("Access log ")), ("keep_alive", tr!("Keep-alive "))]
        {
            match rule[field].as_bool() {
                Some(true) => self.step(text).text(tr!("on")),
                Some(false) => self.step(text).text(tr!("off")),
                None => self,
            };
        }
    }

    /// Names every filter, with the directory or resource that it uses.
    fn filters(&mut self, filters: &Value) {
        let configured = filters.as_object().into_iter().flatten().filter(|(_, it)| it.is_object());
        for (name, settings) in configured {
            self.step(filter_title(name, settings).unwrap_or(name));
            let sources =
                ["root", "credential_set", "pool", "rule_set"].map(|field| &settings[field]);
            if let Some(source) = sources.into_iter().find(|it| it.is_string()) {
                self.text(" (").value(source).text(")");
            } else if is_set(&settings["scripts"]) {
                self.text(" (").list(&settings["scripts"]).text(")");
            }
        }
        if is_set(&filters["disable"]) {
            self.step(tr!("Disable filters ")).list(&filters["disable"]);
        }
    }

    fn action(&mut self, action: &Value) {
        if action == "stop" {
            self.step(tr!("Stop evaluating rules"));
            return;
        }
        if action == "close" {
            self.step(tr!("Close without a response"));
            return;
        }
        let Some((kind, value)) = action.as_object().and_then(|it| it.iter().next()) else {
            self.step(tr!("Continue"));
            return;
        };
        match kind.as_str() {
            "pool" => self.step(tr!("Forward to ")).value(value),
            "split" => self.step(tr!("Split ")).shares(value),
            "redirect" => {
                let status = value["status"].as_u64().unwrap_or(302);
                self.step(tr!("Redirect ")).text(format!("({status}) ")).target(value)
            }
            "respond" => self.step(tr!("Respond with ")).value(&value["status"]),
            _ => self.step("").value(action),
        };
    }

    fn shares(&mut self, split: &Value) -> &mut Self {
        for (at, share) in entries(&split["pools"]).iter().enumerate() {
            let percent = plain(&share["percent"]);
            self.text(if at == 0 { "" } else { ", " }).value(&share["pool"]);
            self.text(format!(" {percent}%"));
        }
        if is_set(&split["stable_by"]) {
            self.text(tr!(" by ")).key(&split["stable_by"]);
        }
        self
    }

    /// The parts of the URL that a redirect or rewrite changes.
    fn target(&mut self, target: &Value) -> &mut Self {
        let (path, query) = (&target["path"], &target["query"]);
        let (prefix, regex, unchanged) = (&path["prefix"], &path["regex"], &Value::Null);
        let changes = [
            (tr!("scheme "), unchanged, &target["scheme"]),
            (tr!("host "), unchanged, &target["host"]),
            (tr!("port "), unchanged, &target["port"]),
            (tr!("path "), unchanged, &path["set"]),
            (tr!("prefix "), &prefix["from"], &prefix["to"]),
            (tr!("path "), &regex["pattern"], &regex["to"]),
            (tr!("query "), unchanged, &query["set"]),
        ];
        let mut separator = "";
        for (part, from, to) in changes.into_iter().filter(|(.., to)| !to.is_null()) {
            self.text(separator).text(part);
            if !from.is_null() {
                self.value(from).text(" ");
            }
            self.text("→ ").value(to);
            separator = ", ";
        }
        if query == "drop" {
            self.text(separator).text(tr!("drop query"));
        }
        self
    }
}

/// What a filter is called in a description. `None` for a filter that only a newer node knows.
fn filter_title(name: &str, settings: &Value) -> Option<&'static str> {
    Some(match name {
        "api_key" => tr!("Require an API key"),
        "basic_auth" => tr!("Require a password"),
        "cache" => tr!("Caching"),
        "cache_purge" => tr!("Accept PURGE requests"),
        "challenge" => tr!("Browser challenge"),
        "compression" => tr!("Compression"),
        "bandwidth" => tr!("Bandwidth limit"),
        "cors" => "CORS",
        "error_pages" => tr!("Error pages"),
        "forward_auth" => tr!("Forward authentication"),
        "lua" => tr!("Lua scripts"),
        "static_files" => tr!("Static files"),
        "substitution" => tr!("Body substitution"),
        "url_mapping" => tr!("URL mapping"),
        "waf" if settings["mode"] == "block" => tr!("WAF, blocking"),
        "waf" if settings["mode"] == "off" => tr!("WAF, off"),
        "waf" => tr!("WAF, detecting only"),
        _ => return None,
    })
}

/// A value without quotes; an ellipsis if it is still missing.
fn plain(value: &Value) -> String {
    match value {
        Value::String(text) if !text.is_empty() => text.clone(),
        Value::String(_) | Value::Null => "…".to_owned(),
        other => other.to_string(),
    }
}
