//! What someone who controls a namespace, a backup or a pull request must not gain.

mod journal;
