//! The built-in chart's start gate, which keeps empty brokers from accepting clients.

use crate::chart::ChartRef;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::live::recovery;
use crate::profile::Release;
use crate::system::process::StdinPart;

pub(super) fn exists(release: &Release) -> bool {
    release.profile.chart == ChartRef::Builtin
}

pub(super) fn close(release: &Release, pods: &[String]) -> Op {
    let Release { target, names, .. } = release;
    let gate = recovery::start_gate_config_map(&names.start_gate, target, pods);
    let manifest = vec![StdinPart::Text(gate.to_string())];
    kubectl::apply(target, &[Kind::ConfigMap.named(&names.start_gate)], manifest)
}

pub(super) fn open(release: &Release) -> Op {
    kubectl::delete(&release.target, &[Kind::ConfigMap.named(&release.names.start_gate)])
}
