//! Warns of rule variables in error and challenge pages, which send them as they are.
//!
//! Other `${...}` text is left alone, because it may be a JavaScript template literal.

use super::Warning;
use crate::config::AnyDraft;
use crate::message;
use crate::spec::filters::Filters;
use crate::spec::policy::Template;

pub(super) fn warning(draft: &AnyDraft) -> Option<Warning> {
    let pages: Vec<&String> = match draft {
        AnyDraft::Policy(it) => it.spec.rules.iter().flat_map(|it| pages(&it.filters)).collect(),
        AnyDraft::VirtualServer(it) => {
            let http = &it.spec.http;
            pages(&http.filters).chain(http.error_pages.iter().map(|it| &it.body)).collect()
        }
        AnyDraft::Site(it) => {
            let site = &it.spec;
            let challenges =
                site.protections.iter().filter_map(|it| it.challenge.as_ref()?.page.as_ref());
            let others = challenges.chain(site.error_pages.iter().map(|it| &it.body));
            site.route_filters().flat_map(pages).chain(others).collect()
        }
        _ => return None,
    };
    let variable = pages.into_iter().find_map(|page| unexpanded(page))?;
    let message = message!(
        "plan.page_variable",
        "a custom page contains {variable}, which is sent as it is; pages can use only request_id and block_id",
        variable
    );
    Some(Warning::about("page_variable", draft.kind(), draft.name(), message))
}

fn pages(filters: &Filters) -> impl Iterator<Item = &String> {
    let errors =
        filters.error_pages.iter().flat_map(|it| &it.pages).filter_map(|it| it.body.as_ref());
    errors.chain(filters.challenge.iter().filter_map(|it| it.page.as_ref()))
}

fn unexpanded(page: &str) -> Option<String> {
    let names = page.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    let mut found = names.filter(|name| *name != "request_id").map(|name| format!("${{{name}}}"));
    found.find(|text| text == "${status}" || Template::new(text).pieces().is_ok())
}
