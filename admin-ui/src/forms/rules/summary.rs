//! One-line descriptions of a rule's condition and action.

use serde_json::Value;

use super::{entries, is_set};
use crate::i18n::{either, say};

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
    line.condition(&rule["when"], false);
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

#[derive(Default)]
struct Line(Vec<Span>);

impl Line {
    fn text(&mut self, text: impl Into<String>) -> &mut Self {
        self.0.push(Span::Text(text.into()));
        self
    }

    fn say(&mut self, english: &'static str, chinese: &'static str) -> &mut Self {
        self.text(either(english, chinese))
    }

    /// Starts the next thing that the rule does.
    fn step(&mut self, english: &'static str, chinese: &'static str) -> &mut Self {
        if !self.0.is_empty() {
            self.text(" · ");
        }
        self.say(english, chinese)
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
            more => self.text(say!(" (+{more} more)", "（另有 {more} 项）")),
        }
    }

    fn condition(&mut self, when: &Value, is_nested: bool) -> &mut Self {
        let Some((kind, value)) = when.as_object().and_then(|it| it.iter().next()) else {
            return self.say("All requests", "所有请求");
        };
        match kind.as_str() {
            "all" if entries(value).is_empty() => self.say("All requests", "所有请求"),
            "any" if entries(value).is_empty() => self.say("No requests", "不匹配任何请求"),
            "all" => self.joined(entries(value), either(" AND ", " 且 "), is_nested),
            "any" => self.joined(entries(value), either(" OR ", " 或 "), is_nested),
            "not" => self.say("NOT (", "非 (").condition(value, false).text(")"),
            "path" => self.say("Path", "路径").comparison(value),
            "header" => self.say("Header ", "请求头 ").value(&value["name"]).comparison(value),
            "cookie" => self.text("Cookie ").value(&value["name"]).comparison(value),
            "query" => {
                self.say("Query parameter ", "查询参数 ").value(&value["name"]).comparison(value)
            }
            "host" => self.say("Host is ", "主机为 ").list(value),
            "method" => self.say("Method is ", "方法为 ").list(value),
            "content_type" => self.say("Content type is ", "内容类型为 ").list(value),
            "source" => self.say("Client IP is in ", "客户端 IP 属于 ").list(value),
            "region" => self.say("Client is in region ", "客户端属于地区 ").list(value),
            "scheme" => self.say("Scheme is ", "协议为 ").value(value),
            "port" => self.say("Port is ", "端口为 ").list(value),
            "sni" => self.say("SNI is ", "SNI 为 ").list(value),
            "uri" => self.say("Path and query", "路径和查询字符串").comparison(value),
            "variable" => self.say("Variable ", "变量 ").value(&value["name"]).comparison(value),
            "client_certificate" => self.certificate(value),
            "pool_down" => {
                self.say("Pool ", "服务器池 ").value(&value["pool"]);
                match value["min_members"].as_u64().filter(|it| *it > 1) {
                    Some(min) => self.text(say!(
                        " has fewer than {min} available members",
                        " 的可用成员少于 {min} 个"
                    )),
                    None => self.say(" is down", " 不可用"),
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
                self.say("Client certificate ", "客户端证书 ").value(&field.into()).comparison(test)
            }
            None => self.say("Client certificate is verified", "客户端证书已验证"),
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
        let starts = either(" starts with ", "前缀为 ");
        let comparisons = [
            ("exact", either(" is ", "为 "), ""),
            ("equals", either(" is ", "为 "), ""),
            ("prefix", starts, ""),
            ("prefix_ignore_case", starts, either(" (case-insensitive)", "（忽略大小写）")),
            ("regex", either(" matches ", "匹配正则 "), ""),
        ];
        match comparisons.into_iter().find(|(field, ..)| !test[*field].is_null()) {
            Some(("equals", verb, _)) => self.text(verb).literal(&test["equals"], false),
            Some((field, verb, note)) => self.text(verb).value(&test[field]).text(note),
            None => self.say(" is present", "存在"),
        };
        match test["count"].as_u64() {
            Some(1) => self.say(" exactly once", "（恰好 1 次）"),
            Some(count) => self.text(say!(" exactly {count} times", "（恰好 {count} 次）")),
            None => self,
        }
    }

    fn checks(&mut self, rule: &Value) {
        if is_set(&rule["allow_sources"]) {
            self.step("Allow only ", "仅允许 ").list(&rule["allow_sources"]);
        }
        if is_set(&rule["deny_regions"]) {
            self.step("Deny regions ", "拒绝地区 ").list(&rule["deny_regions"]);
        }
        let jwt = &rule["require_jwt"];
        if is_set(jwt) {
            self.step("Require JWT from ", "要求 JWT，签发方 ").value(&jwt["provider"]);
            for (place, english, chinese) in [
                ("header", " in header ", "，位于请求头 "),
                ("query", " in query parameter ", "，位于查询参数 "),
                ("cookie", " in cookie ", "，位于 Cookie "),
            ] {
                if is_set(&jwt["token_from"][place]) {
                    self.say(english, chinese).value(&jwt["token_from"][place]);
                }
            }
            if is_set(&jwt["scopes"]) {
                self.say(", scope ", "，权限范围 ").list(&jwt["scopes"]);
            }
            for (name, test) in jwt["claims"].as_object().into_iter().flatten() {
                self.say(", claim ", "，声明 ").value(&Value::from(name.as_str()));
                match test.get("contains") {
                    Some(value) => self.say(" contains ", " 包含 ").literal(value, true),
                    None => self.say(" is ", " 为 ").literal(&test["equals"], true),
                };
            }
        }
        for limit in entries(&rule["rate_limits"]) {
            let requests = plain(&limit["requests"]);
            let rate = match limit["interval_s"].as_u64().unwrap_or(1) {
                1 => format!("{requests}/s"),
                seconds => format!("{requests}/{seconds} s"),
            };
            self.step("Rate limit ", "限速 ").value(&Value::from(rate)).say(" per ", "，按");
            let address = [Value::from("address")];
            let key = Some(entries(&limit["key"])).filter(|key| !key.is_empty());
            for (at, part) in key.unwrap_or(&address).iter().enumerate() {
                self.text(if at == 0 { "" } else { " + " }).key(part);
            }
            if is_set(&limit["zone"]) {
                self.say(", zone ", "，共享计数器 ").value(&limit["zone"]);
            }
        }
    }

    /// A part of a rate limit key, or what keeps a client on one side of a split.
    fn key(&mut self, part: &Value) -> &mut Self {
        let named = part.as_object().and_then(|it| it.iter().next());
        match (part.as_str(), named.map(|(kind, name)| (kind.as_str(), name))) {
            (Some("address" | "source"), _) => self.say("client IP", "客户端 IP"),
            (Some("host"), _) => self.say("host", "主机"),
            (Some("path"), _) => self.say("path", "路径"),
            (_, Some(("header", name))) => self.say("header ", "请求头 ").value(name),
            (_, Some(("cookie", name))) => self.say("cookie ", " Cookie ").value(name),
            (_, Some(("claim", name))) => self.say("claim ", "声明 ").value(name),
            _ => self.value(part),
        }
    }

    fn modifications(&mut self, rule: &Value) {
        if is_set(&rule["variables"]) {
            let names = entries(&rule["variables"]).iter().map(|it| it["name"].clone());
            self.step("Set variables ", "设置变量 ").list(&names.collect());
        }
        if is_set(&rule["rewrite"]) {
            self.step("Rewrite ", "改写 ").target(&rule["rewrite"]);
        }
        for (field, [modify, modify_zh], [remove, remove_zh]) in [
            (
                "request_headers",
                ["Modify request headers ", "修改请求头 "],
                ["Remove request headers ", "移除请求头 "],
            ),
            (
                "response_headers",
                ["Modify response headers ", "修改响应头 "],
                ["Remove response headers ", "移除响应头 "],
            ),
        ] {
            let (edits, length) = (&rule[field], self.0.len());
            if is_set(&edits["remove"]) {
                self.step(remove, remove_zh).list(&edits["remove"]);
            }
            let written = ["set", "add"].into_iter().filter_map(|it| edits[it].as_object());
            let written = written.flat_map(|it| it.keys()).map(String::as_str);
            let replaced = entries(&edits["replace"]).iter().filter_map(|it| it["name"].as_str());
            let names: Value = replaced.chain(written).collect();
            if is_set(&names) {
                self.step(modify, modify_zh).list(&names);
            }
            if is_set(&edits["expires_s"]) {
                self.step("Expires in ", "有效期 ").value(&edits["expires_s"]).say(" s", " 秒");
            }
            let statuses =
                entries(&edits["statuses"]).iter().chain(entries(&edits["status_ranges"]));
            let statuses: Value = statuses.cloned().collect();
            if is_set(&statuses) && self.0.len() > length {
                self.say(" for status ", "，限状态码 ").list(&statuses);
            }
            if is_set(&edits["content_types"]) && self.0.len() > length {
                self.say(" for type ", "，限类型 ").list(&edits["content_types"]);
            }
            if is_set(&edits["except_content_types"]) && self.0.len() > length {
                self.say(" except for type ", "，排除类型 ").list(&edits["except_content_types"]);
            }
        }
        let mirror = &rule["mirror"];
        if is_set(mirror) {
            let percent = mirror["percent"].as_u64().unwrap_or(100);
            self.step("Mirror to ", "镜像到 ").value(&mirror["pool"]).text(format!(" {percent}%"));
        }
        if is_set(&rule["persistence"]) {
            self.step("Session persistence ", "会话保持 ").value(&rule["persistence"]["type"]);
        }
        if rule["timeouts"].as_object().is_some_and(|it| !it.is_empty()) {
            self.step("Override timeouts", "覆盖超时");
        }
        if is_set(&rule["queue_priority"]) {
            self.step("Queue priority ", "排队优先级 ").value(&rule["queue_priority"]);
        }
    }

    /// Settings that replace those of the virtual server.
    fn overrides(&mut self, rule: &Value) {
        if is_set(&rule["body_max_bytes"]) {
            self.step("Body limit ", "请求体上限 ")
                .value(&rule["body_max_bytes"])
                .say(" bytes", " 字节");
        }
        for (field, english, chinese) in
            [("access_log", "Access log ", "访问日志"), ("keep_alive", "Keep-alive ", "长连接")]
        {
            match rule[field].as_bool() {
                Some(true) => self.step(english, chinese).say("on", "开启"),
                Some(false) => self.step(english, chinese).say("off", "关闭"),
                None => self,
            };
        }
    }

    /// Names every filter, with the directory or resource that it uses.
    fn filters(&mut self, filters: &Value) {
        let configured = filters.as_object().into_iter().flatten().filter(|(_, it)| it.is_object());
        for (at, (name, settings)) in configured.enumerate() {
            if at == 0 {
                self.step("Filters ", "过滤器 ")
            } else {
                self.text(", ")
            };
            self.value(&name.as_str().into());
            let sources = ["root", "credential_set", "pool"].map(|field| &settings[field]);
            if let Some(source) = sources.into_iter().find(|it| it.is_string()) {
                self.text(" (").value(source).text(")");
            } else if is_set(&settings["scripts"]) {
                self.text(" (").list(&settings["scripts"]).text(")");
            }
        }
        if is_set(&filters["disable"]) {
            self.step("Disable filters ", "停用过滤器 ").list(&filters["disable"]);
        }
    }

    fn action(&mut self, action: &Value) {
        if action == "stop" {
            self.step("Stop evaluating rules", "停止匹配规则");
            return;
        }
        if action == "close" {
            self.step("Close without a response", "关闭连接，不返回响应");
            return;
        }
        let Some((kind, value)) = action.as_object().and_then(|it| it.iter().next()) else {
            self.step("Continue", "继续");
            return;
        };
        match kind.as_str() {
            "pool" => self.step("Forward to ", "转发到 ").value(value),
            "split" => self.step("Split ", "分流 ").shares(value),
            "redirect" => {
                let status = value["status"].as_u64().unwrap_or(302);
                self.step("Redirect ", "重定向 ").text(format!("({status}) ")).target(value)
            }
            "respond" => self.step("Respond with ", "直接响应 ").value(&value["status"]),
            _ => self.step("", "").value(action),
        };
    }

    fn shares(&mut self, split: &Value) -> &mut Self {
        for (at, share) in entries(&split["pools"]).iter().enumerate() {
            let percent = plain(&share["percent"]);
            self.text(if at == 0 { "" } else { ", " }).value(&share["pool"]);
            self.text(format!(" {percent}%"));
        }
        if is_set(&split["stable_by"]) {
            self.say(" by ", "，按").key(&split["stable_by"]);
        }
        self
    }

    /// The parts of the URL that a redirect or rewrite changes.
    fn target(&mut self, target: &Value) -> &mut Self {
        let (path, query) = (&target["path"], &target["query"]);
        let (prefix, regex, unchanged) = (&path["prefix"], &path["regex"], &Value::Null);
        let changes = [
            (either("scheme ", "协议 "), unchanged, &target["scheme"]),
            (either("host ", "主机 "), unchanged, &target["host"]),
            (either("port ", "端口 "), unchanged, &target["port"]),
            (either("path ", "路径 "), unchanged, &path["set"]),
            (either("prefix ", "前缀 "), &prefix["from"], &prefix["to"]),
            (either("path ", "路径 "), &regex["pattern"], &regex["to"]),
            (either("query ", "查询字符串 "), unchanged, &query["set"]),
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
            self.text(separator).say("drop query", "去除查询字符串");
        }
        self
    }
}

/// A value without quotes; an ellipsis if it is still missing.
fn plain(value: &Value) -> String {
    match value {
        Value::String(text) if !text.is_empty() => text.clone(),
        Value::String(_) | Value::Null => "…".to_owned(),
        other => other.to_string(),
    }
}
