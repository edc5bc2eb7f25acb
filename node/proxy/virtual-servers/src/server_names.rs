//! Settings by server name: for one name, or by wildcard for all names with the same ending.
//!
//! Invariant: finding it costs one look-up for each label of the name, however many names there are.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::iter;

use ballast_model::spec::site::ANY_DOMAIN;

/// What holds by exact names, and by wildcards: `*.example.com` stands for every name that ends in
/// `.example.com`.
#[derive(Clone, Debug)]
pub struct ServerNames<T> {
    exact: HashMap<Box<str>, T>,
    /// By what follows the `*.`.
    wildcard: HashMap<Box<str>, T>,
}

impl<T> Default for ServerNames<T> {
    fn default() -> Self {
        Self { exact: HashMap::new(), wildcard: HashMap::new() }
    }
}

impl<'a, T> FromIterator<(&'a str, T)> for ServerNames<T> {
    /// Of several values for one name, the first is kept.
    fn from_iter<I: IntoIterator<Item = (&'a str, T)>>(entries: I) -> Self {
        let mut names = Self::default();
        entries.into_iter().for_each(|(name, value)| _ = names.entry(name).or_insert(value));
        names
    }
}

impl<T> ServerNames<T> {
    /// The place of that very name or wildcard.
    pub fn entry(&mut self, name: &str) -> Entry<'_, Box<str>, T> {
        let name = name.to_ascii_lowercase();
        let (names, name) = match name.strip_prefix("*.") {
            Some(suffix) => (&mut self.wildcard, suffix),
            None => (&mut self.exact, name.as_str()),
        };
        names.entry(name.into())
    }

    /// Whether nothing holds for any name.
    pub fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.wildcard.is_empty()
    }

    /// What holds for `name`, which is in lower case: the name itself comes before wildcards, a longer wildcard
    /// before a shorter one, and `*` comes last.
    pub fn matching<'a, 'n>(
        &'a self,
        name: &'n str,
    ) -> impl Iterator<Item = &'a T> + use<'a, 'n, T> {
        let parents = iter::successors(name.split_once('.'), |(_, parent)| parent.split_once('.'));
        let by_wildcard = parents.filter_map(|(_, parent)| self.wildcard.get(parent));
        let any = iter::once_with(|| self.exact.get(ANY_DOMAIN)).flatten();
        self.exact.get(name).into_iter().chain(by_wildcard).chain(any)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closest_name_comes_first() {
        let mut names = ServerNames::<u8>::default();
        for (name, value) in [("*.test", 1), ("*.A.test", 2), ("b.a.test", 3)] {
            names.entry(name).or_insert(value);
        }
        let found = |name| names.matching(name).copied().collect::<Vec<_>>();
        assert_eq!(found("b.a.test"), [3, 2, 1]);
        assert_eq!(found("c.b.a.test"), [2, 1]);
        assert_eq!(found("a.test"), [1]);
        assert_eq!(found("test"), [0; 0]);
        names.entry("*").or_insert(0);
        for (name, expected) in [("a.test", &[1, 0][..]), ("", &[0])] {
            assert_eq!(names.matching(name).copied().collect::<Vec<_>>(), expected);
        }
    }
}
