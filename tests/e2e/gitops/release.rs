//! Bitnami's chart, deployed by a controller and used by clients with a ledger.

use serde_json::{Value, json};

use crate::drill::ledger::{Ledger, Loss};
use crate::families::plain_helm::{self, COOKIE, PASSWORD};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::gitops::{Controller, Tool};
use crate::harness::outage::{BOOT, assert_no_trace, halt, ready};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World, merge};

/// Returns a test whose user has no profile.
pub(super) fn test(
    name: &str,
    tool: Tool,
    brokers: u32,
    body: impl FnOnce(&World, Tool) + Send + 'static,
) -> Test {
    let setup = Setup::family(Family::Bitnami, Helm::Four, brokers);
    tool.needed_by(setup.test(&format!("{name}, {}", tool.word()), move |world| {
        std::fs::remove_file(world.work().join("profiles/mq.yaml")).expect("the profile");
        world.link_mqctl();
        body(world, tool);
    }))
}

/// Returns values with fixed credentials, because Argo CD would generate new ones on every render.
pub(super) fn values(world: &World) -> Value {
    let mut values = plain_helm::values(world, Family::Bitnami);
    let auth = json!({"password": PASSWORD, "erlangCookie": COOKIE});

    // Bitnami's image boots twice on a blank volume. If the first boot passed for ready, the next
    // broker could find no peer and form a cluster of its own.
    let probe = json!({"periodSeconds": 10, "successThreshold": 2, "failureThreshold": 1});
    merge(&mut values, json!({"auth": auth, "readinessProbe": probe}));
    values
}

pub(super) fn application(world: &World, argo: &Controller) -> Value {
    argo.application_for(world, &Family::Bitnami.chart(world), &values(world))
}

pub(super) struct Release<'a> {
    pub(super) world: &'a World,
    pub(super) ledger: Ledger,
    claims: Vec<Value>,
}

impl<'a> Release<'a> {
    /// Gives the controller these objects, and waits for the brokers.
    pub(super) fn deploy(world: &'a World, controller: &Controller, objects: &[Value]) -> Self {
        controller.namespace.apply(objects);
        until_rolled_out(world);
        plain_helm::until_setup_is_over(world);
        Self { world, ledger: Ledger::open(world), claims: world.namespace.claim_ids() }
    }

    /// Other tests have releases too, so each command specifies the namespace.
    pub(super) fn mqctl(&self, line: &str) -> RunResult {
        let args = line.split(' ').chain(["-n", &self.world.namespace.0]);
        self.world.mqctl(&args.collect::<Vec<_>>())
    }

    pub(super) fn stateful_set(&self) -> Value {
        self.world.namespace.object("statefulset", NAME)
    }

    /// Stops `mq-0` first, so that it waits for pods that won't exist until it's ready.
    /// Unlike the drill, this leaves the StatefulSet alone, or Argo CD would prune the claims.
    pub(super) fn deadlock(&self) {
        let namespace = &self.world.namespace;
        namespace.shell("mq-0", "rabbitmqctl stop_app");
        namespace.until("mq-0 isn't ready", BOOT, |it| !ready(&it.object("pod", "mq-0")));

        // If no single broker stopped last, starting them all together isn't safe.
        let brokers = self.world.brokers();
        if brokers.len() > 2 {
            halt(self.world, &brokers[1..]);
        } else {
            namespace.kubectl(&["delete", "pod", "mq-1", "--grace-period", "2"]);
        }

        namespace.kubectl(&["delete", "pod", "mq-0", "--grace-period", "2"]);
        namespace
            .until("mq-0 waits", BOOT, |it| it.log("mq-0").contains("Waiting for Mnesia tables"));
    }

    #[track_caller]
    pub(super) fn assert_claims_kept(&self, after: &RunResult) {
        let claims = self.world.namespace.claim_ids();
        assert_eq!(claims, self.claims, "a claim was deleted: {}", after.summary());
    }

    /// Checks that every broker serves clients from its original volume, with all its messages.
    #[track_caller]
    pub(super) fn assert_intact(&self) {
        until_rolled_out(self.world);
        assert_eq!(self.world.namespace.claim_ids(), self.claims, "a claim was deleted");
        assert_eq!(self.ledger.audit(&Loss::default()), [""; 0]);
        assert_no_trace(self.world);
    }
}

#[track_caller]
fn until_rolled_out(world: &World) {
    world.namespace.until("all brokers are up to date and ready", 2 * BOOT, |namespace| {
        let set = namespace.object("statefulset", NAME);
        let status = &set["status"];
        status["observedGeneration"] == set["metadata"]["generation"]
            && status["updatedReplicas"] == world.profile["replicas"]
            && status["readyReplicas"] == world.profile["replicas"]
    });
}
