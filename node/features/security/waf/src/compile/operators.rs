//! Parses operators. Rules with the same pattern or phrase file share one automaton.

use std::cmp::Ordering::{Equal, Greater, Less};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use ipnet::IpNet;

use super::{Compiler, Diagnostic, files, reach};
use crate::alphabet::MinLengths;
use crate::operator::{Operator, Phrases, TextTest};
use crate::pattern::Pattern;
use crate::rule::Link;
use crate::rule_set::RuleSet;
use crate::template::{Symbols, Template, split_macro};
use crate::variable::Target;

/// The limit on the size of all automata of a rule set.
const AUTOMATA_MAX_BYTES: usize = 128 << 20;
/// Phrase lists up to this size get a DFA, which is faster but larger than an NFA.
const PHRASE_DFA_MAX_BYTES: usize = 20_000;
const VARIANTS_MAX_COUNT: usize = 32;

#[derive(Default)]
pub(super) struct Shared {
    patterns: HashMap<String, Arc<Pattern>>,
    phrases: HashMap<Vec<Vec<u8>>, Arc<Phrases>>,
    memory_bytes: usize,
}

impl Compiler<'_> {
    /// A link with this operator and no targets.
    pub(super) fn link(&mut self, text: &str, file: &str) -> Result<Link, String> {
        let (is_negated, text) = text.strip_prefix('!').map_or((false, text), |it| (true, it));
        let (name, argument) = match text.trim_start().strip_prefix('@') {
            Some(rest) => rest.split_once([' ', '\t']).unwrap_or((rest, "")),
            None => ("rx", text),
        };
        let operator = self.operator(name, argument.trim_start_matches([' ', '\t']), file)?;
        self.operators.check_memory()?;
        Ok(Link::new(operator, is_negated))
    }

    fn operator(&mut self, name: &str, argument: &str, file: &str) -> Result<Operator, String> {
        let mut template = || Template::parse(argument, &mut self.set.symbols);
        let lines = || -> Result<Vec<&str>, String> {
            let found = argument.split_whitespace().map(|it| files::data(self.files, file, it));
            let found: files::Files<'_> = found.collect::<Result<_, _>>()?;
            let lines = found.into_values().flat_map(|text| text.split(['\r', '\n']));
            Ok(lines.filter(|it| !it.trim().is_empty() && !it.trim().starts_with('#')).collect())
        };
        let shared = &mut self.operators;
        Ok(match name.to_ascii_lowercase().as_str() {
            "rx" if has_macro(argument) => Operator::Variants(template()?, Vec::new()),
            "rx" => Operator::Regex(shared.pattern(argument)?),
            "containsword" if has_macro(argument) => {
                return Err("`@containsWord` cannot contain a macro".into());
            }
            "containsword" => {
                Operator::Regex(shared.pattern(&format!(r"(?:\A|\W)\Q{argument}\E(?:\W|\z)"))?)
            }
            "pm" => shared.phrases(argument.split_whitespace().map(snort_bytes).collect())?,
            "pmf" | "pmfromfile" => {
                shared.phrases(lines()?.into_iter().map(Vec::from).collect())?
            }
            "eq" => Operator::Compare(Equal..=Equal, template()?),
            "ge" => Operator::Compare(Equal..=Greater, template()?),
            "gt" => Operator::Compare(Greater..=Greater, template()?),
            "le" => Operator::Compare(Less..=Equal, template()?),
            "lt" => Operator::Compare(Less..=Less, template()?),
            "streq" => Operator::Text(TextTest::Equals, template()?),
            "beginswith" => Operator::Text(TextTest::BeginsWith, template()?),
            "endswith" => Operator::Text(TextTest::EndsWith, template()?),
            "contains" | "strmatch" => Operator::Text(TextTest::Contains, template()?),
            "within" => Operator::Text(TextTest::Within, template()?),
            "ipmatch" => shared.networks(argument.split(','))?,
            "ipmatchf" | "ipmatchfromfile" => shared.networks(lines()?.into_iter())?,
            "validatebyterange" => {
                byte_range(argument).ok_or("expected byte ranges such as `9,32-126`")?
            }
            "validateurlencoding" => Operator::InvalidUrlEncoding,
            "validateutf8encoding" => Operator::InvalidUtf8,
            "detectsqli" => Operator::SqlInjection,
            "detectxss" => Operator::Xss,
            "unconditionalmatch" => Operator::Constant(true),
            "nomatch" => Operator::Constant(false),
            "geolookup" => Operator::External("geoLookup"),
            "rbl" => Operator::External("rbl"),
            _ => return Err(format!("unsupported operator `@{name}`")),
        })
    }
}

impl Shared {
    /// Compiles the patterns with macros, so that no request ever compiles one.
    pub(super) fn compile_variants(&mut self, set: &mut RuleSet) -> Result<(), Diagnostic> {
        let possible = reach::possible_values(set);
        for rule in &mut set.rules {
            let compile = |link: &mut Link| {
                let Operator::Variants(template, patterns) = &mut link.operator else {
                    return Ok(());
                };
                let sources = expansions(template, &set.symbols, &possible).filter(|_| !link.captures).ok_or(
                    "a macro in a pattern must be a TX variable with a few constant values, without `capture`",
                )?;
                *patterns = sources.iter().map(|it| self.pattern(it)).collect::<Result<_, _>>()?;
                self.check_memory()
            };
            rule.links.iter_mut().try_for_each(compile).map_err(|why| Diagnostic::at(rule, why))?;
        }
        Ok(())
    }

    fn check_memory(&self) -> Result<(), String> {
        let fits = self.memory_bytes <= AUTOMATA_MAX_BYTES;
        fits.then_some(()).ok_or_else(|| "the compiled patterns need more than 128 MiB".into())
    }

    fn pattern(&mut self, source: &str) -> Result<Arc<Pattern>, String> {
        if !self.patterns.contains_key(source) {
            let pattern = Pattern::new(source, self.patterns.len())?;
            self.memory_bytes += pattern.memory_bytes();
            self.patterns.insert(source.to_owned(), Arc::new(pattern));
        }
        Ok(Arc::clone(&self.patterns[source]))
    }

    fn phrases(&mut self, list: Vec<Vec<u8>>) -> Result<Operator, String> {
        if let Some(known) = self.phrases.get(&list) {
            return Ok(Operator::Phrases(Arc::clone(known)));
        }
        let is_small = list.iter().map(Vec::len).sum::<usize>() <= PHRASE_DFA_MAX_BYTES;
        let kind = if is_small { AhoCorasickKind::DFA } else { AhoCorasickKind::ContiguousNFA };
        let built =
            AhoCorasick::builder().ascii_case_insensitive(true).kind(Some(kind)).build(&list);
        let automaton = built.map_err(|error| format!("invalid phrase list: {error}"))?;
        self.memory_bytes += automaton.memory_usage();
        let lengths = MinLengths::of_phrases(&list);
        let phrases = Arc::new(Phrases { list: list.clone(), automaton, lengths });
        self.phrases.insert(list, Arc::clone(&phrases));
        Ok(Operator::Phrases(phrases))
    }

    fn networks<'a>(&mut self, words: impl Iterator<Item = &'a str>) -> Result<Operator, String> {
        let parse = |word: &str| {
            let word = word.split('#').next().unwrap_or(word).trim();
            let network = word.parse().or_else(|_| word.parse::<IpAddr>().map(IpNet::from));
            network.map_err(|_| format!("`{word}` is not an IP address or CIDR range"))
        };
        let networks = IpNet::aggregate(&words.map(parse).collect::<Result<_, _>>()?);
        self.memory_bytes += size_of_val(&networks[..]);
        Ok(Operator::Networks(networks))
    }
}

fn has_macro(text: &str) -> bool {
    split_macro(text).is_some_and(|(_, name, _)| Target::parse(name).is_ok())
}

/// All strings that `template` can expand to.
fn expansions(
    template: &Template,
    symbols: &Symbols,
    possible: &reach::Possible,
) -> Option<Vec<String>> {
    template.parts().iter().try_fold(vec![String::new()], |prefixes, part| {
        let values = match part {
            Template::Slot(slot) => [&possible[*slot].as_ref()?[..], &[String::new()]].concat(),
            other => vec![other.constant(symbols)?],
        };
        let all =
            prefixes.iter().flat_map(|prefix| values.iter().map(move |it| format!("{prefix}{it}")));
        (prefixes.len() * values.len() <= VARIANTS_MAX_COUNT).then(|| all.collect())
    })
}

/// Decodes Snort's notation for bytes, as in `A|42|C`. Any other phrase is taken literally.
fn snort_bytes(phrase: &str) -> Vec<u8> {
    let part = |(index, part): (usize, &str)| match index % 2 {
        0 => Some(Vec::from(part)),
        _ if part.is_empty() => None,
        _ => part
            .as_bytes()
            .chunks(2)
            .map(|it| Some(crate::transform::hex_number(it, 2)? as u8))
            .collect(),
    };
    let parts: Option<Vec<_>> = phrase.split('|').enumerate().map(part).collect();
    parts.filter(|it| it.len() % 2 == 1).map_or_else(|| phrase.into(), |it| it.concat())
}

fn byte_range(text: &str) -> Option<Operator> {
    let mut allowed = Box::new([false; 256]);
    for range in text.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        allowed
            .get_mut(first.trim().parse::<usize>().ok()?..=last.trim().parse().ok()?)?
            .fill(true);
    }
    Some(Operator::ByteRange(allowed))
}
