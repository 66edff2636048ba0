//! What will go wrong? `lint` predicts problems from manifests, `drift` compares a release with its
//! profile, and `compatibility` predicts what an upgrade will break. The others each check for one
//! specific trap.

pub mod compatibility;
pub(crate) mod data_in_pods;
pub(crate) mod dead_values;
pub(crate) mod direct_way;
pub mod drift;
pub(crate) mod edited_chart;
pub(crate) mod first_user;
pub(crate) mod frozen_image;
pub mod lint;
pub(crate) mod ports;
