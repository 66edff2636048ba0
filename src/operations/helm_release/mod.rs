//! Gets a Helm release back into a state that Helm can work on.

pub(crate) mod pending;
