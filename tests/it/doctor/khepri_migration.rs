//! A move from Mnesia to Khepri that a stopping broker cut short.

use super::causes::crashed;
use crate::fixtures::recordings::recorded_scenario;

#[test]
fn leads_to_the_upgrade_even_if_all_brokers_are_running() {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.answers(r#""khepri":true"#, r#""khepri":false,"hasInterruptedMigration":true"#);

    let page = scenario.page();
    assert!(page.contains("× KHEPRI-MIGRATION"), "{page}");
    assert!(page.contains("fix:   mqctl upgrade rmq --enable-feature-flags"), "{page}");
}

#[test]
fn leads_to_the_last_resort_if_the_tables_are_read_only() {
    let log = "\
2027-01-05 03:29:41.090303+00:00 [error] <0.316.0>  ** FATAL ** Failed to merge schema: \
Cannot merge definitions of table rabbit_vhost. Local = {cstruct,rabbit_vhost,set,[],0,read_only,false}
2027-01-05 03:29:51.090303+00:00 [error] <0.209.0> BOOT FAILED
2027-01-05 03:29:51.090303+00:00 [error] <0.209.0> Exception during startup:
2027-01-05 03:29:51.090303+00:00 [error] <0.209.0> error:{badmatch,{error,{killed,{mnesia_app,start,[normal,[]]}}}}
";

    let page = crashed(log).page();
    assert!(page.contains("× KHEPRI-MIGRATION") && page.contains("mqctl rebuild rmq"), "{page}");
}
