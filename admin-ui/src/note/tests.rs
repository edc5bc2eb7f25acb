use super::*;

#[test]
fn messages_round_trip() {
    let notes = [
        Note::Status { ahead_ms: -600_123, is_streaming: true, json: r#"{"a b": "c d"}"# },
        Note::Status { ahead_ms: 0, is_streaming: false, json: "" },
        Note::Event(r#"{"id": 7}"#),
        Note::Hello,
    ];
    for note in notes {
        assert_eq!(Note::read(&note.text()), Some(note));
    }
}

#[test]
fn unknown_and_malformed_messages_are_rejected() {
    for text in
        ["", "event", "status", "status 1", "status x true {}", "status 1 maybe {}", "new {}"]
    {
        assert_eq!(Note::read(text), None, "{text}");
    }
}
