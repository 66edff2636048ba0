//! What a deploy needs to know about the cluster outside the release. It's all read at once, while
//! Helm renders the chart.

use anyhow::Result;

use super::request::ChangeRequest;
use super::{load_balancers, released_volumes, shared_credentials};
use crate::context::Context;
use crate::engine::Caveat;
use crate::kube::permissions;
use crate::live::install_options;
use crate::live::state::Existence;
use crate::operations::expose::held_address::HeldAddress;
use crate::operations::profile_file::create::cannot_create_namespace;
use crate::profile::Release;
use crate::system::parallel;
use crate::text::Text;

pub(super) struct Surroundings {
    pub(super) warnings: Vec<Text>,
    pub(super) caveats: Vec<Caveat>,
    pub(super) held_address: Option<HeldAddress>,
}

impl Surroundings {
    /// # Errors
    /// The cluster is unreachable.
    pub(super) fn fetch(context: &Context, request: &ChangeRequest<'_>) -> Result<Self> {
        let ((held_address, (problems, namespace)), (left_behind, shared)) = parallel::both(
            || {
                parallel::both(
                    || load_balancers::fetch_held_address(context, request),
                    || {
                        parallel::both(
                            || check_cluster(context, request),
                            || check_namespace(context, request),
                        )
                    },
                )
            },
            || {
                parallel::both(
                    || released_volumes::check(&context.tools, request),
                    || shared_credentials::check(context, request),
                )
            },
        );
        Ok(Self {
            warnings: problems.into_iter().map(Text::from).chain(namespace).collect(),
            caveats: left_behind.into_iter().chain(shared?).collect(),
            held_address,
        })
    }
}

/// Warns about an old kubectl or Kubernetes, which may do for this change, and about a missing
/// default StorageClass, since a volume may be provisioned by hand. The engine refuses an old Helm.
fn check_cluster(context: &Context, request: &ChangeRequest<'_>) -> Vec<String> {
    let Release { profile, target, .. } = request.release;
    let needs_default_class = profile.storage.class.is_none()
        && !profile.disables_persistence()
        && request.state.stateful_set.is_none()
        && request.state.claims.is_empty();
    if !needs_default_class {
        return install_options::version_problems(&context.tools, target);
    }

    let options = install_options::fetch_without_helm(&context.tools, target);
    let missing_class = options.missing_class(None);
    options.missing.into_iter().chain(missing_class).collect()
}

/// Warns if the namespace is missing and the user can't create it.
fn check_namespace(context: &Context, request: &ChangeRequest<'_>) -> Option<Text> {
    if request.state.namespace != Existence::Missing {
        return None;
    }

    let target = &request.release.target;
    let needed = ("create", "", "namespaces");
    let denied = permissions::review(&context.tools, target, &[needed]).denied;
    denied
        .contains(&permissions::describe(&needed))
        .then(|| cannot_create_namespace(&target.namespace))
}
