//! Rewrites schemas that client generators can't handle into equivalent ones that they can.

use serde_json::{Map, Value, json};

use crate::base::schema::schema;

/// Applies every rewrite.
pub(super) fn simplify(schemas: &mut Map<String, Value>) {
    for name in schemas.keys().cloned().collect::<Vec<_>>() {
        distribute_union(schemas, &name);
        name_recursive_alternatives(schemas, &name);
        // A page holds the same type as a single read returns.
        if let Some(item) = name.strip_prefix("Page_").filter(|item| schemas.contains_key(*item)) {
            schemas[&name]["properties"]["items"]["items"] = schema(item);
        }
    }
}

/// Turns "all of a union and an object" into a union of objects: generators take only objects in `allOf`.
fn distribute_union(schemas: &mut Map<String, Value>, name: &str) {
    let Some([union, common]) = schemas[name]["allOf"].as_array().map(Vec::as_slice) else {
        return;
    };
    let union = union["$ref"].as_str().and_then(|path| schemas.get(path.rsplit('/').next()?));
    let Some(mut forms) = union.and_then(|union| union["oneOf"].as_array()).cloned() else {
        return;
    };
    for form in &mut forms {
        for (field, property) in common["properties"].as_object().into_iter().flatten() {
            form["properties"][field] = property.clone();
        }
        let required = [&form["required"], &common["required"]];
        form["required"] =
            required.into_iter().filter_map(Value::as_array).flatten().cloned().collect();
    }
    if let Value::Object(whole) = &mut schemas[name] {
        whole.remove("allOf");
        whole.insert("oneOf".to_owned(), forms.into());
    }
}

/// Gives each alternative of a union that contains itself a schema of its own, such as `ConditionNot`.
fn name_recursive_alternatives(schemas: &mut Map<String, Value>, name: &str) {
    let Some(mut forms) = schemas[name]["oneOf"].as_array().cloned() else { return };
    if !json!(forms).to_string().contains(&schema(name)["$ref"].to_string()) {
        return;
    }
    for form in &mut forms {
        let Some(field) = form["required"][0].as_str() else { continue };
        let words = field.split('_').filter_map(|word| word.split_at_checked(1));
        let words: String = words.map(|(first, rest)| first.to_uppercase() + rest).collect();
        let own = format!("{name}{words}");
        schemas.insert(own.clone(), std::mem::replace(form, schema(&own)));
    }
    schemas[name]["oneOf"] = forms.into();
}
