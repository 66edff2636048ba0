//! Which broker has the newest data, and what can we do? `evidence` reads what each broker knows
//! about the outage, and `strategy` decides from that which recoveries are possible.

pub mod evidence;
pub(crate) mod obstacle;
pub mod strategy;
