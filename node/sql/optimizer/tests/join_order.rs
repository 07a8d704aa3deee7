//! The search for the cheapest order of joins.

use shoal_optimizer::internals::{EquivalenceClass, JoinGraph, JoinTree};

/// A fact table with dimensions, of which the last one is filtered most.
fn star(dimensions: usize) -> JoinGraph {
    let mut rows = vec![1e6];
    rows.extend((1..=dimensions).map(|at| 1000.0 - 50.0 * at as f64));
    let equal = (1..=dimensions).map(|at| EquivalenceClass { relations: 1 | 1 << at, domain: 1000.0 }).collect();
    JoinGraph { rows, equal, conditions: Vec::new() }
}

fn depth_of(tree: &JoinTree, relation: usize) -> Option<usize> {
    match tree {
        JoinTree::Relation(at) => (*at == relation).then_some(0),
        JoinTree::Join(left, right) => {
            depth_of(left, relation).or_else(|| depth_of(right, relation)).map(|depth| depth + 1)
        }
    }
}

#[test]
fn what_drops_most_rows_is_joined_first() {
    for dimensions in [4, 12] {
        let tree = star(dimensions).best();
        let depths: Vec<_> = (1..=dimensions).map(|at| depth_of(&tree, at).unwrap()).collect();
        assert!(depths.is_sorted(), "{depths:?}");
        assert_eq!(depths[dimensions - 1], dimensions);
    }
}

#[test]
fn every_relation_is_joined_once_and_no_written_order_is_cheaper() {
    let graph = star(5);
    let best = graph.cost(&graph.best());
    let mut written = JoinTree::Relation(0);
    for at in 1..=5 {
        written = JoinTree::Join(Box::new(written), Box::new(JoinTree::Relation(at)));
    }
    assert!(best < graph.cost(&written));
    assert_eq!(graph.cost_of(&graph.best()).0, 0b11_1111);
}

#[test]
fn a_cross_join_comes_only_where_nothing_connects() {
    let mut graph = star(2);
    graph.rows.push(1.0);
    let tree = graph.best();
    assert_eq!(graph.cost(&tree).cross_joins, 1);
    let connected = star(3);
    assert_eq!(connected.cost(&connected.best()).cross_joins, 0);
}
