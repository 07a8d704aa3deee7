//! Walks over DataFusion's plans and expressions that are compiled once.
//!
//! DataFusion's own walks are generic over their closure, so each call compiles the code for every kind of node
//! again. These pass the closure as a trait object, and are otherwise the same. Import [`Walk`] in place of
//! `TreeNode`; `node/clippy.toml` bans the direct calls.
//!
//! A walk that rewrites a whole tree fails once its work is [cancelled](crate::cancellation).

#![expect(clippy::disallowed_methods, reason = "these are the calls that all others share")]

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::cancellation::check_cancelled;

/// The outcome of visiting a node: whether the walk goes on.
type Visited = Result<TreeNodeRecursion>;

/// The outcome of rewriting a node.
type Rewritten<T> = Result<Transformed<T>>;

/// The walks of [`TreeNode`], under the same names.
pub trait Walk: Sized {
    /// Visits each node, parents first.
    fn apply<'n>(&'n self, visit: impl FnMut(&'n Self) -> Visited) -> Visited;

    /// Visits the children of this node alone.
    fn apply_children<'n>(&'n self, visit: impl FnMut(&'n Self) -> Visited) -> Visited;

    /// Whether some node is wanted.
    fn exists(&self, is_wanted: impl FnMut(&Self) -> Result<bool>) -> Result<bool>;

    /// Rewrites each node, parents first.
    fn transform_down(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;

    /// Rewrites each node, children first.
    fn transform_up(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;

    /// Rewrites the children of this node alone.
    fn map_children(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;
}

/// The walks that only a [`LogicalPlan`] has. Their prefix keeps its own methods from hiding them.
pub trait WalkPlan: Sized {
    /// Visits each node and those of its subqueries, parents first.
    fn dyn_apply_with_subqueries(&self, visit: impl FnMut(&Self) -> Visited) -> Visited;

    /// Visits the root of each subquery of this node.
    fn dyn_apply_subqueries(&self, visit: impl FnMut(&Self) -> Visited) -> Visited;

    /// Visits the root of each expression of this node.
    fn dyn_apply_expressions(&self, visit: impl FnMut(&Expr) -> Visited) -> Visited;

    /// Rewrites each node and those of its subqueries, parents first.
    fn dyn_transform_down_with_subqueries(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;

    /// Rewrites each node and those of its subqueries, children first.
    fn dyn_transform_up_with_subqueries(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;

    /// Rewrites each node and those of its subqueries twice: before its children, and after them.
    fn dyn_transform_down_up_with_subqueries(
        self,
        down: impl FnMut(Self) -> Rewritten<Self>,
        up: impl FnMut(Self) -> Rewritten<Self>,
    ) -> Rewritten<Self>;

    /// Rewrites the root of each subquery of this node.
    fn dyn_map_subqueries(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;

    /// Rewrites the root of each expression of this node.
    fn dyn_map_expressions(self, rewrite: impl FnMut(Expr) -> Rewritten<Expr>) -> Rewritten<Self>;
}

type Visitor<'a, T> = &'a mut dyn FnMut(&T) -> Visited;
type Rewriter<'a, T> = &'a mut dyn FnMut(T) -> Rewritten<T>;

fn until_cancelled<T>(mut rewrite: impl FnMut(T) -> Rewritten<T>) -> impl FnMut(T) -> Rewritten<T> {
    move |node| {
        check_cancelled()?;
        rewrite(node)
    }
}

impl<T: TreeNode> Walk for T {
    fn apply<'n>(&'n self, mut visit: impl FnMut(&'n Self) -> Visited) -> Visited {
        TreeNode::apply(self, &mut visit as &mut dyn FnMut(&'n Self) -> Visited)
    }

    fn apply_children<'n>(&'n self, mut visit: impl FnMut(&'n Self) -> Visited) -> Visited {
        TreeNode::apply_children(self, &mut visit as &mut dyn FnMut(&'n Self) -> Visited)
    }

    fn exists(&self, mut is_wanted: impl FnMut(&Self) -> Result<bool>) -> Result<bool> {
        TreeNode::exists(self, &mut is_wanted as &mut dyn FnMut(&Self) -> Result<bool>)
    }

    fn transform_down(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::transform_down(self, &mut until_cancelled(rewrite) as Rewriter<'_, Self>)
    }

    fn transform_up(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::transform_up(self, &mut until_cancelled(rewrite) as Rewriter<'_, Self>)
    }

    fn map_children(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::map_children(self, &mut rewrite as Rewriter<'_, Self>)
    }
}

impl WalkPlan for LogicalPlan {
    fn dyn_apply_with_subqueries(&self, mut visit: impl FnMut(&Self) -> Visited) -> Visited {
        self.apply_with_subqueries(&mut visit as Visitor<'_, Self>)
    }

    fn dyn_apply_subqueries(&self, mut visit: impl FnMut(&Self) -> Visited) -> Visited {
        self.apply_subqueries(&mut visit as Visitor<'_, Self>)
    }

    fn dyn_apply_expressions(&self, mut visit: impl FnMut(&Expr) -> Visited) -> Visited {
        self.apply_expressions(&mut visit as Visitor<'_, Expr>)
    }

    fn dyn_transform_down_with_subqueries(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.transform_down_with_subqueries(&mut until_cancelled(rewrite) as Rewriter<'_, Self>)
    }

    fn dyn_transform_up_with_subqueries(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.transform_up_with_subqueries(&mut until_cancelled(rewrite) as Rewriter<'_, Self>)
    }

    fn dyn_transform_down_up_with_subqueries(
        self,
        mut down: impl FnMut(Self) -> Rewritten<Self>,
        mut up: impl FnMut(Self) -> Rewritten<Self>,
    ) -> Rewritten<Self> {
        self.transform_down_up_with_subqueries(&mut down as Rewriter<'_, Self>, &mut up as Rewriter<'_, Self>)
    }

    fn dyn_map_subqueries(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.map_subqueries(&mut rewrite as Rewriter<'_, Self>)
    }

    fn dyn_map_expressions(self, mut rewrite: impl FnMut(Expr) -> Rewritten<Expr>) -> Rewritten<Self> {
        self.map_expressions(&mut rewrite as Rewriter<'_, Expr>)
    }
}
