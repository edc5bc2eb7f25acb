//! ACLs and the conditions of rules.

use super::sample::{Call, Scope, address_in, calls, client, entries, unsupported};
use crate::context::Context;
use crate::directive::is_in;
use crate::files::stem;
use crate::networks::Networks;
use crate::note::{Converted, Note, bad_value, undefined};
use crate::policy::{Cond, Expr, Field, Pattern, StreamTest};
use crate::units::number;

/// HAProxy itself allows 64 words on a line.
const WORD_MAX_COUNT: usize = 256;

/// Bounds the time for one condition. HAProxy itself accepts 64 words on a line.
const CONDITION_MAX_WORD_COUNT: usize = 512;

/// A test that becomes a setting of a rule, because conditions cannot express it.
#[derive(Clone, Debug)]
pub(super) enum Special {
    /// A counter of a stick table is above `max`.
    Counter {
        fetch: String,
        argument: String,
        max: u64,
    },
    Authenticated {
        userlist: String,
        groups: Vec<String>,
    },
    Status(Vec<u16>),
    ContentType(Vec<String>),
}

#[derive(Clone)]
enum Test {
    Plain(Cond),
    Special(Special),
}

/// One of the conditions that `or` joins. Its special test is negated if the flag is set.
#[derive(Clone)]
pub(super) struct Alternative {
    pub(super) cond: Cond,
    pub(super) special: Option<(Special, bool)>,
}

impl Special {
    pub(super) fn misplaced(&self) -> Note {
        match self {
            Self::Counter { fetch, .. } => unsupported(fetch),
            Self::Authenticated { .. } => note!(
                "Rules cannot test who is authenticated. Use the filter's allow list (docs/authentication.md)."
            ),
            Self::Status(_) | Self::ContentType(_) => {
                note!("Only header changes can depend on the response.")
            }
        }
    }
}

impl Alternative {
    /// The condition, in which the special test is unknown.
    pub(super) fn plain(&self) -> Cond {
        self.special
            .as_ref()
            .map_or(self.cond.clone(), |(it, _)| self.cond.and(&it.misplaced().into()))
    }
}

/// The variable that is set once all requests have been checked against this list of users.
pub(super) fn authenticated(userlist: &str) -> String {
    format!("#authenticated {userlist}")
}

/// Splits a rule into its action and its condition, which starts with `if` or `unless`.
pub(super) fn split_condition(words: &[String]) -> (&[String], &[String]) {
    words.split_at(words.iter().position(|it| it == "if" || it == "unless").unwrap_or(words.len()))
}

/// The flags and patterns of an ACL.
#[derive(Default)]
pub(super) struct Values {
    pub(super) method: Option<String>,
    pub(super) ignore_case: bool,
    pub(super) patterns: Vec<String>,
    /// The name of its pattern file.
    pub(super) file: Option<String>,
}

impl Scope<'_, '_> {
    pub(super) fn condition(self, cx: &mut Context<'_>, words: &[String]) -> Cond {
        Cond::any(self.alternatives(cx, words).iter().map(Alternative::plain))
    }

    pub(super) fn alternatives(self, cx: &mut Context<'_>, words: &[String]) -> Vec<Alternative> {
        let always = Alternative { cond: Cond::TRUE, special: None };
        if words.len() > WORD_MAX_COUNT {
            let why = note!("The condition is too long. Move its patterns to a file.");
            return vec![Alternative { cond: why.into(), special: None }];
        }
        let Some((keyword, mut rest)) = words.split_first() else { return vec![always] };
        if rest.len() > CONDITION_MAX_WORD_COUNT {
            return vec![Alternative { cond: bad_value(&rest.join(" ")).into(), special: None }];
        }
        let (mut done, mut open, mut is_negated) = (Vec::new(), vec![always.clone()], false);
        while let Some((word, tail)) = rest.split_first().filter(|_| cx.spend(10 * open.len())) {
            rest = tail;
            let name = word.trim_start_matches('!');
            is_negated ^= (word.len() - name.len()) % 2 == 1;
            let tests = match name {
                "" => continue,
                "or" | "OR" | "||" => {
                    done.append(&mut std::mem::replace(&mut open, vec![always.clone()]));
                    continue;
                }
                "{" => {
                    let (inner, tail) =
                        rest.split_at(rest.iter().position(|it| it == "}").unwrap_or(rest.len()));
                    rest = tail.get(1..).unwrap_or_default();
                    vec![self.test(cx, inner).unwrap_or_else(|why| Test::Plain(why.into()))]
                }
                _ => self.named(cx, name),
            };
            open = extend(&open, tests, std::mem::take(&mut is_negated));
            cx.spend(open.iter().map(|it| it.cond.measure().0).sum());
        }
        done.append(&mut open);
        if keyword == "unless" { negate(&done) } else { done }
    }

    /// The tests of all lines of an ACL, of which one must match.
    fn named(self, cx: &mut Context<'_>, name: &str) -> Vec<Test> {
        cx.spend(self.proxy.all("acl").count() / 4);
        let lines = self.proxy.all("acl").filter(|it| it.arg(0) == name);
        let test = |line: &crate::directive::Directive| {
            let test =
                self.test(cx, line.args_from(1)).unwrap_or_else(|why| Test::Plain(why.into()));
            let unknown =
                if let Test::Plain(cond) = &test { cond.unknown().cloned() } else { None };
            cx.settle(line.id, unknown.map_or(Ok(()), Err));
            test
        };
        let tests: Vec<_> = lines.map(test).collect();
        if tests.is_empty() { vec![Test::Plain(Self::predefined(name))] } else { tests }
    }

    fn predefined(name: &str) -> Cond {
        let method = Expr::from(Field::Method);
        match name {
            "TRUE" | "HTTP" | "HTTP_URL_SLASH" | "WAIT_END" => Cond::TRUE,
            "FALSE" | "HTTP_URL_ABS" | "HTTP_URL_STAR" => Cond::FALSE,
            "REQ_CONTENT" => Cond::Stream(StreamTest::Silent).not(),
            "LOCALHOST" => {
                Cond::source(Networks::parse(["127.0.0.0/8", "::1"]).unwrap_or_default(), None)
            }
            "METH_GET" => method.equals("GET").or(&method.equals("HEAD")),
            _ if name.starts_with("METH_") => method.equals(&name[5..]),
            _ if name.starts_with("HTTP_") || name == "RDP_COOKIE" => unsupported(name).into(),
            _ => undefined(name).into(),
        }
    }

    fn test(self, cx: &mut Context<'_>, words: &[String]) -> Converted<Test> {
        let (criterion, rest) = words.split_first().ok_or_else(|| bad_value("{ }"))?;
        let mut calls = calls(criterion);
        let mut values = values(cx, rest)?;
        if let [source, table] = &calls[..]
            && source.name == "src"
            && table.name.starts_with("table_")
        {
            calls =
                vec![Call { name: table.name.replace("table_", "src_"), args: table.args.clone() }];
        }
        let suffix = calls[0].name.rsplit_once('_').filter(|(fetch, method)| {
            is_in("beg end sub reg dir dom len ip val", method)
                && is_in(
                    "path url base hdr req.hdr shdr cook req.cook urlp url_param ssl_fc_sni",
                    fetch,
                )
                && calls[0].name != "url_ip"
        });
        if let Some((fetch, method)) =
            suffix.map(|(fetch, method)| (fetch.to_owned(), method.to_owned()))
        {
            calls[0].name = fetch;
            values.method.get_or_insert(method.replace("val", "int"));
        }
        if calls[0].name == "http_auth"
            && self.request.variables.contains_key(&authenticated(calls[0].arg(0)))
        {
            return Ok(Test::Plain(Cond::TRUE));
        }
        if let Some(special) = self.special(&calls[0], &values)? {
            return Ok(Test::Special(special));
        }
        let cond = match self.connection_test(&calls, &values)? {
            Some(cond) => cond,
            None => self.string_test(cx, &calls, &values)?,
        };
        Ok(Test::Plain(cond))
    }

    fn special(self, call: &Call, values: &Values) -> Converted<Option<Special>> {
        let name = call.name.as_str();
        let is_content_type = call.arg(0).eq_ignore_ascii_case("content-type");
        Ok(Some(match name {
            "http_auth" | "http_auth_group" => Special::Authenticated {
                userlist: call.arg(0).to_owned(),
                groups: values.patterns.clone(),
            },
            "status" => {
                let test = integers(&values.patterns)?;
                Special::Status((100..600).filter(|it| test(u64::from(*it))).collect())
            }
            "res.hdr" | "hdr" | "shdr"
                if self.is_response
                    && is_content_type
                    && values.patterns.iter().all(|it| it.contains('/')) =>
            {
                let media_type =
                    |it: &String| if it.ends_with('/') { format!("{it}*") } else { it.clone() };
                Special::ContentType(values.patterns.iter().map(media_type).collect())
            }
            _ if is_in("sc_* sc0_* sc1_* sc2_* src_*", name)
                && !is_in("src_port src_is_local *_inc_gpc0 *_inc_gpc1", name) =>
            {
                let bound = values.patterns.get(1).and_then(|it| it.parse::<u64>().ok());
                let max = match (values.patterns.first().map(String::as_str), bound) {
                    (Some("gt"), Some(bound)) => bound,
                    (Some("ge"), Some(bound)) => bound.saturating_sub(1),
                    _ => 0,
                };
                Special::Counter { fetch: name.to_owned(), argument: call.args.join(","), max }
            }
            _ => return Ok(None),
        }))
    }

    /// The tests that do not compare strings.
    fn connection_test(self, calls: &[Call], values: &Values) -> Converted<Option<Cond>> {
        let (call, patterns) = (&calls[0], &values.patterns);
        let is_bare = calls.len() == 1;
        let tls = Cond::Stream(StreamTest::Tls);
        Ok(Some(match call.name.replace("req_", "req.").as_str() {
            "always_true" | "wait_end" | "req.proto_http" => Cond::TRUE,
            "always_false" => Cond::FALSE,
            name if name.contains("_inc_gpc") => Cond::TRUE,
            "ssl_fc" if is_bare && patterns.is_empty() => Cond::Const(self.request.is_tls()),
            "ssl_fc_has_sni" => Expr::from(Field::Sni).is_set(),
            "ssl_c_used" | "ssl_fc_has_crt" if values.method.is_none() => {
                Expr::from(Field::Certificate("fingerprint")).matches(Pattern::Present)
            }
            "src" if is_bare => {
                let networks = Networks::parse(
                    patterns.iter().map(|it| if it == "localhost" { "127.0.0.1" } else { it }),
                )?;
                let masked = self.request.variables.get("src.mask").and_then(|it| it.constant());
                let widen = |it: &String| {
                    format!("{}/{}", it.split('/').next().unwrap_or(it), masked.unwrap_or_default())
                };
                let networks = if masked.is_some() {
                    Networks::parse(patterns.iter().map(widen))?
                } else {
                    networks
                };
                address_in(&client(self.request), &networks, values.file.as_deref())
            }
            "req.ssl_hello_type" if patterns == &["1"] => tls,
            // No client of Ballast's TLS stack, or of a current server, speaks SSL 3.
            "req.ssl_ver" if patterns == &["3"] || patterns == &["lt", "3.1"] => Cond::FALSE,
            "req.ssl_alpn" => Cond::Stream(StreamTest::Alpn(patterns.clone())),
            "req.len"
                if integers(patterns)
                    .is_ok_and(|test| test(0) != test(1) && test(1) == test(1 << 20)) =>
            {
                Cond::Stream(StreamTest::Silent).negated_if(integers(patterns)?(1))
            }
            "payload" | "req.payload" if call.arg(0) == "0" && is_bare => {
                let hex = |it: &String| match values.method.as_deref() {
                    None | Some("bin") => it.to_ascii_lowercase(),
                    _ => it.bytes().map(|byte| format!("{byte:02x}")).collect(),
                };
                Cond::any(patterns.iter().map(|it| Cond::Stream(StreamTest::PrefixHex(hex(it)))))
            }
            "hdr_cnt" | "req.hdr_cnt" | "req.fhdr_cnt" if !self.is_response => {
                let (test, name) = (integers(patterns)?, call.arg(0).to_ascii_lowercase());
                let exactly = |count| match count {
                    0 => self.request.header(&name).matches(Pattern::Present).not(),
                    _ if self.request.has_changed(&name) => unsupported(&call.name).into(),
                    _ if call.name == "req.fhdr_cnt" => Cond::HeaderCount(name.clone(), count),
                    _ => has_values(&self.request.header(&name), count),
                };
                let holds_above = test(1 << 20);
                Cond::any((0..16).filter(|it| test(*it) != holds_above).map(exactly))
                    .negated_if(holds_above)
            }
            _ => return Ok(None),
        }))
    }
}

fn values(cx: &mut Context<'_>, words: &[String]) -> Converted<Values> {
    let (mut values, mut words) = (Values::default(), words.iter().peekable());
    let mut is_map = false;
    while let Some(flag) = words.next_if(|it| is_in("-i -m -f -n -M -u --", it)) {
        match flag.as_str() {
            "-i" => values.ignore_case = true,
            "-m" => values.method = words.next().cloned(),
            "-M" => is_map = true,
            "-u" => drop(words.next()),
            "-f" => {
                let path = words.next().ok_or_else(|| bad_value(flag))?;
                let file = cx.read(path)?;
                let lines = entries(&file.text)
                    .map(|it| if is_map { it.split([' ', '\t']).next().unwrap_or(it) } else { it });
                values.patterns.extend(lines.map(str::to_owned));
                values.file = Some(stem(path).to_owned());
            }
            "--" => break,
            _ => {}
        }
    }
    values.patterns.extend(words.cloned());
    Ok(values)
}

/// Reads integer patterns such as `gt 5` or `200:299 404`.
pub(super) fn integers(patterns: &[String]) -> Converted<impl Fn(u64) -> bool> {
    let ranges = ranges(patterns)?;
    Ok(move |value| ranges.iter().any(|it| it.contains(&value)))
}

/// The numbers that integer patterns match. A range without a bound ends at `u64::MAX`.
pub(super) fn ranges(patterns: &[String]) -> Converted<Vec<std::ops::Range<u64>>> {
    let (mut ranges, mut operator) = (Vec::new(), "eq");
    for text in patterns.iter().take(64) {
        if is_in("eq ge gt le lt", text) {
            operator = text;
            continue;
        }
        let (low, high) = text.split_once([':', '-']).unwrap_or((text, text));
        let low: u64 = if low.is_empty() { 0 } else { number(low)? };
        let end = if high.is_empty() { u64::MAX } else { number::<u64>(high)?.saturating_add(1) };
        ranges.push(match operator {
            "ge" => low..u64::MAX,
            "gt" => end..u64::MAX,
            "le" => 0..end,
            "lt" => 0..low,
            _ => low..end,
        });
    }
    ranges.retain(|it| !it.is_empty());
    Ok(ranges)
}

/// Adds an ACL to conditions that are joined by AND.
fn extend(open: &[Alternative], tests: Vec<Test>, is_negated: bool) -> Vec<Alternative> {
    let (mut plain, mut specials) = (Vec::new(), Vec::new());
    for test in tests {
        match test {
            Test::Plain(cond) => plain.push(cond),
            Test::Special(special) => specials.push(special),
        }
    }
    let plain = Cond::any(plain);
    let with =
        |old: &Alternative, cond: &Cond, special: Option<&Special>| match (special, &old.special) {
            (Some(new), Some(_)) => {
                Alternative { cond: old.cond.and(cond).and(&new.misplaced().into()), ..old.clone() }
            }
            _ => Alternative {
                cond: old.cond.and(cond),
                special: special.map(|it| (it.clone(), is_negated)).or(old.special.clone()),
            },
        };
    let mut extended = Vec::new();
    for old in open {
        if is_negated {
            let start = with(old, &plain.not(), None);
            extended.push(specials.iter().fold(start, |all, it| with(&all, &Cond::TRUE, Some(it))));
        } else {
            extended.push(with(old, &plain, None));
            extended.extend(specials.iter().map(|it| with(old, &Cond::TRUE, Some(it))));
        }
    }
    extended.retain(|it| it.cond != Cond::FALSE);
    extended
}

/// The alternatives of `unless`. They can keep one special test.
fn negate(list: &[Alternative]) -> Vec<Alternative> {
    let at = list.iter().position(|it| it.special.is_some());
    let others = list.iter().enumerate().filter(|(i, _)| Some(*i) != at).map(|(_, it)| it.plain());
    let others = Cond::any(others).not();
    let Some(Alternative { cond, special: Some((special, is_negated)) }) = at.map(|at| &list[at])
    else {
        return vec![Alternative { cond: others, special: None }];
    };
    vec![
        Alternative { cond: others.and(&cond.not()), special: None },
        Alternative { cond: others.and(cond), special: Some((special.clone(), !is_negated)) },
    ]
}

/// Whether all lines of a header together have exactly `count` values, which commas outside of quotes separate.
fn has_values(header: &Expr, count: u64) -> Cond {
    const VALUE: &str = r#"(?:[^,"]|"[^"]*")*"#;
    let lines = header.capture("^(.*)$", 1);
    let matches =
        lines.matches_regex(&format!(r#"^(?:{VALUE},){{{}}}{VALUE}(?:"[^"]*)?$"#, count - 1));
    let is_empty = header.matches(Pattern::Present).and(&lines.is_set().not());
    matches.or(&is_empty.and(&Cond::Const(count == 1)))
}
