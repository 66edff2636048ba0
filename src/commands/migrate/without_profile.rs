//! Supports migrating a release without a profile, by reading its settings from the live objects
//! and brokers.

use anyhow::{Context as _, Result};
use serde_json::{Map, Value, json};

use super::SourceRelease;
use crate::chart;
use crate::context::Context;
use crate::engine::helper_pod;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::broker_check::{self, Candidate, Holder};
use crate::live::discovery::login;
use crate::live::state::ClusterState;
use crate::operations::raw_objects::pod_spec;
use crate::profile::discovered::Discovered;
use crate::profile::{Image, Profile, Release, check_username, default_queue_type};
use crate::rabbitmq::open_users;
use crate::rabbitmq::users::GUEST;
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::text::plurals::named;

/// The new release's initial user, if the old one can't be reused.
const NEW_ADMINISTRATOR: &str = "mqctl-admin";

/// Prefixes of the settings and variables that the new release configures some other way.
const REPLACED: [&str; 14] = [
    "cluster_formation.",
    "default_user",
    "default_pass",
    "RABBITMQ_DEFAULT_USER",
    "RABBITMQ_DEFAULT_PASS",
    "RABBITMQ_USERNAME",
    "RABBITMQ_PASSWORD",
    "RABBITMQ_ERLANG_COOKIE",
    "RABBITMQ_ERL_COOKIE",
    "RABBITMQ_MNESIA_",
    "RABBITMQ_NODENAME",
    "RABBITMQ_NODE_NAME",
    "RABBITMQ_USE_LONGNAME",
    "RABBITMQ_PLUGINS",
];

/// What the new release inherits from the old one.
pub(super) struct LiveSettings {
    /// The old release as a profile would describe it.
    pub(super) profile: Profile,
    pub(super) defaults_to_quorum: bool,
    /// Users with a well-known password who can log in from other pods.
    pub(super) open_users: Vec<String>,
    /// What isn't carried over. These mention keys, but never values.
    pub(super) warnings: Vec<String>,
}

impl LiveSettings {
    pub(super) fn fetch(
        context: &Context,
        old: &SourceRelease<'_>,
        live: &Discovered,
    ) -> Result<Self> {
        let Release { profile, target, names } = old.release;
        require_service(old)?;

        let sources =
            context.tools.read(&login::query(target, &live.pod, &names.secret)).require()?;
        let open_users = open_users::list()
            .ask(&context.tools, target, &old.endpoint.pod)?
            .ok()
            .with_context(|| format!("could not list the users on `{}`", old.endpoint.pod))?;

        let mut settings = login::settings_in_files(&live.pod, &sources);
        if settings.get("listeners.tcp").map(Secret::reveal) == Some("none") {
            return Err(super::no_plain_listener(&profile.name).into());
        }
        let defaults_to_quorum =
            settings.remove("default_queue_type").is_some_and(|kind| kind.reveal() == "quorum");
        settings.retain(|key, _| key.chars().all(|c| c.is_alphanumeric() || "._-".contains(c)));
        if let Some(broker) = live.pod.container(&live.names.container) {
            let variables = login::variables(&live.pod, broker, &sources).into_iter();
            settings.extend(variables.filter(|(name, _)| name.starts_with("RABBITMQ_")));
        }

        let mut profile = Profile {
            image: image(&profile.image, &old.inventory.version),
            values: pod_values(&old.state, &live.names.container),
            ..profile.clone()
        };
        if let Some(claim) = old.state.claims.iter().max_by_key(|claim| claim.requested_bytes()) {
            let class = &claim.spec.storage_class_name;
            profile.storage.class = (!class.is_empty()).then(|| class.clone());
            profile.storage.size = claim.size().parse().unwrap_or(profile.storage.size);
        }
        if old.credentials.secrets.get(SecretKind::Password).is_none() {
            NEW_ADMINISTRATOR.clone_into(&mut profile.credentials.username);
        }

        let warnings = left_behind(live, settings.into_keys().collect());
        Ok(Self { profile, defaults_to_quorum, open_users, warnings })
    }
}

/// Returns the Erlang cookie, which the shovels derive their password from. Also returns the
/// initial user's password, if that user can be the new release's administrator.
pub(super) fn fetch_secrets(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    pod_secrets: SecretStore,
) -> Result<SecretStore> {
    let Release { profile, target, .. } = release;
    let user = &profile.credentials.username;
    let candidates = vec![Candidate { holder: Holder::Cluster, secrets: pod_secrets }];
    let mut checked = broker_check::check_candidates(context, target, user, state, candidates)?;

    // Don't reuse a restricted user, because the new release would promote it to administrator.
    let mut secrets = SecretStore::default();
    let answers = broker_check::ask(context, target, user, state.ready().take(1), &secrets)?;
    let mut users = answers.into_iter().filter_map(|(_, answer)| answer.ok()?.users).flatten();
    let is_restricted =
        users.any(|it| it.name == *user && !it.tags.iter().any(|tag| tag == "administrator"));
    let can_reuse_login = !is_restricted && user != GUEST && check_username(user).is_ok();
    let password = if can_reuse_login { checked.password } else { None };

    for (kind, index) in
        [(SecretKind::ErlangCookie, checked.cookie), (SecretKind::Password, password)]
    {
        let secret = index.and_then(|index| checked.candidates[index].secrets.remove(kind));
        if let Some(secret) = secret.filter(|secret| secret.validation_error(kind).is_none()) {
            secrets.insert(kind, secret);
        }
    }

    if secrets.get(SecretKind::ErlangCookie).is_none() {
        let message = format!(
            "the Erlang cookie of `{}` is unreadable, or contains a quote, a backslash or a `$`",
            profile.name
        );
        return Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint("give the brokers an alphanumeric cookie, since the new release has to share it")
            .into());
    }
    Ok(secrets)
}

/// Returns warnings about who can log in to the new release.
///
/// # Errors
/// The new release's initial user would overwrite an existing user's password.
pub(super) fn check_users(
    context: &Context,
    old: &SourceRelease<'_>,
    live: &LiveSettings,
    new: &Profile,
) -> Result<Vec<String>> {
    let old_name = &old.release.profile.name;
    let user = &new.credentials.username;
    let mut warnings = Vec::new();

    if !old.shares_first_user(new) {
        if old.export(context)?.entries("users").any(|entry| entry["name"] == user.as_str()) {
            let message = format!(
                "user `{user}` from `{old_name}` would get a different password in `{}`",
                new.name
            );
            let hint = format!("set an unused `credentials.username` in {}", new.path.display());
            let failure = Failure::before_changes(ErrorKind::Mismatch, message).hint(hint);
            return Err(failure.code(ErrorCode::CredMismatch).into());
        }
        warnings.push(format!(
            "{} will get a new administrator, `{user}`; users from {old_name} keep their \
             passwords",
            new.name
        ));
    }

    if !live.open_users.is_empty() {
        warnings.push(format!(
            "anyone can log in to {old_name} (and later {}) as {}, because the password is \
             well known",
            new.name,
            named(&live.open_users)
        ));
    }
    Ok(warnings)
}

fn require_service(old: &SourceRelease<'_>) -> Result<(), Failure> {
    if !old.state.services.is_empty() {
        return Ok(());
    }

    let name = old.release.name();
    let message = format!("`{name}` has no Service for the shovels to connect to");
    let expose = old.release.target.expose(&old.endpoint.pod, &format!("{name}-amqp"));
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(expose))
}

/// Keeps a mirror of the official image, but not a floating tag such as `4`, which may now point to
/// a newer version.
fn image(old: &Image, version: &str) -> Image {
    let is_official = old.repository.rsplit('/').next() == Some("rabbitmq");
    let is_exact = is_official && old.tag.starts_with(version);
    Image {
        repository: if is_official { old.repository.clone() } else { "rabbitmq".to_owned() },
        tag: if is_exact { old.tag.clone() } else { format!("{version}-management") },
    }
}

/// The parts of the pod template that map directly to the new chart's values.
fn pod_values(state: &ClusterState, container: &str) -> Map<String, Value> {
    let Some(set) = &state.stateful_set else { return Map::new() };
    let pod = pod_spec(&set.manifest);

    let mut values = Map::new();
    for key in ["nodeSelector", "tolerations", "priorityClassName"] {
        values.insert(key.to_owned(), pod[key].clone());
    }
    let broker = helper_pod::container(&set.manifest, container);
    values.insert("resources".to_owned(), broker["resources"].clone());
    values.retain(|_, value| !value.is_null() && !chart::is_empty(value));
    values
}

/// Adds the values that `translate` can't derive for an unknown chart.
pub(super) fn add_values(values: &mut Map<String, Value>, old: &SourceRelease<'_>) {
    let Some((live, set)) = old.live.as_ref().zip(old.state.stateful_set.as_ref()) else { return };

    if let Some(secrets) = set.manifest.pointer("/spec/template/spec/imagePullSecrets") {
        values.insert("image".to_owned(), json!({"pullSecrets": secrets}));
    }
    if live.defaults_to_quorum {
        values.insert(default_queue_type::KEY.to_owned(), "quorum".into());
    }
}

fn left_behind(live: &Discovered, mut settings: Vec<String>) -> Vec<String> {
    settings.retain(|key| !REPLACED.iter().any(|start| key.starts_with(start)));
    let mut sidecars: Vec<String> = live.pod.containers.iter().map(|it| it.name.clone()).collect();
    sidecars.retain(|name| *name != live.names.container);

    let mut parts = Vec::new();
    if settings.iter().any(|key| key.contains("listeners.ssl")) {
        parts.push("TLS: clients can't use it until you set `tls` in the new profile".to_owned());
    }
    for (what, names) in [("settings", settings), ("sidecars", sidecars)] {
        if !names.is_empty() {
            parts.push(format!("the {what} `{}`", names.join("`, `").escape_debug()));
        }
    }
    parts.push(format!(
        "any other files, affinity, external address, NetworkPolicy and monitoring of {}; compare \
         with {}",
        live.release,
        live.source()
    ));
    parts.iter().map(|part| format!("not carried over: {part}")).collect()
}
