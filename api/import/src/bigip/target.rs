//! Changes to the request target. Its path and query stay apart, because a variable with both would be escaped as one.

use serde_json::Value;

use super::cases::{arms, assign, excluding};
use super::irule::Flow;
use crate::context::Context;
use crate::note::{Converted, code};
use crate::policy::{Expr, Field, Part, Request, Step, Url};

/// The path and the query of a value that ends with the request's query, as `HTTP::uri` does.
pub(super) fn split(value: &Expr) -> Option<(Expr, Expr)> {
    let (last, path) = value.parts().split_last()?;
    let query = match last {
        Part::Field(Field::QuerySuffix) => Field::Query.into(),
        Part::Choice { arms, otherwise, .. } if otherwise.parts().is_empty() => match &arms[..] {
            [(_, suffix)] if suffix.start().starts_with('?') => suffix.after("?"),
            _ => return None,
        },
        _ => return None,
    };
    let has_query = path.iter().any(|it| matches!(it, Part::Literal(text) if text.contains('?')));
    (!has_query).then(|| (Expr::new(path.iter().cloned()), query))
}

/// Changes the path of a value, and keeps its query.
pub(super) fn map_path(value: &Expr, change: impl FnOnce(&Expr) -> Expr) -> Expr {
    match split(value) {
        Some((path, _)) => Expr::concat([change(&path), Expr::new(value.parts().last().cloned())]),
        None => change(value),
    }
}

impl Flow<'_, '_> {
    pub(super) fn set_target(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        value: &Expr,
        has_query: bool,
    ) -> Converted {
        if let Some(why) = value.unknown().or(step.when.unknown()) {
            self.request.forget_target(&step.when, why);
            return Err(why.clone());
        }
        let cases = match split(value) {
            Some(_) => vec![(crate::policy::Cond::TRUE, value.clone())],
            None => value.cases(1_000).ok_or_else(code)?,
        };
        for (cond, value) in cases.into_iter().rev() {
            if !cx.spend(self.request.path.size() + self.request.query.size()) {
                break;
            }
            let (path, query) = split(&value).map_or((value, None), |it| (it.0, Some(it.1)));
            let (url, when) = (Url::split(&path), step.when.and(&cond));
            assign("path", &mut self.request.path, &when, url.path);
            if has_query {
                let query = query.or(url.query).unwrap_or_default();
                assign("query", &mut self.request.query, &when, query);
            }
        }
        Ok(())
    }

    /// Adds the rules that give the member the changed request, one for each value.
    pub(super) fn rewrite(&mut self, cx: &mut Context<'_>, step: &Step) -> Converted {
        let original = Request::new(false, &Value::Null);
        for (is_path, value) in [(true, &self.request.path), (false, &self.request.query)] {
            let mut earlier = Vec::new();
            for (cond, value) in arms(value) {
                let mut request = original.clone();
                *(if is_path { &mut request.path } else { &mut request.query }) = value;
                let step = step.and(&excluding(cx, &cond, &earlier));
                self.rules.rewrite(cx, &step, &request)?;
                earlier.push(cond);
            }
        }
        let mut request = self.request.clone();
        (request.path, request.query) = (original.path, original.query);
        self.rules.rewrite(cx, step, &request)
    }
}
