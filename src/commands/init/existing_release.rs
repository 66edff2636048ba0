//! Detects that a new profile's brokers already exist, in which case the defaults wouldn't describe
//! them.

use std::path::Path;

use anyhow::Result;

use super::{InitArgs, take_over};
use crate::context::Context;
use crate::diagnosis::way_to_profile::Way;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::{Origin, Target};
use crate::live::Live;
use crate::live::discovery::{self, Workloads};
use crate::live::observe::StateQuery;
use crate::live::state::helm_records;
use crate::profile;
use crate::profile::discovered::Discovered;
use crate::profile::draft::{InitAnswers, InitField};
use crate::system::parallel;
use crate::text::mqctl;
use crate::ui::output;

/// Brokers that were found in the cluster.
pub(super) struct Existing {
    /// Its profile is the one that commands use when there's no file.
    pub(super) live: Live,
    pub(super) discovered: Discovered,
    pub(super) way: Way,
}

impl Existing {
    /// Looks for brokers with the target's release name. Without `--namespace`, it searches all
    /// namespaces, unless the flags describe a new release.
    pub(super) fn find(
        args: &InitArgs,
        target: &Target,
        context: &Context,
    ) -> Result<Option<Self>> {
        let has_namespace = context.globals.namespace.is_some()
            || args.describes_new_release()
            || args.from_release.is_some();
        let namespace = has_namespace.then_some(target.namespace.as_str());

        // `init` must still work for a user who isn't allowed to read the cluster.
        let Ok(workloads) = Workloads::fetch(context, target, namespace) else { return Ok(None) };
        let found = workloads.named(Some(&target.release));
        let Some(first) = found.first() else { return Ok(None) };

        if found.iter().any(|other| other.namespace != first.namespace) {
            let titles: Vec<String> = found.iter().map(|workload| workload.title()).collect();
            let message = format!("more than one release has this name: {}", titles.join(", "));
            let hint = mqctl!["init", target.release, "-n", first.namespace];
            return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into());
        }

        // Only Helm can say whether there's a release, since old versions left no annotation.
        let mut release = discovery::describe(context, first)?;
        release.target.context.clone_from(&target.context);
        release.target.origin = Origin::HelmRelease;
        let (live, records) = parallel::both(
            || Live::observe(&context.tools, &StateQuery::new(&release, &[])),
            || helm_records::fetch(&context.tools, &release).and_then(Result::ok),
        );

        let live = live?;
        let Some(discovered) = release.profile.discovered else { return Ok(None) };
        let way = Way::of(&discovered, &live, records.and_then(|it| it.chart).as_ref());
        Ok(Some(Self { live, discovered: *discovered, way }))
    }

    /// Writes the profile if the arguments allow it, and otherwise says how to get one.
    pub(super) fn run(
        &self,
        args: &InitArgs,
        answers: InitAnswers,
        path: &Path,
        context: &Context,
    ) -> Result<ExitCode> {
        let target = self.live.target();
        let has_name = profile::name_of(path) == self.way.profile_name(&self.discovered);
        let has_values = args.has_values() && args.chart.is_some();

        // A modified copy of a known chart can still be taken over.
        let is_takeover =
            self.way == Way::TakeOver || (self.way == Way::UNKNOWN_CHART && args.chart.is_some());
        let problem = match self.way {
            _ if is_takeover => return take_over(args, target, answers, path, context),
            Way::SideBySide(reason) => format!("{reason}, so mqctl can't take it over"),
            _ if !has_name => "can be adopted, but the profile needs another name".to_owned(),
            _ if args.overrides_settings() => {
                "can be adopted, but only with the settings that it has".to_owned()
            }
            Way::AdoptChart if !has_values => {
                "was rendered without a Helm release, so mqctl needs its chart and values"
                    .to_owned()
            }
            Way::AdoptCluster if args.has_values() => {
                "is a RabbitmqCluster, so mqctl reads its settings from there".to_owned()
            }
            Way::TakeOver | Way::AdoptChart | Way::AdoptCluster => {
                let answers = answers.with(InitField::Namespace, &target.namespace);
                return take_over::adoption::run(args, self, answers, path, context);
            }
        };

        context.set_target_flags(Some(&target.namespace));
        let name = &self.live.release().profile.name;
        let message = format!("`{}` {problem}", target.release.escape_debug());
        let steps = self.way.steps(&self.discovered, name, &self.live);
        Err(take_over::refusals::without_profile(message, name, &steps).into())
    }
}

pub(super) fn take_over(
    args: &InitArgs,
    target: &Target,
    answers: InitAnswers,
    path: &Path,
    context: &Context,
) -> Result<ExitCode> {
    let Target { release, namespace, .. } = target;
    let exists = format!("`{}` already exists in namespace `{namespace}`", release.escape_debug());
    if args.describes_new_release() {
        context.set_target_flags(None);
        let message = format!("{exists}, but the flags describe a new release");
        let chart = args.chart.iter().flat_map(|chart| ["--chart", chart]);
        return Err(Failure::before_changes(ErrorKind::Usage, message)
            .hint(mqctl!["init", release, "-n", namespace].args(chart).comment("to take it over"))
            .hint("for a new release, choose a different name or --namespace")
            .into());
    }

    output::print_status(format!("{exists}; reading its settings"));
    take_over::run(args, target, answers.with(InitField::Namespace, namespace), path, context)
}
