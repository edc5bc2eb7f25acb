//! Generates the Grafana dashboard.
//!
//! Invariant: the dashboard is not bound to a data source. Users select one with a dashboard variable, so the dashboard
//! also works with file provisioning, which does not fill in import inputs.

use serde_json::{Value, json};

use crate::panels::{Panel, PanelKind, ROWS, Threshold, features};
use crate::query::QueryRefs;
use crate::rules::{checked, record_names};

/// Number of columns in Grafana's grid.
const COLUMN_COUNT: u32 = 24;
/// Version of the dashboard schema. Newer versions of Grafana migrate it.
const SCHEMA_VERSION: u32 = 39;
const NUMBER_HEIGHT: u32 = 4;
const HEIGHT: u32 = 8;

/// The dashboard, as JSON.
///
/// # Errors
/// If a query refers to an unknown metric or label.
pub(crate) fn file() -> Result<String, String> {
    let mut panels = Vec::new();
    let (mut top, mut id) = (0, 0);
    let optional = features::ROWS.iter().map(|row| (row, true));
    for (row, is_collapsed) in ROWS.iter().map(|row| (row, false)).chain(optional) {
        id += 1;
        let place = json!({ "h": 1, "w": COLUMN_COUNT, "x": 0, "y": top });
        let mut heading = json!({
            "collapsed": is_collapsed, "gridPos": place, "id": id, "panels": [], "title": row.title, "type": "row",
        });
        top += 1;
        let (mut x, mut y, mut start) = (0, top, 0);
        let mut content = Vec::new();
        for panel in row.panels {
            let height = if panel.kind == PanelKind::Number { NUMBER_HEIGHT } else { HEIGHT };
            if x + panel.width > COLUMN_COUNT {
                (x, y) = (start, y + height);
            }
            id += 1;
            content.push(panel_json(panel, id, [x, y, height])?);
            x += panel.width;
            if panel.kind == PanelKind::Table {
                // Stat panels are placed next to the table, in two rows.
                start = x;
            }
        }
        // Grafana expects the panels of a collapsed row inside it, and those of an open row after it.
        if is_collapsed {
            heading["panels"] = std::mem::take(&mut content).into();
        } else {
            top = y + if start > 0 { NUMBER_HEIGHT } else { HEIGHT };
        }
        panels.push(heading);
        panels.append(&mut content);
    }
    let document = json!({
        "annotations": { "list": [] },
        "description": "Problems, traffic, pools, floating addresses and nodes of Ballast clusters.",
        "editable": true,
        "graphTooltip": 1,
        "id": null,
        "links": [],
        "panels": panels,
        "refresh": "30s",
        "schemaVersion": SCHEMA_VERSION,
        "tags": ["ballast"],
        "templating": { "list": variables() },
        "time": { "from": "now-6h", "to": "now" },
        "timezone": "",
        "title": "Ballast",
        "uid": "ballast",
        "version": 1,
    });
    Ok(format!("{document:#}\n"))
}

fn panel_json(panel: &Panel, id: usize, [x, y, height]: [u32; 3]) -> Result<Value, String> {
    let mut targets = Vec::new();
    let mut descriptions = Vec::new();
    for (letter, (query, legend)) in ('A'..='Z').zip(panel.queries) {
        let query = checked(panel.title, &[*query], &legend.replace("{{", "$labels."))?;
        for family in QueryRefs::read(&query, &record_names())?.families {
            let line = format!("`{}`: {}", family.name, family.help);
            if !descriptions.contains(&line) {
                descriptions.push(line);
            }
        }
        let is_now = panel.kind != PanelKind::Lines;
        targets.push(json!({
            "datasource": source(), "expr": query, "legendFormat": legend, "refId": letter.to_string(),
            "format": if panel.kind == PanelKind::Table { "table" } else { "time_series" },
            "instant": is_now, "range": !is_now,
        }));
    }
    let mut document = json!({
        "datasource": source(),
        "description": descriptions.join("\n\n"),
        "fieldConfig": { "defaults": {
            "unit": panel.unit, "thresholds": { "mode": "absolute", "steps": steps(panel.threshold) },
        }, "overrides": [] },
        "gridPos": { "h": height, "w": panel.width, "x": x, "y": y },
        "id": id,
        "options": {},
        "targets": targets,
        "title": panel.title,
        "type": match panel.kind {
            PanelKind::Lines => "timeseries",
            PanelKind::Number => "stat",
            PanelKind::Table => "table",
        },
    });
    match panel.kind {
        PanelKind::Lines => {
            document["options"] = json!({ "tooltip": { "mode": "multi", "sort": "desc" } });
        }
        PanelKind::Number => {
            let calculation = json!({ "calcs": ["lastNotNull"], "fields": "", "values": false });
            document["options"] =
                json!({ "colorMode": "background", "reduceOptions": calculation });
        }
        PanelKind::Table => {
            let hidden =
                json!({ "Time": true, "Value": true, "__name__": true, "alertstate": true });
            let organize = json!({ "id": "organize", "options": { "excludeByName": hidden } });
            document["transformations"] = json!([organize]);
        }
    }
    Ok(document)
}

/// The threshold steps that color a panel by its value.
fn steps(threshold: Threshold) -> Value {
    match threshold {
        Threshold::From(value) => {
            json!([{ "color": "green", "value": null }, { "color": "red", "value": value }])
        }
        Threshold::Below(value) => {
            json!([{ "color": "red", "value": null }, { "color": "green", "value": value }])
        }
        Threshold::Never => json!([{ "color": "green", "value": null }]),
    }
}

/// A reference to the data source that is selected in the dashboard.
fn source() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}

/// The dashboard variables, shown above the panels.
fn variables() -> Vec<Value> {
    let source_variable = json!({
        "label": "Data source", "name": "datasource", "query": "prometheus", "refresh": 1, "type": "datasource",
    });
    let others = [
        ("cluster", "Cluster", "label_values(ballast_build_info, cluster)"),
        (
            "virtual_server",
            "Virtual server",
            r#"label_values(ballast_virtual_server_connections{cluster=~"$cluster"}, virtual_server)"#,
        ),
        (
            "pool",
            "Pool",
            r#"label_values(ballast_pool_available_members{cluster=~"$cluster"}, pool)"#,
        ),
        ("instance", "Node", r#"label_values(ballast_build_info{cluster=~"$cluster"}, instance)"#),
    ];
    // `.*` also matches series without the label, for setups that do not add a `cluster` label.
    let others = others.map(|(name, label, query)| {
        json!({
            "allValue": ".*", "current": { "selected": true, "text": ["All"], "value": ["$__all"] },
            "datasource": source(), "definition": query, "includeAll": true, "label": label, "multi": true, "name": name,
            "query": { "query": query, "refId": name }, "refresh": 2, "sort": 1, "type": "query",
        })
    });
    [source_variable].into_iter().chain(others).collect()
}
