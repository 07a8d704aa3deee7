//! Connected components: each node takes the least label around it, until a counter shows that none has changed.

use shoal_mesh::{Cached, Dataset, Mesh, Pipeline, Result, Sources};

type Node = u64;
type Neighbours = (Node, Vec<Node>);
type Label = (Node, Node);

pub(crate) const RELABEL: Pipeline<(Cached<Neighbours>, Cached<Label>), Label> = Pipeline::new("relabel");

pub(crate) fn graph(from: &Sources, (): ()) -> Dataset<Neighbours> {
    from.partitions(crate::PARTS).csv::<(Node, Node)>("input/edges/").flat_map(|(a, b)| [(a, b), (b, a)]).group_by_key()
}

/// A node without a label has its own number.
pub(crate) fn relabel(from: &Sources, (graph, labels): (Cached<Neighbours>, Cached<Label>)) -> Dataset<Label> {
    let changed = from.counter("changed");
    from.cached(&graph)
        .left_join(from.cached(&labels))
        .flat_map(|(node, (neighbours, label))| {
            let label = label.unwrap_or(node);
            neighbours.into_iter().map(move |other| (other, (Node::MAX, label))).chain([(node, (label, label))])
        })
        .reduce_by_key(|a, b| (a.0.min(b.0), a.1.min(b.1)))
        .map_values(move |(own, least)| {
            changed.add((least < own).into());
            least
        })
}

pub(crate) fn sizes(from: &Sources, labels: Cached<Label>) -> Dataset<(Node, u64)> {
    from.cached(&labels).map(|(_, label)| (label, 1)).reduce_by_key(|a, b| a + b).sort()
}

/// Returns the least node and the size of each component that has at least `size_min` nodes.
pub(crate) async fn run(mesh: &Mesh, size_min: u64) -> Result<Vec<(Node, u64)>> {
    let graph = mesh.cache(Pipeline::of(graph), ()).await?;
    let mut labels = mesh.cache_values(Vec::new()).await?;
    loop {
        let counters;
        (labels, counters) = mesh.cache_counted(RELABEL, (graph.clone(), labels)).await?;
        if counters["changed"] == 0 {
            let sizes = mesh.run(Pipeline::of(sizes), labels).await?;
            return Ok(sizes.into_iter().filter(|(_, size)| *size >= size_min).collect());
        }
    }
}
