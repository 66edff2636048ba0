//! Plans `mqctl stop` and `mqctl start`, which stop a release's brokers temporarily and leave
//! everything else in place.

use anyhow::Result;

use crate::context::Context;
use crate::engine::report::ready_line;
use crate::engine::{Condition, Plan, Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::live::Live;
use crate::live::refusals::{refusal, require_installed};
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::shutdown::{Shutdown, shut_down};
use crate::operations::brokers::start;
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::operations::credentials::store;
use crate::system::secret::SecretKind;
use crate::system::timestamp::Timestamp;
use crate::text::plurals;
use crate::text::{mqctl, text};

/// Plans a stop, which records the user and the time in the journal.
///
/// # Errors
/// There is no StatefulSet, or the data would not survive.
pub(crate) fn stop(context: &Context, live: &Live) -> Result<Plan, Failure> {
    let release = live.release();
    require_installed(release, live)?;
    let (user, now) = (context.user(live.target()), Timestamp(context.now().as_second()));
    let steps = shut_down(live, &Shutdown::Stop { user, now })?;

    let start = mqctl!["start", release.profile.name];
    Ok(Plan {
        summary: "Stop all brokers, keeping the release and its data".to_owned(),
        no_change_message: "nothing to change: no brokers are running".into(),
        next_steps: vec![
            text![release.name(), " is stopped. Its data is still on the volumes."],
            text!["To start it again: ", start],
        ],
        ..Plan::new("stop", release, live, steps)
    })
}

/// Plans a start, with as many replicas as before the stop.
///
/// # Errors
/// There is no StatefulSet, or the operator has stopped the brokers.
pub(crate) fn start(live: &Live) -> Result<Plan, Failure> {
    let release = live.release();
    let set = require_installed(release, live)?;
    if live.is_stopped_by_operator() {
        let message = format!("the RabbitmqCluster `{}` has zero replicas", release.name());
        let hint = mqctl!["upgrade", release.profile.name]
            .comment("restores the replica count from the profile");
        return Err(refusal(ErrorCode::Operator, &message).hint(hint));
    }

    let names = &release.names;
    let brokers = plurals::count(release.members(), "broker");

    let mut steps = Vec::from_iter(start::withdraw_announcement(live));

    // An interrupted start may have left ordered pods waiting for the first one.
    let is_stalled =
        !set.parallel && live.pods.len() < names.pods.len() && live.ready().next().is_none();
    if live.size() != set.replicas || is_stalled {
        steps.push(start::start(live)?);
    }

    let lacks_secret = set.pod_spec().uses_secret(&names.secret) && !live.secret_annotations.exists;
    if set.replicas == 0 && lacks_secret {
        let message = format!("Secret `{}` does not exist, and the brokers need it", names.secret);
        return Err(start::needs_reinstall(release, &message));
    }
    if live.secret.as_ref().is_some_and(|secret| secret.get(SecretKind::NextPassword).is_some()) {
        let secret = CredentialsSecret::new(release, live);
        steps.extend(store::apply_password(&secret, live));
    }
    if !steps.is_empty()
        || !set.all_ready()
        || live.is_operator_paused()
        || live.is_sync_suspended()
    {
        let booting = start::unready(live, names);
        let (object, detail) = start::describe_boot(&booting, names, release.profile.timeouts.boot);
        let boot = Step::reads(Verb::WAIT_FOR, object, detail).wait(Condition::AllReady);
        steps.push(boot.done(start::brokers_ready(release.members())));
        steps.push(log_in(release));
    }

    Ok(Plan {
        summary: match &live.journal.stop {
            Some(stopped) => format!("Start {brokers} ({stopped})"),
            None => format!("Start {brokers}"),
        },
        no_change_message: format!("nothing to change ({brokers} ready)").into(),
        next_steps: vec![ready_line(&release.target)],
        ..Plan::new("start", release, live, steps)
    })
}
