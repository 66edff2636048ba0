//! The built-in chart, the families of external charts, and custom charts.

mod builtin;
pub mod custom;
mod custom_layout;
mod export;
pub mod external;
mod families;
mod gitops;
pub mod operator;
mod pitfalls;
mod references;
mod rendered_names;
mod secret_lookup;
