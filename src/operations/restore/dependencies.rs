//! Objects that must exist before the profile can be installed. A restore creates missing ones from
//! the backup's attachments, but never replaces an existing object, which may be newer.

use anyhow::Result;
use serde_json::Value;

use super::rehearsal;
use crate::context::Context;
use crate::engine::{Plan, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::kube::kubectl;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::objects::{self, Kind, ObjectName, SecretObject};
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::credentials::{self, CredentialOrigin, ResolvedCredentials};
use crate::live::observe::StateQuery;
use crate::live::preview::render::render_chart;
use crate::live::references::{self, Planned};
use crate::live::rendered::RenderedRelease;
use crate::live::state::{ClusterState, Existence};
use crate::operations::backup::attachments::{self, Attachments};
use crate::operations::backup::profile_outline::ProfileOutline;
use crate::operations::backup::repository::Backup;
use crate::profile::{Release, RestoredObjects};
use crate::system::process::StdinPart;
use crate::system::secret::SecretStore;
use crate::system::secrets_file;
use crate::text::Text;

pub(crate) struct Dependencies {
    /// The release to install, including the objects that the restore will create.
    pub(crate) release: Release,
    attachments: Attachments,
    warnings: Vec<Text>,
}

/// Reads the release without the install checks, which would fail on missing dependencies.
pub(crate) fn observe(context: &Context, release: &Release) -> Result<Live> {
    let storage_class = release.profile.storage.class.as_deref();
    Live::observe(&context.tools, &StateQuery { storage_class, ..StateQuery::new(release, &[]) })
}

impl Dependencies {
    /// # Errors
    /// Fails if several dependencies are missing from both the cluster and the backup, or a
    /// rehearsal isn't isolated.
    pub(crate) fn resolve(
        context: &Context,
        original: &Release,
        state: &ClusterState,
        backup: &Backup,
        starts_links: bool,
    ) -> Result<Self> {
        let release = rehearsal::adapt(original, state, backup)?;
        let reply = render_chart(&context.tools, &context.cache()?, &release, state)?;
        let rendered = RenderedRelease::parse(helm::read_template(&reply)?);
        if release.profile.rehearsal_of.is_some() {
            let rendered = rendered.as_ref().map_err(rehearsal::unchecked_isolation)?;
            rehearsal::require_isolated(original, backup, rendered, starts_links)?;
        }

        let mut warnings = Vec::new();
        let objects = match &rendered {
            Ok(rendered) => rendered.objects(),
            Err(unreadable) => {
                let warning = format!(
                    "could not check which Secrets and ConfigMaps the pods need: {unreadable}"
                );
                warnings.push(warning.into());
                &[]
            }
        };

        // The messages can be restored without the attachments if the cluster has the objects.
        let attachments = Attachments::read(backup).unwrap_or_else(|error| {
            warnings.push(format!("{error:#}; restoring without it").into());
            Attachments::default()
        });
        let mut dependencies = Self { release, attachments, warnings };

        let (local, _) = original.profile.secrets_files().read()?;
        let unavailable = dependencies.select_objects(context, objects, &local)?;
        dependencies.require_complete(context, state, objects, &local, &unavailable)?;
        Ok(dependencies)
    }

    /// Chooses the objects to create, and returns any that are missing from both the cluster and
    /// the backup.
    fn select_objects(
        &mut self,
        context: &Context,
        rendered: &[Value],
        local: &SecretStore,
    ) -> Result<Vec<ObjectName>> {
        let release = &self.release;
        let own = own_secrets(release, local)?;
        let wanted = [own.clone(), foreign_objects(release, rendered)].concat();
        let names: Vec<String> = wanted.iter().map(ToString::to_string).collect();
        let absent = find_absent(context, &release.target, &names)?;

        let mut restored = binding_namespaces(context, release)?;
        let mut unavailable = Vec::new();
        for name in wanted.into_iter().filter(|name| absent.contains(&name.to_string())) {
            let Some(mut object) = self.attachments.object(&name) else {
                unavailable.push(name);
                continue;
            };
            if own.contains(&name) {
                object["metadata"]["labels"] = release.target.own_labels();
            }
            restored.push(object);
        }

        if let Some(secret) = schedule_secret(release).filter(|it| unavailable.contains(it)) {
            let warning = format!("scheduled backups will fail until you create {secret}");
            self.warnings.push(warning.into());
        }
        self.release.profile.restored = RestoredObjects::new(restored);
        Ok(unavailable)
    }

    /// Reports everything that's missing. The install checks stop at the first problem, which
    /// wastes time in a disaster.
    fn require_complete(
        &self,
        context: &Context,
        state: &ClusterState,
        rendered: &[Value],
        local: &SecretStore,
        unavailable: &[ObjectName],
    ) -> Result<()> {
        let release = &self.release;
        let Release { profile, target, names } = release;

        let mut missing = Vec::new();
        for secret in ProfileOutline::of(&profile.text.fields()).source_secrets() {
            if unavailable.contains(&secret) {
                missing.push(format!("a password comes from Secret `{}`", secret.name));
            }
        }

        let restored = profile.restored.get(&Kind::Secret.named(&names.secret_values).to_string());
        let restored = restored.map(objects::read::<SecretObject>).transpose()?;
        let restored = restored.map(|secret| secret.texts()).unwrap_or_default();
        for name in profile.secret_value_names() {
            let sources = [&local.values, &state.secret_values, &restored];
            if sources.iter().all(|values| values.reveal(&name).is_none()) {
                missing.push(format!("`values` refers to the secret value `{name}`"));
            }
        }

        if let Some(set) = references::rendered_set(release, rendered) {
            let planned = Planned::by_deploy(release, rendered, &[]);
            let report = references::check(&context.tools, target, &set, &planned)?;
            missing.extend(report.missing.iter().map(ToString::to_string));
        }
        if state.storage_class == Existence::Missing {
            let class = profile.storage.class.as_deref().unwrap_or_default();
            missing.push(format!("`storage.class` refers to StorageClass `{class}`"));
        }

        // If only one is missing, the install check gives a better error, with the exact command.
        missing.dedup();
        if missing.len() < 2 {
            return Ok(());
        }

        let message = format!(
            "the profile has dependencies that aren't in the cluster or the backup: {}",
            missing.join("; ")
        );
        let hint = format!("create them for namespace `{}`, then try again", target.namespace);
        let failure = Failure::before_changes(ErrorKind::Mismatch, message);
        Err(failure.code(ErrorCode::MissingObject).hint(hint).into())
    }

    /// The local credentials, falling back to the backup for any that aren't in the cluster either.
    pub(crate) fn credentials(
        &self,
        context: &Context,
        state: &ClusterState,
    ) -> Result<ResolvedCredentials> {
        let mut credentials = credentials::local(context, &self.release.profile)?;
        if state.secret_annotations.exists {
            return Ok(credentials);
        }

        for kind in credentials.to_generate() {
            let saved = self.attachments.credential(&self.release, kind);
            if let Some(secret) = saved.filter(|secret| !state.retired.contains(secret)) {
                credentials.insert(kind, secret, CredentialOrigin::Backup);
            }
        }
        Ok(credentials)
    }

    pub(crate) fn add_to(&self, plan: &mut Plan) {
        plan.warnings.extend(self.warnings.clone());

        let Release { profile, target, .. } = &self.release;
        plan.begin_with(profile.restored.all().iter().map(|object| create(target, object)));
    }
}

/// mqctl's Secrets that may come straight from the backup. The installation writes the credentials.
fn own_secrets(release: &Release, local: &SecretStore) -> Result<Vec<ObjectName>> {
    let Release { profile, names, .. } = release;
    let mut secrets = vec![names.secret_values.clone()];

    // A local copy may be newer than the backup, but the installation would prefer the Secret.
    if local.users.is_empty() {
        secrets.push(names.user_passwords.clone());
    }
    if secrets_file::read_private(&profile.authority_file())?.is_none() {
        secrets.push(profile.authority_secret());
    }
    Ok(secrets.iter().map(|name| Kind::Secret.named(name)).collect())
}

/// Objects that the profile refers to but its chart doesn't create. A forged backup can't add any
/// others.
fn foreign_objects(release: &Release, rendered: &[Value]) -> Vec<ObjectName> {
    let set = rendered_stateful_set(rendered, &release.names.stateful_set).unwrap_or_default();

    let profile = ProfileOutline::of(&release.profile.text.fields());
    let mut names = attachments::referenced(release, &profile, &set);
    if let Some(secret) = schedule_secret(release).filter(|secret| !names.contains(secret)) {
        names.push(secret);
    }
    names.retain(|name| {
        let is_named =
            |it: &Value| Kind::of(it) == Some(name.kind) && objects::name(it) == name.name;
        !rendered.iter().any(is_named)
    });
    names
}

fn schedule_secret(release: &Release) -> Option<ObjectName> {
    let settings = &release.profile.backup;
    settings.schedule.as_ref().and(settings.secret.as_deref()).map(|it| Kind::Secret.named(it))
}

/// Applications may not be deployed until after the restore, but their Secrets need a namespace
/// now.
fn binding_namespaces(context: &Context, release: &Release) -> Result<Vec<Value>> {
    let Release { profile, target, .. } = release;
    let bindings = profile.users.iter().filter_map(|user| user.binding.as_ref());
    let mut namespaces: Vec<&String> = bindings.map(|binding| &binding.namespace).collect();
    namespaces.retain(|namespace| **namespace != target.namespace);
    namespaces.sort();
    namespaces.dedup();

    let mut manifests = Vec::new();
    for namespace in namespaces {
        if !find_absent(context, target, &[format!("namespace/{namespace}")])?.is_empty() {
            manifests.push(kubectl::namespace(&in_namespace(target, namespace)));
        }
    }
    Ok(manifests)
}

fn in_namespace(target: &Target, namespace: &str) -> Target {
    Target { namespace: namespace.to_owned(), ..target.clone() }
}

/// Objects that the user isn't allowed to read count as present.
fn find_absent(context: &Context, target: &Target, names: &[String]) -> Result<Vec<String>> {
    let (found, mut present) = references::fetch(&context.tools, target, names)?;
    for object in &found {
        present.push(format!("{}/{}", objects::kind(object).to_lowercase(), objects::name(object)));
    }
    Ok(names.iter().filter(|name| !present.contains(name)).cloned().collect())
}

fn create(target: &Target, object: &Value) -> Step {
    let name = objects::name(object);
    let title = format!("{} {name}", objects::kind(object));

    let (op, origin) = match Kind::of(object) {
        Some(kind) => {
            let manifest = vec![StdinPart::hidden(&title, object.to_string())];
            (kubectl::create(target, kind, manifest), "from the backup")
        }
        None => (kubectl::create_namespace(&in_namespace(target, name)), "for a binding"),
    };
    Step::changes(Verb::CREATE, title, origin).run(op)
}
