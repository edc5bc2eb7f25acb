use std::sync::Arc;

use ballast_model::OnScriptError;

use super::*;
use crate::script::Bindings;
use crate::{Exchange, Handler, Mode, Run, Script};

#[test]
fn runaway_scripts_are_stopped_with_their_line() {
    for body in [
        "while true do end",
        "repeat until false",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(error, function() while true do end end) end",
        "local function f() pcall(f) pcall(f) end f()",
        "local t = setmetatable({}, {__index = function() while true do pcall(error) end end}) return t.x",
        "string.gsub('a', 'a', function() while true do pcall(function() while true do end end) end end)",
        "string.match(string.rep('a', 200), string.rep('a*', 30) .. 'b')",
        "local t = table.create(65536, 1) while true do table.sort(t) end",
        "local t = {} for _ = 1, 60 do t = {t, t} end json.encode(t)",
        "local t = {} while true do t[#t + 1] = {} end",
        "local s = 'x' while true do s ..= s end",
        "local function f() return 1 + f() end f()",
    ] {
        let error = error_of(body);
        let is_bound = ["exceeded limits.", "stack overflow"].iter().any(|it| error.contains(it));
        assert!(
            is_bound && (error.starts_with("s:2: ") || error.contains("memory")),
            "{body}: {error}"
        );
    }
}

#[test]
fn each_limit_is_reported_as_its_cause() {
    let cause = |body: &str, change: fn(&mut ScriptSpec)| {
        let mut spec = spec(&format!(
            "function on_request() {body} end function on_request_body() end -- buffer_body"
        ));
        change(&mut spec);
        run_spec(&spec, json!({"request": {"body": "12345"}})).error.unwrap().cause
    };
    assert_eq!(cause("for _ = 1, 101 do end", |it| it.limits.step_max_count = 100), "steps");
    assert_eq!(cause("while true do end", |it| it.limits.time_max_us = 100), "time");
    let megabyte = "log(string.rep('x', 2^20))";
    assert_eq!(cause(megabyte, |it| it.limits.memory_max_bytes = 1 << 20), "memory");
    assert_eq!(cause("request.buffer_body()", |it| it.limits.body_max_bytes = 4), "body");
    assert_eq!(cause("error({})", |_| ()), "error");
}

#[test]
fn calls_that_cannot_be_interrupted_refuse_large_input() {
    for (body, expected) in [
        ("string.rep('x', 2^30)", "exceeds 1 MiB"),
        ("return ('x'):rep(2^30)", "exceeds 1 MiB"),
        ("table.create(2^30)", "65,536"),
        ("table.move({}, 1, 2^31 - 2, 1)", "65,536"),
        ("string.find(string.rep('a', 2^16), string.rep('a', 2^15) .. 'b', 1, true)", "too long"),
        ("regex.compile('a')", "top level"),
        ("request.set_header('X', string.rep('x', 2^17))", "exceeds 65536 bytes"),
        ("respond(200, string.rep('x', 2^18))", "the body exceeds"),
        ("local t = {} t[1] = t json.encode(t)", "contains itself"),
    ] {
        let error = error_of(body);
        assert!(error.starts_with("s:2: ") && error.contains(expected), "{body}: {error}");
    }
    assert!(error_of("while true do fetch('auth', '/') end").contains("at most 8 subrequests"));
}

#[test]
fn the_sandbox_has_no_way_out() {
    let source = "function on_request()
        local globals, system = _G, os
        for name in ('io debug require loadstring getfenv setfenv coroutine buffer package dofile'):gmatch('%a+') do
            assert(globals[name] == nil, name)
        end
        for name in ('execute getenv exit remove'):gmatch('%a+') do assert(system[name] == nil, name) end
    end";
    run(source, json!({}));
    for body in
        ["leaked = 1", "string.rep = nil", "request.header = nil", "parameters.greeting = 1"]
    {
        assert!(error_of(body).contains("read-only"), "{body}");
    }
}

#[test]
fn failing_open_discards_the_handlers_changes() {
    let mut spec = spec(
        "function on_request() request.set_path('/changed') error('no') end
         function on_response() response.set_status(418) end",
    );
    spec.on_error = OnScriptError::FailOpen;
    let report = run_spec(&spec, json!({}));
    assert_eq!(report.error.unwrap().message, "s:1: no");
    assert_eq!((&*report.request.unwrap().path, report.response.unwrap().status), ("/", 200));
}

#[test]
fn a_script_that_leaks_memory_gets_a_new_state() {
    let mut spec = spec(
        "local kept = {}
         function on_request() table.insert(kept, string.rep('x', 50000) .. #kept) end",
    );
    spec.limits.memory_max_bytes = 1 << 20;
    let script = Arc::new(Script::compile("s", &spec, Bindings::default(), true).unwrap());
    let call =
        |_| Run::new(&script, Mode::Live).call_now(Handler::Request, &mut Exchange::default());
    let failed: Vec<bool> = (0..100).map(call).map(|result| result.is_err()).collect();
    assert!(failed.contains(&true));
    assert!(!failed.windows(2).any(|pair| pair[0] && pair[1]), "{failed:?}");
}

/// Every function, with arguments of every type, while the memory runs out.
#[test]
fn no_call_panics_whatever_its_arguments() {
    let source = r#"
        local all, kept, seed = {respond, redirect, limit, log, fetch}, {}, 1
        for _, module in {request, client, upstream, shared, json, base64, url, crypto} do
            for _, value in module do
                if type(value) == "function" then table.insert(all, value) end
            end
        end
        local many = {}
        for i = 1, 3000 do many["k" .. i] = i end
        local values = {
            "", "/", "auth", "sha256", "\255\0\r\n", string.rep("é", 9000), 0, -1, 0.5, 200, 2^53, 0/0, 1/0,
            true, {}, {"a"}, {a = {"b"}}, many, json.null, log, regex.compile("a"),
        }
        local function pick(list)
            seed = seed * 16807 % 2147483647
            return list[seed % (#list + 1)]
        end
        function on_request()
            seed = tonumber(request.query_string())
            pcall(function() table.insert(kept, string.rep("x", 15000) .. seed) end)
            pcall(log, table.unpack(table.create(seed * 35, "x")))
            for _ = 1, 5 do pcall(pick(all), pick(values), pick(values), pick(values)) end
        end"#;
    let mut spec = spec(source);
    spec.limits.memory_max_bytes = 1 << 20;
    let script = Arc::new(Script::compile("s", &spec, Bindings::default(), false).unwrap());
    let mut passed_count = 0;
    for seed in 1..=600 {
        let mut exchange = Exchange::default();
        exchange.request.target = format!("/?{seed}").into_bytes();
        let result = Run::new(&script, Mode::Live).call_now(Handler::Request, &mut exchange);
        passed_count += usize::from(result.is_ok());
    }
    assert!(passed_count > 20, "{passed_count}");
}
