//! Gives equal rules one ID, also if they are recursive. A comparison then has work only for what
//! has changed.

use std::{collections::HashMap, mem};

use super::rules::{Id, Rule, Rules};

/// Makes every rule name only the first of equal rules. Returns that one for each ID.
pub(super) fn merge(rules: &mut Rules) -> Vec<Id> {
    let targets = targets(&rules.all);
    // Without their children, rules are equal if their own keywords are.
    let take = |rule: &mut Rule| -> Vec<Id> {
        rule.children_mut().into_iter().map(|it| targets[mem::take(it)]).collect()
    };
    let children = Vec::from_iter(rules.all.iter_mut().map(take));
    let mut firsts = HashMap::new();
    let classes = rules.all.iter().enumerate().map(|(id, it)| *firsts.entry(it).or_insert(id));
    let mut classes = Vec::from_iter(classes);
    refine(&mut classes, &children);
    let mut firsts = HashMap::new();
    let merged = classes.iter().enumerate().map(|(id, it)| *firsts.entry(it).or_insert(id));
    let merged = Vec::from_iter(merged);
    for (rule, children) in rules.all.iter_mut().zip(children) {
        rule.children_mut().into_iter().zip(children).for_each(|it| *it.0 = merged[it.1]);
    }
    targets.iter().map(|it| merged[*it]).collect()
}

/// What each rule stands for. One with a single part, such as a `$ref`, stands for that part.
fn targets(rules: &[Rule]) -> Vec<Id> {
    let next = |(id, rule): (Id, &Rule)| match rule {
        Rule::All(parts) if parts.len() == 1 => parts[0],
        _ => id,
    };
    let mut targets = Vec::from_iter(rules.iter().enumerate().map(next));
    // Each round doubles the steps that have been followed.
    for _ in 0..=rules.len().ilog2() {
        targets = targets.iter().map(|it| targets[*it]).collect();
    }
    targets
}

/// Splits the classes until the children of all members of a class are in the same classes.
fn refine(classes: &mut [usize], children: &[Vec<Id>]) {
    let mut parents = vec![Vec::new(); classes.len()];
    let mut sizes = vec![0; classes.len()];
    for (id, own) in children.iter().enumerate() {
        own.iter().for_each(|it| parents[*it].push(id));
        sizes[classes[id]] += 1;
    }
    let mut suspects = Vec::from_iter((0..classes.len()).filter(|it| !children[*it].is_empty()));
    while !suspects.is_empty() {
        let signed = suspects.drain(..).map(|id| {
            (classes[id], Vec::from_iter(children[id].iter().map(|it| classes[*it])), id)
        });
        let mut signed = Vec::from_iter(signed);
        signed.sort_unstable();
        for members in signed.chunk_by(|one, other| one.0 == other.0) {
            let class = members[0].0;
            let mut groups = Vec::from_iter(members.chunk_by(|one, other| one.1 == other.1));
            // The members that are no suspects keep the class, or else the largest group does.
            if members.len() == sizes[class] {
                groups.sort_by_key(|it| it.len());
                groups.pop();
            }
            for group in groups {
                for (_, _, id) in group {
                    classes[*id] = sizes.len();
                    suspects.extend(&parents[*id]);
                }
                sizes[class] -= group.len();
                sizes.push(group.len());
            }
        }
        suspects.sort_unstable();
        suspects.dedup();
    }
}
