//! One problem of each code, and a look at which of its parameters a text leaves out: for the tests of all that
//! put problems into words.

use serde_json::{Value, json};

use super::{
    Awaited, CertificateFault, CertificateProblem, Clients, Declared, Diagnostic, Heard, Hindrance,
    Loss, NodeHindrance, Received, Withheld, areas,
};
use crate::base::kind::Kind;
use crate::base::reason::RootFault;
use crate::base::reason::RouteReason;
use crate::base::reason::TargetState;
use crate::base::reason::TrackedKind;
use crate::spec::virtual_server::Mode;

/// One problem of each code; none of its parameters is empty where the sentence would leave it out then.
pub fn all() -> Vec<Diagnostic> {
    areas::samples()
}

/// The English sentence, made anew from the parameters.
pub fn english(diagnostic: &Diagnostic) -> Option<String> {
    Some(areas::phrase(diagnostic)?.english())
}

/// Parameters, as JSON pointers, that can change without a change of the text.
pub fn left_out(
    diagnostic: &Diagnostic,
    text: impl Fn(&Diagnostic) -> Option<String>,
) -> Vec<String> {
    let parameters = Value::Object(diagnostic.parameters.clone());
    let mut pointers = Vec::new();
    collect(&parameters, "", &mut pointers);
    let said = text(diagnostic);
    pointers.retain(|pointer| {
        let others = parameters.pointer(pointer).map(others).unwrap_or_default();
        let said_then: Vec<_> = others
            .into_iter()
            .filter_map(|other| {
                let mut changed = parameters.clone();
                *changed.pointer_mut(pointer)? = other;
                let Value::Object(parameters) = changed else { return None };
                // Not every text is the name of something else.
                text(&Diagnostic { parameters, ..diagnostic.clone() })
            })
            .collect();
        !said_then.is_empty() && said_then.iter().all(|then| Some(then) == said.as_ref())
    });
    pointers
}

/// The pointers of everything that can change by itself.
fn collect(value: &Value, pointer: &str, pointers: &mut Vec<String>) {
    match value {
        Value::Object(fields) if !fields.contains_key("message") => {
            for (name, field) in fields {
                collect(field, &format!("{pointer}/{name}"), pointers);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                collect(item, &format!("{pointer}/{index}"), pointers);
            }
        }
        _ => pointers.push(pointer.to_owned()),
    }
}

/// Other values of the same type.
fn others(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => vec![json!("other")],
        Value::Bool(value) => vec![json!(!value)],
        Value::Number(number) => {
            let number = number.as_i64().unwrap_or_default();
            vec![json!(number + 1), json!(number * 7 + 864_000)]
        }
        Value::String(text) => vec![json!(format!("{text}-other"))],
        Value::Array(_) => vec![json!(["other"])],
        Value::Object(_) => vec![json!(Diagnostic::text_only("something else"))],
    }
}

pub(super) fn certificates() -> Vec<Diagnostic> {
    let problem = |fault: CertificateFault| {
        let (certificate, nodes) = (Sample::sample("site"), Sample::sample("lb1"));
        CertificateProblem { certificate, fault: fault.into(), nodes }.into()
    };
    CertificateFault::samples().into_iter().map(problem).collect()
}

/// The type of a problem's parameter.
pub(super) trait Sample {
    /// A value for the parameter with this name.
    fn sample(name: &str) -> Self;
}

impl Sample for String {
    fn sample(name: &str) -> Self {
        name.to_owned()
    }
}

impl<T: Sample> Sample for Option<T> {
    fn sample(name: &str) -> Self {
        Some(T::sample(name))
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(name: &str) -> Self {
        vec![T::sample(name)]
    }
}

macro_rules! samples {
    ($( $type:ty = $value:expr; )+) => {$(
        impl Sample for $type {
            fn sample(_: &str) -> Self {
                $value
            }
        }
    )+};
}

samples! {
    bool = false;
    u8 = 200;
    u16 = 503;
    u32 = 40;
    u64 = 200_000;
    i64 = 200_000;
    usize = 3;
    Awaited = Self::Response;
    crate::base::reason::CheckFailure = Self::Errors;
    Clients = Self::Policy("routes".to_owned());
    Diagnostic = Hindrance::NotAnswering {}.into();
    Heard = Self { address: "10.0.0.9".to_owned(), node: Sample::sample("lb2"), priority: 196, before_ms: 643 };
    Kind = Self::Policy;
    crate::base::reason::DifferenceState = Self::Different;
    Loss = Self::NoAnswer { device: "eth0".to_owned(), is_ipv6: false };
    Mode = Self::Nat;
    NodeHindrance = Self { node: "lb1".to_owned(), cause: Sample::sample("cause") };
    crate::spec::site::rollout::PoolMeasurement = Self { request_count: 400, error_count: 20, retry_count: 2, client_error_count: 3, redirect_count: 5, average_us: 32_000 };
    Received = Self::PartOfHeader;
    RootFault = Self::Missing;
    RouteReason = Self::VirtualServerDown;
    TargetState = Self::PoolDown;
    TrackedKind = Self::Gateway;
    Withheld = Self::Disabled;
}
