//! Refuses a deploy whose new pods would refer to objects that don't exist.

use anyhow::Result;
use serde_json::Value;

use super::{Deploy, ValuesSource};
use crate::context::Context;
use crate::engine::Plan;
use crate::helm::HelmRelease;
use crate::helm::manifest_diff::{ChangeKind, ManifestDiff};
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::live::Live;
use crate::live::references::{self, Planned};
use crate::live::rendered::RenderedRelease;
use crate::live::state::Existence;
use crate::profile::Release;
use crate::text::{Text, text};

/// The release's pods before the plan.
#[derive(Clone, Debug)]
pub(super) struct CurrentPods {
    /// Some are yet to start, no matter what the deploy changes.
    are_incomplete: bool,
    /// They exist, but none is ready.
    are_down: bool,
    namespace: Existence,
}

impl CurrentPods {
    pub(super) fn of(release: &Release, live: &Live) -> Self {
        let is_running = |pod: &String| live.running().any(|running| running == pod);
        Self {
            are_incomplete: !release.names.pods.iter().all(is_running)
                || live.release.get().is_none_or(HelmRelease::pending),
            are_down: !live.pods.is_empty() && live.ready().next().is_none(),
            namespace: live.namespace,
        }
    }
}

/// What the plan does around its deploys.
pub(super) struct PlanEffects(Vec<Op>);

impl PlanEffects {
    pub(super) fn of(plan: &Plan) -> Self {
        Self(plan.ops().collect())
    }

    fn stops_any(&self, pods: &[String]) -> bool {
        self.0.iter().any(|op| pods.iter().any(|pod| op.stops(pod)))
    }

    /// Whether a step restores the Secret, or marks it so that Helm keeps it.
    fn writes_secret(&self, name: &str) -> bool {
        let writes = self.0.iter().filter(|op| !op.targets_named_objects());
        writes.flat_map(Op::affected).any(|it| it.object == Kind::Secret.named(name))
    }
}

/// Returns warnings about objects that couldn't be checked, or that were missing all along.
pub(super) fn check(
    context: &Context,
    deploy: &Deploy,
    effects: &PlanEffects,
    deployed: &RenderedRelease,
    next: &RenderedRelease,
    hooks: &[Value],
) -> Result<Vec<Text>> {
    let Deploy { release, pods, .. } = deploy;
    let Some(set) = next.stateful_set(release) else { return Ok(Vec::new()) };
    let earlier = deployed.stateful_set(release).map_or_else(Vec::new, |set| set.spec.references());

    // A missing object only matters when a pod starts, so other changes can go ahead.
    let starts_pods = pods.are_incomplete
        || effects.stops_any(&release.names.pods)
        || set.spec.references() != earlier;
    if !starts_pods {
        return Ok(Vec::new());
    }

    let objects = next.objects();
    let mut changes =
        ManifestDiff::between_objects(deployed.objects().to_vec(), objects.to_vec()).objects;
    changes.retain(|it| {
        let is_dropped_secret = it.what == ChangeKind::Removed && it.kind == "Secret";
        !(is_dropped_secret && effects.writes_secret(&it.name))
    });
    changes.retain(|it| !deploy.kept.contains(&format!("{}/{}", it.kind, it.name)));

    // A hook may create what seems to be missing.
    let planned = Planned::by_deploy(release, &[objects, hooks].concat(), &changes);
    let mut report = references::check(&context.tools, &release.target, &set.spec, &planned)?;
    let mut warnings = Vec::from_iter(report.warning().map(Text::from));

    // Refusing protects brokers that still work. It must not keep a repair from those that don't.
    if pods.are_down || deploy.source == ValuesSource::Record {
        for missing in report.missing.extract_if(.., |it| it.predates_change(&earlier)) {
            if !missing.secret().is_some_and(|name| effects.writes_secret(name)) {
                warnings.push(format!("new pods may still fail to start: {missing}").into());
            }
        }
    }

    let Some(mut failure) = report.refusal(release) else { return Ok(warnings) };
    if pods.namespace == Existence::Missing
        && let Some(create_object) = failure.hints.get_mut(1)
    {
        let target = &release.target;
        let create_namespace = target.kubectl(&["create", "namespace", &target.namespace]);
        *create_object = text![create_namespace, " && ", &*create_object];
    }
    Err(failure.into())
}
