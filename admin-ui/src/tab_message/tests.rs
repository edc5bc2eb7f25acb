use super::*;

#[test]
fn messages_round_trip() {
    let notes = [
        TabMessage::Status { ahead_ms: -600_123, is_streaming: true, json: r#"{"a b": "c d"}"# },
        TabMessage::Status { ahead_ms: 0, is_streaming: false, json: "" },
        TabMessage::Event(r#"{"id": 7}"#),
        TabMessage::Hello,
    ];
    for note in notes {
        assert_eq!(TabMessage::read(&note.text()), Some(note));
    }
}

#[test]
fn unknown_and_malformed_messages_are_rejected() {
    for text in
        ["", "event", "status", "status 1", "status x true {}", "status 1 maybe {}", "new {}"]
    {
        assert_eq!(TabMessage::read(text), None, "{text}");
    }
}
