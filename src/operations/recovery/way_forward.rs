//! What to tell the user when mqctl has no strategy that it may choose by itself.

use super::outage::Outage;
use crate::context::Context;
use crate::diagnosis::doctor::collect::{DoctorInput, examine};
use crate::diagnosis::doctor::report::causes::group_by_cause;
use crate::diagnosis::doctor::rules;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::{BrokerEvidence, Conclusion};
use crate::diagnosis::outage::strategy::Strategy;
use crate::diagnosis::outage::strategy::next_step::{NextStep, last_resort};
use crate::error::{ErrorKind, Failure};
use crate::live::credentials;
use crate::live::scaled_away::size_with_all_members;
use crate::live::state::BrokerPod;
use crate::profile::Release;
use crate::text::{Text, mqctl};

/// Returns an error whose hints lead on: first the way that loses nothing, if there is one.
pub(crate) fn refusal(context: &Context, outage: &Outage, mut message: String) -> Failure {
    let name = &outage.release.profile.name;
    if let Some(image) = outage.older_image() {
        let fix = match ask_doctor(context, outage) {
            Some(snapshot) => Text::from(&rules::put_image_back(&snapshot, image.needed)),
            None => format!("put the image with RabbitMQ {} back", image.needed).into(),
        };
        return Failure::before_changes(ErrorKind::Mismatch, message).hint(fix);
    }

    let step = outage.next_step();
    let doctor = mqctl!["doctor", name].comment("explains why the brokers won't start");

    let mut hints = Vec::new();
    let needs_cause = matches!(step, NextStep::Decide(_) | NextStep::FixCause);
    let errors = if needs_cause { doctors_errors(context, outage) } else { Vec::new() };
    if let Some(cause) = first_cause(&errors) {
        message += &format!("\n  {}", cause.title);
        hints.push(Text::from(&cause.fix));
    } else if matches!(&step, NextStep::Decide(option) if option.strategy == Strategy::Replace) {
        // Clients are being served, so there's time to look before discarding anything.
        hints.push(doctor.clone());
    }

    hints.extend(match step {
        NextStep::Recover(option) | NextStep::Decide(option) => {
            Some(option.command(name).comment(format!("{}: {}", option.title(), option.risk)))
        }
        NextStep::ReadVolumes => {
            let recover = mqctl!["recover", name, "--strategy", "auto"];
            Some(recover.comment("reads the volumes with helper pods, and asks first"))
        }
        NextStep::FixCause => if_cause_remains(outage),
    });
    if hints.is_empty() {
        // If `doctor` has errors here, all its fixes lead back to a recovery.
        let logs = mqctl!["logs", name].comment("shows what the brokers last reported");
        hints.push(if errors.is_empty() { doctor } else { logs });
    }

    Failure { hints, ..Failure::before_changes(ErrorKind::Mismatch, message) }
}

/// Completes a planner's refusal that has no hints. A planner only knows its own strategy, and
/// another one may work.
pub(super) fn add_hints(context: &Context, outage: &Outage, failure: Failure) -> Failure {
    if !failure.hints.is_empty() {
        return failure;
    }

    let Failure { message, hints, .. } = refusal(context, outage, failure.message.clone());
    Failure { message, hints, ..failure }
}

/// Returns `doctor`'s first error whose fix isn't a recovery, without the alternatives that are.
pub(crate) fn find_cause(context: &Context, outage: &Outage) -> Option<Finding> {
    first_cause(&doctors_errors(context, outage))
}

fn first_cause(errors: &[Finding]) -> Option<Finding> {
    let cause = errors.iter().find(|it| !it.fix.runs_recovery())?.clone();
    Some(Finding { fix: cause.fix.clone().without_alternatives(), ..cause })
}

fn doctors_errors(context: &Context, outage: &Outage) -> Vec<Finding> {
    let Some(snapshot) = ask_doctor(context, outage) else { return Vec::new() };
    let causes = group_by_cause(rules::findings(&snapshot)).into_iter().map(|group| group.finding);
    causes.filter(Finding::is_error).collect()
}

fn ask_doctor(context: &Context, outage: &Outage) -> Option<Snapshot> {
    let release = &outage.release;
    let secrets = &credentials::to_compare(context, release).ok()?.secrets;
    examine(context, &DoctorInput { release, secrets }).ok()
}

/// Starting over is only suggested if no data is within reach.
fn if_cause_remains(outage: &Outage) -> Option<Text> {
    let evidence = &outage.readings.evidence;
    if evidence.conclusion == Conclusion::Mixed || evidence.without_metadata().next().is_some() {
        let explain = mqctl!["explain", "METADATA-LOST"].offline();
        return Some(explain.comment("if an upgrade to 4.3 was refused; copy the volumes first"));
    }

    if let Some(pod) = outage.revivable().first() {
        let force_boot = mqctl!["force-boot", outage.release.profile.name, "--broker", pod];
        return Some(
            force_boot
                .comment("goes back to the brokers you gave up on, and loses everything since"),
        );
    }

    if let Some(scale) = scale_to_all_members(outage) {
        return Some(scale);
    }

    if outage.state.can_be_started() {
        return Some(mqctl!["start", outage.release.profile.name].into());
    }

    // Without a StatefulSet, unread volumes prove nothing. An install comes first.
    if outage.state.manifest().is_none() && !outage.state.claims.is_empty() {
        return None;
    }

    // New volumes would run into the same quota or configuration.
    let is_blocked = evidence.nodes.iter().any(|node| node.absence == Some(Absence::Blocked))
        && !outage.state.pods.iter().any(BrokerPod::waits_for_volume_node);
    if evidence.may_have_usable_data() || is_blocked || outage.has_invalid_configuration() {
        return None;
    }
    if let Some(pod) = evidence.unread_volumes().first() {
        return Some(
            format!("fix what keeps mqctl from reading {pod}'s volume, then try again").into(),
        );
    }

    let (command, loss) = last_resort(&outage.release.profile.name, &outage.state);
    Some(command.comment(format!("last resort: {loss}")))
}

/// For a broker that joined during a hold, and was scaled away again by hand.
fn scale_to_all_members(outage: &Outage) -> Option<Text> {
    let Release { target, names, .. } = &outage.release;
    let members = outage.evidence().nodes.iter().flat_map(BrokerEvidence::listed_members);
    let size = size_with_all_members(target, names, members)?;

    // Only the start gate keeps the given-up brokers from starting too.
    outage.state.awaits_replacements().then(|| {
        let size = size.to_string();
        let scale = ["scale", "statefulset", &names.stateful_set, "--replicas", &size];
        target.kubectl(&scale).comment("brings back the member that was scaled away")
    })
}
