//! Symbols, drawn on a grid of 16.

/// What a symbol means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symbol {
    Account,
    Add,
    ArrowDown,
    ArrowUp,
    Audit,
    Back,
    Checking,
    Close,
    Copy,
    Disabled,
    Down,
    Draining,
    Edit,
    Help,
    HighAvailability,
    Language,
    Leader,
    Map,
    Measurements,
    Menu,
    Mesh,
    Move,
    Nodes,
    Offline,
    Overview,
    Partial,
    Policies,
    Pools,
    Regions,
    Remove,
    Search,
    Security,
    Settings,
    SignOut,
    ThemeDark,
    ThemeLight,
    ThemeSystem,
    Undo,
    Up,
    Users,
    VirtualServers,
    Waiting,
    Warning,
    /// A symbol that is used in one place, as the `d` of a path.
    Path(&'static str),
}

impl Symbol {
    /// Its lines, as the `d` of a path.
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Path(path) => path,
            Self::Copy => "M5.5 5.5h8v8h-8ZM10.5 5.5v-3h-8v8h3",
            Self::Measurements => "M2 2v12h12M4.5 10.5 7 7l2.25 2L13.5 4",
            Self::Mesh => {
                "M6.25 1.75h3.5v3.5h-3.5ZM1.5 10.5H5V14H1.5ZM11 10.5h3.5V14H11ZM6.75 5.25l-3 5.25M9.25 5.25l3 5.25M5 12.25h6"
            }
            Self::Policies => "M2.5 2.5h4v4h-4ZM9.5 9.5h4v4h-4ZM4.5 6.5v5h5M6.5 4.5h7",
            Self::Security => {
                "M8 1.75 2.75 3.5v4c0 3.25 2 5.5 5.25 6.75 3.25-1.25 5.25-3.5 5.25-6.75v-4ZM8 5v3.5M8 10.5v.25"
            }
            Self::Regions => {
                "M8 14.25S3 9.75 3 6.5a5 5 0 0 1 10 0c0 3.25-5 7.75-5 7.75ZM8 5a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3"
            }
            Self::Search => "M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M10.25 10.25l3.5 3.5",
            Self::ThemeDark => "M13.75 9.5A6 6 0 1 1 6.5 2.25a4.9 4.9 0 0 0 7.25 7.25Z",
            Self::ThemeLight => {
                "M8 5.25a2.75 2.75 0 1 0 0 5.5 2.75 2.75 0 0 0 0-5.5M8 1.25v1.5M8 13.25v1.5M1.25 8h1.5M13.25 8h1.5M3.25 3.25l1 1M11.75 11.75l1 1M3.25 12.75l1-1M11.75 4.25l1-1"
            }
            Self::ThemeSystem => "M1.75 2.75h12.5v8.5H1.75ZM5.5 14h5M8 11.25V14",
            Self::Undo => "M5.5 3.25l-3 3 3 3M2.5 6.25h7a4 4 0 0 1 0 8h-3",
            Self::Users => "M8 2a3 3 0 1 0 0 6 3 3 0 0 0 0-6M2.5 14a5.5 5.5 0 0 1 11 0",
            Self::Account => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M8 4.25a2.1 2.1 0 1 0 0 4.2 2.1 2.1 0 0 0 0-4.2M3.9 12.6a4.5 4.5 0 0 1 8.2 0"
            }
            Self::Help => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M6.1 6.4a1.95 1.95 0 1 1 2.8 1.75c-.6.3-.9.6-.9 1.1M8 11.4h.01"
            }
            Self::Menu => "M2.5 4h11M2.5 8h11M2.5 12h11",
            Self::Add => "M8 3v10M3 8h10",
            Self::ArrowDown => "M8 3v10M4 9.25 8 13l4-3.75",
            Self::ArrowUp => "M8 13V3M4 6.75 8 3l4 3.75",
            Self::Audit => "M3.5 1.75h6l3 3v9.5h-9ZM5.75 7h4.5M5.75 9.5h4.5M5.75 12h2.5",
            Self::Back => "M10 3 5 8l5 5",
            Self::Checking => {
                "M5 2.5h6M5 13.5h6M5.5 2.5c0 3 2.5 4 2.5 5.5s-2.5 2.5-2.5 5.5M10.5 2.5c0 3-2.5 4-2.5 5.5s2.5 2.5 2.5 5.5"
            }
            Self::Close => "m4 4 8 8M12 4l-8 8",
            Self::Disabled => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M6.25 5.75v4.5M9.75 5.75v4.5"
            }
            Self::Down => "M8 1.5 14.5 8 8 14.5 1.5 8ZM6 6l4 4M10 6l-4 4",
            Self::Draining => "M2 3h12M4.5 6.5h7M8 6.5v7M5.25 11 8 13.75 10.75 11",
            Self::Edit => "m3 13 .75-3.25L10.5 3 13 5.5l-6.75 6.75ZM9 4.5 11.5 7",
            Self::HighAvailability => "M2 5.5h10.5M9.5 2.5l3 3-3 3M14 10.5H3.5M6.5 7.5l-3 3 3 3",
            Self::Language => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M1.75 8h12.5M8 1.75c4 4 4 8.5 0 12.5-4-4-4-8.5 0-12.5"
            }
            Self::Leader => {
                "m8 2 1.75 3.75 4.25.5-3 3 .75 4.25L8 11.5l-3.75 2L5 9.25l-3-3 4.25-.5Z"
            }
            Self::Map => {
                "M1.75 5.5h3.5v5h-3.5ZM10.75 2.5h3.5v3.5h-3.5ZM10.75 10h3.5v3.5h-3.5ZM5.25 8h2.75M8 4.25h2.75M8 11.75h2.75M8 4.25v7.5"
            }
            Self::Settings => "M2 4.5h7M12 4.5h2M2 11.5h2M7 11.5h7M10.5 3v3M5.5 10v3",
            Self::Move => "M2.5 8h10.5M9.25 4.25 13 8l-3.75 3.75",
            Self::Nodes => "M2.5 2.5h11v4h-11ZM2.5 9.5h11v4h-11ZM5 4.5h.01M5 11.5h.01",
            Self::Offline => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M3.75 3.75l8.5 8.5"
            }
            Self::Overview => "M2 8.5a6 6 0 0 1 12 0M8 8.5l2.75-3M3 12.5h10",
            Self::Partial => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M8 4.75V8.5M8 11h.01"
            }
            Self::Pools => "M8 2 14 5 8 8 2 5ZM2 8l6 3 6-3M2 11l6 3 6-3",
            Self::Remove => "M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.5 9h7l.5-9M6.75 7v4M9.25 7v4",
            Self::SignOut => "M6.5 2.5h-4v11h4M10 4.75 13.25 8 10 11.25M13 8H6",
            Self::Up => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M5.25 8.25 7.25 10.25 10.75 6"
            }
            Self::VirtualServers => {
                "M1.5 8h3M4.5 8l4-4.5h6M4.5 8h10M4.5 8l4 4.5h6M12.5 1.75 14.5 3.5l-2 1.75M12.5 6.25 14.5 8l-2 1.75M12.5 10.75l2 1.75-2 1.75"
            }
            Self::Waiting => {
                "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M8 4.75V8l2.25 1.75"
            }
            Self::Warning => "M8 2 14.75 13.5H1.25ZM8 6.5v3.25M8 11.75h.01",
        }
    }
}
