//! The API server's error responses. A test states an error as kubectl prints it, so that one rule
//! covers both a process and a request, or else as a whole `Status`.

use serde_json::{Value, json};

/// The code that goes with each reason.
const CODES: [(&str, u16); 12] = [
    ("BadRequest", 400),
    ("Unauthorized", 401),
    ("Forbidden", 403),
    ("NotFound", 404),
    ("AlreadyExists", 409),
    ("Conflict", 409),
    ("Invalid", 422),
    ("TooManyRequests", 429),
    ("", 500),
    ("InternalError", 500),
    ("ServiceUnavailable", 503),
    ("Timeout", 504),
];

/// A response from a real API server, by its name in `tests/statuses/cases.json`.
pub fn recorded(name: &str) -> Value {
    let all: Value = include_str!("../statuses/recorded.json").parse().unwrap();
    all[name]["status"].clone()
}

/// The `Status` for which kubectl prints this error.
pub fn from_printed(error: &str) -> Value {
    if error.starts_with('{') {
        return error.parse().unwrap();
    }

    if let Some(rest) = error.strip_prefix("Error from server") {
        let (reason, message) = rest.split_once(": ").unwrap();
        let message = message.split_once("\"STDIN\": ").map_or(message, |(_, it)| it);
        return status(reason.trim_matches([' ', '(', ')']), message, &[]);
    }

    let message = error.trim_start_matches("error: ").trim_start_matches("Error: ");
    if message.starts_with("Apply failed with ") {
        return status("Conflict", message, &conflicts(message));
    }
    if let Some((_, problems)) = message.split_once(" is invalid: ") {
        return status("Invalid", message, &invalid_fields(problems));
    }
    if message.contains("forbidden") {
        return status("Forbidden", message, &[]);
    }
    status(
        if message.ends_with("(Unauthorized)") { "Unauthorized" } else { "BadRequest" },
        message,
        &[],
    )
}

fn status(reason: &str, message: &str, causes: &[Value]) -> Value {
    let (_, code) = CODES.iter().find(|(known, _)| *known == reason).unwrap();
    let kind = message.split(' ').next();
    let details = json!({"kind": kind, "name": "it", "causes": causes});
    json!({"kind": "Status", "code": code, "reason": reason, "message": message, "details": details})
}

/// Reads `conflict with "kubectl" using v1: .data.x`, or a list of fields below such a heading.
fn conflicts(message: &str) -> Vec<Value> {
    let mut causes = Vec::new();
    let mut heading = "";
    for line in message.lines() {
        let field = if let Some(start) = line.find(" with \"") {
            let (manager, field) = line[start..].split_once(':').unwrap();
            heading = manager;
            field.trim()
        } else {
            line.strip_prefix("- ").unwrap_or_default()
        };

        if !field.is_empty() {
            let message = format!("conflict{heading}");
            causes.push(
                json!({"reason": "FieldManagerConflict", "message": message, "field": field}),
            );
        }
    }
    causes
}

fn invalid_fields(problems: &str) -> Vec<Value> {
    let problems = problems.lines().filter_map(|it| it.trim_start_matches("* ").split_once(": "));
    problems.map(|(field, message)| json!({"field": field, "message": message})).collect()
}
