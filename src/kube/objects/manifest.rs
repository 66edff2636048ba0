//! The objects of a chart or a release, all of them or none.

use std::fmt;

use serde_json::Value;

use super::Resource;
use crate::error::{ErrorKind, Failure};
use crate::system::yaml;
use crate::text::printable::one_line;

/// It doesn't implement `Debug`, because a deployed revision contains secrets.
#[derive(Clone, Default)]
pub(crate) struct Manifest(Vec<Value>);

/// Why a manifest can't be read, as a clause. It never quotes a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable(String);

impl Manifest {
    /// Reads the objects that Helm would send, with each list replaced by its items.
    ///
    /// # Errors
    /// Any one document is unreadable. A guard can't rely on the others then, because the missing
    /// one could be the object that it's looking for.
    pub(crate) fn parse(text: &str) -> Result<Self, Unreadable> {
        let documents = yaml::stream::parse(text).map_err(Unreadable)?;
        let objects = super::flatten(&documents);
        objects.iter().try_for_each(require_object)?;
        Ok(Self(objects))
    }

    pub(crate) fn objects(&self) -> &[Value] {
        &self.0
    }

    pub(crate) fn into_objects(self) -> Vec<Value> {
        self.0
    }

    /// # Errors
    /// A field of one of these objects has the wrong type.
    pub(crate) fn all<T: Resource>(&self) -> Result<Vec<T>, Unreadable> {
        all_among(&self.0)
    }
}

/// Like [`Manifest::all`], for any objects.
pub(crate) fn all_among<T: Resource>(objects: &[Value]) -> Result<Vec<T>, Unreadable> {
    objects.iter().filter(|object| is::<T>(object)).map(typed).collect()
}

/// # Errors
/// A field of the object has the wrong type.
pub(crate) fn one_among<T: Resource>(
    objects: &[Value],
    name: &str,
) -> Result<Option<T>, Unreadable> {
    let is_wanted = |object: &&Value| is::<T>(object) && super::name(object) == name;
    objects.iter().find(is_wanted).map(typed).transpose()
}

fn is<T: Resource>(object: &Value) -> bool {
    if T::KIND.is_namespaced() {
        super::Kind::of(object) == Some(T::KIND)
    } else {
        super::kind(object) == T::KIND.as_str()
    }
}

fn typed<T: Resource>(object: &Value) -> Result<T, Unreadable> {
    super::parse(object)
        .map_err(|_| Unreadable(format!("a field of `{}` has an unexpected type", title(object))))
}

/// Checks the parts that all objects have in common, so that code can index into them.
fn require_object(object: &Value) -> Result<(), Unreadable> {
    if !object.is_object() {
        return Err(Unreadable("one of its documents isn't an object".to_owned()));
    }

    for pointer in ["/metadata", "/metadata/labels", "/metadata/annotations"] {
        if object.pointer(pointer).is_some_and(|part| !part.is_object() && !part.is_null()) {
            let field = pointer[1..].replace('/', ".");
            return Err(Unreadable(format!("`{field}` of `{}` isn't a mapping", title(object))));
        }
    }
    Ok(())
}

fn title(object: &Value) -> String {
    one_line(&format!("{}/{}", super::kind(object), super::name(object)))
}

impl fmt::Display for Unreadable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "cannot read the chart's manifest: {}", self.0)
    }
}

impl std::error::Error for Unreadable {}

impl From<Unreadable> for Failure {
    fn from(unreadable: Unreadable) -> Self {
        Self::new(ErrorKind::Failed, unreadable.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::objects::stateful_set::StatefulSet;

    const SET: &str = "kind: StatefulSet\nmetadata: {name: q}\nspec: {replicas: 3}\n";

    fn reason(text: &str) -> String {
        Manifest::parse(text).err().unwrap().0
    }

    #[test]
    fn finds_the_objects_after_a_custom_tag_and_inside_a_list() {
        let text = format!("kind: List\nitems: [{{kind: Secret, type: !custom a}}]\n---\n{SET}");
        let manifest = Manifest::parse(&text).unwrap();
        assert_eq!(super::super::kind(&manifest.objects()[0]), "Secret");
        assert!(one_among::<StatefulSet>(manifest.objects(), "q").unwrap().is_some());
    }

    #[test]
    fn fails_as_a_whole() {
        assert_eq!(reason(&format!("{SET}---\na: b: c\n")), "line 5 isn't valid YAML");
        assert_eq!(reason(&format!("{SET}---\ntext\n")), "one of its documents isn't an object");
        assert_eq!(
            reason("kind: Service\nmetadata: {name: q, labels: [a]}"),
            "`metadata.labels` of `Service/q` isn't a mapping"
        );
    }

    #[test]
    fn an_object_with_a_wrong_type_is_not_absent() {
        let manifest = Manifest::parse(&SET.replace('3', "three")).unwrap();
        assert!(one_among::<StatefulSet>(manifest.objects(), "q").is_err());
        assert!(one_among::<StatefulSet>(manifest.objects(), "other").unwrap().is_none());
    }
}
