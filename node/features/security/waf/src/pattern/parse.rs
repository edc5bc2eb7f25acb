//! Parses PCRE syntax. `regex-syntax` reads `[[]`, `[&&]`, `a{`, `\<`, `\v` and `a++` differently, and CRS uses them.

use regex_syntax::hir::{ClassBytes, ClassBytesRange, Look};

const NESTING_MAX_DEPTH: usize = 64;

#[derive(Clone, Debug)]
pub(crate) enum Node {
    Class(ClassBytes),
    Look(Look),
    Concat(Vec<Node>),
    Choice(Vec<Node>),
    Repeat { sub: Box<Node>, min: u32, max: Option<u32>, is_greedy: bool },
    Group(u32, Box<Node>),
    Atomic(Box<Node>),
    Around { sub: Box<Node>, is_behind: bool, is_negated: bool },
    Backreference { group: usize, ignores_case: bool },
}

#[derive(Clone, Copy)]
struct Flags {
    ignores_case: bool,
    is_dot_all: bool,
    is_multiline: bool,
}

struct Parser<'a> {
    rest: &'a [u8],
    flags: Flags,
    group_count: u32,
    is_quoting: bool,
}

type Parsed<T> = Result<T, &'static str>;

/// Parses a pattern with the flags of the ModSecurity reference manual: `DOTALL` and `DOLLAR_ENDONLY`.
pub(crate) fn parse(source: &str) -> Result<Node, String> {
    let flags = Flags { ignores_case: false, is_dot_all: true, is_multiline: false };
    let mut parser = Parser { rest: source.as_bytes(), flags, group_count: 0, is_quoting: false };
    let node = parser.choice(0).and_then(|node| match parser.rest {
        [] => Ok(node),
        _ => Err("unmatched `)`"),
    });
    node.map_err(|why| {
        format!("invalid pattern at offset {}: {why}", source.len() - parser.rest.len())
    })
}

impl Parser<'_> {
    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix.as_bytes()).map(|rest| self.rest = rest).is_some()
    }

    fn byte(&mut self) -> Parsed<u8> {
        self.rest.split_off_first().copied().ok_or("unexpected end; a `]` or `)` may be missing")
    }

    fn number(&mut self, radix: u32, max_digits: usize) -> Option<u32> {
        let digits =
            self.rest.iter().take(max_digits).map_while(|it| char::from(*it).to_digit(radix));
        let (count, number) = digits.fold((0, 0), |(count, sum), it| (count + 1, sum * radix + it));
        self.rest = &self.rest[count..];
        (count > 0).then_some(number)
    }

    fn choice(&mut self, depth: usize) -> Parsed<Node> {
        if depth > NESTING_MAX_DEPTH {
            return Err("groups are nested too deeply");
        }
        let (mut branches, mut parts) = (Vec::new(), Vec::new());
        while self.rest.first().is_some_and(|next| self.is_quoting || *next != b')') {
            if self.eat("\\E") {
                self.is_quoting = false;
            } else if self.is_quoting {
                let byte = self.byte()?;
                let atom = Node::Class(self.folded(single(byte)));
                self.is_quoting = !self.eat("\\E");
                parts.push(if self.is_quoting { atom } else { self.quantified(atom)? });
            } else if self.eat("\\Q") {
                self.is_quoting = true;
            } else if self.eat("|") {
                branches.push(Node::Concat(std::mem::take(&mut parts)));
            } else {
                let atom = self.atom(depth)?;
                parts.push(self.quantified(atom)?);
            }
        }
        branches.push(Node::Concat(parts));
        Ok(Node::Choice(branches))
    }

    fn quantified(&mut self, atom: Node) -> Parsed<Node> {
        let before = self.rest;
        let Some((min, max)) = self.quantifier() else {
            self.rest = before;
            return Ok(atom);
        };
        if max.is_some_and(|max| max < min) {
            return Err("the repetition's maximum is less than its minimum");
        }
        let is_greedy = !self.eat("?");
        let node = Node::Repeat { sub: Box::new(atom), min, max, is_greedy };
        Ok(if is_greedy && self.eat("+") { Node::Atomic(Box::new(node)) } else { node })
    }

    fn quantifier(&mut self) -> Option<(u32, Option<u32>)> {
        match self.byte().ok()? {
            b'*' => Some((0, None)),
            b'+' => Some((1, None)),
            b'?' => Some((0, Some(1))),
            b'{' => {
                let min = self.number(10, 9)?;
                let max = if self.eat(",") { self.number(10, 9) } else { Some(min) };
                self.eat("}").then_some((min, max))
            }
            _ => None,
        }
    }

    fn atom(&mut self, depth: usize) -> Parsed<Node> {
        Ok(match self.byte()? {
            b'(' => self.group(depth)?,
            b'[' => Node::Class(self.class()?),
            b'.' => Node::Class(matching(|it| self.flags.is_dot_all || *it != b'\n')),
            b'^' if self.flags.is_multiline => Node::Look(Look::StartLF),
            b'^' => Node::Look(Look::Start),
            b'$' if self.flags.is_multiline => Node::Look(Look::EndLF),
            b'$' => Node::Look(Look::End),
            b'*' | b'+' | b'?' => return Err("nothing to repeat"),
            b'\\' => self.escape()?,
            byte => Node::Class(self.folded(single(byte))),
        })
    }

    fn escape(&mut self) -> Parsed<Node> {
        let node = match self.rest {
            [b'b', ..] => Node::Look(Look::WordAscii),
            [b'B', ..] => Node::Look(Look::WordAsciiNegate),
            [b'A', ..] => Node::Look(Look::Start),
            [b'z', ..] => Node::Look(Look::End),
            [b'Z', ..] => end_or_final_newline(),
            [b'1'..=b'9', b'0'..=b'9', ..] if self.group_count > 9 => {
                return Err("backreferences are limited to groups 1 to 9");
            }
            [digit @ b'1'..=b'9', rest @ ..] if !rest.first().is_some_and(u8::is_ascii_digit) => {
                if u32::from(digit - b'0') > self.group_count {
                    return Err("backreference to an unknown group");
                }
                let ignores_case = self.flags.ignores_case;
                Node::Backreference { group: usize::from(digit - b'0'), ignores_case }
            }
            _ => return self.escaped_class().map(|class| Node::Class(self.folded(class))),
        };
        self.byte().map(|_| node)
    }

    fn group(&mut self, depth: usize) -> Parsed<Node> {
        let outer = self.flags;
        let body = |parser: &mut Self| {
            let node = parser.choice(depth + 1)?;
            parser.flags = outer;
            if parser.eat(")") { Ok(Box::new(node)) } else { Err("missing `)`") }
        };
        if let Some(kind) = ["?=", "?!", "?<=", "?<!"].into_iter().find(|it| self.eat(it)) {
            let (is_behind, is_negated) = (kind.contains('<'), kind.contains('!'));
            return Ok(Node::Around { sub: body(self)?, is_behind, is_negated });
        }
        if self.eat("?>") {
            return Ok(Node::Atomic(body(self)?));
        }
        if self.eat("?#") {
            while self.byte()? != b')' {}
            return Ok(Node::Concat(Vec::new()));
        }
        if self.eat("?P<") || self.eat("?<") {
            while self.byte()? != b'>' {}
        } else if self.eat("?") {
            let mut is_set = true;
            loop {
                match self.byte()? {
                    b'i' => self.flags.ignores_case = is_set,
                    b's' => self.flags.is_dot_all = is_set,
                    b'm' => self.flags.is_multiline = is_set,
                    b'-' => is_set = false,
                    b':' => return Ok(*body(self)?),
                    b')' => return Ok(Node::Concat(Vec::new())),
                    _ => return Err("unsupported flag or group type"),
                }
            }
        }
        self.group_count += 1;
        Ok(Node::Group(self.group_count, body(self)?))
    }

    fn class(&mut self) -> Parsed<ClassBytes> {
        let is_negated = self.eat("^");
        let mut class = ClassBytes::empty();
        // A `]` in the first position is a member.
        while class.ranges().is_empty() || !self.eat("]") {
            let first = self.member()?;
            class.union(&first);
            let is_range = self.rest.starts_with(b"-") && !self.rest.starts_with(b"-]");
            if let Some(start) = first.literal().filter(|_| is_range && self.eat("-")) {
                let last = self.member()?;
                class.union(&last);
                class.push(match last.literal() {
                    Some(end) if end < start => return Err("the range is out of order"),
                    Some(end) => ClassBytesRange::new(start[0], end[0]),
                    None => ClassBytesRange::new(b'-', b'-'),
                });
            }
        }
        let mut class = self.folded(class);
        if is_negated {
            class.negate();
        }
        Ok(class)
    }

    fn member(&mut self) -> Parsed<ClassBytes> {
        if let Some((_, test)) = POSIX_CLASSES.iter().find(|(name, _)| self.eat(name)) {
            return Ok(matching(test));
        }
        match self.byte()? {
            b'[' if self.rest.starts_with(b":^") => Err("negated POSIX classes are not supported"),
            b'\\' => self.escaped_class(),
            byte => Ok(single(byte)),
        }
    }

    fn escaped_class(&mut self) -> Parsed<ClassBytes> {
        let code = |code: u32| u8::try_from(code).map(single).map_err(|_| "code point above 255");
        if let Some(octal) = self.number(8, 3) {
            return code(octal);
        }
        let letter = self.byte()?;
        let named = |test: ByteTest| matching(|it| test(it) == letter.is_ascii_lowercase());
        Ok(match letter {
            b'd' | b'D' => named(u8::is_ascii_digit),
            b'w' | b'W' => named(is_word),
            b's' | b'S' => named(crate::transform::is_space),
            b'h' | b'H' => named(|it| matches!(it, b' ' | b'\t' | 0xa0)),
            b'v' | b'V' => named(|it| matches!(it, 10..=13 | 0x85)),
            b'x' if self.eat("{") => {
                code(self.number(16, 6).filter(|_| self.eat("}")).ok_or("invalid `\\x{…}`")?)?
            }
            b'x' => code(self.number(16, 2).unwrap_or(0))?,
            b'c' => single(self.byte()?.to_ascii_uppercase() ^ 0x40),
            b'e' => single(0x1b),
            b'a' | b'b' | b'f' | b'n' | b'r' | b't' => single(crate::transform::control(letter)),
            _ if letter.is_ascii_alphanumeric() => return Err("unsupported escape sequence"),
            _ => single(letter),
        })
    }

    fn folded(&self, mut class: ClassBytes) -> ClassBytes {
        if self.flags.ignores_case {
            class.case_fold_simple();
        }
        class
    }
}

fn end_or_final_newline() -> Node {
    let end = Node::Look(Look::End);
    let newline = Node::Concat(vec![Node::Class(single(b'\n')), end.clone()]);
    let sub = Box::new(Node::Choice(vec![end, newline]));
    Node::Around { sub, is_behind: false, is_negated: false }
}

fn single(byte: u8) -> ClassBytes {
    ClassBytes::new([ClassBytesRange::new(byte, byte)])
}

fn matching(test: impl Fn(&u8) -> bool) -> ClassBytes {
    ClassBytes::new((0..=255).filter(test).map(|byte| ClassBytesRange::new(byte, byte)))
}

pub(super) fn is_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}

type ByteTest = fn(&u8) -> bool;

const POSIX_CLASSES: [(&str, ByteTest); 14] = [
    ("[:alnum:]", u8::is_ascii_alphanumeric),
    ("[:alpha:]", u8::is_ascii_alphabetic),
    ("[:ascii:]", u8::is_ascii),
    ("[:blank:]", |it| matches!(it, b' ' | b'\t')),
    ("[:cntrl:]", u8::is_ascii_control),
    ("[:digit:]", u8::is_ascii_digit),
    ("[:graph:]", u8::is_ascii_graphic),
    ("[:lower:]", u8::is_ascii_lowercase),
    ("[:print:]", |it| matches!(it, b' '..=b'~')),
    ("[:punct:]", u8::is_ascii_punctuation),
    ("[:space:]", crate::transform::is_space),
    ("[:upper:]", u8::is_ascii_uppercase),
    ("[:word:]", is_word),
    ("[:xdigit:]", u8::is_ascii_hexdigit),
];
