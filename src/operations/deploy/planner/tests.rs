use std::path::{Path, PathBuf};
use std::time::Duration;

use super::*;
use crate::helm::ChartSource;
use crate::kube::objects::Manifest;
use crate::live::Live;
use crate::live::credentials::ResolvedCredentials;
use crate::live::state::{ClusterState, Existence};
use crate::operations::credentials::bindings::changes::Removal;
use crate::operations::deploy::request::OptIns;
use crate::profile;
use crate::rabbitmq::users::Binding;
use crate::system::secret::SecretStore;

/// Plans a change to an empty namespace.
fn plan_with(operation: DeployCommand, facts: &DeployFacts<'_>) -> Result<DeployPlan> {
    let profile = profile::read("format: 1\nnamespace: mq\n", Path::new("prodmq.yaml")).unwrap();
    let target = profile.target(None, None, None);
    let release = &Release::new(profile, target);
    let state = ClusterState {
        release: Existence::Missing,
        namespace: Existence::Present(()),
        ..ClusterState::default()
    };
    let credentials = &ResolvedCredentials {
        secrets: SecretStore::default(),
        origins: Vec::new(),
        file: PathBuf::from("prodmq.secrets.yaml"),
        file_title: "prodmq.secrets.yaml".to_owned(),
        inherited: None,
        in_cluster: false,
    };

    let request = ChangeRequest {
        release,
        later: &[],
        finishes_step_first: false,
        state: &Live::new(release, state),
        users: None,
        now: jiff::Timestamp::UNIX_EPOCH,
        credentials,
        chart: ChartSource { reference: "/chart".into(), version: None },
        address_timeout: Duration::ZERO,
        operation,
        opt_ins: OptIns::default(),
    };
    plan(&request, facts)
}

fn planned(facts: &DeployFacts<'_>) -> DeployPlan {
    plan_with(DeployCommand::Install, facts).unwrap()
}

#[test]
fn only_install_creates_a_release() {
    let facts = DeployFacts::default();
    assert!(planned(&facts).phases.helm.is_some_and(|step| step.deploys()));

    let refusal = plan_with(DeployCommand::Upgrade, &facts).err().unwrap();
    assert!(refusal.to_string().contains("release `prodmq` not found"), "{refusal}");
}

#[test]
fn only_a_destructive_plan_saves_the_definitions() {
    let mut facts = DeployFacts::default();
    assert!(planned(&facts).phases.backup.is_none());

    facts.bindings.removals.push((Binding::parse("shop/orders").unwrap(), Removal::Delete));
    assert!(planned(&facts).phases.backup.is_some());
}

#[test]
fn breakage_needs_the_release_name() {
    let mut facts = DeployFacts::default();
    facts.fallout.breakage.push("Will cut off orders".to_owned());

    let helm = planned(&facts).phases.helm.unwrap();
    assert_eq!(helm.needs_release_name, Some("this can break applications"));
}

#[test]
fn an_unreadable_chart_is_only_a_warning_for_a_new_release() {
    let mut facts = DeployFacts::default();
    facts.preview.next.unreadable = Manifest::parse("a: b: c").err();
    facts.fallout.unreadable = facts.preview.next.unreadable.clone();

    let DeployPlan { outline, phases } = planned(&facts);
    let is_about_dry_run = |it: &Text| it.to_string().starts_with("the API server didn't check");
    assert!(outline.warnings.iter().any(is_about_dry_run));

    let helm = phases.helm.unwrap();
    assert!(helm.warnings.iter().any(|it| it.to_string().contains("isn't valid YAML")));
    assert_eq!(helm.needs_release_name, None);
}
