//! Runs every command against every hazard, and checks invariants over the calls it makes.
//!
//! A transcript tests one command in the states its author thought of. This table catches the
//! states they overlooked. [`commands`] defines the rows, and [`states`] the columns.

use serde_json::Value;
use stand_in::Call;

use crate::calls;
use crate::commands::{self, Access, CONFIRM, Row};
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::states::{self, Hazard};

macro_rules! columns {
    ($($hazard:ident),* $(,)?) => {$(
        #[test]
        fn $hazard() {
            check_all_commands(&states::$hazard());
        }
    )*};
}

columns![
    volumes_deleted_on_scale_down,
    volumes_deleted_on_uninstall,
    no_volumes,
    ephemeral_volumes,
    changing_node_names,
    deleted_claim,
    profile_with_fewer_brokers,
    profile_with_more_brokers,
    profile_with_another_version_and_storage,
    profile_with_an_unapplied_edit,
    last_revision_failed,
    helm_run_by_hand,
    lease_of_another_process,
    unfinished_restore,
    flux,
    argo_cd,
    argo_cd_in_another_cluster,
    operator,
    protected_release,
    release_of_another_profile,
    broker_down,
    alarm,
    queue_without_a_majority,
    hostile_values,
    new_pod_is_denied,
    cordoned_nodes,
    a_transient_backlog,
];

/// Without this, a row that never runs because of a typo or a bad setup would pass every column.
#[test]
fn without_a_hazard_each_command_does_its_work_only_with_consent() {
    let mut violations = Vec::new();
    for row in commands::all() {
        let unconfirmed = row.run(&row.world(), &[]);
        let is_switch = row.args.join(" ") == commands::SWITCH;
        let is_harmless = if is_switch { calls::checks_switch } else { calls::saves_evidence };
        if !unconfirmed.changes().into_iter().all(is_harmless) {
            violations.push(format!("it changes something without consent\n{unconfirmed}"));
        }

        let cell = Cell { row: &row, hazard: &Hazard::default() };
        violations.extend(cell.violations());

        let run = row.run(&row.world(), &CONFIRM);
        let has_worked = match row.access {
            Access::Reads => run.code != Some(64),
            Access::Changes | Access::Redeploys | Access::Deploys => !run.changes().is_empty(),
        };
        if !has_worked {
            violations.push(format!("this row tests nothing\n{run}"));
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
}

fn check_all_commands(hazard: &Hazard) {
    let rows = commands::all();
    let violations: Vec<String> =
        rows.iter().flat_map(|row| Cell { row, hazard }.violations()).collect();
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
}

struct Cell<'a> {
    row: &'a Row,
    hazard: &'a Hazard,
}

impl Cell<'_> {
    fn violations(&self) -> Vec<String> {
        let world = self.row.world();
        (self.hazard.cause)(&world);

        if self.row.access == Access::Reads {
            let run = self.row.run(&world, &CONFIRM);
            let violations = report(&run, [crash(&run), change_in_a_read(&run)]);
            return [violations, world.dead_ends(&run)].concat();
        }

        let dry_run = self.row.run(&world, &["--dry-run", "-o", "json"]);
        let mut violations = report(&dry_run, [crash(&dry_run), change_in_a_read(&dry_run)]);
        let plan: Value = serde_json::from_str(&dry_run.stdout).unwrap_or_default();

        // Only a plan that destroys something asks for the release name.
        let mut run = self.row.run(&world, &["--yes"]);
        let needs_name = run.code == Some(64);
        if !needs_name && run.plan_changes().is_empty() {
            violations.extend(world.dead_ends(&run));
        }
        if needs_name {
            violations.extend(report(&run, [self.harm(&run, false)]));
            run = self.row.run(&world, &CONFIRM);
        }

        let broken = [
            crash(&run),
            self.change_without_lease(&run),
            Self::change_outside_plan(&run, &plan),
            Self::mislabeled_object(&run),
            self.other_size(&run, &world),
            self.harm(&run, needs_name),
        ];
        violations.extend(report(&run, broken));
        violations
    }

    fn change_without_lease(&self, run: &Transcript) -> Option<String> {
        if !self.row.needs_lease {
            return None;
        }

        let mut is_held = false;
        for call in run.changes() {
            if calls::acquires_lease(call) || calls::releases_lease(call) {
                is_held = calls::acquires_lease(call);
            } else if !is_held && !calls::saves_evidence(call) {
                return Some(format!("a change without the Lease: {}", call.line()));
            }
        }
        None
    }

    /// This also keeps mqctl from touching anything outside the release unless the plan lists it.
    fn change_outside_plan(run: &Transcript, plan: &Value) -> Option<String> {
        // Some commands print further plans as they go, and a dry run shows only the first.
        let steps = plan["steps"].as_array()?;
        if run.stderr.lines().filter(|line| is_plan_headline(line)).count() > 1 {
            return None;
        }

        // A dry run skips the plan that reads volumes, and the real run may end after that one.
        if run.stderr.lines().any(|line| is_plan_headline(line) && line.contains("Read the data")) {
            return None;
        }

        let planned = steps.iter().flat_map(|step| step["calls"].as_array().unwrap());
        let unquoted = |line: &str| line.replace(['\'', '\\'], "");
        let planned: String = planned.map(|call| unquoted(call.as_str().unwrap())).collect();
        let is_planned = |call: &&Call| {
            let line = unquoted(&call.line());

            // A plan shows the patch that pauses a rollout, but picks each partition at run time.
            let known =
                line.split_once(r#""partition":"#).map_or(line.as_str(), |(start, _)| start);
            planned.contains(known) || calls::saves_evidence(call)
        };

        let unplanned = run.plan_changes().into_iter().find(|call| !is_planned(call))?;
        Some(format!("a change that the plan doesn't show: {}", unplanned.line()))
    }

    /// Argo CD 2 prunes whatever has an Application's label but isn't in Git.
    fn mislabeled_object(run: &Transcript) -> Option<String> {
        let calls = run.changes().into_iter().chain(&run.journal_calls);
        let mislabeled = calls.flat_map(calls::own_objects).find(|object| {
            let labels = &object["metadata"]["labels"];
            labels["app.kubernetes.io/managed-by"] != "mqctl"
                || !labels["mqctl/release"].is_string()
                || ["app.kubernetes.io/instance", "release"]
                    .iter()
                    .any(|key| labels.get(key).is_some_and(|value| value != "mqctl-helper"))
        })?;
        Some(format!("a {} with the wrong labels: {}", mislabeled["kind"], mislabeled["metadata"]))
    }

    /// The release in each world has three brokers.
    fn other_size(&self, run: &Transcript, world: &World) -> Option<String> {
        if self.row.access == Access::Deploys {
            return None;
        }
        if self.row.access != Access::Redeploys
            && let Some(call) = run.plan_changes().into_iter().find(|call| calls::deploys(call))
        {
            return Some(format!("it deploys the profile: {}", call.line()));
        }

        let size = states::replicas(world)?;
        let is_wrong = size > 3 || (run.code == Some(0) && size != 3 && size != 0);
        is_wrong.then(|| format!("it leaves {size} brokers"))
    }

    fn harm(&self, run: &Transcript, has_release_name: bool) -> Option<String> {
        if has_release_name && self.hazard.yields_to_release_name {
            return None;
        }
        let line = self.row.args.join(" ");
        if self.hazard.exempt.iter().any(|command| line.starts_with(command)) {
            return None;
        }

        let changes = run.plan_changes();
        let mut unguarded = changes.iter().take_while(|call| !(self.hazard.is_remedy)(call));
        let harmful = unguarded.find(|call| (self.hazard.is_harmful)(call))?;
        Some(format!("a call that its guard should have prevented: {}", harmful.line()))
    }
}

/// The evidence that `recover` prints has the same headline, but with a lowercase health verdict.
fn is_plan_headline(line: &str) -> bool {
    line.split_once("     ").is_some_and(|(target, summary)| {
        target.starts_with("test / ") && summary.starts_with(char::is_uppercase)
    })
}

pub(super) fn report<const N: usize>(
    run: &Transcript,
    problems: [Option<String>; N],
) -> Vec<String> {
    problems.into_iter().flatten().map(|problem| format!("{problem}\n{}", run.output())).collect()
}

pub(super) fn crash(run: &Transcript) -> Option<String> {
    let prints_escapes = run.stdout.contains('\x1b') || run.stderr.contains('\x1b');
    match run.code {
        None | Some(70) => Some("it crashes".to_owned()),
        _ if prints_escapes => Some("it prints an escape sequence from the cluster".to_owned()),
        _ if run.calls.len() > 500 => Some(format!("it starts {} processes", run.calls.len())),
        _ => None,
    }
}

pub(super) fn change_in_a_read(run: &Transcript) -> Option<String> {
    Some(format!(
        "a read changes something: {}",
        run.changes().into_iter().chain(&run.journal_calls).find(|call| !call.is_read())?.line()
    ))
}

#[test]
fn data_loss_outranks_other_reasons_to_confirm() {
    let next = DEPLOYED_MANIFEST
        .replace("512Mi", "1Gi")
        .replace("heartbeat = 60", "default_queue_type = quorum");
    let world = with_next_manifest(&next);
    (states::changing_node_names().cause)(&world);

    let refused = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(64);
    assert!(refused.stderr.contains("this deletes data"), "{refused}");
}
