//! A binding's live Secret, and whether mqctl is allowed to change it.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use anyhow::Result;

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::annotations::BINDING_OF;
use crate::kube::objects::{Kind, Namespace, SecretObject};
use crate::kube::permissions;
use crate::kube::read::Read;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::rabbitmq::users::Binding;
use crate::system::secret::Secret;
use crate::text::printable::one_line;

/// A Secret's base64-encoded values. `None` means the key must not exist.
pub(crate) type Data = BTreeMap<&'static str, Option<String>>;

pub(crate) struct BindingSecret {
    pub(crate) binding: Binding,
    release: Target,
    object: Option<SecretObject>,
}

/// The target for calls in the application's namespace.
pub(crate) fn target_of(release: &Target, binding: &Binding) -> Target {
    Target { namespace: binding.namespace.clone(), ..release.clone() }
}

/// The value of [`BINDING_OF`].
pub(crate) fn owner(release: &Target) -> String {
    format!("{}/{}", release.namespace, release.release)
}

impl BindingSecret {
    pub(crate) fn fetch(tools: &Tools, release: &Target, binding: &Binding) -> Result<Self> {
        let object = tools.api(&target_of(release, binding)).get(&binding.name).require()?;
        Ok(Self { binding: binding.clone(), release: release.clone(), object })
    }

    /// The Secret, if it exists and belongs to the release.
    pub(crate) fn own(&self) -> Option<&SecretObject> {
        let owner = owner(&self.release);
        self.object.as_ref().filter(|secret| secret.metadata.annotation(BINDING_OF) == Some(&owner))
    }

    pub(crate) fn password(&self) -> Option<Secret> {
        self.own()?.decode("password")
    }

    pub(crate) fn changed_keys(&self, desired: &Data) -> BTreeSet<&'static str> {
        let actual = |key: &str| self.own()?.data.get(key);
        let changed = desired.iter().filter(|(key, value)| actual(key) != value.as_ref());
        changed.map(|(key, _)| *key).collect()
    }

    pub(crate) fn require_own_or_missing(&self) -> Result<(), Failure> {
        if self.object.is_none() || self.own().is_some() {
            return Ok(());
        }

        // Don't suggest taking it over, because that would redirect the other release's clients.
        if let Some(other) = self.object.as_ref().and_then(|it| it.metadata.annotation(BINDING_OF))
        {
            let (binding, other) = (&self.binding, one_line(other));
            let message = format!("`users`: Secret `{binding}` belongs to release `{other}`");
            return Err(Failure::before_changes(ErrorKind::Mismatch, message)
                .hint("choose another `binding.name`, or remove the binding from that release"));
        }

        let message = format!(
            "`users`: Secret `{}` already exists and does not belong to this release",
            self.binding
        );
        let mark = format!("{BINDING_OF}={}", owner(&self.release));
        let hand_over = self.target().kubectl(&[
            "annotate",
            "secret",
            &self.binding.name,
            "--overwrite",
            &mark,
        ]);
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint("choose another `binding.name`")
            .hint(hand_over.comment("or let mqctl overwrite and delete it")))
    }

    /// mqctl only creates the release's own namespace. A namespace that the user can't read is
    /// assumed to exist.
    pub(crate) fn require_namespace(&self, tools: &Tools) -> Result<()> {
        let namespace = &self.binding.namespace;
        if *namespace == self.release.namespace {
            return Ok(());
        }

        if !matches!(tools.api(&self.target()).get::<Namespace>(namespace), Read::Absent) {
            return Ok(());
        }

        let message =
            format!("`users`: the namespace for binding `{}` does not exist", self.binding);
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(self.target().kubectl(&["create", "namespace", namespace]))
            .into())
    }

    pub(crate) fn require_permission(&self, tools: &Tools, verb: &'static str) -> Result<()> {
        let review = permissions::review(tools, &self.target(), &[Kind::Secret.permission(verb)]);
        if review.denied.is_empty() {
            return Ok(());
        }

        let namespace = &self.binding.namespace;
        let message = format!("missing permissions in namespace `{namespace}`: {verb} secrets");
        Err(Failure::before_changes(ErrorKind::PermissionDenied, message)
            .hint(self.target().kubectl(&["auth", "can-i", "--list"]))
            .code(ErrorCode::Rights)
            .into())
    }

    fn target(&self) -> Target {
        target_of(&self.release, &self.binding)
    }
}
