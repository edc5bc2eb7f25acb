use super::*;

async fn visit(port: u16, request: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn only_a_callback_with_a_ticket_ends_the_wait() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let browser = async {
        assert!(visit(port, "POST / HTTP/1.1\r\n\r\n").await.is_empty());
        let icon = visit(port, "GET /favicon.ico HTTP/1.1\r\n\r\n").await;
        assert!(icon.starts_with("HTTP/1.1 404 "), "{icon}");
        let page = visit(port, "GET /?ticket=a%2Bb HTTP/1.1\r\nHost: x\r\n\r\n").await;
        assert!(page.ends_with(PAGE), "{page}");
    };
    let (ticket, ()) = tokio::join!(ticket(&listener), browser);
    assert_eq!(ticket.unwrap(), "a+b");
}

#[test]
fn undecodable_parameters_are_ignored() {
    assert_eq!(parameter("/?a=1&error=no%20role", "error").as_deref(), Some("no role"));
    for target in ["/", "/?b=1", "/?a=%", "/?a=%4", "/?a=%zz", "/?a=%ff", "/?a=%é"] {
        assert_eq!(parameter(target, "a"), None, "{target}");
    }
}
