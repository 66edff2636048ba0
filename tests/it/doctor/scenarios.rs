//! What `doctor` finds in states recorded from real clusters.

use crate::fixtures::recordings::{SCENARIOS_DIR, recorded_scenario};

#[test]
fn diagnoses_each_recorded_problem() {
    let mut settings = insta::Settings::clone_current();
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| {
        for entry in std::fs::read_dir(SCENARIOS_DIR).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            insta::assert_snapshot!(format!("doctor-{name}"), recorded_scenario(&name).page());
        }
    });
}
