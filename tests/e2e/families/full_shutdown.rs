//! A release from `init` and `install` comes back from a full shutdown without any help.

use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::{MESSAGES, drain, with_messages};
use crate::harness::outage::{BOOT, Removed, halt};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

/// A queue that only `mq-1` knows about.
const LATE: &str = "e2e.late";

pub(super) fn tests() -> Vec<Test> {
    let test = |family: Family, helm| {
        let name = format!("unaided after a full shutdown: {}", family.word());
        Setup::family(family, helm, 2).test(&name, move |world| comes_back(world, family)).long()
    };
    vec![
        test(Family::Stable, Helm::Four),
        test(Family::Bitnami, Helm::Three),
        test(Family::CloudPirates, Helm::Four),
        test(Family::Groundhog2k, Helm::Three),
    ]
}

fn comes_back(world: &mut World, family: Family) {
    init(world, family);
    let password = with_messages(world);

    // This chart's Service needs a field that Helm doesn't know about.
    if family == Family::Stable {
        world.delete();
        world.install();
        world.set_field("/values/readinessProbe/periodSeconds", 10.into());
        world.mqctl(&["upgrade", NAME, "--confirm", NAME]).expect(0);
    }

    // The first pod stops first, so it can't boot without the second.
    let installed = world.namespace.object("statefulset", NAME);
    let set = Removed::new(world, NAME);
    halt(world, &["mq-0"]);
    Broker::of(&world.namespace, "mq-1", &password).fill(LATE, Kind::Classic, MESSAGES, None);
    world.namespace.kubectl(&["delete", "pod", "mq-1"]);
    set.restore(world, installed["spec"]["podManagementPolicy"].as_str().expect("a policy"));

    // The stable chart's pods can be ready while their brokers are still waiting.
    world.namespace.until("both brokers are back", BOOT, |namespace| {
        namespace.object("statefulset", NAME)["status"]["readyReplicas"] == 2
            && world.mqctl(&["status", NAME]).code == Some(0)
    });
    drain(world, &password);
    let late = Broker::of(&world.namespace, "mq-0", &password).empty(LATE);
    assert_eq!(late, messages(Kind::Classic, MESSAGES));
}

/// Replaces the suite's profile with a new one, and then fits that to the test cluster.
fn init(world: &mut World, family: Family) {
    let mut fitted = world.profile.as_object().expect("a mapping").clone();
    fitted.retain(|field, _| ["storage", "timeouts", "values"].contains(&field.as_str()));
    let resources = fitted["values"].as_object_mut().and_then(|values| values.remove("resources"));
    fitted.insert("resources".to_owned(), resources.expect("small brokers"));
    std::fs::remove_file(world.work().join("profiles/mq.yaml")).expect("the suite's profile");

    let (repository, tag) = family.image(family.tag());
    let mut command = world.mqctl_command(&["init", NAME, "--replicas", "2", "--yes"]);
    command.args(["--namespace", &world.namespace.0, "--chart", &family.chart(world)]);
    command.args(["--image-repository", &repository, "--image-tag", &tag]);
    World::run(&mut command).expect(0);

    world.add_fields(fitted);
}
