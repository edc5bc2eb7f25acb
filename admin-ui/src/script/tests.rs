use serde_json::json;

use super::highlight::{Token, lines};
use super::*;

fn tokens(source: &str, wanted: Token) -> Vec<String> {
    let all = lines(source).into_iter().flatten();
    all.filter(|(token, _)| *token == wanted).map(|(_, text)| text).collect()
}

#[test]
fn highlighting_keeps_every_prefix_of_the_source_intact() {
    let source = "local é = '你\\好' --[=[ a\n\n]] ]=] t[1] = `x` .. [[\n]] -- end\n0x1F \"\\";
    for (end, _) in source.char_indices().chain([(source.len(), ' ')]) {
        let text = |line: Vec<(Token, String)>| line.into_iter().map(|it| it.1).collect();
        let texts: Vec<String> = lines(&source[..end]).into_iter().map(text).collect();
        assert_eq!(texts.join("\n"), source[..end]);
    }
}

#[test]
fn members_and_longer_names_are_not_highlighted() {
    let source = "if ending then log(request.url .. 1.5 ..url) end";
    assert_eq!(tokens(source, Token::Keyword), ["if", "then", "end"]);
    assert_eq!(tokens(source, Token::Global), ["log", "request", "url"]);
    assert_eq!(tokens(source, Token::Number), ["1.5"]);
}

#[test]
fn strings_and_comments_end_where_luau_ends_them() {
    let source = "a = \"-- \\\" end\" -- 'if'\nb = 'open\n--[=[ ]]\nend ]=] do";
    assert_eq!(tokens(source, Token::String), ["\"-- \\\" end\"", "'open"]);
    assert_eq!(tokens(source, Token::Comment), ["-- 'if'", "--[=[ ]]", "end ]=]"]);
    assert_eq!(tokens(source, Token::Keyword), ["do"]);
}

#[test]
fn repeated_headers_keep_all_values() {
    let headers = parse_headers("Accept: a\n\naccept:b\nReferer: http://x/").unwrap();
    let text = message_text("200", &headers, "hi");
    assert_eq!(text, "200\naccept: a\naccept: b\nreferer: http://x/\n\nhi");
    assert_eq!(parse_headers("no colon"), None);
}

#[test]
fn a_typed_value_never_deletes_an_entry() {
    let values = ["5", "true", "\"5\"", "open", "null", "[1]"].map(parse_scalar);
    assert_eq!(json!(values), json!([5, true, "5", "open", "null", "[1]"]));
}

#[test]
fn the_mean_time_is_weighted_by_calls() {
    let node = |calls: u64, time_ns: u64| -> ScriptStatus {
        let handler =
            json!({ "handler": "on_request", "calls_total": calls, "time_total_ns": time_ns });
        let status = json!({ "handlers": [handler], "errors_total": { "time": 1, "steps": 0 } });
        serde_json::from_value(status).unwrap()
    };
    let totals = Totals::of([node(1, 7_000), node(3, 3_000)].iter());
    assert_eq!(mean_time(&totals.handlers[0]), "2.5 µs");
    assert_eq!(json!(totals.errors), json!({ "time": 2 }));
    assert_eq!(mean_time(&HandlerStatus::default()), "–");
}

#[test]
fn the_editor_finds_the_faulty_line_and_the_indentation() {
    crate::i18n::tests::choose_chinese();
    let messages = ["line 296, column 2: x", "第 296 行：x", "cannot be loaded: line 3"];
    assert_eq!(messages.map(error_line), [Some(296), Some(296), None]);
    assert_eq!(indentation_at("😀\n  \tx\ny", 7), "  \t");
}
