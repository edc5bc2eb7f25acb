//! The phases of a request: where its time went.

macro_rules! phases {
    ($( $(#[doc = $about:literal])+ $Variant:ident, $name:literal; )*) => {
        /// A part of the time that a request takes. They follow one another; some requests lack some.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Phase { $( $(#[doc = $about])+ $Variant, )* }

        impl Phase {
            /// All of them, in their order.
            pub const ALL: &[Self] = &[$( Self::$Variant ),*];
            /// How many there are.
            pub const COUNT: usize = Self::ALL.len();

            /// The name in logs and metrics.
            pub fn as_str(self) -> &'static str {
                match self { $( Self::$Variant => $name, )* }
            }

            /// What it is, as the manual says it.
            pub fn about(self) -> &'static str {
                match self { $( Self::$Variant => concat!($($about),+).trim_ascii_start(), )* }
            }
        }
    };
}

phases! {
    /// Time from the first byte of the request to the end of its headers.
    Request, "request";
    /// Time spent queued for a free slot on a member.
    Queue, "queue";
    /// Time to connect to the member. Absent on a reused connection.
    Connect, "connect";
    /// Duration of the TLS handshake with the member. Absent on a reused connection.
    Tls, "tls";
    /// Time from the end of the request headers to the first byte of the response. Includes `queue_us`, `connect_us` and `tls_us`.
    FirstByte, "first_byte";
    /// Time from the first byte of the response to the last.
    Body, "body";
}

/// How long each phase of a request took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Phases {
    /// In µs, plus 1; 0 where there was none.
    taken: [u32; Phase::COUNT],
}

impl Phases {
    /// Notes that `phase` took `us`; more than 71 minutes count as that.
    pub fn set(&mut self, phase: Phase, us: u64) {
        self.taken[phase as usize] = u32::try_from(us).unwrap_or(u32::MAX).saturating_add(1);
    }

    /// How long `phase` took, in µs, if there was one.
    pub fn us(&self, phase: Phase) -> Option<u64> {
        let taken = self.taken[phase as usize];
        (taken > 0).then(|| u64::from(taken - 1))
    }
}
