//! Searches for the cheapest join order, using only estimated row counts.

/// The search is exhaustive up to this many relations.
const EXHAUSTIVE_MAX: usize = 10;
/// The written order stays unless another one costs less than this share of it.
const GAIN_SHARE: f64 = 0.8;

/// The cost of a hash table probe, in rows, per doubling of the table. Larger tables miss the cache more often.
const PROBE_ROWS: f64 = 0.02;

/// A bit set of relations, by index.
pub(super) type RelationSet = u64;

/// A join order. The left side of each join has fewer rows.
#[derive(Debug, Clone, PartialEq)]
pub enum JoinTree {
    Relation(usize),
    Join(Box<JoinTree>, Box<JoinTree>),
}

/// An equivalence class: a value that must be equal in all these relations.
#[derive(Debug, Clone)]
pub struct EquivalenceClass {
    pub relations: RelationSet,
    /// The number of distinct values.
    pub domain: f64,
}

/// A condition on several relations.
#[derive(Debug, Clone)]
pub struct JoinCondition {
    pub relations: RelationSet,
    /// Its selectivity.
    pub share: f64,
}

#[derive(Debug, Clone, Default)]
pub struct JoinGraph {
    pub rows: Vec<f64>,
    pub equal: Vec<EquivalenceClass>,
    pub conditions: Vec<JoinCondition>,
}

/// The cost of a join order. Fewer cross joins always win.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub struct JoinCost {
    pub cross_joins: u32,
    rows: f64,
}

impl JoinCost {
    const NONE: Self = Self { cross_joins: 0, rows: 0.0 };

    pub(super) fn is_clearly_below(self, other: Self) -> bool {
        self.cross_joins < other.cross_joins
            || self.cross_joins == other.cross_joins && self.rows < other.rows * GAIN_SHARE
    }

    fn plus(self, other: Self) -> Self {
        Self { cross_joins: self.cross_joins + other.cross_joins, rows: self.rows + other.rows }
    }
}

impl JoinGraph {
    /// Estimates the rows of the join of these relations, in any order.
    pub(super) fn rows_of(&self, set: RelationSet) -> f64 {
        let all: f64 =
            self.rows.iter().enumerate().filter(|(at, _)| set & (1 << at) != 0).map(|(_, rows)| rows).product();
        let equal = self.equal.iter().map(|equal| {
            let times = (equal.relations & set).count_ones().saturating_sub(1);
            equal.domain.max(1.0).powi(-i32::try_from(times).unwrap_or(i32::MAX))
        });
        let held = self.conditions.iter().filter(|condition| condition.relations & !set == 0);
        (all * equal.product::<f64>() * held.map(|condition| condition.share).product::<f64>()).max(1.0)
    }

    /// Estimates one join's cost: its output rows, its build rows, and one probe per row of the larger side.
    fn join_cost(&self, left: (RelationSet, f64), right: (RelationSet, f64), rows: f64) -> JoinCost {
        let is_keyed = self.equal.iter().any(|equal| equal.relations & left.0 != 0 && equal.relations & right.0 != 0);
        let (small, large) = (left.1.min(right.1), left.1.max(right.1));
        JoinCost { cross_joins: u32::from(!is_keyed), rows: rows + small + large * small.log2() * PROBE_ROWS }
    }

    pub fn cost(&self, tree: &JoinTree) -> JoinCost {
        self.cost_of(tree).1
    }

    pub fn cost_of(&self, tree: &JoinTree) -> (RelationSet, JoinCost) {
        match tree {
            JoinTree::Relation(at) => (1 << at, JoinCost::NONE),
            JoinTree::Join(left, right) => {
                let ((left, left_cost), (right, right_cost)) = (self.cost_of(left), self.cost_of(right));
                let sides = ((left, self.rows_of(left)), (right, self.rows_of(right)));
                let join = self.join_cost(sides.0, sides.1, self.rows_of(left | right));
                (left | right, left_cost.plus(right_cost).plus(join))
            }
        }
    }

    /// Returns the cheapest order, or a greedy one if there are too many relations.
    pub fn best(&self) -> JoinTree {
        if self.rows.len() <= EXHAUSTIVE_MAX { self.exhaustive() } else { self.greedy() }
    }

    /// Finds the best split of every subset by dynamic programming.
    fn exhaustive(&self) -> JoinTree {
        let sets = 1_usize << self.rows.len();
        let rows: Vec<f64> = (0..sets).map(|set| self.rows_of(set as RelationSet)).collect();
        let mut best = vec![(JoinCost::NONE, 0_usize); sets];
        for set in 1..sets {
            let first = set.isolate_lowest_one();
            let others = set ^ first;
            let mut right = others;
            let mut cheapest = None;
            while right != 0 {
                let left = set ^ right;
                let join =
                    self.join_cost((left as RelationSet, rows[left]), (right as RelationSet, rows[right]), rows[set]);
                let cost = best[left].0.plus(best[right].0).plus(join);
                if cheapest.is_none_or(|(least, _)| cost < least) {
                    cheapest = Some((cost, left));
                }
                right = (right - 1) & others;
            }
            best[set] = cheapest.unwrap_or((JoinCost::NONE, 0));
        }
        tree_of(sets - 1, &best, &rows)
    }

    /// Repeatedly joins the cheapest pair.
    fn greedy(&self) -> JoinTree {
        let mut parts: Vec<(RelationSet, JoinTree)> =
            (0..self.rows.len()).map(|at| (1 << at, JoinTree::Relation(at))).collect();
        while parts.len() > 1 {
            let mut cheapest: Option<(JoinCost, usize, usize)> = None;
            for (at, (left, _)) in parts.iter().enumerate() {
                for (other, (right, _)) in parts.iter().enumerate().skip(at + 1) {
                    let sides = ((*left, self.rows_of(*left)), (*right, self.rows_of(*right)));
                    let cost = self.join_cost(sides.0, sides.1, self.rows_of(left | right));
                    if cheapest.is_none_or(|(least, ..)| cost < least) {
                        cheapest = Some((cost, at, other));
                    }
                }
            }
            let Some((_, at, other)) = cheapest else { break };
            let (right, right_tree) = parts.remove(other);
            let (left, left_tree) = parts.remove(at);
            let tree = join_smaller_first((left_tree, self.rows_of(left)), (right_tree, self.rows_of(right)));
            parts.insert(at, (left | right, tree));
        }
        parts.pop().map_or(JoinTree::Relation(0), |(_, tree)| tree)
    }
}

fn tree_of(set: usize, best: &[(JoinCost, usize)], rows: &[f64]) -> JoinTree {
    if set.is_power_of_two() {
        return JoinTree::Relation(set.trailing_zeros() as usize);
    }
    let left = best[set].1;
    let right = set ^ left;
    join_smaller_first((tree_of(left, best, rows), rows[left]), (tree_of(right, best, rows), rows[right]))
}

fn join_smaller_first((one, one_rows): (JoinTree, f64), (other, other_rows): (JoinTree, f64)) -> JoinTree {
    let (small, large) = if other_rows < one_rows { (other, one) } else { (one, other) };
    JoinTree::Join(Box::new(small), Box::new(large))
}
