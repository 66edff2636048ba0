//! Sorts a broker's states into ordinary progress and problems.

use crate::live::state::{BrokerPod, PodState};
use crate::ui::broker_log::{BrokerUpdate, Milestone};

pub(super) fn update_for(pod: &BrokerPod) -> BrokerUpdate<'_> {
    use Milestone::{Absent, Created, Ready, Starting, Stopping, WaitingForPeers};

    let (milestone, problem) = match &pod.state {
        PodState::Missing => (Absent, None),
        PodState::Rejected(_) => (Absent, Some("rejected")),
        PodState::NodeLost => (Absent, Some("node lost")),
        // It's normal for a new pod to be unschedulable until it has a volume.
        PodState::Unschedulable(_) => (Created, pod.obstacle().map(|_| "unschedulable")),
        PodState::ImagePullFailed(_) => (Created, Some("no image")),
        PodState::Unstartable(_) => (Created, Some("unstartable")),
        PodState::Creating(_) | PodState::HeldBack => (Created, None),
        PodState::Booting(phase) if phase.waits_for_tables() => (WaitingForPeers, None),
        PodState::Booting(_) => (Starting, None),
        PodState::Crashed(_) => (Starting, Some("crashed")),
        PodState::Ready => (Ready, None),
        PodState::Terminating => (Stopping, None),
    };

    BrokerUpdate {
        name: &pod.name,
        uid: &pod.uid,
        state: pod.state.to_string(),
        tenths: pod.state.tenths(),
        milestone,
        problems: problem.into_iter().map(str::to_owned).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rabbitmq::BootPhase;
    use crate::ui::broker_log::BrokerLog;

    fn lines(log: &mut BrokerLog, uid: &str, states: &[PodState]) -> Vec<String> {
        let pod = |state| BrokerPod { uid: uid.to_owned(), state, ..BrokerPod::missing("mq-0") };
        states.iter().filter_map(|state| log.record(&update_for(&pod(state.clone())))).collect()
    }

    #[test]
    fn each_restart_takes_four_lines() {
        let log = &mut BrokerLog::default();
        let boot = [
            PodState::Unschedulable("unbound PersistentVolumeClaims".into()),
            PodState::HeldBack,
            PodState::Creating("Pulled".into()),
            PodState::Booting(BootPhase::Discovery),
            PodState::Booting(BootPhase::MetadataStore),
            PodState::Ready,
            PodState::Booting(BootPhase::StartupComplete),
            PodState::Ready,
        ];

        for (old, new) in [("a", "b"), ("b", "c")] {
            assert_eq!(
                lines(log, old, &[PodState::Ready, PodState::Terminating]),
                ["mq-0 stopping"]
            );
            assert_eq!(lines(log, new, &boot), ["mq-0 created", "mq-0 starting", "mq-0 ready"]);
        }
    }

    #[test]
    fn a_crash_loop_shows_once() {
        let states = [
            PodState::Booting(BootPhase::Starting),
            PodState::Crashed("0 restarts".into()),
            PodState::Booting(BootPhase::Starting),
            PodState::Crashed("1 restart".into()),
        ];
        let printed = lines(&mut BrokerLog::default(), "a", &states);
        assert_eq!(printed, ["mq-0 starting", "mq-0 crashed: 0 restarts"]);
    }
}
