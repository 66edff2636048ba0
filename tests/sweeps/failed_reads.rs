//! Makes each read of a healthy run fail in each way, and expects the verdict "unknown".

use stand_in::Call;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::commands::HEALTH_CHECKS;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

/// Makes commands that match the pattern fail.
type Fault = fn(&World, &str);

const FAULTS: [(&str, Fault); 6] = [
    ("refused", |world, call| {
        let words = "pods \"prodmq-0\" is forbidden: User \"ci\" cannot get resource \"pods\" in API group \"\"";
        world.respond(
            call,
            1,
            "",
            &format!("Error from server (Forbidden): {words} in the namespace \"rabbitmq\""),
        );
    }),
    ("not logged in", |world, call| {
        world.respond(call, 1, "", "error: You must be logged in to the server (Unauthorized)");
    }),
    ("timed out", |world, call| {
        world.respond(call, 1, "", "Unable to connect to the server: net/http: request canceled");
    }),
    ("empty", |world, call| world.respond_verbatim(call, "")),
    ("garbage", |world, call| world.respond_verbatim(call, "<html>502 Bad Gateway</html>")),
    ("cut in the middle", |world, call| world.truncate_output(call)),
];

/// The reads that health depends on. The StatefulSet stands for all of the release's objects.
fn is_about_the_release(call: &Call) -> bool {
    call.fits("* json statefulset/*")
        || (call.is_read() && ["exec", "logs", "list"].contains(&call.verb()))
}

fn assert_unknown(what: &str, run: &Transcript) {
    assert_eq!(run.code, Some(69), "{what}: {run}");
    let json = run.json();
    assert_eq!(json["verdict"], "unknown", "{what}: {run}");
    assert_ne!(json["healthy"], true, "{what}: {run}");
    assert!(
        json["failedReads"][0]["reason"].as_str().is_some_and(|reason| !reason.is_empty()),
        "{what}: {run}"
    );
}

#[test]
fn reports_unknown_after_any_failed_read() {
    for verb in HEALTH_CHECKS {
        let line = [verb, &["-o", "json"]].concat();
        let run = with_doctor_probes(World::installed()).run(&line).assert_exit(0);
        assert_eq!(run.json()["verdict"], "healthy", "{run}");
        let reads: Vec<&Call> =
            run.calls.iter().filter(|call| is_about_the_release(call)).collect();
        assert!(reads.len() > 4, "{run}");
        for read in reads {
            let call = format!("{} {}", read.program, read.args.join(" "));
            let check = |(fault, fail): (&str, Fault)| {
                let world = with_doctor_probes(World::installed());
                fail(&world, &call);
                // `recover` has its own exit codes for the checks before a change, such as 77 for a
                // missing permission.
                if verb.contains(&"--yes") && read.verb() == "get" {
                    assert_ne!(world.run(&line).code, Some(0), "{fault}: {call}");
                } else {
                    assert_unknown(&format!("{fault}: {call}"), &world.run(&line));
                }
            };

            // Most of these spend their time pausing between retries.
            std::thread::scope(|scope| {
                for fault in FAULTS {
                    scope.spawn(move || check(fault));
                }
            });
        }
    }
}
