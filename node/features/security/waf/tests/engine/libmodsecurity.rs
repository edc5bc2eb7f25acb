//! Runs samples through libmodsecurity's C API.

use std::collections::BTreeSet;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr::{null, null_mut};

use ballast_waf::samples::Sample;
use libloading::Library;

type Handle = *mut c_void;
type Text = *const c_char;
type LogCallback = extern "C" fn(Handle, Text);

/// Calls a function of the library with these argument types.
macro_rules! call {
    ($library:expr, $name:literal ($($value:expr => $type:ty),*) -> $result:ty) => {
        // SAFETY: the signatures are those in `modsecurity/*.h`, and all pointers outlive the call.
        unsafe { $library.get::<unsafe extern "C" fn($($type),*) -> $result>($name).unwrap()($($value),*) }
    };
}

/// The ID of the rule that logs the scores.
pub(crate) const SCORE_RULE: u32 = 999_999;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) rules: BTreeSet<u32>,
    pub(crate) scores: String,
    pub(crate) status: Option<u16>,
}

#[repr(C)]
struct Intervention {
    status: c_int,
    pause: c_int,
    url: Text,
    log: Text,
    disruptive: c_int,
}

pub(crate) struct Peer {
    library: Library,
    engine: Handle,
    rules: Handle,
}

extern "C" fn log(outcome: Handle, line: Text) {
    // SAFETY: `outcome` is the pointer that `inspect` gave to the transaction, and `line` is a C string.
    let (outcome, line) = unsafe { (&mut *outcome.cast::<Outcome>(), CStr::from_ptr(line)) };
    let line = line.to_string_lossy();
    let field =
        |name| line.split_once(&format!("\"] [{name} \"")).unwrap().1.split('"').next().unwrap();
    match field("id").parse().unwrap() {
        SCORE_RULE => outcome.scores = field("msg").into(),
        id => drop(outcome.rules.insert(id)),
    }
}

fn c_string(text: &str) -> CString {
    CString::new(text).unwrap()
}

impl Peer {
    pub(crate) fn new(rules_text: &str) -> Self {
        // SAFETY: the library has no initialization requirements.
        let library = unsafe { Library::new("libmodsecurity.so.3") }
            .expect("install the package libmodsecurity3");
        let engine = call!(library, "msc_init"() -> Handle);
        call!(library, "msc_set_log_cb"(engine => Handle, log => LogCallback) -> ());
        let rules = call!(library, "msc_create_rules_set"() -> Handle);
        let (text, mut error) = (c_string(rules_text), null());
        let count = call!(library, "msc_rules_add"(rules => Handle, text.as_ptr() => Text, &raw mut error => *mut Text) -> c_int);
        // SAFETY: the library sets the error to a C string when it fails.
        assert!(count >= 0, "{:?}", unsafe { CStr::from_ptr(error) });
        Self { library, engine, rules }
    }

    pub(crate) fn inspect(&self, sample: &Sample) -> Outcome {
        let (library, mut outcome) = (&self.library, Outcome::default());
        let sink: Handle = (&raw mut outcome).cast();
        let tx = call!(library, "msc_new_transaction"(self.engine => Handle, self.rules => Handle, sink => Handle) -> Handle);
        let status = (1..=4).find_map(|phase| {
            self.run(tx, sample, phase);
            let mut found = Intervention { status: 200, pause: 0, url: null_mut(), log: null_mut(), disruptive: 0 };
            let is_stopped = call!(library, "msc_intervention"(tx => Handle, &raw mut found => *mut Intervention) -> c_int);
            (is_stopped != 0).then(|| log(sink, found.log)).map(|()| found.status as u16)
        });
        call!(library, "msc_process_logging"(tx => Handle) -> c_int);
        call!(library, "msc_transaction_cleanup"(tx => Handle) -> ());
        Outcome { status, ..outcome }
    }

    fn run(&self, tx: Handle, sample: &Sample, phase: u8) -> c_int {
        let (library, Sample { body, response, .. }) = (&self.library, sample);
        match phase {
            1 => {
                let (client, server) = (c"192.0.2.7".as_ptr(), c"192.0.2.1".as_ptr());
                call!(library, "msc_process_connection"(tx => Handle, client => Text, 40_000 => c_int, server => Text, 80 => c_int) -> c_int);
                let line = [&sample.target, &sample.method, &sample.protocol[5..]].map(c_string);
                let [target, method, version] = line.each_ref().map(|it| it.as_ptr());
                call!(library, "msc_process_uri"(tx => Handle, target => Text, method => Text, version => Text) -> c_int);
                for (name, value) in &sample.headers {
                    let (name, value) = (c_string(name), CString::new(value.clone()).unwrap());
                    call!(library, "msc_add_request_header"(tx => Handle, name.as_ptr() => Text, value.as_ptr() => Text) -> c_int);
                }
                call!(library, "msc_process_request_headers"(tx => Handle) -> c_int)
            }
            2 => {
                call!(library, "msc_append_request_body"(tx => Handle, body.as_ptr() => *const u8, body.len() => usize) -> c_int);
                call!(library, "msc_process_request_body"(tx => Handle) -> c_int)
            }
            3 => {
                let [name, value, protocol] =
                    [c"Content-Type", c"text/html", c"HTTP/1.1"].map(CStr::as_ptr);
                call!(library, "msc_add_response_header"(tx => Handle, name => Text, value => Text) -> c_int);
                call!(library, "msc_process_response_headers"(tx => Handle, sample.status.into() => c_int, protocol => Text) -> c_int)
            }
            _ => {
                call!(library, "msc_append_response_body"(tx => Handle, response.as_ptr() => *const u8, response.len() => usize) -> c_int);
                call!(library, "msc_process_response_body"(tx => Handle) -> c_int)
            }
        }
    }
}
