//! The last step of an install or upgrade. It compares the release with its profile, using the same
//! rules as `plan` and `status`.

use std::time::Duration;

use anyhow::Result;

use crate::definitions::DefinitionsFile;
use crate::diagnosis::forecast::drift::{Difference, DriftInput, DriftKind};
use crate::engine::execution::{Execution, timed_out};
use crate::engine::report::TaskOutput;
use crate::engine::{Step, Task, Verb, wait};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::credentials::users::UserState;
use crate::live::state::ClusterState;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::profile::Release;
use crate::rabbitmq::{BrokerStatus, StatusQuery};
use crate::system::secret::SecretStore;
use crate::text::plurals::named;
use crate::text::{Text, mqctl};

/// How long to wait for a response from brokers that just passed the health check.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The parts of the profile that a plan doesn't apply.
#[derive(Debug, Default)]
pub(crate) struct Omissions {
    /// The problems that the plan stepped over so that it could end an outage.
    pub(crate) skipped: Vec<String>,
    /// Definitions that differ in a way that no import can change.
    pub(crate) conflicts: Vec<String>,
}

impl TaskOutput for Omissions {}

pub(crate) fn step(change: &ReleaseChange<'_>, mut omissions: Omissions) -> Step {
    if let Some(UserState { passwords: None, report: Err(reason), .. }) = change.users {
        omissions.skipped.push(reason.clone());
    }
    let has_unseen_users =
        change.state.has_existing_data() && change.statuses().all(|status| status.users.is_none());

    let release = change.later.last().unwrap_or(change.release).clone();
    Step::reads(Verb::VERIFY, "the release", "version, settings, plugins, volume size and address")
        .action(CompareWithProfile { release, omissions, has_unseen_users })
        .done("The release matches the profile")
}

/// What the step needs to know from each broker.
pub(crate) fn query(release: &Release) -> StatusQuery {
    StatusQuery::default().comparing(release.profile.broker_settings())
}

/// Checks that the brokers, volumes and Services match the profile.
///
/// Fails with exit code 78 if they don't, or with 75 if a broker doesn't respond or a volume or
/// address is still pending when time runs out.
#[derive(Debug)]
struct CompareWithProfile {
    release: Release,
    omissions: Omissions,
    /// No broker listed its users for the plan, so the plan couldn't delete any.
    has_unseen_users: bool,
}

impl CompareWithProfile {
    /// Fails if part of the profile still has to be applied.
    fn require_nothing_skipped(&self, input: DriftInput<'_>) -> Result<(), Failure> {
        let profile = &self.release.profile;
        let mut skipped = self.omissions.skipped.clone();

        // Deleting a user needs its own confirmation.
        if self.has_unseen_users {
            let input = DriftInput { definitions: DefinitionsFile::readable(profile), ..input };
            let differences = input.differences().into_iter();
            let removed = differences.filter(|it| it.kind == DriftKind::RemovedUser);
            skipped.extend(removed.map(|difference| difference.message));
        }
        if skipped.is_empty() {
            return Ok(());
        }

        let reasons = skipped.join("; ");
        let message = format!("the brokers are up, but the profile isn't fully applied: {reasons}");
        let hint = mqctl!["plan", profile.name].comment("see what's left, then upgrade again");
        Err(Failure::new(ErrorKind::Mismatch, message).hint(hint))
    }

    /// The differences that an upgrade can't fix. They don't fail it, but they aren't a match.
    fn exceptions(&self, run: &mut Execution<'_>) -> Vec<String> {
        use DriftKind::{Image, Replicas, User};

        let mut exceptions = self.omissions.conflicts.clone();
        exceptions.append(&mut run.report.output::<Omissions>().conflicts);
        if run.plan.notes.drift.iter().any(|it| matches!(it.kind, Image | Replicas | User)) {
            exceptions.push("the drift shown in the plan".to_owned());
        }
        exceptions
    }
}

impl Task for CompareWithProfile {
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let release = &self.release;
        let state = wait_for_objects(run, release)?;
        let statuses = match run.statuses.take() {
            Some(statuses) => statuses,
            None => ask_brokers(run, release)?,
        };

        let answers = release.names.pods.iter().map(String::as_str).zip(&statuses).collect();
        let input = DriftInput { release, state: &state, answers, definitions: None };
        let differences = input.unmet();
        if !differences.is_empty() {
            return Err(mismatch(release, &state, &differences).into());
        }
        self.require_nothing_skipped(input)?;

        let mut exceptions = self.exceptions(run);
        let has_settings = release.profile.broker_settings().has_settings();
        if has_settings && statuses.iter().any(|status| status.differing_settings.is_none()) {
            exceptions.push("its settings".to_owned());
            run.progress.message("warning: the brokers did not report their settings");
        }
        if !exceptions.is_empty() {
            run.done_message =
                Some(format!("Verified the release, except for {}", named(&exceptions)));
        }
        Ok(())
    }
}

/// Polls the objects until their controllers are done. It takes a while for volumes to grow and for
/// load balancers to get an address.
fn wait_for_objects(run: &Execution<'_>, release: &Release) -> Result<ClusterState> {
    let names = &release.names;
    let services = names.services.iter().chain([&names.external_service]);
    let mut wanted = vec![Kind::StatefulSet.named(&names.stateful_set).to_string()];
    wanted.extend(services.map(|name| Kind::Service.named(name).to_string()));
    wanted.extend(names.pods.iter().map(|name| Kind::Pod.named(name).to_string()));

    // A given-up broker's volume may not grow until it's mounted again.
    let claims = names.claims.iter().filter(|claim| !release.target.is_given_up_claim(claim));
    wanted.extend(claims.map(|name| Kind::PersistentVolumeClaim.named(name).to_string()));
    let get = kubectl::get(&release.target, &wanted);

    let mut last_state = None;
    let mut last_pending = None;
    wait::poll(run, run.plan.timeout, || {
        let Some(objects) = wait::fetch_objects(run, &get)? else { return Ok(None) };
        let mut state = ClusterState::from_objects(&objects, names)?;
        state.leave_out(&release.target.given_up);

        // An empty response would show no differences, and pass for a match.
        if state.stateful_set.is_none() {
            return Ok(Some(false));
        }

        let unmet =
            DriftInput { release, state: &state, answers: Vec::new(), definitions: None }.unmet();
        let pending =
            unmet.into_iter().find(Difference::is_pending).map(|difference| difference.message);
        if pending != last_pending
            && let Some(message) = &pending
        {
            run.progress.message(&format!("Waiting: {message}"));
        }

        last_state = Some(state);
        last_pending = pending;
        Ok(Some(last_pending.is_none()))
    })?;

    last_state.ok_or_else(|| timed_out("could not read the release's objects").into())
}

/// Returns each broker's status, in pod order.
fn ask_brokers(run: &Execution<'_>, release: &Release) -> Result<Vec<BrokerStatus>> {
    let Release { profile, target, names } = release;

    // The login has already been tested, so the query doesn't need a password.
    let no_secrets = SecretStore::default();

    let call = query(release).call(&profile.credentials.username, &no_secrets);

    let statuses = wait::until_clear(run, run.plan.short_timeout(RESPONSE_TIMEOUT), || {
        let statuses = call
            .ask_each(&run.context.tools, target, &names.pods, &no_secrets)?
            .into_iter()
            .map(|(pod, answer)| match answer {
                Ok(status) if status.running == Some(true) => Ok(status),
                Ok(_) => Err(format!("`{pod}` has not booted")),
                Err(reason) => Err(format!("could not query `{pod}`: {reason}")),
            })
            .collect();
        Ok(statuses)
    })?;

    statuses.map_err(|reason| timed_out(reason).into())
}

fn mismatch(release: &Release, state: &ClusterState, differences: &[Difference]) -> Failure {
    let messages: Vec<&str> =
        differences.iter().map(|difference| difference.message.as_str()).collect();
    let message = format!("`{}` differs from its profile: {}", release.name(), messages.join("; "));
    let kind = if differences.iter().all(Difference::is_pending) {
        ErrorKind::TimedOut
    } else {
        ErrorKind::Mismatch
    };

    if let Some(sync) = state.sync_objects().pop().filter(|_| kind == ErrorKind::Mismatch) {
        let export = mqctl!["export", release.profile.name, "values"];
        return Failure::new(kind, message)
            .hint(export.comment("commit these values, if you haven't yet"))
            .hint(format!("wait for {sync} to sync, then run the same command again"));
    }

    let mut hints: Vec<Text> =
        differences.iter().map(|difference| difference.remedy.text()).collect();
    hints.dedup();
    hints.truncate(2);
    Failure { hints, ..Failure::new(kind, message) }
}
