//! The fault table. Each file contains the rows for one kind of fault, and the functions that
//! inject them.

mod brokers;
mod damaged_files;
mod kubernetes;
mod queues;
mod replace;
mod serving;
mod shutdowns;
mod volumes;

pub(super) use self::replace::lost_node;
use super::ledger::Loss;
use super::release::Release;
use crate::harness::environment::{BITNAMI_IMAGE, Helm, KHEPRI, MNESIA, OLD};
use crate::harness::family::Family;
use crate::harness::setup::Setup;
use crate::harness::world::World;

// Rows with the same setup share a release.
const ON_3_10: Setup = Setup::builtin(Helm::Three, OLD, 3);
const ON_MNESIA: Setup = Setup::builtin(Helm::Four, MNESIA, 3);
const ON_KHEPRI: Setup = Setup::builtin(Helm::Four, KHEPRI, 3);
const ONE_BROKER: Setup = Setup::builtin(Helm::Three, KHEPRI, 1);
const OPERATOR: Setup = Setup::operator(Helm::Four, MNESIA, 3);
const BITNAMI: Setup = Setup::family(Family::Bitnami, Helm::Four, 3).with_tag(BITNAMI_IMAGE);
const TWO_ON_STABLE: Setup = Setup::family(Family::Stable, Helm::Three, 2);
const CLOUDPIRATES: Setup = Setup::family(Family::CloudPirates, Helm::Four, 3);
const GROUNDHOG2K: Setup = Setup::family(Family::Groundhog2k, Helm::Three, 3);

/// The setups that the soak test runs in parallel.
pub(super) const SOAKED: [(&str, Setup); 3] =
    [("3.10", ON_3_10), ("4.0", ON_MNESIA), ("4.3", ON_KHEPRI)];

/// One row of the drill.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a column in the fault table")]
pub(super) struct Fault {
    pub(super) name: &'static str,
    pub(super) setup: Setup,
    pub(super) cause: fn(&mut Release),
    /// The code of `doctor`'s first finding. If that depends on a race, the alternatives separated
    /// by `|`.
    pub(super) finding: &'static str,
    /// Strings that the findings must contain.
    pub(super) evidence: &'static [&'static str],
    /// The part of the fix that happens outside mqctl, such as repairing the network. It runs
    /// before the printed commands.
    pub(super) repair: Option<fn(&mut Release)>,
    /// An alternative to the printed fix.
    pub(super) remedy: Option<fn(&mut Release)>,
    /// Strings that the fix's commands must print.
    pub(super) says: &'static [&'static str],
    /// The ordinals of the brokers whose volumes are gone. mqctl must announce the loss of their
    /// classic queues.
    pub(super) lost_volumes: &'static [u32],
    /// The queues that must be emptied.
    pub(super) emptied: &'static [&'static str],
    /// Whether messages published after the fault began may be lost even though no volume is.
    pub(super) loses_newest: bool,
    /// Whether the only way out is a rebuild, which loses all messages.
    pub(super) needs_rebuild: bool,
    /// Whether the next row can use the release.
    pub(super) leaves_whole: bool,
    /// Whether the fault also affects other tests' pods.
    pub(super) needs_whole_cluster: bool,
    /// Whether `tests/run` runs the row without `--all`.
    pub(super) is_core: bool,
}

impl Fault {
    fn new(
        name: &'static str,
        setup: Setup,
        cause: fn(&mut Release),
        finding: &'static str,
    ) -> Self {
        Self {
            name,
            setup,
            cause,
            finding,
            evidence: &[],
            repair: None,
            remedy: None,
            says: &[],
            lost_volumes: &[],
            emptied: &[],
            loses_newest: false,
            needs_rebuild: false,
            leaves_whole: true,
            needs_whole_cluster: false,
            is_core: false,
        }
    }

    /// Replicated queues keep every confirmed message while a majority of the volumes exists.
    pub(super) fn may_lose(&self, world: &World) -> Loss {
        let classic_queues_of =
            self.lost_volumes.iter().map(|ordinal| world.pod(*ordinal).to_owned()).collect();
        let newest = self.loses_newest || 2 * self.lost_volumes.len() > world.brokers().len();
        let emptied = self.emptied.iter().map(|queue| (*queue).to_owned()).collect();
        let all_messages = self.needs_rebuild;
        Loss { classic_queues_of, emptied, newest, all_messages, later_messages: false }
    }
}

/// Returns all rows, interleaved by kind so that neighbors rarely need the same release.
pub(super) fn all() -> Vec<Fault> {
    let kinds = [
        shutdowns::rows(),
        volumes::rows(),
        brokers::rows(),
        queues::rows(),
        kubernetes::rows(),
        serving::rows(),
        replace::rows(),
        damaged_files::rows(),
    ];
    let longest = kinds.iter().map(Vec::len).max().unwrap_or_default();
    (0..longest)
        .flat_map(|index| kinds.iter().filter_map(move |rows| rows.get(index).copied()))
        .collect()
}
