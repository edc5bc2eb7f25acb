//! Converts a single `server` block that was assembled from snippets, for the Kubernetes controller.
//!
//! Invariant: a snippet can change and refuse requests, but it cannot name a file or an upstream. Its authors need not be
//! trusted with the nodes.

use std::rc::Rc;

use serde_json::{Value, json};

use super::lexer::{Kind, Lexer};
use super::listen::Server;
use super::location::{self, Pass};
use super::{Config, keywords};
use crate::context::{Context, FIRST_MARKER};
use crate::directive::{Directive, is_in};
use crate::output::{ORIGIN, RESTRICTS, visit};
use crate::policy::{Cond, Request, Rules, Step};
use crate::{Language, MemorySource, Outcome, Product};

/// The longest snippet.
pub const SNIPPET_MAX_BYTES: usize = 16 * 1024;
const DEPTH_MAX: usize = 4;
/// A fraction of a second, because the controller converts snippets while other changes wait.
const WORK_MAX_COUNT: usize = 1_000_000;

/// Directives that cannot let a request in or keep one out, so that a failure to convert them is only a difference.
const HARMLESS: &str = "add_header more_set_headers more_clear_headers more_set_input_headers more_clear_input_headers \
    proxy_set_header proxy_hide_header proxy_pass_header expires proxy_redirect proxy_cookie_* sub_filter* gzip* brotli* \
    charset default_type server_tokens proxy_read_timeout proxy_send_timeout client_body_timeout send_timeout \
    proxy_buffering proxy_request_buffering proxy_http_version limit_rate limit_rate_after";
const DECISIVE: &str =
    "location if set return rewrite break allow deny internal limit_except client_max_body_size";
/// Directives whose setting belongs to the listener or to the pool.
const IGNORED: &str = "client_header_timeout keepalive_timeout large_client_header_buffers underscores_in_headers \
    ignore_invalid_headers proxy_connect_timeout proxy_next_upstream* chunked_transfer_encoding proxy_cache_bypass \
    proxy_no_cache proxy_cache etag proxy_intercept_errors proxy_ignore_client_abort proxy_ssl_server_name";
/// Stands for `proxy_pass` in generated blocks. It contains a space, which [`parse`] does not accept in a name.
const FORWARD: &str = "forward to";

/// A directive with its block.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Statement {
    /// Whose it is. Rules and remarks name this.
    pub author: Rc<str>,
    /// Its name and arguments.
    pub words: Vec<String>,
    /// The statements in its block, if it has one.
    pub block: Option<Vec<Statement>>,
}

impl Statement {
    /// A statement without a block.
    pub fn new(author: &Rc<str>, words: &[&str]) -> Self {
        let words = words.iter().map(|it| (*it).to_owned()).collect();
        Self { author: Rc::clone(author), words, block: None }
    }

    /// The statement that forwards the requests of a location to the caller's backend with this number.
    pub fn forward(author: &Rc<str>, backend: usize) -> Self {
        Self::new(author, &[FORWARD, &backend.to_string()])
    }

    /// The word at `index`, or an empty string.
    pub fn word(&self, index: usize) -> &str {
        crate::directive::word(&self.words, index)
    }
}

/// What a statement's author should know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The author of the statement.
    pub author: Rc<str>,
    /// The statement, and what differs or why it cannot be converted.
    pub text: String,
}

/// A route of a site, without a name.
#[derive(Clone, Debug, PartialEq)]
pub struct Route {
    /// The author of the statement that it comes from.
    pub author: Rc<str>,
    /// Its fields. One that forwards has no `action`.
    pub fields: Value,
    /// The backend that it forwards to.
    pub backend: Option<usize>,
}

/// The result of [`convert`].
#[derive(Clone, Debug, Default)]
pub struct Conversion {
    /// In order.
    pub routes: Vec<Route>,
    /// What differs from nginx.
    pub differences: Vec<Finding>,
}

/// Reads a snippet. Unlike an import, this tolerates no syntax errors.
///
/// # Errors
/// What is wrong with it.
pub fn parse(author: &Rc<str>, text: &str) -> Result<Vec<Statement>, String> {
    if text.len() > SNIPPET_MAX_BYTES || text.contains(|it| it >= FIRST_MARKER) {
        return Err(format!("it must be text of up to {SNIPPET_MAX_BYTES} bytes"));
    }
    let (mut lexer, mut words) = (Lexer::new(text), Vec::<String>::new());
    let (mut list, mut open) = (Vec::new(), Vec::new());
    while let Some(token) = lexer.next() {
        let token = token.map_err(|_| "a quote is never closed".to_owned())?;
        let statement = |words: &mut Vec<String>| Statement {
            author: Rc::clone(author),
            words: std::mem::take(words),
            block: None,
        };
        match token.kind {
            Kind::Comment(_) => {}
            Kind::Word { text, .. } if words.is_empty() && !is_allowed(&text) => {
                return Err(format!("the directive {text:.64} is not supported"));
            }
            Kind::Word { text, .. } => words.push(text),
            Kind::Semicolon if !words.is_empty() => list.push(statement(&mut words)),
            Kind::Open if !words.is_empty() && open.len() < DEPTH_MAX => {
                open.push((statement(&mut words), std::mem::take(&mut list)));
            }
            Kind::Close if words.is_empty() && !open.is_empty() => {
                if let Some((owner, outer)) = open.pop() {
                    let block = Some(std::mem::replace(&mut list, outer));
                    list.push(Statement { block, ..owner });
                }
            }
            _ => return Err(format!("there is a syntax error in line {}", token.line)),
        }
    }
    let is_complete = words.is_empty() && open.is_empty();
    is_complete.then_some(list).ok_or_else(|| "a semicolon or a closing brace is missing".into())
}

/// `auth_request_set` is for the caller, which must take it out before [`convert`].
fn is_allowed(name: &str) -> bool {
    let is_word = name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    let lists = [HARMLESS, DECISIVE, IGNORED, "auth_request_set grpc_set_header grpc_*_timeout"];
    is_word && (lists.iter().any(|it| is_in(it, name)) || keywords::has_no_effect(name))
}

/// Converts the statements of a `server` block, for requests with one scheme.
///
/// # Errors
/// The first statement that may restrict access and cannot be converted.
pub fn convert(statements: &[Statement], is_https: bool) -> Result<Conversion, Finding> {
    let mut seen = std::collections::HashMap::new();
    for location in
        statements.iter().filter(|it| it.word(0) == "location" && !it.word(1).starts_with('~'))
    {
        // nginx would refuse the whole configuration.
        if let Some(first) = seen.insert((location.word(1) == "=", location.words.last()), location)
        {
            let text = format!("`{}` is also a path of the host", first.words.join(" "));
            return Err(Finding { author: Rc::clone(&first.author), text });
        }
    }
    let source = MemorySource::default();
    let cx = &mut Context::new(Product::Nginx, &source, &[], "");
    cx.limit_work(WORK_MAX_COUNT);
    let nobody: Rc<str> = "".into();
    let block =
        Statement { block: Some(statements.to_vec()), ..Statement::new(&nobody, &["server"]) };
    let mut top = [["client_max_body_size", "0"], ["proxy_redirect", "off"]]
        .map(|it| directive(cx, &Statement::new(&nobody, &it), &mut Vec::new()))
        .to_vec();
    let block = directive(cx, &block, &mut top);
    keywords::classify(cx, &block);
    let config = Config::new(top.iter().collect(), true);
    let (server, mut rules) = (Server::new(cx, &config, &block), Rules::default());
    let (request, step) =
        (Request::new(is_https, &Value::Null), Step::new(block.id, "", &Cond::TRUE));
    location::server(cx, &mut rules, Pass::new(&config, &server, request, step), &mut json!({}));
    if cx.within_limits().is_err() {
        return Err(Finding { author: nobody, text: "the snippets are too complex".into() });
    }
    let routes = rules.into_json(cx).0.into_iter().map(|it| route(cx, it)).collect();
    Ok(Conversion { routes, differences: findings(cx)? })
}

/// Adds the upstreams that the directive needs to `top`.
fn directive(cx: &mut Context<'_>, statement: &Statement, top: &mut Vec<Directive>) -> Directive {
    let (author, mut words) = (&statement.author, statement.words.clone());
    let id = cx.record(author, cx.records.len(), 1, &words.join(" "));
    if statement.word(0) == FORWARD {
        let name = format!("backend{}", statement.word(1));
        let block = Some(vec![Statement::new(author, &["server", "192.0.2.1:80"])]);
        let upstream = Statement { block, ..Statement::new(author, &["upstream", &name]) };
        let upstream = directive(cx, &upstream, &mut Vec::new());
        top.push(upstream);
        words = vec!["proxy_pass".to_owned(), format!("http://{name}")];
    } else if let Some(rest) = statement.word(0).strip_prefix("grpc_") {
        words[0] = format!("proxy_{rest}");
    }
    let block =
        statement.block.as_ref().map(|list| list.iter().map(|it| directive(cx, it, top)).collect());
    Directive { id, words, block }
}

fn route(cx: &Context<'_>, mut fields: Value) -> Route {
    let record = fields[ORIGIN].as_u64().and_then(|it| cx.records.get(it as usize));
    let author = record.map_or_else(|| "".into(), |it| Rc::clone(&it.file));
    let name = fields["action"]["pool"].as_str().and_then(|it| it.strip_prefix("backend"));
    let backend = name.and_then(|it| it.split('-').next()?.parse().ok());
    if backend.is_some() {
        fields["action"] = Value::Null;
    }
    // A location without a backend would serve the files of the node.
    if fields["action"] == "stop" {
        fields = json!({"when": fields["when"], "action": {"respond": {"status": 404}}});
    }
    fields["name"] = Value::Null;
    visit(&mut fields, &mut |value| {
        if let Value::Object(fields) = value {
            fields.retain(|key, it| !it.is_null() && key != ORIGIN && key != RESTRICTS);
        }
    });
    if let Some(Value::Object(filters)) = fields.get_mut("filters") {
        filters.remove("static_files");
    }
    Route { author, fields, backend }
}

fn findings(cx: &Context<'_>) -> Result<Vec<Finding>, Finding> {
    let mut differences = Vec::new();
    for record in &cx.records {
        let name = record.text.split(' ').next().unwrap_or_default();
        let note = record.notes.iter().min_by_key(|it| it.0).map(|it| &it.1);
        let finding = |text: &str| Finding {
            author: Rc::clone(&record.file),
            text: format!("`{}`: {}", record.text, text.trim_end_matches('.')),
        };
        let noted = || finding(&note.map(|it| it.text(Language::default())).unwrap_or_default());
        let is_harmless = is_in(HARMLESS, &name.replacen("grpc_", "proxy_", 1));
        match record.outcome {
            _ if is_in(IGNORED, name) => differences.push(finding("It is ignored")),
            _ if name == "auth_request_set" => {
                return Err(finding("Its variable can only be the value of proxy_set_header"));
            }
            Some(Outcome::Unconverted | Outcome::Invalid) if is_harmless => {
                differences.push(noted());
            }
            Some(Outcome::Denied | Outcome::Invalid | Outcome::Unconverted) => return Err(noted()),
            Some(Outcome::Different) if note.is_some_and(|it| it.clients_notice && !it.is_rare) => {
                differences.push(noted());
            }
            _ => {}
        }
    }
    Ok(differences)
}
