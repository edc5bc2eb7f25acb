//! Runs packets through both the XDP program and its model. Both must produce the same, correct result.

#[path = "program/behaviours.rs"]
mod behaviours;
#[path = "program/cookies.rs"]
mod cookies;
#[path = "program/errors.rs"]
mod errors;
#[path = "program/gate.rs"]
mod gate;
#[path = "program/headers.rs"]
mod headers;
#[path = "program/loaded.rs"]
mod loaded;
#[path = "program/loops.rs"]
mod loops;
#[path = "program/modes.rs"]
mod modes;
#[path = "program/packets.rs"]
mod packets;
#[path = "program/random.rs"]
mod random;
#[path = "program/selection.rs"]
mod selection;
#[path = "program/shortcut.rs"]
mod shortcut;
#[path = "program/site.rs"]
mod site;
#[path = "program/table.rs"]
mod table;
