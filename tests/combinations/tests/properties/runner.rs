//! Checks a property for a range of seeds, and shrinks the first scenario for which it fails.

use std::ops::Range;

use anyhow::{Context, Result, bail};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::generate::Generator;

/// Marks the error for a configuration that is not valid. Shrinking produces many, but the generator must not.
#[derive(Debug)]
pub(crate) struct Invalid;

impl std::fmt::Display for Invalid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the configuration is not valid")
    }
}

/// `property` returns how many of its comparisons were about the feature, such as cache hits. A run needs at least one
/// for every second seed, so that a property cannot pass because the generator fails to reach it.
pub(crate) async fn check<S: Serialize + DeserializeOwned>(
    name: &str,
    fixed: Range<u64>,
    generate: impl Fn(&mut Generator) -> S,
    property: impl AsyncFn(&S) -> Result<usize>,
) -> Result<()> {
    let seeds = match std::env::var("BALLAST_SEEDS") {
        Ok(text) => text
            .split_once("..")
            .and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?)),
        Err(_) => Some(fixed),
    };
    let seeds = seeds.context("BALLAST_SEEDS must be a range, such as 1000..2000")?;
    let (salt, mut count) =
        (name.bytes().fold(0_u64, |sum, byte| sum.wrapping_mul(31) ^ u64::from(byte)), 0);
    for seed in seeds.clone() {
        let case = generate(&mut Generator::new(seed ^ (salt << 32)));
        match property(&case).await {
            Ok(compared) => count += compared,
            Err(error) => {
                let (small, error) = shrink(serde_json::to_value(&case)?, error, &property).await;
                let small = ballast_model::yaml::write(&small);
                bail!("{name} fails with BALLAST_SEEDS={seed}..{}: {error:#}\n\n{small}", seed + 1);
            }
        }
        if (seed + 1 - seeds.start) % 500 == 0 {
            println!("{name}: {} of {} seeds", seed + 1 - seeds.start, seeds.end - seeds.start);
        }
    }
    let seed_count = seeds.count();
    println!("{name}: {seed_count} configurations, {count} comparisons");
    if seed_count >= 10 && count * 2 < seed_count {
        bail!("{name} made only {count} comparisons for {seed_count} seeds");
    }
    Ok(())
}

/// Removes elements and fields, outermost first, for as long as the property still fails.
async fn shrink<S: DeserializeOwned>(
    mut case: Value,
    mut error: anyhow::Error,
    property: &impl AsyncFn(&S) -> Result<usize>,
) -> (Value, anyhow::Error) {
    let mut has_shrunk = !error.is::<Invalid>();
    while std::mem::take(&mut has_shrunk) {
        let mut pending = vec![String::new()];
        while let Some(parent) = pending.pop() {
            // From the end, so that a removal does not move the elements that are yet to be tried.
            for key in keys(case.pointer(&parent)).into_iter().rev() {
                let mut smaller = case.clone();
                match smaller.pointer_mut(&parent) {
                    Some(Value::Array(list)) => list.remove(key.parse().expect("an index")),
                    other => {
                        other.and_then(|it| it.as_object_mut()?.remove(&key)).unwrap_or_default()
                    }
                };
                let Ok(candidate) = serde_json::from_value(smaller.clone()) else { continue };
                if let Some(new) = property(&candidate).await.err().filter(|it| !it.is::<Invalid>())
                {
                    (case, error, has_shrunk) = (smaller, new, true);
                }
            }
            let escaped =
                |key: String| format!("{parent}/{}", key.replace('~', "~0").replace('/', "~1"));
            pending.extend(keys(case.pointer(&parent)).into_iter().map(escaped));
        }
    }
    (case, error)
}

fn keys(value: Option<&Value>) -> Vec<String> {
    match value {
        Some(Value::Array(list)) => (0..list.len()).map(|index| index.to_string()).collect(),
        Some(Value::Object(fields)) => fields.keys().cloned().collect(),
        _ => Vec::new(),
    }
}

#[tokio::test]
async fn a_failure_is_shrunk_to_its_cause() {
    let case = serde_json::json!({"rules": [{"a": 1}, {"b": [1, 7, 3], "c": 2}], "other": true});
    let has_seven =
        async |case: &Value| if case.to_string().contains('7') { bail!("seven") } else { Ok(1) };
    let (small, _) = shrink(case, anyhow::anyhow!("seven"), &has_seven).await;
    assert_eq!(small, serde_json::json!({"rules": [{"b": [7]}]}));
}
