//! Finds a few pods among all of a cluster's, without holding more than a page of the others.

use super::listed_pod::ListedPod;
use crate::kube::api::ApiError;
use crate::kube::api::Listing;
use crate::kube::target::Target;
use crate::kube::tools::Tools;

/// Only the first page has been read. That's the whole list in most clusters, so a caller can begin
/// a scan while it's still finding out which pods it wants.
pub(crate) struct PodScan {
    listing: Option<Listing<ListedPod>>,
    gap: Option<ApiError>,
}

pub(crate) struct FoundPods {
    /// `None` if not even the release's namespace could be searched.
    pub(crate) pods: Option<Vec<ListedPod>>,
    /// Why the search didn't cover the whole cluster, if it didn't.
    pub(crate) gap: Option<ApiError>,
}

impl PodScan {
    pub(crate) fn begin(tools: &Tools, target: &Target) -> Self {
        let (listing, gap) = tools.begin_list_everywhere(target, "pods");
        Self { listing, gap }
    }

    pub(crate) fn spans_namespaces(&self) -> bool {
        self.gap.is_none()
    }

    pub(crate) fn find(self, tools: &Tools, is_wanted: impl Fn(&ListedPod) -> bool) -> FoundPods {
        match self.listing.map(|listing| tools.finish_list(listing, is_wanted)).transpose() {
            Ok(pods) => FoundPods { pods, gap: self.gap },
            Err(reason) => FoundPods { pods: None, gap: Some(reason) },
        }
    }
}
