//! What commands do to brokers. Each operation is implemented once and contains its own guards, so
//! a command can't forget them. The kubectl calls that scale or delete brokers are private to this
//! module, and every operation needs a [`Live`](crate::live::Live) release, so it never
//! takes the number of brokers from a profile.
//!
//! | hazard | guard |
//! |---|---|
//! | Kubernetes would delete volumes | `guards::require_retained_volumes` |
//! | a new pod would start without the data | `guards::require_persistent_data`, or the step becomes destructive |
//! | a new pod refers to a missing object | `guards::ReferenceGuard` |
//! | the API server would deny a new pod | the engine's dry run, based on the pods that each call stops |
//! | no node would take a new pod | the engine's `scheduling`, for the same pods, and again before each stop |
//! | a queue would lose its majority | `majorities`, before the plan is shown and before each stop |
//! | a new pod would let a given-up broker back in | `hold`, and the engine's gate for a deploy |
//! | a restarted broker serves worse than before | `rollout`, before the next one stops |
//! | applications don't come back | the engine's roll call, between two stops and at the end |
//! | Argo CD, Flux or the operator would undo the steps | the engine suspends them or has the user do it, based on each call's [`Effect`](crate::kube::op::Effect) |
//! | Helm skips an object that it should uninstall | `uninstall`, before the next step |
//! | the release is protected | the engine asks for its name at a terminal before any destructive step |

pub(crate) mod guards;
mod hold;
mod kubectl;
pub(crate) mod login;
pub(crate) mod majorities;
pub(crate) mod missing_pods;
pub(crate) mod offline;
pub(crate) mod old_mounts;
pub(crate) mod ordered_start;
pub(crate) mod removal;
pub(crate) mod rollout;
pub(crate) mod shutdown;
pub(crate) mod start;
pub(crate) mod statefulset;
pub(crate) mod stuck_pods;
mod uninstall;
pub(crate) mod volumes;
