//! Lua source code with highlighting and line numbers. The source is only ever rendered as text nodes.

use leptos::prelude::*;

use crate::script::highlight::{self, Token};

/// The content of a `<pre class="lua">`. `faulty_line` counts from 1.
pub(crate) fn highlighted(source: &str, faulty_line: Option<usize>) -> AnyView {
    let token = |(token, text): (Token, String)| view! { <span class=token.class()>{text}</span> };
    let line = |(number, tokens): (usize, Vec<(Token, String)>)| {
        let class = if faulty_line == Some(number) { "lua-line faulty" } else { "lua-line" };
        view! { <span class=class>{tokens.into_iter().map(token).collect_view()}</span> }
    };
    (1..).zip(highlight::lines(source)).map(line).collect_view().into_any()
}
