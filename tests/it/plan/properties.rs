//! Properties of commands and plans, checked with random releases.

use std::path::{Path, PathBuf};
use std::time::Duration;

use proptest::prelude::*;
use serde_json::json;

use mqctl::engine::Plan;
use mqctl::helm::HelmRelease;
use mqctl::kube::objects;
use mqctl::kube::target::Target;
use mqctl::live::Live;
use mqctl::live::credentials::{CredentialOrigin, ResolvedCredentials};
use mqctl::live::preview::UpgradePreview;
use mqctl::live::state::{BrokerSet, ClusterState, Existence};
use mqctl::operations::deploy::facts::DeployFacts;
use mqctl::operations::deploy::next_revision::NextRevision;
use mqctl::operations::deploy::planner;
use mqctl::operations::deploy::request::{ChangeRequest, DeployCommand, OptIns};
use mqctl::operations::lifecycle::delete;
use mqctl::profile;
use mqctl::profile::{Profile, Release};
use mqctl::system::process::{CommandSpec, Program};
use mqctl::system::secret::{SecretKind, SecretStore};
use mqctl::system::secrets_file;
use mqctl::ui::document::Json;

use crate::harness::objects::{COOKIE, PASSWORD, base64};

/// A random release state.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent coin flip")]
#[derive(Clone, Debug)]
struct Made {
    replicas: u32,
    size: u32,
    release: Option<&'static str>,
    set: Option<(u32, u32)>,
    claims: u32,
    namespace: bool,
    in_cluster: bool,
    /// Where the cookie and password come from.
    origins: [u8; 2],
    protected: bool,
    purge: bool,
}

prop_compose! {
    fn made()(
        replicas in 1_u32..9, size in 1_u32..99, claims in 0_u32..5, set in prop::option::of((0_u32..5, 0_u32..5)),
        release in prop::option::of(prop::sample::select(vec!["deployed", "failed", "pending-install", "pending-upgrade", "uninstalling"])),
        namespace: bool, in_cluster: bool, origins in [0_u8..4, 0_u8..4], protected: bool, purge: bool,
    ) -> Made {
        Made { replicas, size, release, set, claims, namespace, in_cluster, origins, protected, purge }
    }
}

impl Made {
    fn profile(&self) -> Profile {
        let Self { replicas, size, protected, .. } = self;
        let text = format!(
            "format: 1\nnamespace: mq\nreplicas: {replicas}\nstorage: {{size: {size}Gi}}\nprotected: {protected}\n"
        );
        profile::read(&text, Path::new("profiles/prodmq.yaml")).unwrap()
    }

    fn state(&self) -> ClusterState {
        let claim = |n: u32| {
            let metadata = json!({"name": format!("data-prodmq-{n}")});
            let spec = json!({"storageClassName": "standard", "resources": {"requests": {"storage": "8Gi"}}});
            objects::read(
                &json!({"metadata": metadata, "spec": spec, "status": {"phase": "Bound"}}),
            )
            .unwrap()
        };
        ClusterState {
            release: Existence::read(self.release.map(release)),
            stateful_set: self.set.map(|(replicas, ready)| set(replicas, ready, None)),
            claims: (0..self.claims).map(claim).collect(),
            namespace: if self.namespace { Existence::Present(()) } else { Existence::Missing },
            secret: self.in_cluster.then(secrets),
            ..ClusterState::default()
        }
    }

    fn credentials(&self) -> ResolvedCredentials {
        let origin = |n: u8| match n {
            0 => CredentialOrigin::Profile("$PASSWORD".to_owned()),
            1 => CredentialOrigin::File,
            2 => CredentialOrigin::Cluster,
            _ => CredentialOrigin::Generated,
        };
        let origins = SecretKind::BOTH.into_iter().zip(self.origins.map(origin)).collect();
        ResolvedCredentials {
            inherited: None,
            file_title: "q.secrets.yaml".to_owned(),
            secrets: secrets(),
            origins,
            file: PathBuf::from("profiles/prodmq.secrets.yaml"),
            in_cluster: self.in_cluster,
        }
    }

    /// Returns the plan or the error.
    fn install(&self) -> Result<Plan, String> {
        planned(&self.profile(), self.state(), &self.credentials())
    }

    /// Returns all possible plans for this state.
    fn plans(&self) -> Vec<Plan> {
        self.install().into_iter().chain([self.delete()]).collect()
    }

    fn delete(&self) -> Plan {
        let live = Live::new(&Release::new(self.profile(), target()), self.state());
        delete::delete(&live, self.purge).unwrap()
    }
}

const LIMIT: Duration = Duration::from_secs(600);

fn target() -> Target {
    Target {
        has_operator: false,
        given_up: Vec::new(),
        origin: mqctl::kube::target::Origin::Profile,
        kubeconfig: None,
        context: Some("test".into()),
        namespace: "mq".into(),
        release: "prodmq".into(),
        stateful_set: "prodmq".into(),
        label: mqctl::kube::target::INSTANCE.to_owned(),
        broker_selector: String::new(),
        container: mqctl::chart::CONTAINER.to_owned(),
    }
}

fn release(status: &str) -> HelmRelease {
    HelmRelease {
        reason: None,
        name: "q".to_owned(),
        revision: "3".into(),
        status: status.into(),
        chart: "mqctl-rabbitmq-1.1.0".into(),
        updated: String::new(),
    }
}

/// Returns the test secrets, parsed by mqctl.
fn secrets() -> SecretStore {
    use std::io::Write as _;
    let mut file = tempfile::NamedTempFile::new().unwrap();
    write!(file, "erlangCookie: \"{COOKIE}\"\npassword: \"{PASSWORD}\"\n").unwrap();
    secrets_file::read_file(file.path()).unwrap()
}

fn set(replicas: u32, ready: u32, values_digest: Option<String>) -> BrokerSet {
    BrokerSet {
        is_paused: false,
        observed_generation: 1,
        current_revision: None,
        replicas,
        ready,
        created: String::new(),
        settled: true,
        chart: None,
        values_digest,
        revision: None,
        spec: objects::stateful_set::StatefulSetSpec::default(),
        parallel: true,
        generation: 1,
        managed_fields: objects::ManagedFields::default(),
        manifest: serde_json::Value::Null,
    }
}

fn planned(
    profile: &Profile,
    state: ClusterState,
    credentials: &ResolvedCredentials,
) -> Result<Plan, String> {
    let chart = mqctl::helm::ChartSource { reference: "/chart".into(), version: None };
    let release = &Release::new(profile.clone(), target());
    let preview = state.release.is_present().then(UpgradePreview::default);
    let request = &ChangeRequest {
        users: None,
        release,
        state: &Live::new(release, state),
        now: jiff::Timestamp::UNIX_EPOCH,
        credentials,
        chart,
        address_timeout: LIMIT,
        operation: DeployCommand::Install,
        later: &[],
        finishes_step_first: false,
        opt_ins: OptIns::default(),
    };
    let facts = DeployFacts::of(NextRevision { preview, ..NextRevision::default() });
    planner::plan(request, &facts)
        .map(|planned| planned.to_plan())
        .map_err(|error| format!("{error:#}"))
}

/// Returns the cluster after an install of this profile.
fn installed(profile: &Profile) -> ClusterState {
    let values = profile.chart_values();
    let digest = values["annotations"]["mqctl/values"].as_str().map(str::to_owned);
    let replicas = profile.replicas;
    let mut state = ClusterState {
        release: Existence::Present(release("deployed")),
        stateful_set: Some(set(replicas, replicas, digest)),
        services: profile.names().services,
        namespace: Existence::Present(()),
        ..ClusterState::default()
    };
    state.secret_annotations.tag = Some(profile.image.tag.clone());
    state.secret_annotations.booted = Some(profile.image.tag.clone());
    state.secret_annotations.username = Some(profile.credentials.username.clone());
    state.secret_annotations.is_protected = profile.protected;
    state
}

fn shows_a_secret(text: &str) -> bool {
    [COOKIE, PASSWORD].iter().any(|secret| text.contains(*secret) || text.contains(&base64(secret)))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn printed_commands_split_into_the_original_arguments(args: Vec<String>) {
        let call = CommandSpec::new(Program::Kubectl, args.clone());
        let split = shell_words::split(&call.to_string()).unwrap();
        prop_assert_eq!(&split[0], "kubectl");
        prop_assert_eq!(&split[1..], &args[..]);
    }

    #[test]
    fn plans_contain_no_secrets(made in made()) {
        for plan in made.plans() {
            for text in [plan.to_string(), Json::from(plan.document()).to_string(), format!("{plan:?}")] {
                prop_assert!(!shows_a_secret(&text), "{}", text);
            }
        }
        let refusal = made.install().err().unwrap_or_default();
        prop_assert!(!shows_a_secret(&refusal), "{}", refusal);
        let seen = format!("{:?}", (made.credentials(), made.state()));
        prop_assert!(!shows_a_secret(&seen), "{}", seen);
    }

    #[test]
    fn second_plan_changes_nothing(made in made()) {
        let profile = made.profile();
        let credentials = ResolvedCredentials { in_cluster: true, ..Made { origins: [1, 1], ..made }.credentials() };
        let again = planned(&profile, installed(&profile), &credentials).map_err(TestCaseError::fail)?;
        // The brokers weren't queried here, so that's all that is left to do.
        prop_assert!(!again.changes(), "{}", again);
    }

    #[test]
    fn only_a_purge_destroys_data(made in made()) {
        prop_assert!(made.install().map_or(true, |plan| !plan.impact().is_destructive()));
        let plan = made.delete();
        prop_assert!(made.purge || !plan.impact().is_destructive(), "{}", plan);
    }
}
