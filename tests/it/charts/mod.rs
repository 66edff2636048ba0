//! The built-in chart and the families of external charts.

mod builtin;
mod export;
pub mod external;
mod families;
mod gitops;
pub mod operator;
mod pitfalls;
mod references;
mod rendered_names;
mod secret_lookup;
