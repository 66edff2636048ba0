//! The built-in chart and the external chart families.

mod builtin;
mod dead_values;
mod export;
mod external;
mod families;
mod gitops;
mod inspect;
mod operator;
mod ordered_start;
mod own_labels;
mod pitfalls;
mod references;
mod rendered_names;
mod secret_lookup;
