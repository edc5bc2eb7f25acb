//! Generates test requests from a rule set's own patterns and phrase lists, in each target and encoding.

use std::sync::Arc;

use crate::operator::Operator;
use crate::rule::{Link, Name, Rule};
use crate::rule_set::{RuleSet, Tuning};
use crate::transaction::{Request, Transaction};
use crate::variable::{Kind, Selector, Source, Target};
pub use text::Random;

mod text;

/// A request and its response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sample {
    /// The request method.
    pub method: String,
    /// The path and query.
    pub target: String,
    /// Such as `HTTP/1.1`.
    pub protocol: String,
    /// The request headers.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The request body.
    pub body: Vec<u8>,
    /// The response status.
    pub status: u16,
    /// The response body, of type `text/html`.
    pub response: Vec<u8>,
}

/// The IDs of the rules that add to an anomaly score.
pub fn detection_rules(set: &RuleSet) -> Vec<u32> {
    scoring(set).map(|rule| rule.id).collect()
}

/// Generates up to `count` distinct samples for each target of each detection rule. A quarter are near misses.
pub fn generate(set: &RuleSet, seed: u64, count: usize) -> Vec<Sample> {
    let (random, mut samples) = (&mut Random(seed), Vec::new());
    for rule in scoring(set) {
        let sources: Vec<_> =
            rule.links.iter().map(|it| text::Generator::new(it, &set.symbols)).collect();
        let width = rule.links.iter().map(|link| link.targets.len()).fold(4, usize::max);
        for turn in 0..count * width {
            let (mut sample, mut values) = (Sample::get("/index"), Vec::<(&Link, Vec<u8>)>::new());
            for (link, source) in rule.links.iter().zip(&sources) {
                let value = source.value(random);
                let is_input =
                    |it: &Target| matches!(it.variable.kind, Kind::Values(_) | Kind::Names(_));
                let is_same =
                    |other: &Link| format!("{:?}", other.targets) == format!("{:?}", link.targets);
                match values.last_mut() {
                    // The link tests the same value again.
                    Some((other, earlier))
                        if !link.targets.iter().any(is_input) || is_same(other) =>
                    {
                        let is_appended = random.below(2) == 0;
                        earlier.extend(b" ".iter().chain(&value).filter(|_| is_appended));
                    }
                    _ if link.targets.iter().any(is_input) => values.push((link, value)),
                    _ => {}
                }
            }
            for (link, value) in values {
                let value = text::disguise(value, &link.transforms, random);
                sample.place(link, &link.targets[turn % link.targets.len()], &value, random);
            }
            samples.push(sample);
        }
    }
    samples.sort();
    samples.dedup();
    samples
}

fn scoring(set: &RuleSet) -> impl Iterator<Item = &Rule> {
    let slots = set.score_slots.as_flattened();
    set.rules.iter().filter(|rule| {
        let mut assignments = rule.links.iter().flat_map(|link| &link.assignments);
        rule.is_logged
            && assignments
                .any(|it| matches!(it.name, Name::Slot(slot) if slots.contains(&Some(slot))))
    })
}

impl Sample {
    /// An ordinary `GET` request.
    pub fn get(target: &str) -> Self {
        let headers = [("Host", "app.test"), ("User-Agent", "sample"), ("Accept", "text/html")];
        Self {
            method: "GET".into(),
            target: target.into(),
            protocol: "HTTP/1.1".into(),
            headers: headers.map(|(name, value)| (name.into(), value.into())).into(),
            body: Vec::new(),
            status: 200,
            response: b"ok".into(),
        }
    }

    /// An ordinary `POST` request.
    pub fn post(content_type: &str, body: impl Into<Vec<u8>>) -> Self {
        let mut sample = Self::get("/index");
        sample.set_body(content_type, body.into());
        sample
    }

    /// Replaces a header.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Self {
        self.set_header(name, Some(value.as_bytes()));
        self
    }

    /// Runs all phases.
    pub fn inspect(&self, tuning: &Arc<Tuning>) -> Transaction {
        let request = Request {
            method: &self.method,
            target: self.target.as_bytes(),
            protocol: &self.protocol,
            client: ([192, 0, 2, 7], 40_000).into(),
            server: ([192, 0, 2, 1], 80).into(),
            id: 1,
            now_s: 0,
        };
        let headers = self.headers.iter().map(|(name, value)| (name.as_bytes(), &value[..]));
        let mut transaction = Transaction::new(Arc::clone(tuning), &request, headers);
        transaction.inspect_request_head();
        if transaction.reads_request_body() {
            transaction.add_request_body(&self.body, true, usize::MAX);
        }
        transaction.inspect_request();
        transaction.inspect_response_head(
            self.status,
            [(&b"Content-Type"[..], &b"text/html"[..])].into_iter(),
        );
        transaction.inspect_response(Some(&self.response));
        transaction.finish();
        transaction
    }

    fn set_header(&mut self, name: &str, value: Option<&[u8]>) {
        self.headers.retain(|header| !header.0.eq_ignore_ascii_case(name));
        self.headers.extend(value.map(|it| (name.into(), text::in_header(it, b""))));
    }

    fn set_body(&mut self, content_type: &str, body: Vec<u8>) {
        self.set_header("Content-Type", Some(content_type.as_bytes()));
        self.set_header("Content-Length", Some(body.len().to_string().as_bytes()));
        (self.method, self.body) = ("POST".into(), body);
    }

    fn set_part(&mut self, name: &[u8], rest_of_head: &[u8], content: &[u8]) {
        let start = b"--B0undary\r\nContent-Disposition: form-data; name=";
        let parts = [
            start,
            &text::quoted(name)[..],
            rest_of_head,
            b"\r\n\r\n",
            content,
            b"\r\n--B0undary--\r\n",
        ];
        self.set_body("multipart/form-data; boundary=B0undary", parts.concat());
    }

    fn place(&mut self, link: &Link, target: &Target, payload: &[u8], random: &mut Random) {
        let (Kind::Values(sources) | Kind::Names(sources)) = target.variable.kind else { return };
        let (name, value): (&[u8], &[u8]) = match (&target.selector, target.variable.kind) {
            (_, Kind::Names(_)) if !payload.is_empty() => (payload, b"1"),
            (Selector::Name(name), _) => (name.as_bytes(), payload),
            _ => (b"field", payload),
        };
        let is_absent =
            target.is_count && matches!(link.operator, Operator::Compare(..)) && payload == b"0";
        let in_url = |bytes, reserved: &[u8]| {
            text::percent(bytes, |it| !it.is_ascii_graphic() || reserved.contains(&it))
        };
        let pair = format!("{}={}", in_url(name, b"%&=+#"), in_url(value, b"%&+#"));
        let file = |name| [b"; filename=", &text::quoted(name)[..]].concat();
        match *random.pick(sources) {
            Source::Query => self.target += &format!("?{pair}"),
            Source::Form => match random.below(3) {
                0 => self.set_body("application/x-www-form-urlencoded", pair.into()),
                1 => self.set_body(
                    "application/json",
                    format!("{{{}:{}}}", text::json(name), text::json(value)).into(),
                ),
                _ => self.set_part(name, b"", value),
            },
            Source::Headers => self.set_header(&in_url(name, b":"), (!is_absent).then_some(value)),
            Source::Cookies => {
                let pair = [text::in_header(name, b";= \t"), text::in_header(value, b";")];
                self.set_header("Cookie", Some(&pair.join(&b'=')));
            }
            Source::Files => self.set_part(name, &file(value), b"content"),
            Source::FileFields => self.set_part(value, &file(b"a.txt"), b"content"),
            Source::PartHeaders => {
                self.set_part(
                    name,
                    &[b"\r\nContent-Type: ", &text::in_header(value, b"")[..]].concat(),
                    b"1",
                );
            }
            Source::XmlText => {
                self.set_body("text/xml", format!("<a><b>{}</b></a>", text::xml(value)).into());
            }
            Source::XmlAttributes => {
                self.set_body("text/xml", format!("<a b=\"{}\">c</a>", text::xml(value)).into());
            }
            Source::Body => {
                self.set_body(
                    random.pick::<&str>(&["text/plain", "application/x-www-form-urlencoded"]),
                    value.into(),
                );
            }
            Source::QueryString => self.target += &format!("?{}", in_url(value, b"#")),
            Source::Path | Source::Basename | Source::Uri => {
                self.target = format!("/{}", in_url(value, b"%?#"));
            }
            Source::RawUri | Source::Line => self.target = format!("/{}", in_url(value, b"#")),
            Source::Method if !value.is_empty() => self.method = in_url(value, b""),
            Source::Protocol => self.protocol = format!("HTTP/{}", random.pick(&["1.1", "0.8"])),
            Source::Status => self.status = *random.pick(&[404, 500, 503]),
            Source::ResponseBody => self.response = value.into(),
            _ => {}
        }
    }
}
