//! The `CronJob` for `backup.schedule`. It's not part of the Helm release, so it works with any
//! chart.

use std::sync::Arc;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::attachments::{self, files};
use super::create::planner::RESTART;
use super::mount::ASSUMED_RATE;
use super::repository::PASSWORD_VARIABLES;
use super::scheduled_run;
use super::volumes::{MAX_COPY_SECONDS, POD_RESTART_SECONDS, Volumes};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::engine::{Guard, Step, Verb, backlog};
use crate::error::code::ErrorCode;
use crate::kube::kubectl;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::objects::{Kind, ObjectName, SecretObject};
use crate::kube::target::Target;
use crate::live::refusals::refusal;
use crate::live::state::ClusterState;
use crate::live::state::backup::{BackupJob, SCHEDULE};
use crate::operations::backup::profile_outline::ProfileOutline;
use crate::operations::raw_objects::pod_spec;
use crate::profile::Release;
use crate::profile::backup::Location;
use crate::profile::exemptions::ExpendableQueues;
use crate::system::digest;
use crate::system::process::StdinPart;
use crate::text::{Text, text};
use crate::ui::output::format_age;

const KINDS: [Kind; 4] = [Kind::CronJob, Kind::RoleBinding, Kind::Role, Kind::ServiceAccount];

/// In bytes. Kubernetes limits a Secret's data to 1 MiB.
const MAX_FILES_SIZE: usize = 1_000_000;

/// The step that brings the schedule in line with the profile. `rendered` holds the chart's
/// objects.
pub(crate) fn apply(release: &Release, state: &ClusterState, rendered: &[Value]) -> Option<Step> {
    let Release { profile, target, names } = release;
    let Some(schedule) = &profile.backup.schedule else { return delete(release, state) };

    let rendered = rendered_stateful_set(rendered, &names.stateful_set);
    let set = &rendered.or_else(|| state.manifest()).unwrap_or_default();
    let volumes = Volumes { release, state, set };

    let mut objects = objects(&volumes);
    let (files_secret, warning) = files_secret(release);
    let digest = digest::sha256_prefix([json!([objects, files_secret]).to_string().as_bytes()], 12);
    if state.backup_job.as_ref().and_then(|job| job.metadata.annotation(SCHEDULE)) == Some(&digest)
    {
        return None;
    }
    for object in &mut objects {
        object["metadata"]["annotations"] = json!({SCHEDULE: digest});
    }

    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    let title = format!("CronJob {}", BackupJob::name(&target.release));
    let files_secret = vec![StdinPart::hidden("profile files", files_secret.to_string())];
    let mut step =
        Step::changes(Verb::APPLY, &title, format!("backs up on the schedule `{schedule}` (UTC)"))
            .effects(effects(&title, &volumes))
            .run(kubectl::annotate_secret(target, &names.secret, SCHEDULE, &digest))
            .run(kubectl::apply(target, &[files::secret(target)], files_secret))
            .run(kubectl::apply(
                target,
                &object_names(target),
                vec![StdinPart::Text(list.to_string())],
            ));
    step.warnings.extend(warning.map(Text::from));

    // While a broker is down, the plan may be a repair.
    let ready: Vec<String> = state.ready().map(str::to_owned).collect();
    let is_whole = state.pods.iter().filter(|pod| pod.exists()).count() == ready.len();
    if is_whole
        && !ready.is_empty()
        && state.journal.operation_kind() != Some(OperationKind::Restore)
    {
        step.guards.push(Arc::new(NoBacklog {
            target: target.clone(),
            is_rolling: !profile.backup.cold && ready.len() >= 3,
            pods: ready,
            expendable: profile.expendable_queues.clone(),
        }));
    }

    // A restore may create the Secret in an earlier step.
    let is_restored =
        |name: &String| profile.restored.get(&Kind::Secret.named(name).to_string()).is_some();
    if let Some(name) = profile.backup.secret.clone().filter(|name| !is_restored(name)) {
        step.guards.push(Arc::new(JobSecret { target: target.clone(), name }));
    }
    Some(step)
}

/// The job has no checkout, so it gets the files that the profile refers to from a Secret. Also
/// returns a warning if they can't be stored there.
fn files_secret(release: &Release) -> (Value, Option<String>) {
    let target = &release.target;
    let mut secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": files::secret(target).name, "labels": target.own_labels()},
    });

    let reason = match files::pack(&release.profile) {
        Ok(None) => return (secret, None),
        Ok(Some(archive)) if archive.len() <= MAX_FILES_SIZE => {
            secret["data"] = json!({files::KEY: STANDARD.encode(archive)});
            return (secret, None);
        }
        Ok(Some(_)) => "they are too large for a Secret".to_owned(),
        Err(error) => format!("{error:#}"),
    };
    (secret, Some(format!("scheduled backups won't include the profile's files: {reason}")))
}

/// Warns if the job won't find its password. That's no reason to refuse the plan: the Secret can be
/// created afterwards, and a restore into a new cluster must not depend on it.
#[derive(Debug)]
struct JobSecret {
    target: Target,
    name: String,
}

impl Guard for JobSecret {
    fn check(&self, context: &Context) -> Result<Vec<Text>> {
        let Self { target, name } = self;

        let Ok(found) = context.tools.api(target).get::<SecretObject>(name).require() else {
            return Ok(vec![
                format!("could not check that the backup Secret `{name}` exists").into(),
            ]);
        };

        let has_password = |secret: &SecretObject| {
            PASSWORD_VARIABLES.iter().any(|key| secret.data.contains_key(*key))
        };
        let create =
            target.kubectl(&["create", "secret", "generic", name, "--from-env-file=restic.env"]);
        let (problem, fix) = match &found {
            Some(secret) if has_password(secret) => return Ok(Vec::new()),
            Some(_) => {
                let print = create.args(["--dry-run=client", "--output=yaml"]);
                let merge = target.kubectl(&kubectl::patch_secret_args(name));
                ("has no RESTIC_PASSWORD", text![print, " | ", merge])
            }
            None => ("does not exist", create.into()),
        };

        let advice = format!(
            "scheduled backups will fail, because Secret `{name}` {problem}. Put RESTIC_PASSWORD and \
             the storage's access keys into restic.env, as NAME=VALUE lines, then run: "
        );
        Ok(vec![text![advice, fix]])
    }
}

/// Refuses a schedule whose backups would be refused in turn. The release name doesn't help, because
/// the job doesn't have it.
#[derive(Debug)]
struct NoBacklog {
    target: Target,
    pods: Vec<String>,
    is_rolling: bool,
    expendable: ExpendableQueues,
}

impl Guard for NoBacklog {
    fn check(&self, context: &Context) -> Result<Vec<Text>> {
        let Self { target, pods, is_rolling, expendable } = self;
        let found =
            match backlog::transient_backlog(context, target, pods, *is_rolling, expendable)? {
                Ok(found) => found,
                Err(reason) => {
                    let doubt =
                        "could not check for a backlog that would hold up scheduled backups: ";
                    return Ok(vec![text![doubt, reason]]);
                }
            };
        let (messages, waiver) =
            (found.describe("transient message"), backlog::waiver(found.queues()));
        let Some((messages, waiver)) = messages.zip(waiver) else { return Ok(Vec::new()) };

        let message = format!(
            "`backup.schedule`: the job would refuse to run, because a backup would lose {messages}"
        );
        Err(refusal(ErrorCode::Backup, &message)
            .hint(format!("to lose nothing, {}", backlog::KEEP_TRANSIENT))
            .hint(format!("if the messages are expendable, {waiver}"))
            .into())
    }
}

/// `None` if the release has no schedule.
pub(crate) fn delete(release: &Release, state: &ClusterState) -> Option<Step> {
    let Release { target, names, .. } = release;
    state.secret_annotations.backup_schedule.as_ref()?;

    let name = BackupJob::name(&target.release);
    let step = Step::changes(Verb::DELETE, format!("CronJob {name}"), "existing backups are kept")
        .run(kubectl::delete(target, &object_names(target)))
        .run(kubectl::delete(target, &[files::secret(target)]))
        .run(kubectl::remove_annotation(target, &names.secret, SCHEDULE));
    Some(step)
}

fn object_names(target: &Target) -> [ObjectName; 4] {
    KINDS.map(|kind| kind.named(&BackupJob::name(&target.release)))
}

/// What the job runs, and what [`rules`] allow it to do.
fn effects(title: &str, volumes: &Volumes<'_>) -> Vec<String> {
    let settings = &volumes.release.profile.backup;
    let image = settings.image.as_deref().unwrap_or_default();
    let secret = settings.secret.as_deref().unwrap_or_default();

    let mut effects = vec![
        format!("{title} will run the image `{image}` with Secret `{secret}`"),
        downtime(volumes),
        "Its service account can read the password, the Erlang cookie and the Secrets that \
         the profile refers to, run commands in the brokers, create ConfigMaps, and write the \
         release's journal"
            .to_owned(),
    ];
    if volumes.needs_helper_pods() {
        let further = "It can also replace the StatefulSet and its pods, and create and run commands \
             in helper pods, which could mount any Secret in the namespace";
        effects.push(further.to_owned());
    }
    effects
}

fn downtime(volumes: &Volumes<'_>) -> String {
    let Release { profile, names, .. } = volumes.release;
    let restart = if volumes.needs_helper_pods() { POD_RESTART_SECONDS } else { RESTART };
    let per_gibibyte = format_age((1 << 30) / ASSUMED_RATE);

    if profile.backup.cold || names.pods.len() < 3 {
        let restart = format_age(restart * names.pods.len() as u64);
        return format!(
            "Every backup will stop all brokers, making all queues unavailable for about \
             {restart} plus {per_gibibyte} per GiB of data"
        );
    }
    format!(
        "Every backup will stop each broker for about {} plus {per_gibibyte} per GiB of data \
         (one at a time if that's safe, otherwise all together)",
        format_age(restart)
    )
}

fn objects(volumes: &Volumes<'_>) -> [Value; 4] {
    const RBAC: &str = "rbac.authorization.k8s.io/v1";

    let Release { profile, target, .. } = volumes.release;
    let name = BackupJob::name(&target.release);
    let metadata = json!({"name": name, "labels": target.own_labels()});

    // If the job is killed, a retry starts the broker it left stopped.
    let job = json!({
        "backoffLimit": 1,
        "activeDeadlineSeconds": MAX_COPY_SECONDS,
        "template": pod(volumes),
    });

    [
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}),
        json!({"apiVersion": RBAC, "kind": "Role", "metadata": metadata, "rules": rules(volumes)}),
        json!({
            "apiVersion": RBAC,
            "kind": "RoleBinding",
            "metadata": metadata,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": name}],
        }),
        json!({
            "apiVersion": "batch/v1",
            "kind": "CronJob",
            "metadata": metadata,
            "spec": {
                "schedule": profile.backup.schedule,
                "timeZone": "Etc/UTC",
                "concurrencyPolicy": "Forbid",
                // A missed backup must not stop brokers at an unexpected time of day.
                "startingDeadlineSeconds": 3600,
                "successfulJobsHistoryLimit": 1,
                "jobTemplate": {"spec": job},
            },
        }),
    ]
}

fn rules(volumes: &Volumes<'_>) -> Vec<Value> {
    // The role has to outlast a hold, so it includes the pods that this run leaves out.
    let Release { profile, target, .. } = volumes.release;
    let names = &profile.names();
    let rule = |group: &str, resources: &[&str], verbs: &[&str], names: &[&String]| json!({"apiGroups": [group], "resources": resources, "verbs": verbs, "resourceNames": names});
    let pods: Vec<&String> = names.pods.iter().collect();

    let attached = attached_objects(volumes);
    let attached_of = |kind| attached.iter().filter(move |it| it.kind == kind).map(|it| &it.name);
    let config_maps: Vec<&String> = [&names.evidence, &names.start_gate]
        .into_iter()
        .chain(attached_of(Kind::ConfigMap))
        .collect();
    let secrets: Vec<&String> = attached_of(Kind::Secret).chain([&names.retired]).collect();

    let mut rules = vec![
        rule("apps", &["statefulsets"], &["get", "list"], &[]),
        // A StatefulSet in the journal, as during a hold, is checked against these.
        rule("apps", &["controllerrevisions"], &["list"], &[]),
        rule("", &["pods", "services", "persistentvolumeclaims"], &["get", "list"], &[]),
        rule("", &["pods/log"], &["get"], &pods),
        rule("", &["pods/exec"], &["get", "create"], &pods),
        rule("", &["configmaps"], &["get"], &config_maps),
        rule("", &["configmaps"], &["get", "update"], &[&names.journal]),
        rule("", &["secrets"], &["get"], &secrets),
        // Kubernetes can't limit a plain `create` to a name.
        rule("", &["configmaps"], &["create"], &[]),
        rule("coordination.k8s.io", &["leases"], &["create"], &[]),
        rule(
            "coordination.k8s.io",
            &["leases"],
            &["get", "update", "patch", "delete"],
            &[&names.lease],
        ),
    ];
    if target.has_operator {
        rules.push(rule("rabbitmq.com", &["rabbitmqclusters"], &["get"], &[&target.release]));
    }
    if volumes.needs_helper_pods() {
        // mqctl creates these objects with server-side apply, which can be limited to names.
        let all_pods: Vec<&String> = names.pods.iter().chain(&names.volume_readers).collect();
        let changes = ["create", "patch", "delete"];
        rules.extend([
            rule("apps", &["statefulsets"], &changes, &[&names.stateful_set]),
            rule("apps", &["statefulsets"], &["watch"], &[]),
            rule("", &["pods"], &changes, &all_pods),
            rule("", &["pods"], &["watch"], &[]),
            rule("", &["pods/exec"], &["get", "create"], &all_pods),
            rule("", &["configmaps"], &["get", "list"], &[]),
        ]);
    }
    rules
}

/// The objects that the job stores with each backup.
fn attached_objects(volumes: &Volumes<'_>) -> Vec<ObjectName> {
    let Volumes { release, set, .. } = *volumes;
    let profile = ProfileOutline::of(&release.profile.text.fields());

    let mut objects = attachments::referenced(release, &profile, set);
    objects.extend(attachments::own_secrets(release));
    objects.extend(profile.schedule_secret());
    objects.push(files::secret(&release.target));
    objects
}

/// The job discovers the release in the cluster, so it doesn't need a profile or a chart.
fn pod(volumes: &Volumes<'_>) -> Value {
    let Release { profile, target, .. } = volumes.release;
    let settings = &profile.backup;

    let release = format!("{}/{}", target.namespace, target.release);
    let mut command = ["mqctl", "backup", "create", &release, "--yes"].map(str::to_owned).to_vec();
    command.extend(settings.repository.iter().map(|location| format!("--repository={location}")));
    command.extend(settings.keep.map(|keep| format!("--keep={keep}")));
    command.extend(settings.cold.then(|| "--cold".to_owned()));
    if settings.repository.as_ref().is_some_and(Location::can_run_commands) {
        command.push("--allow-commands".to_owned());
    }

    let mut security = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    if !volumes.state.assigns_users {
        security["runAsUser"] = json!(65534);
    }
    let pull_secrets = pod_spec(volumes.set)["imagePullSecrets"].as_array();

    // A classic sidecar would keep the job active until its deadline, blocking the next backups.
    let native_sidecars = json!({
        "sidecar.istio.io/nativeSidecar": "true",
        "config.alpha.linkerd.io/proxy-enable-native-sidecar": "true",
    });

    let expendable = scheduled_run::variable(&profile.expendable_queues);
    let mut labels = target.own_labels();
    labels["mqctl/backup"] = json!(target.release);

    json!({
        "metadata": {"labels": labels, "annotations": native_sidecars},
        "spec": {
            "serviceAccountName": BackupJob::name(&target.release),
            "restartPolicy": "Never",
            // Gives mqctl time to start the stopped broker after SIGTERM.
            "terminationGracePeriodSeconds": 180,
            "enableServiceLinks": false,
            "imagePullSecrets": pull_secrets.cloned().unwrap_or_default(),
            "securityContext": security,
            "containers": [{
                "name": "backup",
                "image": settings.image,
                "command": command,
                "env": [{"name": "HOME", "value": "/tmp"}, expendable],
                "envFrom": [{"secretRef": {"name": settings.secret}}],
                "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"cpu": "2", "memory": "1Gi"}},
                "securityContext": {
                    "allowPrivilegeEscalation": false,
                    "readOnlyRootFilesystem": true,
                    "capabilities": {"drop": ["ALL"]},
                },
                "volumeMounts": [{"name": "scratch", "mountPath": "/tmp"}],
            }],
            "volumes": [{"name": "scratch", "emptyDir": {}}],
        },
    })
}
