//! Reads nginx's blocks and includes. After a syntax error, it reports the line and continues with the likely meaning.

use std::collections::HashSet;
use std::rc::Rc;

use super::lexer::{Kind, Lexer};
use super::variables::{is_builtin, references};
use crate::Error;
use crate::context::{Context, Id};
use crate::directive::{Comments, DEPTH_MAX, Directive, is_in};
use crate::files::{File, file_name, is_pattern};

/// Words that start a directive, and so a disabled line rather than a comment. At the start of a line, they also reveal
/// that the line before lacks its semicolon.
const KEYWORDS: &str = "server server_name listen location root alias include default_type return rewrite try_files add_header \
    allow deny access_log error_log error_page auth_basic* client_max_body_size proxy_pass proxy_set_header proxy_redirect \
    proxy_*_timeout fastcgi_pass fastcgi_param ssl_certificate* ssl_protocols ssl_ciphers keepalive* upstream sendfile";
/// Blocks whose lines are data.
const TABLES: &str = "map geo types split_clients charset_map match geoip2";
/// What the files that come with nginx or Certbot usually contain, as far as it matters here.
const STANDARD_FILES: [(&str, &str); 8] = [
    ("mime.types", ""),
    ("fastcgi_params", ""),
    ("fastcgi.conf", ""),
    ("uwsgi_params", ""),
    ("scgi_params", ""),
    ("fastcgi-php.conf", "fastcgi_index index.php"),
    ("options-ssl-nginx.conf", "ssl_protocols TLSv1.2 TLSv1.3"),
    (
        "proxy_params",
        "proxy_set_header Host $http_host;proxy_set_header X-Real-IP $remote_addr;\
         proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;proxy_set_header X-Forwarded-Proto $scheme",
    ),
];

/// The directives of all files, with includes and environment variables expanded.
pub(super) fn files(cx: &mut Context<'_>, files: &[String]) -> Result<Vec<Directive>, Error> {
    let mut all = Vec::new();
    for path in files {
        if let Some(file) = cx.main_file(path)? {
            all.extend(read(cx, &file, 0, false));
        }
    }
    let definitions =
        all.iter().flat_map(Directive::descendants).filter_map(|it| match it.name() {
            "map" | "geo" | "split_clients" => it.words.last(),
            "set" | "auth_request_set" | "js_set" => it.words.get(1),
            _ => None,
        });
    let defined = definitions.map(|it| it.trim_start_matches('$').to_ascii_lowercase()).collect();
    expand_environment(cx, &mut all, &defined);
    Ok(all)
}

/// Does what `envsubst` does to a template, for uppercase names that are not nginx variables.
fn expand_environment(cx: &mut Context<'_>, list: &mut [Directive], defined: &HashSet<String>) {
    for directive in list {
        for word in directive.words.iter_mut().filter(|it| it.contains('$')) {
            let expand = |(text, name): (&str, Option<&str>)| match name {
                Some(name)
                    if is_environment(name) && !defined.contains(&name.to_ascii_lowercase()) =>
                {
                    cx.variable(name)
                }
                _ => text.to_owned(),
            };
            *word = references(word).into_iter().map(expand).collect();
        }
        expand_environment(cx, directive.block.as_deref_mut().unwrap_or_default(), defined);
    }
}

fn is_environment(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_uppercase())
        && !name.contains(|c: char| c.is_ascii_lowercase())
        && (!is_builtin(&name.to_ascii_lowercase())
            || is_in("SERVER_NAME SERVER_PORT HTTP_PORT PROXY_HOST PROXY_PORT", name))
}

fn read(cx: &mut Context<'_>, file: &File, depth: usize, is_table: bool) -> Vec<Directive> {
    if !cx.start_parsing(file) {
        return Vec::new();
    }
    let mut parser =
        Parser { cx, file: file.path.as_str().into(), lexer: Lexer::new(&file.text), last: None };
    parser.block(depth, is_table, None)
}

struct Parser<'c, 'a, 't> {
    cx: &'c mut Context<'a>,
    file: Rc<str>,
    lexer: Lexer<'t>,
    /// The directive that ended last, and the line that it ended on.
    last: Option<(Id, usize)>,
}

/// A directive whose end has not been read yet.
#[derive(Default)]
struct Pending {
    words: Vec<String>,
    start: usize,
    end: usize,
    line: usize,
    last_line: usize,
    comments: Comments,
}

impl Parser<'_, '_, '_> {
    /// Reads up to the brace that closes the block of directive `owner`.
    fn block(&mut self, depth: usize, is_table: bool, owner: Option<Id>) -> Vec<Directive> {
        let (mut list, mut pending) = (Vec::new(), Pending::default());
        while let Some(token) = self.lexer.next().filter(|_| self.cx.spend(2)) {
            let token = match token {
                Ok(token) => token,
                Err(why) => {
                    let id = self.finish(&mut pending).id;
                    self.cx.invalid(id, why);
                    continue;
                }
            };
            let is_new_line = token.line > pending.last_line;
            if pending.words.is_empty() {
                if token.line > pending.last_line + 1 {
                    pending.comments.take();
                }
                (pending.start, pending.line) = (token.start, token.line);
            }
            match token.kind {
                Kind::Comment(text) => self.comment(&mut pending, text, token.line),
                Kind::Word { text, is_quoted } => {
                    if is_new_line
                        && !is_table
                        && !is_quoted
                        && is_in(KEYWORDS, &text)
                        && !pending.words.is_empty()
                    {
                        self.end_without_semicolon(&mut pending, &mut list, depth);
                        (pending.start, pending.line) = (token.start, token.line);
                    }
                    pending.words.push(text);
                    pending.end = self.lexer.at;
                    if pending.words.len() == 1
                        && !is_table
                        && !is_quoted
                        && self.skip_stray_text(&mut pending)
                        && owner.is_some()
                    {
                        return list;
                    }
                }
                Kind::Semicolon if pending.words.is_empty() => {}
                Kind::Semicolon => {
                    let directive = self.finish(&mut pending);
                    self.add(directive, &mut list, depth, is_table);
                }
                Kind::Open => {
                    let directive = self.finish(&mut pending);
                    list.push(self.with_block(directive, depth));
                }
                Kind::Close => {
                    self.end_without_semicolon(&mut pending, &mut list, depth);
                    if owner.is_some() {
                        return list;
                    }
                    let id = self.cx.record(&self.file, token.start, token.line, "}");
                    self.cx.invalid(id, note!("This brace closes no block."));
                }
            }
            pending.last_line = self.lexer.line;
        }
        self.end_without_semicolon(&mut pending, &mut list, depth);
        if let Some(id) = owner {
            self.cx.invalid(id, note!("This block is never closed."));
        }
        list
    }

    fn comment(&mut self, pending: &mut Pending, text: &str, line: usize) {
        match self.last.filter(|it| it.1 == line) {
            Some((id, _)) => {
                let mut own = Comments::default();
                own.add(text, KEYWORDS);
                self.cx.comment(id, own.take());
            }
            None => pending.comments.add(text, KEYWORDS),
        }
    }

    fn with_block(&mut self, mut directive: Directive, depth: usize) -> Directive {
        directive.block = Some(Vec::new());
        if directive.name().ends_with("_by_lua_block") {
            self.lexer.skip_lua();
        } else if depth < DEPTH_MAX {
            directive.block =
                Some(self.block(depth + 1, is_in(TABLES, directive.name()), Some(directive.id)));
        } else {
            self.cx.invalid(directive.id, note!("Blocks and includes are nested too deeply."));
            self.lexer.skip_lua();
        }
        directive
    }

    /// Reports and drops a first word that cannot be a directive. Returns whether it was meant as a closing brace.
    fn skip_stray_text(&mut self, pending: &mut Pending) -> bool {
        let word = pending.words[0].clone();
        if word.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') {
            return false;
        }
        if word.starts_with("//") {
            self.lexer.skip_line();
        }
        pending.end = self.lexer.at;
        let id = self.finish(pending).id;
        if word.contains('\u{a0}') {
            self.cx.invalid(id, note!("This line has no-break spaces (U+00A0), as text from a web page often does. Replace them with spaces."));
        } else if word.starts_with('$') {
            self.cx.unconverted(id, note!("A variable stands for whole directives here. Run envsubst on the file, and import the result."));
        } else {
            self.cx.invalid(id, note!("`{}` is not a directive. Look for a stray character, or a comment that does not start with #.", word));
        }
        word == "｝"
    }

    fn finish(&mut self, pending: &mut Pending) -> Directive {
        let text = &self.lexer.text[pending.start..pending.end.max(pending.start)];
        let id = self.cx.record(&self.file, pending.start, pending.line.max(1), text);
        self.cx.comment(id, pending.comments.take());
        self.last = Some((id, self.lexer.line));
        Directive { id, words: std::mem::take(&mut pending.words), block: None }
    }

    fn end_without_semicolon(
        &mut self,
        pending: &mut Pending,
        list: &mut Vec<Directive>,
        depth: usize,
    ) {
        if !pending.words.is_empty() {
            let directive = self.finish(pending);
            self.cx.invalid(
                directive.id,
                note!("The semicolon is missing. The directive is converted as if it were there."),
            );
            self.add(directive, list, depth, false);
        }
    }

    /// Adds a directive, or what it includes. An `include` stays in the list if its file is missing.
    fn add(
        &mut self,
        directive: Directive,
        list: &mut Vec<Directive>,
        depth: usize,
        is_table: bool,
    ) {
        if directive.name() != "include" {
            return list.push(directive);
        }
        let (id, path) = (directive.id, directive.arg(0));
        let files = match file_name(path) {
            "mime.types" => Some(Vec::new()),
            _ if path.contains("modules-enabled/") || path.contains("/modules/") => {
                return self.cx.not_needed(id, crate::note::tuning());
            }
            _ if is_pattern(path) => self.cx.files.matching(path),
            _ => self.cx.files.find(path).map(|file| vec![file]),
        };
        match (files, STANDARD_FILES.iter().find(|it| it.0 == file_name(path))) {
            (Some(_), _) if depth >= DEPTH_MAX => {
                self.cx.invalid(id, note!("Blocks and includes are nested too deeply."));
            }
            (Some(files), _) => {
                self.cx.converted(id);
                if files.is_empty() && is_pattern(path) {
                    self.cx.differs(id, note!("No file matches. If the original has some, put them next to the main file, and import again."));
                }
                // Each include counts as several levels, so that files that include each other end quickly.
                list.extend(files.iter().flat_map(|file| read(self.cx, file, depth + 2, is_table)));
            }
            (None, Some((_, text))) => {
                self.cx.differs(
                    id,
                    note!("The file was not found, so its standard contents are assumed."),
                );
                let words = |line: &str| line.split_whitespace().map(str::to_owned).collect();
                list.extend(text.split_terminator(';').map(|line| Directive {
                    id,
                    words: words(line),
                    block: None,
                }));
            }
            (None, None) => {
                let why = self.cx.missing(path);
                self.cx.unconverted(id, why);
                list.push(directive);
            }
        }
    }
}
