//! The release that a migration moves to: its profile (existing, or drafted from the old one) and
//! its secrets.

use std::collections::BTreeMap;

use anyhow::Result;
use serde_json::Value;

use super::translate::{Translation, translate};
use super::{MigrateArgs, SourceRelease, queues, without_profile};
use crate::chart::ChartRequest;
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::{self, CredentialOrigin, ResolvedCredentials};
use crate::live::refusals::refusal;
use crate::live::state::volume_settings::INITIAL_QUEUE_TYPE;
use crate::operations::migration::new_profile::{load_existing, profile_path};
use crate::profile::discovered::next_release_name;
use crate::profile::draft::{ImportedRelease, InitAnswers, InitField, ProfileDraft};
use crate::profile::helm::chart_change;
use crate::profile::listeners::Listeners;
use crate::profile::{self, Profile, Release};
use crate::rabbitmq::plugins::LDAP;
use crate::rabbitmq::shovels;
use crate::rabbitmq::versions::{OLDEST_TESTED, Series};
use crate::system::dns_names::ReleaseName;
use crate::system::secret::SecretKind;
use crate::system::yaml;
use crate::text::{Text, mqctl, text};

pub(super) struct NewRelease {
    pub(super) release: Release,
    /// The draft profile, if the file doesn't exist yet.
    pub(super) draft: Option<ProfileDraft>,
    /// Settings of the old release that aren't carried over.
    pub(super) warnings: Vec<String>,
}

impl NewRelease {
    /// Loads the new release's profile from the old profile's directory, or drafts one.
    ///
    /// # Errors
    /// The chart isn't a valid migration target, the name is invalid, or the existing profile
    /// describes something else.
    pub(super) fn find(
        args: &MigrateArgs,
        context: &Context,
        old: &SourceRelease<'_>,
    ) -> Result<Self> {
        let name = new_name(args, old)?;
        let old_profile = &old.release.profile;
        let old_name = &old_profile.name;

        if args.to_chart.is_none() {
            if old.state.migration().is_none() {
                let message = format!("--chart is required to start migrating `{old_name}`");
                let hint = mqctl!["migrate", old_name, "--chart", "builtin"];
                return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into());
            }
            let existing = load(context, old_profile, &name)?;
            return Self::from_existing(context, old_profile, existing, &name);
        }

        // Translating the values requires the new release's object names, so make a first draft to
        // get them.
        let first_draft =
            draft_profile(args, context, old, &name, &Translation::default())?.profile;
        if args.only_changes_chart() && old.state.migration().is_none() {
            require_another_chart(old_profile, &first_draft)?;
        }
        require_own_selectors(old, &first_draft)?;

        if let Some(existing) = load_existing(context, old_profile, &name)? {
            require_same_place(&existing, &first_draft)?;
            require_tag(&existing, args.image_tag.as_deref())?;
            return Self::from_existing(context, old_profile, existing, &name);
        }

        require_recent(context, old, &first_draft)?;
        let translation = new_values(old, &first_draft, queues::wants_quorum(args, old));
        require_tls(&translation, &first_draft, old_name)?;
        let draft = draft_profile(args, context, old, &name, &translation)?;
        require_own_pods(old_profile, &draft.profile)?;

        Ok(Self {
            release: context.release(draft.profile.clone())?,
            draft: Some(draft),
            warnings: translation.warnings,
        })
    }

    fn from_existing(context: &Context, old: &Profile, new: Profile, name: &str) -> Result<Self> {
        require_shovel_plugin(&new)?;
        require_own_pods(old, &new)?;

        let mut warnings = Vec::new();
        if serves_tls(old) && !serves_tls(&new) {
            warnings.push(format!(
                "`{}` has TLS listeners but `{name}` doesn't, so TLS clients won't be able \
                 to connect",
                old.name
            ));
        }
        Ok(Self { release: context.release(new)?, draft: None, warnings })
    }

    /// Returns the new release's credentials, which it inherits from the old one. A new
    /// administrator gets its own password.
    ///
    /// # Errors
    /// The new release already has different credentials (exit code 78).
    pub(super) fn credentials(
        &self,
        context: &Context,
        old: &mut SourceRelease<'_>,
    ) -> Result<ResolvedCredentials> {
        let profile = &self.release.profile;
        let mut local = credentials::local(context, profile)?;

        if old.live.is_some() && !old.shares_first_user(profile) {
            old.credentials.secrets.remove(SecretKind::Password);
        }
        for kind in SecretKind::BOTH {
            let Some(secret) = old.credentials.secrets.remove(kind) else { continue };
            let Some(existing) = local.secrets.get(kind) else {
                local.insert(kind, secret, CredentialOrigin::Cluster);
                continue;
            };

            if existing.fingerprint() != secret.fingerprint() {
                let name = &profile.name;
                let message = format!("the {kind} for `{name}` does not match the old release's");
                let hint = format!(
                    "move {} aside, and mqctl will recreate it with the old credentials",
                    profile.secrets_files().nearest().display()
                );
                return Err(Failure::before_changes(ErrorKind::Mismatch, message)
                    .hint(hint)
                    .into());
            }
        }
        Ok(local)
    }
}

/// Takes the name from `--as` or the migration in progress, and otherwise derives it from the old
/// name.
fn new_name(args: &MigrateArgs, old: &SourceRelease<'_>) -> Result<String> {
    let old_name = &old.release.profile.name;
    let current = old.state.migration().map(|mark| &mark.to);
    if let (Some(new), Some(current)) = (&args.new, current)
        && new != current
    {
        let message = format!("`{old_name}` is already being migrated to `{current}`");
        return Err(Failure::before_changes(ErrorKind::Usage, message)
            .hint("omit --as to continue")
            .into());
    }

    let stem = if old.live.is_some() { old.release.profile.release.as_str() } else { old_name };
    let name = args.new.as_ref().or(current).cloned().unwrap_or_else(|| next_release_name(stem));
    let problem = match name.parse::<ReleaseName>() {
        Err(expected) => expected.to_string(),
        Ok(release) if release == old.release.profile.release || name == *old_name => {
            "the old release already uses it".to_owned()
        }
        Ok(_) => return Ok(name),
    };

    let message =
        format!("`--as`: cannot name the new profile `{}`: {problem}", yaml::sanitize(&name));
    let hint = mqctl!["migrate", old_name, "--chart", "builtin", "--as", "NEW"];
    Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into())
}

/// Drafts a profile with the old settings and the new chart.
fn draft_profile(
    args: &MigrateArgs,
    context: &Context,
    old: &SourceRelease<'_>,
    name: &str,
    translation: &Translation,
) -> Result<ProfileDraft> {
    let profile = old.settings();
    let path = profile_path(context, profile, name);
    let (repository, tag) = chart_change::image(profile, &old.inventory.version);

    let mut answers = InitAnswers::default()
        .with(InitField::Namespace, &old.release.target.namespace)
        .with(InitField::Repository, repository)
        .with(InitField::Tag, args.image_tag.clone().unwrap_or(tag))
        .with(InitField::Replicas, profile.replicas.to_string())
        .with(InitField::Size, profile.storage.size.as_str())
        .with(InitField::Username, &profile.credentials.username);
    if let Some(kube_context) = &profile.context {
        answers = answers.with(InitField::Context, kube_context);
    }
    if let Some(class) = &profile.storage.class {
        answers = answers.with(InitField::Class, class);
    }

    let lookup = context.chart_lookup(LookupPolicy::Always);
    let chart = args.to_chart.as_deref().unwrap_or_default();
    let release = ImportedRelease {
        release: name.to_owned(),
        chart: chart.to_owned(),
        version: None,
        dialect: None,
        values: translation.values.clone(),
    };
    let answers = answers.with_release(release).with_lines(&translation.fields);
    let draft = answers.draft(&path, &|request: &ChartRequest| lookup.metadata(request));
    Ok(draft.map_err(|error| invalid_draft(&error, chart))?)
}

/// Returns the values that `new`'s chart needs in order to serve the old release's clients.
pub(super) fn new_values(old: &SourceRelease<'_>, new: &Profile, to_quorum: bool) -> Translation {
    let profile = old.settings();
    let active = &old.inventory.plugins;
    let mut translation = translate(profile, new);

    let mut plugins = chart_change::needed(active);
    if enables_unused_ldap(profile, &translation) {
        plugins.retain(|plugin| *plugin != LDAP);
    }
    for plugin in chart_change::community_plugins(active) {
        if chart_change::keeps_community_plugins(profile, new) {
            plugins.push(plugin);
        } else {
            let why = "use an image that includes it, and add it to `plugins`";
            translation.warnings.push(format!("not carried over: plugin `{plugin}`: {why}"));
        }
    }
    plugins.push(shovels::PLUGIN);
    translation.values.extend(chart_change::with_plugins(&plugins));

    if profile.chart == new.chart && !to_quorum && old.live.is_none() {
        // Clients that declare queues without a type need the same default as before.
        if let Some(kind) = old.state.initial_queue_type() {
            translation.values.insert(INITIAL_QUEUE_TYPE.to_owned(), kind.into());
        }
    } else {
        queues::add_values(&mut translation.values, new, to_quorum);
    }

    without_profile::add_values(&mut translation.values, old);
    translation.warnings.extend(old.live.iter().flat_map(|live| live.warnings.clone()));
    translation
}

/// Some charts enable the LDAP plugin even if nothing uses it.
fn enables_unused_ldap(old: &Profile, translation: &Translation) -> bool {
    let is_enabled = old.values.get("ldap").is_some_and(|ldap| ldap["enabled"] == true);
    let is_configured = translation.values.values().any(|it| it.to_string().contains("ldap"));
    old.discovered.is_none() && old.chart.family().is_some() && !is_enabled && !is_configured
}

/// Loads the new release's profile.
///
/// # Errors
/// The profile is missing or invalid.
pub(super) fn load(context: &Context, old: &Profile, name: &str) -> Result<Profile> {
    if let Some(profile) = load_existing(context, old, name)? {
        return Ok(profile);
    }

    if old.discovered.is_some() {
        let message =
            format!("`{}` is being migrated to `{name}`, but that profile was not found", old.name);
        let hint = "run the command from the directory where you started the migration";
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint).into());
    }

    let message = format!("could not find profile `{name}` next to profile `{}`", old.name);
    let hint = "specify the new release with --as NEW";
    Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint).into())
}

/// Reports errors by field name, because there's no file with line numbers yet.
fn invalid_draft(error: &profile::InvalidProfile, chart: &str) -> Failure {
    let mut message = format!("cannot create a profile for chart `{chart}`");
    for mistake in &error.errors {
        message.push_str(&format!("\n  `{}`: {}", mistake.path, mistake.message));
    }
    Failure::before_changes(ErrorKind::Usage, message)
}

fn require_another_chart(old: &Profile, new: &Profile) -> Result<()> {
    if old.discovered.is_some() || old.chart != new.chart || old.embedded != new.embedded {
        return Ok(());
    }

    let name = &old.name;
    let message = format!("`{name}` already uses this chart: {}", old.chart_title());
    let hint = text!["to change its settings, edit the profile and run: ", mqctl!["upgrade", name]];
    let chart = if new.uses_operator() { "operator" } else { "builtin" };
    let side_by_side = mqctl!["migrate", name, "--chart", chart, "--as", new.name]
        .comment("to move to a second release");
    Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).hint(side_by_side).into())
}

/// Without `--image-tag`, the new release has the old one's version.
fn require_recent(context: &Context, old: &SourceRelease<'_>, new: &Profile) -> Result<()> {
    let tag = &new.image.tag;
    if Series::parse(tag).is_none_or(|series| series >= OLDEST_TESTED) {
        return Ok(());
    }

    let message = format!("the new chart needs RabbitMQ {OLDEST_TESTED} or later, not {tag}");
    let hint = old.direct_way(context).unwrap_or("choose a newer one with --image-tag".into());
    Err(refusal(ErrorCode::VersionStep, &message).hint(hint).into())
}

/// Checks that the existing profile uses the same chart and namespace as the draft.
fn require_same_place(existing: &Profile, draft: &Profile) -> Result<()> {
    let path = existing.path.display();
    let message = if existing.chart != draft.chart || existing.embedded != draft.embedded {
        format!("`{path}` uses {}, not {}", existing.chart_title(), draft.chart_title())
    } else if existing.namespace != draft.namespace {
        format!("`{path}` uses namespace `{}`, not `{}`", existing.namespace, draft.namespace)
    } else {
        return Ok(());
    };
    Err(Failure::before_changes(ErrorKind::Usage, message)
        .hint("choose a different name with --as NEW")
        .into())
}

/// Fails if one release's Services would also select the other's pods. The operator selects pods by
/// a single label, which most charts set to `rabbitmq`.
fn require_own_pods(old: &Profile, new: &Profile) -> Result<()> {
    for (selecting, other) in [(old, new), (new, old)] {
        let name = &selecting.release;
        if selecting.uses_operator()
            && other.pod_labels()["app.kubernetes.io/name"] == name.as_str()
        {
            let message = format!(
                "the operator's Service `{name}` would also send clients to the pods of `{}`",
                other.release
            );
            let hint = format!("migrate to or from a RabbitmqCluster that is not named `{name}`");
            return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into());
        }
    }
    Ok(())
}

/// Fails if the old release's selectors also match the new pods. Clients, shovels and mqctl could
/// then end up on either cluster.
fn require_own_selectors(old: &SourceRelease<'_>, new: &Profile) -> Result<(), Failure> {
    let Release { profile, target, .. } = old.release;
    let Some(set) = old.live.as_ref().and(old.state.stateful_set_spec()) else { return Ok(()) };
    let labels = new.pod_labels();
    let matches_new_pods = |selector: &BTreeMap<String, String>| {
        !selector.is_empty() && selector.iter().all(|(key, value)| labels[key] == value.as_str())
    };

    if matches_new_pods(&set.selector.match_labels) {
        let message = format!(
            "the selector of `{}` would also match the pods of `{}`",
            profile.name, new.name
        );
        let chart = if new.uses_operator() { "builtin" } else { "operator" };
        let other = mqctl!["migrate", profile.name, "--chart", chart, "--as", new.name];
        return Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(other.comment("uses different pod labels")));
    }

    if let Some(service) = &old.state.client_service
        && matches_new_pods(&service.spec.selector)
    {
        let name = &service.metadata.name;
        let message =
            format!("Service `{name}` would also send clients to the pods of `{}`", new.name);
        let narrow = target.kubectl(&["set", "selector", "service", name, &target.broker_selector]);
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(narrow));
    }
    Ok(())
}

fn serves_tls(profile: &Profile) -> bool {
    Listeners::from_profile(profile).have_tls()
}

/// Rejects a new release that TLS clients couldn't use.
fn require_tls(translation: &Translation, new: &Profile, old: &str) -> Result<()> {
    if !translation.loses_tls {
        return Ok(());
    }

    let message =
        format!("`{old}` has TLS listeners, but mqctl cannot carry over their certificate");
    let hint = format!(
        "write {} yourself, with `tls` and the {} plugin",
        new.path.display(),
        shovels::PLUGIN
    );
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into())
}

fn require_tag(existing: &Profile, tag: Option<&str>) -> Result<()> {
    let Some(tag) = tag.filter(|tag| *tag != existing.image.tag) else { return Ok(()) };
    let message =
        format!("`{}` uses image tag {}, not {tag}", existing.path.display(), existing.image.tag);
    Err(Failure::before_changes(ErrorKind::Usage, message)
        .hint("change the profile, or omit --image-tag")
        .into())
}

/// Checks that an existing profile enables the shovel plugin, which moves the messages.
fn require_shovel_plugin(profile: &Profile) -> Result<()> {
    if profile.builtin_plugins().contains(&shovels::PLUGIN) {
        return Ok(());
    }

    let path = profile.path.display();
    let message = format!(
        "`{path}`: `values.plugins` is missing {}, which is needed to move the messages",
        shovels::PLUGIN
    );
    let values = Value::Object(chart_change::with_plugins(&[shovels::PLUGIN]));
    let hint = if profile.has_shortcut("plugins") {
        text!["add ", shovels::PLUGIN, " to `plugins` in the profile"]
    } else {
        text!["in the profile: ", Text::setting(format!("values: {values}"))]
    };
    Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint).into())
}
