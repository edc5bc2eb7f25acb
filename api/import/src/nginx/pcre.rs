//! The regular expressions of `location`, `rewrite` and `if`.

use crate::note::Converted;
use crate::policy::regex::{Regex, has_top_level_alternation, is_match, unescape};
use crate::policy::{Cond, Expr, Field, Part};

pub(super) struct Pcre {
    pub(super) regex: Regex,
    /// What a negative lookahead excludes.
    except: Option<Regex>,
}

impl Pcre {
    pub(super) fn new(pcre: &str, ignore_case: bool) -> Converted<Self> {
        let why = match Regex::from_pcre(pcre, ignore_case) {
            Ok(regex) => return Ok(Self { regex, except: None }),
            Err(why) => why,
        };
        let (start, excluded, rest) = lookahead(pcre).ok_or_else(|| why.clone())?;
        let read = |text: String| Regex::from_pcre(&text, ignore_case).map_err(|_| why.clone());
        let except = read(format!("{start}(?:{excluded})"))?;
        // Groups keep their numbers.
        let regex = read(format!("{start}{}{rest}", "()".repeat(except.groups.len())))?;
        Ok(Self { regex, except: Some(except) })
    }

    pub(super) fn test(&self, subject: &Expr) -> Cond {
        let except = self.except.as_ref().map_or(Cond::FALSE, |it| matches(subject, it));
        matches(subject, &self.regex).and(&except.not())
    }
}

/// The parts of `^literal(?!excluded)rest`.
fn lookahead(pcre: &str) -> Option<(&str, &str, &str)> {
    let (start, tail) = pcre.split_once("(?!")?;
    unescape(&start.strip_prefix('^')?.replace("\\/", "/"))?;
    let mut ends = tail.match_indices(')').map(|it| it.0).take(32);
    let end = ends.find(|at| Regex::from_pcre(&tail[..*at], false).is_ok())?;
    let rest = &tail[end + 1..];
    (!has_top_level_alternation(rest) && !rest.starts_with(['?', '*', '+', '{'])).then_some((
        start,
        &tail[..end],
        rest,
    ))
}

/// A rewritten path is often decided by the script at its start.
fn matches(subject: &Expr, regex: &Regex) -> Cond {
    let slash = if subject.parts().get(1) == Some(&Part::Field(Field::Path)) { "/" } else { "" };
    let accepts =
        |rest: &&str| is_match(&regex.pattern, &format!("{}{slash}{rest}", subject.start()));
    if subject.constant().is_none() && subject.start().contains(".php") {
        let (probes, pattern) = (["", "\x01", "\x01/\x01.x"], &regex.pattern);
        if probes.iter().all(accepts) {
            return Cond::TRUE;
        }
        let is_short = pattern.starts_with('^')
            && !has_top_level_alternation(pattern)
            && !pattern.replace("\\.", "").contains(['.', '[', '\\']);
        if is_short && !pattern.contains("php") && !probes.iter().any(accepts) {
            return Cond::FALSE;
        }
    }
    subject.matches_regex(&regex.pattern)
}
