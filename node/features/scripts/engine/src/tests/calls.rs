use super::*;

#[test]
fn a_script_reads_the_request_and_the_client() {
    let source = r#"function on_request()
        assert(request.scheme() == "https" and request.method() == "PUT" and request.host() == "shop.test")
        assert(request.path() == "/b" and request.target() == "/a//../%62?q=a+b%26&q=2&e")
        assert(request.query("q") == "a b&" and request.query("e") == "" and request.query("x") == nil)
        assert(request.query_string() == "q=a+b%26&q=2&e")
        assert(request.header("x-a") == "1, 2" and request.headers()["x-a"] == "1, 2")
        assert(request.header_values("X-A")[2] == "2" and request.header("x-b") == nil)
        assert(request.cookie("b") == "x=y" and request.cookie("c") == nil)
        assert(client.address() == "10.1.2.3" and client.port() == 50000 and client.in_region("office"))
        assert(client.tls().version == "1.3" and client.tls().certificate == nil)
        assert(client.claims().roles[1] == "admin" and parameters.greeting == "hello")
        respond(204)
    end"#;
    let request = json!({"method": "PUT", "host": "Shop.Test:8443", "path": "/a//../%62?q=a+b%26&q=2&e",
        "headers": {"X-A": "1\n2", "Cookie": "a=1\nb=x=y"}});
    let client = json!({"address": "10.1.2.3", "tls": true, "claims": {"roles": ["admin"]}});
    assert_eq!(
        run(source, json!({"request": request, "client": client}))["response"]["status"],
        204
    );
}

#[test]
fn a_script_changes_the_request_and_text_stays_text() {
    let source = r#"function on_request()
        request.set_method("POST") request.set_host("inner.test:81")
        request.set_query_string("a=1&b=2 #") request.set_query("a", "x&y=z") request.set_path("/é ?\r\n")
        request.set_header("X-User", "ann\r\nX-Admin: 1") request.add_header("X-A", 2) request.set_header("X-B", nil)
        request.set_cookie("a", nil) request.set_cookie("c", "3")
    end"#;
    let headers = json!({"X_User": "forged", "X-A": "1", "X-B": "1", "Cookie": "a=1; b=2"});
    let expected = json!({"method": "POST", "host": "inner.test:81", "body": "",
        "path": "/%C3%A9%20%3F%0D%0A?b=2%20%23&a=x%26y%3Dz",
        "headers": {"X-User": "ann  X-Admin: 1", "X-A": "1\n2", "Cookie": "b=2; c=3"}});
    assert_eq!(run(source, json!({"request": {"headers": headers}}))["request"], expected);
}

#[test]
fn handlers_run_in_order_and_share_a_context() {
    let source = r#"
        function on_connect() log("connect") end
        function on_request() request.context().n = 1 request.buffer_body() end
        function on_request_body() request.set_body(request.body():upper()) end
        function on_upstream() upstream.set_pool("canary") upstream.set_member("10.0.0.1:80") upstream.persist("k") end
        function on_response()
            response.set_status(response.status() + request.context().n)
            response.set_header("X-A", response.header("x-a") .. response.headers()["x-a"])
            response.add_header("X-A", #response.header_values("x-a"))
            response.set_cookie("a", "1", {same_site = "None", secure = true, http_only = false})
            response.buffer_body()
        end
        function on_response_body() response.set_body(response.body() .. "!") end
        function on_log() print(response.status(), nil, {}) end"#;
    let sample =
        json!({"request": {"body": "abc"}, "response": {"body": "ok", "headers": {"X-A": "x"}}});
    let report = run(source, sample);
    let headers = json!({"X-A": "xx\n1", "Set-Cookie": "a=1; Path=/; SameSite=None; Secure"});
    assert_eq!(report["response"], json!({"status": 201, "body": "ok!", "headers": headers}));
    assert_eq!(report["request"]["body"], "ABC");
    let selected =
        ["selects pool canary", "prefers member 10.0.0.1:80", "sets the persistence key k"];
    assert_eq!(report["handlers"][3]["actions"], json!(selected));
    assert_eq!(report["handlers"][6]["actions"], json!(["logs 201 nil table"]));
}

#[test]
fn a_decision_ends_the_handler_even_inside_pcall() {
    let report = run("function on_request() pcall(respond, 403) respond(200) end", json!({}));
    assert_eq!((&report["response"]["status"], report.get("request")), (&json!(403), None));
    assert_eq!(run("function on_response() close() end", json!({})).get("response"), None);
}

#[test]
fn the_libraries_give_known_results() {
    let source = r#"
    local pair = regex.compile([[(?<key>\w+)=(\d+)]])
    function on_request()
        assert(json.encode(json.decode('{"b":[],"a":[1,2.5,null,"é\\n"],"c":{}}')) == '{"a":[1,2.5,null,"é\\n"],"b":[],"c":{}}')
        assert(json.encode({json.array(), json.null}) == "[[],null]" and json.decode("{") == nil)
        assert(base64.encode("\255\254") == "//4=" and base64.encode_url("\255\254") == "__4")
        assert(base64.decode("//4=") == "\255\254" and base64.decode("__4") == "\255\254" and not base64.decode("!"))
        assert(url.encode("a b/é") == "a%20b%2F%C3%A9" and url.decode("a%20b+") == "a b+")
        assert(crypto.hex(crypto.hash("md5", "abc")) == "900150983cd24fb0d6963f7d28e17f72")
        assert(crypto.hex(crypto.hash("sha1", "abc")) == "a9993e364706816aba3e25717850c26c9cd0d89d")
        assert(crypto.hex(crypto.hmac("sha256", "Jefe", "what do ya want for nothing?")):sub(1, 16) == "5bdcc146bf60754e")
        assert(crypto.sign("sha512", "x") == crypto.hmac("sha512", "test", "x"))
        assert(crypto.equal("a", "a") and not crypto.equal("a", "ab") and crypto.random(16) ~= crypto.random(16))
        local found = pair:match("x a=1")
        assert(found[0] == "a=1" and found.key == "a" and found[2] == "1" and not pair:test("a="))
        assert(pair:replace("a=1, b=2.", "$2:${key}") == "1:a, 2:b.")
        assert(shared.set("k", 1.5, 10) and shared.get("k") == 1.5 and shared.set("k", nil) and shared.get("k") == nil)
        assert(limit("k", 0.5) and not limit("k", 0))
        local list = {3, 1, 2} table.sort(list)
        assert(table.concat(list) == "123" and ("a,b"):split(",")[2] == "b" and ("ab"):find("b") == 2)
    end"#;
    assert_eq!(run(source, json!({}))["response"]["status"], 200);
}

#[test]
fn misuse_is_explained_with_its_line() {
    for (body, expected) in [
        (
            "response.status()",
            "response.status is not available in on_request, only in on_response",
        ),
        (
            "request.set_header('Content-Length', '1')",
            "header Content-Length is managed by Ballast",
        ),
        ("request.set_header('a b', '1')", "\"a b\" is not a valid header name"),
        ("request.set_host('a/b')", "the host is not valid"),
        ("request.set_method('HEAD')", "the method cannot be changed to or from HEAD"),
        ("request.set_cookie('a', 'x; b=1')", "the cookie value is not valid"),
        ("upstream.set_pool('other')", "pool other is not listed"),
        ("fetch('other', '/')", "pool other is not listed"),
        ("fetch('auth', '/', {timeout = 5})", "unknown option timeout"),
        ("client.in_region('other')", "region other is not listed"),
        ("respond(101)", "the status must be from 200 to 599"),
        ("limit('k', 0/0)", "the rate must be"),
        ("shared.set('k', {})", "the value is a table"),
        ("local nothing return nothing.here", "attempt to index nil"),
    ] {
        let error = error_of(body);
        assert!(error.starts_with(&format!("s:2: {expected}")), "{error}");
    }
}

#[test]
fn repeated_headers_of_a_response_stay_apart_when_they_are_passed_on() {
    let apart = "a=1; Expires=Wed, 01 Jan 2031 00:00:00 GMT\nb=2";
    let response = json!({"headers": {"Set-Cookie": apart, "Location": "/"}});
    for (code, expected) in [
        ("respond(reply.status, reply.body, reply.headers)", json!(apart)),
        (
            "reply.headers.location = nil redirect('/a', 302, table.clone(reply.headers))",
            json!(apart),
        ),
        ("respond(200, '', response.headers())", json!(apart)),
        ("respond(200, '', {['set-cookie'] = reply.header_values['set-cookie']})", json!(apart)),
        ("reply.headers['set-cookie'] = 'c=3' respond(200, '', reply.headers)", json!("c=3")),
        ("reply.headers['set-cookie'] = nil respond(200, '', reply.headers)", json!(null)),
        // Scripts still read one string.
        (
            "respond(200, '', {['set-cookie'] = reply.headers['set-cookie']:sub(-8)})",
            json!("GMT, b=2"),
        ),
    ] {
        let source = format!("function on_response() local reply = fetch('auth', '/') {code} end");
        let report = run(&source, json!({"response": response, "subrequests": {"auth": response}}));
        assert_eq!(report["response"]["headers"]["set-cookie"], expected, "{code}");
    }
}
