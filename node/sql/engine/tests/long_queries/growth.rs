//! Each kind of expression and statement at two sizes: the larger one costs in proportion, or is refused.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use futures::executor::block_on;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_engine::internals::planning_state;

use super::joined;
use crate::mesh::{Answer, Mesh};

/// The depth that is compared with its double. A cost that doubles with each level would grow 256 times.
const DEPTH: usize = 8;

/// The columns that are compared with ten times as many.
const COLUMNS: usize = 8;

/// Expressions that make a BIGINT of the BIGINT `@`, with the columns `x` and `y`.
const COPYING: &[&str] = &[
    "coalesce(@, y * 2)",
    "coalesce(nullif(@, 2), 12 // x)",
    "coalesce(nullif(y, 1), @, x + 1)",
    "ifnull(@ + 1, y - 1)",
    "CAST(@ BETWEEN y AND 3 AS BIGINT)",
    "CAST(@ NOT BETWEEN 1 AND x AS BIGINT)",
    "CAST(CAST(@ AS VARCHAR) ~ '0|2|3' AS BIGINT)",
    "CAST(regexp_like(CAST(@ AS VARCHAR), '0|4') AS BIGINT)",
    "CAST(floor(CAST(@ AS DOUBLE)) = 0 AS BIGINT)",
];
const EXPANDING: &[&str] =
    &["CAST(unicode(CAST(@ AS VARCHAR)) AS BIGINT)", "CAST(fmod(@, 3) AS BIGINT)", "CAST(even(@) AS BIGINT)"];
const BRANCHING: &[&str] = &[
    "CASE WHEN x > 1 THEN abs(@) END",
    "CASE WHEN x > 3 THEN 7 ELSE abs(@) END",
    "CASE WHEN @ > 0 THEN y END",
    "CASE WHEN x = 1 THEN y ELSE @ END",
    "CASE x WHEN 1 THEN 5 ELSE abs(@) END",
    "CASE @ WHEN 1 THEN 2 WHEN 2 THEN y ELSE 1 END",
    "coalesce(y, abs(@))",
    "nvl2(y, abs(@), x)",
    "if(@ > 1, y, x)",
];
const CASTING: &[&str] = &[
    "CAST(@ IN (1, 2, y) AS BIGINT)",
    "CAST((@ > 1 AND y > 0 OR x = 2) AS BIGINT)",
    "CAST((@, y) = (1, 1) AS BIGINT)",
    "CAST(CAST(@ AS VARCHAR) LIKE '1%' AS BIGINT)",
    "CAST(CAST(@ AS DOUBLE) * 1.5 AS BIGINT)",
];
const PLAIN: &[&str] = &[
    "@ + y",
    "-(@)",
    "@ // 2",
    "greatest(@, y)",
    "nullif(@, y)",
    "TRY_CAST(@ AS BIGINT)",
    "CAST(@ IS DISTINCT FROM y AS BIGINT)",
    "[@, y][1]",
    "named_struct('a', @)['a']",
];

/// Queries over the query `@`, with the same columns.
const QUERIES: &[&str] = &[
    "SELECT CASE WHEN y > 0 THEN abs(x) END AS x, y FROM (@)",
    "SELECT x + x - x AS x, y FROM (@) WHERE x < 100",
    "SELECT max(x) AS x, y FROM (@) GROUP BY y",
    "SELECT x, y FROM (@) UNION ALL FROM t",
    "SELECT a.x, b.y FROM (@) a LEFT JOIN t b USING (x)",
    "FROM t WHERE x IN (SELECT x FROM (@))",
    "WITH c AS (@) FROM c",
    "WITH c AS MATERIALIZED (@) FROM c LIMIT 9",
];

/// Rows with the columns of the table `t`, for plans without tables.
const ROWS: &str = "SELECT nullif(value, 0) AS x, nullif(value, 1) AS y FROM range(3)";

fn mesh() -> Arc<Mesh> {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", "x,y\n1,\n2,1\n3,0\n4,2\n,3\n");
    mesh
}

fn nested(form: &str, depth: usize, innermost: &str) -> String {
    (0..depth).fold(innermost.to_owned(), |inner, _| form.replace('@', &inner))
}

async fn answer(mesh: &Arc<Mesh>, sql: &str) -> Answer {
    mesh.sql(sql).await.unwrap_or_else(|error| panic!("{sql:.200}: {error}"))
}

fn plan_bytes(answer: &Answer) -> usize {
    assert!(!answer.is_whole(), "a job of one task carries its statement instead of a plan");
    answer.plan.stages.iter().map(|stage| stage.fragment.len()).sum()
}

/// Plans a query without tables, and returns the number of expression nodes in its optimized plan.
///
/// A job would not show that size: one with a deep expression carries only its statement.
fn optimized_nodes(sql: &str) -> usize {
    let plan = async || {
        let mut state = planning_state(Arc::default());
        state.register_udf(Arc::new(ScalarUDF::from(Probe(Signature::any(1, Volatility::Immutable))))).unwrap();
        let mut statement = shoal_sql::parse(sql).unwrap().statement;
        shoal_sql::desugar(&mut statement).unwrap();
        shoal_sql::bind_names(&mut statement, &Default::default(), &|_| false).unwrap();
        let plan = shoal_optimizer::analyze(state.statement_to_plan(statement).await.unwrap()).unwrap();
        let plan = state.optimize(&plan).unwrap();
        state.query_planner().create_physical_plan(&plan, &state).await.unwrap();
        let mut nodes = 0;
        let mut count = |_: &Expr| {
            nodes += 1;
            Ok(TreeNodeRecursion::Continue)
        };
        plan.dyn_apply_with_subqueries(|node| node.dyn_apply_expressions(|expr| expr.apply(&mut count))).unwrap();
        nodes
    };
    let thread = std::thread::Builder::new().stack_size(shoal_sql::STACK_BYTES);
    std::thread::scope(|scope| thread.spawn_scoped(scope, || block_on(plan())).unwrap().join().unwrap())
}

/// Also compares the rows with those of one step at a time.
async fn check_expressions(forms: &[&str]) {
    let mesh = mesh();
    for form in forms {
        let nodes = |depth| optimized_nodes(&format!("SELECT {} FROM ({ROWS}) AS t", nested(form, depth, "x")));
        let (small, large) = (nodes(DEPTH), nodes(2 * DEPTH));
        assert!(large <= 3 * small, "{form}: {small}, {large}");
        let whole = answer(&mesh, &format!("SELECT x, {} AS v FROM t", nested(form, DEPTH, "x"))).await;
        let step = format!("SELECT x, y, {} AS v FROM (#) AS step", form.replace('@', "v")).replace('#', "@");
        let steps = format!("SELECT x, v FROM ({})", nested(&step, DEPTH, "SELECT x, y, x AS v FROM t"));
        assert_eq!(whole.lines(), answer(&mesh, &steps).await.lines(), "{form}");
    }
}

#[tokio::test]
async fn operands_that_datafusion_copies_are_computed_once() {
    check_expressions(COPYING).await;
}

#[tokio::test]
async fn arguments_that_functions_use_twice_are_computed_once() {
    check_expressions(EXPANDING).await;
}

#[tokio::test]
async fn nested_branches_grow_linearly() {
    check_expressions(BRANCHING).await;
}

/// Without barriers, the physical plan would ask the innermost operand 2^60 times whether it can be NULL.
#[tokio::test]
async fn sixty_nested_casts_are_answered() {
    let mesh = mesh();
    let expression = format!("SELECT {} AS x FROM t", nested("CAST(@ > 2 AS INT) * 3", 30, "x"));
    let queries = nested("SELECT CAST(x > 2 AS INT) * 3 AS x FROM (@)", 30, "FROM t");
    for sql in [expression, queries] {
        assert_eq!(mesh.lines(&format!("SELECT sum(x), count(x) FROM ({sql})")).await, ["6,4"]);
    }
}

/// The name that DataFusion gives such a call would double with each level.
#[tokio::test]
async fn forty_nested_calls_by_aliases_are_answered() {
    let mesh = mesh();
    for (form, innermost, expected) in [
        ("list_cat(@, [x])", "[y]", "41"),
        ("list_append(@, x)", "[x]", "41"),
        ("list_transform(@, e -> e + 1)", "[x, y]", "2"),
    ] {
        let sql = format!("SELECT len({}) FROM t WHERE x = 2", nested(form, 40, innermost));
        assert_eq!(mesh.lines(&sql).await, [expected], "{form}");
    }
}

#[tokio::test]
#[ignore = "slow: casts between other operators"]
async fn nested_casts_grow_linearly() {
    check_expressions(CASTING).await;
}

#[tokio::test]
#[ignore = "slow: expressions that nothing copies"]
async fn other_expressions_grow_linearly() {
    check_expressions(PLAIN).await;
}

#[tokio::test]
async fn shared_operands_work_in_every_clause() {
    let (mesh, v) = (mesh(), nested("coalesce(@ + 0, y * 10)", 6, "x"));
    for query in [
        "SELECT x FROM t WHERE # > 3 ORDER BY #",
        "SELECT #, count(*) FROM t GROUP BY # ORDER BY 1",
        "SELECT sum(#) FILTER (WHERE # > 1) FROM t",
        "SELECT sum(#) OVER (ORDER BY #) FROM t ORDER BY 1",
        "SELECT n FROM t JOIN (SELECT value AS n FROM range(40)) ON # = n ORDER BY n",
        "SELECT count(*) FROM (SELECT value AS n FROM range(40)) LEFT JOIN t ON # < n",
        "SELECT list_transform([1, 2], e -> e + #)[2] FROM t ORDER BY 1",
    ] {
        let flat = mesh.lines(&query.replace('#', "coalesce(x, y * 10)")).await;
        assert_eq!(mesh.lines(&query.replace('#', &v)).await, flat, "{query}");
    }
}

#[tokio::test]
async fn a_shared_alternative_is_computed_only_where_it_is_needed() {
    let value = nested("coalesce(@ + 0, 1 // (y - 1))", 8, "x");
    assert_eq!(mesh().lines(&format!("SELECT sum({value}) FROM t")).await, ["10"]);
}

#[tokio::test]
#[ignore = "slow: deep queries"]
async fn nested_queries_grow_linearly() {
    let mesh = mesh();
    for form in QUERIES {
        let nodes = |depth| optimized_nodes(&format!("WITH t AS ({ROWS}) FROM ({})", nested(form, depth, "FROM t")));
        let (small, large) = (nodes(DEPTH), nodes(2 * DEPTH));
        assert!(large <= 3 * small, "{form}: {small}, {large}");
        answer(&mesh, &nested(form, 2 * DEPTH, "FROM t")).await;
    }
}

#[tokio::test]
async fn subqueries_in_expressions_count_their_own_levels_only() {
    assert_eq!(mesh().lines(&format!("SELECT {}", nested("(SELECT @)", 100, "1"))).await, ["1"]);
}

/// Counts how often its type is asked for.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Probe(Signature);

static TYPINGS: AtomicUsize = AtomicUsize::new(0);

impl ScalarUDFImpl for Probe {
    fn name(&self) -> &'static str {
        "probe"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        TYPINGS.fetch_add(1, Ordering::Relaxed);
        Ok(DataType::Int64)
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        Ok(call.args.remove(0))
    }
}

fn typings(sql: &str) -> usize {
    TYPINGS.store(0, Ordering::Relaxed);
    optimized_nodes(sql);
    TYPINGS.load(Ordering::Relaxed)
}

/// Each call around an expression asks for its type, so the innermost one is asked in proportion to the depth.
#[test]
fn finding_types_does_not_double_with_each_level() {
    const ROWS: &str = "SELECT probe(value) AS v, value AS x, nullif(value, 1) AS y FROM range(3)";
    for form in BRANCHING {
        let of = |depth| typings(&format!("SELECT {} FROM ({ROWS}) AS t", nested(form, depth, "probe(x)")));
        let (small, large) = (of(DEPTH), of(2 * DEPTH));
        assert!(large <= 5 * small, "{form}: {small}, {large}");
    }
    let merged = |depth| typings(&nested("SELECT CASE WHEN y > 0 THEN abs(v) END AS v, y FROM (@)", depth, ROWS));
    assert!(merged(2 * DEPTH) <= 5 * merged(DEPTH));
}

#[tokio::test]
async fn statements_grow_linearly_with_their_columns() {
    // `[…]` stands for a list with an item for each column `#`, joined by commas or by the word before the colon.
    const STATEMENTS: &[&str] = &[
        "CREATE TABLE s.t AS SELECT x AS id, [x AS #] FROM t WHERE x > 0",
        "CREATE TABLE s.n AS SELECT x + 1 AS id, [x + x % 2 + 1 AS #] FROM t WHERE x > 0",
        "MERGE INTO s.t t USING s.n n ON t.id = n.id WHEN MATCHED AND ([OR:t.# IS DISTINCT FROM n.#]) \
         THEN UPDATE SET [# = -n.#] WHEN NOT MATCHED THEN INSERT *",
        "UPDATE s.n SET [# = # + 1] WHERE [AND:# > 0]",
        "DELETE FROM s.n WHERE [OR:# = 4]",
        "INSERT INTO s.n FROM s.t",
        "SELECT DISTINCT * FROM s.t",
        "SELECT [sum(#)] FROM s.t GROUP BY id",
        "SELECT coalesce([#]) FROM s.t",
        "FROM s.t FULL JOIN s.n USING ([#])",
        "SUMMARIZE s.t",
    ];
    let written = |statement: &str, columns| {
        let part = |(at, part): (usize, &str)| {
            let (word, item) = part.split_once(':').unwrap_or((",", part));
            let items = || joined(columns, &format!(" {word} "), |at| item.replace('#', &format!("c{at}")));
            if at % 2 == 0 { part.to_owned() } else { items() }
        };
        statement.split(['[', ']']).enumerate().map(part).collect::<String>()
    };
    let (narrow, wide) = (mesh(), mesh());
    for statement in STATEMENTS {
        let small = plan_bytes(&answer(&narrow, &written(statement, COLUMNS)).await);
        let large = plan_bytes(&answer(&wide, &written(statement, 10 * COLUMNS)).await);
        assert!(large <= 12 * small, "{statement}: {small}, {large}");
    }
    for mesh in [narrow, wide] {
        assert_eq!(mesh.lines("SELECT id, c7 FROM s.t ORDER BY id").await, ["1,1", "2,-3", "3,3", "4,-5", "5,5"]);
    }
}

#[tokio::test]
async fn what_is_exponential_by_definition_is_refused_with_its_cause() {
    let keys = |count| joined(count, ", ", |at| format!("x + {at}"));
    let recursive = "WITH RECURSIVE r AS (SELECT x FROM (@) UNION ALL SELECT x FROM r WHERE false) FROM r";
    let mesh = mesh();
    for (sql, cause) in [
        (format!("SELECT 1 FROM t GROUP BY CUBE ({})", keys(13)), "grouping sets"),
        (format!("SELECT 1 FROM t GROUP BY y, CUBE ({})", keys(70)), "grouping sets"),
        (format!("SELECT 1 FROM t GROUP BY {} WITH CUBE", keys(30)), "grouping sets"),
        (format!("SELECT 1 FROM t GROUP BY CUBE ({}), ROLLUP (y, -y)", keys(11)), "grouping sets"),
        (format!("SELECT 1 FROM t GROUP BY ROLLUP ({})", keys(2_000)), "expressions"),
        (format!("SELECT {} FROM t", nested("((@, y) < (true, 1))", 30, "true")), "levels deep"),
        (format!("SELECT {} FROM t", nested("(x, y) IN (SELECT x, y FROM t WHERE @)", 30, "true")), "levels deep"),
        (format!("FROM t WHERE {}", nested("x >= ALL (SELECT x FROM t WHERE @)", 30, "true")), "levels deep"),
        (format!("SELECT {} FROM t", nested("(@ < ALL ([true]))", 30, "x > 1")), "levels deep"),
        (format!("SELECT {} FROM t", nested("(true = ALL ([@]))", 6, &format!("x IN ({})", keys(100)))), "expressions"),
        (format!("FROM t{}", " PIVOT (sum(x) FOR y IN (1))".repeat(5_000)), "levels"),
        (format!("SELECT {} FROM t", nested("list_transform([1], e -> e + @)[1]", 24, "x")), "lambdas nest"),
        (nested(recursive, 30, "FROM t"), "levels deep"),
        (format!("SELECT {}", nested("(SELECT sem(@) FROM t)", 30, "x")), "subqueries"),
    ] {
        let error = mesh.sql(&sql).await.err().unwrap_or_else(|| panic!("answered: {sql:.100}"));
        assert!(error.to_string().contains(cause), "{sql:.100}: {error}");
    }
    assert_eq!(answer(&mesh, &format!("SELECT 1 FROM t WHERE x = 1 GROUP BY CUBE ({})", keys(5))).await.rows(), 32);
}

#[test]
fn a_plan_beyond_the_budget_is_refused_before_it_is_optimized() {
    use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, Union, lit};
    let one = LogicalPlanBuilder::empty(true).project([lit(1)]).unwrap().build().unwrap();
    let doubled = (0..40).fold(one, |plan, _| {
        let (schema, plan) = (Arc::clone(plan.schema()), Arc::new(plan));
        LogicalPlan::Union(Union { inputs: vec![Arc::clone(&plan), plan], schema })
    });
    let error = shoal_optimizer::analyze(doubled).unwrap_err();
    assert!(error.to_string().contains("too costly to plan"), "{error}");
}
