//! The request as the original product sees it after the steps so far.

use std::collections::BTreeMap;

use super::cond::Cond;
use super::expr::{Expr, Field};

#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// `http` or `https`. A virtual server serves only one of them.
    pub(crate) scheme: &'static str,
    pub(crate) port: Expr,
    pub(crate) path: Expr,
    pub(crate) query: Expr,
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

    pub(crate) fn header(&self, name: &str) -> Expr {
        let name = name.to_ascii_lowercase();
        self.headers.get(&name).cloned().unwrap_or_else(|| Field::Header(name).into())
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
