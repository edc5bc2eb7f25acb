use super::*;

const ADDRESS: &str = "192.0.2.10:8080";

/// Returns the built request, or the pointers of its validation errors.
fn built(wanted: &ServerTestRequest) -> Result<(String, Request<()>), Vec<String>> {
    request(wanted, ADDRESS.parse().unwrap()).map_err(|failure| {
        failure.problem.errors.iter().map(|error| error.pointer.clone()).collect()
    })
}

fn with_header(name: &str, value: &str) -> ServerTestRequest {
    let headers = [(name.to_owned(), value.to_owned())].into();
    ServerTestRequest { headers, ..ServerTestRequest::default() }
}

#[test]
fn builds_the_request_a_client_would_send() {
    let (host, request) = built(&ServerTestRequest::default()).unwrap();
    assert_eq!(host, "192.0.2.10");
    assert_eq!((request.method().as_str(), request.uri().to_string().as_str()), ("GET", "/"));
    assert_eq!(request.headers()["host"], ADDRESS);

    let host = "Shop.example.com:443".to_owned();
    let path = "/cart?id=1".to_owned();
    let wanted = ServerTestRequest { host, path, ..with_header("X-Team", "größer") };
    let (host, request) = built(&wanted).unwrap();
    assert_eq!(host, "Shop.example.com");
    assert_eq!(request.headers()["host"], "Shop.example.com:443");
    assert_eq!(request.headers()["x-team"], "größer".as_bytes());
    assert_eq!(request.uri().to_string(), "/cart?id=1");
}

#[test]
fn unsafe_methods_and_invalid_paths_hosts_and_headers_are_rejected() {
    let faults = |wanted: ServerTestRequest| built(&wanted).unwrap_err();
    let method = "POST".to_owned();
    assert_eq!(faults(ServerTestRequest { method, ..Default::default() }), ["/method"]);
    for path in ["", "cart", "http://192.0.2.9/", "/a b", "/a\r\nHost: b"] {
        let path = path.to_owned();
        let faults = faults(ServerTestRequest { path, ..Default::default() });
        assert!(faults.iter().all(|pointer| pointer == "/path"), "{faults:?}");
    }
    for host in ["a b", "user@shop.example.com", "a/b", "a\r\nb"] {
        let host = host.to_owned();
        assert_eq!(faults(ServerTestRequest { host, ..Default::default() }), ["/host"]);
    }
    for (name, value) in
        [("Content-Length", "5"), ("Host", "b"), ("a b", "c"), ("X-A", "b\r\nc: d")]
    {
        assert_eq!(faults(with_header(name, value)), [format!("/headers/{name}")]);
    }
}

#[test]
fn wildcard_listener_is_reached_through_loopback() {
    for (listener, expected) in [
        ("0.0.0.0:80", "127.0.0.1:80"),
        ("[::]:443", "[::1]:443"),
        ("192.0.2.10:80", "192.0.2.10:80"),
    ] {
        assert_eq!(reachable(listener.parse().unwrap()).to_string(), expected);
    }
}
