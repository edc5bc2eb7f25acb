//! Lua source code with highlighting and line numbers. The source is only ever rendered as text nodes.

use leptos::prelude::*;

use crate::script::highlight::{self, Token};

/// The content of a `<pre class="lua">`.
pub(crate) fn highlighted(source: &str) -> AnyView {
    let token = |(token, text): (Token, String)| view! { <span class=token.class()>{text}</span> };
    let line = |tokens: Vec<(Token, String)>| {
        view! { <span class="lua-line">{tokens.into_iter().map(token).collect_view()}</span> }
    };
    highlight::lines(source).into_iter().map(line).collect_view().into_any()
}
