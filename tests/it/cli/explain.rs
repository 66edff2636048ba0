//! `mqctl explain`, and a message for each code.

use clap::Parser as _;
use insta::assert_snapshot;
use mqctl::app::Cli;
use mqctl::error::code::ErrorCode;

use crate::fixtures::charts::{with_removed_api, without_operator};
use crate::fixtures::cluster::with_terminating_namespace;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::migration_waiting_for_publishers;
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, after_a_delete, mark_for_argo_cd_2, wanting_more_memory, with_next_manifest,
};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const INSTALL: [&str; 5] = ["install", "prodmq", "--yes", "--timeout", "1s"];

#[test]
fn lists_all_codes() {
    let run = World::new().run(&["explain"]).assert_exit(0);
    assert!(run.calls.is_empty() && run.stderr.is_empty(), "{run}");
    assert_snapshot!(run.stdout, @"
    CRED-MISMATCH        the profile, Secret and brokers have different credentials
    CRED-UNKNOWN         the credentials for existing volumes can't be found
    VERSION-STEP         this version change isn't safe for the existing volumes
    IMMUTABLE            the change affects an immutable StatefulSet field
    NOT-WHOLE            a restart isn't safe while a broker is down or has an alarm
    UNFINISHED           an operation was interrupted before it finished
    JOURNAL              mqctl can't use the release's journal
    STORAGE-CLASS        the StorageClass doesn't exist
    MISSING-OBJECT       a pod refers to a missing Secret, ConfigMap or other object
    VOLUMES              the volumes' size or class doesn't match the profile
    RELEASE-TAKEN        a Helm release with this name uses a different chart
    FEWER-NODES          the profile and StatefulSet disagree on the broker count
    USERNAME             the profile's username doesn't match the installed one
    LOCKED               another mqctl process is changing this release
    HELM-FAILED          the latest Helm revision failed
    HELM-PENDING         another Helm operation is in progress or was interrupted
    RECORD-API           the Helm release record uses a removed Kubernetes API
    HELM-PASSWORDS       the chart can't find the existing password or Erlang cookie
    OWNERSHIP            an object already exists but doesn't belong to this release
    OPERATOR             the RabbitMQ Cluster Operator is missing, paused or stuck
    NOT-READY            the brokers didn't become ready in time
    IMG                  the image can't be pulled, or gets no more updates
    UNSCHEDULABLE        a pod can't be scheduled on any node
    ADMISSION            a cluster quota or policy rejected an object
    NAMESPACE            the namespace is being deleted
    RIGHTS               you're missing a Kubernetes permission
    UNREACHABLE          the Kubernetes API server isn't responding
    CONTEXT              the kube context is missing or doesn't match the profile
    CONSENT              a change needs confirmation, but mqctl can't prompt for it
    BOOT-MNESIA          brokers are waiting for each other or for a missing peer
    STALE-START          brokers that start together could load stale metadata
    KHEPRI-LEADER        too few members are running to elect a leader
    KHEPRI-MIGRATION     the move from Mnesia to Khepri was interrupted
    COOKIE               a broker has the wrong Erlang cookie or can't read it
    CRED-PVC             the brokers reject the profile's password
    SPLIT                one Service routes to several separate clusters
    PARTITION            a network partition is separating the brokers
    NODE-LOST            a broker's node is unresponsive or gone
    GIVEN-UP             the cluster is running without brokers that you gave up on
    NODE-WARNING         a broker's node reported a problem
    FROZEN               a broker booted but is no longer responding
    APP-STOPPED          RabbitMQ was stopped, but its Erlang VM is still running
    MAINTENANCE          a broker is in maintenance mode
    LISTENER             a broker is running, but a client port is closed
    LOOPBACK             a broker is only listening on localhost
    VHOST-CLOSED         a virtual host is refusing all connections
    EXCHANGE-TYPE        an exchange needs a plugin that isn't running
    NO-ENDPOINTS         the Service doesn't route to any broker
    PORT-MISMATCH        a Service port or probe doesn't match the broker's listeners
    MISSING-USER         the configured user doesn't exist or has no permissions
    MISSING-PLUGIN       a plugin is configured, but isn't running
    METADATA-STORE       brokers are running, but the metadata store is incomplete
    STREAM-COORDINATOR   the stream coordinator has no leader or is missing a member
    VOLUME-REPLACED      a broker's volume was replaced with a blank one
    OTHER-DATA           a volume contains a database that its broker doesn't use
    BLANK-VOLUME         a member with a blank volume must be removed to rejoin
    EMPTY-BROKER         an empty broker is serving clients but isn't in the cluster
    METADATA-LOST        a failed 4.3 upgrade left running brokers without metadata
    INCONSISTENT         a reset or replaced broker is still listed as a member
    FORCEBOOT-ON         force boot is enabled
    PRE-STOP             a pod is stuck in Terminating while its preStop hook waits
    PROBE-KILL           a probe is killing the broker before it finishes booting
    UPGRADE-LOCK         a leftover schema upgrade lock file is blocking startup
    DAMAGED-DATA         a broker can't read a file on its volume
    DATA-LOST            data went missing after a change or a broker restart
    DEPRECATED           this RabbitMQ version denies a feature that is in use
    CLIENT-REFUSED       a broker is closing client connections or channels
    NO-CONNECTION        a client can't connect to a broker
    DISCONNECTED         a client lost its connection or channel
    NO-CONSUMER          messages are piling up in a queue with no consumers
    BACKLOG              a queue is growing even though it has consumers
    UNACKED              a consumer is holding messages without acknowledging them
    REDELIVERY           a poison message keeps being redelivered
    DEAD-LETTERS         a dead-letter queue is filling up
    AT-MOST-ONCE         a broker restart can lose delayed or dead-lettered messages
    DROPPED              a queue hit a limit and is dropping or rejecting messages
    UNROUTABLE           an exchange is dropping unroutable messages
    LEAK                 an application is leaking connections or channels
    CHURN                an application opens a connection or channel per message
    LOGIN-REFUSED        an application can't log in
    OLD-PASSWORD         an application has a password that was rotated
    LINK-DOWN            a shovel or federation link is down
    BACKUP               the last backup failed or is out of date
    BROKER-WARNING       a running broker logged a known problem
    PVC-PENDING          a volume claim is stuck waiting for a volume
    DNS                  a broker can't resolve a hostname that it needs
    QQ-LEADERLESS        quorum queues or streams have no leader
    QQ-MEMBERS           quorum queues or streams have too few running members
    QQ-ORPHANED          the volumes contain quorum queue data that has no queue
    STOPPED-Q            classic queues or virtual hosts are down
    MEM                  a memory alarm is active, or a broker ran out of memory
    CLI-HUNG             hung commands are using up a broker container's memory
    DISK-ALARM           a disk alarm is blocking publishers, or a volume is full
    EPHEMERAL            data is lost whenever a pod is deleted
    NODE-NAME            a broker's node name changes with every new pod
    MISREAD              some text doesn't have the effect that its author meant
    WEAK-PASSWORD        a user has a password that anyone would try
    TWO-NODES            the cluster has an even number of brokers
    RETENTION            Kubernetes is set to delete the volumes automatically
    GRACE                a broker doesn't get enough time to shut down
    PDB-DRAIN            a node drain can hang or stop several brokers at once
    TERMINATING          a deletion is stuck, or is about to remove a volume
    CONF-NOT-ROLLED      pods haven't picked up the latest change
    DIST-OPEN            the brokers' internal ports are exposed outside the cluster
    OPEN-PLAINTEXT       an unencrypted port is open to every network
    CERTIFICATE          the TLS certificate is missing, expiring or invalid
    GENERATED            the chart regenerates certificates or passwords every time
    GITOPS               Argo CD or Flux would undo the steps
    NOT-INSTALLED        the StatefulSet doesn't exist
    SCALED-TO-ZERO       the cluster was stopped on purpose
    RECOVERY             a recovery was interrupted
    MIGRATION            the release being migrated still has messages or clients
    ");
}

#[test]
fn explains_one_code() {
    let world = World::new();
    ["bin/helm", "bin/kubectl", "home/kubeconfig"].iter().for_each(|file| world.remove(file));
    let run = world.run(&["explain", "storage-class"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r#"
    $ mqctl explain storage-class   [exit 0]
    STORAGE-CLASS  the StorageClass doesn't exist

    What it means
      The profile's `storage.class` refers to a StorageClass that doesn't exist. Kubernetes wouldn't
      create the volumes, and the pods would stay Pending. In a volume move, the class may also exist
      but have no volume that a broker's node can reach. mqctl then leaves that broker running.

    How mqctl knows
      It looks up the StorageClass if the release has no volumes yet. A missing StorageClass is allowed
      if there's an Available PersistentVolume of that class for each broker, or if you don't have
      permission to list PersistentVolumes.

    Why it matters
      Nothing is lost, but you can't change the class of a StatefulSet or claim later. A claim with the
      wrong class has to be deleted and recreated, which is only safe while no volume is bound to it.

    What to do
      See which classes exist and which is the default:
        kubectl get storageclasses
      Set one of them in the profile, or remove `class` to use the default:
        storage: {class: standard, size: 8Gi}
      Then run:
        mqctl install prodmq

    Source
      Kubernetes documentation: Storage Classes; Persistent Volumes, "Class"
    "#);
}

#[test]
fn prints_pages_as_json() {
    let world = World::new();
    assert_snapshot!(world.run(&["explain", "CONTEXT", "-o", "json"]).assert_exit(0).stdout, @r#"
    {
      "apiVersion": "mqctl/v1",
      "code": "CONTEXT",
      "kind": "Explanation",
      "sections": {
        "evidence": "It compares the profile's `context` with --context and MQCTL_CONTEXT before contacting the\ncluster. kubectl and helm report whether the context exists. The release's journal records the\nname of its profile.",
        "meaning": "A profile that sets `context` is pinned to that cluster, but a flag or environment variable\nselects a different one. You also get this error if the context isn't in your kubeconfig, or if\nthe release belongs to a profile with another name.",
        "remedy": "List your contexts and environment variables:\n  kubectl config get-contexts\n  env | grep MQCTL_\nDrop the flag and unset the variable, or correct the name in the profile:\n  context: prod-eu1\nThen check the plan:\n  mqctl plan prodmq\nIf you renamed the profile, apply it once and confirm with the release name:\n  mqctl upgrade prodmq --confirm prodmq",
        "risk": "This keeps you from changing the wrong cluster, for example after switching contexts in another\nterminal. mqctl reads the context once, prints it up front, and uses it for every call.",
        "source": "Kubernetes documentation: Configure Access to Multiple Clusters"
      },
      "title": "the kube context is missing or doesn't match the profile"
    }
    "#);
    let list = world.run(&["explain", "-o", "json"]).assert_exit(0).json();
    assert_eq!((&list["apiVersion"], &list["kind"]), (&"mqctl/v1".into(), &"Codes".into()));
    assert_eq!(list["codes"].as_array().unwrap().len(), ErrorCode::all().len());
    assert_eq!(list["codes"][0]["code"], "CRED-MISMATCH");
}

#[test]
fn suggests_a_similar_code() {
    let run = World::new().run(&["explain", "CRED-MISMACH"]).assert_exit(64);
    run.assert_unchanged();
    assert_eq!(run.hint(), "mqctl explain CRED-MISMATCH");
}

#[test]
fn searches_the_pages_for_words() {
    let world = World::new();
    let run = world.run(&["explain", "Memory"]).assert_exit(0);
    assert!(run.stdout.starts_with("MEM ") && !run.stdout.contains("CONSENT"), "{run}");
    assert!(
        world.run(&["explain", "tls"]).assert_exit(0).stdout.ends_with("see: mqctl help profile\n")
    );
    assert_eq!(run.stdout.matches("see: mqctl help profile").count(), 1, "{run}");
    assert!(
        world
            .run(&["explain", "snapshot"])
            .assert_exit(0)
            .stdout
            .ends_with("see: mqctl backup create NAME\n")
    );
    let found = world.run(&["explain", "alarm", "disk", "-o", "json"]).assert_exit(0).json();
    assert_eq!(found["codes"][0]["code"], "DISK-ALARM");
}

#[test]
fn all_commands_on_the_pages_parse() {
    for code in ErrorCode::all() {
        let commands = code.page().lines().filter_map(|line| line.strip_prefix("    "));
        for command in commands.filter(|line| line.starts_with("mqctl ")) {
            let parsed = Cli::try_parse_from(shell_words::split(command).unwrap());
            assert!(parsed.is_ok(), "{code}: {command}: {}", parsed.unwrap_err());
        }
    }
}

#[test]
fn each_code_appears_in_a_message() {
    for &code in ErrorCode::all() {
        let Some(run) = provoked(code) else { continue };
        assert_ne!(run.code, Some(0), "{run}");
        let line = format!("see: mqctl explain {code}");
        assert_eq!(run.stderr.lines().filter(|l| *l == line).count(), 1, "{code}: {run}");
        assert!(run.stderr.lines().filter(|l| l.starts_with("hint: ")).count() <= 2, "{run}");
    }
}

/// Runs a command that fails with this code. Returns nothing for codes that only `doctor` or
/// `explain` reports.
fn provoked(code: ErrorCode) -> Option<Transcript> {
    let fresh = World::with_secrets();
    let installed = World::installed();
    let changed = |change: &str| installed.profile("prodmq", &format!("{PROFILE}{change}\n"));
    match code {
        ErrorCode::CredMismatch => installed.secrets_file("ANOTHERCOOKIE", objects::PASSWORD),
        ErrorCode::CredUnknown => return Some(without_secrets(&installed)),
        ErrorCode::VersionStep => changed("image: {tag: 4.0.5-management}"),
        ErrorCode::Immutable => {
            return Some(
                with_next_manifest(
                    &DEPLOYED_MANIFEST.replace(
                        "{name: data}, spec: {",
                        "{name: data}, spec: {volumeMode: Block, ",
                    ),
                )
                .run(&INSTALL),
            );
        }
        ErrorCode::NotWhole => return Some(with_a_missing_member(&wanting_more_memory())),
        ErrorCode::Unfinished => {
            let secret = objects::secret(objects::COOKIE, objects::PASSWORD).to_string();
            let unfinished =
                secret.replace("\"password\"", "\"next-password\":\"bmV3\",\"password\"");
            installed.write("cluster/secret.prodmq-mqctl-credentials", &unfinished);
        }
        ErrorCode::FewerNodes => {
            changed("replicas: 1");
            installed.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::unscheduled()));
        }
        ErrorCode::Recovery => installed.record_recovery("newest-first"),
        ErrorCode::Journal => installed.record("operation", &"unheard-of".into()),
        ErrorCode::ScaledToZero => drop(installed.run(&["stop", "prodmq", "--yes"]).assert_exit(0)),
        ErrorCode::Migration => return Some(migration_waiting_for_publishers().run(&MIGRATE)),
        ErrorCode::Certificate => changed("tls: {secret: missing}"),
        ErrorCode::Username => changed("credentials: {username: other}"),
        ErrorCode::Context => changed("context: prod-eu1"),
        ErrorCode::StorageClass => {
            fresh.profile("prodmq", &format!("{PROFILE}storage: {{class: rook-ceph-block}}\n"));
            return Some(fresh.run(&INSTALL));
        }
        ErrorCode::MissingObject => {
            let next = DEPLOYED_MANIFEST
                .replace("terminationGracePeriodSeconds: 600", "priorityClassName: missing");
            return Some(with_next_manifest(&next).run(&INSTALL));
        }
        ErrorCode::Volumes => {
            return Some(after_a_delete("16Gi", "standard").run(&INSTALL));
        }
        ErrorCode::Namespace => {
            return Some(with_terminating_namespace(&installed).run(&INSTALL));
        }
        ErrorCode::Admission => {
            fresh.respond(
                "helm upgrade *",
                1,
                "",
                "Error: pods \"prodmq-0\" is forbidden: exceeded quota: small",
            );
            return Some(fresh.run(&INSTALL));
        }
        ErrorCode::ReleaseTaken => {
            let mut release = objects::release("deployed", "7");
            release["chart"] = "rabbitmq-16.0.16".into();
            installed.object("release", &release);
        }
        ErrorCode::Locked => {
            installed.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
            installed.object("release", &objects::release("pending-upgrade", "2"));
            return Some(installed.run(&["plan", "prodmq"]));
        }
        ErrorCode::HelmPending => {
            let words = "Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress";
            fresh.respond("helm upgrade *", 1, "", words);
            return Some(fresh.run(&INSTALL));
        }
        ErrorCode::HelmPasswords => {
            installed.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));
            installed.respond(
                "helm upgrade * --dry-run*",
                1,
                "",
                "PASSWORDS ERROR: You must provide your current passwords",
            );
        }
        ErrorCode::Ownership => {
            fresh.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
            fresh.object("service.prodmq", &objects::named("Service", "prodmq"));
            return Some(fresh.run(&INSTALL));
        }
        ErrorCode::Operator => {
            return Some(without_operator().run(&INSTALL));
        }
        ErrorCode::RecordApi => return Some(with_removed_api("deployed").run(&INSTALL)),
        ErrorCode::NotReady => return Some(with_last_pod(&fresh, &objects::running(false))),
        ErrorCode::Img => return Some(with_last_pod(&fresh, &objects::without_image())),
        ErrorCode::Unschedulable => return Some(with_last_pod(&fresh, &objects::unscheduled())),
        ErrorCode::Rights => {
            installed.respond(
                "kubectl * get *",
                1,
                "",
                "Error from server (Forbidden): secrets is forbidden",
            );
        }
        ErrorCode::BootMnesia
        | ErrorCode::StaleStart
        | ErrorCode::KhepriLeader
        | ErrorCode::KhepriMigration
        | ErrorCode::BlankVolume
        | ErrorCode::Cookie
        | ErrorCode::CredPvc
        | ErrorCode::Split
        | ErrorCode::NoConsumer
        | ErrorCode::Backlog
        | ErrorCode::Unacked
        | ErrorCode::Redelivery
        | ErrorCode::DeadLetters
        | ErrorCode::AtMostOnce
        | ErrorCode::Dropped
        | ErrorCode::Unroutable
        | ErrorCode::Leak
        | ErrorCode::Churn
        | ErrorCode::LoginRefused
        | ErrorCode::OldPassword
        | ErrorCode::OpenPlaintext
        | ErrorCode::LinkDown
        | ErrorCode::Backup
        | ErrorCode::Partition
        | ErrorCode::NodeLost
        | ErrorCode::GivenUp
        | ErrorCode::NodeWarning
        | ErrorCode::AppStopped
        | ErrorCode::DataLost
        | ErrorCode::Frozen
        | ErrorCode::Maintenance
        | ErrorCode::Listener
        | ErrorCode::Loopback
        | ErrorCode::NodeName
        | ErrorCode::Misread
        | ErrorCode::WeakPassword
        | ErrorCode::VhostClosed
        | ErrorCode::NoEndpoints
        | ErrorCode::PortMismatch
        | ErrorCode::MissingUser
        | ErrorCode::MissingPlugin
        | ErrorCode::MetadataStore
        | ErrorCode::StreamCoordinator
        | ErrorCode::VolumeReplaced
        | ErrorCode::OtherData
        | ErrorCode::EmptyBroker
        | ErrorCode::MetadataLost
        | ErrorCode::Inconsistent
        | ErrorCode::ForcebootOn
        | ErrorCode::PreStop
        | ErrorCode::ProbeKill
        | ErrorCode::UpgradeLock
        | ErrorCode::DamagedData
        | ErrorCode::ClientRefused
        | ErrorCode::NoConnection
        | ErrorCode::Disconnected
        | ErrorCode::BrokerWarning
        | ErrorCode::Deprecated
        | ErrorCode::PvcPending
        | ErrorCode::Dns
        | ErrorCode::QqLeaderless
        | ErrorCode::QqMembers
        | ErrorCode::QqOrphaned
        | ErrorCode::StoppedQ
        | ErrorCode::Mem
        | ErrorCode::CliHung
        | ErrorCode::DiskAlarm
        | ErrorCode::Ephemeral
        | ErrorCode::TwoNodes
        | ErrorCode::Retention
        | ErrorCode::Grace
        | ErrorCode::PdbDrain
        | ErrorCode::Terminating
        | ErrorCode::ConfNotRolled
        | ErrorCode::DistOpen
        | ErrorCode::HelmFailed
        | ErrorCode::Generated
        | ErrorCode::NotInstalled
        | ErrorCode::ExchangeType => return None,
        ErrorCode::Unreachable => {
            installed.respond(
                "kubectl * get *",
                1,
                "",
                "Unable to connect to the server: i/o timeout",
            );
        }
        ErrorCode::GitOps => {
            mark_for_argo_cd_2(&installed, "statefulset.prodmq");
            return Some(installed.run(&["stop", "prodmq", "--yes"]));
        }
        ErrorCode::Consent => return Some(fresh.run(&["install", "prodmq"])),
    }
    Some(installed.run(&["install", "prodmq", "--yes", "--context", "test"]))
}

fn with_a_missing_member(world: &World) -> Transcript {
    let mut answer = objects::broker_status("prodmq-1");
    answer["up"] = serde_json::json!(["rabbit@prodmq-1"]);
    world.object("answer.prodmq-1", &answer);
    world.run(&INSTALL)
}

fn without_secrets(world: &World) -> Transcript {
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    world.remove("work/profiles/prodmq.secrets.yaml");
    world.run(&INSTALL)
}

/// Installs a release whose last pod stays in this state.
fn with_last_pod(world: &World, status: &serde_json::Value) -> Transcript {
    world.chart("statefulset.prodmq", &objects::stateful_set(2, "DIGEST"));
    world.chart("pod.prodmq-2", &objects::pod("prodmq-2", status));
    world.write("cluster/log.prodmq-2", "");
    world.run(&INSTALL)
}

#[test]
fn json_report_of_a_failure_contains_the_code() {
    let world = World::with_secrets();
    world.chart("statefulset.prodmq", &objects::stateful_set(2, "DIGEST"));
    world.chart("pod.prodmq-2", &objects::pod("prodmq-2", &objects::without_image()));
    let report = world.run(&[&INSTALL[..], &["-o", "json"]].concat()).assert_exit(75).json();
    assert_eq!(report["failed"]["code"], "IMG");
    world.respond("helm upgrade *", 1, "", "Error: something else");
    for made in ["release", "service.prodmq", "service.prodmq-headless", "statefulset.prodmq"] {
        world.remove(&format!("cluster/{made}"));
    }
    assert!(world.run(&[&INSTALL[..], &["-o", "json"]].concat()).assert_exit(1).json()["failed"]["code"].is_null());
}
