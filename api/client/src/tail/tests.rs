use super::*;

#[test]
fn tail_url_encodes_the_filter() {
    let client =
        Client::builder("https://10.0.0.1:8443").trust(crate::Trust::Insecure).build().unwrap();
    let filter = TailFilter {
        virtual_server: Some("shop".to_owned()),
        status: Some("5xx".parse().unwrap()),
        path_prefix: Some("/a&b".to_owned()),
        ..TailFilter::default()
    };
    assert_eq!(
        client.tail_url(&filter, None),
        "https://10.0.0.1:8443/api/v1/tail?virtual_server=shop&status=5xx&path_prefix=%2Fa%26b\
         &min_duration_ms=0&rate_max_per_s=100"
    );
}

#[test]
fn events_are_parsed_by_kind() {
    let read = |kind, data| TailEvent::read(kind, data).unwrap();
    let Some(TailEvent::Record(record)) = read("record", r#"{"node":"lb1","status":503}"#) else {
        panic!("no record");
    };
    assert_eq!(record["status"], 503);
    assert_eq!(
        read("left_out", r#"{"node":"lb1","left_out_count":7}"#),
        Some(TailEvent::LeftOut { node: "lb1".to_owned(), left_out_count: 7 })
    );
    assert_eq!(read("of a later version", "{}"), None);
    for kind in TailEvent::KINDS {
        assert!(TailEvent::read(kind, "cut sho").is_err(), "{kind}");
    }
}
