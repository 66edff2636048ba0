//! A release discovered in the cluster, whose live objects stand in for a profile.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use anyhow::{Result, anyhow};

use super::{Image, Profile, draft};
use crate::chart::version::Version;
use crate::chart::{ChartFamily, ChartRef, EmbeddedChart, RenderedNames, split_title};
use crate::kube::objects::pod::PodSpec;
use crate::kube::target::Target;
use crate::rabbitmq::users::GUEST;
use crate::system::conf;
use crate::system::dns_names::{ReleaseName, is_dns_name, is_label_key, is_label_value};
use crate::text::{Command, mqctl, printable};

/// What the live objects reveal about a release.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub struct Discovered {
    /// The Helm release name, falling back to the RabbitmqCluster or workload name.
    pub release: String,
    pub namespace: String,
    /// `NAME-VERSION`, if the workload is labeled with it.
    pub chart: Option<String>,
    pub has_helm_release: bool,
    /// Whether the workload belongs to a Helm release with another name.
    pub is_in_larger_release: bool,
    /// The release name that the workload's selector was rendered with.
    pub rendered_as: Option<String>,
    pub has_operator: bool,
    /// Whether mqctl manages the credentials, which implies that a profile exists somewhere.
    pub is_managed: bool,
    pub repository: String,
    pub tag: String,
    /// The broker count when the release isn't stopped or being recovered.
    pub replicas: u32,
    /// The first user, if the pods reveal it.
    pub username: Option<String>,
    pub names: RenderedNames,
    /// The newest pod of a Deployment. `None` for a StatefulSet.
    pub pod_of_deployment: Option<String>,
    /// An older Deployment pod that holds the data and keeps running until the newest is ready.
    pub outgoing_pod: Option<String>,
    pub is_scaled_to_zero: bool,
    pub has_claim_template: bool,
    /// A lone broker's volume claim, if it doesn't come from a claim template.
    pub single_claim: Option<String>,
    pub node_name: NodeName,
    /// The configuration files mounted from ConfigMaps and Secrets.
    pub configuration: Vec<ConfText>,
    /// The pod template, which references the credentials and may contain them inline.
    pub pod: PodSpec,
}

/// Where a broker in a Deployment gets its node name. RabbitMQ locates its data by that name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeName {
    /// Every pod gives the broker the same name.
    #[default]
    Fixed,
    /// The pod's hostname, which is the pod name.
    Hostname,
    /// A variable that contains the pod's name or address.
    Variable,
}

/// A rabbitmq.conf fragment. Only the keys are kept, because the values may be secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfText {
    /// The containing object, in kubectl's `KIND/NAME` form. Empty for a chart value.
    pub(crate) object: String,
    /// The key path to the fragment.
    pub(crate) path: Vec<String>,
    pub(crate) keys: BTreeSet<String>,
}

impl ConfText {
    pub(crate) fn new(object: &str, path: &[&str], text: &str) -> Self {
        let is_key =
            |key: &&str| key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        let keys = conf::settings(text).map(|setting| setting.key).filter(is_key);
        Self {
            object: object.to_owned(),
            path: path.iter().map(|&key| key.to_owned()).collect(),
            keys: keys.map(str::to_owned).collect(),
        }
    }

    pub(crate) fn is_encoded(&self) -> bool {
        self.object.starts_with("secret/")
    }
}

impl fmt::Display for ConfText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` in {}", self.path.last().map_or("", String::as_str), self.object)
    }
}

impl Discovered {
    /// Returns a profile that describes exactly what is running. It has no file and no chart for
    /// Helm to render.
    ///
    /// # Errors
    /// Fails if the release name or namespace isn't valid for mqctl's own objects.
    pub(crate) fn into_profile(self) -> Result<Profile> {
        let invalid = |expected| anyhow!("`{}`: {expected}", self.release.escape_debug());
        let has_own_chart =
            self.is_managed && self.chart.as_deref().and_then(EmbeddedChart::from_title).is_some();
        let mut profile = Profile {
            name: self.release.clone(),
            path: PathBuf::new(),
            release: ReleaseName::existing(&self.release).map_err(invalid)?,
            namespace: self.namespace.parse().map_err(invalid)?,
            chart: if has_own_chart { ChartRef::Builtin } else { ChartRef::Unknown },
            image: Image { repository: self.repository.clone(), tag: self.tag.clone() },
            replicas: self.replicas,
            ..draft::default_profile()?
        };

        if self.has_operator {
            profile.embedded = EmbeddedChart::Operator;
        }
        profile.credentials.username = self.username.clone().unwrap_or_else(|| GUEST.to_owned());
        profile.discovered = Some(Box::new(self));
        Ok(profile)
    }

    /// Anyone with access to the namespace can set these, and they end up in commands and scripts.
    pub(crate) fn invalid_field(&self) -> Option<&'static str> {
        let names = &self.names;
        let services = [&names.client_service, &names.headless_service];
        let is_path =
            |path: &String| !path.starts_with('-') && path.chars().all(printable::is_harmless);
        let mut labels = names.pod_labels.as_object().into_iter().flatten();
        let has_valid_labels = is_label_key(&names.release_label)
            && labels.all(|(key, value)| {
                is_label_key(key) && value.as_str().is_some_and(is_label_value)
            });

        let checks = [
            ("workload name", is_dns_name(&names.stateful_set)),
            (
                "pod name",
                self.pod_of_deployment.iter().chain(&self.outgoing_pod).all(|pod| is_dns_name(pod)),
            ),
            ("container name", is_dns_name(&names.container)),
            ("Service name", services.iter().all(|name| is_dns_name(name))),
            ("volume claim template", is_dns_name(&names.claim_template)),
            ("volume claim name", self.single_claim.as_deref().is_none_or(is_dns_name)),
            ("data path", is_path(&names.volume) && is_path(&names.data_dir)),
            ("label", has_valid_labels),
        ];
        checks.into_iter().find(|(_, is_valid)| !is_valid).map(|(field, _)| field)
    }

    pub(crate) fn is_deployment(&self) -> bool {
        self.pod_of_deployment.is_some()
    }

    /// Recognizes a chart that has no Helm record, as with Argo CD. Only Bitnami's paths are
    /// distinctive enough for that.
    pub(crate) fn family(&self) -> Option<ChartFamily> {
        let version = Version::parse(split_title(self.chart.as_deref()?)?.1)?;
        [ChartFamily::Stable, ChartFamily::Bitnami].into_iter().find(|family| {
            let table = family.table();
            table.known.contains(version) && table.paths(version).volume == self.names.volume
        })
    }

    /// The object a user would edit, in kubectl's form, such as `statefulset/rabbitmq`.
    pub(crate) fn object(&self) -> String {
        if self.has_operator {
            format!("rabbitmqcluster/{}", self.release)
        } else if self.is_deployment() {
            format!("deployment/{}", self.names.stateful_set)
        } else {
            format!("statefulset/{}", self.names.stateful_set)
        }
    }

    pub(crate) fn scale(&self, target: &Target, replicas: u32) -> Command {
        target.kubectl(&["scale", &self.object(), &format!("--replicas={replicas}")])
    }

    /// Where a change also has to be made for it to stick.
    pub(crate) fn source(&self) -> &'static str {
        if self.is_managed {
            "its profile"
        } else if self.chart.is_some() || self.has_helm_release {
            "its chart values"
        } else {
            "its manifests"
        }
    }
}

/// The default name for the release that a migration installs next to this one.
pub(crate) fn next_release_name(release: &str) -> String {
    format!("{release}-next")
}

/// The command that moves the messages to a second release. `name` is how commands refer to the
/// first one.
pub(crate) fn side_by_side(name: &str, release: &str) -> Command {
    mqctl!["migrate", name, "--chart", "builtin", "--as", next_release_name(release)]
}

impl Profile {
    pub(crate) fn side_by_side(&self) -> Command {
        side_by_side(&self.name, self.release.as_str())
    }

    /// The discovered release, unless mqctl installed it or took it over.
    pub(crate) fn unmanaged(&self) -> Option<&Discovered> {
        self.discovered.as_deref().filter(|discovered| !discovered.is_managed)
    }

    pub(crate) fn is_deployment(&self) -> bool {
        self.discovered.as_ref().is_some_and(|it| it.is_deployment())
    }
}
