//! Where the pods run, as whom, and with which resources.

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};

use super::workload::{Object, Workload};
use super::{Drafter, NEEDS_OLD_IMAGE, UNSUPPORTED};
use crate::chart::{self, builtin_contents};
use crate::kube::objects;

/// The user and group in the official image.
const OFFICIAL_ID: u64 = 999;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Budget {
    min_available: Value,
    max_unavailable: Value,
}

impl Drafter<'_> {
    pub(super) fn pod(&mut self) -> Result<()> {
        let Workload { metadata, pod_metadata, .. } = self.workload;
        self.carry_metadata("StatefulSet annotation", "values.annotations", &metadata.annotations);
        self.carry_metadata("pod label", "values.podLabels", &pod_metadata.labels);
        self.carry_metadata("pod annotation", "values.podAnnotations", &pod_metadata.annotations);

        self.pod_spec();
        self.report_broker_overrides();
        self.resources();
        self.security_context();
        self.service_account()?;
        self.disruption_budget()
    }

    fn pod_spec(&mut self) {
        // Bitnami's default, which is also what the built-in chart does.
        let prefers_separate_nodes = json!({"podAntiAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{
                "weight": 1,
                "podAffinityTerm": {
                    "labelSelector": {"matchLabels": self.source.old.profile.pod_labels()},
                    "topologyKey": "kubernetes.io/hostname",
                },
            }],
        }});

        for (key, value) in &self.workload.pod.other {
            let is_unneeded = match key.as_str() {
                "affinity" => *value == prefers_separate_nodes,
                "automountServiceAccountToken" | "enableServiceLinks" => true,
                "dnsPolicy" => value == "ClusterFirst",
                "hostIPC" | "hostNetwork" | "hostPID" => value == false,
                "schedulerName" => value == "default-scheduler",
                "terminationGracePeriodSeconds" => {
                    value.as_u64() <= builtin_contents().defaults[key].as_u64()
                }
                _ => false,
            };

            match key.as_str() {
                _ if is_unneeded || chart::is_empty(value) => {}
                "affinity"
                | "nodeSelector"
                | "priorityClassName"
                | "terminationGracePeriodSeconds"
                | "tolerations"
                | "topologySpreadConstraints" => self.carry(&format!("values.{key}"), value),
                _ => self.leave_behind(&format!("the pods' `{key}`"), UNSUPPORTED),
            }
        }
    }

    fn report_broker_overrides(&mut self) {
        if self.workload.broker_spec.ports.iter().any(|port| port.contains_key("hostPort")) {
            self.leave_behind("the brokers' `hostPort`", UNSUPPORTED);
        }

        // Only the values tell the user's commands from the chart's.
        let values = &self.source.old.profile.values;
        for key in ["command", "args", "lifecycleHooks"] {
            if !values.get(key).is_none_or(chart::is_empty) {
                self.leave_behind(&format!("`{key}`"), NEEDS_OLD_IMAGE);
            }
        }

        let broker = &self.workload.broker;
        let hook = broker.lifecycle.post_start.as_ref();
        if broker.variable("RABBITMQ_CLUSTER_REBALANCE") == Some("true")
            || hook.is_some_and(|hook| hook.command().contains("rebalance"))
        {
            self.note("brokers no longer rebalance the queues whenever they start");
        }
    }

    /// Helm would fill any gaps with the built-in chart's defaults, unless they're set to null.
    fn resources(&mut self) {
        let old = &self.workload.broker.resources;
        let mut resources = Value::Object(self.workload.broker_spec.resources.clone());
        chart::set(&mut resources, &["limits", "memory"], old.limit("memory").into());
        chart::set(&mut resources, &["requests", "cpu"], old.request("cpu").into());
        if let Some(memory) = old.request("memory") {
            // The chart doesn't accept a bare number.
            chart::set(&mut resources, &["requests", "memory"], memory.into());
        }

        if let Some(resources) = self.vet("`resources`", "resources", &resources) {
            self.set("resources", resources);
        }
    }

    fn security_context(&mut self) {
        let pod = &self.workload.pod.security_context;
        let container = &self.workload.broker_spec.security_context;

        let mut user = container.run_as_user.or(pod.run_as_user);
        if user.is_none() && !self.source.assigns_users {
            user = Some(self.source.old.names.user.into());
        }

        // Without a group, a user that the image doesn't know is in group 0.
        let group_in_image = (user == Some(OFFICIAL_ID)).then_some(OFFICIAL_ID);
        let group = container.run_as_group.or(pod.run_as_group).or(group_in_image);
        // The new pods read their credentials through the group.
        let fs_group = pod.fs_group.or(group);

        for (key, id) in [("runAsUser", user), ("runAsGroup", group), ("fsGroup", fs_group)] {
            if id != Some(OFFICIAL_ID) {
                self.set(&format!("values.podSecurityContext.{key}"), id);
            } else if self.source.assigns_users {
                self.set("values.userIds", "fixed");
            }
        }
        if user == Some(0) {
            self.set("values.podSecurityContext.runAsNonRoot", false);
        }

        for (section, context) in [("podSecurityContext", pod), ("securityContext", container)] {
            for key in ["appArmorProfile", "seLinuxOptions", "supplementalGroups", "sysctls"] {
                if let Some(value) = context.other.get(key) {
                    self.carry(&format!("values.{section}.{key}"), value);
                }
            }
        }
        if let Some(seccomp) = [container, pod].iter().find_map(|it| it.other.get("seccompProfile"))
        {
            self.carry("values.podSecurityContext.seccompProfile", seccomp);
        }
    }

    fn service_account(&mut self) -> Result<()> {
        let Workload { pod, pod_metadata, containers, .. } = self.workload;

        // Even the default account can have pull secrets or a cloud identity.
        let name = pod.service_account_name.as_deref().unwrap_or("default");
        match self.source.object("ServiceAccount", name) {
            Some(account) if name == self.source.old.names.stateful_set => {
                let account: Object<Value> = objects::read(account)?;
                let path = "values.serviceAccount.annotations";
                self.carry_metadata(
                    "ServiceAccount annotation",
                    path,
                    &account.metadata.annotations,
                );
            }
            _ => self.carry("values.serviceAccount.name", &json!(name)),
        }

        if pod_metadata.annotations.contains_key("vault.hashicorp.com/agent-inject") {
            self.warn(
                "the pods no longer mount a service account token, which Vault's agent needs",
            );
        } else if containers.len() > 1 {
            self.note("sidecars get no service account token, and default to the broker's user ID");
        }
        Ok(())
    }

    fn disruption_budget(&mut self) -> Result<()> {
        let old = self.source.old;
        let Some(budget) = self.source.object("PodDisruptionBudget", &old.names.stateful_set)
        else {
            // The user may have their own, and a pod with two budgets can't be evicted.
            self.set("values.podDisruptionBudget.enabled", false);
            return Ok(());
        };

        let Budget { min_available, max_unavailable } = objects::read::<Object<_>>(budget)?.spec;
        let replicas = u64::from(old.profile.replicas);
        let percent = min_available.as_str().and_then(|it| it.strip_suffix('%')?.parse().ok());
        let share = percent.map(|percent| replicas.saturating_mul(percent).div_ceil(100));

        let allowed = match min_available.as_u64().or(share) {
            Some(needed) => replicas.saturating_sub(needed).into(),
            None => max_unavailable,
        };
        self.carry("values.podDisruptionBudget.maxUnavailable", &allowed);
        Ok(())
    }
}
