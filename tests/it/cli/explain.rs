//! `mqctl explain`, and a message for each code.

use clap::Parser as _;
use insta::assert_snapshot;
use mqctl::app::Cli;
use mqctl::error::code::ErrorCode;

use crate::errors::cluster_failures;
use crate::errors::invalid_input;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};
use crate::migrate;
use crate::upgrade;
use crate::upgrade::helm_records;

const INSTALL: [&str; 5] = ["install", "prodmq", "--yes", "--timeout", "1s"];

#[test]
fn lists_all_codes() {
    let run = World::new().run(&["explain"]).assert_exit(0);
    assert!(run.calls.is_empty() && run.stderr.is_empty(), "{run}");
    assert_snapshot!(run.stdout, @"
    CRED-MISMATCH        profile, Secret and broker have different Erlang cookies or passwords
    CRED-UNKNOWN         the password or Erlang cookie for existing volumes was not found
    VERSION-STEP         the existing volumes do not allow this change of the RabbitMQ version
    IMMUTABLE            the change affects an immutable field of the StatefulSet
    NOT-WHOLE            a broker is missing or has an alarm, so mqctl does not restart others
    UNFINISHED           an operation was interrupted and is half done
    JOURNAL              mqctl cannot use the journal of the release
    STORAGE-CLASS        the cluster has no StorageClass of this name
    MISSING-OBJECT       a pod refers to a Secret, ConfigMap or other object that does not exist
    VOLUMES              the existing volumes differ from the profile in size or class
    RELEASE-TAKEN        a Helm release of this name exists, but uses another chart
    FEWER-NODES          the profile and the StatefulSet have different numbers of brokers
    USERNAME             the first user in the profile differs from the installed one
    LOCKED               another mqctl process is changing this release
    HELM-PENDING         another helm process works on this release, or was interrupted
    RECORD-API           the Helm release record uses a removed Kubernetes API
    HELM-PASSWORDS       the chart does not find the existing password or Erlang cookie
    OWNERSHIP            an object exists already, but does not belong to this release
    OPERATOR             the RabbitMQ Cluster Operator is missing, paused, or does not apply a change
    NOT-READY            the brokers were not ready in time
    IMG                  the image cannot be pulled
    UNSCHEDULABLE        the scheduler finds no node for a pod
    ADMISSION            a quota or a policy of the cluster rejects an object
    NAMESPACE            the namespace is being deleted
    RIGHTS               you lack a permission in the cluster
    UNREACHABLE          the API server of the cluster does not answer
    CONTEXT              the kube context differs from the profile, or does not exist
    CONSENT              a change needs confirmation, and mqctl runs non-interactively
    BOOT-MNESIA          brokers wait for each other, or for a broker that does not start
    KHEPRI-LEADER        too few members run to elect a leader
    COOKIE               a broker has a different Erlang cookie, or cannot read it
    CRED-PVC             the brokers reject the password of the profile
    SPLIT                one Service leads to several clusters
    PARTITION            the network separates the brokers of one cluster
    NODE-LOST            the node of a broker does not answer, or is gone
    NODE-WARNING         the node of a broker is in trouble
    FROZEN               a broker that has booted does not answer
    APP-STOPPED          RabbitMQ was stopped, and only its Erlang VM runs
    MAINTENANCE          a broker is in maintenance mode
    LISTENER             a broker runs, but a port for clients is closed
    LOOPBACK             a broker listens only on localhost
    VHOST-CLOSED         a virtual host admits no client
    NO-ENDPOINTS         the Service leads clients to no broker
    METADATA-STORE       the metadata store is incomplete, although the brokers run
    STREAM-COORDINATOR   the stream coordinator lacks its leader or a member
    VOLUME-REPLACED      a volume is younger than its cluster
    OTHER-DATA           a volume has the data of another node name
    BLANK-VOLUME         a member of the cluster has a blank volume, and must be forgotten first
    EMPTY-BROKER         a broker with a blank volume accepts clients, but is not in the cluster
    METADATA-LOST        a failed upgrade to 4.3 removed the metadata from running brokers
    INCONSISTENT         a broker was reset or replaced, but another one still lists it as a member
    FORCEBOOT-ON         a forced boot is enabled
    PRE-STOP             a pod stays Terminating while its preStop hook waits
    PROBE-KILL           a probe kills the broker before it has booted
    UPGRADE-LOCK         the lock file of an interrupted schema upgrade prevents each start
    DAMAGED-DATA         a broker cannot read a file on its volume
    DATA-LOST            data is missing after a change, or after the start of a broker
    DEPRECATED           the RabbitMQ version denies a feature that is in use
    CLIENT-REFUSED       a running broker closes connections or channels of clients
    NO-CONNECTION        a client cannot connect to a broker
    DISCONNECTED         a client has lost its connection or its channel
    NO-CONSUMER          a queue has many messages and no consumer
    BACKLOG              a queue grows although it has consumers
    UNACKED              a consumer holds messages and does not acknowledge them
    REDELIVERY           a poison message loops between a queue and its consumer
    DEAD-LETTERS         a dead-letter queue fills up
    AT-MOST-ONCE         a queue can drop delayed or dead-lettered messages when a broker stops
    DROPPED              a queue drops or refuses messages at a limit
    UNROUTABLE           an exchange drops messages that reach no queue
    LEAK                 an application does not close its connections or channels
    CHURN                an application opens a connection or a channel for each message
    LOGIN-REFUSED        an application cannot log in
    LINK-DOWN            a shovel or a federation link does not run
    BACKUP               the last backup is old, or has failed
    BROKER-WARNING       a running broker has logged a known problem
    PVC-PENDING          a claim gets no volume
    DNS                  a broker cannot resolve the name of another broker
    QQ-LEADERLESS        quorum queues or streams have no leader
    QQ-MEMBERS           quorum queues or streams have too few running members
    STOPPED-Q            classic queues or virtual hosts do not run
    MEM                  too little memory: an alarm is active, or a broker was killed
    CLI-HUNG             commands hang in the container of a broker and use its memory
    DISK-ALARM           free disk space is low: publishers are blocked, or a broker cannot boot
    EPHEMERAL            the data is lost when a pod is deleted
    NODE-NAME            a broker gets another node name in each new pod
    WEAK-PASSWORD        a broker with a well-known password is open to the outside
    TWO-NODES            the number of brokers is even
    RETENTION            Kubernetes deletes the volumes automatically
    GRACE                a broker has too little time to stop
    PDB-DRAIN            draining nodes stops several brokers at once, or never finishes
    TERMINATING          a deletion does not finish, or will delete a volume
    CONF-NOT-ROLLED      pods run without the latest change
    DIST-OPEN            internal ports of the brokers are open to clients outside
    CERTIFICATE          the TLS certificate is missing, expires, has the wrong names or no chain
    GENERATED            the chart generates new certificates or passwords at each rendering
    NOT-INSTALLED        the StatefulSet does not exist
    SCALED-TO-ZERO       the cluster was stopped on purpose
    RECOVERY             a recovery was interrupted
    MIGRATION            the old release of a migration still has messages or clients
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
    STORAGE-CLASS  the cluster has no StorageClass of this name

    What it means
      `storage.class` of the profile is a StorageClass that does not exist. Kubernetes would not create
      the volumes, and the pods would stay Pending.

    How mqctl knows
      It asks the API server for the StorageClass, if the release has no volumes yet. A class
      without a StorageClass is accepted if an Available PersistentVolume has it for each broker, or if
      you may not list the PersistentVolumes.

    Why it matters
      Nothing is lost. But the class of a StatefulSet or claim is immutable. A claim with a wrong class
      must be deleted and created again. This is harmless only while no volume is bound to it.

    What to do
      See which classes exist, and which one is the default:
        kubectl get storageclasses
      Put one of them into the profile, or remove `class` to use the default:
        storage: {class: standard, size: 8Gi}
      Then:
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
        "evidence": "It compares `context` of the profile with --context and MQCTL_CONTEXT before the first call.\nkubectl and helm report whether the context exists.",
        "meaning": "A profile with a `context` is for that cluster only, and a flag or variable names another context.\nOr the kubeconfig has no context of this name.",
        "remedy": "See which contexts exist, and which variables are set:\n  kubectl config get-contexts\n  env | grep MQCTL_\nRemove the flag and the variable, or correct the name in the profile:\n  context: prod-eu1\nThen check the plan:\n  mqctl plan prodmq",
        "risk": "The check prevents changes to the wrong cluster, for example after another terminal has switched\nthe context. mqctl reads the context once, prints it first, and uses it for all calls.",
        "source": "Kubernetes documentation: Configure Access to Multiple Clusters"
      },
      "title": "the kube context differs from the profile, or does not exist"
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
    assert!(run.stderr.contains("hint: mqctl explain CRED-MISMATCH "), "{run}");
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
                upgrade::changed(
                    &upgrade::DEPLOYED.replace(
                        "{name: data}, spec: {",
                        "{name: data}, spec: {volumeMode: Block, ",
                    ),
                )
                .run(&INSTALL),
            );
        }
        ErrorCode::NotWhole => return Some(with_a_missing_member(&upgrade::more_memory())),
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
        ErrorCode::Migration => return Some(migrate::with_a_client().run(&migrate::MOVE)),
        ErrorCode::Certificate => changed("tls: {secret: missing}"),
        ErrorCode::Username => changed("credentials: {username: other}"),
        ErrorCode::Context => changed("context: prod-eu1"),
        ErrorCode::StorageClass => {
            fresh.profile("prodmq", &format!("{PROFILE}storage: {{class: rook-ceph-block}}\n"));
            return Some(fresh.run(&INSTALL));
        }
        ErrorCode::MissingObject => {
            let next = upgrade::DEPLOYED
                .replace("terminationGracePeriodSeconds: 600", "priorityClassName: missing");
            return Some(upgrade::changed(&next).run(&INSTALL));
        }
        ErrorCode::Volumes => {
            return Some(invalid_input::after_a_delete("16Gi", "standard").run(&INSTALL));
        }
        ErrorCode::Namespace => {
            return Some(cluster_failures::with_an_ending_namespace(&installed).run(&INSTALL));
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
            return Some(crate::charts::operator::without_operator().run(&INSTALL));
        }
        ErrorCode::RecordApi => return Some(helm_records::broken("deployed").run(&INSTALL)),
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
        | ErrorCode::KhepriLeader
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
        | ErrorCode::LinkDown
        | ErrorCode::Backup
        | ErrorCode::Partition
        | ErrorCode::NodeLost
        | ErrorCode::NodeWarning
        | ErrorCode::AppStopped
        | ErrorCode::DataLost
        | ErrorCode::Frozen
        | ErrorCode::Maintenance
        | ErrorCode::Listener
        | ErrorCode::Loopback
        | ErrorCode::NodeName
        | ErrorCode::WeakPassword
        | ErrorCode::VhostClosed
        | ErrorCode::NoEndpoints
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
        | ErrorCode::Generated
        | ErrorCode::NotInstalled => return None,
        ErrorCode::Unreachable => {
            installed.respond(
                "kubectl * get *",
                1,
                "",
                "Unable to connect to the server: i/o timeout",
            );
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
