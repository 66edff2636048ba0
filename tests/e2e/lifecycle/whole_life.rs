//! A complete release cycle: init, inspect, plan, install, expose, two upgrades, delete, install,
//! purge. A person answers each question at a terminal. Counts messages after each step.

use std::path::PathBuf;

use serde_json::Value;

use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::version;
use crate::harness::environment::{Helm, KHEPRI, image};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::terminal::at_terminal;
use crate::harness::world::{NAME, World};

const MESSAGES: usize = 1000;

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("whole life at a terminal", |world| Life { world }.whole())
            .long(),
    ]
}

struct Life<'a> {
    world: &'a mut World,
}

impl Life<'_> {
    fn whole(mut self) {
        self.init();
        self.world.mqctl(&["inspect", NAME]).expect(0);
        self.world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(2);
        self.changes(&["install", NAME]);
        self.nothing_is_left_to_do("install");
        let before = self.world.credentials().agree();
        let broker = Broker::of(&self.world.namespace, "mq-0", before.password());
        for kind in Kind::BOTH {
            broker.publish(kind, MESSAGES);
        }
        self.exposed();
        self.upgrades();
        self.changes(&["delete", NAME]);
        self.nothing_is_left_to_do("delete");
        self.changes(&["install", NAME]);
        self.all_messages_are_counted();
        assert_eq!(self.world.credentials().agree(), before, "no credential changed on the way");
        let broker = Broker::of(&self.world.namespace, "mq-0", before.password());
        for kind in Kind::BOTH {
            assert_eq!(
                broker.drain(kind),
                messages(kind, MESSAGES),
                "{kind:?}: each once, in order"
            );
        }
        self.purge();
    }

    /// Deletes the profile of the suite, so that `init` creates the one that is installed.
    fn init(&mut self) {
        let profile = self.profile();
        std::fs::remove_file(&profile).expect("the world's profile");
        let namespace = self.world.namespace.0.clone();
        self.answers_init(&namespace, &["--image-repository", &image()]);

        let written = mqctl::profile::load(&profile).expect("what init wrote");
        assert_eq!(
            (written.namespace.as_str(), written.image.tag.as_str()),
            (namespace.as_str(), KHEPRI)
        );
    }

    fn answers_init(&self, namespace: &str, image: &[&str]) {
        at_terminal(
            self.world,
            &[&["init", NAME], image].concat(),
            &[
                ("Kube context for this profile", "\r"),
                ("Namespace [rabbitmq]", &format!("{namespace}\r")),
                ("Number of brokers (preferably odd) [3]", "1\r"),
                ("StorageClass of the volumes", "\r"),
                ("Size of each volume [8Gi]", "1Gi\r"),
                ("Image tag [4.3.6-management]", "\r"),
                ("Name of the first RabbitMQ user [user]", "\r"),
                ("Continue?", "y\r"),
            ],
        );
    }

    fn profile(&self) -> PathBuf {
        self.world.work().join("profiles/mq.yaml")
    }

    /// Runs a command that changes the cluster, and confirms it.
    #[track_caller]
    fn changes(&self, args: &[&str]) {
        at_terminal(self.world, args, &[("Continue?", "y\r")]);
    }

    fn purge(&self) {
        let name = format!("{NAME}\r");
        at_terminal(
            self.world,
            &["delete", NAME, "--purge"],
            &[("Type the name of the release to continue", &name)],
        );

        let left = self.world.namespace.names("pods,statefulsets,services,persistentvolumeclaims");
        assert_eq!(left, [""; 0], "after delete --purge");
        let again = self.world.mqctl(&["delete", NAME, "--purge"]).expect(0);
        assert!(again.stdout.contains("nothing to delete"), "{}", again.summary());
    }

    /// Checks that a second run of the command changes nothing and asks nothing.
    #[track_caller]
    fn nothing_is_left_to_do(&self, verb: &str) {
        let (pods, releases) = (self.world.namespace.pods(), self.world.releases());
        let again = self.world.mqctl(&[verb, NAME]).expect(0);
        let words = if verb == "delete" { "nothing to delete" } else { "nothing to change" };
        assert!(again.stdout.contains(words), "{}", again.summary());
        if verb != "delete" {
            self.world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
        }
        assert_eq!(
            (self.world.namespace.pods(), self.world.releases()),
            (pods, releases),
            "pods and revision"
        );
    }

    #[track_caller]
    fn all_messages_are_counted(&self) {
        assert_eq!(self.world.ready_messages(), 2 * MESSAGES);
    }

    fn exposed(&self) {
        let expose = ["expose", NAME, "--type", "NodePort"];
        self.changes(&expose);
        let again = self.world.mqctl(&expose).expect(0);
        assert!(again.stdout.contains("nothing to change"), "{}", again.summary());
        self.all_messages_are_counted();
    }

    fn upgrades(&mut self) {
        self.a_resource_limit();
        a_backup_is_kept(self.world);

        // As if somebody had built the image of the same version once more, under another tag.
        let version = version(KHEPRI);
        self.upgraded("/image/tag", version.into(), &[&format!("{version}-management -> ")]);
    }

    /// Makes one change. Checks the plan and the messages, and that a second run changes nothing.
    #[track_caller]
    fn upgraded(&mut self, pointer: &str, value: Value, planned: &[&str]) {
        self.world.set_field(pointer, value);
        let plan = self.world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(2);
        for words in planned {
            assert!(
                plan.stdout.contains(words),
                "`{words}` is not in the plan: {}",
                plan.summary()
            );
        }
        self.changes(&["upgrade", NAME]);
        self.all_messages_are_counted();
        self.nothing_is_left_to_do("upgrade");
    }

    fn a_resource_limit(&mut self) {
        let before = self.world.namespace.pods();
        let planned = ["+ values.resources.limits.memory", "600Mi", "1 restart"];
        self.upgraded("/values/resources/limits/memory", "600Mi".into(), &planned);
        for (old, new) in before.iter().zip(self.world.namespace.pods()) {
            assert!(old.0 == new.0 && old.1 != new.1, "{} was not made anew", old.0);
        }
    }
}

fn a_backup_is_kept(world: &World) {
    let folder = world.root().join("home/.local/state/mqctl/mq");
    let entries = std::fs::read_dir(folder).expect("backups");
    let files: Vec<PathBuf> = entries.map(|entry| entry.expect("an entry").path()).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    let text = std::fs::read_to_string(&files[0]).expect("a backup");
    let saved: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(saved["queues"].as_array().map(Vec::len), Some(Kind::BOTH.len()), "{saved:#}");
}
