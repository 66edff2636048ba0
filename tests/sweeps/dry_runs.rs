//! Answers each dry run of a plan with an error that mqctl has never seen, and expects a refusal, or
//! a row that says what wasn't checked.

use std::collections::BTreeSet;

use serde_json::json;
use stand_in::Call;

use crate::commands::{self, Access, Row};
use crate::fixtures::admission::deny_pods;
use crate::fixtures::charts::rendered_revision;
use crate::fixtures::releases::wanting_larger_volumes;
use crate::harness::world::World;

const MESSAGE: &str = "the teapot is brewing";

fn rows() -> Vec<Row> {
    let mut rows = commands::all();
    rows.retain(|row| row.access != Access::Reads);

    let not_installed = || {
        let world = World::with_secrets();
        world.object("next", &rendered_revision("builtin"));
        world
    };
    rows.push(Row::new(Access::Reads, "plan prodmq").given(not_installed));
    rows.push(
        Row::new(Access::Deploys, "upgrade prodmq --recreate-statefulset")
            .given(wanting_larger_volumes),
    );
    rows
}

/// Matches this dry run of this object. `None` stands for those of pods, which no rule applies to.
fn pattern_for(call: &Call) -> Option<String> {
    let object = call.input();
    match object["kind"].as_str() {
        _ if call.is_pod_dry_run() => None,
        Some(kind) => {
            let name = &object["metadata"]["name"];
            Some(format!(r#"{} < *"kind":"{kind}"*"name":{name}*"#, call.line()))
        }
        None => Some(call.line()),
    }
}

#[test]
fn no_unknown_error_passes_for_approval() {
    let error = json!({"code": 418, "reason": "Teapot", "message": MESSAGE}).to_string();
    let (mut tried, mut violations) = (0, Vec::new());

    for row in rows() {
        let flags: &[&str] = if row.access == Access::Reads { &[] } else { &["--dry-run"] };
        let calm = row.run(&row.world(), flags);
        let dry_runs =
            calm.calls.iter().filter(|it| it.program == "kubectl" && it.has("--dry-run=server"));

        for pattern in dry_runs.map(pattern_for).collect::<BTreeSet<_>>() {
            let world = row.world();
            match &pattern {
                Some(pattern) => world.respond(pattern, 1, "", &error),
                None => deny_pods(&world, &[("*", &error)]),
            }

            tried += 1;
            let run = row.run(&world, flags);
            if run.code == Some(0) && !run.output().contains(MESSAGE) {
                violations.push(format!("{pattern:?}\n{}", run.output()));
            }
        }
    }

    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
    assert!(tried > 20, "only {tried} dry runs");
}
