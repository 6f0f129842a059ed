//! What names an element of a list: few of Kafka's lists have an order, so that elements are known
//! by what they say of themselves.

use std::collections::BTreeMap;

use crate::value::Value;

/// Fields that name an element. The first that tells all elements of a list apart counts; where
/// none does, all of them together.
const NAMES: [&str; 25] = [
    "name",
    "topic",
    "topic_name",
    "group_id",
    "resource_name",
    "transactional_id",
    "partition_index",
    "partition_id",
    "partition",
    "index",
    "batch_index",
    "base_offset",
    "api_key",
    "key",
    "broker_id",
    "node_id",
    "replica_id",
    "group_instance_id",
    "instance_id",
    "member_id",
    "entity",
    "entity_type",
    "resource_type",
    "subtopology_id",
    "status_code",
];

/// A label for each element of two lists that are to be compared, in their order. Those that
/// nothing tells apart are counted, and those that nothing names are known by their places.
pub(crate) fn labels(lists: [&[Value]; 2]) -> [Vec<String>; 2] {
    let tells_apart = |name: &&str| lists.into_iter().all(|items| tells_apart(items, name));
    let name = NAMES.into_iter().find(tells_apart);
    lists.map(|items| {
        let mut seen = BTreeMap::<String, usize>::new();
        let label = |(place, item): (usize, &Value)| {
            let label = name.map_or_else(|| all_names(item), |name| name_in(item, name));
            let Some(label) = label else { return place.to_string() };
            let count = seen.entry(label.clone()).or_default();
            *count += 1;
            if *count == 1 { label } else { format!("{label} #{count}") }
        };
        items.iter().enumerate().map(label).collect()
    })
}

/// All that names an element, in one text; `None` where nothing does.
pub(crate) fn all_names(item: &Value) -> Option<String> {
    let names: Vec<String> = NAMES.into_iter().filter_map(|name| name_in(item, name)).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn tells_apart(items: &[Value], name: &str) -> bool {
    let mut names: Vec<_> = items.iter().filter_map(|item| name_in(item, name)).collect();
    names.sort_unstable();
    names.dedup();
    names.len() == items.len()
}

/// What the field `name` of an element says.
fn name_in(item: &Value, name: &str) -> Option<String> {
    let value = item.field(name)?;
    Some(value.single().map_or_else(|| value.unordered(), str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn element(fields: &[(&str, &str)]) -> Value {
        let field = |(name, text): &(&str, &str)| ((*name).to_owned(), Value::Text((*text).into()));
        Value::Fields(fields.iter().map(field).collect())
    }

    #[test]
    fn elements_are_known_by_as_little_as_tells_them_apart() {
        let one = |name, kind| element(&[("name", name), ("resource_type", kind)]);
        let (ours, kafkas) = ([one("a", "2"), one("b", "2")], [one("b", "2")]);
        assert_eq!(labels([&ours, &kafkas]), [vec!["a", "b"], vec!["b"]]);
        let kafkas = [one("a", "4"), one("a", "2"), one("a", "4")];
        let labels = labels([&ours, &kafkas]);
        assert_eq!(labels, [vec!["a, 2", "b, 2"], vec!["a, 4", "a, 2", "a, 4 #2"]]);
    }

    #[test]
    fn elements_without_names_are_known_by_their_places() {
        let value = |text| element(&[("value", text)]);
        let labels = labels([&[value("a"), value("a")], &[]]);
        assert_eq!(labels, [vec!["0", "1"], vec![]]);
    }
}
