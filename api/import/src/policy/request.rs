//! The request as the original product sees it after the steps so far.

use std::collections::BTreeMap;

use super::cond::Cond;
use super::expr::{Expr, Field};
use super::regex::escape;
use crate::note::Note;

#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// `http` or `https`. A virtual server serves only one of them.
    pub(crate) scheme: &'static str,
    pub(crate) port: Expr,
    pub(crate) path: Expr,
    pub(crate) query: Expr,
    /// The requests whose path or query was changed in a way that is not converted, and why.
    unknown_target: Option<(Cond, Note)>,
    /// The headers that were changed, by lowercase name.
    headers: BTreeMap<String, Expr>,
    pub(crate) variables: BTreeMap<String, Expr>,
}

impl Request {
    /// A request to a virtual server that has the fields of `listener`.
    pub(crate) fn new(is_tls: bool, listener: &serde_json::Value) -> Self {
        let port = match listener["ports"].as_array().map(Vec::as_slice) {
            Some([port]) if port.is_u64() && listener["port_ranges"].is_null() => {
                port.to_string().as_str().into()
            }
            _ => Field::Port.into(),
        };
        Self {
            scheme: if is_tls { "https" } else { "http" },
            port,
            path: Field::Path.into(),
            query: Field::Query.into(),
            unknown_target: None,
            headers: BTreeMap::new(),
            variables: BTreeMap::new(),
        }
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.scheme == "https"
    }

    /// The cost of a copy.
    pub(crate) fn size(&self) -> usize {
        1 + self.headers.len() + self.variables.len()
    }

    /// `?` and the query, or nothing.
    pub(crate) fn query_suffix(&self) -> Expr {
        if self.query.is(&Field::Query) {
            return Field::QuerySuffix.into();
        }
        let suffix = Expr::concat(["?".into(), self.query.clone()]);
        Expr::when("query", &self.query.is_set(), suffix, Expr::default())
    }

    /// The path and the query.
    pub(crate) fn target(&self) -> Expr {
        Expr::concat([self.path.clone(), self.query_suffix()])
    }

    pub(crate) fn forget_target(&mut self, cond: &Cond, why: &Note) {
        let earlier = self.unknown_target.take().map_or(Cond::FALSE, |it| it.0);
        self.unknown_target = Some((earlier.or(&cond.assuming(true)), why.clone()));
    }

    /// A value from the path or query, as a later step would see it in the original.
    pub(crate) fn seen(&self, value: Expr) -> Expr {
        match &self.unknown_target {
            Some((cond, why)) => Expr::when("target", cond, why.clone().into(), value),
            None => value,
        }
    }

    pub(crate) fn header(&self, name: &str) -> Expr {
        let name = name.to_ascii_lowercase();
        self.headers.get(&name).cloned().unwrap_or_else(|| Field::Header(name).into())
    }

    /// The first cookie with this name.
    pub(crate) fn cookie(&self, name: &str) -> Expr {
        match self.headers.get("cookie") {
            Some(header) => header.capture(&format!("(?:^|[;,]) *{}=([^;]*)", escape(name)), 1),
            None => Field::Cookie(name.to_owned()).into(),
        }
    }

    /// The first query parameter with this name.
    pub(crate) fn parameter(&self, name: &str) -> Expr {
        match self.query.is(&Field::Query) {
            true => Field::Parameter(name.to_owned()).into(),
            false => self.query.capture(&format!("(?:^|&){}=([^&]*)", escape(name)), 1),
        }
    }

    pub(crate) fn has_changed(&self, header: &str) -> bool {
        self.headers.contains_key(&header.to_ascii_lowercase())
    }

    pub(crate) fn set_header(&mut self, cond: &Cond, name: &str, value: Expr) {
        let value = Expr::when(name, cond, value, self.header(name));
        self.headers.insert(name.to_ascii_lowercase(), value);
    }

    pub(crate) fn set_path(&mut self, cond: &Cond, path: Expr) {
        self.path = Expr::when("path", cond, path, self.path.clone());
    }

    pub(crate) fn set_query(&mut self, cond: &Cond, query: Expr) {
        self.query = Expr::when("query", cond, query, self.query.clone());
    }

    pub(crate) fn set_variable(&mut self, cond: &Cond, name: &str, value: Expr) {
        let old = self.variables.get(name).cloned().unwrap_or_default();
        self.variables.insert(name.to_owned(), Expr::when(name, cond, value, old));
    }
}
