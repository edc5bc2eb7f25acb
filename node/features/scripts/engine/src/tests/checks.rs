use super::*;
use crate::check;

#[test]
fn syntax_errors_have_a_line_and_a_column() {
    for (source, line, column) in [
        ("function on_request()\n  local x = = 1\nend", 2, 13),
        ("function on_request()\r\n  log('é') if x != 1 then end\r\nend", 2, 17),
        ("\u{feff}function on_request()\n  )\nend", 2, 3),
        ("function on_request()\n  log(1, 2 3)\nend", 2, 12),
    ] {
        let error = check("s", &spec(source)).unwrap_err();
        assert_eq!((error.line, error.column), (Some(line), Some(column)), "{}", error.message);
    }
}

#[test]
fn scripts_that_could_not_work_are_rejected() {
    for (source, expected) in [
        ("local function on_request() end", "it has no handler"),
        ("function on_reqest() end", "on_reqest is not a handler"),
        ("on_request = 5", "on_request is not a handler"),
        ("function on_request()\n request.heder('a')\nend", "line 2: request.heder does not exist"),
        ("-- ngx\nfunction on_request() ngx.exit(403) end", "line 2: ngx does not exist; docs"),
        ("local cjson = require 'cjson'", "line 1: require does not exist; modules"),
        ("when HTTP_REQUEST {\n  pool web\n}", "looks like an iRule"),
        ("function on_request_body() end", "calls request.buffer_body()"),
        ("\nwhile true do end", "line 2: the top level runs for too long"),
        ("request.path()", "line 1: request.path is not available in the top level"),
        ("regex.compile('(')", "line 1: invalid regular expression: unclosed group"),
        (&format!("return {}", "(".repeat(200_000)), "recursion"),
        (&format!("return 1{}", "+1".repeat(100_000)), "recursion"),
        ("\u{1b}Lua\0\u{1}", "line 1"),
    ] {
        let error = check("s", &spec(source)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_definitions_declare_exactly_the_api() {
    let (mut module, mut checks, mut counts) = ("", String::new(), Vec::new());
    for line in crate::DEFINITIONS.lines() {
        if let Some(rest) = line.strip_prefix("declare function ") {
            checks += &format!("assert({})\n", rest.split('(').next().unwrap());
        } else if let Some(name) =
            line.strip_prefix("declare ").and_then(|it| it.strip_suffix(": {"))
        {
            module = name;
            counts.push((name, 0));
        } else if let Some((name, _)) = line.strip_prefix('\t').and_then(|it| it.split_once(": "))
            && !module.is_empty()
            && !name.starts_with("--")
        {
            checks += &format!("assert({module}.{name}, '{name}')\n");
            counts.last_mut().unwrap().1 += 1;
        }
    }
    assert_eq!(counts.len(), 10);
    for (module, count) in counts {
        checks += &format!(
            "do local n = 0 for _ in {module} do n += 1 end assert(n == {count}, '{module}') end\n"
        );
    }
    check("s", &spec(&format!("{checks} function on_log() end"))).unwrap();
}
